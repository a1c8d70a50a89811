//! Tokens rise through a failover that loses grants, and after a move that leaves the sequence behind.

use simba_backend::{FailureKind, SchemaState};
use simba_services::{PgBouncer, Postgres};
use simba_sql::postgres::schema;
use simba_tck::rig::{Node, PLENTY, again, wait};

use crate::{Database, as_user, floors::tokens_jump_once, node, store};

/// Creates the schema, and the role `simba` with the printed privileges.
fn set_up(server: &Postgres, url: &str) {
    let owner = store(url);
    wait(owner.apply_schema(PLENTY)).expect("tables");
    assert_eq!(server.sql("postgres", &owner.schema().expect("tables").grants.expect("privileges")), "");
}

fn jumps_once_with(parameters: &str) {
    let primary = Postgres::start_with(&["fsync=off"]);
    set_up(&primary, &(primary.url("postgres") + parameters));
    let standby = primary.standby();
    let limited = |server: &Postgres| server.url("postgres").replace("postgres@", "simba@") + parameters;

    let fall_behind = || {
        standby.catches_up_with(&primary);
        standby.fall_behind();
    };
    tokens_jump_once(store(&limited(&primary)), fall_behind, || {
        primary.kill();
        assert_eq!(standby.server().sql("postgres", "select pg_promote()"), "t");
        || store(&limited(standby.server()))
    });
}

// Guarantee: PostgreSQL, MySQL and MariaDB: after a failover, new tokens are a million higher, and owners
// keep theirs.
#[test]
fn tokens_jump_once_on_a_standby_that_lagged() {
    jumps_once_with("");
}

#[test]
fn tokens_jump_once_in_a_named_schema_without_broadcast() {
    jumps_once_with("?schema=leases&broadcast=off");
}

/// The node keeps its connection, and cannot see that the server behind it has changed.
#[test]
fn pgbouncer_hides_no_failover_from_the_first_grant() {
    let mut server = Postgres::start_with(&["fsync=off"]);
    let pooler = PgBouncer::start(&server);
    let node = node(&pooler.url("postgres"));
    assert_eq!(node.take("a", PLENTY), Ok(1));

    let promoted = server.standby().promote();
    server.stop();
    server.start_as_standby_of(&promoted);
    assert_eq!(server.sql("postgres", "select pg_promote()"), "t");

    assert_eq!(again("a take", |limit| node.take("b", limit)), 2_000_001, "two timelines later");
}

#[test]
fn neither_a_restart_nor_a_new_store_on_a_promoted_server_jumps() {
    let mut server = Postgres::start_with(&["fsync=off"]).standby().promote();
    assert_eq!(node(&server.url("postgres")).take("a", PLENTY), Ok(1));

    server.kill();
    server.start_again();
    assert_eq!(node(&server.url("postgres")).take("b", PLENTY), Ok(1));
}

/// As after logical replication, whose target has the same timeline.
#[test]
fn tokens_jump_in_another_cluster() {
    let database = Database::new();
    assert_eq!(node(&database.url()).take("a", PLENTY), Ok(1));

    database.sql("update simba_meta set value = '{0,0,0,7,1}' where key = 'floor_0'");
    assert_eq!(node(&database.url()).take("b", PLENTY), Ok(1_000_001));
}

fn findings(node: &Node) -> String {
    format!("{:#?}", wait(node.store.examine(PLENTY)).findings)
}

#[test]
fn a_server_that_hides_its_timeline_works_and_is_reported() {
    let server = Postgres::start_with(&["fsync=off"]);
    set_up(&server, &server.url("postgres"));
    let url = server.url("postgres").replace("postgres@", "simba@");
    assert!(!findings(&node(&url)).contains("timeline"));

    assert_eq!(server.sql("postgres", "revoke execute on function pg_walfile_name from public"), "");
    let node = node(&url);
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(node.take("~account=ada", PLENTY), Ok(2));
    assert!(findings(&node).contains("timeline"));
}

