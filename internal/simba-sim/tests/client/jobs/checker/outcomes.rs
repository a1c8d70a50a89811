//! The outcome of a run is true.

use super::{Verdict, ensure, evidence::Outcome, timeline::Job};

/// Work that is cut short may return without an error. Only the work knows whether it did all its steps.
pub(super) fn successes_did_all_steps(job: &Job<'_>) -> Verdict {
    for entry in job.entries.iter().filter(|entry| entry.outcome == "succeeded") {
        let time = entry.scheduled;
        let attempts: Vec<_> = job.scheduled().filter(|run| run.scheduled == time).collect();

        // The claim of a repaired time is finished without a run.
        let is_done =
            attempts.iter().any(|run| run.outcome == Outcome::Succeeded) || job.repair_of(time).is_some();
        ensure!(
            is_done,
            "the history says that {time} has succeeded, but no attempt did all its steps: {attempts:?}"
        );
    }
    Ok(())
}
