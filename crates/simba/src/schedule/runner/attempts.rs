//! One run: its attempts, their entries in the history, and the report of its outcome.

use std::{future::pending, sync::Arc, time::Duration};

use simba_backend::{PlannedInstant, Roughly};
use simba_core::{
    Instant,
    schedule::{Calendar, Run, RunEnd, RunOutcome, Span},
};

use super::{
    EndedRun, Lead, Over,
    admission::{Admission, Purpose, Turn},
    supervisor::Supervisor,
};
use crate::{
    driver::{
        Event, Shared,
        counters::{Outcome, Timer},
    },
    election::{AttemptLink, Interrupt, Leftovers, Scope},
    runtime::wait::lock,
    schedule::{
        alerts::are_lost_days,
        job_status::{Facts, MIN_HANG, between, later},
        operator::cancel,
        outcome::{self, StopReason},
        plan::restarts,
        queue::QueueStage,
        stored::journal::{Change, Journal, OpenRun},
        tick::Tick,
        work::OnOutcome,
    },
};

const NEXT_RUN_FIRST: &str = "the next scheduled run comes first";

/// Its drop records that the report of a hung run also stands for the times that it has blocked since.
struct ReportedHang<'a> {
    journal: &'a Arc<Journal>,
    shared: &'a Shared,
    first_blocked: PlannedInstant,
}

impl Drop for ReportedHang<'_> {
    fn drop(&mut self) {
        self.journal.change(Change::Blocks(self.first_blocked, self.shared.clock.wall()));
    }
}

/// What follows a failed attempt.
enum Retry<'a> {
    Start(Turn<'a>),
    /// With the reason.
    Skip(&'static str),
    /// With the note for the history.
    Cancelled(String),
}

/// Notes the next scheduled time for a handover when a run ends, also if it is dropped with its term.
struct NextTimeGuard<'a>(&'a Lead<'a>);

impl Drop for NextTimeGuard<'_> {
    fn drop(&mut self) {
        let Self(lead) = self;
        lead.next_run.set_after_run(lead.plan.when.next_after(lead.now()));
    }
}

