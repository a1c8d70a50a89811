//! What has happened in a world: the writes of the records, the runs, the terms, the views, the delivered
//! alerts, what the operators did, and which node had which fault.
//!
//! All times are milliseconds since 1970. Scheduled times are as the leader's clock shows them, and all
//! others are by the true time.

use std::{ops::Range, sync::Arc};

use simba::{
    PlannedInstant,
    schedule::{Run, ScheduleOptions, ScheduleRecord, When},
};

pub(crate) type Span = Range<u64>;
pub(crate) type Record = simba_core::job::Job<When>;
pub(crate) type RecordedRun = simba_core::job::Run<When>;

/// What a world may do that no design can withstand in full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Regime {
    #[default]
    Exact,
    WrongClocks,
    LostWrites,
}

/// A write of a job's record that the store has accepted.
#[derive(Debug)]
pub(crate) struct Write {
    /// Its position among those of the job.
    pub(crate) number: usize,
    pub(crate) node: usize,
    /// Its writer has read its clock before this.
    pub(crate) sent_at: u64,
    pub(crate) at: u64,
    /// What it has replaced. After lost writes that is not the result of the previous one.
    pub(crate) old: Option<Record>,
    pub(crate) new: Record,
}

impl std::fmt::Display for Write {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "the write of n{} at {}", self.node, self.at)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) regime: Regime,
    pub(crate) jobs: Vec<JobEvidence>,
    /// One for each process. Everything else names a node by its index.
    pub(crate) nodes: Vec<NodeEvidence>,
    /// When no node could reach a recipient of alerts.
    pub(crate) recipient_faults: Vec<(usize, Span)>,
    /// Whether operators follow the alerts. Nobody else cancels a run then, or runs a past time.
    pub(crate) has_readers: bool,
    /// From then on everything works, and nobody interferes.
    pub(crate) calm_from: u64,
    pub(crate) end: u64,
    pub(crate) lease: u64,
    pub(crate) renew: u64,
}

#[derive(Debug, Default)]
pub(crate) struct NodeEvidence {
    pub(crate) host: usize,
    /// From its start until it crashed, or was told to stop.
    pub(crate) life: Span,
    pub(crate) has_crashed: bool,
    /// When it crashed, or had stopped.
    pub(crate) exits_at: u64,
    /// From each of these times on, it had this `max_running`.
    pub(crate) limits: Vec<(u64, Option<u32>)>,
    pub(crate) drains: Vec<Span>,
    /// When its calls to the store failed, or were slowed.
    pub(crate) store_faults: Vec<Span>,
    /// When it could not reach the store at all.
    pub(crate) outages: Vec<Span>,
    /// Its alerts `store_down` and `store_up`.
    pub(crate) alerts: Vec<Alert>,
    pub(crate) freezes: Vec<Span>,
    pub(crate) mailer_faults: Vec<Span>,
    pub(crate) missing_programs: Vec<Span>,
}

impl NodeEvidence {
    pub(crate) fn label(&self) -> String {
        format!("host-{}", self.host)
    }

    /// When it learned what happened at this time. It notices nothing while it is frozen.
    pub(crate) fn noticed_at(&self, at: u64) -> u64 {
        self.freezes.iter().find(|freeze| freeze.contains(&at)).map_or(at, |freeze| freeze.end)
    }
}

#[derive(Debug, Default)]
pub(crate) struct JobEvidence {
    pub(crate) name: String,
    /// Each list is in the order of its events.
    pub(crate) writes: Vec<Write>,
    pub(crate) loads: Vec<Load>,
    pub(crate) terms: Vec<Term>,
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) views: Vec<View>,
    pub(crate) alerts: Vec<Alert>,
    /// The calls of `on_outcome`.
    pub(crate) reports: Vec<Run>,
    /// Whether it has `store_alerts = false`.
    pub(crate) skips_store_alerts: bool,
    /// The recipients that its routes reach.
    pub(crate) recipients: Vec<usize>,
    pub(crate) pauses: Vec<Pause>,
    pub(crate) triggers: Vec<Trigger>,
    pub(crate) marks: Vec<Mark>,
    /// The commands in its alerts that change something.
    pub(crate) advice: Vec<Advised>,
    /// Each use of one of them.
    pub(crate) followed: Vec<(Span, Advised)>,
    /// The scheduled time of each cancelled run, and when the command returned.
    pub(crate) cancels: Vec<(u64, u64)>,
}

impl JobEvidence {
    pub(crate) fn settings_of(&self, attempt: &Attempt) -> &Settings {
        self.loads[attempt.load].settings.as_ref().unwrap()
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

/// What `simba jobs --owed` showed.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) asked_at: u64,
    pub(crate) at: u64,
    pub(crate) state: &'static str,
    /// The times that lack a success.
    pub(crate) owed: Vec<u64>,
    /// Those whose work a trigger may have done.
    pub(crate) cleared: Vec<u64>,
}

impl View {
    pub(crate) fn of(job: &ScheduleRecord, asked_at: u64, at: u64) -> Self {
        let now = PlannedInstant::from_millis(asked_at).unwrap();
        let list = job.owed_list(now);
        let [owed, cleared] = [list.times, list.cleared]
            .map(|times| times.iter().map(|time| time.scheduled.as_millis()).collect());
        Self { asked_at, at, state: job.status(now).state.as_str(), owed, cleared }
    }
}

/// A delivered alert that names the job.
#[derive(Clone, Debug)]
pub(crate) struct Alert {
    pub(crate) at: u64,
    pub(crate) node: usize,
    pub(crate) recipient: usize,
    /// The value of `SIMBA_ALERT`.
    pub(crate) kind: &'static str,
    /// Its number in the record. An alert of a node has none.
    pub(crate) number: Option<u64>,
    /// The time that it offers to repair.
    pub(crate) offer: Option<u64>,
}
