//! Keyed locks that leave their session's row alone.

use std::{ops::Range, sync::Arc};

use simba_backend::{Acquired, Grant, KeepAlive, Outcome, Owned, Version};
use simba_services::wait_until;
use simba_sql::postgres::{PostgresBackend, schema};
use simba_tck::{
    Shortcuts,
    rig::{Node, PLENTY, grant, name, wait},
};

use crate::{Database, config, connect, node};

/// A node that follows its version as the engine does, and fails at a gap.
struct Follower {
    node: Node,
    known: Version,
}

impl Follower {
    fn new(node: Node) -> Self {
        Self { node, known: Version(0) }
    }

    fn take(&mut self, lease: &str) -> Grant {
        let acquired = wait(self.node.store.try_acquire(self.node.session, &[name(lease)], PLENTY));
        let Acquired::Judged { step, outcomes } = acquired.unwrap() else { panic!("expired") };
        let [Outcome::Won { token }] = outcomes[..] else { panic!("{outcomes:?}") };

        assert_eq!((step.before, step.after.0), (self.known, self.known.0 + 1), "{lease}");
        self.known = step.after;
        grant(lease, token.get())
    }

    fn release(&mut self, grants: &[Grant]) {
        let step = wait(self.node.store.free(self.node.session, grants, PLENTY)).unwrap().step.unwrap();

        assert_eq!((step.before, step.after.0), (self.known, self.known.0 + grants.len() as u64));
        self.known = step.after;
    }

    /// Returns the list, if the store finds that the node has missed a change.
    fn renew(&mut self) -> Option<Vec<Grant>> {
        let reply = wait(self.node.store.keep_alive(self.node.session, Some(self.known), PLENTY));
        let KeepAlive::Alive { owned, .. } = reply.unwrap() else { panic!("expired") };
        let Owned::Listed { version, leases } = owned else { return None };

        self.known = version;
        Some(leases)
    }

    fn lock_each(&mut self, keys: Range<u32>) {
        for key in keys {
            let held = self.take(&format!("~order={key}"));
            self.release(&[held]);
        }
    }
}

/// The pages that the server reads for 100 locks before a snapshot, and after 3,000 locks under it.
fn pages_around_a_snapshot(database: &Database, node: Node) -> (u64, u64) {
    let mut owner = Follower::new(node);
    let number = |sql: &str| database.sql(sql).trim().parse::<u64>().unwrap();

    // A server process reports its counters only now and then, after a transaction.
    let pages_after = |owner: &mut Follower, keys: Range<u32>| {
        owner.lock_each(keys.clone());
        wait_until("the counters are reported", || {
            wait(owner.node.store.last_claim(&name("job"), PLENTY)).unwrap();
            number("select n_tup_del from pg_stat_user_tables where relname = 'simba_lease'")
                == u64::from(keys.end)
        });
        number(
            "select sum(heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read) \
                from pg_statio_user_tables where relname <> 'simba_fire'",
        )
    };
    for table in ["simba_lease", "simba_session", "simba_key_count"] {
        assert_eq!(database.sql(&format!("alter table {table} set (autovacuum_enabled = off)")), "");
    }

    let start = pages_after(&mut owner, 0..500);
    let before = pages_after(&mut owner, 500..600) - start;

    let backup = connect(&database.url());
    wait(backup.batch_execute("begin isolation level repeatable read; select 1")).unwrap();

    let start = pages_after(&mut owner, 600..3_600);
    (before, pages_after(&mut owner, 3_600..3_700) - start)
}

#[test]
fn an_old_snapshot_makes_new_keys_no_dearer() {
    let database = Database::made_of(schema::sql());
    let (before, after) = pages_around_a_snapshot(&database, node(&database.url()));

    assert!(after < before * 3 / 2, "{before} pages before, and {after} after");
}

#[test]
fn a_second_backend_that_continues_a_session_notices_a_forced_release() {
    let database = Database::made_of(schema::sql());
    let mut owner = Follower::new(node(&database.url()));
    let held = owner.take("~order=a");

    // This raises the version in the session's row to the one that the owner knows.
    wait(owner.node.store.force_release(&held.name, held.token, PLENTY)).unwrap();
    owner.node.store = Arc::new(PostgresBackend::new(config(&database.url())).unwrap());

    assert_eq!(owner.renew(), Some(vec![]));
}

#[test]
fn keys_and_named_leases_share_one_version() {
    for parameters in ["", "?broadcast=off"] {
        let database = Database::made_of(schema::sql());
        let mut owner = Follower::new(node(&(database.url() + parameters)));

        let first = owner.take("first");
        owner.lock_each(0..40);
        let mixed = [owner.take("second"), owner.take("~order=a"), owner.take("~user=a")];
        assert_eq!(owner.renew(), None);

        owner.release(&mixed);
        owner.release(&[first]);
        assert_eq!(owner.renew(), None);

        let in_session = database.sql("select version from simba_session");
        assert_eq!(in_session.trim(), "4");
    }
}

#[test]
fn an_orphan_and_a_deleted_row_are_found() {
    let database = Database::new();
    let mut owner = Follower::new(node(&database.url()));

    // The follower does not see this reply.
    let token = owner.node.take("~order=lost", PLENTY).unwrap();
    assert_eq!(owner.renew(), Some(vec![grant("~order=lost", token)]));
    assert_eq!(owner.renew(), None);

    assert_eq!(database.sql("delete from simba_lease where session is not null"), "");
    assert_eq!(owner.renew(), Some(Vec::new()));
}

/// One key and one forced release: without the count, the session's row has just the known version.
#[test]
fn a_forced_release_is_found_after_a_reload_of_credentials() {
    let database = Database::new();
    let store = PostgresBackend::new(config(&database.url())).unwrap();
    let mut owner = Follower::new(Node::open(Arc::new(store.clone())).unwrap());
    let held = owner.take("~order=1");

    owner.node.store = Arc::new(store.renewed(config(&database.url())).unwrap());
    wait(crate::store(&database.url()).force_release(&held.name, held.token, PLENTY)).unwrap();

    assert_eq!(owner.renew(), Some(Vec::new()));
}

#[test]
fn the_counts_of_former_sessions_are_deleted() {
    let database = Database::new();
    for _ in 0..3 {
        let mut owner = Follower::new(node(&database.url()));
        owner.lock_each(0..1);
        wait(owner.node.store.close(owner.node.session, PLENTY)).unwrap();
    }

    assert_eq!(database.sql("select count(*) from simba_key_count").trim(), "1");
}

#[test]
fn applying_the_schema_gives_a_running_node_the_path_for_one_key() {
    let older = schema::sql().replace("cardinality(p_names) = 1", "false");
    let database = Database::made_of(&older);
    let mut owner = Follower::new(node(&database.url()));
    let held = owner.take("~order=a");

    wait(crate::store(&database.url()).apply_schema(PLENTY)).unwrap();
    let paths = "select proconfig from pg_proc where proname = 'simba_key_delete'";
    assert_eq!(database.sql(paths), r#"{"search_path=public, pg_temp"}"#);

    // Only the path for batches needs these.
    assert_eq!(database.sql("drop function simba_key_create, simba_call"), "");
    owner.release(std::slice::from_ref(&held));
    assert!(owner.take("~order=a").token > held.token);
    assert_eq!(owner.renew(), None);
}
