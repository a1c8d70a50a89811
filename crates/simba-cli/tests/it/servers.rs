//! The verbs on a server of each kind, and what happens to a command whose server stands still.

mod banner;
mod blocked;
mod five_views;
mod guests;
mod hidden_procedures;
mod hosts;
mod lost_owners;
mod many_names;
mod outages;
mod raises;
mod redis_claims;
mod redis_reboot;
mod redis_restart;
mod redis_silence;
mod restores;
mod round_trips;
mod routine_checks;
mod tools;
mod upgrades;
mod waiters;
mod warnings;

use std::fs;

use rustix::process::Signal;
use simba_services::{Brand, Etcd, MariaDb, MySql, Mysqld, Postgres, Redis, TICK, ZooKeeper, free_port};

use crate::guard::{STAMPS, VALIDITY_NS, assert_stopped_at, last_stamp, until_it_writes};
use crate::sandbox::{CliSandbox, LONG_LEASE, Ran, Running, SHORT_LEASE, now_ns, until};

/// The password of the tests. No output may hold it.
const CANARY: &str = "canary-7d02b1";

/// A kind of server, for users with a password.
trait Server: simba_services::Server {
    /// Starts one that has the user `ada` with the password above.
    fn start() -> Self;
    /// Makes room for a store with this number, apart from the others.
    fn make_room(&self, _number: u32) {}
    /// The URL of a store, for `user:password`.
    fn url(port: u16, number: u32, who: &str) -> String;
    /// Whether it has tables.
    const TABLES: bool = false;
    /// A part of the statements that give privileges.
    const GRANTS: &'static str = "grant";
    /// Whether each token is the one before plus one.
    const COUNTS: bool = true;
    /// Whether it refuses a wrong password where no store is yet.
    const REFUSES: bool = true;
}

impl Server for Redis {
    fn start() -> Self {
        let password = format!(">{CANARY}");
        Self::start_with(&["--save", "", "--user", "ada", "on", &password, "~*", "&*", "+@all"])
    }
    fn url(port: u16, number: u32, who: &str) -> String {
        format!("redis://{who}@127.0.0.1:{port}/{number}?restart_wait=off")
    }
    const GRANTS: &'static str = "ACL SETUSER";
    const COUNTS: bool = false;
}

impl Server for ZooKeeper {
    /// A node belongs to the first user that comes with a password.
    fn start() -> Self {
        Self::start()
    }
    fn url(port: u16, number: u32, who: &str) -> String {
        format!("zk://{who}@127.0.0.1:{port}/leases{number}?tick={TICK}")
    }
    const GRANTS: &'static str = "addauth digest";
    const COUNTS: bool = false;
    const REFUSES: bool = false;
}

impl Server for Etcd {
    fn start() -> Self {
        let server = Self::start();
        server.ask_for_passwords("ada", CANARY);
        server
    }
    fn url(port: u16, number: u32, who: &str) -> String {
        format!("etcd://{who}@127.0.0.1:{port}/leases{number}")
    }
    const GRANTS: &'static str = "etcdctl role grant-permission";
    const COUNTS: bool = false;
}

impl Server for Postgres {
    fn start() -> Self {
        let server = Self::start_with(&["password_encryption=scram-sha-256"]);
        server.ask_for_passwords();
        let user = format!("create role ada superuser login password '{CANARY}'");
        assert_eq!(server.sql("postgres", &user), "");
        server
    }
    fn make_room(&self, number: u32) {
        self.create_database(&format!("leases{number}"));
    }
    fn url(port: u16, number: u32, who: &str) -> String {
        format!("postgres://{who}@127.0.0.1:{port}/leases{number}")
    }
    const TABLES: bool = true;
}

impl<B: Brand> Server for Mysqld<B> {
    fn start() -> Self {
        let server = Self::start();
        let user = format!("create user ada identified by '{CANARY}'; grant all on *.* to ada");
        assert_eq!(server.sql("mysql", &user), "");
        server
    }
    fn make_room(&self, number: u32) {
        self.create_database(&format!("leases{number}"));
    }
    fn url(port: u16, number: u32, who: &str) -> String {
        format!("mysql://{who}@127.0.0.1:{port}/leases{number}")
    }
    const TABLES: bool = true;
}

/// The command on a store of a server. All its output is searched for the password in the end.
struct Console {
    sandbox: CliSandbox,
    url: String,
    printed: Vec<Ran>,
}

