//! Queues: what only PostgreSQL can get wrong, also beside clients that do not use them.

use std::thread;

use simba_backend::{Acquired, Grant, Hint, LeaseName, Outcome};
use simba_services::wait_until;
use simba_sql::postgres::schema;
use simba_tck::{
    Shortcuts,
    rig::{Node, PLENTY, Watcher, name, wait},
};

use crate::{Database, connect, node};

/// A session that can be called.
struct Waiter {
    node: Node,
    hears: Watcher,
}

impl Waiter {
    fn new(url: &str) -> Self {
        let node = node(url);
        let hears = Watcher::start(node.store.clone());
        hears.waits_for(&Hint::Missed, "at its beginning");
        Self { node, hears }
    }

    /// Asks for "job", which another session owns, and waits for it in the queue.
    fn waits(&self) {
        let Node { store, session } = &self.node;
        let answer = wait(store.acquire_or_queue(*session, &[name("job")], &[], PLENTY));
        std::assert_matches!(outcomes(answer)[..], [Outcome::Held(_)]);
    }

    fn is_called(&self, when: &str) {
        self.hears.waits_for(&Hint::Freed(name("job")), when);
    }
}

fn outcomes(answer: Result<Acquired, simba_backend::Failure>) -> Vec<Outcome> {
    match answer.expect("an answer") {
        Acquired::Judged { outcomes, .. } => outcomes,
        Acquired::Expired => panic!("the session lives"),
    }
}

fn queue(database: &Database) -> String {
    database.sql("select count(*) from simba_queue")
}

/// Neither the second one nor a client that does not wait hears of the release.
fn the_first_is_called_alone(database: &Database) {
    let holder = node(&database.url());
    let token = holder.take("job", PLENTY).expect("the lease");
    let [first, second, other] = [(); 3].map(|()| Waiter::new(&database.url()));
    first.waits();
    second.waits();
    let clients = [first, second, other];
    clients.iter().for_each(|client| client.hears.forget());
    holder.release("job", token, PLENTY).expect("a release");
    // Nobody waits for this one, so everybody hears of it.
    let token = holder.take("marker", PLENTY).expect("a lease");
    holder.release("marker", token, PLENTY).expect("a release");
    let called = clients.map(|client| {
        client.hears.waits_for(&Hint::Freed(name("marker")), "for everybody");
        client.hears.has_heard(&Hint::Freed(name("job")))
    });
    assert_eq!(called, [true, false, false]);
}

#[test]
fn a_release_reaches_the_first_in_the_queue_alone() {
    the_first_is_called_alone(&Database::new());
}

/// A holder of a key, and a client that listens.
fn held_key(database: &Database) -> (Node, Grant, Waiter) {
    let holder = node(&database.url());
    let key = LeaseName::stored("~user=1").expect("a key");
    let won = outcomes(wait(holder.store.try_acquire(holder.session, std::slice::from_ref(&key), PLENTY)));
    let [Outcome::Won { token }] = won[..] else { panic!("{won:?}") };
    (holder, Grant { name: key, token }, Waiter::new(&database.url()))
}

#[test]
fn a_key_is_announced_only_if_somebody_may_wait_for_it() {
    for is_joining in [false, true] {
        let database = Database::new();
        let (holder, grant, other) = held_key(&database);
        let person = connect(&database.url());
        if is_joining {
            let join =
                format!("begin; select simba_join('{}', array['{}'], 1)", other.node.session, grant.name);
            wait(person.batch_execute(&join)).expect("a place that has not committed");
        }
        wait(holder.store.free(holder.session, std::slice::from_ref(&grant), PLENTY)).expect("a release");
        holder.release("marker", holder.take("marker", PLENTY).expect("a lease"), PLENTY).expect("a release");
        other.hears.waits_for(&Hint::Freed(name("marker")), "for everybody");
        assert_eq!(other.hears.has_heard(&Hint::Freed(grant.name)), is_joining);
    }
}

