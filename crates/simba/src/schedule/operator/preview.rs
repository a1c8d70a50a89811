//! What a definition of a schedule would do if all nodes had it now. It sends a leader's events to a copy of
//! the job's record.

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    job::{AttemptId, Event, Outcome, Plan, Requests, Spans, Term, step},
    schedule::{Calendar, Pause, Run, RunOutcome, Span},
};
use simba_parse::{ScheduleOptions, When};

use super::{difference::Difference, view::ScheduleRecord};
use crate::schedule::{
    job_status::{Status, earlier, later},
    plan::recorded_options,
    record::{Job, JobEvent, Reply},
    stored::definition,
};

/// How a definition compares with the one that has led last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DefinitionChange {
    /// The store has no such schedule.
    New,
    /// The expression or the [definition](crate::schedule::Schedule::definition) differs.
    Changed,
    /// Neither differs.
    Unchanged,
}

/// What a definition would do; see [`Preview::of`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Preview {
    /// How it compares with the last leader's.
    pub change: DefinitionChange,
    /// The settings that differ from those that the last leader has recorded. Of all others, the store has
    /// only the hash of the definition.
    pub differences: Vec<Difference>,
    /// The past times that would run, in this order, as soon as their lock and their delays allow. The list
    /// assumes that no further time passes meanwhile, and has at most 1,000 entries.
    pub runs: Vec<PlannedInstant>,
    /// The past times that would not run: [missed](RunOutcome::Missed) ones, and
    /// [those that you have asked to skip](RunOutcome::Paused) with a pause, a switch or a new expression.
    pub skipped: Vec<Run>,
    /// Why a time would not run.
    pub notices: Vec<(PlannedInstant, String)>,
    /// The time of a run that waits for its retry, if the change cancels that retry.
    pub cancelled_retry: Option<PlannedInstant>,
    /// The first run in the future. `None` during a pause that has no end.
    pub next: Option<PlannedInstant>,
}

impl Preview {
    /// Returns what would happen if all nodes had this definition `now`. `job` is what the store has under
    /// its name. `definition` is as for [`Schedule::definition`](crate::schedule::Schedule::definition).
    #[must_use]
    pub fn of(
        job: Option<&ScheduleRecord>,
        when: &When,
        options: &ScheduleOptions,
        definition: Option<&[u8]>,
        now: PlannedInstant,
    ) -> Self {
        let mut plan = Plan { when: when.clone(), options: recorded_options(options) };
        plan.options.definition = definition.map(definition::hash);

        match job {
            Some(job) => Self::of_plan(job, plan, now),
            None => Self::of_first_run(DefinitionChange::New, &plan, now),
        }
    }

    /// Returns what will happen if nobody changes the job. `None` if its record is unreadable.
    #[must_use]
    pub fn of_unchanged(job: &ScheduleRecord, now: PlannedInstant) -> Option<Self> {
        Some(Self::of_plan(job, job.job.as_ref()?.plan.clone(), now))
    }

    /// Moves the next run behind a pause that is in force.
    #[doc(hidden)]
    pub fn wait_for(&mut self, pause: &Pause, when: &When) {
        self.next = pause.end().and_then(|end| when.next_after(end).or(self.next.max(Some(end))));
    }

    /// Turns it into the preview of a job that all nodes switch off: what would have run is skipped.
    pub fn disable(&mut self) {
        let skipped = |time| Run::skipped(Span::single(time), FencingToken::FIRST, RunOutcome::Paused);
        self.skipped.extend(self.runs.drain(..).map(skipped));
        self.next = None;
    }

    fn of_first_run(change: DefinitionChange, plan: &Plan<When>, now: PlannedInstant) -> Self {
        let first_delay = plan.when.delay().map(|delay| plan.options.initial_delay.unwrap_or(delay));
        Self {
            change,
            differences: Vec::new(),
            runs: Vec::new(),
            skipped: Vec::new(),
            notices: Vec::new(),
            cancelled_retry: None,
            next: first_delay.map_or_else(|| plan.when.next_after(now), |delay| later(now, delay)),
        }
    }

    fn of_plan(record: &ScheduleRecord, plan: Plan<When>, now: PlannedInstant) -> Self {
        // A leader replaces an unreadable record, and begins again.
        let Some(stored) = &record.job else {
            return Self::of_first_run(DefinitionChange::Changed, &plan, now);
        };
        let is_same =
            stored.plan.when == plan.when && stored.plan.options.definition == plan.options.definition;
        let differences = Difference::list(&stored.plan, &plan);

        let mut leader = Leader::new(record, stored, plan, now);
        leader.send(&Event::Lead(leader.term.clone()));
        let skipped = leader.skipped();

        let cancelled_retry = leader.leave_run().filter(|_| !is_same);
        let runs = leader.run_what_is_due();

        let mut preview = Self {
            change: if is_same { DefinitionChange::Unchanged } else { DefinitionChange::Changed },
            differences,
            runs,
            notices: skipped.iter().filter_map(|run| notice(run, stored)).collect(),
            skipped,
            cancelled_retry,
            next: leader.next_run(record.token.is_none() && !record.is_moving(now)),
        };
        preview.skip_past_time(stored, &leader);
        preview
    }

