//! Semaphores, and killed waiters and owners, with real processes on each store.

use super::*;

impl Console {
    /// Starts `simba run` with these arguments, and waits until it is refused. With the long lease its own
    /// retry comes too late for a test.
    fn waiter(&self, args: &[&str]) -> Running {
        let waiter = self.spawn(&[&["run", "-v", LONG_LEASE, "--wait=forever"], args].concat());
        waiter.until_it_says("waiting: ");
        waiter
    }

    /// Leaves three killed waiters in the queue of `job`.
    fn kill_waiters(&self) {
        let waiters = [(); 3].map(|()| self.waiter(&["job", "--", "true"]));
        drop(waiters);
    }
}

fn killed_waiters_delay_nobody(console: &mut Console) {
    let holder = console.holder("job");
    console.kill_waiters();
    holder.end();
    console.expect(&["run", "job", LONG_LEASE, "--", "echo", "ran"], 0, "ran");

    fs::remove_file(console.sandbox.path("job")).expect("the holder's file");
    let holder = console.holder("job");
    console.kill_waiters();
    let live = console.waiter(&["job", "--", "true"]);
    holder.end();
    assert_eq!(console.ends(live).code, Some(0));
}

fn a_semaphore_limits_commands(console: &mut Console) {
    let line = "trap 'exit 0' TERM; touch slot$SIMBA_SLOT; while :; do sleep 0.05; done";
    let holder = |verb| console.spawn(&[verb, "api", "--slots=2", LONG_LEASE, "-c", line]);
    let run = holder("run");
    let lead = holder("lead");
    console.sandbox.until_there("slot0");
    console.sandbox.until_there("slot1");
    console.expect(&["run", "api", "--slots=2", LONG_LEASE, "--", "true"], 75, "all 2 slots");
    console.expect(&["run", "api", "--slots=3", LONG_LEASE, "--", "true"], 78, "simba resize api --slots 3");
    console.expect(&["who", "api"], 0, "2 of 2 slots held");
    assert_eq!(console.run(&["who", "api", "-o", "json"]).json()["state"], "held");
    console.expect(&["wait", "api", "--held", "--timeout=30s"], 0, "2 of 2 slots held");
    console.expect(&["wait", "api", "--free", "--timeout=300ms"], 124, "was not free");
    let status = console.run(&["status", "-o", "json"]).json();
    assert_eq!(
        (&status["semaphores"][0]["slots"], &status["semaphores"][0]["holders"]["1"]["name"]),
        (&2.into(), &"api.s:1".into())
    );

    console.expect(&["force-release", "api", "--token=1", "--yes"], 1, "such as api.s:0");

    // MySQL notifies nobody.
    let waiter = console.waiter(&["api", "--slots=2", "--renew=10s", "-c", "echo $SIMBA_LEASE"]);
    run.end();
    assert!(console.ends(waiter).out.starts_with("api.s:"));
    console.expect(&["resize", "api", "--slots=1", LONG_LEASE], 0, "1 slot instead of 2");
    console.expect(&["run", "api", "--slots=1", LONG_LEASE, "--", "true"], 75, "the only slot");
    lead.end();
    console.expect(&["who", "api"], 1, "0 of 1 slots held");
    console.expect(&["wait", "api", "--free", "--timeout=30s"], 0, "0 of 1 slots held");
    console.expect(&["run", "api", "--slots=1", LONG_LEASE, "-c", "echo slot $SIMBA_SLOT"], 0, "slot 0");
}

