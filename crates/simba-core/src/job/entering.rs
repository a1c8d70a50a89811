//! Moves the cursor, and decides whether each time that it passes is open or owed.

use core::{
    mem::{replace, take},
    time::Duration,
};

use simba_backend::PlannedInstant;

use super::{
    AlertKind, Debt, Job, Kind, Reason, Span, Spans, Term,
    time::{ALWAYS, HOUR, NEVER, Shift},
};
use crate::schedule::{Expression, Missed, TOLERATED_SKEW, counterpart, is_at_most_daily};

impl<E: Expression> Job<E> {
    /// Enters the times up to `now`. Those after `awake_since` have arrived under a leader that could run
    /// them.
    pub(super) fn enter(&mut self, now: PlannedInstant, awake_since: PlannedInstant) {
        let arrived = self.advance(now);
        self.admit(now, arrived, awake_since);
    }

    /// The same for the times that a leader has spent on a run, which `ended` then.
    pub(super) fn enter_after_run(&mut self, now: PlannedInstant, ended: PlannedInstant) {
        let mut arrived = self.advance_to(now, ended.min(now));

        // An edit or a handover may have entered some during the run, when they were younger.
        if let Some(run) = self.run.as_ref().filter(|run| run.kind == Kind::Scheduled) {
            arrived.add(self.open.take(run.started.just_after()..=NEVER));
        }
        self.admit(now, arrived, ALWAYS);
    }

    /// The same for a new leader.
    pub(super) fn enter_at_takeover(&mut self, now: PlannedInstant, awake_since: PlannedInstant) {
        let mut arrived = self.advance(now);

        // After a crash, the policy also decides about the runs that were waiting.
        if self.handed_over.is_none() && !self.plan.is_after_job() {
            arrived.add(take(&mut self.open));
        }

        // The success of the run that catches up would hide that whole days lack theirs.
        if let Some(first_missed) = self.admit(now, arrived, awake_since)
            && now.saturating_since(first_missed)
                > HOUR.max(self.plan.options.overdue_after.unwrap_or_default())
            && !self.plan.options.latest_only
            && is_at_most_daily(&self.plan.when, first_missed)
        {
            self.report_missed(now, first_missed);
        }
    }

    /// Owes whatever could have started `until` the store lost its writes, because it may have run.
    pub(super) fn enter_uncertain(&mut self, now: PlannedInstant, until: PlannedInstant) {
        if let Some(run) = self.run.as_mut().filter(|run| run.retry.is_some_and(|retry| retry.due <= until)) {
            run.is_uncertain = true;
            self.drop_retry(now, "the store has lost writes, so that retry may have run");
        }
        if self.plan.is_after_job() {
            return;
        }

        let mut doubtful = self.advance_to(now, until.min(now));
        doubtful.add(self.open.take_until(until));
        let doubtful = self.unmarked(doubtful);

        if let Some(first) = doubtful.first() {
            self.skip(doubtful, Debt { is_uncertain: true, ..Reason::Missed.into() });
            self.report_missed(now, first);
        }
    }

    pub(super) fn report_missed(&mut self, now: PlannedInstant, time: PlannedInstant) {
        if self.health.late.is_none() {
            self.health.late = Some(time);
            self.outbox.add(now, AlertKind::Overdue, Some(time), None);
        }
    }

    pub(super) fn advance(&mut self, now: PlannedInstant) -> Spans<E> {
        self.advance_to(now, now)
    }

    /// Moves the cursor over the times `until` this one. It owes those that a pause skips, and returns the
    /// others.
    fn advance_to(&mut self, now: PlannedInstant, until: PlannedInstant) -> Spans<E> {
        // A clock that was ahead must prolong neither a pause, nor a delay, nor the time until an alert.
        let skipped_until = now.min(self.skip_until.max(self.paused_until()));
        self.skip_until = if until < skipped_until { skipped_until } else { ALWAYS };
        self.health.idle_since = self.health.idle_since.min(now);
        self.check_retry(now, skipped_until);

        let (mut arrived, skipped_until) = match self.plan.when.delay() {
            Some(delay) => {
                let ended = self.end_delay(now, delay);
                let is_skipped = ended.is_some_and(|(due, _)| due <= skipped_until);
                let time = ended.map(|(_, time)| Span::single(time, &self.plan.when));
                (Spans::from_iter(time), if is_skipped { NEVER } else { ALWAYS })
            }
            None => {
                self.rewind(now);
                (Spans::from_iter(Span::between(&self.plan.when, self.cursor, until)), skipped_until)
            }
        };

        if let Some(last) = arrived.last() {
            self.cursor = last;
            self.health.held_since = None;
            self.set_anchor(last);
        }
        self.skip(arrived.take_until(skipped_until), Reason::Paused);
        arrived
    }

    /// A pause fails a scheduled run whose retry becomes due in it, even if no leader has seen that pause.
    fn check_retry(&mut self, now: PlannedInstant, skipped_until: PlannedInstant) {
        let Some(run) = &mut self.run else { return };
        let Some(retry) = &mut run.retry else { return };

        retry.due = retry.due.min(now.plus(self.plan.options.retry_delay));
        if run.kind == Kind::Scheduled && retry.due <= skipped_until {
            self.drop_retry(now, "the job is paused");
        }
    }

    /// If the delay of an `after` job is over, returns its end and the time of its run.
    fn end_delay(
        &mut self,
        now: PlannedInstant,
        delay: Duration,
    ) -> Option<(PlannedInstant, PlannedInstant)> {
        let longest = delay.max(self.plan.options.initial_delay.unwrap_or_default());
        self.next_at = self.next_at.min(Some(now.plus(longest)));

        let due = self.next_at.take_if(|due| *due <= now)?;
        Some((due, due.max(self.cursor.just_after())))
    }

