//! The SQL store of each release comes out of its upgrade with the objects of a new store, and with its data.

use std::collections::BTreeSet;

use simba::{
    StoreOptions,
    backend::{DynBackend, Failure, NodeLabel, Owner, SchemaState},
    connecting::{open_store, store_schema},
};
use simba_services::{Brand, MariaDb, MySql, Mysqld, PgBouncer, Postgres};

use super::{Done, LIMIT, as_of_now, restore_sqlite};
use crate::old::{data, dumped};

/// The oldest store, which lacks the most.
const OLDEST: &str = "8cd6a83";

/// It has every object, and an outdated routine on each server.
const V0_1_3: &str = "c2cbd256";

/// 0.1.10 has the same schema.
const V0_1_9: &str = "55ce1ae4";

fn with_store<T>(url: &str, call: impl AsyncFnOnce(&dyn DynBackend) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    runtime.block_on(call(&*open_store(url, &StoreOptions::default()).expect("a URL")))
}

/// Opens a session, as a node does at its start.
fn start(url: &str) -> Result<(), Failure> {
    let node = NodeLabel::sanitized("upgrader");
    let owner = Owner { host: node.clone(), node, pid: 1, version: String::new() };
    with_store(url, async |store| store.open(LIMIT * 10, &owner, LIMIT).await.map(drop))
}

fn apply(url: &str) -> Result<(), Failure> {
    with_store(url, async |store| store.apply_schema(LIMIT).await)
}

fn passes_the_check(url: &str) -> bool {
    with_store(url, async |store| store.check_schema(LIMIT).await).expect("a state") == SchemaState::Present
}

/// The grants for the existing user `app`.
fn grants(url: &str) -> String {
    let grants = store_schema(url).expect("a URL").and_then(|schema| schema.grants).expect("grants");
    grants.replace(" to simba;", " to app;")
}

fn ten_start_together(url: &str) {
    std::thread::scope(|scope| {
        for node in [(); 10].map(|()| scope.spawn(|| start(url))) {
            node.join().expect("no panic").expect("a session");
        }
    });
}

/// Each definition ends with `@@`. Comments and whitespace do not count.
fn definitions(listing: &str) -> BTreeSet<String> {
    let listing = listing.replace("\\n", "\n");
    let code = |text: &str| {
        let words = text.lines().filter_map(|line| line.split("--").next()).flat_map(str::split_whitespace);
        words.collect::<Vec<_>>().join(" ")
    };

    let all: BTreeSet<_> = listing.split("@@").map(code).collect();
    assert!(all.len() > 8, "{listing}");
    all
}

fn assert_same(found: &BTreeSet<String>, wanted: &BTreeSet<String>, commit: &str) {
    let differences: Vec<_> = found.symmetric_difference(wanted).collect();
    assert!(differences.is_empty(), "{commit}: {differences:#?}");
}

/// Selects the rows that a dump has filled. An upgrade may add only its session and its version numbers.
fn select_data(dump: &str, meta_key: &str) -> Vec<String> {
    let tables = ["simba_lease", "simba_fire", "simba_record", "simba_queue", "simba_key_count"];
    let tables = tables.into_iter().filter(|table| dump.contains(table));
    let mut all: Vec<_> = tables.map(|table| format!("select * from {table} order by 1, 2")).collect();

    all.push("select * from simba_session where node <> 'upgrader' order by 1".to_owned());
    all.push(format!(
        "select * from simba_meta where {meta_key} = 'store' or {meta_key} like 'keyed_tokens%'"
    ));
    all
}

