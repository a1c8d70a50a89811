//! Chooses the times for `simba repair NAME` without `--at`.

use simba::{
    PlannedInstant,
    schedule::{OwedTime, ScheduleRecord},
};

use super::{
    confirm::Confirm,
    owed::{warn_if_cut, why_unknown},
};
use crate::{
    exit::{Exit, UNAVAILABLE},
    job::now,
    output::{self, Format, log},
};

/// Lists the owed times, and returns those that the user agrees to run, oldest first.
pub(super) fn choose_times(
    job: &ScheduleRecord,
    confirm: Confirm,
    format: Format,
) -> Result<Vec<PlannedInstant>, Exit> {
    let name = job.name.as_str();
    let chosen = times_to_repair(job)?;
    if chosen.is_empty() {
        let other = if job.owed_list(now()).cleared.is_empty() { "" } else { "other " };
        log::info(format!("{name:?} has no {other}failed or missed run to repair"));
        return Ok(Vec::new());
    }

    let rows = chosen.iter().map(|time| row(job, time));
    match format {
        Format::Text => output::table(["SCHEDULED", "OUTCOME", "DETAIL"], rows, &[]),
        Format::Json => rows.for_each(|row| log::info(row.join("  "))),
    }

    confirm.ask(&format!(
        "Run {name:?} for {}?",
        output::count(chosen.len(), "scheduled time", "scheduled times")
    ))?;
    Ok(chosen.iter().map(|time| time.scheduled).collect())
}

pub(super) fn row(job: &ScheduleRecord, time: &OwedTime) -> [String; 3] {
    let detail = if time.had_started() { "had started: check whether its work was done" } else { "" };
    [job.local(time.scheduled), time.state().replace('_', " "), detail.to_owned()]
}

/// Logs what it leaves out.
pub(super) fn times_to_repair(job: &ScheduleRecord) -> Result<Vec<OwedTime>, Exit> {
    let name = job.name.as_str();
    if let Some(why) = why_unknown(job) {
        return Err(Exit::new(UNAVAILABLE, format!("{why}; nothing ran")));
    }

    let now = now();
    let list = job.owed_list(now);
    let chosen: Vec<_> = list.to_repair().collect();
    let left_out = list.count() - chosen.len();

    warn_if_cut(job, &list);
    if left_out > 0 {
        log::info(format!(
            "leaving out {}; see `simba history {name} --owed`, and add --at to run one",
            output::count(
                left_out,
                "paused, cancelled or uncertain run",
                "paused, cancelled or uncertain runs"
            )
        ));
    }
    if !list.cleared.is_empty() {
        let runs = output::count(list.cleared.len(), "run", "runs");
        log::info(format!(
            "leaving out {runs} that a manual run has cleared; see `simba history {name} --owed`"
        ));
    }
    Ok(chosen.into_iter().copied().collect())
}
