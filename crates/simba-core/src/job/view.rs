//! The public types of a job, as projections of its record. Nothing here changes or decides anything.

use alloc::{collections::BTreeMap, string::ToString, vec::Vec};

use simba_backend::{FencingToken, PlannedInstant};

use super::{
    Debt, Entry, Job, Kind, Log, Run, Span, Spans,
    time::{ALWAYS, NEVER},
};
use crate::schedule::{
    self, Expression, History, LastRun, OwedList, OwedTime, PendingRetry, RecordedPlan, RunEnd, RunKind,
    RunOutcome,
};

/// The most times that a list has of one due span, of one owed span, and of all owed spans.
const DUE_PER_SPAN: usize = 1_000;
const OWED_PER_SPAN: usize = 10_000;
const LISTED: usize = 100_000;

/// `ended` is the highest token whose term is over.
impl<E: Expression> Job<E> {
    /// That token, if the term with the token `leader` lasts, or nobody leads.
    #[must_use]
    pub fn ended(&self, leader: Option<FencingToken>) -> Option<FencingToken> {
        leader.map_or(Some(self.token), |token| FencingToken::new(token.get() - 1))
    }

    /// A copy with what every leader would do `now`, whatever its options: it interrupts the attempt of an
    /// earlier term, and skips the times of a pause. The other times that have arrived are open.
    #[must_use]
    pub fn viewed(&self, now: PlannedInstant, ended: Option<FencingToken>) -> Self {
        let mut job = self.clone();
        let is_interrupted = job.live_attempt(ended).is_none();
        if is_interrupted {
            // The end of that attempt is unknown, so it postpones no alert.
            job.interrupt(now);
            job.health.idle_since = self.health.idle_since;
        }

        // The time of an `after` run is only known once a leader has entered it.
        if !job.plan.is_after_job() {
            let arrived = job.advance(now);
            // Only the leader's clock says that runs are held up.
            job.health.held_since = job.health.held_since.and(self.health.held_since);
            job.open.add(job.unmarked(arrived));
        }
        job
    }

    /// The times that lack a success.
    #[must_use]
    pub fn owed_list(&self) -> OwedList {
        let is_superseded = |cut: &PlannedInstant| self.plan.options.latest_only && *cut <= self.superseded;
        let cut_until = self.cut.filter(|cut| !is_superseded(cut)).max(self.replaced);
        let mut list = OwedList { cut_until, ..OwedList::default() };
        let mut times = BTreeMap::new();

        for (time, debt) in newest(&self.listed(ALWAYS..=NEVER), OWED_PER_SPAN, &mut list.cut_until) {
            times.insert(time, (given_up(time, debt), debt.is_cleared));
        }
        for (time, ()) in newest(&self.open, DUE_PER_SPAN, &mut list.cut_until) {
            times.insert(time, (OwedTime::due(time), false));
        }
        for run in
            self.restart.iter().chain(&self.run).filter(|run| run.kind == Kind::Scheduled && !run.is_moot)
        {
            let outcome = Some(RunOutcome::Interrupted);
            // Only a leader with other options would restart it.
            let needs_repair =
                self.restart.as_ref() == Some(run) && Some(run.restarts) >= self.plan.max_restarts();
            let time = OwedTime {
                outcome,
                needs_repair,
                is_uncertain: run.is_uncertain,
                ..OwedTime::due(run.scheduled)
            };
            times.insert(run.scheduled, (time, false));
        }

        for attempt in
            self.entries().iter().rev().filter(|entry| entry.is_attempt() && entry.kind != Kind::Trigger)
        {
            let Some((time, is_cleared)) = times.get_mut(&attempt.scheduled) else { continue };
            time.started = attempt.started;
            time.is_manual = attempt.kind != Kind::Scheduled;
            if attempt.outcome == RunOutcome::Running {
                (time.is_final, *is_cleared) = (false, false);
            }
            if !time.is_final {
                time.outcome = Some(attempt.outcome);
            }
        }

        for (time, is_cleared) in times.into_values() {
            if is_cleared { list.cleared.push(time) } else { list.times.push(time) }
        }
        list
    }

    /// The log, and the run in progress before it.
    fn entries(&self) -> Vec<Entry> {
        let running = self.run.as_ref().map(|run: &Run<E>| Entry::of(run, RunOutcome::Running));
        running.into_iter().chain(self.log.0.iter().cloned()).collect()
    }