#[test]
fn on_sqlite() -> Done {
    let directory = tempfile::tempdir()?;
    let path = |name: &str| directory.path().join(format!("{name}.db"));
    let url = |name: &str| format!("sqlite:{}", path(name).display());
    let rows = |name: &str, sql: &str| {
        let file = simba::sqlite::rusqlite::Connection::open(path(name)).expect("a file of ours");
        let mut select = file.prepare(sql).expect("a query");
        let rows = select.query_map([], |row| Ok(format!("{row:?}"))).expect("rows");
        rows.collect::<Result<String, _>>().expect("rows")
    };
    let objects = |name: &str| {
        let file = simba::sqlite::rusqlite::Connection::open(path(name)).expect("a file of ours");
        let list = "select group_concat(sql, '@@') || '@@' || (select value from simba_meta where key = 'revision') from sqlite_schema";
        definitions(&file.query_row(list, [], |row| row.get::<_, String>(0)).expect("the objects"))
    };
    start(&url("new"))?;

    for commit in dumped() {
        let dump = data(&commit, "sqlite.sql");
        restore_sqlite(&path(&commit), &dump)?;
        let contents = || select_data(&dump, "key").iter().map(|sql| rows(&commit, sql)).collect::<String>();
        let before = contents();

        ten_start_together(&url(&commit));
        assert_same(&objects(&commit), &objects("new"), &commit);
        assert_eq!(contents(), before, "{commit}");
        assert!(passes_the_check(&url(&commit)), "{commit}");
    }
    Ok(())
}

/// The function that stays for the nodes of 0.1.10 does not count.
const POSTGRES_OBJECTS: &str = "select text || '@@' from ( \
    select pg_get_functiondef(oid) from pg_proc where proname ~ '^simba_' and proname <> 'simba_keyed_acquire' \
    union all select concat_ws(' ', relname, relkind, reloptions, pg_get_indexdef(oid)) from pg_class where relname ~ '^simba_' \
    union all select concat_ws(' ', table_name, ordinal_position, column_name, data_type, collation_name, is_nullable, column_default) \
        from information_schema.columns where table_name ~ '^simba_' \
    union all select pg_get_constraintdef(oid) from pg_constraint where conname ~ '^simba_' \
    union all select pg_get_triggerdef(oid) from pg_trigger \
    union all select value from simba_meta where key = 'revision' \
) objects (text)";

struct OnPostgres {
    server: Postgres,
    schema: &'static str,
}

impl OnPostgres {
    fn new(schema: &'static str) -> Self {
        let server = Postgres::start_with(&["fsync=off", "client_min_messages=warning"]);
        assert_eq!(server.sql("postgres", "create role owner login; create role app login"), "");
        Self { server, schema }
    }

    fn sql(&self, database: &str, sql: &str) -> String {
        self.server.sql(database, &format!("set search_path = {}; {sql}", self.schema))
    }

    /// The tables belong to a role that is no superuser.
    fn create(&self, database: &str, sql: &str) {
        self.server.create_database(database);
        let schema = self.schema;
        let own = format!("create schema if not exists {schema}; grant all on schema {schema} to owner");
        drop(self.sql(database, &format!("{own}; set role owner; {sql}")));
    }

    fn restore(&self, commit: &str) {
        self.create(commit, &as_of_now(&data(commit, "postgres.sql")));
    }

    fn url(&self, database: &str, user: &str) -> String {
        self.server.url(database).replace("postgres@", &format!("{user}@"))
    }

    fn objects(&self, database: &str) -> BTreeSet<String> {
        definitions(&self.sql(database, POSTGRES_OBJECTS))
    }

    fn upgrades(&self, commits: &[String], url: impl Fn(&str) -> String) {
        self.create("new", "select");
        start(&url("new")).expect("a new store");

        for commit in commits {
            self.restore(commit);
            let dump = data(commit, "postgres.sql");
            let mut selects = select_data(&dump, "key");
            selects.extend(
                dump.contains("simba_keyed_token").then(|| "select last_value from simba_keyed_token".into()),
            );
            let contents = || selects.iter().map(|sql| self.sql(commit, sql)).collect::<String>();
            let before = contents();

            start(&url(commit)).expect(commit);
            assert_same(&self.objects(commit), &self.objects("new"), commit);
            assert_eq!(contents(), before, "{commit}");
            assert!(passes_the_check(&url(commit)), "{commit}");

            let is_kept = self.sql(commit, "select to_regproc('simba_keyed_acquire') is not null") == "t";
            assert_eq!(is_kept, dump.contains("simba_keyed_acquire"), "{commit}");
        }
    }

