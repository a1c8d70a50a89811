//! `simba jobs`: lists schedules.

use std::process::ExitCode;

use simba::{
    PlannedInstant,
    clock::{BootClock, Clock},
    schedule::ScheduleRecord,
};
use simba_axum::view::{Job, next_run, result_in_words};

use super::leases::{owner, store_is_missing};
use crate::{
    args::JobsArgs,
    exit::Exit,
    log,
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
    store,
};

pub(crate) fn jobs(settings: &Settings, args: &JobsArgs, format: Format) -> Result<ExitCode, Exit> {
    let jobs = if store_is_missing(settings) {
        Vec::new()
    } else {
        let inspector = store::inspector(settings)?;
        block_on(async { Ok(inspector.schedules(&args.prefix).await?) })?
    };
    let now = PlannedInstant::from_millis(BootClock.unix_millis()).unwrap_or(PlannedInstant::MAX);
    match format {
        Format::Json => {
            let jobs: Vec<_> = jobs.iter().map(|job| Job::new(job, now)).collect();
            output::json(&serde_json::json!({ "v": 1, "jobs": jobs }));
        }
        Format::Text => {
            if jobs.is_empty() {
                log::info("no schedule has run or leads on this store");
                return Ok(ExitCode::SUCCESS);
            }
            let rows: Vec<_> = jobs.iter().map(|job| row(job, now)).collect();
            output::table(["JOB", "PATTERN", "LAST RUN", "RESULT", "NEXT RUN", "LEADER"], &rows, &[]);
        }
    }
    for job in &jobs {
        for other in &job.others {
            log::warn(format!(
                "{:?}: {} stands by with another pattern, {:?}, which does nothing until it leads; start all hosts with the same pattern",
                job.name.as_str(),
                other.held.owner,
                output::pattern(&other.pattern)
            ));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn row(job: &ScheduleRecord, now: PlannedInstant) -> [String; 6] {
    let none = || "-".to_owned();
    let time = |at| job.when.as_ref().map_or_else(|| output::instant(at), |when| output::local(when, at));
    [
        job.name.to_string(),
        job.pattern.as_deref().map_or_else(|| "unknown".to_owned(), output::pattern),
        job.last.map_or_else(none, |last| time(last.at)),
        result_in_words(job).unwrap_or_else(none),
        next_run(job, now).map_or_else(none, time),
        job.leader.as_ref().map_or_else(|| "nobody".to_owned(), owner),
    ]
}