impl Console {
    /// On a new store of this server.
    fn new<S: Server>(server: &S, number: u32) -> Self {
        server.make_room(number);
        Self::at(S::url(server.port(), number, &format!("ada:{CANARY}")))
    }

    fn at(url: String) -> Self {
        Self { sandbox: CliSandbox::new(), url, printed: Vec::new() }
    }

    fn run(&mut self, args: &[&str]) -> Ran {
        let running = self.spawn(args);
        self.ends(running)
    }

    fn spawn(&self, args: &[&str]) -> Running {
        Running::of(self.sandbox.simba(args).env("SIMBA_URL", &self.url))
    }

    fn ends(&mut self, running: Running) -> Ran {
        let ran = running.wait();
        self.printed.push(ran.clone());
        ran
    }

    fn expect(&mut self, args: &[&str], code: i32, part: &str) {
        let ran = self.run(args);
        assert_eq!(ran.code, Some(code), "{args:?}: {ran:?}");
        assert!(ran.out.contains(part) || ran.err.contains(part), "{args:?}: {part:?} in {ran:?}");
    }

    /// Starts a holder, and waits until its command runs.
    fn holder(&self, lease: &str) -> Running {
        let line = "trap 'exit 0' TERM; touch $SIMBA_LEASE; while :; do sleep 0.05; done";
        let holder = self.spawn(&["run", lease, "-v", LONG_LEASE, "--renew=2s", "--wait=80s", "-c", line]);
        holder.until("the lease to be held", || self.sandbox.path(lease).exists())
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        let shown = self.printed.iter().find(|ran| ran.out.contains("canary") || ran.err.contains("canary"));
        assert!(shown.is_none() || std::thread::panicking(), "it shows a password: {shown:?}");
    }
}

fn the_tables<S: Server>(server: &S, number: u32) {
    let mut console = Console::new(server, number);
    if S::TABLES {
        console.expect(&["schema", "print"], 0, "simba_lease");
        console.expect(&["doctor"], 0, "this user may create them");
        console.expect(&["schema", "check"], 1, "simba schema apply");
        console.expect(&["status"], 69, "simba schema apply");
        console.expect(&["schema", "apply"], 64, "--yes");
        console.expect(&["schema", "apply", "--yes"], 0, "created");
        console.expect(&["schema", "apply", "--yes"], 0, "already");
        console.expect(&["schema", "check"], 0, "present, version 3");
        console.expect(&["schema", "check", "-o", "json"], 0, "\"state\":\"present\"");
    } else {
        console.expect(&["schema", "print"], 0, "no tables");
        console.expect(&["schema", "apply", "--yes"], 0, "no tables");
        console.expect(&["schema", "check"], 0, "no tables");
    }

    console.expect(&["schema", "grants"], 0, S::GRANTS);
    console.expect(&["status", "--all"], 0, "0 leases held, 0 free");
    console.expect(&["doctor"], 0, "reachable");
    let doctor = console.run(&["doctor", "-o", "json"]).json();
    assert!(doctor["tokens"]["survives"].is_string(), "the promise is graded: {doctor}");

    console.expect(&["config", "show"], 0, ":***@");
    console.expect(&["config", "show", "-o", "json"], 0, ":***@");
    crate::store_id::a_copy_gets_an_id_of_its_own(|args| console.run(args));
}

/// A wait that times out while the server is paused reports the server, and not the last known holder.
fn a_wait_for_a_paused_server<S: Server>(server: &S, number: u32) {
    let mut console = Console::new(server, number);
    let holder = console.holder("job");
    let begun = now_ns();
    let mut waiting =
        console.spawn(&["run", "job", "-v", LONG_LEASE, "--renew=500ms", "--wait=6s", "--", "true"]);
    until("its refusal", || (waiting.err().contains("waiting: ") || waiting.has_ended()).then_some(()));

    server.process().freeze();
    let is_in_time = now_ns() - begun < 3_000_000_000;
    let gave_up = console.ends(waiting);
    server.process().thaw();

    // After a stall the wait may be over before one of its calls has timed out.
    if gave_up.code == Some(75) && !is_in_time {
        return;
    }
    assert_eq!(gave_up.code, Some(69), "{gave_up:?}");
    // It may not even have had its session by then.
    let verdict = |line: &str| {
        line.contains("timed out after 6s: ") && !line.contains("held")
            || line.contains("cannot open a session with the store")
    };
    assert!(gave_up.err.lines().any(verdict), "{gave_up:?}");
    drop(holder);
}

