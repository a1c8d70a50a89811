//! Which scheduled times the records of version 0.2.0 have settled, and which are pending.
//!
//! A time is **settled** if it was claimed, has succeeded, was given up, or was skipped by a pause or a
//! change. These are facts in the records, and no option enters them. Every other time is **open**.
//!
//! An open time is **pending** if a leader has recorded that it waits. Settled or open, a past time is
//! [owed](super::OwedList) until it succeeds.
//!
//! # Limits
//! That version wrote the history in the background, so what was given up just before a crash can be open
//! again. It also forgot its oldest repairs. Any time before those that it remembers may have been one, so
//! all of them are settled.

use alloc::vec::Vec;
use core::time::Duration;

use simba_backend::{Claim, PlannedInstant};

use super::{
    calendar::{Calendar, Span, counterpart, has_time, times_back_from},
    history::History,
    pause::Pause,
    run::RunOutcome,
};

/// How far the clock of an earlier leader may have been ahead when it claimed or gave up a time. Clocks that
/// are synchronized differ by much less.
#[doc(hidden)]
pub const TOLERATED_SKEW: Duration = Duration::from_secs(60);

/// Which scheduled times of a schedule are settled, and which are pending.
#[derive(Clone, Debug)]
pub struct Account<C> {
    pub(super) calendar: C,
    /// The last claim. Everything up to here has run or was missed.
    pub(super) claimed: Option<PlannedInstant>,
    /// The time of that claim, if its run is not over, and no leader has given it up.
    pub(super) unfinished: Option<PlannedInstant>,
    /// No time up to this one was ever due under this calendar.
    pub(super) installed: Option<PlannedInstant>,
    /// No time up to this one is due, because of a pause.
    pub(super) paused_until: Option<PlannedInstant>,
    /// The last time that was missed, and is not caught up.
    pub(super) given_up: Option<PlannedInstant>,
    /// Single times that have succeeded. A run for a past time settles no other.
    succeeded: Vec<PlannedInstant>,
    /// Any time up to this one may have been repaired, so none of them starts.
    pub(super) forgotten: Option<PlannedInstant>,
    /// The first and the last time that is pending, unless they have been settled since.
    pending: Option<(PlannedInstant, PlannedInstant)>,
}

/// What the account is made of.
impl<C: Calendar> Account<C> {
    /// The account of a schedule with this last claim.
    pub fn new(calendar: C, last: Option<Claim>) -> Self {
        let mut account = Self {
            calendar,
            claimed: None,
            unfinished: None,
            installed: None,
            paused_until: None,
            given_up: None,
            succeeded: Vec::new(),
            forgotten: None,
            pending: None,
        };
        if let Some(last) = last {
            account.read_claim(last);
        }
        account
    }

    /// The account as the last leader has left it, whose calendar this is.
    pub fn of_records(
        calendar: C,
        last: Option<Claim>,
        history: &History,
        pause: Option<&Pause>,
        now: PlannedInstant,
    ) -> Self {
        let plan = history.plan.as_ref();
        let mut account = Self::new(calendar, last);
        account.installed = plan.and_then(|plan| plan.installed);

        // A fixed delay has no ledger, and a node may not have seen the latest claim.
        let started = history.runs.iter().filter(|run| run.is_scheduled_attempt());
        account.claimed = account.claimed.max(started.map(|run| run.scheduled).max());
        account.claimed = account.claimed.or(plan.map(|plan| plan.since));

        // An operator's clock that is ahead must not prolong the pause.
        account.paused_until = pause.map(|pause| pause.end().map_or(now, |end| end.min(now)));
        account.read_history(history, now);
        if let Some(last) = last {
            account.read_interruption(last, history);
        }
        for waiting in plan.and_then(|plan| plan.inherited).into_iter().chain(history.waiting_time()) {
            account.owe(waiting);
        }
        account
    }

    pub(super) fn read_claim(&mut self, last: Claim) {
        self.claimed = Some(last.planned);
        let is_open = !last.finished && Some(last.planned) > self.forgotten;
        self.unfinished = (is_open && !self.is_mark(last.planned)).then_some(last.planned);
    }

    /// Settles the run of the last claim if an earlier leader has found it interrupted, and given it up.
    pub fn read_interruption(&mut self, last: Claim, history: &History) {
        if history.plan.as_ref().is_some_and(|plan| plan.gave_up == Some(last.token)) {
            self.unfinished = None;
        }
    }

    /// Settles the times that have succeeded, and those that leaders have skipped since the last claim.
    pub fn read_history(&mut self, history: &History, now: PlannedInstant) {
        self.succeeded.extend(history.successes());
        self.succeeded.sort_unstable();
        self.succeeded.dedup();

        self.forgotten = self.forgotten.max(history.forgotten_until());
        if self.unfinished <= self.forgotten {
            self.unfinished = None;
        }

        for run in history.runs.iter().filter(|run| Some(run.scheduled) > self.claimed) {
            // The times that a clock far ahead has passed over are still to come.
            if run.last_time().saturating_since(now) > TOLERATED_SKEW {
                continue;
            }

            let until = Some(run.last_time().min(now));
            match run.outcome {
                RunOutcome::Missed => self.given_up = self.given_up.max(until),
                RunOutcome::Paused => self.paused_until = self.paused_until.max(until),
                _ => {}
            }
        }
    }