    /// Runs a block at each command that creates or replaces a function.
    fn at_each_function(&self, database: &str, block: &str) {
        let trigger = format!(
            "create function public.hook() returns event_trigger language plpgsql security definer as $$ begin {block}; end $$; \
             create event trigger hook on ddl_command_end when tag in ('create function') execute function public.hook()"
        );
        assert_eq!(self.sql(database, &trigger), "");
    }
}

#[test]
fn on_postgres() {
    let on = OnPostgres::new("public");
    on.upgrades(&dumped(), |database| on.url(database, "owner"));
}

#[test]
fn on_postgres_behind_pgbouncer_in_a_named_schema() {
    let on = OnPostgres::new("own");
    let pooler = PgBouncer::start(&on.server);
    let commits = [OLDEST, V0_1_3, V0_1_9].map(str::to_owned);
    on.upgrades(&commits, |database| pooler.url(database) + "?schema=own&broadcast=off");
}

#[test]
fn on_postgres_the_printed_script_upgrades_and_can_be_repeated() {
    let on = OnPostgres::new("public");
    let script = store_schema(&on.url("new", "owner")).expect("a URL").expect("tables").sql;
    on.create("new", &script);

    on.restore(OLDEST);
    for _twice in 0..2 {
        assert_eq!(on.sql(OLDEST, &script), "");
    }
    assert_same(&on.objects(OLDEST), &on.objects("new"), OLDEST);
}

#[test]
fn on_postgres_new_tables_go_beside_the_others_wherever_the_functions_are() {
    let on = OnPostgres::new("public");
    on.restore(OLDEST);
    on.sql(OLDEST, "create schema ops");
    for table in ["meta", "session", "lease", "fire"] {
        on.sql(OLDEST, &format!("alter table simba_{table} set schema ops"));
    }

    ten_start_together(&(on.url(OLDEST, "postgres") + "?options=-csearch_path%3Dpublic,ops"));
    let place = "select relnamespace::regnamespace from pg_class where relname = 'simba_queue'";
    assert_eq!(on.sql(OLDEST, place), "ops");
}

#[test]
fn on_postgres_an_interrupted_upgrade_is_completed_once_by_ten_nodes() {
    let on = OnPostgres::new("public");
    let url = on.url(OLDEST, "owner");
    on.restore(OLDEST);
    let before = on.objects(OLDEST);

    // A sequence also counts what is rolled back.
    on.sql(OLDEST, "create sequence made");
    on.at_each_function(
        OLDEST,
        "if nextval('public.made') = 20 then perform pg_terminate_backend(pg_backend_pid()); end if",
    );
    start(&url).expect_err("its connection is terminated");
    assert_same(&on.objects(OLDEST), &before, OLDEST);

    ten_start_together(&url);
    assert!(passes_the_check(&url));
    let changed =
        on.objects(OLDEST).difference(&before).filter(|text| text.contains("REPLACE FUNCTION")).count();
    assert_eq!(on.sql(OLDEST, "select last_value - 20 from made"), changed.to_string());
}