#[test]
fn a_waiter_that_joins_during_the_release_of_a_key_tries_again() {
    let database = Database::new();
    let (holder, Grant { name, token }, waiter) = held_key(&database);
    let person = connect(&database.url());
    let release = format!(
        "begin; select simba_queue_release('{}', array['{name}'], array[{token}]::bigint[], 9000)",
        holder.session
    );
    wait(person.batch_execute(&release)).expect("a release that has not committed");
    let Node { store, session } = &waiter.node;
    wait(store.acquire_or_queue(*session, std::slice::from_ref(&name), &[], PLENTY)).expect("a refusal");
    waiter.hears.waits_for(&Hint::Freed(name), "because the release has not seen it");
}

/// The leave begins while the lease is held, and finds its place called.
#[test]
fn a_waiter_that_leaves_during_a_release_passes_its_turn_on() {
    let database = Database::new();
    let holder = node(&database.url());
    let token = holder.take("job", PLENTY).expect("the lease");
    let [first, second] = [(); 2].map(|()| Waiter::new(&database.url()));
    first.waits();
    second.waits();

    let person = connect(&database.url());
    let release = format!(
        "begin; lock table simba_queue; select simba_queue_release_one('{}', 'job', {token}, 9000)",
        holder.session
    );
    wait(person.batch_execute(&release)).expect("a release that has not committed");

    let Node { store, session } = first.node;
    let leave = thread::spawn(move || wait(store.leave_queues(session, &[name("job")], PLENTY * 10)));
    let blocked = "select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'";
    wait_until("the leave waits for the release", || database.sql(blocked) == "1");
    wait(person.batch_execute("commit")).expect("a commit");

    assert_eq!(leave.join().expect("no panic"), Ok(()));
    second.is_called("in place of the first");
}

/// The first one to notice ends the session. That one stands behind those who came before.
fn assert_waiters_are_served_in_order(database: &Database) {
    let [dead, newcomer]: [Node; 2] = [(); 2].map(|()| node(&database.url()));
    let names: [LeaseName; 2] = [name("job"), name("other")];
    let won: Vec<Outcome> = outcomes(wait(dead.store.try_acquire(dead.session, &names, PLENTY)));
    std::assert_matches!(won[..], [Outcome::Won { .. }, Outcome::Won { .. }], "{won:?}");
    let waiter = Waiter::new(&database.url());
    waiter.waits();
    waiter.hears.forget();
    let expire =
        "update simba_session set expires_us = simba_now() - 1 where id in (select session from simba_lease)";
    assert_eq!(database.sql(expire), "");
    let got = outcomes(wait(newcomer.store.try_acquire(newcomer.session, &names, PLENTY)));
    std::assert_matches!(got[..], [Outcome::Held(_), Outcome::Won { .. }], "{got:?}");
    waiter.is_called("after the end of the owner");
}

#[test]
fn the_leases_of_a_dead_owner_go_to_those_who_wait() {
    assert_waiters_are_served_in_order(&Database::new());
}

/// Otherwise each process that was killed would cost its successor the time of a turn.
#[test]
fn a_waiter_that_no_longer_listens_is_skipped() {
    let database = Database::new();
    let holder = node(&database.url());
    let token = holder.take("job", PLENTY).expect("the lease");
    let killed = Waiter::new(&database.url());
    killed.waits();
    let Waiter { node: _alive, hears } = killed;
    drop(hears);
    let end = "select count(pg_terminate_backend(pid, 10000)) from pg_locks where locktype = 'advisory' and database = \
               (select oid from pg_database where datname = current_database())";
    assert_eq!(database.sql(end), "1");
    let next = Waiter::new(&database.url());
    next.waits();
    holder.release("job", token, PLENTY).expect("a release");
    // The second one is told to wait for the turn of the first, which is no hint.
    next.is_called("at once");
    assert_eq!(queue(&database), "1");
}

