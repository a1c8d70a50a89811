//! Transactions that stay open, as those of a paused leader do. The same cases run on each server, as users
//! without special privileges.

mod beside;

use std::thread;

use simba_backend::{FailureKind, FencingToken, Forced, Level};
use simba_services::wait_until;
use simba_sql::fence::{LeaseCheck, Written};
use simba_tck::rig::{Node, PLENTY, SHORT, name, wait};

pub(crate) use self::beside::no_connection_of_a_busy_application_is_terminated;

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
    /// Makes a connection give up soon when it waits for a row.
    const SHORT_LOCK_TIMEOUT: &str;

    fn url_of(&self, user: &str) -> String;
    /// Creates another schema with the same tables. Returns its URL for `app`, and how it names the first
    /// schema.
    fn tenant(&self) -> (String, String);
    fn node_at(url: &str) -> Node;
    fn connect_to(url: &str) -> Self::Connection;
    /// Runs statements as the administrator.
    fn sql(&self, sql: &str) -> String;
    /// How many connections wait for a row.
    fn waiting(&self) -> usize;

    fn node(&self, user: &str) -> Node {
        Self::node_at(&self.url_of(user))
    }

    fn connect(&self) -> Self::Connection {
        Self::connect_to(&self.url_of("app"))
    }
}

/// A connection of the user `app`.
pub(crate) trait Connection: Send {
    fn id(&mut self) -> String;
    /// Whether the statements succeed.
    fn run(&mut self, sql: &str) -> bool;
    /// Begins a transaction with `check_lease`, and leaves it open.
    fn check(&mut self, lease: &str, token: FencingToken) -> LeaseCheck;
    /// Commits `then` in a transaction that begins with `check_lease` of the lease, if there is one, and with
    /// `admit`.
    fn commit(&mut self, lease: Option<&str>, key: &str, token: FencingToken, then: &str);
    /// Whether `ensure` succeeds.
    fn ensure(&mut self, table: &str, key: &str) -> bool;
    /// Begins a transaction with `admit`, and leaves it open. `None`: it failed.
    fn admit(&mut self, key: &str, token: FencingToken) -> Option<Written>;
    fn write_with(&mut self, column: &str, key: &str, token: FencingToken) -> Option<Written>;

    fn check_lease(&mut self, token: FencingToken) -> LeaseCheck {
        self.check("job", token)
    }

    fn write(&mut self, key: &str, token: FencingToken) -> Option<Written> {
        self.write_with("fencing_token", key, token)
    }
}

pub(crate) fn token(value: u64) -> FencingToken {
    FencingToken::new(value).expect("a token")
}

pub(crate) fn blockers(node: &Node, lease: Option<&str>) -> String {
    let found = wait(node.store.blockers(lease.map(name).as_ref(), PLENTY)).expect("an answer");
    found.iter().map(|finding| format!("{}; {}", finding.text, finding.advice)).collect()
}

/// An owner of `job` with token 1, and its open transaction, which has done some work.
fn working<S: Shared>(shared: &S) -> (Node, S::Connection) {
    let owner = shared.node("app");
    let mut work = shared.connect();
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
    let (old, mut paused) = working(shared);
    let new = shared.node("app");
    expire(shared, &old);
    let named = blockers(&new, Some("job"));
    assert!(named.contains(&format!("connection {} ", paused.id())), "{named}");
    wait_until("the next term", || new.take("job", PLENTY) == Ok(2));
    assert!(!paused.run("commit"));
    assert_eq!(shared.sql("select count(*) from work"), "0");
    assert_eq!(blockers(&new, Some("job")), "");
}

pub(crate) fn a_forced_release_unblocks(shared: &impl Shared) {
    let (old, mut paused) = working(shared);
    let operator = shared.node("app");
    expire(shared, &old);
    wait_until("a free lease", || {
        wait(operator.store.force_release(&name("job"), token(1), PLENTY)) == Ok(Forced::Free)
    });
    assert!(!paused.run("commit"));
}

/// The owner's session lives on, as it does after a progress timeout.
pub(crate) fn a_release_unblocks(shared: &impl Shared) {
    let (owner, mut hung) = working(shared);
    let standby = shared.node("app");
    assert_eq!(owner.take("another", PLENTY), Ok(1));
    let mut healthy = shared.connect();
    assert_eq!(healthy.check("another", token(1)), LeaseCheck::Owned);
    let busy = owner.release("job", 1, SHORT * 4).expect_err("the transaction gets some time to finish");
    assert!(hung.run("insert into work values (2)"), "{busy}");
    wait_until("the release", || owner.release("job", 1, SHORT * 4).is_ok());
    assert_eq!(standby.take("job", PLENTY), Ok(2));
    assert!(!hung.run("commit") && healthy.run("commit"));
}