    /// The recent runs, and the summary of the earlier ones.
    #[must_use]
    pub fn history(&self, ended: Option<FencingToken>) -> History {
        let mut log = Log(self.entries());
        log.trim();

        let mut history = History::default();
        history.plan = Some(self.recorded_plan());
        history.runs = log.0.into_iter().map(schedule::Run::from).collect();
        history.last_success = self.health.last_success;
        history.failing_since = self.health.failing_since;
        history.failures = self.health.failures;
        history.set_waiting(self.token, self.waiting.clone().filter(|_| Some(self.token) > ended));
        history.replaced = self.replaced;

        // The record has only hashes of the other nodes' labels.
        if self.switches.is_disabled(&self.leader) {
            history.switch_off(&self.leader, None);
        }
        if let Some(run) = self.run.as_ref().filter(|run| Some(run.token) <= ended)
            && let Some(entry) = history.runs.first_mut()
        {
            entry.pending_retry = run.retry.map(|retry| PendingRetry {
                due: retry.due,
                done: run.retries,
                after: retry.after.into(),
            });
        }
        history
    }

    /// The run in progress, or else the latest attempt. One for a past time counts only if there is no other.
    #[must_use]
    pub fn last_run(&self) -> Option<LastRun> {
        let attempts = self.entries().into_iter().filter(Entry::is_attempt);
        let entry = attempts.min_by_key(|entry| matches!(entry.kind, Kind::Repair | Kind::Backfill))?;
        let second = PlannedInstant::from_millis(entry.scheduled.as_millis() / 1_000 * 1_000)?;
        let end = match entry.outcome {
            RunOutcome::Succeeded => Some(RunEnd::Succeeded),
            RunOutcome::Failed | RunOutcome::TimedOut => {
                Some(RunEnd::Failed { code: entry.report.exit_code })
            }
            _ => None,
        };

        Some(LastRun {
            at: if entry.kind == Kind::Trigger { second } else { entry.scheduled },
            by_hand: entry.kind != Kind::Scheduled,
            is_over: !matches!(entry.outcome, RunOutcome::Running | RunOutcome::Interrupted),
            end,
        })
    }

    fn recorded_plan(&self) -> RecordedPlan {
        let options = &self.plan.options;
        RecordedPlan {
            spread: Some(options.spread).filter(|spread| !spread.is_zero()),
            initial_delay: options.initial_delay,
            timeout: options.timeout,
            max_restarts: options.max_restarts.filter(|limit| *limit < u32::MAX),
            restarts: Some(self.plan.max_restarts().is_some()),
            missed: Some(options.missed.as_text()),
            latest_only: options.latest_only,
            overdue_after: options.overdue_after,
            node: Some(self.leader.clone()),
            definition: options.definition.clone(),
            lock: options.lock.clone(),
            held_up_since: self.health.held_since,
            ..RecordedPlan::new(self.plan.when.to_string(), self.since, self.token)
        }
    }
}

/// As many times as a list may have. `cut` moves to the latest that is left out.
fn newest<E: Expression, L: Copy + PartialEq>(
    spans: &Spans<E, L>,
    per_span: usize,
    cut: &mut Option<PlannedInstant>,
) -> Vec<(PlannedInstant, L)> {
    let mut listed = Vec::new();
    for span in spans.iter().rev() {
        let mut times = Span::times_back(span);
        let room = per_span.min(LISTED - listed.len());

        listed.extend(times.by_ref().take(room).map(|time| (time, span.label)));
        *cut = (*cut).max(times.next());
    }
    listed
}

fn given_up(time: PlannedInstant, debt: Debt) -> OwedTime {
    OwedTime {
        outcome: Some(debt.reason.into()),
        is_final: true,
        needs_repair: true,
        is_uncertain: debt.is_uncertain,
        ..OwedTime::due(time)
    }
}

impl Entry {
    const fn is_attempt(&self) -> bool {
        !self.outcome.is_skipped() && !matches!(self.kind, Kind::Mark)
    }
}

impl From<Entry> for schedule::Run {
    fn from(entry: Entry) -> Self {
        let mut run = Self::new(entry.scheduled, entry.token, entry.outcome);
        if entry.is_attempt() {
            run.attempt = entry.count;
        } else if entry.outcome.is_skipped() || entry.count > 1 {
            let last = entry.until.unwrap_or(entry.scheduled);
            run = run.with_times(schedule::Span { first: entry.scheduled, last, count: entry.count });
        }

        run.kind = entry.kind.into();
        run.by = entry.by;
        run.manual = entry.kind != Kind::Scheduled;
        run.backfill = run.manual && entry.kind != Kind::Trigger;
        run.started = entry.started;
        run.node = entry.node;
        run.retried = entry.is_retried;
        run.uncertain = entry.is_uncertain;
        run.duration = entry.report.duration;
        run.exit_code = entry.report.exit_code;
        run.error = entry.report.error;
        run.note = entry.report.note;
        run.stderr = entry.report.output;
        run
    }
}

impl From<Kind> for RunKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Scheduled => Self::Scheduled,
            Kind::Trigger => Self::Trigger,
            Kind::Repair => Self::Repair,
            Kind::Backfill => Self::Backfill,
            Kind::Mark => Self::Mark,
        }
    }
}
