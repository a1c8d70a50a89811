//! When a node reports a problem with the store: once for all its jobs, and once more when it is over.

use std::{collections::BTreeMap, time::Duration};

use simba_core::{Instant, Timing};

use super::{resend::Resend, route::Route};

/// An outage is reported after this long, or after a third of a shorter lease. A restart of the store that
/// takes a few seconds should wake nobody.
const MAX_UNREPORTED: Duration = Duration::from_secs(20);

/// A job's record is reported as unreadable or unwritable after this long, which takes three failed calls.
pub(super) const FAULT_AFTER: Duration = Duration::from_secs(12);

/// How well a node reaches the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Access {
    #[default]
    Works,
    /// The session works, but the state of a job cannot be read.
    Unreadable,
    /// The same for a write, which stops that job.
    Unwritable,
    Unreachable,
}

/// The alert that a node has yet to deliver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Undelivered {
    Beginning(Access),
    /// Without `was_reported`, only the routes of the jobs that the outage has harmed need it.
    Summary {
        was_reported: bool,
    },
    /// A route has failed to deliver the summary.
    Repetition,
}

/// What one route has heard.
#[derive(Clone, Copy, Debug)]
enum Notice {
    LacksBeginning(Resend),
    HasBeginning,
    LacksSummary(Resend),
}

#[derive(Debug)]
pub(super) struct Outage {
    timing: Timing,
    access: Access,
    /// Whether the store has ever worked. The usual wait for the first session is no outage.
    has_worked: bool,
    /// When the access last changed, or a job asked for the summary.
    changed_at: Instant,
    /// The beginning and the end of the problem that no summary covers yet.
    span: Option<(Instant, Instant)>,
    /// How long it had lasted when this process connected, if an earlier one has reported it.
    inherited: Option<Duration>,
    /// Whether this process has tried to report the beginning.
    was_reported: bool,
    is_summary_wanted: bool,
    /// Whether a job was added or changed since the last alert. A new route has not heard of the outage.
    pub(super) may_have_new_routes: bool,
    notices: BTreeMap<Route, Notice>,
    /// How long the last outage has lasted, and whether any route has delivered its summary.
    last: (Duration, bool),
}

impl Outage {
    pub(super) const fn new(timing: Timing, now: Instant) -> Self {
        Self {
            timing,
            access: Access::Works,
            has_worked: false,
            changed_at: now,
            span: None,
            inherited: None,
            was_reported: false,
            is_summary_wanted: false,
            may_have_new_routes: false,
            notices: BTreeMap::new(),
            last: (Duration::ZERO, false),
        }
    }

    /// Continues an outage that an earlier process has reported.
    pub(super) fn inherit(&mut self, lasted: Duration, now: Instant) {
        self.inherited = Some(lasted);
        self.span.get_or_insert((now, now));
        self.changed_at = now;
    }

    const fn has_undelivered_summary(&self) -> bool {
        self.was_reported || self.is_summary_wanted || self.inherited.is_some()
    }

    pub(super) fn observe(&mut self, access: Access, now: Instant) {
        let has_undelivered_summary = self.has_undelivered_summary();

        // A process that was paused has not seen the end of the outage, so it counts until now.
        let was_down = self.access != Access::Works && (self.has_worked || has_undelivered_summary);
        self.has_worked |= access == Access::Works;

        if access != self.access {
            // A store that returns for a moment has one outage.
            self.span.take_if(|_| !was_down && !has_undelivered_summary);
            self.access = access;
            self.changed_at = now;
        }

        if access != Access::Works || was_down {
            self.span.get_or_insert((now, now)).1 = now;
        } else if !has_undelivered_summary {
            // By then the next leader has reported what a short outage has interrupted.
            self.span.take_if(|(_, ended)| now.saturating_since(*ended) > self.timing.renew() * 3);
        }
    }

    /// How long the current outage has lasted, or else the last one.
    pub(super) fn lasted(&self) -> Duration {
        let Some((began, ended)) = self.span else { return self.last.0 };
        ended.saturating_since(began).max(self.inherited.unwrap_or_default())
    }

    /// How long ago the store may have failed, if a summary can follow as soon as it works. A node notices
    /// that only when a renewal is overdue.
    pub(super) fn age(&self, now: Instant) -> Option<Duration> {
        let has_session = matches!(self.access, Access::Unreadable | Access::Unwritable);
        if has_session || !(self.has_worked || self.has_undelivered_summary()) {
            return None;
        }

        let (_, ended) = self.span?;
        Some(now.saturating_since(ended) + self.lasted() + self.timing.renew() * 2)
    }

