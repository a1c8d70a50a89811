//! When a node reports trouble with the store: once for all its jobs, and once more when it is over.

use std::time::Duration;

use simba_core::{Instant, Timing};

use super::resend::Resend;

/// An outage is reported after this long, or after a third of a shorter lease. A restart of the store that
/// takes a few seconds should wake nobody.
const LONGEST_UNREPORTED: Duration = Duration::from_secs(20);

/// A job counts as unreadable after this long, which takes three failed reads.
pub(super) const UNREADABLE_AFTER: Duration = Duration::from_secs(12);

/// How well a node reaches the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Access {
    #[default]
    Works,
    /// The session works, but the state of a job cannot be read.
    Unreadable,
    Unreachable,
}

/// The alert that a node owes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owed {
    /// The trouble has lasted this long.
    Beginning(Access, Duration),
    /// Without `was_reported`, it is needed only if the outage has harmed a job.
    Summary { lasted: Duration, was_reported: bool },
}

#[derive(Debug)]
pub(super) struct Outage {
    timing: Timing,
    access: Access,
    /// When the access last changed, or a job asked for the summary.
    changed_at: Instant,
    /// The beginning and the end of the trouble that no summary covers yet.
    span: Option<(Instant, Instant)>,
    /// Whether this node has tried to report the beginning, and whether that has reached somebody.
    was_reported: bool,
    was_delivered: bool,
    is_summary_wanted: bool,
    resend: Resend,
}

impl Outage {
    pub(super) fn new(timing: Timing, now: Instant) -> Self {
        Self {
            timing,
            access: Access::Works,
            changed_at: now,
            span: None,
            was_reported: false,
            was_delivered: false,
            is_summary_wanted: false,
            resend: Resend::default(),
        }
    }

    pub(super) fn observe(&mut self, access: Access, now: Instant) {
        let owes_summary = self.was_reported || self.is_summary_wanted;
        if access != self.access {
            // A store that returns for a moment has one outage.
            self.span.take_if(|_| self.access == Access::Works && !owes_summary);
            self.access = access;
            self.changed_at = now;
            self.resend = Resend::default();
        }

        if access != Access::Works {
            self.span.get_or_insert((now, now)).1 = now;
        } else if !owes_summary {
            // By then the next leader has reported what a short outage has interrupted.
            self.span.take_if(|(_, ended)| now.saturating_since(*ended) > self.timing.renew() * 3);
        }
    }

    /// Whether a summary can follow as soon as the store works.
    pub(super) fn expects_summary(&self) -> bool {
        self.span.is_some() && self.access != Access::Unreadable && !self.resend.has_failed()
    }

    pub(super) fn want_summary(&mut self, now: Instant) {
        if self.span.is_some() && !self.is_summary_wanted && !self.was_reported {
            self.is_summary_wanted = true;
            self.changed_at = now;
        }
    }

    /// The summary waits for a renew interval, in which the jobs catch up, unless the process `is_exiting`.
    pub(super) fn owed(&self, is_exiting: bool, now: Instant) -> Option<Owed> {
        let (began, ended) = self.span.filter(|_| self.resend.is_due(now))?;
        let lasted = ended.saturating_since(began);
        let was_reported = self.was_reported;

        if self.access == Access::Works {
            let has_settled = is_exiting || now.saturating_since(self.changed_at) >= self.timing.renew();
            let is_owed = has_settled && (was_reported || self.is_summary_wanted);
            return is_owed.then_some(Owed::Summary { lasted, was_reported });
        }

        let is_long =
            self.access == Access::Unreadable || lasted >= LONGEST_UNREPORTED.min(self.timing.lease() / 3);
        (is_long && !self.was_delivered).then_some(Owed::Beginning(self.access, lasted))
    }

    pub(super) fn sent(&mut self, owed: Owed, is_delivered: bool, now: Instant) {
        self.resend.attempted(is_delivered, now);
        match owed {
            Owed::Beginning(..) => {
                self.was_reported = true;
                self.was_delivered = is_delivered;
            }
            Owed::Summary { .. } if is_delivered => *self = Self::new(self.timing, now),
            Owed::Summary { .. } => {}
        }
    }
}