fn an_incident<S: Server>(server: &S, number: u32) {
    let mut console = Console::new(server, number);
    let number = |text: &str| text.trim().parse::<u64>().expect("a token");
    let first = console.run(&["run", "job", "-v", "-c", "echo $SIMBA_TOKEN"]);
    assert_eq!(first.code, Some(0), "{first:?}");
    let first = number(&first.out);
    let holder = console.holder("job");
    let busy = console.run(&["run", "job", "-v", "--", "true"]);
    assert_eq!(busy.code, Some(75), "{busy:?}");
    assert!(busy.err.contains(&format!("(pid {})", holder.pid())), "{busy:?}");
    let status = console.run(&["status", "-o", "json"]).json();
    let second = number(status["leases"][0]["token"].as_str().expect("a text"));
    // An attempt that times out may use a token up.
    let counts = S::COUNTS && !holder.err().contains("AttemptFailed");
    assert!(first < second && (!counts || (first, second) == (1, 2)), "{first}, {second}");
    assert_eq!(status["leases"][0]["owner"]["pid"], holder.pid(), "{status}");
    console.expect(&["status"], 0, "job");

    // A person frees it by force: only the term that was meant, and its owner learns of it.
    let one = first.to_string();
    let two = second.to_string();
    let other = format!("is held with token {two}, not {one}");
    console.expect(&["force-release", "job", "--token", &one, "--yes"], 1, &other);
    console.expect(&["force-release", "job", "--token", &two], 64, "--yes");
    let freed = console.run(&["force-release", "job", "--token", &two, "--yes"]);
    assert_eq!(freed.code, Some(0), "{freed:?}");
    let raised = freed.err.split_once("raised to ").or_else(|| freed.out.split_once("raised to "));
    let raised = number(raised.expect("what it was raised to").1.lines().next().unwrap_or_default());
    assert!(raised > second, "{freed:?}");
    let lost = console.ends(holder);
    assert_eq!(lost.code, Some(79), "{lost:?}");
    console.expect(
        &["force-release", "job", "--token", &raised.to_string(), "--yes"],
        1,
        "job is already free",
    );
    let next = console.run(&["run", "job", "--wait=80s", "-c", "echo $SIMBA_TOKEN"]);
    // The old owner may have asked once more before it was stopped, and given back what it got.
    assert!(next.out.trim().parse::<u64>().is_ok_and(|token| token > raised), "{next:?}");

    // A session is ended manually: all that it held is free at once.
    let holder = console.holder("other");
    let who = console.run(&["who", "other", "-o", "json"]).json();
    let session = who["owner"]["session"].as_str().expect("a session").to_owned();
    console.expect(&["evict", &session, "--yes"], 0, "terminated session");
    console.expect(&["evict", &session, "--yes"], 1, "no live session");
    console.expect(&["run", "other", "--wait=80s", "-c", "echo $SIMBA_TOKEN"], 0, "");
    let lost = console.ends(holder);
    assert_eq!(lost.code, Some(79), "{lost:?}");
}

/// The command is ended before its deadline, and with it everything of its lease; then the next one runs.
fn a_server_that_stands_still<S: Server>(server: &S, number: u32) {
    let mut console = Console::new(server, number);
    let run = ["run", "job", "-v", "--lease=3s", "--wait=80s", "-c", STAMPS];
    let holder = until_it_writes(&console.sandbox, || console.spawn(&run));
    server.process().freeze();
    let deadline = now_ns() + VALIDITY_NS;
    let lost = console.ends(holder);
    assert_eq!(lost.code, Some(79), "{lost:?}");
    assert_eq!(console.sandbox.processes_of("job"), [0; 0], "nothing of it goes on");
    assert_stopped_at(&console.sandbox, deadline, "plain");
    console.expect(&["who", "job", "--connect-timeout", "500ms"], 69, "");
    // As a database that sleeps while nobody uses it.
    let waiting = console.spawn(&["run", "job", "--wait", "80s", "--connect-timeout", "300ms", "--", "true"]);
    waiting.until_it_says("waiting for the store");
    server.process().thaw();
    assert_eq!(console.ends(waiting).code, Some(0));
}