/// Each key is the only lease of its session.
fn every_listed_key_can_be_used(console: &mut Console) {
    let long = "long ".repeat(800);
    let keys =
        ["/srv/in/a 1.csv", "-'\"$x=%20#é\n\u{1b}", "", &long, "a.s:", "a.s:0", "a.m:16.3", "a.p:every_300s"];
    // `watch` creates no store.
    console.expect(&["run", "first", LONG_LEASE, "--", "true"], 0, "");
    let watch = console.spawn(&["watch", "up"]);

    for (number, key) in keys.into_iter().enumerate() {
        let line = format!("touch up{number}$SIMBA_SLOT; sleep 600");
        let holder = console.spawn(&["run", "upload", "--key", key, LONG_LEASE, "-c", &line]);
        console.sandbox.until_there(&format!("up{number}"));

        let listing = console.run(&["status", "--keys", "upload"]).out;
        let row: Vec<&str> = listing.lines().nth(1).expect("a row").split_whitespace().collect();
        let name = row[0];
        let owner = row[1];
        let token = row[2];
        until("the change", || watch.out().contains(&format!("{name}: held by")).then_some(()));

        for args in [
            &["status"][..],
            &["status", "up"],
            &["top"],
            &["who", "upload"],
            &["who", "upload", "--key", name],
        ] {
            let shown = console.run(args).out;
            assert!(
                shown.contains(name) && shown.contains(owner) && !shown.contains(": free"),
                "{args:?}: {shown}"
            );
        }
        assert_eq!(console.run(&["status", "--json"]).json()["keys"][0]["name"], name);
        assert_eq!(console.run(&["nodes", "--json"]).json()["nodes"][0]["leases"], 1);
        console.expect(&["who", name], 0, "held by");
        console.expect(&["wait", "upload", "--free"], 64, &format!("{name} is still held"));
        console.expect(&["wait", name, "--held", "--timeout=80s"], 0, "held by");

        console.expect(&["force-release", "upload", "--token", token, "--yes"], 1, name);
        console.expect(&["force-release", name, "--token", token, "--yes"], 0, "is free");
        console.expect(&["who", "upload", "--key", key], 1, ": free");
        holder.end();
    }
}

/// Nobody uses a keyed lock after the crash.
fn any_node_deletes_the_key_of_a_crashed_owner(console: &mut Console) {
    // The first keyed lock adds functions to the schema, which may outlast the calls of a short lease.
    console.expect(&["run", "account", "--key=first", LONG_LEASE, "--", "true"], 0, "");
    let owner = [
        "run",
        "account",
        "--key=ada",
        SHORT_LEASE,
        "--renew=3s",
        "--wait=80s",
        "-c",
        "touch key; sleep 600",
    ];
    drop(console.spawn(&owner).until("the key", || console.sandbox.path("key").exists()));
    let inspector = simba::Inspector::from_url(&console.url).expect("a store");
    until("only the family's record stays", || {
        console.expect(&["run", "other", LONG_LEASE, "--", "true"], 0, "");
        let records = simba::blocking::wait(inspector.leases("~")).expect("no runtime").expect("a reply");
        std::thread::sleep(std::time::Duration::from_millis(200));
        (records.len() == 1).then_some(())
    });
}

fn all_on<S: Server>() {
    let server = S::start();
    any_node_deletes_the_key_of_a_crashed_owner(&mut Console::new(&server, 3));
    killed_waiters_delay_nobody(&mut Console::new(&server, 1));
    a_semaphore_limits_commands(&mut Console::new(&server, 2));
    every_listed_key_can_be_used(&mut Console::new(&server, 4));
}

#[test]
fn redis() {
    all_on::<Redis>();
}

#[test]
fn thorough_postgres() {
    all_on::<Postgres>();
}

#[test]
fn thorough_etcd() {
    all_on::<Etcd>();
}

#[test]
fn thorough_zookeeper() {
    all_on::<ZooKeeper>();
}

/// It has no queues.
#[test]
fn thorough_mariadb() {
    let server = <MariaDb as Server>::start();
    a_semaphore_limits_commands(&mut Console::new(&server, 1));
    any_node_deletes_the_key_of_a_crashed_owner(&mut Console::new(&server, 2));
    every_listed_key_can_be_used(&mut Console::new(&server, 3));
}

fn on_sqlite() -> Console {
    let sandbox = CliSandbox::new();
    Console { url: format!("sqlite:{}", sandbox.path("simba.db").display()), sandbox, printed: Vec::new() }
}

