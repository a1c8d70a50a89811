//! The turnstile: who is admitted when, and what becomes of a client that never leaves.

use std::{sync::Arc, thread, time::Duration};

use simba_backend::{Admission, Turnstile};
use simba_services::{Brand, wait_until};
use simba_tck::rig::{name, now, wait};

use crate::{Database, connect, store};
use simba_sql::mysql::mysql_async::prelude::Queryable;

const PLENTY: Duration = Duration::from_secs(30);
/// The server's lock for the lease `job`. Processes of all versions must agree on it.
const JOB: &str = "concat('simba_', sha2(concat(database(), ' job'), 224))";

fn client(url: &str) -> Arc<dyn Turnstile> {
    store(url).turnstile().expect("a turnstile")
}

fn enter(client: &dyn Turnstile, lease: &str) -> Admission {
    wait(client.enter(&name(lease), PLENTY)).expect("a reply").expect("admitted")
}

pub(crate) fn the_turnstile_admits_clients_in_the_order_in_which_they_came<B: Brand>() {
    let database = Database::<B>::new();
    let url = database.url();
    let mut person = connect(&database.url());
    wait(person.query_drop(format!("do get_lock({JOB}, 0)"))).expect("the lock");

    // The call has one more second for its login.
    wait_until("a client gives up", || {
        let impatient = wait(client(&url).enter(&name("job"), Duration::from_secs(1)));
        assert!(!matches!(impatient, Ok(Some(_))), "{impatient:?}");
        impatient.is_ok()
    });

    let waiting =
        "select count(*) from information_schema.processlist where db = database() and state = 'User lock'";
    let come = |place: usize| {
        let client = client(&url);
        let admitted = thread::spawn(move || {
            let admission = enter(&*client, "job");
            let at = now();
            assert!(admission.has_waited);
            wait(admission.leave);
            (at, client)
        });
        wait_until("the client waits", || database.sql(waiting).trim() == place.to_string());
        admitted
    };

    let clients = [1, 2, 3, 4].map(come);
    drop(person);
    let clients = clients.map(|client| client.join().expect("admitted"));
    assert!(clients.is_sorted_by_key(|(at, _)| *at));
    assert_eq!(database.sql(&format!("select is_free_lock({JOB})")).trim(), "1", "the last one has left");
}

/// It takes the second after which the server closes a quiet connection.
pub(crate) fn a_client_that_is_paused_or_gone_does_not_block_the_turnstile<B: Brand>() {
    let database = Database::<B>::new();
    let [paused, gone, last] = [(); 3].map(|()| client(&database.url()));
    // Nothing runs on this runtime between its calls, so the client cannot close its own connection.
    let own = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let come = || own.block_on(paused.enter(&name("job"), PLENTY)).expect("a reply").expect("admitted");
    let late: Admission = come();
    drop(enter(&*gone, "job"));
    wait(enter(&*last, "job").leave);
    own.block_on(late.leave);
    assert!(!come().has_waited, "it can come again");
}

pub(crate) fn a_client_waits_at_two_turnstiles_at_most<B: Brand>() {
    let database = Database::<B>::new();
    let client = client(&database.url());
    let [first, second] = ["a", "b"].map(|lease| enter(&*client, lease));
    assert!(!first.has_waited && !second.has_waited, "each name has its own");
    std::assert_matches!(wait(client.enter(&name("c"), PLENTY)), Ok(None));
    wait(first.leave);
    enter(&*client, "c");
}