/// A refused login and an unreachable server are both reported without the password.
fn failed_logins_hide_the_password<S: Server>(server: &S, number: u32) {
    const QUICKLY: &str = "--connect-timeout=200ms";
    server.make_room(number);
    let wrong = S::url(server.port(), number, "ada:canary-0000");
    let nobody = S::url(free_port(), number, &format!("ada:{CANARY}"));

    // A refusal must have time to arrive. Where nobody listens, any time limit has the same outcome.
    for (url, code, limit) in [(wrong, 77, "--connect-timeout=80s"), (nobody.clone(), 69, QUICKLY)] {
        let mut console = Console::at(url);
        for args in [
            &["run", "job", "-v", limit, "--", "true"][..],
            &["status", limit],
            &["who", "job", limit],
            &["force-release", "job", "--token", "1", "--yes", limit],
        ] {
            console.expect(args, code, "");
        }
        if code == 77 {
            // A standby waits for an unreachable server, but exits on a wrong password.
            console.expect(&["lead", "job", "-v", limit, "--", "true"], code, "");
        }
        console.expect(&["doctor", limit], 69, "fail");
        console.expect(&["doctor", "-o", "json", limit], 69, "fail");
    }

    // As a flag, in a file, in a file that is no TOML, and where it does not belong.
    let mut console = Console::at(nobody.clone());
    console.run(&["status", "--url", &nobody, QUICKLY]);
    console.run(&["who", &nobody]);
    console.run(&["run", "job", "--lease", &nobody, "--", "true"]);
    console.run(&["run", "job", "--ulr", &nobody, "--", "true"]);
    console.run(&["run", "job", &format!("--ulr={nobody}"), "--", "true"]);
    console.run(&["status", "--url-file", &nobody]);

    console.url.clear();
    for text in [
        format!("url = \"{nobody}\""),
        format!("url = \"{nobody}"),
        format!("url = {nobody}"),
        format!("uri = \"{nobody}\""),
    ] {
        fs::write(console.sandbox.path("own.toml"), text).expect("a file");
        console.run(&["config", "show", "--config", "own.toml"]);
        console.run(&["status", "--config", "own.toml", QUICKLY]);
    }
}

/// A user that may not make tables learns that they are missing, and who makes them.
fn missing_tables_are_told_by_name(server: &Postgres, number: u32) {
    Server::make_room(server, number);
    let user = "create role bob login password 'canary-b'; revoke create on schema public from public";
    assert_eq!(server.sql(&format!("leases{number}"), user), "");
    let mut console = Console::at(<Postgres as Server>::url(server.port(), number, "bob:canary-b"));
    console.expect(&["run", "job", "--", "true"], 77, "simba schema apply");
    console.expect(&["doctor"], 69, "simba schema apply");
}

fn an_advertised_address<S: Server>(server: &S, number: u32) {
    let mut console = Console::new(server, number);
    let leader = console.spawn(&["lead", "api", LONG_LEASE, "--advertise=http://a:80", "--", "sleep", "600"]);
    let leader = leader
        .until("the address", || console.run(&["who", "api", "--field=address"]).out == "http://a:80\n");
    leader.end();
    let _silent = console.holder("api");
    assert_eq!(console.run(&["who", "api", "--json"]).json().get("address"), None, "it was another term's");
}

/// Characters that mean something to a store stand for themselves.
fn hostile_input<S: Server>(server: &S, number: u32) {
    let mut console = Console::new(server, number);
    console.expect(&["run", "job", "--", "true"], 0, "");
    for prefix in ["%", "_", "*", "[a-z]", "'", "job' or '1'='1", "\\", "{", "j?b", "j_b"] {
        console.expect(&["status", prefix, "--all"], 0, "0 leases held, 0 free");
    }
    console.expect(&["status", "jo", "--all"], 0, "0 leases held, 1 free");
}

/// All of it on one server, since a start of some takes longer than the tests.
fn the_verbs_work_on<S: Server>() -> S {
    let server = S::start();
    the_tables(&server, 1);
    an_incident(&server, 2);
    hostile_input(&server, 3);
    an_advertised_address(&server, 9);
    if S::REFUSES {
        failed_logins_hide_the_password(&server, 4);
    }
    a_wait_for_a_paused_server(&server, 5);
    a_server_that_stands_still(&server, 6);
    server
}

#[test]
fn redis() {
    the_verbs_work_on::<Redis>();
}

#[test]
fn postgres() {
    missing_tables_are_told_by_name(&the_verbs_work_on(), 0);
}