// Guarantee: A killed waiter makes no single attempt fail, and does not stay in the queue.
#[test]
fn killed_waiters_delay_nobody_on_sqlite() {
    killed_waiters_delay_nobody(&mut on_sqlite());
}

#[test]
fn a_semaphore_limits_commands_on_sqlite() {
    a_semaphore_limits_commands(&mut on_sqlite());
}

#[test]
fn every_listed_key_can_be_used_on_sqlite() {
    every_listed_key_can_be_used(&mut on_sqlite());
}

#[test]
fn waiters_and_leaders_outlast_a_raise_and_warn_once() {
    let mut console = on_sqlite();
    let holder = console.spawn(&["run", "api", "--slots=1", LONG_LEASE, "-c", "touch up; sleep 600"]);
    console.sandbox.until_there("up");

    let waiter = console.waiter(&["api", "--slots=1", "--renew=1s", "--", "true"]);
    let standby = console.spawn(&["lead", "api", "--slots=1", LONG_LEASE, "--renew=1s", "-c", "echo ran"]);
    let asks_for_the_slot =
        |health: &serde_json::Value| health["leases"] == serde_json::json!(["api", "api.s:0"]);
    until("the standby", || {
        console.run(&["health", "--json"]).json()["processes"]
            .as_array()?
            .iter()
            .any(asks_for_the_slot)
            .then_some(())
    });

    console.expect(&["resize", "api", "--slots=2", LONG_LEASE], 0, "2 slots instead of 1");
    console.expect(&["run", "api", "--slots=1", LONG_LEASE, "--wait", "--", "true"], 78, "resize");
    holder.end();
    until("three terms", || (standby.out().lines().count() >= 3).then_some(()));

    let waiter = console.ends(waiter);
    assert_eq!(waiter.code, Some(0), "{waiter:?}");
    for log in [waiter.err, standby.end().err] {
        assert_eq!(log.matches("was raised from 1 to 2 slots").count(), 1, "{log}");
    }
}

#[test]
fn the_name_of_a_semaphore_finds_its_leaders() {
    let mut console = on_sqlite();
    // The service had one leader before.
    console.expect(&["run", "api", LONG_LEASE, "--", "true"], 0, "");

    let lead = |console: &Console, slots| {
        console.spawn(&["lead", "api", slots, LONG_LEASE, "--renew=1s", "--listen=0", "--", "sleep", "600"])
    };
    let answers = |node: &Running, code: &str| {
        until(code, || {
            crate::page::get(&crate::page::address(node), "/leader/api", "").starts_with(code).then_some(())
        });
    };

    let first = lead(&console, "--slots=1");
    answers(&first, "HTTP/1.1 200");
    console.expect(&["health", "api"], 0, "leads");
    assert_eq!(console.run(&["who", "api", "--json"]).json()["state"], "held");
    assert!(!console.run(&["who", "api"]).out.contains("free"));
    assert!(console.run(&["top"]).out.contains("api.s:0"));
    console.expect(&["wait", "api", "--free", "--timeout=300ms"], 124, "was not free");
    assert_eq!(
        console.run(&["force-release", "api", "--token=1", "--yes", "--json"]).json()["result"],
        "other-term"
    );
    console.expect(&["tokens", "raise", "api", "--above=9"], 75, "each slot");

    // It asks for no slot while its count differs.
    let other = lead(&console, "--slots=2");
    other.until_it_says("standing by until then");
    answers(&other, "HTTP/1.1 503");

    console.expect(&["step-down", "api"], 0, "has handed over");
    first.end();
    console.expect(&["health", "api"], 0, "stands by for");
    other.end();
}

#[test]
fn a_drain_hands_the_slot_of_a_leader_over() {
    let mut console = on_sqlite();
    let leader = console.spawn(&["lead", "api", "--slots=1", LONG_LEASE, "--renew=1s", "--", "sleep", "600"]);
    leader.until_it_says("leading");
    console.expect(&["drain"], 0, "api");
    console.expect(&["who", "api"], 1, "0 of 1 slots held");
    console.expect(&["drain", "--end"], 0, "");
    leader.until_it_says("with token 2");
    leader.end();
}