    /// Lets the repair of a time under either calendar count for its counterpart under the other. Times
    /// after the schedule was `changed` always run.
    pub fn read_move(&mut self, history: &History, former: &C, changed: PlannedInstant) {
        for time in history.repairs() {
            self.succeeded.extend(self.counterparts(time, former, changed));
        }
    }

    /// The other times for which [a repair of this one counts](Self::read_move).
    #[doc(hidden)]
    #[must_use]
    pub fn counterparts(
        &self,
        time: PlannedInstant,
        former: &C,
        changed: PlannedInstant,
    ) -> Vec<PlannedInstant> {
        let both = [counterpart(time, former, &self.calendar), counterpart(time, &self.calendar, former)];
        both.into_iter().flatten().filter(|other| *other <= changed).collect()
    }

    /// Makes a time pending, even if it is not on this calendar.
    pub const fn owe(&mut self, time: PlannedInstant) {
        self.pending = match self.pending {
            Some((first, last)) if time.as_millis() <= last.as_millis() => Some((first, last)),
            Some((first, last)) if self.is_undecided(last) => Some((first, time)),
            _ => Some((time, time)),
        };
    }
}

/// What it says.
impl<C: Calendar> Account<C> {
    /// The scheduled times.
    #[must_use]
    pub const fn calendar(&self) -> &C {
        &self.calendar
    }

    /// Whether this time has succeeded, in a run or by an operator's word.
    #[must_use]
    pub fn has_succeeded(&self, time: PlannedInstant) -> bool {
        self.succeeded.contains(&time)
    }

    /// All such times that are known.
    #[doc(hidden)]
    pub fn successes(&self) -> impl Iterator<Item = PlannedInstant> {
        self.succeeded.iter().copied()
    }

    /// Any time up to this one may have been repaired.
    #[doc(hidden)]
    #[must_use]
    pub const fn forgotten(&self) -> Option<PlannedInstant> {
        self.forgotten
    }

    /// The time of the last claim, if its run is not over, and no leader has given it up.
    #[must_use]
    pub const fn unfinished(&self) -> Option<PlannedInstant> {
        self.unfinished
    }

    /// Whether an instant is not a scheduled time, but marks a beginning, a manual run or a result.
    pub(super) fn is_mark(&self, instant: PlannedInstant) -> bool {
        !instant.as_millis().is_multiple_of(1_000) && !has_time(&self.calendar, instant)
    }

    /// Whether no claim, pause or policy has decided about this time. The installation does not count,
    /// because a run may have waited since an earlier calendar.
    const fn is_undecided(&self, time: PlannedInstant) -> bool {
        const fn is_after(time: PlannedInstant, limit: Option<PlannedInstant>) -> bool {
            !matches!(limit, Some(limit) if time.as_millis() <= limit.as_millis())
        }
        is_after(time, self.claimed)
            && is_after(time, self.paused_until)
            && is_after(time, self.given_up)
            && is_after(time, self.forgotten)
    }

    /// The first scheduled time after the last claim that neither a pause nor a change has skipped.
    pub(super) fn first_unclaimed(&self) -> Option<PlannedInstant> {
        let skipped_until = self.paused_until.max(self.installed).unwrap_or_default();
        self.calendar.next_after(self.claimed?.max(skipped_until))
    }

    /// Every time up to this one is settled. `None` before the schedule has begun.
    #[doc(hidden)]
    #[must_use]
    pub fn settled_until(&self) -> Option<PlannedInstant> {
        let limits = [self.paused_until, self.installed, self.given_up];
        Some(limits.into_iter().flatten().chain(self.forgotten).fold(self.claimed?, Ord::max))
    }

    /// The times that a claim of this one would pass over, unless a pause or a change has skipped them.
    #[must_use]
    pub fn unclaimed_before(&self, time: PlannedInstant) -> Option<Span> {
        Span::before(&self.calendar, self.first_unclaimed()?, time)
    }

    /// The times since the last claim that a pause has skipped. Those that were given up before stay missed.
    #[must_use]
    pub fn paused(&self) -> Option<Span> {
        let until = self.paused_until?;
        let decided = self.claimed.max(self.installed)?.max(self.given_up.unwrap_or_default());
        Span::of(&self.calendar, self.calendar.next_after(decided)?, until)
    }

    /// The latest time that is pending. It displaces the earlier ones. For all times that lack a
    /// success, see [`owed_list`](Self::owed_list).
    #[must_use]
    pub fn owed(&self) -> Option<PlannedInstant> {
        let (first, last) = self.pending?;
        let mut times = times_back_from(&self.calendar, last).take_while(|time| *time > first).chain([first]);

        let time = times.find(|time| !self.has_succeeded(*time))?;
        self.is_undecided(time).then_some(time)
    }

    /// The open times up to `now`, latest first.
    pub(super) fn open_times(&self, now: PlannedInstant) -> impl Iterator<Item = PlannedInstant> {
        let settled = self.settled_until().unwrap_or(PlannedInstant::MAX);
        let latest = self.calendar.last_until(now);

        let times = latest.into_iter().flat_map(|latest| times_back_from(&self.calendar, latest));
        times.take_while(move |time| *time > settled).filter(|time| !self.has_succeeded(*time))
    }
}
