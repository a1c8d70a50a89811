//! What a user can see of scheduled jobs: the runs, the views, the delivered alerts, and what the operators
//! did. The simulation and the trial with real processes both collect it.
//!
//! All times are milliseconds since 1970.

use std::ops::Range;

use simba::{PlannedInstant, schedule::ScheduleRecord};

#[derive(Debug, Default)]
pub(crate) struct Evidence {
    pub(crate) jobs: Vec<JobEvidence>,
    /// When a crash or a fault of the store could have consequences.
    pub(crate) faults: Vec<Range<u64>>,
    /// When those faults began that last less than a renew interval, and end no term.
    pub(crate) brief_outages: Vec<u64>,
    /// When the store could not record or show what happened.
    pub(crate) store_faults: Vec<Range<u64>>,
    /// When a mailer did not work.
    pub(crate) mailer_faults: Vec<Range<u64>>,
    /// When all nodes were stopped or drained.
    pub(crate) unattended: Vec<Range<u64>>,
    /// When a node reported that it cannot reach or read the store.
    pub(crate) store_alerts: Vec<u64>,
    /// When a node was told to give up its leases, and when a process started.
    pub(crate) departures: Vec<u64>,
    pub(crate) starts: Vec<u64>,
    pub(crate) crashes: Vec<u64>,
    /// From then on everything works, and nobody interferes.
    pub(crate) calm_from: u64,
    pub(crate) renew: u64,
}

#[derive(Debug, Default)]
pub(crate) struct JobEvidence {
    pub(crate) name: String,
    pub(crate) settings: Settings,
    /// The scheduled times. A job with a fixed delay has none.
    pub(crate) times: Vec<u64>,
    /// In the order of their starts.
    pub(crate) attempts: Vec<Attempt>,
    pub(crate) views: Vec<View>,
    pub(crate) alerts: Vec<Alert>,
    /// When a node delivered one that the store may not have recorded.
    pub(crate) unrecorded_alerts: Vec<u64>,
    /// When it was paused or disabled.
    pub(crate) off: Vec<Range<u64>>,
    /// When it was paused, and the time that the command named as discarded.
    pub(crate) pauses: Vec<(u64, Option<u64>)>,
    /// When a reload changed it, or a node was told to stop at once.
    pub(crate) changes: Vec<u64>,
    /// When a reload changed its expression.
    pub(crate) new_expressions: Vec<u64>,
    /// The ends of the attempts that exceeded its progress timeout.
    pub(crate) stalls: Vec<u64>,
    pub(crate) triggers: usize,
    /// It owes nothing from before this time.
    pub(crate) retired_at: u64,
    /// The scheduled time of each cancelled run, and when the command returned.
    pub(crate) cancels: Vec<(u64, u64)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    pub(crate) skips_missed: bool,
    pub(crate) at_least_once: bool,
    pub(crate) retries: u32,
    pub(crate) retry_delay: u64,
    pub(crate) jitter: u64,
    pub(crate) initial_delay: u64,
    pub(crate) reminds: bool,
    /// The name and the number of slots.
    pub(crate) lock: Option<(String, usize)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Schedule,
    Trigger,
    Backfill,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Succeeded,
    Failed,
    /// It was interrupted or cancelled, or is still running.
    Stopped,
}

/// One call of the work, as the work itself reports it.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) scheduled: u64,
    pub(crate) cause: Cause,
    pub(crate) token: u64,
    pub(crate) retry: u32,
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) outcome: Outcome,
}

/// What `simba jobs` and `simba history` showed.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) at: u64,
    pub(crate) state: &'static str,
    pub(crate) is_running: bool,
    /// Newest first, without manual runs.
    pub(crate) history: Vec<Entry>,
}

impl View {
    pub(crate) fn of(job: &ScheduleRecord, asked_at: u64, at: u64) -> Self {
        let status = job.status(PlannedInstant::from_millis(asked_at).unwrap());
        let history = job.history.runs.iter().filter(|run| !run.manual).map(|run| Entry {
            scheduled: run.scheduled.as_millis(),
            outcome: run.outcome.as_str(),
            count: run.missed as usize,
        });
        Self { at, state: status.state.as_str(), is_running: status.is_running, history: history.collect() }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) scheduled: u64,
    pub(crate) outcome: &'static str,
    /// The number of scheduled times that it stands for.
    pub(crate) count: usize,
}

/// A delivered alert that names the job.
#[derive(Clone, Debug)]
pub(crate) struct Alert {
    pub(crate) at: u64,
    /// The value of `SIMBA_ALERT`.
    pub(crate) kind: String,
    /// The time that it offers to trigger, and whether it says to check the work first.
    pub(crate) offer: Option<(u64, bool)>,
}
