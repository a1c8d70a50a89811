//! Users with few privileges, wrong passwords, other isolation, other versions, TLS.

use std::{fs, sync::Arc};

use simba_backend::{DynBackend, FailureKind, IdentityState, Level, SchemaState, StoreId, Survives};
use simba_services::{Certificates, Postgres, wait_until};
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, as_user, config, node, store};

#[test]
fn the_printed_grants_are_enough_and_not_too_much() {
    let database = Database::alone();
    let owner = store(&database.url());
    assert_eq!(wait(owner.check_schema(PLENTY)), Ok(SchemaState::Missing));
    wait(owner.apply_schema(PLENTY)).expect("tables");
    wait(owner.apply_schema(PLENTY)).expect("the same tables");
    assert_eq!(wait(owner.check_schema(PLENTY)), Ok(SchemaState::Present));
    assert_eq!(
        database.sql("create role bare login; revoke execute on all functions in schema public from public"),
        ""
    );
    let grants = owner.schema().expect("tables").grants.expect("privileges");
    database.sql("create function payroll() returns int language sql as 'select 1'; revoke all on function payroll from public");
    assert_eq!(database.sql(&grants), "");
    let exceptions = "select proname from pg_proc where pronamespace = 'public'::regnamespace and not has_function_privilege('simba', oid, 'execute')";
    assert_eq!(database.sql(exceptions), "payroll", "all of Simba's functions, and no other");

    let node = node(&as_user(&database, "simba"));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    node.release("a", 1, PLENTY).expect("a release");
    assert_eq!(node.take("a", PLENTY), Ok(2));
    assert_eq!(node.owned(PLENTY).map(|owned| owned.map(|list| list.len())), Ok(Some(1)));
    let examined = wait(node.store.examine(PLENTY));
    assert!(examined.findings.iter().all(|finding| finding.level < Level::Fail), "{examined:#?}");
    wait(node.store.close(node.session, PLENTY)).expect("an end");
    for wrong in ["delete from simba_lease", "drop table simba_lease", "update simba_meta set value = '9'"] {
        let denied = std::panic::catch_unwind(|| database.sql(&format!("set role simba; {wrong}")));
        assert!(denied.is_err(), "{wrong}");
    }

    let failure = Node::open(store(&as_user(&database, "bare"))).expect_err("no privileges");
    assert_eq!(failure.kind, FailureKind::Denied, "{failure}");
    assert!(failure.message.contains("simba schema grants"), "{failure}");
}

#[test]
fn the_doctor_finds_functions_whose_owner_has_lost_the_tables_and_its_remedy_works() {
    let database = Database::alone();
    database.sql(r#"create role app login; create role "New Shop" login; grant all on schema public to app"#);
    wait(store(&as_user(&database, "app")).apply_schema(PLENTY)).expect("tables");

    let change_owner = r#"select format('alter table %I owner to "New Shop";', relname) from pg_class
        where relnamespace = 'public'::regnamespace and relkind in ('r', 'S')"#;
    database.sql(&database.sql(change_owner));

    let node = node(&database.url());
    let failures = || {
        let mut findings = wait(node.store.examine(PLENTY)).findings;
        findings.retain(|finding| finding.level == Level::Fail);
        findings
    };
    let [finding] = &failures()[..] else { panic!("{:#?}", failures()) };
    assert!(finding.text.contains("simba_key_delete") && finding.text.contains("app"), "{finding:?}");

    let token = node.take("~account=7", PLENTY).expect("the key");
    let failure = node.release("~account=7", token, PLENTY).expect_err("the function may not delete it");
    assert!(failure.message.contains("simba doctor"), "{failure}");

    let (_, remedy) = finding.advice.split_once("run: ").expect("statements");
    database.sql(remedy);
    assert!(failures().is_empty(), "{:#?}", failures());
    node.release("~account=7", token, PLENTY).expect("a release");
    assert!(node.take("~account=7", PLENTY).expect("the key") > token);
}

/// Roles of earlier versions may only read `simba_meta`.
#[test]
fn a_role_that_may_not_write_an_identity_reads_it() {
    let database = Database::new();
    let owner = store(&database.url());
    wait(owner.apply_schema(PLENTY)).expect("tables");
    let reader = store(&as_user(&database, "reader"));
    let grants = owner.schema().expect("tables").grants.expect("privileges");
    assert_eq!(database.sql(&grants.replace("simba", "reader").replace("reader_", "simba_")), "");
    assert_eq!(database.sql("revoke insert on simba_meta from reader"), "");
    let identify = |store: &Arc<dyn DynBackend>, new| {
        wait(store.identify(Some(StoreId::new(new)), PLENTY)).expect("an answer").state
    };
    assert_eq!(identify(&reader, 1), IdentityState::Unnamed);
    assert_eq!(identify(&owner, 2), IdentityState::Born(StoreId::new(2)));
    assert_eq!(identify(&reader, 1), IdentityState::Known(StoreId::new(2)));
}

#[test]
fn a_failed_login_is_explained_without_the_password() {
    let database = Database::new();
    for (url, kind, word) in [
        (database.url().replace("postgres@", "nobody:hunter2@"), FailureKind::Denied, "nobody"),
        (
            database.server.url("missing").replace("postgres@", "postgres:hunter2@"),
            FailureKind::Denied,
            "missing",
        ),
        (
            format!("postgres://a:hunter2@127.0.0.1:{}/x", simba_services::free_port()),
            FailureKind::Unreachable,
            "check that the server is running",
        ),
        (
            format!("{}?sslmode=verify-full", database.url().replace("postgres@", "postgres:hunter2@")),
            FailureKind::Unreachable,
            "sslmode",
        ),
    ] {
        let failure = Node::open(store(&url)).expect_err("nobody may enter");
        assert_eq!(failure.kind, kind, "{failure}");
        assert!(failure.message.contains(word), "{failure}");
        assert!(
            !format!("{failure:?} {:?} {:?}", store(&url), config(&url)).contains("hunter2"),
            "{failure}"
        );
    }
}

#[test]
fn tables_of_another_version_are_refused() {
    let database = Database::new();
    let owner = store(&database.url());
    wait(owner.apply_schema(PLENTY)).expect("tables");
    let newer = "create or replace function simba_version() returns int language sql immutable as 'select 7'";
    assert_eq!(database.sql(newer), "");
    assert_eq!(wait(owner.check_schema(PLENTY)), Ok(SchemaState::Other("7".into())));
    let failure = Node::open(store(&database.url())).expect_err("another version");
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("version 7"), "{failure}");
}

