//! What an application's tools do to Simba's schema, and a schema of its own.

use simba::{
    FencingToken,
    postgres::{
        fence::{LeaseCheck, check_lease_in},
        tokio_postgres::{NoTls, connect},
    },
};
use simba_services::{MariaDb, PgBouncer, Postgres};

use super::{Console, Server};

const APPLY: &[&str] = &["schema", "apply", "--yes"];
const RUN: &[&str] = &["run", "job", "--", "true"];

fn token(console: &mut Console, lock: &[&str]) -> u64 {
    let ran = console.run(&[&["run"], lock, &["-c", "echo $SIMBA_TOKEN"]].concat());
    ran.out.trim().parse().unwrap_or_else(|_| panic!("{ran:?}"))
}

fn warnings(console: &mut Console) -> String {
    let doctor = console.run(&["doctor"]);
    assert!(doctor.code == Some(0) && !doctor.out.contains("cannot"), "{doctor:?}");
    doctor.out.lines().filter(|line| line.starts_with("warn")).collect()
}

fn migration_tools_are_named_and_their_damage_is_repaired(mut console: Console, sql: impl Fn(&str)) {
    sql("create table alembic_version (a int)");
    console.expect(RUN, 0, "simba_lease.alembic.include_name");
    assert_eq!(console.run(RUN).err, "", "only the creation warns");

    sql("create table ar_internal_metadata (a int); create table _prisma_migrations (a int)");
    let warned = warnings(&mut console);
    assert!(["Alembic", "Rails", "Prisma"].iter().all(|tool| warned.contains(tool)), "{warned}");

    sql("drop table simba_lease");
    console.expect(&["schema", "check"], 1, "lacks table simba_lease");
    console.expect(&["doctor"], 69, "lacks table simba_lease");
    console.expect(APPLY, 0, "simba tokens raise");
    console.expect(&["schema", "check"], 0, "present");
}

#[test]
fn on_postgres_migration_tools_are_named() {
    let server = Postgres::start();
    let sql = |sql: &str| assert_eq!(server.sql("postgres", sql), "");
    migration_tools_are_named_and_their_damage_is_repaired(Console::at(server.url("postgres")), sql);
}

#[test]
fn on_mariadb_migration_tools_are_named() {
    let server = <MariaDb as Server>::start();
    let sql = |sql: &str| assert_eq!(server.sql("leases1", sql), "");
    migration_tools_are_named_and_their_damage_is_repaired(Console::new(&server, 1), sql);
}

#[test]
fn in_a_file_migration_tools_are_named() {
    let sandbox = crate::sandbox::CliSandbox::new();
    let file = sandbox.path("app.db");
    let sql =
        |sql: &str| simba::sqlite::rusqlite::Connection::open(&file).unwrap().execute_batch(sql).unwrap();
    migration_tools_are_named_and_their_damage_is_repaired(
        Console::at(format!("sqlite:{}", file.display())),
        sql,
    );
}

// Guarantee: Hosts with and without the parameter `schema` never create two stores in one database.
#[test]
fn on_postgres_behind_pgbouncer_the_move_to_a_schema_keeps_the_tokens_and_one_store() {
    let server = Postgres::start();
    let pooler = PgBouncer::start(&server);
    let sql = |sql: &str| assert_eq!(server.sql("postgres", sql), "");
    let mut old = Console::at(server.url("postgres"));
    let mut new = Console::at(format!("{}?schema=simba&broadcast=off", pooler.url("postgres")));
    let tokens =
        |console: &mut Console| [token(console, &["job"]), token(console, &["account", "--key=ada"])];

    sql("create table alembic_version (a int)");
    let before = tokens(&mut old);
    new.expect(RUN, 69, "in the schema public");
    new.expect(&["doctor"], 69, "in the schema public");

    let page = include_str!("../../../../../docs/stores/postgresql.md");
    sql("create table simba_notes (); create function simba_fee() returns int language sql as 'select 1'");
    sql(page.split("```").find_map(|block| block.strip_prefix("sql")).expect("the move"));
    assert_eq!(server.sql("postgres", "select public.simba_fee(), count(*) from public.simba_notes"), "1|0");
    old.expect(RUN, 69, "in the schema simba");
    new.expect(RUN, 69, "simba schema apply");
    new.expect(APPLY, 0, "repaired");
    assert_eq!(tokens(&mut new), before.map(|token| token + 1));
    assert!(!warnings(&mut new).contains("Alembic"));

    old.expect(APPLY, 0, "schema simba has another one");
    assert_eq!(token(&mut old, &["job"]), 1);
    assert_eq!(tokens(&mut new), before.map(|token| token + 2));
}

