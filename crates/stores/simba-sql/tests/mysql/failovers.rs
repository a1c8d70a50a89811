//! Tokens rise through a failover that loses grants, and a damaged store is refused.

use simba_backend::SchemaState;
use simba_services::{Brand, MariaDb, Mysqld, brand, wait_until};
use simba_sql::mysql::schema;
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, floors::tokens_jump_once, node, store};

/// Creates the user `few` with the printed privileges, and returns its URL.
pub(crate) fn limited_user<B: Brand>(server: &Mysqld<B>, database: &str) -> String {
    let grants = store(&server.url(database)).schema().expect("tables").grants.expect("privileges");
    let grants =
        grants.replace("simba", "few").replace("few_", "simba_").replace("choose the password yourself", "x");
    assert_eq!(server.sql(database, &grants), "");
    server.url(database).replace("simba:simba@", "few:x@")
}

pub(crate) fn tokens_jump_once_on_a_replica_that_lagged<B: Brand>() {
    let start = |id| {
        Mysqld::<B>::start_with(&[
            "--log-bin=binlog",
            id,
            "--innodb-flush-log-at-trx-commit=0",
            "--sync-binlog=0",
        ])
    };
    let primary = start("--server-id=1");
    let replica = start("--server-id=2");

    // Each server has created its users itself, so they must not be in the log.
    let (reset, follow) = match B::NAME {
        "MySQL" => (
            "reset binary logs and gtids",
            "change replication source to source_host = '127.0.0.1', source_user = 'simba', source_password = 'simba', get_source_public_key = 1, source_port",
        ),
        _ => (
            "reset master",
            "change master to master_host = '127.0.0.1', master_user = 'root', master_use_gtid = no, master_port",
        ),
    };
    assert_eq!(primary.sql("mysql", reset), "");
    assert_eq!(replica.sql("mysql", &format!("{follow} = {}; start replica", primary.port())), "");

    primary.create_database("app");
    wait(store(&primary.url("app")).apply_schema(PLENTY)).expect("tables");
    let url = limited_user(&primary, "app");

    let fall_behind = || {
        primary.create_database("last");
        wait_until("the replica has caught up", || {
            replica.sql("mysql", "show databases like 'last'") == "last"
        });
        assert_eq!(replica.sql("mysql", "stop replica"), "");
    };
    tokens_jump_once(store(&url), fall_behind, || {
        primary.kill();
        || store(&replica.url("app").replace("simba:simba@", "few:x@"))
    });
}

/// As behind a proxy, when the server has been a replica in between.
#[test]
fn a_connection_reads_the_floors_again() {
    let database = Database::<brand::MariaDb>::new();
    let node = node(&database.url());
    assert_eq!(node.take("a", PLENTY), Ok(1));

    database.sql("insert into simba_meta values ('floor_1', '77 1000001'), ('high_floor_1', '1000001')");
    let mut names = (0..).map(|number| format!("b{number}"));
    wait_until("the next floor", || node.take(&names.next().expect("a name"), PLENTY) == Ok(2_000_001));
}

#[test]
fn on_galera_no_token_jumps() {
    let servers = MariaDb::start_galera();
    assert_eq!(servers[1].sql("mysql", "set global server_id = 2"), "");
    servers[0].create_database("app");
    assert_eq!(node(&servers[0].url("app")).take("a", PLENTY), Ok(1));

    assert_eq!(servers[1].sql("app", "set wsrep_sync_wait = 1; select count(*) from simba_lease"), "1");
    assert_eq!(node(&servers[1].url("app")).take("b", PLENTY), Ok(1));
}

pub(crate) fn procedures_without_floors_work_until_they_are_replaced<B: Brand>() {
    let database = Database::<B>::alone(&[]);
    let old = schema::sql()
        .replace("@simba_low_floor, p_session", "1, p_session")
        .replace("'revision', '2'", "'revision', '1'");
    database.sql(&format!("{old} delete from simba_meta where name = 'floor_0'"));

    let few = node(&limited_user(&database.server, &database.name));
    let is_reported = || format!("{:?}", wait(few.store.examine(PLENTY))).contains("earlier release");
    assert_eq!(few.take("a", PLENTY), Ok(1));
    assert_eq!(wait(store(&database.url()).check_schema(PLENTY)), Ok(SchemaState::Present));
    assert!(is_reported());

    // Only MariaDB can replace a procedure and keep its grants.
    node(&database.url());
    assert_eq!(is_reported(), B::NAME == "MySQL");

    let administrator = database.url().replace("simba:simba@", "root@");
    wait(store(&administrator).apply_schema(PLENTY)).expect("an upgrade");
    assert!(!is_reported());
    assert!(few.take("b", PLENTY).is_ok(), "the grants are kept");
}

pub(crate) fn a_node_does_not_create_tables_that_its_procedures_have_survived<B: Brand>() {
    for tables in
        ["simba_meta, simba_session, simba_lease, simba_fire, simba_record", "simba_meta", "simba_record"]
    {
        let database = Database::<B>::new();
        node(&database.url());
        database.sql(&format!("drop table {tables}"));

        let failure = Node::open(store(&database.url())).expect_err("a damaged store");
        assert!(failure.message.contains("simba schema apply"), "{failure}");

        wait(store(&database.url()).apply_schema(PLENTY)).expect("a repair");
        assert_eq!(node(&database.url()).take("a", PLENTY), Ok(1));
    }
}

pub(crate) fn a_node_completes_an_installation_that_was_interrupted<B: Brand>() {
    for next in [
        "-- One row for each name.",
        "-- Returns the version and the lease time",
        "-- Small records",
        "-- The first token floors",
    ] {
        let database = Database::<B>::new();
        database.sql(schema::sql().split_once(next).expect("a statement").0);
        assert_eq!(node(&database.url()).take("a", PLENTY), Ok(1), "{next}");
    }
}