    /// Adds the latest past time of a new expression, if nothing runs in its place. The record never enters
    /// it, so it is not owed.
    fn skip_past_time(&mut self, stored: &Job, leader: &Leader) {
        let (old, new) = (&stored.plan.when, &leader.job.plan.when);
        let is_entered = |time| {
            let is_owed = |job: &Job| !job.owed.within(time..=time).is_empty();
            time <= stored.floor.max(stored.since) || is_owed(stored) || is_owed(&leader.job)
        };
        let past = new.last_until(leader.now).filter(|time| !is_entered(*time));

        if let Some(time) = past.filter(|_| old != new && self.runs.is_empty()) {
            let (old, new) = (old.to_string(), new.to_string());
            let why =
                format!("skipped, because the schedule changed from {old:?} to {new:?} after it was due");
            self.skipped.push(Run::skipped(Span::single(time), leader.term.token, RunOutcome::Paused));
            self.notices.push((time, why));
        }
    }
}

/// Explains times that are skipped as in a pause, although there is none.
fn notice(skipped: &Run, job: &Job) -> Option<(PlannedInstant, String)> {
    let was_paused =
        job.pause.as_ref().is_some_and(|pause| pause.end().is_none_or(|end| skipped.scheduled <= end));
    let was_disabled = skipped.outcome == RunOutcome::Paused && !was_paused;
    was_disabled.then(|| (skipped.scheduled, "not caught up, because the job was switched off".to_owned()))
}

/// A leader whose runs take no time, with its copy of the record.
struct Leader {
    job: Job,
    term: Term<When>,
    /// The time of the run that waited for its retry before the first event.
    awaited_retry: Option<PlannedInstant>,
    now: PlannedInstant,
}

impl Leader {
    /// The current leader, or else the next. The last leader's node stands for all that get the job.
    fn new(record: &ScheduleRecord, stored: &Job, plan: Plan<When>, now: PlannedInstant) -> Self {
        let next_token = FencingToken::new(stored.token.get() + 1).unwrap_or(stored.token);
        let term = Term {
            token: if record.is_recorded_by_leader() { stored.token } else { next_token },
            node: stored.leader.clone(),
            plan,
            routes: Vec::new(),
            enabled_since: now,
            defined_since: now,
            awake_since: record.leader.as_ref().map_or(now, |leader| earlier(now, leader.held_for)),
            is_delayed: false,
            writes_lost_until: None,
        };

        // The copy is to owe only what this leader skips, and manual runs are not part of a preview.
        let job = Job {
            owed: Spans::default(),
            requests: Requests::default(),
            is_converting: false,
            ..stored.clone()
        };
        let awaited_retry = stored.run.as_ref().filter(|run| run.retry.is_some()).map(|run| run.scheduled);
        Self { job, term, awaited_retry, now }
    }

    fn send(&mut self, event: &JobEvent) -> Reply {
        let (job, reply) = step(Some(&self.job), self.now, event);
        if let Some(job) = job {
            self.job = job;
        }
        reply
    }

    fn skipped(&self) -> Vec<Run> {
        let entries = self.job.owed.iter().filter_map(|span| {
            let outcome = RunOutcome::from(span.label.reason);
            let times = Span::of(&span.when, span.first, span.last).filter(|_| outcome.is_skipped())?;
            Some(Run::skipped(times, self.term.token, outcome))
        });
        entries.collect()
    }

    /// Leaves the run that has started already to itself. Returns its time if it has lost its retry.
    fn leave_run(&mut self) -> Option<PlannedInstant> {
        self.job.run.take_if(|run| run.retry.is_none());
        self.send(&Event::Wait { term: self.term.clone(), waiting: None });

        let retry = self.job.run.take().and_then(|run| run.retry);
        self.awaited_retry.filter(|_| retry.is_none_or(|retry| retry.due >= retry.deadline))
    }

    /// An `after` job has no past times. A run whose delay is over is its next one.
    fn run_what_is_due(&mut self) -> Vec<PlannedInstant> {
        let mut times = Vec::new();
        let is_wanted = |job: &Job| {
            job.plan.when.delay().is_none() || job.open.iter().any(|span| span.when.delay().is_none())
        };

        for attempt in (0..Span::COUNTED.into()).map(AttemptId) {
            if !is_wanted(&self.job) {
                break;
            }
            let start = Event::Start { term: self.term.clone(), attempt, spread_is_over: true };
            let Reply::Started(Some(run)) = self.send(&start) else { break };

            times.push(run.scheduled);
            self.send(&Event::End(run, Outcome::Succeeded.into()));
        }
        times
    }

    fn next_run(&mut self, has_initial_delay: bool) -> Option<PlannedInstant> {
        // An idle `after` job begins its delay with any event.
        self.send(&Event::Lead(self.term.clone()));
        let next = Status::of_record(&self.job, Some(self.term.token), self.now).next?;

        let Plan { when, options } = &self.job.plan;
        let delay = options.initial_delay.filter(|_| has_initial_delay && when.delay().is_some());
        Some(next.max(later(self.now, delay.unwrap_or_default())?))
    }
}
