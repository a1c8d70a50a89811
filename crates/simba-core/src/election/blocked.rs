//! When to repeat a release that a transaction blocks.
//!
//! A handler that is cancelled during a query drops its lock at once, but its transaction keeps the lease's
//! row locked until the query has finished. Nothing announces that. If the release waited for the next
//! keep-alive, as other failed ones do, the key would stay held for seconds.
//!
//! So the engine polls. The pause grows with the time for which the lease has been blocked: it is free soon
//! after a short transaction, and a hung one costs few calls.

use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;
use simba_backend::Grant;

use crate::time::Instant;

/// The shortest pause between two releases of a lease. The next request for it hardly notices this delay.
const MIN_PAUSE: Duration = Duration::from_millis(50);

/// The blocked releases of one session.
#[derive(Debug, Default)]
pub(crate) struct BlockedReleases {
    leases: BTreeMap<Grant, Blocked>,
    /// The next release of each lease, unless that is queued or in flight.
    due: BTreeSet<(Instant, Grant)>,
    reported_at: Option<Instant>,
}

#[derive(Debug)]
struct Blocked {
    since: Instant,
    retry_at: Instant,
}

impl BlockedReleases {
    /// Plans the next release of a grant, at most `max_pause` from now.
    pub(crate) fn plan(&mut self, now: Instant, grant: &Grant, max_pause: Duration) {
        let since = self.remove(grant).unwrap_or(now);
        let pause = (now.saturating_since(since) / 8).max(MIN_PAUSE).min(max_pause);
        let retry_at = now.saturating_add(pause);

        self.leases.insert(grant.clone(), Blocked { since, retry_at });
        self.due.insert((retry_at, grant.clone()));
    }

    /// Stops repeating the release of a grant. Returns since when it was blocked.
    pub(crate) fn remove(&mut self, grant: &Grant) -> Option<Instant> {
        let (grant, blocked) = self.leases.remove_entry(grant)?;
        self.due.remove(&(blocked.retry_at, grant));
        Some(blocked.since)
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.due.first().map(|(at, _)| *at)
    }

    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Grant> {
        self.next_wakeup().filter(|at| *at <= now)?;
        self.due.pop_first().map(|(_, grant)| grant)
    }

    /// Returns `true` at most once in each interval, so that the polls do not fill the log.
    pub(crate) fn claim_report(&mut self, now: Instant, interval: Duration) -> bool {
        let is_due = self.reported_at.is_none_or(|last| now.saturating_since(last) >= interval);
        if is_due {
            self.reported_at = Some(now);
        }
        is_due
    }
}
