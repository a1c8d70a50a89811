//! Transactions that stay open, as those of a paused leader do. The same cases run on each server, as users without special privileges.

use std::thread;

use simba_backend::{FailureKind, FencingToken, Forced, Level};
use simba_services::wait_until;
use simba_sql::fence::{LeaseCheck, Written};
use simba_tck::rig::{Node, PLENTY, name, wait};

/// The tables of the application.
pub(crate) const TABLES: &str =
    "create table ledger (id varchar(32) primary key, fencing_token bigint, other_token bigint);
    insert into ledger (id) values ('eu'), ('us'); create table work (done int)";

/// A database with Simba's tables and [`TABLES`], and the users `app` and `other`.
pub(crate) trait Shared: Sync {
    type Connection: Connection;
    /// How `check_lease` of the older versions locks the lease `job`.
    const UNMARKED: &str;
    /// What a backup or a migration does.
    const LOCK_TABLE: &str;

    fn node(&self, user: &str) -> Node;
    fn connect(&self) -> Self::Connection;
    /// Runs statements as the administrator.
    fn sql(&self, sql: &str) -> String;
    /// How many connections wait for a row.
    fn waiting(&self) -> usize;
}

/// A connection of the user `app`.
pub(crate) trait Connection: Send {
    fn id(&mut self) -> String;
    /// Whether the statements succeed.
    fn run(&mut self, sql: &str) -> bool;
    /// Begins a transaction with `check_lease` of `job`, and leaves it open.
    fn check_lease(&mut self, token: FencingToken) -> LeaseCheck;
    /// Begins a transaction with `admit`, and leaves it open. `None`: it failed.
    fn admit(&mut self, key: &str, token: FencingToken) -> Option<Written>;
    fn write_with(&mut self, column: &str, key: &str, token: FencingToken) -> Option<Written>;

    fn write(&mut self, key: &str, token: FencingToken) -> Option<Written> {
        self.write_with("fencing_token", key, token)
    }
}

fn token(value: u64) -> FencingToken {
    FencingToken::new(value).expect("a token")
}

fn blockers(node: &Node, lease: Option<&str>) -> String {
    let found = wait(node.store.blockers(lease.map(name).as_ref(), PLENTY)).expect("an answer");
    found.iter().map(|finding| format!("{}; {}", finding.text, finding.advice)).collect()
}

/// An owner of `job` with token 1, and its open transaction, which has done some work.
fn working<S: Shared>(shared: &S) -> (Node, S::Connection) {
    let (owner, mut work) = (shared.node("app"), shared.connect());
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    assert_eq!(work.check_lease(token(1)), LeaseCheck::Owned);
    assert!(work.run("insert into work values (1)"));
    (owner, work)
}

fn expire(shared: &impl Shared, node: &Node) {
    let id = node.session;
    let id = if shared.sql("select version()").starts_with("PostgreSQL") {
        format!("'{id}'")
    } else {
        format!("x'{id}'")
    };
    shared.sql(&format!("update simba_session set expires_us = 1 where id = {id}"));
}

pub(crate) fn a_checked_lease_passes_on(shared: &impl Shared) {
    let ((old, mut paused), new) = (working(shared), shared.node("app"));
    expire(shared, &old);
    let named = blockers(&new, Some("job"));
    assert!(named.contains(&format!("connection {} ", paused.id())), "{named}");
    wait_until("the next term", || new.take("job", PLENTY) == Ok(2));
    assert!(!paused.run("commit"));
    assert_eq!(shared.sql("select count(*) from work"), "0");
    assert_eq!(blockers(&new, Some("job")), "");
}

pub(crate) fn a_forced_release_unblocks(shared: &impl Shared) {
    let ((old, mut paused), operator) = (working(shared), shared.node("app"));
    expire(shared, &old);
    wait_until("a free lease", || {
        wait(operator.store.force_release(&name("job"), token(1), PLENTY)) == Ok(Forced::Free)
    });
    assert!(!paused.run("commit"));
}

/// A second transaction of the old term is in the queue for the row, and the tokens differ in both halves.
pub(crate) fn a_fenced_row_passes_on(shared: &impl Shared) {
    let (old, new) = (token((1 << 40) + 9), token((2 << 40) + 3));
    let owner = shared.node("app");
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    let [mut paused, mut queued, mut elsewhere, mut next] = [(); 4].map(|()| shared.connect());
    assert_eq!(paused.admit("eu", old), Some(Written::Accepted));
    assert_eq!(elsewhere.admit("us", old), Some(Written::Accepted));
    thread::scope(|scope| {
        scope.spawn(|| queued.admit("eu", old));
        wait_until("a queue", || shared.waiting() == 1);
        let write = scope.spawn(|| next.write("eu", new));
        wait_until("a blocker", || blockers(&owner, None).contains("blocks a fenced write"));
        wait_until("the write", || owner.keep_alive(PLENTY).is_ok() && write.is_finished());
        assert_eq!(write.join().expect("no panic"), Some(Written::Accepted));
    });
    assert!(!paused.run("commit"));
    assert!(elsewhere.run("commit"), "it blocks nobody");
}

