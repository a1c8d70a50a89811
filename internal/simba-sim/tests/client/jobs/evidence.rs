//! What a user can see of scheduled jobs: the runs, the terms in the logs, the views, the delivered alerts,
//! what the operators did, and which node had which fault. The simulation and the trial with real processes
//! both collect it.
//!
//! All times are milliseconds since 1970. Scheduled times are as the leader's clock shows them, and all
//! others are by the true time.

use std::{ops::Range, sync::Arc};

use simba::{
    LeaseName, PlannedInstant,
    schedule::{Run, RunOutcome, ScheduleOptions, ScheduleRecord, When},
};

pub(crate) type Span = Range<u64>;

#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) jobs: Vec<JobEvidence>,
    /// One for each process. Everything else names a node by its index.
    pub(crate) nodes: Vec<NodeEvidence>,
    /// When an operator held a lock or one of its slots, or waited for it.
    pub(crate) held_locks: Vec<(LeaseName, Span)>,
    /// When no node could reach a recipient of alerts.
    pub(crate) recipient_faults: Vec<(usize, Span)>,
    /// Whether operators follow the alerts. Nobody else cancels a run then, or runs a past time.
    pub(crate) has_readers: bool,
    /// From then on everything works, and nobody interferes.
    pub(crate) calm_from: u64,
    pub(crate) end: u64,
    pub(crate) lease: u64,
    pub(crate) renew: u64,
    /// How far apart two events must be, so that their order is certain.
    pub(crate) precision: u64,
}

impl Evidence {
    /// Gives each attempt the outcome that Simba has chosen, where two are right.
    pub(crate) fn settle_doubtful_outcomes(&mut self) {
        self.settle_failures_in_outages();
        self.jobs.iter_mut().for_each(|job| job.settle_timeouts(&self.nodes));
    }