    pub(super) fn want_summary(&mut self, now: Instant) {
        if self.span.is_some() && !self.has_undelivered_summary() {
            self.is_summary_wanted = true;
            self.changed_at = now;
        }
    }

    /// The summary waits for a renew interval, in which the jobs catch up, unless the process `is_exiting`.
    pub(super) fn undelivered(&self, is_exiting: bool, now: Instant) -> Option<Undelivered> {
        let is_retry_due =
            |undelivered| self.notices.keys().any(|route| self.needs(*route, undelivered, now));

        if self.access != Access::Works {
            let (began, ended) = self.span?;
            let is_long = self.access != Access::Unreachable
                || ended.saturating_since(began) >= MAX_UNREPORTED.min(self.timing.lease() / 3);

            let undelivered = Undelivered::Beginning(self.access);
            let is_unheard = !self.was_reported || self.may_have_new_routes || is_retry_due(undelivered);
            return (is_long && is_unheard).then_some(undelivered);
        }

        if self.has_undelivered_summary() {
            let has_settled = is_exiting || now.saturating_since(self.changed_at) >= self.timing.renew();
            let was_reported = self.was_reported || self.inherited.is_some();
            return has_settled.then_some(Undelivered::Summary { was_reported });
        }
        is_retry_due(Undelivered::Repetition).then_some(Undelivered::Repetition)
    }

    /// Whether this route gets the alert now.
    pub(super) fn needs(&self, route: Route, undelivered: Undelivered, now: Instant) -> bool {
        match (undelivered, self.notices.get(&route)) {
            (Undelivered::Beginning(_), Some(Notice::HasBeginning)) => false,
            (Undelivered::Beginning(_), Some(Notice::LacksBeginning(resend))) => resend.is_due(now),
            (Undelivered::Beginning(_), _) => true,
            (Undelivered::Summary { was_reported }, _) => was_reported,
            (Undelivered::Repetition, Some(Notice::LacksSummary(resend))) => resend.is_due(now),
            (Undelivered::Repetition, _) => false,
        }
    }

    /// Takes whether each route that was tried has delivered the alert. Other routes stay if they `exist`.
    pub(super) fn sent(
        &mut self,
        undelivered: Undelivered,
        results: &[(Route, bool)],
        exists: impl Fn(&Route) -> bool,
        now: Instant,
    ) {
        self.notices.retain(|route, _| exists(route));
        match undelivered {
            Undelivered::Beginning(_) => self.was_reported = true,
            Undelivered::Summary { was_reported } => {
                let notices = if was_reported { BTreeMap::new() } else { std::mem::take(&mut self.notices) };
                *self = Self {
                    notices,
                    has_worked: true,
                    last: (self.lasted(), false),
                    ..Self::new(self.timing, now)
                };
            }
            Undelivered::Repetition => {}
        }

        let is_beginning = matches!(undelivered, Undelivered::Beginning(_));
        self.last.1 |= !is_beginning && results.iter().any(|(_, is_delivered)| *is_delivered);

        for &(route, is_delivered) in results {
            let mut resend = match self.notices.remove(&route) {
                Some(Notice::LacksBeginning(resend)) => resend,
                Some(Notice::LacksSummary(resend)) if !is_beginning => resend,
                _ => Resend::default(),
            };
            resend.failed(now);

            let notice = match (is_beginning, is_delivered) {
                (true, true) => Notice::HasBeginning,
                (true, false) => Notice::LacksBeginning(resend),
                (false, true) => continue,
                (false, false) if resend.is_exhausted() && self.last.1 => continue,
                (false, false) => Notice::LacksSummary(resend),
            };
            self.notices.insert(route, notice);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_lasts_until_a_paused_process_sees_its_end() {
        let second = |seconds: u64| Instant::from_nanos(seconds * 1_000_000_000);
        let mut outage = Outage::new(Timing::default(), second(0));

        outage.observe(Access::Works, second(1));
        outage.observe(Access::Unreachable, second(10));
        outage.observe(Access::Works, second(190));
        outage.observe(Access::Works, second(191));

        assert_eq!(outage.lasted(), Duration::from_secs(180));
    }

    #[test]
    fn the_wait_for_the_first_session_explains_no_lost_run() {
        let now = Instant::from_nanos(0);
        let mut outage = Outage::new(Timing::default(), now);

        for access in [Access::Unreachable, Access::Works] {
            outage.observe(access, now);
            assert_eq!(outage.age(now), None, "{access:?}");
        }
    }
}