pub(crate) fn termination_can_be_turned_off<S: Shared>(shared: &S) {
    let [owner, new] = [(); 2].map(|()| S::node_at(&format!("{}?terminate=off", shared.url_of("app"))));
    let mut paused = shared.connect();
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    assert_eq!(paused.check_lease(token(1)), LeaseCheck::Owned);
    let connection = format!("connection {} (app", paused.id());
    let is_named = |message: &str| message.contains(&connection) && message.contains("terminate=off");
    wait_until("a name", || is_named(&owner.release("job", 1, SHORT * 4).expect_err("it waits").message));
    expire(shared, &owner);
    assert!(is_named(&new.take("job", PLENTY).expect_err("it is blocked").message));
    assert!(wait(new.store.force_release(&name("job"), token(1), PLENTY)).is_err());
    assert!(paused.run("commit"));
}

/// Renews until the searches that a renewal starts in the background have surely run.
pub(crate) fn keep_renewing(owner: &Node) {
    for _round in 0..5 {
        owner.keep_alive(PLENTY).expect("a renewal");
        blockers(owner, None);
        thread::sleep(SHORT / 5);
    }
}

/// The write with the higher token has given up.
pub(crate) fn a_transaction_that_blocks_nobody_is_left_alone<S: Shared>(shared: &S) {
    let owner = shared.node("app");
    assert_eq!(owner.take("job", PLENTY), Ok(1));
    let [mut slow, mut next] = [(); 2].map(|()| shared.connect());
    assert_eq!(slow.admit("eu", token(7)), Some(Written::Accepted));
    assert!(next.run(S::SHORT_LOCK_TIMEOUT));
    assert_eq!(next.write("eu", token(8)), None);
    keep_renewing(&owner);
    assert!(slow.run("commit"));
}

/// The transactions stay open after `Over`. One of the keys has no row any more, and the new keys sort right
/// beside it.
pub(crate) fn a_stale_check_locks_nothing(shared: &impl Shared) {
    let owner = shared.node("app");
    let stale = ["~account=m", "~account=x", "job"].map(|lease| {
        let over = owner.take(lease, PLENTY).expect("a lease");
        owner.release(lease, over, PLENTY).expect("a release");
        (lease, over, shared.connect())
    });
    let current = owner.take("~account=x", PLENTY).expect("a lease");
    let stale = stale.map(|(lease, over, mut work)| {
        assert_eq!(work.check(lease, token(over)), LeaseCheck::Over);
        work
    });
    owner.release("~account=x", current, PLENTY).expect("a release");
    for lease in ["~account=l", "~account=m", "~account=n", "job"] {
        assert!(owner.take(lease, PLENTY).expect("a lease") > 0, "{lease}");
    }
    assert!(stale.into_iter().all(|mut work| work.run("commit")));
}

pub(crate) fn ensure_leaves_an_existing_row_alone(shared: &impl Shared) {
    let mut db = shared.connect();
    for (table, column) in [("required", "int not null"), ("checked", "int default 0 check (balance > 0)")] {
        let columns = format!("id varchar(9) primary key, balance {column}, fencing_token bigint");
        assert!(
            db.run(&format!("create table {table} ({columns}); insert into {table} values ('ada', 5, 3)"))
        );
        assert!(db.ensure(table, "ada"), "{table}");
        assert!(!db.ensure(table, "bob"), "{table}");
        assert_eq!(shared.sql(&format!("select concat(id, balance, fencing_token) from {table}")), "ada53");
    }
}

/// The statements of the manual under this comment.
pub(crate) fn trigger_for(database: &str) -> &'static str {
    let page = include_str!("../../../../../docs/guides/fencing.md");
    let (_, behind) = page.split_once(&format!("-- {database}\n")).expect("a trigger in the manual");
    behind.split("```").next().expect("statements")
}

pub(crate) fn a_trigger_rejects_a_falling_token(shared: &impl Shared, database: &str) {
    let mut db = shared.connect();
    assert_eq!(shared.sql(trigger_for(database)), "");
    for accepted in [8, 9, 9] {
        assert_eq!(db.write("eu", token(accepted)), Some(Written::Accepted));
    }
    for saved in ["8", "null"] {
        assert!(!db.run(&format!("update ledger set fencing_token = {saved} where id = 'eu'")), "{saved}");
    }
    assert!(db.run("update ledger set other_token = 1"));
    assert_eq!(db.write("eu", token(8)), Some(Written::Stale { highest: token(9) }));
}

pub(crate) fn a_healthy_owner_is_left_alone(shared: &impl Shared) {
    let (owner, mut work) = working(shared);
    let standby = shared.node("app");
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
        assert!(!blockers(&standby, None).contains("is over"));

        assert!(work.run("commit"));
        assert_eq!(same.join().expect("no panic"), Some(Written::Accepted));
        assert_eq!(stale.join().expect("no panic"), Some(Written::Stale { highest: token(5) }));
    });
    assert_eq!(shared.sql("select count(*) from work"), "1");
}

/// Two connections have finished their fenced transactions, and do other work. A third one locks the lease as
/// older versions do.
pub(crate) fn nobody_is_terminated_without_proof<S: Shared>(shared: &S) {
    let (old, mut committed) = working(shared);
    let new = shared.node("app");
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
    let (old, mut paused) = working(shared);
    let new = shared.node("other");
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
    let owner = shared.node("app");
    let mut holder = shared.connect();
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
