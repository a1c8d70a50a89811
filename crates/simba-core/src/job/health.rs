//! When a job is failing, overdue or hung, and when that is worth an alert.

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, PlannedInstant};

use super::{
    AlertKind, Entry, Job, Kind, Run, Span, Spans,
    time::{HOUR, MINUTE, Shift, millis},
};
use crate::schedule::Expression;

/// By default a run may start this late. That covers a failover, and clocks that differ.
const GRACE: Duration = MINUTE;
/// The same for a run in a queue that keeps moving.
const QUEUE_GRACE: Duration = HOUR;
/// Without a time limit, a run may take this long, or twice as long as the longest recent success.
const USUAL_RUN: Duration = HOUR;
/// No shorter run hangs, however quick the job usually is, because a busy host stalls for seconds.
const MIN_HANG: Duration = Duration::from_secs(15);

/// The number of successes whose duration is remembered.
const DURATIONS: usize = 20;
/// After this many long runs in a row, a job is overrunning.
const OVERRUNS: u8 = 3;

/// What the past runs of a job mean for its state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Health {
    /// The latest scheduled time whose run has failed, until a success or a mark covers it.
    pub failed: Option<PlannedInstant>,
    /// Whether a manual run has failed since the last success.
    pub has_failed_manually: bool,
    /// What was missed up to here no longer makes the job overdue.
    pub served: PlannedInstant,
    /// The time that an alert has called overdue or hung, until its run is over.
    pub late: Option<PlannedInstant>,
    /// The first time that has passed without a run because the floor lies in the future.
    pub held_since: Option<PlannedInstant>,
    /// That time, from when the leader foresees it.
    pub held_next: Option<PlannedInstant>,
    /// The end of the last run or pause. Nothing is late from before it, or a catch-up would flap.
    pub idle_since: PlannedInstant,
    /// The end of the last leader's initial delay, for an `after` job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delayed_until: Option<PlannedInstant>,
    /// The durations of the latest successes, in milliseconds.
    pub durations: Vec<u64>,
    /// How many scheduled runs in a row took longer than the time to the next, up to three.
    pub overruns: u8,

    /// The end of the last success.
    pub last_success: Option<PlannedInstant>,
    /// The end of the last failure that no retry followed.
    pub last_failure: Option<PlannedInstant>,
    /// The first scheduled time since the last success that was missed, or whose run has failed.
    pub failing_since: Option<PlannedInstant>,
    /// The number of failures since the last success.
    pub failures: u32,
}

impl Health {
    /// Whether the last scheduled or manual run has failed.
    #[must_use]
    pub const fn is_failing(&self) -> bool {
        self.failed.is_some() || self.has_failed_manually
    }

    /// Whether the job misses runs or falls behind, because each takes too long.
    #[must_use]
    pub const fn is_overrunning(&self) -> bool {
        self.overruns >= OVERRUNS
    }

    pub(super) fn note_duration<E: Expression>(&mut self, success: &Run<E>, duration: Duration) {
        self.durations.push(millis(duration));
        self.durations.drain(..self.durations.len().saturating_sub(DURATIONS));

        if success.kind == Kind::Scheduled {
            let next = success.when.next_after(success.scheduled);
            let is_long = next.is_some_and(|next| success.scheduled.plus(duration) > next);
            self.overruns = if is_long { OVERRUNS.min(self.overruns + 1) } else { 0 };
        }
    }

    pub(super) fn note_failure<E>(&mut self, now: PlannedInstant, run: &Run<E>) {
        self.last_failure = Some(now);
        self.failures = self.failures.saturating_add(1);
        if run.kind == Kind::Scheduled {
            self.note_loss(run.scheduled);
        }
    }

    pub(super) fn note_loss(&mut self, time: PlannedInstant) {
        self.failing_since = Some(self.failing_since.map_or(time, |since| since.min(time)));
    }

    pub(super) const fn release_hold(&mut self) {
        self.held_since = None;
        self.held_next = None;
    }

    /// An operator has decided that the times up to this one are not to run.
    pub(super) fn excuse_until(&mut self, time: PlannedInstant) {
        self.served = self.served.max(time);
        self.late = None;
    }