#[test]
fn on_postgres_a_limited_role_needs_a_step_only_on_an_incomplete_store() {
    let on = OnPostgres::new("public");
    for commit in [OLDEST, V0_1_3, V0_1_9] {
        on.restore(commit);
    }

    // The owner's upgrade gives a role of the first release what it needs.
    let [owner, app] = ["owner", "app"].map(|user| on.url(OLDEST, user));
    let first_grants = "grant select on simba_meta to app; grant select, insert, update, delete on simba_session to app; \
                        grant select, insert, update on simba_lease, simba_fire to app";
    on.sql(OLDEST, first_grants);
    let refusal = start(&app).expect_err("an incomplete store");
    assert!(refusal.message.contains("simba schema apply"), "{refusal}");
    assert!(!passes_the_check(&app));
    apply(&owner).expect("the upgrade");
    start(&app).expect("a session");
    assert_eq!(with_store(&app, async |store| store.schema_findings(LIMIT).await), Ok(Vec::new()));

    for (commit, is_current) in [(V0_1_3, false), (V0_1_9, true)] {
        let app = on.url(commit, "app");
        let dump = data(commit, "postgres.sql");
        let grants = grants(&app);
        let is_there = |line: &&str| {
            let mut words = line.split([' ', '(']);
            words.any(|word| word.starts_with("simba_") && dump.contains(word))
        };
        on.sql(commit, &grants.lines().filter(is_there).collect::<String>());
        let before = on.objects(commit);

        start(&app).expect("a complete store");
        assert_eq!(passes_the_check(&app), is_current, "{commit}");
        assert_same(&on.objects(commit), &before, commit);
    }

    // Nor does a failed upgrade stop the owner's node.
    on.at_each_function(V0_1_9, "raise exception 'no changes today'");
    start(&on.url(V0_1_9, "owner")).expect("a complete store");
}

#[test]
fn on_postgres_an_upgrade_keeps_a_later_revision_and_waits_for_no_writer() {
    let on = OnPostgres::new("public");
    let url = on.url(V0_1_9, "owner");
    on.restore(V0_1_9);

    // A lock on these tables would queue the renewals behind it.
    let locks = "select from pg_locks where pid = pg_backend_pid() and mode !~ '^(Access|Row)Share' \
                 and relation in ('simba_lease'::regclass, 'simba_session'::regclass)";
    on.at_each_function(V0_1_9, &format!("if exists ({locks}) then raise exception 'locked'; end if"));
    apply(&url).expect("the upgrade");

    on.sql(
        V0_1_9,
        "update simba_meta set value = '9' where key = 'revision'; \
         create or replace function simba_hurry() returns text language sql as $$ select 'later' $$",
    );
    let later = on.objects(V0_1_9);
    start(&url).expect("a later revision");
    apply(&url).expect("nothing to do");
    assert!(passes_the_check(&url));
    assert_same(&on.objects(V0_1_9), &later, V0_1_9);
}

const MYSQL_OBJECTS: &str = "\
    select routine_name, security_type, replace(routine_definition, '@@', '@'), '@@' \
    from information_schema.routines where routine_schema = database(); \
    select specific_name, ordinal_position, parameter_mode, parameter_name, dtd_identifier, '@@' \
    from information_schema.parameters where specific_schema = database(); \
    select table_name, ordinal_position, column_name, column_type, collation_name, is_nullable, '@@' \
    from information_schema.columns where table_schema = database(); \
    select table_name, index_name, seq_in_index, column_name, non_unique, '@@' \
    from information_schema.statistics where table_schema = database(); \
    select name, value, '@@' from simba_meta where name <> 'store'";

fn restore<B: Brand>(server: &Mysqld<B>, commit: &str) {
    server.create_database(commit);
    drop(server.sql(commit, &as_of_now(&data(commit, "mysql.sql"))));
}

fn url_of<B: Brand>(server: &Mysqld<B>, database: &str, user: &str) -> String {
    server.url(database).replace("simba:simba", &format!("{user}:{user}"))
}

