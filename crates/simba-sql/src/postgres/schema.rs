//! The tables and functions.

use simba_backend::Schema;

/// The version of the tables and functions that this crate uses.
pub const VERSION: u32 = 3;

const TABLES: &str = include_str!("schema.sql");
const QUEUES: &str = include_str!("queues.sql");
const SQL: &str = concat!(
    include_str!("schema.sql"),
    include_str!("keyed.sql"),
    include_str!("records.sql"),
    include_str!("queues.sql")
);

/// The functions run with the privileges of the calling role.
const GRANTS: &str = "\
-- A role with exactly the privileges that Simba needs. If the tables are in another schema than public, write its name for public, and
-- run: alter role simba set search_path = SCHEMA. An existing role keeps its password.
do $$ begin
    create role simba login; -- set a password with: \\password simba
exception when duplicate_object or insufficient_privilege then
    if sqlstate = '42501' and to_regrole('simba') is null then raise; end if;
end $$;
grant usage on schema public to simba;
grant select, insert on simba_meta to simba;
grant select, insert, update, delete on simba_session to simba;
grant select, insert, update on simba_lease to simba;
grant select, insert, update on simba_fire to simba;
grant select, insert, update, delete on simba_queue to simba;
grant select, insert, update on simba_record to simba;
grant usage on sequence simba_keyed_token to simba;
";

/// The statements that create the tables and functions, for applying them manually.
///
/// ```
/// assert!(simba_sql::postgres::schema::sql().contains("create table simba_lease"));
/// ```
#[must_use]
pub const fn sql() -> &'static str {
    SQL
}

/// The last part of [`sql`]: the queues of waiting clients. Tables of earlier programs lack it, and work
/// without it.
///
/// ```
/// use simba_sql::postgres::schema;
///
/// assert!(schema::sql().ends_with(schema::queues()));
/// ```
#[must_use]
pub const fn queues() -> &'static str {
    QUEUES
}

pub(crate) fn schema() -> Schema {
    let function =
        |line: &'static str| line.strip_prefix("create ")?.split_once("function ")?.1.split_once('(');
    let functions = SQL
        .lines()
        .filter_map(function)
        .map(|(name, _)| format!("grant execute on function {name} to simba;\n"));
    Schema {
        version: VERSION,
        sql: SQL.to_owned(),
        grants: Some(GRANTS.to_owned() + &functions.collect::<String>()),
    }
}

/// Creates them in one transaction, if they are missing. An advisory lock orders several clients.
pub(crate) fn apply() -> String {
    format!(
        "begin isolation level read committed;\n\
         select pg_advisory_xact_lock(7821402657123);\n\
         do $apply$\nbegin\n\
         if to_regclass('simba_meta') is null then\nexecute $schema$\n{TABLES}\n$schema$;\nend if;\nend $apply$;\n\
         commit;"
    )
}

/// Whether the functions of the queues are those of this program, or newer. Their number stands at the end of
/// `queues.sql`.
const IS_NEWEST: &str = "exists (select from simba_meta where key = 'queue_functions' and value::int >= 7)";

/// Selects a row if the tables have queues of version 1, and the user may use them: whether their functions
/// are those of this program, or newer.
pub(crate) fn find_queues() -> String {
    format!(
        "select {IS_NEWEST} \
         from simba_meta, (select to_regclass('simba_queue') as queue) q where key = 'queues' and value = '1' \
         and has_table_privilege(queue, 'select') and has_table_privilege(queue, 'insert') \
         and has_table_privilege(queue, 'update') and has_table_privilege(queue, 'delete') \
         and has_function_privilege(to_regproc('simba_call'), 'execute')"
    )
}

/// Adds the queues to tables without them, or replaces their older functions, in one transaction, if the user
/// may do so in the schema of these tables. While it waits for another client that does the same,
/// `to_regclass` would remember that there is no such table.
pub(crate) fn add_queues() -> String {
    format!(
        "do $apply$\ndeclare\n\
         place regnamespace := (select relnamespace from pg_class where oid = 'simba_meta'::regclass);\n\
         begin\n\
         if has_schema_privilege(place::oid, 'create') and has_table_privilege('simba_meta', 'insert, update') then\n\
         perform pg_advisory_xact_lock(7821402657123);\n\
         if not exists (select from pg_class where relname = 'simba_queue' and relnamespace = place)\n\
         or not {IS_NEWEST} then\n\
         perform set_config('search_path', place || ', ' || current_setting('search_path'), true);\n\
         execute $schema$\n{QUEUES}\n$schema$;\nend if;\nend if;\nend $apply$"
    )
}