    /// Twice as long as the longest recent success.
    #[must_use]
    pub fn usual_duration(&self) -> Duration {
        Duration::from_millis(self.durations.iter().copied().max().unwrap_or(0)).saturating_mul(2)
    }
}

/// A trouble that only the passing of time causes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Problem {
    /// [`AlertKind::Overdue`] or [`AlertKind::Hung`].
    pub kind: AlertKind,
    /// The time of the run.
    pub scheduled: PlannedInstant,
}

/// The oldest scheduled run that should start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lateness {
    /// Its scheduled time.
    pub scheduled: PlannedInstant,
    /// From when it is late. That may be in the future.
    pub since: PlannedInstant,
    /// How late it may be before the job is overdue.
    pub allowed: Duration,
}

/// What views and alerts read. `ended` is the highest token whose term is over.
impl<E: Expression> Job<E> {
    /// Whether the job hangs or is overdue. A pause is not considered.
    #[must_use]
    pub fn problem(&self, now: PlannedInstant, ended: Option<FencingToken>) -> Option<Problem> {
        if let Some(run) = self.live_attempt(ended) {
            return (now >= self.hangs_at(run))
                .then_some(Problem { kind: AlertKind::Hung, scheduled: run.scheduled });
        }

        let Lateness { scheduled, since, allowed } = self.lateness(now, ended)?;
        (now.saturating_since(since) > allowed).then_some(Problem { kind: AlertKind::Overdue, scheduled })
    }

    /// From when an attempt hangs: a minute after its time limit, if it has one. Otherwise it must be twice
    /// as long as usual, and either block two scheduled times or last an hour.
    #[must_use]
    pub fn hangs_at(&self, run: &Run<E>) -> PlannedInstant {
        if let Some(limit) = self.plan.options.timeout {
            return run.started.plus(limit).plus(GRACE);
        }

        let usual = self.health.usual_duration();
        let second_blocked = self.plan.next_after(self.plan.next_after(run.started));
        let has_blocked = second_blocked.max(run.started.plus(usual.max(MIN_HANG)));
        has_blocked.min(run.started.plus(usual.max(USUAL_RUN)).plus(GRACE))
    }

    /// The oldest scheduled run that is due, or was missed since the last success. Manual runs are never
    /// late.
    #[must_use]
    pub fn lateness(&self, now: PlannedInstant, ended: Option<FencingToken>) -> Option<Lateness> {
        let runs =
            || [&self.run, &self.restart].into_iter().flatten().filter(|run| run.kind == Kind::Scheduled);
        let skipped_until = self.skip_until.max(self.paused_until());
        let unentered = Span::between(&self.plan.when, self.cursor.max(skipped_until), now);
        let unentered = self.unmarked(Spans::from_iter(unentered));

        // A delay that has ended in a pause begins again.
        let delayed = self.next_at.zip(self.plan.when.delay());
        let delayed =
            delayed.map(|(end, delay)| if end <= skipped_until { skipped_until.plus(delay) } else { end });

        let times = [self.open.first(), unentered.first(), delayed, self.health.held_since];
        let started = runs().filter(|run| !run.is_moot).map(|run| run.scheduled);
        let due = times.into_iter().flatten().chain(started).min();

        // A clock that was set back must not make a retry late before its scheduled time.
        let retry = runs().find_map(|run| Some((run.scheduled, run.retry?.due.max(run.scheduled))));
        let oldest = due.into_iter().chain(self.first_unserved()).min().map(|time| (time, time));
        let (scheduled, since) = retry.or(oldest)?;

        let first_start = self.since.plus(self.plan.options.initial_delay.unwrap_or_default());
        let since = since.max(self.health.idle_since).max(self.paused_until());
        let since = if scheduled > self.since { since.max(first_start) } else { since };
        // New leaders may postpone a run by one initial delay, however many they are.
        let once = scheduled.plus(self.plan.options.initial_delay.unwrap_or_default());
        let since = self.health.delayed_until.map_or(since, |until| since.max(until.min(once)));
        // No random delay is to come for a time that was missed.
        let since = if due == Some(scheduled) { since.plus(self.spread(scheduled)) } else { since };

        let next_start = due.unwrap_or_else(|| self.plan.next_after(now));
        Some(Lateness {
            scheduled,
            since,
            allowed: self.allowed_delay(next_start.saturating_since(since), ended),
        })
    }