#[test]
fn the_places_of_dead_standbys_go_while_the_leader_leads() {
    let database = Database::new();
    let leader = node(&database.url());
    leader.take("job", PLENTY).expect("the lease");
    let [dead, live] = [(); 2].map(|()| Waiter::new(&database.url()));
    dead.waits();
    live.waits();
    let expire = format!("update simba_session set expires_us = 0 where id = '{}'", dead.node.session);
    assert_eq!((database.sql(&expire), queue(&database)), (String::new(), "2".to_owned()));
    node(&database.url());
    assert_eq!(
        database.sql("select replace(session::text, '-', '') from simba_queue"),
        live.node.session.to_string()
    );
}

/// A watch reports `Missed` when it listens again.
#[test]
fn the_back_of_a_long_queue_stops_listening_and_is_still_notified() {
    let database = Database::new();
    let holder = node(&database.url());
    let token = holder.take("job", PLENTY).expect("the lease");
    let [first, last] = [(); 2].map(|()| Waiter::new(&database.url()));
    first.waits();
    let lengthen = "update simba_queue set place_us = 16; \
                    insert into simba_queue select name, place, session, listener from simba_queue, generate_series(17, 56) place";
    assert_eq!(database.sql(lengthen), "");
    last.waits();
    [&first, &last].iter().for_each(|waiter| waiter.hears.forget());
    holder.release("job", token, PLENTY).expect("a release");
    last.hears.waits_for(&Hint::Missed, "when the queue turns out to be slow");
    first.is_called("at the front");
    assert!(!first.hears.has_heard(&Hint::Missed), "the front keeps listening");
    let token = first.node.take("job", PLENTY).expect("its turn");
    first.node.release("job", token, PLENTY).expect("a release");
    last.is_called("on its own channel");
}

/// Otherwise a client that is called and does not come would keep the lease from all others for as long as
/// the step.
#[test]
fn a_clock_that_steps_back_prolongs_no_turn() {
    let database = Database::new();
    let holder = node(&database.url());
    let token = holder.take("job", PLENTY).expect("the lease");
    let waiter = Waiter::new(&database.url());
    waiter.waits();
    holder.release("job", token, PLENTY).expect("a release");
    waiter.is_called("and does not come");
    let back = "create or replace function simba_now() returns bigint language sql volatile as \
                $$ select (extract(epoch from clock_timestamp() - interval '1 h') * 1000000)::bigint $$";
    assert_eq!(database.sql(back), "");
    assert_eq!(holder.take("job", PLENTY), Ok(2));
}

/// Nodes with `broadcast=off` call the functions that know no queues.
#[test]
fn an_old_client_on_the_same_tables_leaves_nobody_waiting() {
    let database = Database::new();
    let waiter = Waiter::new(&database.url());
    let old = "00000000-0000-0000-0000-00000000000d";
    let sql = |call: &str| database.sql(&format!("select {call}"));
    sql(&format!("simba_open('{old}', 600000000, 'old', 'h', 1, 'c', 20000)"));
    for token in [1, 2] {
        assert!(sql(&format!("simba_acquire_one('{old}', 'job', true, 20000)")).contains(",0"));
        waiter.waits();
        waiter.hears.forget();
        assert!(sql(&format!("simba_release_one('{old}', 'job', {token}, true, 20000)")).contains(",0"));
        waiter.is_called("with everybody");
    }
    assert_eq!(waiter.node.take("job", PLENTY), Ok(3));
    assert_eq!(queue(&database), "0");
}

mod thorough {
    use super::*;

    #[test]
    fn a_lease_that_is_kept_for_nobody_is_caught() {
        let bent = schema::sql()
            .replace("select q.session <> p_session and simba_lasts", "select false and simba_lasts");
        assert_ne!(bent, schema::sql());
        assert!(
            std::panic::catch_unwind(|| assert_waiters_are_served_in_order(&Database::made_of(&bent)))
                .is_err()
        );
    }

    #[test]
    fn a_queue_from_its_end_is_caught() {
        let right = "q.place_us > after_us order by q.place_us limit";
        assert!(schema::sql().contains(right));
        let bent = schema::sql().replace(right, "q.place_us > after_us order by q.place_us desc limit");
        assert!(std::panic::catch_unwind(|| the_first_is_called_alone(&Database::made_of(&bent))).is_err());
    }
}
