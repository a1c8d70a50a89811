//! Semaphores, and killed waiters and owners, with real processes on each store.

use super::*;

impl Console {
    /// Starts `simba run` with these arguments, and waits until it is refused. With the long lease its own retry comes too late for a test.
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

    fs::remove_file(console.stage.path("job")).expect("the holder's file");
    let holder = console.holder("job");
    console.kill_waiters();
    let live = console.waiter(&["job", "--", "true"]);
    holder.end();
    assert_eq!(console.ends(live).code, Some(0));
}

fn a_semaphore_limits_commands(console: &mut Console) {
    let line = "trap 'exit 0' TERM; touch slot$SIMBA_SLOT; while :; do sleep 0.05; done";
    let holder = |verb| console.spawn(&[verb, "api", "--slots=2", LONG_LEASE, "-c", line]);
    let (run, lead) = (holder("run"), holder("lead"));
    console.stage.until_there("slot0");
    console.stage.until_there("slot1");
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
    drop(console.spawn(&owner).until("the key", || console.stage.path("key").exists()));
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
}

#[test]
fn redis() {
    all_on::<Redis>();
}

#[test]
fn postgres() {
    all_on::<Postgres>();
}

#[test]
fn etcd() {
    all_on::<Etcd>();
}

#[test]
fn zookeeper() {
    all_on::<ZooKeeper>();
}

/// It has no queues.
#[test]
fn thorough_mariadb() {
    let server = <MariaDb as Server>::start();
    a_semaphore_limits_commands(&mut Console::new(&server, 1));
    any_node_deletes_the_key_of_a_crashed_owner(&mut Console::new(&server, 2));
}

fn on_sqlite() -> Console {
    let stage = Stage::new();
    Console { url: format!("sqlite:{}", stage.path("simba.db").display()), stage, printed: Vec::new() }
}

#[test]
fn killed_waiters_delay_nobody_on_sqlite() {
    killed_waiters_delay_nobody(&mut on_sqlite());
}

#[test]
fn a_semaphore_limits_commands_on_sqlite() {
    a_semaphore_limits_commands(&mut on_sqlite());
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
