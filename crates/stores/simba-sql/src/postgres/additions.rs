//! The optional parts of the schema, and how they are installed.

use std::{sync::Arc, time::Duration};

use simba_backend::{Failure, Finding};
use simba_connect::Deadline;

use super::{
    calls::MarkedClient,
    connection::{ConnectionPool, PostgresConnector, call},
    publications, schema, sequence,
};
use crate::{
    additions::{Addition, Installer},
    blockers::Dialect,
    inventory::objects,
};

/// All that `simba schema apply` installs. `schema.rs` lists their statements and grants too.
pub(crate) const ALL: &[&Addition] = &[&KEYED, &KEY_COUNTS, &RECORDS, &QUEUES];

/// Each connection looks for them, in `tables.rs`.
const QUEUES: Addition = Addition {
    feature: "wait queues",
    key: "queues",
    find: "select value from simba_meta where key = 'queues' and to_regclass('simba_queue') is not null",
    probes: &[
        "select p from unnest(array['select', 'insert', 'update', 'delete']) p where not has_table_privilege('simba_queue', p)",
        "select '' from pg_proc where proname ~ '^simba_(queue_|call|join|leave|steady|lasts|listens|expire|reap|take_rel|release_own)' \
         and pronamespace = (select relnamespace from pg_class where oid = 'simba_meta'::regclass) \
         and not has_function_privilege(oid, 'execute')",
    ],
    sql: schema::queues(),
};

pub(crate) const KEYED: Addition = Addition {
    feature: "keyed locks",
    key: "keyed_locks",
    find: "select value from simba_meta where key = 'keyed_locks' \
           and has_sequence_privilege(to_regclass('simba_keyed_token'), 'usage') \
           and has_function_privilege(to_regproc('simba_keyed_acquire'), 'execute')",
    probes: &["select '' from pg_proc where proname ~ '^simba_keyed_' \
               and pronamespace = (select relnamespace from pg_class where oid = 'simba_meta'::regclass) \
         and not has_function_privilege(oid, 'execute')"],
    sql: concat!(include_str!("superseded_by_key_counts.sql"), include_str!("keyed.sql")),
};

/// Keyed locks work without them, at a higher cost. So they count as found only with every privilege.
pub(crate) const KEY_COUNTS: Addition = Addition {
    feature: "key counts, which keep locks fast during a backup,",
    key: "key_counts",
    find: "select value from simba_meta where key = 'key_counts' \
           and (select bool_and(has_table_privilege(to_regclass('simba_key_count'), p)) \
                from unnest(array['select', 'insert', 'update', 'delete']) p) \
           and (select count(*) from pg_proc where proname ~ '^simba_key_' and has_function_privilege(oid, 'execute') \
                and pronamespace = (select relnamespace from pg_class where oid = 'simba_meta'::regclass)) >= 6",
    probes: &[],
    sql: include_str!("key_counts.sql"),
};

/// A role that may only read them still obeys a pause.
pub(crate) const RECORDS: Addition = Addition {
    feature: "run history and pauses",
    key: "records",
    find: "select value from simba_meta where key = 'records' and has_table_privilege(to_regclass('simba_record'), 'select') \
           and has_function_privilege(to_regproc('simba_lock_record'), 'execute')",
    probes: &[
        "select p from unnest(array['insert', 'update']) p where not has_table_privilege('simba_record', p)",
    ],
    sql: include_str!("records.sql"),
};

/// Installs an addition, or restores it. A sequence that was dropped must not issue its tokens again.
pub(crate) fn statements(addition: &Addition) -> String {
    let advance = if addition.key == KEYED.key { sequence::advance() } else { String::new() };
    format!("{}\n{advance};", addition.sql)
}

impl Installer for PostgresConnector {
    /// In one transaction, and in the schema of the tables. It does nothing if the role may not create
    /// objects there.
    async fn install(pool: &ConnectionPool, addition: &Addition, limit: Duration) -> Result<(), Failure> {
        let condition = format!(
            "has_schema_privilege(place, 'create') and has_table_privilege('simba_meta', 'insert') and not exists ({})",
            addition.find
        );
        let sql = schema::change(pool.connector().config().schema(), &condition, &statements(addition));

        call(pool, false, limit, |client| async move { client.batch_execute(&sql).await }).await
    }

    async fn awaits_operator(
        pool: &ConnectionPool,
        addition: &Addition,
        deadline: Deadline,
    ) -> Option<String> {
        objects(addition.sql).find(|object| object.kind == "table")?;

        let ask =
            |client: Arc<MarkedClient>| async move { publications::obstacle(&client, addition.sql).await };
        match call(pool, false, deadline.left(), ask).await {
            Ok(why) => why.map(|why| format!("{why}; {}", publications::STEPS)),
            Err(failure) => Some(format!(
                "cannot check whether a publication would include them ({failure}); run `simba schema apply`"
            )),
        }
    }

    async fn track_keyed_tokens(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
        sequence::track(pool, deadline).await
    }

    async fn may_install(pool: &ConnectionPool, deadline: Deadline) -> bool {
        let ask = "select '' from pg_class where oid = 'simba_meta'::regclass \
                   and pg_has_role(relowner, 'usage') and has_schema_privilege(relnamespace, 'create')";
        Self::query(pool, ask.to_owned(), deadline.left()).await.is_ok_and(|rows| !rows.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn functions(addition: &Addition) -> impl Iterator<Item = &'static str> {
        objects(addition.sql).filter(|object| object.kind == "function").map(|object| object.name)
    }

    #[test]
    fn the_checks_of_privileges_cover_every_function() {
        let (_, pattern) = QUEUES.probes[1].split_once("^simba_(").unwrap();
        let (starts, _) = pattern.split_once(')').unwrap();
        for name in functions(&QUEUES) {
            assert!(starts.split('|').any(|start| name.starts_with(&format!("simba_{start}"))), "{name}");
        }

        assert!(functions(&KEYED).all(|name| name.starts_with("simba_keyed_")));
        assert!(functions(&KEY_COUNTS).all(|name| name.starts_with("simba_key_")));
        assert!(KEY_COUNTS.find.ends_with(&format!(">= {}", functions(&KEY_COUNTS).count())));
        assert!(functions(&RECORDS).all(|name| RECORDS.find.contains(name)));
    }
}
