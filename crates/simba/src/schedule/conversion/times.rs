//! The cursor, and what is open, owed and settled.

use std::{ops::RangeInclusive, time::Duration};

use simba_backend::PlannedInstant;
use simba_core::{
    job::{Debt, Job, Kind, MAX_MARKS, Reason, Span},
    schedule::{Calendar, History, OwedTime, Run, RunOutcome, has_time},
};
use simba_parse::When;

use super::Old;
use crate::schedule::job_status::{end, later};

impl Old<'_> {
    /// Call this after `fill_runs`.
    pub(super) fn fill_times(&self, job: &mut Job<When>) {
        // Under `latest_only` the old list leaves out what the new record only hides.
        let with_latest_only = |latest_only| {
            let mut history: History = self.history.clone();
            history.plan.iter_mut().for_each(|plan| plan.latest_only = latest_only);
            history
        };
        let list = self.account.owed_list(&with_latest_only(false), &self.expressions[1..], true, self.now);
        let hiding = with_latest_only(true);
        let manual = hiding.superseded_by_manual_run(self.now);
        job.cut = list.cut_until;
        job.replaced = self.history.replaced;
        job.superseded =
            hiding.superseded_before().max(job.cut.filter(|cut| Some(*cut) <= manual)).unwrap_or_default();

        let mut times = Vec::from_iter(list.times.iter().map(|time| (time, false)));
        times.extend(list.cleared.iter().map(|time| (time, true)));
        times.sort_by_key(|(time, _)| time.scheduled);

        // An earlier attempt may have done the work.
        for run in job.run.iter_mut().chain(&mut job.restart) {
            run.is_uncertain |=
                list.times.iter().any(|time| time.scheduled == run.scheduled && time.is_uncertain);
        }

        let runs = job.run.iter().chain(&job.restart).filter(|run| run.kind == Kind::Scheduled);
        let started = Vec::from_iter(runs.map(|run| run.scheduled));
        times.retain(|(time, _)| !started.contains(&time.scheduled));

        // A backfill leaves a time due that no leader has entered.
        let is_due = |time: &OwedTime| {
            time.outcome.is_none() || (time.is_manual && !time.needs_repair && time.scheduled > self.cursor())
        };
        let (due, owed): (Vec<_>, Vec<_>) = times.into_iter().partition(|(time, _)| is_due(time));
        let debts = owed.iter().map(|(time, is_cleared)| (time.scheduled, self.debt(time, *is_cleared)));
        job.owed.add(self.spans(debts));

        // No leader would enter a time that waits under an earlier expression, or after a delay.
        let due = Vec::from_iter(due.iter().map(|(time, _)| time.scheduled));
        let waiting = due.iter().copied().rfind(|time| !has_time(&job.plan.when, *time));
        job.cursor = self.cursor().max(job.owed.last().max(waiting).unwrap_or_default());
        let open = self.spans(due.into_iter().filter(|time| *time <= job.cursor).map(|time| (time, ())));
        job.open.add(open);

        self.place_marks(job);
        job.next_at = self.end_of_delay().filter(|_| job.open.is_empty() && !job.is_busy());
    }

    fn place_marks(&self, job: &mut Job<When>) {
        let entries = || self.history.runs.iter().filter(|run| !run.manual);
        let last_entered = entries().map(Run::last_time).filter(|time| *time <= job.cursor).max();
        job.anchor = last_entered.map(|time| Span::single(time, self.expression_of(time)));

        let mut marks = self.successes_ahead(job.cursor);
        // The record has room for few of them. It passes the others, and owes what lies between.
        for range in marks.drain(..marks.len().saturating_sub(MAX_MARKS - 1)) {
            let before = PlannedInstant::from_millis(range.start().as_millis() - 1).unwrap_or_default();
            let between = Span::between(&job.plan.when, job.cursor, before);
            job.owed.add(between.map(|span| span.labelled(Reason::Missed.into())));
            job.cursor = *range.end();
        }
        job.marked = marks;

        // No release has taken a claim back.
        let attempts = entries().filter(|run| !run.outcome.is_skipped()).map(|run| run.scheduled);
        let claimed = self.claim.map(|claim| claim.planned);
        let settled = attempts.chain(claimed).chain(self.account.successes()).chain(self.account.forgotten());
        job.floor = settled.filter(|time| *time <= job.cursor).max().unwrap_or_default();
    }

    fn cursor(&self) -> PlannedInstant {
        if self.account.calendar().delay().is_none() {
            return self.account.settled_until().unwrap_or(self.now);
        }

        // A pause does not move it, or the next run would get a later time than the end of its delay.
        let entries = self.history.runs.iter().filter(|run| !run.manual).map(Run::last_time);
        entries.chain(self.history.plan.as_ref().map(|plan| plan.since)).max().unwrap_or(self.now)
    }

    /// The times after the cursor that were repaired or marked, with neighbours joined.
    fn successes_ahead(&self, cursor: PlannedInstant) -> Vec<RangeInclusive<PlannedInstant>> {
        let mut times = Vec::from_iter(self.account.successes().filter(|time| *time > cursor));
        times.sort_unstable();
        times.dedup();

        let neighbours = times.chunk_by(|one, next| self.account.calendar().next_after(*one) == Some(*next));
        neighbours.filter_map(|times| Some(*times.first()?..=*times.last()?)).collect()
    }

    /// Joins times, which are oldest first, under whichever expression has them in a row.
    fn spans<L: Copy + PartialEq>(
        &self,
        times: impl Iterator<Item = (PlannedInstant, L)>,
    ) -> Vec<Span<When, L>> {
        let mut spans: Vec<Span<When, L>> = Vec::new();
        for (time, label) in times {
            let continued = spans.last_mut().filter(|span| span.label == label).and_then(|span| {
                let follows =
                    |when: &&When| has_time(*when, span.last) && when.next_after(span.last) == Some(time);
                let is_free = span.first == span.last;
                let when =
                    self.expressions.iter().filter(|when| is_free || **when == span.when).find(follows)?;
                Some((span, when))
            });

            match continued {
                Some((span, when)) => (span.last, span.when) = (time, when.clone()),
                None => spans.push(Span::single(time, self.expression_of(time)).labelled(label)),
            }
        }
        spans
    }

    /// The expression under which a time was most likely entered. Only a time since the change to `after` is
    /// certainly no period, which a later success may supersede.
    pub(super) fn expression_of(&self, time: PlannedInstant) -> &When {
        let [current, former @ ..] = &self.expressions[..] else { return self.account.calendar() };
        let is_former = self.history.plan.as_ref().is_some_and(|plan| time < plan.since);
        if !is_former && (current.delay().is_some() || has_time(current, time)) {
            return current;
        }

        let calendars = || former.iter().chain([current]).filter(|when| when.delay().is_none());
        calendars().find(|when| has_time(*when, time)).or(calendars().next()).unwrap_or(current)
    }

    /// When the delay of an `after` job ends.
    fn end_of_delay(&self) -> Option<PlannedInstant> {
        let delay: Duration = self.account.calendar().delay()?;
        let last = self.history.runs.iter().find(|run| !run.manual);

        // A leader that has run nothing has recorded the delay that it has begun or inherited.
        let idle_leader =
            self.history.plan.as_ref().filter(|plan| last.is_none_or(|run| run.token < plan.token));
        let last_end = last.and_then(|run| match run.duration {
            _ if run.outcome.is_skipped() => Some(run.last_time()),
            duration => duration.map(|_| end(run)),
        });
        let Some((plan, first_run)) = idle_leader.and_then(|plan| Some((plan, plan.first_run?))) else {
            return later(last_end.unwrap_or(self.now), delay);
        };

        // The run has been due since the delay ended, unless the job was edited or disabled meanwhile.
        let began = if last.is_some() { last_end.unwrap_or(first_run) } else { plan.since };
        let is_undisturbed = Some(began) >= plan.installed.max(Some(plan.since));
        let delay = plan.initial_delay.filter(|_| last.is_none()).unwrap_or(delay);
        Some(later(began, delay).filter(|_| is_undisturbed).map_or(first_run, |due| due.min(first_run)))
    }

    fn debt(&self, time: &OwedTime, is_cleared: bool) -> Debt {
        let reason = match time.outcome {
            Some(RunOutcome::Paused) => Reason::Paused,
            Some(RunOutcome::Failed) => Reason::Failed,
            Some(RunOutcome::TimedOut) => Reason::TimedOut,
            Some(RunOutcome::Abandoned) => Reason::Abandoned,
            Some(RunOutcome::Cancelled) => Reason::Cancelled,
            Some(RunOutcome::Missed) => Reason::Missed,
            // Also an attempt whose end was lost, and a repair in progress, whose end will set the reason.
            _ => Reason::Interrupted,
        };

        // The old list shows only the outcome of a repair.
        let mut entries = self.history.runs.iter().filter(|run| !run.manual && run.covers(time.scheduled));
        let was_missed = time.is_manual && entries.all(|run| run.outcome == RunOutcome::Missed);
        Debt {
            reason,
            is_cleared,
            is_uncertain: time.is_uncertain,
            is_late: reason == Reason::Missed || was_missed,
        }
    }
}
