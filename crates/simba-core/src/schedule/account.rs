//! The account of a schedule: which scheduled times are settled, and which are pending.
//!
//! # The problem
//! A leader, its successor, the views and the alerts must agree on whether February's payroll is still to
//! run. They must still agree after an operator has repaired it, and after an edit of any option.
//!
//! # Wrong answers
//! * *Apply the policy to the last claim.* Neither a missed time nor a run for a past time moves the claim.
//!   So a more generous policy would run a time that was given up, and has been repaired since.
//! * *Keep one time up to which all is settled.* The repair of today's run would discard yesterday's, which
//!   still waits.
//! * *Count a late time as missed, unless its wait has rescued it.* Each new kind of wait would lose runs.
//!
//! # The idea
//! A time is **settled** if it was claimed, has succeeded, was given up, or was skipped by a pause or a
//! change. These are facts in the records, and no option enters them. Every other time is **open**.
//!
//! An open time is **pending** if it has arrived while a leader attended to the schedule. It runs however
//! long it waits. Only the remaining open times are left to the [policy](super::Missed), which the
//! [`Agenda`](super::Agenda) applies. Settled or open, a past time is [owed](super::OwedList) until it
//! succeeds.
//!
//! # Limits
//! The history is written in the background, so what was given up just before a crash can be open again. The
//! claim still keeps a scheduled run from starting twice.
//!
//! The history also forgets its oldest repairs. Any time before those that it remembers may have been one, so
//! all of them are settled.

use alloc::vec::Vec;
use core::time::Duration;

use simba_backend::{Claim, PlannedInstant, RecordVersion};

use super::{
    calendar::{Calendar, Span, counterpart, has_time, times_back_from, times_from},
    history::History,
    pause::{KnownPause, Pause},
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
    pub(super) pause: KnownPause,
    /// The last time that was missed, and is not caught up.
    pub(super) given_up: Option<PlannedInstant>,
    /// Single times that have succeeded. A run for a past time settles no other.
    succeeded: Vec<PlannedInstant>,
    /// Any time up to this one may have been repaired, so none of them starts.
    pub(super) forgotten: Option<PlannedInstant>,
    /// The times after this one arrive under a leader that is free to run them.
    pub(super) attended_since: Option<PlannedInstant>,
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
            pause: KnownPause::default(),
            given_up: None,
            succeeded: Vec::new(),
            forgotten: None,
            attended_since: None,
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

        account.pause.read(RecordVersion::NONE, pause, (now, now));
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
                RunOutcome::Paused => self.pause.skips_until = self.pause.skips_until.max(until),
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

    /// Makes the times after `since` pending. A leader calls it when it begins, and with the end of each
    /// scheduled run, because the times that pass during a run are missed.
    pub fn attend(&mut self, since: PlannedInstant, now: PlannedInstant) {
        self.attended_since = Some(since);
        self.advance(now);
    }

    /// Enters the times that have arrived by `now`.
    pub fn advance(&mut self, now: PlannedInstant) {
        // A clock that was ahead must neither use up times, nor prolong a pause.
        self.given_up.take_if(|time| time.saturating_since(now) > TOLERATED_SKEW);
        self.pending.take_if(|(_, last)| *last > now && has_time(&self.calendar, *last));
        for limit in
            [&mut self.given_up, &mut self.installed, &mut self.pause.skips_until, &mut self.attended_since]
        {
            *limit = (*limit).min(Some(now));
        }

        if let Some(since) = self.attended_since
            && let Some(settled) = self.settled_until()
            && let Some(first) = self.calendar.next_after(since.max(settled))
            && first <= now
        {
            self.owe(first);
            self.owe(self.calendar.last_until(now).unwrap_or(first));
        }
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

    /// Up to which time the missed ones since the last claim are not caught up.
    #[must_use]
    pub const fn given_up(&self) -> Option<PlannedInstant> {
        self.given_up
    }

    /// Whether this time is before the end of the last pause, after which nothing is caught up.
    #[must_use]
    pub fn is_paused_at(&self, time: PlannedInstant) -> bool {
        Some(time) <= self.pause.skips_until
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
            && is_after(time, self.pause.skips_until)
            && is_after(time, self.given_up)
            && is_after(time, self.forgotten)
    }

    /// The first scheduled time after the last claim that neither a pause nor a change has skipped.
    pub(super) fn first_unclaimed(&self) -> Option<PlannedInstant> {
        let skipped_until = self.pause.skips_until.max(self.installed).unwrap_or_default();
        self.calendar.next_after(self.claimed?.max(skipped_until))
    }

    /// Every time up to this one is settled. `None` before the schedule has begun.
    #[doc(hidden)]
    #[must_use]
    pub fn settled_until(&self) -> Option<PlannedInstant> {
        let limits = [self.pause.skips_until, self.installed, self.given_up];
        Some(limits.into_iter().flatten().chain(self.forgotten).fold(self.claimed?, Ord::max))
    }

    /// The times since the last claim that were given up.
    #[must_use]
    pub fn missed(&self) -> Option<Span> {
        let until = self.given_up?;
        Span::of(&self.calendar, self.first_unclaimed()?, until)
    }

    /// The times that a claim of this one would pass over, unless a pause or a change has skipped them.
    #[must_use]
    pub fn unclaimed_before(&self, time: PlannedInstant) -> Option<Span> {
        Span::before(&self.calendar, self.first_unclaimed()?, time)
    }

    /// The times since the last claim that a pause has skipped. Those that were given up before stay missed.
    #[must_use]
    pub fn paused(&self) -> Option<Span> {
        let until = self.pause.skips_until?;
        let decided = self.claimed.max(self.installed)?.max(self.given_up.unwrap_or_default());
        Span::of(&self.calendar, self.calendar.next_after(decided)?, until)
    }

    /// The first scheduled time that is open. It may be in the future.
    #[must_use]
    pub fn first_open(&self) -> Option<PlannedInstant> {
        let first = self.calendar.next_after(self.settled_until()?)?;
        times_from(&self.calendar, first).find(|time| !self.has_succeeded(*time))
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

    /// The time whose run is due by `now`, and has not started: it waits for its turn, its random delay, the
    /// end of another run, or a leader.
    #[must_use]
    pub fn due(&self, now: PlannedInstant) -> Option<PlannedInstant> {
        self.owed().or_else(|| self.open_times(now).next())
    }

    /// The times of the `former` account that are due by `now`, and for which this one runs nothing. If a
    /// time of this one is due, it stands for its counterpart and for the later times.
    #[must_use]
    pub fn left_behind(&self, former: &Self, now: PlannedInstant) -> Option<Span> {
        let first = former.first_unclaimed()?;
        let due = self.first_open().filter(|time| *time <= now).into_iter().chain(self.owed()).min();
        let Some(due) = due else { return Span::of(&former.calendar, first, now) };

        let replaced =
            counterpart(due, &self.calendar, &former.calendar).or(former.calendar.last_until(due))?;
        Span::before(&former.calendar, first, replaced)
    }

    /// The open times up to `now`, latest first.
    pub(super) fn open_times(&self, now: PlannedInstant) -> impl Iterator<Item = PlannedInstant> {
        let settled = self.settled_until().unwrap_or(PlannedInstant::MAX);
        let latest = self.calendar.last_until(now);

        let times = latest.into_iter().flat_map(|latest| times_back_from(&self.calendar, latest));
        times.take_while(move |time| *time > settled).filter(|time| !self.has_succeeded(*time))
    }
}
