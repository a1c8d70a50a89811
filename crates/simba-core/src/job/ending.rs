//! What follows an attempt: its run is retried, restarted, owed or settled.

use alloc::format;
use core::ops::RangeInclusive;

use simba_backend::PlannedInstant;

use super::{
    AlertKind, AttemptId, Debt, Ending, Entry, Job, Kind, Outcome, Reason, Report, Retry, Run, Span, Spans,
    time::{ALWAYS, NEVER, Shift},
};
use crate::schedule::{
    Expression, RunOutcome,
    text::{MAX_TEXT, clipped},
};

/// The events of the node that has an attempt.
impl<E: Expression> Job<E> {
    pub(super) fn set_status(&mut self, attempt: AttemptId, note: &str) {
        let is_shown = |run: &&mut Run<E>| run.attempt == attempt && run.retry.is_none() && !run.is_cancelled;
        if let Some(run) = self.run.as_mut().filter(is_shown) {
            run.report.note = Some(clipped(note, MAX_TEXT));
        }
    }

    pub(super) fn complete(&mut self, now: PlannedInstant, attempt: &Run<E>) {
        let Some(run) = self.running(attempt) else {
            return self.succeed_late(now, attempt, &Report::default());
        };

        if !run.is_completed {
            run.is_completed = true;
            run.is_moot = true;
            self.succeed(now, attempt);
        }
    }

    pub(super) fn end(&mut self, now: PlannedInstant, attempt: &Run<E>, ending: &Ending) {
        let Some(run) = self.running(attempt) else {
            if ending.outcome == Outcome::Succeeded {
                self.succeed_late(now, attempt, &ending.report);
            } else if ending.is_uncertain && attempt.kind != Kind::Trigger {
                let owed = self.owed.take(attempt.scheduled..=attempt.scheduled);
                self.owed.add(owed.relabelled(|debt| Debt { is_uncertain: true, ..debt }));
            }
            self.log.add_details(attempt, ending);
            return;
        };

        let cancellation = run.report.note.take().filter(|_| run.is_cancelled);
        run.report = ending.report.clone();
        run.report.error = run.report.error.as_deref().map(|error| clipped(error, MAX_TEXT));
        cancellation.inspect(|note| run.report.add_note(note));
        run.is_uncertain |= ending.is_uncertain;
        self.requests.note_exit_code(ending.exit_code);

        // The times that have passed during a scheduled run are missed, so they are entered before its end.
        self.enter_after_run(now, ending.at);
        if let Some(duration) = ending.report.duration.filter(|_| ending.outcome == Outcome::Succeeded) {
            self.health.note_duration(attempt, duration);
        }
        self.end_attempt(now, ending.outcome, ending.is_uncertain);
        if !matches!(ending.outcome, Outcome::Interrupted | Outcome::Unstarted) {
            self.log.leave_to_its_node(attempt);
        }
    }

    /// The run, if this attempt is still in progress.
    fn running(&mut self, attempt: &Run<E>) -> Option<&mut Run<E>> {
        self.run.as_mut().filter(|run| run.attempt == attempt.attempt && run.retry.is_none())
    }

    /// A success settles its time, even if a later leader has found the attempt interrupted.
    fn succeed_late(&mut self, now: PlannedInstant, attempt: &Run<E>, report: &Report) {
        if attempt.kind == Kind::Trigger || Some(attempt.token) <= self.retired {
            return;
        }

        if !self.settle(now, attempt.scheduled..=attempt.scheduled).is_empty() {
            self.health.last_success = self.health.last_success.max(Some(now));
            self.recover(attempt.scheduled);
            self.log.add(Entry { report: report.clone(), ..Entry::of(attempt, RunOutcome::Succeeded) });
        }
    }
}

/// From the end of an attempt to the end of its run.
impl<E: Expression> Job<E> {
    /// Ends an attempt whose node can no longer report. Only a leader does this, because it runs the hook.
    pub(super) fn interrupt(&mut self, now: PlannedInstant) {
        if self.live_attempt(None).is_some() {
            self.end_attempt(now, Outcome::Interrupted, false);
        }
    }

    fn end_attempt(&mut self, now: PlannedInstant, outcome: Outcome, is_uncertain: bool) {
        let Some(mut run) = self.run.take() else { return };
        let outcome = match outcome {
            _ if run.is_completed => Outcome::Succeeded,
            Outcome::Succeeded => Outcome::Succeeded,
            _ if run.is_cancelled => Outcome::Cancelled,
            outcome => outcome,
        };

        run.retry = self.retry(now, &mut run, outcome).filter(|_| !is_uncertain && !run.is_moot);
        if run.retry.is_some() {
            self.run = Some(run);
        } else {
            self.finish(now, run, outcome);
        }
    }