/// `finish` runs after the owner's node has started.
fn upgrades<B: Brand>(server: &Mysqld<B>, commits: &[String], finish: impl Fn(&str)) {
    let objects = |database: &str| definitions(&server.sql(database, MYSQL_OBJECTS));
    server.create_database("new");
    start(&server.url("new")).expect("a new store");
    assert_eq!(server.sql("new", "create user app identified by 'app'"), "");

    for commit in commits {
        restore(server, commit);
        let (url, app) = (server.url(commit), url_of(server, commit, "app"));
        let dump = data(commit, "mysql.sql");
        let selects = select_data(&dump, "name")
            .join(";")
            .replace("* from simba_session", "hex(id), expires_us, version from simba_session");
        let selects =
            selects.replace("* from simba_lease", "name, token, hex(session), acquired_us from simba_lease");
        let before = server.sql(commit, &selects);

        // The grants of that release, on the objects that it has.
        let all = grants(&app);
        let is_there =
            |line: &&str| line.split(' ').any(|word| word.starts_with("simba_") && dump.contains(word));
        assert_eq!(server.sql(commit, &all.lines().filter(is_there).collect::<String>()), "");
        let granted = || {
            server.sql(
                commit,
                "select routine_name, proc_priv from mysql.procs_priv where user = 'app' order by db, 1",
            )
        };
        let granted_before = granted();

        match start(&app) {
            Ok(()) => assert!(dump.contains("simba_if_record"), "{commit}"),
            Err(refusal) => {
                assert!(!dump.contains("simba_if_record"), "{commit}: {refusal}");
                assert!(refusal.message.contains("simba schema apply"), "{refusal}");
            }
        }
        assert!(commit != V0_1_9 || passes_the_check(&app) && passes_the_check(&url));
        assert!(commit != V0_1_3 || !passes_the_check(&url));

        start(&url).expect(commit);
        finish(&url);
        assert_same(&objects(commit), &objects("new"), commit);
        assert_eq!(server.sql(commit, &selects), before, "{commit}");
        assert_eq!(granted(), granted_before, "{commit}");
        assert!(passes_the_check(&url), "{commit}");

        assert_eq!(server.sql(commit, &all), "");
        start(&app).expect(commit);
    }
}

#[test]
fn on_mariadb() {
    upgrades(&MariaDb::start(), &dumped(), |_| ());
}

/// Only `simba schema apply` replaces a procedure there.
#[test]
fn on_mysql() {
    let server = MySql::start();
    upgrades(&server, &dumped(), |url| apply(&url.replace("simba:simba", "root")).expect("the upgrade"));

    // An owner who could not restore the grants drops nothing.
    server.create_database("own");
    assert_eq!(server.sql("own", "create user owner identified by 'owner'; grant all on own.* to owner"), "");
    let dump = as_of_now(&data(V0_1_3, "mysql.sql"));
    assert_eq!(server.sql("own", &dump.replace("create procedure", "create definer = owner procedure")), "");
    let app = url_of(&server, "own", "app");
    assert_eq!(server.sql("own", &grants(&app)), "");

    let refusal = apply(&url_of(&server, "own", "owner")).expect_err("it may not grant");
    assert!(
        refusal.message.contains("simba_if_record") && refusal.message.contains("administrator"),
        "{refusal}"
    );
    start(&app).expect("the grants remain");
}

#[test]
fn on_mariadb_an_interrupted_upgrade_is_completed_once_by_ten_nodes() {
    let server = MariaDb::start();
    restore(&server, OLDEST);
    let sql = |sql: &str| server.sql(OLDEST, sql);

    // This user gets as far as the first procedure.
    sql(
        "create user half identified by 'half'; grant select, insert, update, delete, create, execute on *.* to half",
    );
    start(&url_of(&server, OLDEST, "half")).expect_err("it may not create procedures");
    assert_eq!(sql("select count(*) from simba_meta where name = 'revision'"), "0");

    let made = || {
        let count = "select variable_value from information_schema.global_status where variable_name = 'com_create_procedure'";
        sql(count).parse::<u32>().expect("a count")
    };
    let before = made();
    ten_start_together(&server.url(OLDEST));
    assert_eq!(made() - before, 8, "four new procedures, and four outdated ones");
    assert!(passes_the_check(&server.url(OLDEST)));
}