/// The script of 0.2.0.
fn without_floors() -> String {
    let (before, rest) = schema::sql().split_once("\n-- Token floors.").expect("the floors");
    let (_, after) = rest.split_once("\n-- The fast paths of nodes").expect("the next file");

    let changes = [
        ("simba_next_token(0)", "1"),
        ("simba_next_token(", "(1 + "),
        ("simba_floors()", "'{0,0,0}'::bigint[]"),
        ("simba_check_sequence()", "0"),
        ("simba_server()", "null::bigint[]"),
        ("('revision', '2')", "('revision', '1')"),
    ];
    let sql = changes.iter().fold(format!("{before}\n--{after}"), |sql, (new, old)| sql.replace(new, old));
    sql + "delete from simba_meta where key = 'floor_0'"
}

#[test]
fn a_schema_without_floors_works_until_its_owner_upgrades_it() {
    let database = Database::alone();
    database.sql(&without_floors());
    database.sql(
        "create role old login; grant all on all tables in schema public to old; revoke insert on simba_meta from old; \
         alter default privileges revoke execute on functions from public",
    );

    let old = node(&as_user(&database, "old"));
    assert_eq!(old.take("a", PLENTY), Ok(1));
    assert_eq!(wait(old.store.check_schema(PLENTY)), Ok(SchemaState::Present));
    assert!(findings(&old).contains("earlier release"));

    node(&database.url());
    assert!(!findings(&old).contains("earlier release"));
    database.sql("update simba_meta set value = '{0,0,0,7,1}' where key = 'floor_0'");
    assert_eq!(old.take("b", PLENTY), Ok(1_000_001));
}

#[test]
fn an_upgrade_does_not_create_a_table_that_was_dropped() {
    let database = Database::made_of(&without_floors());
    database.sql("drop table simba_record");

    let failure = Node::open(store(&database.url())).expect_err("the keys of --once are gone");
    assert!(failure.message.contains("simba schema apply"), "{failure}");
}

// Guarantee: PostgreSQL: a keyed lock never draws from a sequence that is known to have gone back.
#[test]
fn a_sequence_that_went_back_is_advanced_or_refused() {
    let server = Postgres::start_with(&["fsync=off"]);
    let url = server.url("postgres");
    set_up(&server, &url);

    let limited = node(&url.replace("postgres@", "simba@"));
    let highest = (0..5).map(|key| limited.take(&format!("~account={key}"), PLENTY).expect("a key")).max();
    assert_eq!(server.sql("postgres", "alter sequence simba_keyed_token restart"), "");

    // A refusal must not move the sequence towards the recorded value.
    for _ in 0..10 {
        let failure = limited.take("~account=ada", PLENTY).expect_err("it may not advance the sequence");
        assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
        assert!(failure.message.contains("simba schema apply"), "{failure}");
    }
    assert_eq!(limited.take("named", PLENTY), Ok(1));

    assert!(node(&url).take("~account=bob", PLENTY).ok() > highest);
    assert!(limited.take("~account=ada", PLENTY).ok() > highest);
}

// Guarantee: A node does not create the tables again where the routines have survived them.
#[test]
fn a_migration_cannot_drop_the_tables_unnoticed() {
    let database = Database::new();
    node(&database.url());
    let drop_all = "drop table simba_meta, simba_session, simba_lease, simba_fire, simba_record, simba_queue, simba_key_count";

    // Alembic does not cascade, and `simba_live` returns the row type of a table.
    let refused =
        wait(crate::connect(&database.url()).batch_execute(drop_all)).expect_err("a dependent function");
    assert_eq!(refused.code().map(|code| code.code()), Some("2BP01"));

    database.sql(&format!("set client_min_messages = error; {drop_all} cascade"));
    let failure = Node::open(store(&database.url())).expect_err("a damaged store");
    assert!(failure.message.contains("simba schema apply"), "{failure}");
}