    /// `at_least_once` takes a failure for an interruption if a renewal fails at that time. A user cannot see
    /// whether a fault has hit a renewal, so the node's report or the restart decides, but only during a
    /// fault.
    fn settle_failures_in_outages(&mut self) {
        for job in &mut self.jobs {
            for index in 0..job.attempts.len() {
                let run = &job.attempts[index];
                let settings = job.settings_of(run);
                let is_last = run.retry >= settings.options.retries.unwrap_or(0);
                let restarts = settings.options.at_least_once && settings.when.delay().is_none();

                let node = &self.nodes[run.node];
                let mut faults = node.store_faults.iter().chain(&node.freezes);
                let has_fault = faults
                    .any(|fault| fault.start <= run.end + self.renew && run.start <= fault.end + self.renew);
                if run.outcome != Outcome::Failed || run.cause != Cause::Schedule || !restarts || !has_fault {
                    continue;
                }

                let is_same_run =
                    |next: &&Attempt| (next.cause, next.scheduled) == (run.cause, run.scheduled);
                let next = job.attempts[index + 1..].iter().find(is_same_run);
                let is_its_failure = |report: &OutcomeReport| {
                    (report.run.scheduled.as_millis(), report.run.outcome)
                        == (run.scheduled, RunOutcome::Failed)
                        && report.run.token.get() == run.token
                };
                let is_reported =
                    job.reports.as_ref().is_none_or(|reports| reports.iter().any(is_its_failure));
                if next.map_or(is_last && !is_reported, |next| next.retry == 0) {
                    job.attempts[index].outcome = Outcome::Stopped;
                    job.doubtful_failures.extend((!is_last).then_some(index));
                }
            }
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct NodeEvidence {
    pub(crate) host: usize,
    /// From its start until it crashed, or was told to stop.
    pub(crate) life: Span,
    pub(crate) has_crashed: bool,
    /// From each of these times on, its clock was so far ahead.
    pub(crate) clock: Vec<(u64, i64)>,
    /// From each of these times on, it had this `max_running`.
    pub(crate) limits: Vec<(u64, Option<u32>)>,
    pub(crate) drains: Vec<Span>,
    /// When its calls to the store failed.
    pub(crate) store_faults: Vec<Span>,
    /// When it could not reach the store at all.
    pub(crate) outages: Vec<Span>,
    /// Its alerts `store_down` and `store_up`.
    pub(crate) alerts: Vec<Alert>,
    /// When the store denied it a read of a record. These are among its `store_faults` too.
    pub(crate) denied_reads: Vec<Span>,
    /// When the store denied it a write of a record.
    pub(crate) denied_writes: Vec<Span>,
    pub(crate) slow_reads: Vec<Span>,
    pub(crate) freezes: Vec<Span>,
    pub(crate) mailer_faults: Vec<Span>,
    pub(crate) missing_programs: Vec<Span>,
}

impl NodeEvidence {
    /// When it learned what happened at this time. It notices nothing while it is frozen.
    pub(crate) fn noticed_at(&self, at: u64) -> u64 {
        self.freezes.iter().find(|freeze| freeze.contains(&at)).map_or(at, |freeze| freeze.end)
    }
}

#[derive(Debug, Default)]
pub(crate) struct JobEvidence {
    pub(crate) name: String,
    /// Each list is in the order of its events.
    pub(crate) loads: Vec<Load>,
    pub(crate) terms: Vec<Term>,
    pub(crate) attempts: Vec<Attempt>,
    /// The indices of attempts that failed in a fault, and restarted. Their retry may have expired first.
    pub(crate) doubtful_failures: Vec<usize>,
    /// The token and the end of each `term.spawn` task of graceful work, for which a handover waits.
    pub(crate) awaited_subtasks: Vec<(u64, u64)>,
    pub(crate) views: Vec<View>,
    pub(crate) alerts: Vec<Alert>,
    /// `None` in the trial with real processes.
    pub(crate) reports: Option<Vec<OutcomeReport>>,
    /// Whether it has `store_alerts = false`.
    pub(crate) skips_store_alerts: bool,
    /// The recipients that its routes reach.
    pub(crate) recipients: Vec<usize>,
    /// When a node tried to deliver an alert to a recipient, and failed or was gone before the end.
    pub(crate) failed_deliveries: Vec<(usize, Span)>,
    pub(crate) pauses: Vec<Pause>,
    pub(crate) triggers: Vec<Trigger>,
    pub(crate) marks: Vec<Mark>,
    pub(crate) plans: Vec<Plan>,
    /// The commands in its alerts that change something.
    pub(crate) advice: Vec<Advised>,
    /// Each use of one of them.
    pub(crate) followed: Vec<(Span, Advised)>,
    /// The scheduled time of each cancelled run, and when the command returned.
    pub(crate) cancels: Vec<(u64, u64)>,
    /// When a node was told to give up its term at once, and until when it had to stay away.
    pub(crate) step_downs: Vec<(usize, Span)>,
    /// The store has lost what was written about the job during these spans.
    pub(crate) lost_writes: Vec<Span>,
    /// It owes nothing from before these times.
    pub(crate) retirements: Vec<u64>,
    /// The views from before the last of them. They still explain what became of the runs of that time.
    pub(crate) retired_views: Vec<View>,
}

impl JobEvidence {
    /// The retry or restart of an attempt.
    pub(crate) fn next_attempt(&self, attempt: &Attempt) -> Option<&Attempt> {
        let is_same_run = |next: &Attempt| match attempt.cause {
            Cause::Schedule => true,
            _ => next.token == attempt.token && next.retry == attempt.retry + 1,
        };
        let mut later = self.attempts.iter().skip_while(|other| !std::ptr::eq(*other, attempt)).skip(1);
        let is_same_time =
            |next: &&Attempt| (next.cause, next.scheduled) == (attempt.cause, attempt.scheduled);
        later.find(is_same_time).filter(|next| is_same_run(next))
    }

    pub(crate) fn settings_of(&self, attempt: &Attempt) -> &Settings {
        self.loads[attempt.load].settings.as_ref().unwrap()
    }

    /// A time limit and a term can end together, or during the same freeze. The attempt has timed out if a
    /// retry follows, or if the history says so.
    fn settle_timeouts(&mut self, nodes: &[NodeEvidence]) {
        for index in 0..self.attempts.len() {
            let run = &self.attempts[index];
            let lasted = nodes[run.node].noticed_at(run.end) - run.start;
            let limit = self.settings_of(run).options.timeout;
            if run.outcome != Outcome::Stopped
                || limit.is_none_or(|limit| u128::from(lasted) < limit.as_millis())
            {
                continue;
            }

            let has_timed_out = match self.next_attempt(run) {
                Some(next) => next.retry == run.retry + 1,
                None => run.cause == Cause::Schedule && self.has_ended_as(run.scheduled, "timed_out"),
            };
            if has_timed_out {
                self.attempts[index].outcome = Outcome::TimedOut;
            }
        }
    }

    /// Whether the last view of a scheduled time has shown this outcome for its latest attempt.
    fn has_ended_as(&self, time: u64, outcome: &str) -> bool {
        let mut views = self.retired_views.iter().chain(&self.views).rev();
        let latest = views.find_map(|view| view.history.iter().find(|entry| entry.scheduled == time));
        latest.is_some_and(|entry| entry.outcome == outcome)
    }
}

/// A job's entry in the jobs file.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) when: When,
    pub(crate) options: ScheduleOptions,
}

/// A node has started a job, changed it, or switched it off.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    pub(crate) at: u64,
    pub(crate) node: usize,
    /// `None` if the job is disabled.
    pub(crate) settings: Option<Arc<Settings>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Term {
    pub(crate) node: usize,
    pub(crate) token: u64,
    pub(crate) span: Span,
    pub(crate) end: TermEnd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TermEnd {
    /// The node gave it up, or still has it.
    Graceful,
    /// The node gave it up, because a run exceeded its progress timeout.
    Stalled,
    /// The node crashed, or could not renew its lease.
    Lost,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Schedule,
    Trigger,
    Backfill,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// It did all its steps, and returned no error.
    Succeeded,
    Failed,
    TimedOut,
    /// It was interrupted or cancelled, or is still running.
    Stopped,
}

/// One call of the work, as the work itself reports it.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) scheduled: u64,
    pub(crate) cause: Cause,
    pub(crate) node: usize,
    pub(crate) token: u64,
    pub(crate) retry: u32,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) outcome: Outcome,
    /// The index of the [`Load`] whose work it is.
    pub(crate) load: usize,
}

impl Attempt {
    /// The end of an attempt that is in progress. The checker can add its margins to it.
    pub(crate) const UNFINISHED: u64 = u64::MAX / 2;
}

/// A call of `on_outcome`.
#[derive(Clone, Debug)]
pub(crate) struct OutcomeReport {
    pub(crate) at: u64,
    pub(crate) node: usize,
    pub(crate) run: Run,
}

#[derive(Clone, Debug)]
pub(crate) struct Pause {
    /// From the start of the command until it returned.
    pub(crate) command: Span,
    /// When it expired, or was resumed.
    pub(crate) until: u64,
    /// The time that the command named as discarded.
    pub(crate) discarded: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct Trigger {
    /// From the start of the command until it returned.
    pub(crate) command: Span,
    /// The value of `--at`.
    pub(crate) time: Option<u64>,
    /// What the command said. `None` if it did not know.
    pub(crate) has_started: Option<bool>,
}

/// A command that an alert has printed.
#[derive(Clone, Debug)]
pub(crate) struct Advised {
    /// As printed, from the subcommand on.
    pub(crate) line: String,
    /// The run that the alert is about.
    pub(crate) run: Option<Run>,
}

impl Advised {
    pub(crate) fn has(&self, word: &str) -> bool {
        self.line.split(' ').any(|other| other == word)
    }