impl Lead<'_> {
    /// The entry of a scheduled run that has not started yet.
    pub(super) fn new_run(&self, planned: PlannedInstant) -> Run {
        let mut run = Run::new(planned, self.term.token(), RunOutcome::Running);
        run.node = Some(self.shared.node.clone());
        run
    }

    /// Records that a run starts now.
    async fn start(&self, mut run: Run, is_restart: bool) -> Result<OpenRun<'_>, Over> {
        // The reply may have been the first one after a while.
        self.wait_for_overdue_renewal().await?;
        run.started = Some(self.now());
        let entry = self.journal.start(run);

        if is_restart && self.options.max_restarts.is_some() {
            // The run may kill this host, so it is counted first.
            if let Err(error) = self.journal.saved().await {
                self.held_up(format!(
                    "cannot count this restart toward the limit; restarting anyway: {error}"
                ));
            }
            self.wait_for_overdue_renewal().await?;
        }
        Ok(entry)
    }

    /// Runs the work until it succeeds, or no retry may follow. Every run starts here.
    pub(super) async fn run<'a>(&'a self, admission: Admission<'a>, run: Run) -> Result<EndedRun<'a>, Over> {
        let mut entry = self.start(run, admission.is_restart).await?;
        let missed = admission.missed;
        let is_restart = admission.is_restart;
        let (mut turn, guard) = admission.into_parts();
        // It is dropped before `guard`, for which the handover waits.
        let _next_time = NextTimeGuard(self);

        let timer =
            Timer::begin(&self.context.runs.counters.times, &self.shared.clock, self.shared.clock.now());
        let first_attempt = entry.run.clone();
        let missed = missed + turn.collapsed;

        let next_time = self.plan.when.next_after(first_attempt.scheduled);
        let mut overtime_since = None;
        let mut retry = 0;
        let mut leftovers = Leftovers::default();
        let (end, returned_at, time_limit, lacks_time) = loop {
            let tick = self.tick(&first_attempt, &turn, missed, retry);
            let time_limit = tick.time_limit;
            let (end, scope) = self.attempt(&mut entry, &first_attempt, tick).await;
            let returned_at = self.now();
            // Other jobs may run during the delay.
            drop(turn);

            let waits_since = self.shared.clock.now();
            let next_turn = self.wait_for_retry(&mut entry.run, &first_attempt, retry, is_restart).await?;
            if next_time.is_some_and(|next| next <= self.now()) {
                overtime_since.get_or_insert(waits_since);
            }

            match next_turn {
                Some(next_turn) => turn = next_turn,
                None => break (end, returned_at, time_limit, scope.lacks_time()),
            }
            retry += 1;

            leftovers.add(scope);
            let count = leftovers.count();
            if count > 0 {
                let name = self.term.name().clone();
                self.publish(Event::SubtasksOutlivedWork { name, token: self.term.token(), count });
            }

            // The history tells the attempts of a term apart by their starts.
            let earliest = entry.run.started.and_then(|started| later(started, Duration::from_millis(1)));
            let mut next = first_attempt.clone();
            next.started = earliest.max(Some(self.now()));
            next.attempt = retry.saturating_add(1);

            // The new entry opens before the old one closes, so that a crash always leaves a run in progress.
            entry.run.retried = true;
            entry = self.journal.start(next);
        };

        let overtime =
            overtime_since.map_or(Duration::ZERO, |since| self.shared.clock.now().saturating_since(since));
        self.conclude_run(&mut entry.run, retry, time_limit);
        let run = entry.run.clone();
        drop(entry);

        let mut failures = None;
        if matches!(run.outcome, RunOutcome::Interrupted | RunOutcome::Cancelled) {
            timer.end(Outcome::Interrupted);
        } else {
            timer.end(if run.has_failed() { Outcome::Failed } else { Outcome::Succeeded });
            failures = lock(&self.context.failure_streak).ran(run.token, run.has_failed());
        }

        let is_over = run.outcome != RunOutcome::Interrupted;
        if is_over {
            self.report(&run);
        }
        Ok(EndedRun { _guard: guard, is_over, lacks_time, end, returned_at, overtime, failures })
    }

    /// Leaves a run that has failed during a stop to the next leader, if that would restart it.
    fn conclude_run(&self, run: &mut Run, retry: u32, time_limit: Option<Instant>) {
        if run.manual || self.plan.extras.keeps_failures || !restarts(self.options, &self.plan.when) {
            return;
        }

        // Without a retry left, a run has failed at its time limit, however late the work returns.
        let now = self.shared.clock.now();
        let ended_at = match time_limit {
            Some(limit) if retry == self.plan.retries().limit => limit.min(now),
            _ => now,
        };

        let outcome = outcome::of_restartable_run(run.outcome, ended_at, self.context.runs.stopped_at());
        if outcome != run.outcome {
            run.outcome = outcome;
            self.add_note(
                run,
                "counts as interrupted, because it failed while its node was stopping".to_owned(),
            );
        }
    }

    fn tick(&self, run: &Run, turn: &Turn<'_>, missed: u32, retry: u32) -> Tick {
        let mut tick = Tick::new(self.term.clone(), run.scheduled);
        tick.missed = missed;
        tick.manual = run.manual;
        tick.retry = retry;
        tick.runs = Arc::downgrade(&self.context.runs);
        tick.time_limit = self.options.timeout.map(|limit| self.shared.clock.now().saturating_add(limit));
        tick.lock = turn.lock().map(|lock| lock.term().clone());
        tick.held_lock = turn.lock().map(Arc::downgrade).unwrap_or_default();

        if let Some(note) = turn.note() {
            tick.add_note(&note);
        }
        tick
    }

    /// Returns how the attempt ended, and its scope.
    async fn attempt(
        &self,
        entry: &mut OpenRun<'_>,
        first_attempt: &Run,
        mut tick: Tick,
    ) -> (RunEnd, Arc<Scope>) {
        let name = self.term.name().clone();
        let token = self.term.token();
        let planned = entry.run.scheduled;
        self.publish(Event::RunStarted { name: name.clone(), token, planned, missed: tick.missed });

        let (scope, _over) = tick.observe(self.context.interrupt);
        let supervisor = Supervisor {
            context: Arc::clone(self.context),
            tick: tick.unobserved(),
            link: scope.attempt.clone(),
            place: self.plan.member.place(),
            first_attempt: first_attempt.clone(),
        };
        tick.attach(self.journal, &entry.run);
        let supervision = supervisor.start();

        let work = async {
            let result = AttemptLink::within(scope.attempt.clone(), self.work(&tick)).await;
            scope.returned.cancel();
            tick.subtasks_ended().await;
            result
        };
        let result = self.progress.run(self.term, self.reporting_hang(&entry.run, work)).await;
        drop(supervision);

        // An attempt that fails is reported anyway.
        let count = scope.left_behind();
        if count > 0 && result.is_ok() {
            let note = format!(
                "returned before {count} of its subtasks had finished, so they were dropped; await or abort each handle"
            );
            self.notice(Some(planned), &note);
            tick.add_note(&note);
        }

        let (end, error) = tick.conclude(&mut entry.run, result, self.options.timeout);
        entry.stop_clock();

        let prefix = if entry.run.outcome == RunOutcome::Interrupted { "interrupted: " } else { "" };
        let error = error.map(|why| format!("{prefix}{why}").into());
        self.publish(Event::RunFinished { name, token, planned, error });
        (end, scope)
    }

    /// Calls the user's work, and drops it if it must stop and may be dropped.
    async fn work(&self, tick: &Tick) -> Result<(), String> {
        // The lock may have been lost during the claim.
        if tick.lock().is_some_and(|lock| !lock.unobserved().is_valid()) {
            return Err(StopReason::LockLost.error().to_owned());
        }

        if !self.plan.extras.reports_begin {
            tick.begin();
        }

        let may_drop = self.context.interrupt != Interrupt::Cooperative;
        tokio::select! {
            biased;
            reason = tick.stopped(), if may_drop => Err(reason.error().to_owned()),
            result = self.plan.work.run(tick.clone()) => result,
        }
    }

    async fn reporting_hang<T>(&self, run: &Run, work: impl Future<Output = T>) -> T {
        let report_hang = async {
            // The work notices the end of the term by itself.
            drop(self.report_hang(run).await);
            pending().await
        };
        tokio::select! {
            biased;
            result = work => result,
            never = report_hang, if self.has_listener() => never,
        }
    }

    /// Waits until a run hangs, and reports the scheduled times that it blocks. It may never return to let
    /// the schedule find them missed.
    async fn report_hang(&self, run: &Run) -> Result<(), Over> {
        let when = &self.plan.when;
        let started = run.started.unwrap_or(run.scheduled);
        let Some(first_blocked) = when.next_after(started) else { return Ok(()) };
        self.sleep(MIN_HANG).await?;

        let report_at = self.hangs_at(run).max(first_blocked);
        while self.now() < report_at {
            self.sleep(self.time_until(report_at)).await?;
        }
        while self.active_pause().await?.is_some() {
            self.sleep(self.shared.timing.lease()).await?;
        }

        let lasted = Roughly(between(started, self.now()));
        let why = format!("blocked by an earlier run that is still in progress after {lasted}");
        self.notice(Some(first_blocked), &why);
        self.journal.change(Change::Blocks(first_blocked, self.now()));

        let times = Span::of(when, first_blocked, self.now()).unwrap_or(Span::single(first_blocked));
        let mut blocked = Run::skipped(times, run.token, RunOutcome::Missed);
        blocked.node.clone_from(&run.node);
        blocked.error = Some(why);
        self.report(&blocked);

        let _hang = ReportedHang { journal: self.journal, shared: self.shared, first_blocked };
        pending().await
    }

    fn hangs_at(&self, run: &Run) -> PlannedInstant {
        let when = Some(&self.plan.when);
        let history = &self.journal.history();
        Facts { when, history, last_claim: None, pause: None, led_for: None }.hangs_at(run, self.now())
    }

    /// Returns the turn of a retry that starts now, after `done` earlier ones.
    async fn wait_for_retry(
        &self,
        run: &mut Run,
        first_attempt: &Run,
        done: u32,
        is_restart: bool,
    ) -> Result<Option<Turn<'_>>, Over> {
        let outcome = run.outcome;
        if !matches!(outcome, RunOutcome::Failed | RunOutcome::TimedOut) || done == self.plan.retries().limit
        {
            return Ok(None);
        }

        // The run stays in progress, so it counts as interrupted if the term ends now.
        run.outcome = RunOutcome::Running;
        let retry = tokio::select! {
            biased;
            () = self.plan.ending.cancelled() => Retry::Skip("the job was changed or stopped on this node"),
            retry = Box::pin(self.prepare_retry(run, first_attempt, done, is_restart)) => retry?,
            note = cancel::requested(self.shared, self.journal, first_attempt) => Retry::Cancelled(note),
        };
        run.outcome = outcome;

        let note = match retry {
            Retry::Start(turn) => return Ok(Some(turn)),
            Retry::Skip(why) => format!("not retried, because {why}"),
            Retry::Cancelled(note) => {
                run.outcome = RunOutcome::Cancelled;
                note
            }
        };
        self.add_note(run, note);
        Ok(None)
    }

    /// Logs a note, and adds it to the run's entry.
    fn add_note(&self, run: &mut Run, note: String) {
        self.notice(Some(run.scheduled), &note);
        run.note = Some(match &run.note {
            Some(earlier) => format!("{earlier}; {note}"),
            None => note,
        });
    }

    /// Waits for the delay and the turn of a retry.
    async fn prepare_retry(
        &self,
        run: &Run,
        first_attempt: &Run,
        done: u32,
        is_restart: bool,
    ) -> Result<Retry<'_>, Over> {
        let retries = self.plan.retries();
        let when = &self.plan.when;
        let started = first_attempt.started.unwrap_or(run.scheduled);
        let lasted = run.duration.unwrap_or_default();

        // A manual run may be for a time long ago.
        let (due, late_deadline) = if run.manual {
            (started, None)
        } else {
            (run.scheduled, self.options.missed.retry_deadline(when, run.scheduled, started, lasted))
        };
        let allows = |start| retries.allows(when, due, done, start) || Some(start) < late_deadline;
        if !later(self.now(), retries.delay).is_some_and(allows) {
            return Ok(Retry::Skip(NEXT_RUN_FIRST));
        }

        let what = format!("retry {} of {} in {}", done + 1, retries.limit, Roughly(retries.delay));
        self.notice(Some(run.scheduled), &what);
        self.record(run.clone());
        self.plan.member.set(QueueStage::AwaitsRetry, due);
        self.context.runs.retry_planned(self.shared.clock.now().saturating_add(retries.delay));
        self.sleep(retries.delay).await?;

        let next_run = when.next_after(due).max(late_deadline);
        let until_next_run = next_run.map(|next| between(self.now(), next)).unwrap_or_default();
        let turn = tokio::select! {
            biased;
            turn = self.wait_for_turn(due, Purpose::Retry { is_manual: run.manual }) => turn?,
            slept = self.sleep(until_next_run), if next_run.is_some() => {
                return slept.map(|()| Retry::Skip(NEXT_RUN_FIRST));
            }
        };

        // Short attempts and delays end before their first poll.
        if let Some(note) = self.cancellation(first_attempt).await? {
            return Ok(Retry::Cancelled(note));
        }
        if is_restart && self.has_succeeded_meanwhile(run.scheduled).await? {
            return Ok(Retry::Skip("that run has succeeded already"));
        }
        let is_paused = self.active_pause().await?.is_some() && !run.manual;
        if self.is_needless_repair(run).await? {
            return Ok(Retry::Skip("that run has succeeded meanwhile"));
        }
        self.wait_for_overdue_renewal().await?;

        Ok(match turn {
            _ if is_paused => Retry::Skip("the job is paused"),
            _ if !allows(self.now()) => Retry::Skip(NEXT_RUN_FIRST),
            Some(turn) => Retry::Start(turn),
            None => Retry::Skip("a pause cancelled the wait for its turn"),
        })
    }

    pub(super) fn record(&self, run: Run) {
        self.journal.change(Change::Run(run));
    }

    pub(super) fn record_missed(&self, times: Option<Span>) {
        if let Some(times) = times {
            self.record_skipped(self.missed_entry(times));
        }
    }

    fn missed_entry(&self, times: Span) -> Run {
        let mut run = Run::skipped(times, self.term.token(), RunOutcome::Missed);
        run.lost_days = are_lost_days(&run, &self.plan.when, self.options, self.began_at);
        run
    }

    /// Writes lost days before a claim passes over them, since no later leader could find them after a crash.
    /// Other missed times are not worth delaying a run.
    pub(super) async fn save_lost_days(&self, missed: Option<Span>) {
        if let Some(entry) = missed.map(|times| self.missed_entry(times))
            && entry.lost_days
        {
            self.record_skipped(entry);
        }

        // The takeover may have found some too.
        if self.journal.has_unsaved_decision() && self.journal.history().runs.iter().any(|run| run.lost_days)
        {
            // The journal reports a failure.
            drop(self.journal.saved().await);
        }
    }

    pub(super) fn record_paused(&self, times: Span, reason: Option<String>) {
        let mut run = Run::skipped(times, self.term.token(), RunOutcome::Paused);
        run.error = reason;
        self.record_skipped(run);
    }

    /// Records and reports scheduled times that did not run, unless this leader or an earlier one has done
    /// that.
    fn record_skipped(&self, run: Run) {
        let history = self.journal.history();
        if history.covers_skipped(&run) {
            return;
        }
        self.record(run.clone());

        let first = run.scheduled;
        let is_continued =
            history.runs.iter().any(|known| known.outcome == run.outcome && known.scheduled == first);
        if run.outcome == RunOutcome::Missed && !history.was_blocked(&run) {
            self.report(&run);
        } else if run.outcome == RunOutcome::Paused && !is_continued {
            self.notice(Some(first), "skipped by a pause, as are all later runs until the pause ends");
        }
    }

    fn listeners(&self) -> impl Iterator<Item = &OnOutcome> {
        self.plan.extras.on_outcome.iter().chain(self.context.for_alerts.get())
    }

    pub(super) fn has_listener(&self) -> bool {
        self.listeners().next().is_some()
    }

    /// Passes a final outcome to the user's callback, and to the alerts.
    pub(super) fn report(&self, run: &Run) {
        if !self.has_listener() {
            return;
        }

        let mut run = run.clone();
        if !run.manual {
            // Only the history knows the attempts of earlier terms.
            run.attempt = run.attempt.max(self.journal.history().attempts(run.scheduled));
        }

        for error in self.listeners().filter_map(|listener| listener.call(&run).err()) {
            self.publish(Event::ListenerPanicked { name: self.term.name().clone(), error: error.into() });
        }
    }
}