    /// The retry that follows this outcome.
    fn retry(&self, now: PlannedInstant, run: &mut Run<E>, after: Outcome) -> Option<Retry> {
        let options = &self.plan.options;
        let due = match after {
            Outcome::Failed | Outcome::TimedOut if run.retries < options.retries => {
                now.plus(options.retry_delay)
            }
            // It needs neither a delay nor one of the retries.
            Outcome::Unstarted => return Some(Retry { after, due: now, deadline: run.deadline }),
            _ => return None,
        };

        let lasted = run.report.duration.unwrap_or_default();
        let catch_up = options.missed.retry_deadline(&self.plan.when, run.scheduled, run.began, lasted);
        let deadline = catch_up.filter(|_| run.kind == Kind::Scheduled).unwrap_or(ALWAYS).max(run.deadline);

        if due >= deadline {
            run.report.add_note("not retried, because the next scheduled run comes first");
            return None;
        }
        Some(Retry { after, due, deadline })
    }

    /// Ends a run that waits for its retry, with the outcome of its last attempt.
    pub(super) fn drop_retry(&mut self, now: PlannedInstant, why: &str) {
        if let Some(retry) = self.run.as_ref().and_then(|run| run.retry)
            && let Some(mut run) = self.run.take()
        {
            run.report.add_note(&format!("not retried, because {why}"));
            self.finish(now, run, retry.after);
        }
    }

    /// Ends a run that has left `self.run`, and that no retry follows.
    pub(super) fn finish(&mut self, now: PlannedInstant, mut run: Run<E>, outcome: Outcome) {
        self.log.add_news(Entry::of(&run, outcome.into()));
        self.requests.finish(&run, outcome);
        self.health.idle_since = now;
        if self.first_unserved() != Some(run.scheduled) {
            self.health.late.take_if(|late| *late == run.scheduled);
        }
        run.retry = None;
        run.report.output = None;

        let Some(reason) = Reason::of(outcome) else {
            if !run.is_completed {
                self.succeed(now, &run);
            }
            return;
        };
        if run.is_moot {
            return;
        }
        if reason != Reason::Cancelled {
            self.health.note_failure(now, &run);
        }

        match (run.kind, self.plan.max_restarts()) {
            (Kind::Scheduled, Some(limit)) if reason == Reason::Interrupted => self.restart(now, run, limit),
            (Kind::Scheduled, _) => self.give_up(now, &run, reason),
            _ => self.fail_manually(now, &run, reason),
        }
    }

    fn restart(&mut self, now: PlannedInstant, run: Run<E>, limit: u32) {
        if run.restarts >= limit {
            self.log.add_news(Entry::of_abandoned(&run));
            return self.give_up(now, &run, Reason::Abandoned);
        }

        // A deploy interrupts runs, so the first interruption does not alert.
        if run.restarts > 0 {
            self.fail(now, &run, Reason::Interrupted);
        }
        self.restart = Some(run);
    }

    /// Owes the time of a scheduled run that has no further attempt.
    pub(super) fn give_up(&mut self, now: PlannedInstant, run: &Run<E>, reason: Reason) {
        self.owed.add([run.time().labelled(Debt { is_uncertain: run.is_uncertain, ..reason.into() })]);
        if reason != Reason::Cancelled {
            return self.fail(now, run, reason);
        }

        // A cancellation also stops the catch-up, and what was missed no longer makes the job overdue.
        self.skip_open(Reason::Missed);
        self.health.excuse_until(self.cursor);
    }

    /// A failure alerts once until the job recovers.
    fn fail(&mut self, now: PlannedInstant, run: &Run<E>, reason: Reason) {
        let is_final = !self.owed.within(run.scheduled..=run.scheduled).is_empty();
        if self.health.failed.is_none() || (is_final && self.outbox.understates(run.scheduled)) {
            self.alert_failure(now, run, reason);
        }
        self.health.failed = self.health.failed.max(Some(run.scheduled));
        self.health.late = None;
    }