    pub(crate) fn time(&self, option: &str) -> Option<PlannedInstant> {
        let value = self.line.split(' ').skip_while(|word| *word != option).nth(1)?;
        Some(simba::jobs::text::time(value).unwrap())
    }
}

/// A call of `simba mark-done`.
#[derive(Clone, Debug)]
pub(crate) struct Mark {
    pub(crate) command: Span,
    pub(crate) time: u64,
    /// What the command said. `None` if the time is marked, but its run had just started.
    pub(crate) is_done: Option<bool>,
}

/// What `simba cron --plan` said, right before all hosts loaded the new definition.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) command: Span,
    /// The past times that would run at once.
    pub(crate) runs: Vec<u64>,
}

/// What `simba jobs` and `simba history` showed.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) at: u64,
    pub(crate) state: &'static str,
    pub(crate) is_running: bool,
    /// Whether a success is later than the job allows, whatever its state.
    pub(crate) is_late: bool,
    /// Newest first, without manual runs.
    pub(crate) history: Vec<Entry>,
    /// The times that lack a success, each with whether Simba will never start it.
    pub(crate) owed: Vec<(u64, bool)>,
    /// Whether the last leader has recorded that option.
    pub(crate) latest_only: bool,
    /// The latest time for which the history lists a successful `trigger --at`.
    pub(crate) last_repair: Option<u64>,
    /// The job whose retry keeps the lock that this one waits for.
    pub(crate) waits_behind: Option<String>,
    /// The recorded expression, and when a leader first recorded it, by its own clock.
    pub(crate) expression: Option<(String, u64)>,
}