#[test]
fn mariadb() {
    the_verbs_work_on::<MariaDb>();
}

#[test]
fn etcd() {
    the_verbs_work_on::<Etcd>();
}

#[test]
fn zookeeper() {
    the_verbs_work_on::<ZooKeeper>();
}

mod thorough {
    use simba_services::PgBouncer;

    use super::*;

    /// The client is that of MariaDB.
    #[test]
    fn on_mysql() {
        the_verbs_work_on::<MySql>();
    }

    /// Each watch waits 5 s for its notification.
    #[test]
    fn a_service_on_postgres_behind_pgbouncer_warns_once_that_it_hears_of_no_release() {
        let server: Postgres = <Postgres as Server>::start();
        let pooler: PgBouncer = PgBouncer::start(&server);
        let mut console: Console = Console::at(pooler.url("postgres"));
        let _holder: Running = console.holder("job");
        let waiter: Running = console.spawn(&["lead", "job", "-v", "--", "true"]);
        let ended = |watches: usize| {
            until("a watch to end", || (waiter.err().matches("WatchEnded").count() >= watches).then_some(()))
        };
        ended(1);
        ended(2);
        waiter.signal(Signal::TERM);
        let ran: Ran = console.ends(waiter);
        assert_eq!(ran.err.matches("cannot subscribe to lease releases").count(), 1, "{ran:?}");
    }
}

mod on_redis {
    use super::*;

    // Guarantee: A service that starts before its store waits for it and reports that once. With a wrong
    // password it exits at once.
    /// After a power cut the services of a host are started at once, and the store is up last.
    #[test]
    fn a_service_that_is_started_before_its_store_waits_for_it() {
        let mut server = <Redis as Server>::start();
        let mut console = Console::new(&server, 0);
        server.kill();
        let leader = console.spawn(&["lead", "job", "--connect-timeout", "300ms", "--", "sleep", "60"]);
        leader.until_it_says("waiting for the store");
        server.start_again();
        leader.until_it_says("leading \"job\"");
        leader.signal(Signal::TERM);
        let ended = console.ends(leader);
        assert_eq!(
            (ended.code, ended.err.matches("waiting for the store").count()),
            (Some(143), 1),
            "{ended:?}"
        );
    }

    // Guarantee: `simba every` and `simba join` keep running when a command fails or is stopped after a loss.
    /// After several failures of a command its partition stands idle for longer each time. A lost lease, as
    /// from a server that stands still, is no such failure.
    #[test]
    fn the_loss_of_a_partition_is_no_failure_of_its_command() {
        let server = Redis::start();
        let sandbox = CliSandbox::new();
        let mut simba =
            sandbox.simba(&["join", "g", "--partitions", "1", "--lease", "2s", "-v", "-c", STAMPS]);
        let member = Running::of(simba.env("SIMBA_URL", server.url()));
        let mut member = member.until("the command to run", || last_stamp(&sandbox) > 0);
        for losses in 1..=2 {
            server.process().freeze();
            until("the loss", || (member.err().matches("lost its lease").count() >= losses).then_some(()));
            server.process().thaw();
            let ended = last_stamp(&sandbox);
            member = member.until("the next run", || last_stamp(&sandbox) > ended);
        }
        assert!(!member.err().contains("WorkFailed"), "{}", member.err());
    }
}

mod on_zookeeper {
    use super::*;

    // Guarantee: If the store grants a shorter lease than requested, the command keeps running under the
    // shorter one.
    /// The store grants a tenth of the lease that was asked for.
    #[test]
    fn a_command_is_not_ended_because_the_store_grants_less() {
        let server = ZooKeeper::start_with("maxSessionTimeout=8000");
        let sandbox = CliSandbox::new();
        let run = |flags: &[&str]| {
            let args = [&["run", "job", "--lease", "80s"], flags].concat();
            Running::of(sandbox.simba(&args).env("SIMBA_URL", server.url())).wait()
        };
        let ran = run(&["--", "sleep", "3"]);
        assert_eq!((ran.code, ran.err.lines().count()), (Some(0), 2), "the new store and the grant: {ran:?}");
        assert!(ran.err.contains("grants a shorter lease duration than requested"), "{ran:?}");
        let ran = run(&["--kill-after", "20s", "--", "sleep", "1"]);
        assert_eq!(ran.code, Some(0), "{ran:?}");
        assert!(ran.err.contains("too short for --kill-after 20s"), "{ran:?}");
    }
}
