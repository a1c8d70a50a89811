//! How many keys each session has gained and lost; `key_counts.sql` says why that is apart from its row.
//!
//! The functions of named leases know nothing of that count, so their versions lack it, and it is added here.
//! A count that is out of date only makes the next keep-alive return the list: the keep-alive itself reads
//! the true one. So it must use `simba_key_keep_alive` from before the session's first counted call.

use std::collections::HashMap;

use parking_lot::Mutex;
use simba_backend::{SessionId, Version, VersionStep};
use tokio_postgres::Row;

/// The last count that a reply had; `None` until the session's first keyed lock.
#[derive(Default)]
pub(super) struct KeyCounts(Mutex<HashMap<SessionId, Option<u64>>>);

impl KeyCounts {
    pub(super) fn open(&self, session: SessionId) {
        self.0.lock().insert(session, None);
    }

    /// Whether another backend has opened the session, and may have counted for it. A wrapper that replaces
    /// its backend to change the password continues its session that way.
    pub(super) fn is_foreign(&self, session: SessionId) -> bool {
        !self.0.lock().contains_key(&session)
    }

    /// Call it before a session's first call with a key, or when this backend takes the session over.
    pub(super) fn begin(&self, session: SessionId) {
        self.0.lock().entry(session).or_default().get_or_insert(0);
    }

    pub(super) fn has_begun(&self, session: SessionId) -> bool {
        matches!(self.0.lock().get(&session), Some(Some(_)))
    }

    /// Read it before a call is sent. A later count could make a reply that is late look like the next one.
    pub(super) fn offset(&self, session: SessionId) -> Offset {
        Offset(self.0.lock().get(&session).copied().flatten().unwrap_or(0))
    }

    /// Takes the count from a reply that has one. A reply without a row means that the session is over.
    pub(super) fn update(&self, session: SessionId, rows: &[Row]) {
        let Some(row) = rows.first() else { return self.forget(session) };

        if let Some(Some(count)) = self.0.lock().get_mut(&session)
            && let Ok(current) = row.try_get::<_, i64>("key_count")
        {
            *count = current.cast_unsigned();
        }
    }

    pub(super) fn forget(&self, session: SessionId) {
        self.0.lock().remove(&session);
    }
}

/// The amount to add to the session versions that a call for named leases returns.
#[derive(Clone, Copy)]
pub(super) struct Offset(u64);

impl Offset {
    pub(super) fn add_to(self, step: VersionStep) -> VersionStep {
        let add = |version: Version| Version(version.0.saturating_add(self.0));

        VersionStep { before: add(step.before), after: add(step.after) }
    }
}
