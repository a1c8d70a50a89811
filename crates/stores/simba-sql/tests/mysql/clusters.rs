//! Real clusters, and a switchover.

use std::thread;

use simba_backend::{Acquired, Grant, LeaseName, Outcome};
use simba_services::{MariaDb, brand, wait_until};
use simba_tck::{
    Shortcuts,
    rig::{PLENTY, fails, wait},
};

use crate::{Database, node};

/// The keys are free, but all keys of a family share the row that counts their tokens.
#[test]
fn on_galera_a_conflict_fails_no_free_lock() {
    let servers = MariaDb::start_galera();
    servers[0].create_database("app");
    let first = node(&servers[0].url("app"));
    let key = |key: &str| LeaseName::stored(&format!("~account={key}")).expect("a key");
    wait(first.store.try_acquire(first.session, &[key("first")], PLENTY)).expect("the procedures of keys");
    assert_eq!(servers[1].sql("app", "set wsrep_sync_wait = 1; select count(*) from simba_session"), "1");

    // Galera would repeat a procedure that has sent results already. That race is too rare to wait for.
    let no_repeat = "create trigger no_repeat before insert on simba_lease for each row \
                     set new.name = if(@@wsrep_retry_autocommit = 0, new.name, null)";
    assert_eq!(servers[0].sql("app", no_repeat), "");

    let conflicts = || -> u64 {
        let count = "select sum(variable_value) from information_schema.global_status \
                     where variable_name in ('wsrep_local_cert_failures', 'wsrep_local_bf_aborts')";
        servers.iter().map(|server| server.sql("app", count).parse::<u64>().expect("a count")).sum()
    };
    let lock_often = |server: &MariaDb, name: LeaseName| {
        let node = node(&server.url("app"));
        let lock = |_| {
            let acquired = wait(node.store.try_acquire(node.session, std::slice::from_ref(&name), PLENTY));
            let Ok(Acquired::Judged { outcomes, .. }) = &acquired else { panic!("{acquired:?}") };
            let [Outcome::Won { token }] = outcomes[..] else { panic!("{acquired:?}") };
            wait(node.store.free(node.session, &[Grant { name: name.clone(), token }], PLENTY))
                .expect("a release");
            token
        };
        (0..100).map(lock).collect::<Vec<_>>()
    };

    let mut tokens = Vec::new();
    wait_until("the servers have had 50 conflicts", || {
        thread::scope(|scope| {
            let other = scope.spawn(|| lock_often(&servers[1], key("bob")));
            tokens.extend(lock_often(&servers[0], key("ada")));
            tokens.extend(other.join().expect("no failure"));
        });
        conflicts() >= 50
    });

    tokens.sort_unstable();
    assert!(tokens.windows(2).all(|pair| pair[0] != pair[1]), "a token was granted twice");
}

/// The first user may write on a read-only server, and the second may not.
#[test]
fn a_switchover_does_not_advise_changing_the_url() {
    let database = Database::<brand::MariaDb>::alone(&[]);
    let user = format!("create user few identified by 'few'; grant all on {}.* to few", database.name);
    assert_eq!(database.sql(&user), "");
    let nodes = [database.url(), database.url().replace("simba:simba@", "few:few@")].map(|url| node(&url));

    assert_eq!(database.sql("set global read_only = on"), "");
    for node in nodes {
        let failure = fails(PLENTY, |limit| node.take("a", limit));
        assert!(failure.message.contains("switchover") && !failure.message.contains("URL"), "{failure}");
    }
}
