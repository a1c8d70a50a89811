//! Which sessions count their keyed locks apart from their row, and how far; `key_counts.sql` says why.
//!
//! The functions of named leases know nothing of that count, so their versions lack it, and it is added here.
//! A count that is out of date only makes the next keep-alive return the list: the keep-alive itself reads
//! the true one. So it must use the new function from before the session's first counted call.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Failure, FailureKind, SessionId, Version, VersionStep};
use tokio_postgres::Row;

use super::{additions, connection::ConnectionPool};
use crate::additions::find_or_install;

#[derive(Clone, Copy)]
enum Counting {
    /// This backend has opened the session, which has had no keyed lock yet.
    NotYet,
    /// In `simba_key_count`, with the last value that a reply had.
    Apart(u64),
    /// The addition is missing, and this node may not install it.
    InSession,
}

#[derive(Default)]
pub(super) struct KeyCounts(Mutex<HashMap<SessionId, Counting>>);

impl KeyCounts {
    pub(super) fn open(&self, session: SessionId) {
        self.0.lock().insert(session, Counting::NotYet);
    }

    /// Whether another backend has opened the session, and may have counted for it. A wrapper that replaces
    /// its backend to change the password continues its session that way.
    pub(super) fn is_foreign(&self, session: SessionId) -> bool {
        !self.0.lock().contains_key(&session)
    }

    /// Decides how a session counts, before its first keyed lock or when this backend takes it over. Later
    /// calls return at once.
    pub(super) async fn choose(
        &self,
        pool: &ConnectionPool,
        session: SessionId,
        create: bool,
        limit: Duration,
    ) -> Result<(), Failure> {
        if matches!(self.0.lock().get(&session), Some(Counting::Apart(_) | Counting::InSession)) {
            return Ok(());
        }

        // In a box, because every call would carry its size.
        let counting = match Box::pin(find_or_install(pool, &additions::KEY_COUNTS, create, limit)).await {
            Ok(true) => Counting::Apart(0),
            // A database may also forbid changes of its schema with a trigger.
            Ok(false) | Err(Failure { kind: FailureKind::Unsuitable, .. }) => Counting::InSession,
            Err(failure) => return Err(failure),
        };

        // A concurrent call may have chosen, and counted since.
        if let undecided @ Counting::NotYet = self.0.lock().entry(session).or_insert(Counting::NotYet) {
            *undecided = counting;
        }
        Ok(())
    }

    pub(super) fn is_apart(&self, session: SessionId) -> bool {
        matches!(self.0.lock().get(&session), Some(Counting::Apart(_)))
    }

    /// Read it before a call is sent. A later count could make a reply that is late look like the next one.
    pub(super) fn offset(&self, session: SessionId) -> Offset {
        match self.0.lock().get(&session) {
            Some(&Counting::Apart(count)) => Offset(count),
            Some(Counting::NotYet | Counting::InSession) | None => Offset(0),
        }
    }

    /// Takes the count from a reply that has one. A reply without a row means that the session is over.
    pub(super) fn update(&self, session: SessionId, rows: &[Row]) {
        let Some(row) = rows.first() else { return self.forget(session) };

        if let Some(Counting::Apart(count)) = self.0.lock().get_mut(&session)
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