impl View {
    pub(crate) fn of(job: &ScheduleRecord, asked_at: u64, at: u64) -> Self {
        let now = PlannedInstant::from_millis(asked_at).unwrap();
        let status = job.status(now);
        let history = job.history.runs.iter().filter(|run| !run.manual).map(|run| Entry {
            scheduled: run.scheduled.as_millis(),
            outcome: run.outcome.as_str(),
            count: run.missed as usize,
        });

        // A mark has no node.
        let is_repair =
            |run: &&Run| run.backfill && run.outcome == RunOutcome::Succeeded && run.node.is_some();
        let repairs = job.history.runs.iter().filter(is_repair);

        Self {
            at,
            last_repair: repairs.map(|run| run.scheduled.as_millis()).max(),
            expression: job.history.plan.as_ref().map(|plan| (plan.pattern.clone(), plan.since.as_millis())),
            state: status.state.as_str(),
            is_running: status.is_running,
            is_late: status.overdue > status.overdue_after,
            history: history.collect(),
            owed: job.owed(now).iter().map(|time| (time.scheduled.as_millis(), time.is_final)).collect(),
            latest_only: job.history.plan.as_ref().is_some_and(|plan| plan.latest_only),
            waits_behind: job
                .history
                .waiting()
                .and_then(|waiting| Some(waiting.behind.as_ref()?.to_string())),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    pub(crate) scheduled: u64,
    pub(crate) outcome: &'static str,
    /// The number of scheduled times that it stands for.
    pub(crate) count: usize,
}

/// A delivered alert that names the job.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alert {
    pub(crate) at: u64,
    pub(crate) node: usize,
    pub(crate) recipient: usize,
    /// The value of `SIMBA_ALERT`.
    pub(crate) kind: String,
    /// The time that it offers to trigger, and whether it says to check the work first.
    pub(crate) offer: Option<(u64, bool)>,
    /// Whether its run is a manual one, or may restart.
    pub(crate) is_mild: bool,
    /// The token and the scheduled time of its run. The trial with real processes lacks this and the rest.
    pub(crate) run: Option<(u64, u64)>,
    pub(crate) is_manual: bool,
    /// Whether a summary says that the job has lost a run.
    pub(crate) has_lost_run: bool,
    /// Since when the job is overdue, or when the outage began.
    pub(crate) since: Option<u64>,
    /// Since when the run has been waiting, and whether for its lock.
    pub(crate) wait: Option<(u64, bool)>,
    /// Two copies of an alert have the same.
    pub(crate) identity: Option<String>,
}
