//! Notices that the sequence of keyed tokens went back.
//!
//! Logical replication copies tables but no sequences, and a free key leaves no row to compare with. So nodes
//! that take keyed locks copy the sequence's value to `simba_meta`, after a renewal
//! and at their close. Doing so in each acquire would make all of them wait for one row.
//!
//! The role of a node may only insert there. So each power of two has a row `keyed_tokens_N` of its own, and
//! the recorded value is at least half of the real one. A role that may update keeps it exact.

use simba_backend::{Finding, Level};
use simba_connect::Deadline;

use super::{
    connection::{ConnectionPool, call},
    sequence_sql::values,
};

struct Sequence {
    drawn: i64,
    reached: i64,
    may_insert: bool,
    may_update: bool,
}

impl Sequence {
    async fn read(pool: &ConnectionPool, deadline: Deadline) -> Option<Self> {
        let sql = format!(
            "select *, has_table_privilege('simba_meta', 'insert'), has_table_privilege('simba_meta', 'update') from ({}) v",
            values()
        );
        let ask =
            call(pool, false, deadline.left(), |client| async move { client.query_typed(&sql, &[]).await });
        let row = ask.await.ok()?.pop()?;

        Some(Self {
            drawn: row.try_get(0).ok()?,
            reached: row.try_get(1).ok()?,
            may_insert: row.try_get(2).ok()?,
            may_update: row.try_get(3).ok()?,
        })
    }

    /// The statements that record a value that has risen, if this role can.
    fn recording(&self) -> Option<String> {
        let power = self.drawn.checked_ilog2()?;
        let has_row = self.reached.checked_ilog2() == Some(power);
        if self.drawn <= self.reached || !self.may_insert || (has_row && !self.may_update) {
            return None;
        }

        let update = "update set value = excluded.value where m.value::bigint < excluded.value::bigint";
        let on_conflict = if self.may_update { update } else { "nothing" };

        // Calls wait behind this one, so it waits neither for the disk nor long for a lock.
        Some(format!(
            "select simba_begin(100), simba_hurry(); \
             insert into simba_meta as m (key, value) values ('keyed_tokens_{power}', '{}') on conflict (key) do {on_conflict}",
            self.drawn
        ))
    }

    fn finding(&self) -> Option<Finding> {
        let text = format!(
            "the sequence simba_keyed_token went back from at least {} to {}, as after logical replication, so keyed tokens repeat",
            self.reached, self.drawn
        );
        let advice = "run `simba schema apply` as the owner of the tables, which advances it; if a resource still rejects tokens, \
                      run `simba tokens raise FAMILY --family --above TOKEN`";
        (self.drawn < self.reached).then(|| Finding::new(Level::Warn, text, advice))
    }
}

pub(crate) async fn went_back(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
    Sequence::read(pool, deadline).await?.finding()
}

/// As [`went_back`], and records a value that has risen.
pub(crate) async fn track(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
    let sequence = Sequence::read(pool, deadline).await?;

    if let Some(sql) = sequence.recording() {
        // After a failure, the next keyed lock records a higher value.
        call(pool, false, deadline.left(), |client| async move { client.batch_execute(&sql).await })
            .await
            .ok();
    }

    sequence.finding()
}