#[test]
fn on_postgres_the_printed_statements_set_up_a_named_schema() {
    let server = Postgres::start();
    let url = format!("postgres://simba@127.0.0.1:{}/postgres?schema=My-leases", server.port());
    let mut user = Console::at(url);
    user.expect(&["schema", "print"], 0, "create schema");
    for what in ["print", "grants"] {
        assert_eq!(server.sql("postgres", &user.run(&["schema", what]).out), "");
    }

    user.expect(&["schema", "check", "--json"], 0, "\"findings\":[]");
    assert_eq!(token(&mut user, &["account", "--key=ada"]), 2);

    let recorded = "select value from \"My-leases\".simba_meta where key like 'keyed_tokens%'";
    assert_eq!(server.sql("postgres", recorded), "1", "this role records the sequence too");
}

#[test]
fn on_postgres_a_sequence_that_went_back_is_found_and_advanced() {
    let server = Postgres::start();
    let sql = |sql: &str| assert_eq!(server.sql("postgres", sql), "");
    let mut console = Console::at(server.url("postgres") + "?schema=simba");
    let key = &["account", "--key=ada"];
    let restart = "alter sequence simba.simba_keyed_token restart";

    // Older versions have recorded no value.
    token(&mut console, key);
    sql(&format!("{restart}; delete from simba.simba_meta where key like 'keyed_tokens%'"));
    assert!(warnings(&mut console).contains("went back"));
    console.expect(APPLY, 0, "tokens raise");
    let highest = token(&mut console, key);

    sql(restart);
    console.expect(&["schema", "check"], 0, "went back");
    assert!(token(&mut console, key) > highest);
    assert!(!warnings(&mut console).contains("went back"));
}

#[test]
fn on_postgres_the_doctor_warns_of_old_snapshots_and_public_roles() {
    let server = Postgres::start_with(&["max_prepared_transactions=1", "synchronous_commit=off"]);
    let sql = |sql: &str| assert_eq!(server.sql("postgres", sql), "");
    let mut console = Console::at(server.url("postgres"));
    console.expect(APPLY, 0, "created");
    sql("create role anon; grant select on all tables in schema public to anon");
    let usual = warnings(&mut console);
    assert!(!usual.contains("anybody") && !usual.contains("vacuum"), "{usual}");

    let old = "begin; prepare transaction 'report'; \
               do $$ begin for n in 1..6000 loop perform txid_current(); commit; end loop; end $$";
    for (cause, warning, remedy) in [
        (old, "transaction report has a snapshot", "commit prepared 'report'"),
        ("grant delete on simba_fire to anon", "anon can change", "revoke all on simba_fire from anon"),
        (
            "grant update on simba_lease to public",
            "public can change",
            "revoke all on simba_lease from public",
        ),
        ("alter function simba_now owner to anon", "simba_now", "reassign owned by anon to postgres"),
    ] {
        cause.split_inclusive("'; ").for_each(sql);
        let warned = warnings(&mut console);
        assert!(warned.contains(warning), "{cause}: {warned}");

        sql(remedy);
        assert_eq!(warnings(&mut console), usual);
    }
}

#[test]
fn on_postgres_a_transaction_checks_a_lease_in_a_named_schema() {
    let server = Postgres::start();
    let mut console = Console::at(server.url("postgres") + "?schema=leases");
    let _owner = console.holder("job");

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (mut client, wire) = runtime.block_on(connect(&server.url("postgres"), NoTls)).unwrap();
    runtime.spawn(wire);
    let paused = runtime.block_on(client.transaction()).unwrap();
    let schema = "leases".parse().unwrap();
    let checked = runtime.block_on(check_lease_in(
        &paused,
        &schema,
        None,
        &"job".parse().unwrap(),
        FencingToken::FIRST,
    ));
    assert_eq!(checked.unwrap(), LeaseCheck::Owned);

    assert_eq!(server.sql("postgres", "delete from leases.simba_session"), "");
    console.expect(&["run", "job", "--wait=80s", "--", "true"], 0, "terminated the connection");
}

#[test]
fn on_postgres_a_named_store_beside_the_default_one_is_a_warning() {
    let server = Postgres::start();
    let console = |query: &str| Console::at(server.url("postgres") + query);

    console("?schema=one").expect(APPLY, 0, "created");
    console("?schema=two").expect(APPLY, 0, "created");
    assert!(!warnings(&mut console("?schema=two")).contains("second store"));

    for (query, other) in [("", "one, two"), ("?schema=one", "public")] {
        let warning = format!("the schema {other} has a second store");
        console(query).expect(APPLY, 0, &warning);
        assert!(warnings(&mut console(query)).contains(&warning));
    }
}