    /// How late a run may be, if none can start before it is `at_least` so late.
    fn allowed_delay(&self, at_least: Duration, ended: Option<FencingToken>) -> Duration {
        let is_moving =
            self.waiting.as_ref().is_some_and(|waiting| waiting.is_moving) && Some(self.token) > ended;
        match self.plan.options.overdue_after {
            Some(allowed) if at_least > allowed => allowed.min(GRACE),
            Some(allowed) => allowed,
            None if is_moving => QUEUE_GRACE,
            None => GRACE,
        }
    }

    /// The longest random delay of the run for this time. It ends before the next scheduled time.
    #[must_use]
    pub fn spread(&self, time: PlannedInstant) -> Duration {
        self.plan.options.spread.min(self.plan.next_after(time).saturating_since(time))
    }
}

/// The alerts that no run causes.
impl<E: Expression> Job<E> {
    pub(super) fn watch(
        &mut self,
        now: PlannedInstant,
        ended: Option<FencingToken>,
        remind_after: Option<Duration>,
    ) {
        if self.is_paused(now) {
            return;
        }

        let problem = self.problem(now, ended);
        let trouble = self.outbox.trouble();
        let is_news = |problem: &Problem| {
            let has_begun_to_hang = problem.kind == AlertKind::Hung && trouble != Some(AlertKind::Hung);
            self.health.failed.is_none() && (self.health.late.is_none() || has_begun_to_hang)
        };

        if let Some(Problem { kind, scheduled }) = problem.filter(is_news) {
            self.health.late = Some(scheduled);
            if trouble != Some(kind) {
                self.outbox.add(now, kind, Some(scheduled), None);
            }
        } else if remind_after.is_some_and(|interval| self.outbox.is_silent_for(now, interval)) {
            self.remind(now, problem, ended);
        }
    }

    pub(super) fn note_behind(&mut self, now: PlannedInstant, ended: Option<FencingToken>, grace: Duration) {
        let grace = if self.first_unserved().is_some() { Duration::ZERO } else { grace };
        let is_behind = |late: &Lateness| {
            let allowed = if late.allowed > GRACE { late.allowed } else { late.allowed.min(grace) };
            now.saturating_since(late.since) > allowed
        };

        if self.health.failed.is_none()
            && self.live_attempt(ended).is_none()
            && let Some(late) = self.lateness(now, ended).filter(is_behind)
        {
            self.report_missed(now, late.scheduled);
        }
    }

    /// The run is still to come, so the job is late and not failing.
    pub(super) fn note_cannot_run(&mut self, now: PlannedInstant, attempt: &Entry) {
        let is_reported = self.health.failed.is_some()
            || (self.health.late.is_some() && self.outbox.trouble() == Some(AlertKind::Failing));

        if !is_reported && attempt.scheduled > self.health.served && !self.is_paused(now) {
            self.health.late.get_or_insert(attempt.scheduled);
            self.outbox.add(now, AlertKind::Failing, Some(attempt.scheduled), Some(attempt.clone()));
        }
    }

    fn remind(&mut self, now: PlannedInstant, problem: Option<Problem>, ended: Option<FencingToken>) {
        match (self.health.failed, problem) {
            // The run in progress may be about to end the failure.
            (Some(_), None) if self.live_attempt(ended).is_some() => {}
            (Some(failed), _) => self.outbox.add(now, AlertKind::Failing, Some(failed), None),
            (None, Some(Problem { kind, scheduled })) => self.outbox.add(now, kind, Some(scheduled), None),
            (None, None) => {}
        }
    }

    /// A job has recovered only when `watch` would find nothing, or the next alert would follow immediately.
    pub(super) fn announce_recovery(&mut self, now: PlannedInstant) {
        let has_recovered = self.outbox.trouble().is_some()
            && !self.health.is_failing()
            && self.health.late.is_none()
            && self.run.is_none()
            && self.restart.is_none()
            && !self.is_paused(now)
            && self.first_unserved().is_none()
            && self.problem(now, Some(self.token)).is_none();

        if has_recovered {
            self.outbox.add(now, AlertKind::Recovered, None, None);
        }
    }
}
