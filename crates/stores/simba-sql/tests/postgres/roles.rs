//! Logins whose role has settings of its own, or takes another role.

use simba_backend::{FailureKind, InspectQuery};
use simba_services::{Postgres, wait_until};
use simba_tck::{
    Shortcuts,
    rig::{Node, PLENTY, SHORT, wait},
};

use crate::{node, store};

fn url(server: &Postgres, user: &str) -> String {
    format!("postgres://{user}@127.0.0.1:{}/postgres", server.port())
}

#[test]
fn a_read_only_role_may_look_but_a_read_only_server_is_no_primary() {
    let server = Postgres::start();
    node(&url(&server, "postgres")).take("job", PLENTY).unwrap();
    let viewer = "create user viewer in role pg_read_all_data; alter user viewer set default_transaction_read_only = on";
    assert_eq!(server.sql("postgres", viewer), "");
    let query = InspectQuery { prefix: String::new(), after: None, limit: 9 };
    let look = |user| wait(store(&url(&server, user)).inspect(&query, PLENTY));
    assert_eq!(look("viewer").unwrap().leases.len(), 1);
    let refused = Node::open(store(&url(&server, "viewer"))).map(drop).unwrap_err();
    assert!(refused.message.contains("default_transaction_read_only"), "{refused}");

    assert_eq!(server.sql("postgres", "alter database postgres set default_transaction_read_only = on"), "");
    let refused = look("postgres").unwrap_err();
    assert_eq!(refused.kind, FailureKind::Busy, "{refused}");
    assert!(refused.message.contains("default_transaction_read_only"), "{refused}");
}

#[test]
fn a_login_that_takes_another_role_cancels_the_calls_that_it_gives_up() {
    let server = Postgres::start();
    let roles = "create role app; grant create on schema public to app; create user blue in role app; alter role blue set role app";
    assert_eq!(server.sql("postgres", roles), "");
    let node = node(&url(&server, "blue"));
    drop(server.sql("postgres", "alter system set synchronous_standby_names = 'absent'"));
    drop(server.sql("postgres", "select pg_reload_conf()"));
    wait_until("a call that waits for the standby is cancelled", || {
        node.keep_alive(SHORT).ok();
        server.process().log().contains("canceling wait for synchronous replication")
    });
    let waiting = "select count(*) from pg_stat_activity where wait_event = 'SyncRep'";
    wait_until("all are cancelled", || server.sql("postgres", waiting) == "0");
}
