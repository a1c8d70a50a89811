//! A large MariaDB server runs only a few attempts for one lease at once.

use std::time::Duration;

use simba_backend::{Acquired, Effect, FailureKind, Outcome};
use simba_services::Brand;
use simba_sql::mysql::mysql_async::{Conn, prelude::Queryable};
use simba_tck::{
    Shortcuts,
    rig::{Node, name, wait},
};

use crate::{Database, connect, node};

/// Takes all slots of the lease `job`, for the next five minutes.
fn take_slots(url: &str) -> Conn {
    let slot = "concat_ws(' ', database(), 'job', unix_timestamp() + seq div 4, seq mod 4)";
    let take = format!("select sum(get_lock(concat('simba_', sha2({slot}, 224)), 0)) from seq_0_to_1199");

    let mut herd = connect(url);
    assert_eq!(wait(herd.query_first(take)).expect("a reply"), Some(1200));
    herd
}

fn wins(node: &Node, lease: &str) -> bool {
    let acquired = wait(node.store.try_acquire(node.session, &[name(lease)], Duration::from_secs(30)));
    let Acquired::Judged { outcomes, .. } = acquired.expect("a reply") else { panic!("expired") };
    matches!(outcomes[..], [Outcome::Won { .. }])
}

pub(crate) fn an_attempt_without_a_slot_changes_nothing_and_keeps_its_connection<B: Brand>() {
    let database = Database::<B>::alone(&["--max-connections=600"]);
    // The tables are created on another connection.
    drop(node(&database.url()));
    let node = node(&database.url());
    let connection = database.sql("select max(id) from information_schema.processlist where user = 'simba'");
    let herd = take_slots(&database.url());

    let attempt = wait(node.store.try_acquire(node.session, &[name("job")], Duration::from_secs(5)));
    let failure = attempt.expect_err("no slot");
    assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure}");
    assert_eq!(database.sql("select count(*) from simba_lease").trim(), "0");
    assert!(wins(&node, "another"));

    let is_open = format!("select count(*) from information_schema.processlist where id = {connection}");
    assert_eq!(database.sql(&is_open).trim(), "1");

    drop(herd);
    assert!(wins(&node, "job"));
    assert!(!wins(&crate::node(&database.url()), "job"));

    // Neither attempt has kept its slot.
    take_slots(&database.url());
}

pub(crate) fn a_small_server_is_not_throttled<B: Brand>() {
    let database = Database::<B>::new();
    let _herd = take_slots(&database.url());

    assert!(wins(&node(&database.url()), "job"));
}