#[test]
fn missing_tables_are_not_made_where_that_is_not_wanted() {
    let database = Database::new();
    let store = Arc::new(
        simba_sql::postgres::PostgresBackend::new(config(&database.url()).create(false)).expect("a store"),
    );
    let failure = Node::open(store).expect_err("no tables");
    assert!(failure.message.contains("simba schema apply"), "{failure}");
}

/// Eight nodes that all find no tables.
#[test]
fn many_make_the_tables_at_once() {
    let database = Database::new();
    let url = database.url();
    let opened: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            (0..8).map(|_| scope.spawn(|| Node::open(store(&url)).map(|node| node.session))).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    });
    assert!(opened.iter().all(Result::is_ok), "{opened:?}");
}

#[test]
fn tls_is_checked_against_the_named_ca() {
    let certificates = Certificates::new();
    let server = Postgres::start_with_tls(&certificates);
    let url = server.url("postgres");
    let ca = certificates.ca().display().to_string();
    let good = format!("{url}?sslmode=verify-full&sslrootcert={ca}").replace("127.0.0.1", "localhost");
    let node = node(&good);
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let with_tls = server.sql("postgres", "select count(*) > 0 from pg_stat_ssl join pg_stat_activity using (pid) where ssl and application_name = 'simba'");
    assert_eq!(with_tls, "t");
    let failure = Node::open(store(&format!("{url}?sslmode=verify-full"))).expect_err("an unknown CA");
    assert_eq!(failure.kind, FailureKind::Unreachable, "{failure}");
}

/// Another CA has signed the server's new certificate, and the session has begun with the old one.
#[test]
fn a_session_outlives_the_renewal_of_its_ca() {
    let certificates = Certificates::new();
    let renewed = Certificates::new();
    let server = Postgres::start_with_tls(&certificates);
    let ca = certificates.ca().display().to_string();
    let node = node(&format!("{}?sslmode=verify-full&sslrootcert={ca}", server.url("postgres")));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    for (setting, file) in [("ssl_cert_file", renewed.cert()), ("ssl_key_file", renewed.key())] {
        // The server's own file keeps its owner and its permissions.
        fs::write(server.sql("postgres", &format!("show {setting}")), fs::read(file).unwrap()).unwrap();
    }
    fs::copy(renewed.ca(), certificates.ca()).unwrap();
    assert_eq!(server.sql("postgres", "select pg_reload_conf()"), "t");
    let cut = "select count(pg_terminate_backend(pid, 20000)) > 0 from pg_stat_activity where application_name = 'simba'";
    assert_eq!(server.sql("postgres", cut), "t");
    wait_until("it is renewed", || {
        node.owned(PLENTY).is_ok_and(|owned| owned.is_some_and(|all| all.len() == 1))
    });
}

#[test]
fn the_doctor_says_what_weakens_the_promises() {
    let server = Postgres::start_with(&["synchronous_commit=off"]);
    let url = server.url("postgres");
    let missing = wait(store(&url).examine(PLENTY));
    assert!(format!("{missing:?}").contains("simba schema apply"), "{missing:#?}");
    let node = node(&url);
    let text = format!("{:#?}", wait(node.store.examine(PLENTY)));
    for word in
        ["reachable", "tables of schema version 3", "read committed", "clock is", "not encrypted", "triggers"]
    {
        assert!(text.contains(word), "{word}: {text}");
    }
    let promise = wait(node.store.examine(PLENTY)).tokens.expect("a grade");
    assert_eq!(promise.survives, Survives::Crash, "a token waits for the disk all the same: {promise:?}");
    assert_eq!(server.sql("postgres", "alter table simba_lease disable trigger all"), "");
    assert_eq!(wait(node.store.examine(PLENTY)).worst(), Level::Fail);
    let other = crate::node(&Database::new().url());
    let promise = wait(other.store.examine(PLENTY)).tokens.expect("a grade");
    assert_eq!(promise.survives, Survives::WhileItRuns);
}

#[test]
fn other_isolation_is_made_right_where_that_is_possible() {
    let server = Postgres::start_with(&["fsync=off", "default_transaction_isolation=serializable"]);
    let direct = node(&server.url("postgres"));
    assert_eq!(direct.take("a", PLENTY), Ok(1));
}
