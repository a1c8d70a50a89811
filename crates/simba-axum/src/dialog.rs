//! What the dialog of an action shows about its job.
//!
//! A button carries these texts and their fingerprint. The action derives them again from the store, and is
//! refused if they differ. Whatever a dialog shows is therefore checked, and the normal runs of a job cause
//! no refusal.

use std::hash::{DefaultHasher, Hash, Hasher};

use simba::{
    PlannedInstant,
    schedule::{OwedTime, RunOutcome},
};

use crate::overview::JobState;

#[derive(Clone, Debug, Hash)]
pub(crate) struct Dialog {
    pub(crate) pause: String,
    pub(crate) note: String,
}

impl Dialog {
    pub(crate) fn new(job: &JobState, note: String) -> Self {
        Self { pause: job.pause_in_words.clone(), note }
    }

    /// For a pause or a resume.
    pub(crate) fn of_pause(job: &JobState) -> Self {
        let note = job
            .active_pause()
            .map(|pause| format!("This lifts the whole pause: {}.", pause.reason_in_words()));
        Self::new(job, note.unwrap_or_default())
    }

    /// For a manual run, which clears the owed runs. A run in progress may still become one of them.
    pub(crate) fn of_manual_run(job: &JobState) -> Self {
        let list = &job.owed_summary;
        let effect = if list.is_latest_only {
            "supersedes these owed runs, because only the latest run counts"
        } else {
            "clears these owed runs without repairing them"
        };
        let last = job.runs().iter().find(|run| run.manual && !run.backfill).and_then(|run| run.started);

        let parts = [
            (job.owed > 0).then(|| format!("A success {effect}: {}.", list.in_words)),
            last.map(|at| format!("The last manual run started at {}.", job.exact_time(at))),
            job.status.is_running.then(|| "A run is in progress.".to_owned()),
        ];
        Self::new(job, Vec::from_iter(parts.into_iter().flatten()).join(" "))
    }

    /// For a repair or a mark.
    pub(crate) fn of_owed(job: &JobState, time: &OwedTime, is_cleared: bool) -> Self {
        let (shown, state) = (job.exact_time(time.scheduled), time.state().replace('_', " "));
        let attempt = last_attempt(job, time.started);
        Self::new(job, format!("Scheduled for {shown}: {state}.{attempt} {}", caution(time, is_cleared)))
    }

    /// For a cancellation. The library checks that the attempt is still the same.
    pub(crate) fn of_cancel(job: &JobState, scheduled: PlannedInstant) -> Self {
        Self::new(job, format!("Scheduled for {}.", job.time(scheduled)))
    }

    pub(crate) fn fingerprint(&self) -> String {
        // Its keys are fixed, so all nodes behind a load balancer agree.
        let mut hasher = DefaultHasher::new();
        self.hash(&mut hasher);
        format!("{:x}", hasher.finish())
    }
}

pub(crate) fn last_attempt(job: &JobState, started: Option<PlannedInstant>) -> String {
    started.map_or_default(|at| format!(" The last attempt started at {}.", job.exact_time(at)))
}

pub(crate) fn is_running(time: &OwedTime) -> bool {
    time.outcome == Some(RunOutcome::Running)
}

/// What an operator must know before running this time.
pub(crate) fn caution(time: &OwedTime, is_cleared: bool) -> &'static str {
    if is_running(time) || !time.needs_repair {
        ""
    } else if is_cleared {
        "It was cleared by a manual run, which may have done its work."
    } else if time.is_uncertain && time.had_started() {
        "It is uncertain: it may have finished, so check whether its work was done."
    } else if time.is_uncertain {
        "Simba cannot tell whether it has run, so check whether another run has done its work."
    } else if time.had_started() {
        "It had started, so check whether its work was done."
    } else {
        ""
    }
}