    /// Begins the delay of an `after` job that has nothing to do.
    pub(super) fn begin_delay(&mut self, now: PlannedInstant) {
        if self.next_at.is_none() && self.open.is_empty() && !self.is_busy() {
            self.next_at = self.plan.when.delay().map(|delay| now.plus(delay));
        }
    }

    /// Takes back the times that a fast clock has only passed over. Those up to the floor stay entered.
    fn rewind(&mut self, now: PlannedInstant) {
        if self.cursor <= now.plus(TOLERATED_SKEW) {
            self.health.held_next = None;
            return;
        }

        self.cursor = now.max(self.floor);
        self.open.take(self.cursor.just_after()..=NEVER);
        self.owed.take(self.cursor.just_after()..=NEVER);
        self.anchor.take_if(|anchor| anchor.last > self.cursor);
        self.superseded = self.superseded.min(self.cursor);
        self.health.served = self.health.served.min(self.cursor);

        // Until that time has passed, a corrected clock would lose no run.
        let next = Some(self.plan.next_after(now)).filter(|next| *next < self.floor);
        self.health.held_next = self.health.held_next.into_iter().chain(next).min();
        self.health.held_since = self.health.held_since.or(self.health.held_next.filter(|next| *next <= now));
    }

    fn set_anchor(&mut self, time: PlannedInstant) {
        if self.anchor.as_ref().is_none_or(|anchor| anchor.last < time) {
            self.anchor = Some(Span::single(time, &self.plan.when));
        }
    }

    /// Leaves the times up to `awake_since` to the policy, and lets the others wait. Returns the first time
    /// that the policy has given up.
    fn admit(
        &mut self,
        now: PlannedInstant,
        mut arrived: Spans<E>,
        awake_since: PlannedInstant,
    ) -> Option<PlannedInstant> {
        if arrived.is_empty() {
            return None;
        }

        // A retry that gives way to the next time does not block it.
        let gives_way =
            self.run.as_ref().and_then(|run| run.retry).is_some_and(|retry| retry.deadline <= now);
        let (unattended_until, reason) = match () {
            () if self.plan.is_after_job() => (ALWAYS, Reason::Missed),
            () if self.is_busy() && !gives_way => (NEVER, Reason::Blocked),
            () => (awake_since, Reason::Missed),
        };
        let mut late = arrived.take_until(unattended_until);
        let mut missed = late.keep_newest(self.plan.catches_up());
        if let Missed::YoungerThan(age) = self.plan.options.missed {
            missed.add(late.take_until(now.minus(age).minus(self.plan.options.spread).just_before()));
        }

        self.enqueue(late.into_iter().chain(arrived));
        let missed = self.unmarked(missed);
        let first_missed = missed.first();
        self.skip(missed, reason);
        first_missed
    }

    /// A marked time keeps its place while the newest are chosen, as if it had run.
    fn enqueue(&mut self, times: impl IntoIterator<Item = Span<E>>) {
        let mut queue = take(&mut self.open);
        queue.add(times);

        let spared = queue.take_until(self.moved_until);
        let displaced = queue.keep_newest(self.plan.catches_up().max(1));
        queue.add(spared);
        self.open = self.unmarked(queue);
        self.skip(displaced, Reason::Displaced);
    }

    /// Installs a new expression. Its future times always run.
    pub(super) fn edit(&mut self, now: PlannedInstant, term: &Term<E>) {
        let former = replace(&mut self.plan.when, term.plan.when.clone());
        let moved_time = self.moved_time(now, &former, term.defined_since);
        self.since = now;
        self.cursor = self.cursor.max(now);
        self.health.release_hold();

        // A new delay counts from the same end of a run.
        let delays = former.delay().zip(self.plan.when.delay());
        self.next_at = self.next_at.zip(delays).map(|(due, (old, new))| due.minus(old).plus(new).max(now));

        if let Some(time) = moved_time {
            let time = Span::single(time, &self.plan.when);
            self.set_anchor(time.first);
            if self.is_paused(now) {
                self.skip(Spans::from_iter([time]), Reason::Paused);
            } else {
                self.enqueue([time]);
            }
        }

        let next_run = self.plan.next_after(now);
        if let Some(run) = &mut self.run {
            run.deadline = run.deadline.min(next_run);
            if let Some(retry) = &mut run.retry {
                retry.deadline = retry.deadline.min(next_run);
            }
        }
    }

    /// The latest past time of the new expression, if it takes the place of a run that was still to come.
    /// That must hold under the expression of the last entered time as well, or two edits in a row would
    /// repeat a period.
    fn moved_time(
        &self,
        now: PlannedInstant,
        former: &E,
        defined_at: PlannedInstant,
    ) -> Option<PlannedInstant> {
        // A new job may have replaced a crontab that has run this period, unless a node had it in time.
        let last_entered = self.anchor.as_ref().map_or(defined_at.max(self.since), |anchor| anchor.last);
        let past = self.plan.when.last_until(now).filter(|past| *past > self.floor.max(last_entered))?;

        let was_to_come = |under: &E, entered| counterpart(past, &self.plan.when, under) > Some(entered);
        let is_new_period = self.anchor.as_ref().is_none_or(|anchor| was_to_come(&anchor.when, anchor.last));
        (was_to_come(former, self.cursor.max(now)) && is_new_period).then_some(past)
    }
}