    /// Manual runs alert separately from scheduled ones, and one for a past time alerts every time.
    fn fail_manually(&mut self, now: PlannedInstant, run: &Run<E>, reason: Reason) {
        if run.kind != Kind::Trigger {
            let owed = self.owed.take(run.scheduled..=run.scheduled);
            let is_uncertain = |old: Debt| old.is_uncertain || run.is_uncertain;
            let debt = |old| Debt { reason, is_cleared: false, is_uncertain: is_uncertain(old), ..old };
            self.owed.add(owed.relabelled(debt));
        }

        if reason != Reason::Cancelled {
            let reminds = |interval| self.outbox.is_silent_for(now, interval);
            let is_reminder = self.plan.options.remind_after.is_some_and(reminds);
            if run.kind != Kind::Trigger || !self.health.has_failed_manually || is_reminder {
                self.alert_failure(now, run, reason);
            }
            self.health.has_failed_manually = true;
        }
    }

    pub(super) fn alert_failure(&mut self, now: PlannedInstant, run: &Run<E>, reason: Reason) {
        self.outbox.add(now, AlertKind::Failing, Some(run.scheduled), Some(Entry::of(run, reason.into())));
    }
}

/// Successes.
impl<E: Expression> Job<E> {
    fn succeed(&mut self, now: PlannedInstant, run: &Run<E>) {
        self.health.last_success = Some(now);

        // An `after` job has no periods to repair. What a former schedule has left stays owed.
        if self.plan.is_after_job() {
            self.owed.0.retain(|span| span.when.delay().is_none() || span.last >= run.scheduled);
        }

        if run.kind == Kind::Trigger {
            // Simba cannot know whether it has done the work of the owed times, so they stay listed.
            let earlier = self.owed.take_until(run.scheduled);
            self.superseded = self.superseded.max(earlier.last().max(self.cut).unwrap_or(ALWAYS));
            self.owed.add(earlier.relabelled(|debt| Debt { is_cleared: true, ..debt }));
            self.recover(self.cursor.max(self.health.late.unwrap_or(ALWAYS)));
        } else {
            self.settle(now, run.scheduled..=run.scheduled);
            self.superseded = self.superseded.max(run.scheduled);
            self.recover(run.scheduled);
        }
    }

    /// Takes a range out of every list, and returns the times in it that lacked a success.
    pub(super) fn settle(&mut self, now: PlannedInstant, range: RangeInclusive<PlannedInstant>) -> Spans<E> {
        let (first, last) = (*range.start(), *range.end());
        let mut settled = self.open.take(range.clone());
        settled.add(self.owed.take(range.clone()).relabelled(|_| ()));
        settled.add(self.restart.take_if(|run| range.contains(&run.scheduled)).map(|run| run.time()));

        let is_needless = |run: &&mut Run<E>| {
            matches!(run.kind, Kind::Scheduled | Kind::Repair)
                && range.contains(&run.scheduled)
                && !run.is_moot
        };
        if let Some(run) = self.run.as_mut().filter(is_needless) {
            run.is_moot = true;
            settled.take(run.scheduled..=run.scheduled);
            settled.add([run.time()]);
            self.drop_retry(now, "that run has succeeded meanwhile, or was marked as done");
        }
        self.floor = self.floor.max(settled.last().unwrap_or(ALWAYS));

        // The delay of an `after` job begins again.
        let due = self.next_at.take_if(|due| *due <= last);
        settled.add(due.map(|due| Span::single(due, &self.plan.when)));

        // Only a leader's clock moves the cursor, so later times are remembered until it gets there. So is a
        // single time on no expression, which an edit may still make due.
        let coming = Span::between(&self.plan.when, self.cursor.max(first.just_before()), last);
        let remembered = coming.as_ref().map(|span| span.first..=span.last);
        settled.add(self.unmarked(Spans::from_iter(coming)));
        self.marked.extend(remembered.or((first == last).then_some(range)));
        settled
    }

    /// A success or a mark for this time ends the troubles up to it.
    pub(super) fn recover(&mut self, time: PlannedInstant) {
        self.health.has_failed_manually = false;
        self.health.served = self.health.served.max(time);
        self.health.failed.take_if(|failed| *failed <= time);

        if self.health.failed.is_none() && self.health.failing_since <= Some(time) {
            self.health.failing_since = None;
            self.health.failures = 0;
        }
        if self.first_unserved().is_none() {
            self.health.late.take_if(|late| *late <= time);
        }
    }

    /// The oldest time that was missed since the last success. A job that waits for ever always has a young
    /// open time, so its lateness counts from here.
    pub(super) fn first_unserved(&self) -> Option<PlannedInstant> {
        let unserved = self.owed.within(self.health.served.just_after()..=NEVER);
        unserved.iter().find(|span| span.label.is_late).map(|span| span.first)
    }
}