#[test]
fn on_postgres_health_and_step_down_reach_only_their_own_schema() {
    let server = Postgres::start();
    let mut console = Console::at(server.url("postgres") + "?schema=one");
    let leader =
        console.spawn(&["lead", "job", crate::sandbox::LONG_LEASE, "-c", "touch leads; exec sleep 600"]);
    console.sandbox.until_there("leads");

    for (query, code) in [("?schema=two", 1), ("", 1), ("?broadcast=off&schema=one", 0)] {
        let url = server.url("postgres") + query;
        console.expect(&["health", "--timeout=60s", "--url", &url], code, "");
        console.expect(&["step-down", "job", "--url", &url], code, "");
    }
    leader.end();
}

#[test]
fn on_postgres_another_user_or_search_path_creates_no_second_store() {
    let server = Postgres::start();
    let users = "create user web superuser; create schema authorization web; create schema tenant";
    assert_eq!(server.sql("postgres", users), "");
    let url = server.url("postgres");
    Console::at(url.replace("postgres@", "web@")).expect(RUN, 0, "");

    let mut tenant = Console::at(format!("{url}?options=-csearch_path%3Dtenant"));
    Console::at(url.clone()).expect(RUN, 69, "set schema=web in every URL");
    tenant.expect(RUN, 69, "set schema=web in every URL");

    let mut shared = Console::at(format!("{url}?schema=web"));
    shared.expect(APPLY, 0, "repaired");
    assert_eq!(token(&mut shared, &["job"]), 2);

    tenant.expect(APPLY, 0, "created");
    assert_eq!(token(&mut tenant, &["job"]), 1);
}

#[test]
fn on_postgres_the_roles_of_a_public_api_get_nothing_on_new_objects() {
    let server = Postgres::start();
    assert_eq!(server.sql("postgres", "create role anon; create role authenticated"), "");
    let granted = "select string_agg(distinct name::text, ' ') from ( \
        select relname, relacl from pg_class union all select proname, proacl from pg_proc \
    ) objects (name, acl), aclexplode(acl) where grantee in ('anon'::regrole, 'authenticated'::regrole)";

    for (database, query) in
        [("used", ""), ("applied", "?schema=simba"), ("printed", ""), ("named", "?schema=simba")]
    {
        server.create_database(database);
        let sql = |sql: &str| assert_eq!(server.sql(database, sql), "");
        for kind in ["tables", "sequences", "functions"] {
            sql(&format!("alter default privileges grant all on {kind} to anon, authenticated"));
        }
        sql("create table simba_notes ()");

        let mut console = Console::at(server.url(database) + query);
        match database {
            "used" => console.expect(&["run", "migrate", "--once=first", "--", "true"], 0, ""),
            "applied" => console.expect(APPLY, 0, "created"),
            _ => sql(&console.run(&["schema", "print"]).out),
        }
        token(&mut console, &["account", "--key=ada"]);
        assert_eq!(server.sql(database, granted), "simba_notes", "{database}");
    }
}

#[test]
fn on_postgres_a_node_adds_no_table_to_a_publication() {
    let server = Postgres::start_with(&["wal_level=logical"]);
    let once = &["run", "migrate", "--once=first", "--", "true"];

    for (database, published, is_included) in [
        ("everything", "all tables", true),
        ("ours", "tables in schema simba", true),
        ("theirs", "tables in schema public", false),
    ] {
        server.create_database(database);
        let sql = |sql: &str| server.sql(database, sql);
        assert_eq!(sql(&format!("create schema simba; create publication reports for {published}")), "");
        let mut console = Console::at(server.url(database) + "?schema=simba");
        if !is_included {
            console.expect(once, 0, "");
            continue;
        }

        let tables = || sql("select count(*) from pg_publication_tables");
        for command in [RUN, &["doctor"]] {
            console.expect(command, 69, "the publication reports would include simba_meta");
        }
        assert_eq!(tables(), "0");
        console.expect(APPLY, 0, "the publication reports would include simba_meta");
        assert_eq!(tables(), "7");

        // A store of 0.1.10 that has never used its optional parts.
        sql("set client_min_messages = error; set search_path = simba; \
             drop table simba_queue, simba_record, simba_key_count; drop sequence simba_keyed_token; \
             delete from simba_meta where key not in ('schema', 'store')");
        console.expect(RUN, 69, "the publication reports would include simba_key_count");
        assert_eq!(tables(), "4");

        console.expect(APPLY, 0, "would include simba_key_count, simba_record, simba_queue");
        assert_eq!(tables(), "7");
        console.expect(once, 0, "");
    }
}