pub(crate) fn a_healthy_owner_is_left_alone(shared: &impl Shared) {
    let ((owner, mut work), standby) = (working(shared), shared.node("app"));
    assert_eq!(standby.take("another", PLENTY), Ok(1));
    assert_eq!(work.write("eu", token(5)), Some(Written::Accepted));
    let [mut same, mut stale, mut elsewhere, mut unrelated] = [(); 4].map(|()| shared.connect());
    assert_eq!(elsewhere.admit("us", token(9)), Some(Written::Accepted));
    thread::scope(|scope| {
        // It owns the transaction, so that a failure ends the waits of the threads.
        let mut work = work;
        let stale = scope.spawn(|| stale.write("eu", token(4)));
        wait_until("a stale waiter", || shared.waiting() == 1);
        let same = scope.spawn(|| same.write("eu", token(5)));
        wait_until("a waiter of the same term", || shared.waiting() == 2);
        scope.spawn(|| unrelated.write_with("other_token", "eu", token(9)));
        wait_until("a waiter with another lease", || shared.waiting() == 3);
        let forced =
            wait(standby.store.force_release(&name("job"), token(1), PLENTY)).expect_err("it is in use");
        assert!(forced.message.contains("simba evict"), "{forced}");
        assert_eq!(standby.take("job", PLENTY), Ok(0));
        owner.keep_alive(PLENTY).expect("a renewal");
        assert_eq!(blockers(&standby, Some("job")), "");
        // The stale waiter may be named, and terminated.
        assert!(!blockers(&standby, None).contains(&format!("connection {} ", work.id())));
        assert!(work.run("commit"));
        assert_eq!(same.join().expect("no panic"), Some(Written::Accepted));
        assert_ne!(stale.join().expect("no panic"), Some(Written::Accepted));
    });
    assert_eq!(shared.sql("select count(*) from work"), "1");
}

/// Two connections have finished their fenced transactions, and do other work. A third one locks the lease as older versions do.
pub(crate) fn nobody_is_terminated_without_proof<S: Shared>(shared: &S) {
    let ((old, mut committed), new) = (working(shared), shared.node("app"));
    let [mut undone, mut unmarked] = [(); 2].map(|()| shared.connect());
    assert!(committed.run("commit; begin; insert into work values (2)"));
    assert_eq!(undone.check_lease(token(1)), LeaseCheck::Owned);
    assert!(undone.run("rollback; begin; insert into work values (3)"));
    assert!(unmarked.run(&format!("begin; {}", S::UNMARKED)));
    expire(shared, &old);
    let blocked = new.take("job", PLENTY).expect_err("it is blocked");
    assert!(
        blocked.message.contains("an open transaction") && blocked.message.contains("may not be a fenced"),
        "{blocked}"
    );
    assert!(committed.run("commit") && undone.run("commit") && unmarked.run("commit"));
    assert_eq!(new.take("job", PLENTY), Ok(2));
}

pub(crate) fn another_user_is_told_whom_to_terminate(shared: &impl Shared) {
    let ((old, mut paused), new) = (working(shared), shared.node("other"));
    expire(shared, &old);
    let blocked = new.take("job", PLENTY).expect_err("it is blocked");
    assert_eq!(blocked.kind, FailureKind::Busy);
    assert!(blocked.message.contains(&format!("connection {} (app", paused.id())), "{blocked}");
    let findings = wait(new.store.examine(PLENTY)).findings;
    assert!(
        findings.iter().any(|found| found.level == Level::Fail && blocked.message.contains(&found.text)),
        "{findings:#?}"
    );
    // The remedy works as it is written.
    shared.sql(blocked.message.split('`').nth(1).expect("a statement"));
    wait_until("the next term", || new.take("job", PLENTY) == Ok(2));
    assert!(!paused.run("commit"));
}

/// Returns what the renewal says.
pub(crate) fn a_renewal_names_the_holder<S: Shared>(shared: &S, lock: &str) -> String {
    let (owner, mut holder) = (shared.node("app"), shared.connect());
    assert!(holder.run(lock));
    let mut said = String::new();
    wait_until("an explanation", || {
        said = owner.keep_alive(PLENTY / 8).expect_err("it waits").message;
        said.contains("the renewal waits") && said.contains(&format!("connection {} (app", holder.id()))
    });
    drop(holder);
    wait_until("a renewal", || owner.keep_alive(PLENTY).is_ok());
    said
}

pub(crate) fn a_renewal_names_the_holder_of_a_lock<S: Shared>(shared: &S) -> [String; 2] {
    let row = "begin; select 1 from simba_session for update";
    [S::LOCK_TABLE, row].map(|lock| a_renewal_names_the_holder(shared, lock))
}
