//! Replaces the functions of key counts by this program's faster ones. All versions have the same arguments
//! and results, so nodes use whichever they find.

use simba_backend::{Failure, FailureKind};
use simba_connect::Deadline;

use super::{
    additions::KEY_COUNTS,
    connection::{ConnectionPool, call},
    schema,
};
use crate::inventory::objects;

/// The same number stands at the end of `key_counts.sql`. The first version had no row.
const VERSION: u32 = 2;

/// Does nothing if the user does not own the functions, or a trigger forbids the change.
pub(super) async fn upgrade(pool: &ConnectionPool, deadline: Deadline) -> Result<(), Failure> {
    let is_outdated = format!(
        "exists ({}) and not exists (select from simba_meta where key = 'key_functions' and value::int >= {VERSION})",
        KEY_COUNTS.find
    );

    let functions = objects(KEY_COUNTS.sql).filter(|object| object.kind == "function");
    let mut statements: String = functions.map(|function| schema::replace(&function)).collect();
    statements += &format!(
        "insert into simba_meta values ('key_functions', '{VERSION}') on conflict (key) do update set value = excluded.value"
    );
    let sql = schema::change(pool.connector().config().schema(), &is_outdated, &statements);

    match call(pool, false, deadline.left(), |client| async move { client.batch_execute(&sql).await }).await {
        Err(Failure { kind: FailureKind::Denied | FailureKind::Unsuitable, .. }) => Ok(()),
        result => result,
    }
}
