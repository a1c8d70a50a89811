//! `simba jobs`: lists schedules, or the times that they owe.

use std::{collections::BTreeMap, process::ExitCode};

use simba::{
    PlannedInstant,
    clock::{BootClock, Clock},
    presence,
    schedule::ScheduleRecord,
};
use simba_axum::{
    overview::JobState,
    view::{Job, PLACES, last_run, result_in_words},
};

use super::{
    leases::{inspect, owner},
    owed,
};
use crate::{
    args::JobsArgs,
    exit::Exit,
    log,
    output::{self, Format},
    screen::printable,
    settings::Settings,
};

pub(crate) fn jobs(settings: &Settings, args: &JobsArgs, format: Format) -> Result<ExitCode, Exit> {
    let (jobs, drained) = inspect(settings, async |inspector| {
        let drained = presence::drained(&inspector, &inspector.leases(PLACES).await?).await?;
        Ok((inspector.schedules(&args.prefix).await?, drained))
    })?;

    let now = PlannedInstant::from_millis(BootClock.unix_millis()).unwrap_or(PlannedInstant::MAX);
    if args.owed {
        list_owed(&jobs, now, format);
        return Ok(ExitCode::SUCCESS);
    }

    let drained: BTreeMap<_, _> =
        drained.iter().map(|node| (node.owner.node.as_str(), output::instant(node.until))).collect();

    match format {
        Format::Json => {
            let jobs: Vec<_> = jobs.iter().map(|job| Job::new(job, now)).collect();
            output::json(&serde_json::json!({ "v": 1, "jobs": jobs, "drained_until": drained }));
        }
        Format::Text => {
            if jobs.is_empty() {
                log::info("there are no schedules in this store");
                return Ok(ExitCode::SUCCESS);
            }
            output::table(
                ["JOB", "STATE", "SCHEDULE", "LAST RUN", "RESULT", "NEXT RUN", "LEADER", "DETAIL"],
                jobs.iter().map(|job| row(job, now)),
                &[],
            );
            for (node, until) in &drained {
                output::line(format_args!("{node} is drained until {until}, and starts no runs"));
            }
        }
    }

    for job in &jobs {
        for other in &job.others {
            log::warn(format!(
                "{:?}: {} stands by with a different schedule, {:?}, which has no effect until it leads; start all hosts with the same schedule",
                job.name.as_str(),
                other.held.owner,
                output::pattern(&other.pattern)
            ));
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn list_owed(jobs: &[ScheduleRecord], now: PlannedInstant, format: Format) {
    jobs.iter().filter_map(owed::why_unknown).for_each(log::warn);

    if format == Format::Json {
        let jobs: Vec<_> = jobs.iter().map(|job| owed::to_json(job, now)).collect();
        output::json(&serde_json::json!({ "v": 1, "jobs": jobs }));
        return;
    }

    let mut rows = Vec::new();
    for job in jobs {
        let list = job.owed_list(now);
        owed::warn_if_cut(job, &list);
        for [time, outcome, detail] in owed::rows(job, &list, now) {
            rows.push([job.name.to_string(), time, outcome, detail]);
        }
    }

    if !rows.is_empty() {
        output::table(["JOB", "SCHEDULED", "OUTCOME", "DETAIL"], rows, &[]);
        log::info("to run a time: simba trigger JOB --at TIME --owed --wait");
    } else if jobs.iter().all(ScheduleRecord::knows_owed_times) {
        log::info("no scheduled time in the jobs' histories lacks a success");
    }
}

fn row(job: &ScheduleRecord, now: PlannedInstant) -> [String; 8] {
    let JobState { status, detail, .. } = JobState::new(job, now);
    let none = || "-".to_owned();
    let time = |at| job.when.as_ref().map_or_else(|| output::instant(at), |when| output::local(when, at));
    [
        job.name.to_string(),
        status.state.to_string(),
        output::pattern_of(job).unwrap_or_else(|| "unknown".to_owned()),
        last_run(job).map_or_else(none, |last| time(last.scheduled)),
        result_in_words(job).unwrap_or_else(none),
        status.next.map_or_else(none, time),
        job.leader.as_ref().map_or_else(|| "nobody".to_owned(), owner),
        detail,
    ]
    .map(|cell| printable(&cell))
}
