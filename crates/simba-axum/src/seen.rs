//! Fingerprints of the state that an action depends on. A button carries the one that its operator saw, and
//! the action is refused if the store has another.
//!
//! Each covers only what the action's dialog shows, so that the normal runs of a job do not cause refusals.

use std::hash::{DefaultHasher, Hash, Hasher};

use simba::schedule::{OwedTime, Pause};

use crate::overview::JobState;

fn fingerprint(state: impl Hash) -> String {
    // Its keys are fixed, so all nodes behind a load balancer agree.
    let mut hasher = DefaultHasher::new();
    state.hash(&mut hasher);
    format!("{:x}", hasher.finish())
}

/// For a pause or a resume.
pub(crate) fn of_pause(pause: Option<&Pause>) -> String {
    fingerprint(pause.map(|pause| (pause.since, pause.until, &pause.reason, &pause.by)))
}

/// For a manual run, which clears the owed runs. A run in progress may still become one of them.
pub(crate) fn of_job(job: &JobState) -> String {
    fingerprint((job.owed, &job.owed_summary.in_words, &job.pause_warning, job.status.is_running))
}

/// For a repair or a mark.
pub(crate) fn of_run(time: &OwedTime) -> String {
    fingerprint((time.started, time.state()))
}
