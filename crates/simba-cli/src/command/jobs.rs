//! `simba jobs`: lists schedules, or the runs that they owe, and checks them.

use std::{collections::BTreeMap, process::ExitCode};

use simba::{
    PlannedInstant,
    clock::{BootClock, wall_time},
    presence,
    schedule::ScheduleRecord,
};
use simba_axum::{
    overview::{Fails, JobState},
    view::{PLACES, job_json, last_run},
};

use super::{
    leases::{inspect, owner},
    owed,
};
use crate::{
    args::JobsArgs,
    exit::{Exit, NO},
    output::{self, Format, log},
    screen::printable,
    settings::Settings,
};

pub(crate) fn jobs(settings: &Settings, args: &JobsArgs, format: Format) -> Result<ExitCode, Exit> {
    let (jobs, drained) = inspect(settings, async |inspector| {
        let drained = presence::drained(&inspector, &inspector.leases(PLACES).await?).await?;
        Ok((inspector.schedules(&args.prefix).await?, drained))
    })?;

    let now = wall_time(&BootClock);
    let drained: BTreeMap<_, _> =
        drained.iter().map(|node| (node.owner.node.as_str(), output::instant(node.until))).collect();

    if args.owed {
        list_owed(&jobs, now, format, args.check);
    } else {
        list(&jobs, &drained, now, format);
    }

    Ok(if args.check { check(&jobs, args, now) } else { ExitCode::SUCCESS })
}

/// Logs each reason for which these jobs fail `--check`.
fn check(jobs: &[ScheduleRecord], args: &JobsArgs, now: PlannedInstant) -> ExitCode {
    let mut problems: Vec<_> = jobs.iter().flat_map(|job| problems_of(job, args.owed, now)).collect();
    if jobs.is_empty() && args.prefix.is_empty() {
        problems.push("the store has no job; check its URL, and whether a node has started one".to_owned());
    } else if jobs.is_empty() {
        problems.push(format!(
            "no job's name starts with {:?}; check the name and the store, and whether the job was retired",
            args.prefix
        ));
    }

    for problem in &problems {
        log::error(&format!("check failed: {problem}"), NO);
    }
    if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(NO) }
}

fn problems_of(job: &ScheduleRecord, counts_owed: bool, now: PlannedInstant) -> Vec<String> {
    let counts = |fails| fails == Fails::Check || counts_owed && fails == Fails::OwedCheck;
    let problems = JobState::new(job, now).problems().into_iter().filter(|problem| counts(problem.fails));
    problems.map(|problem| printable(&format!("{:?} {}", job.name.as_str(), problem.text))).collect()
}

fn list(jobs: &[ScheduleRecord], drained: &BTreeMap<&str, String>, now: PlannedInstant, format: Format) {
    match format {
        Format::Json => {
            let jobs: Vec<_> = jobs.iter().map(|job| job_json(job, now)).collect();
            output::json(&serde_json::json!({ "v": 1, "jobs": jobs, "drained_until": drained }));
        }
        Format::Text => {
            if jobs.is_empty() {
                log::info("found no schedules");
                return;
            }
            output::table(
                ["JOB", "STATE", "SCHEDULE", "LAST RUN", "RESULT", "NEXT RUN", "LEADER", "DETAIL"],
                jobs.iter().map(|job| row(job, now)),
                &[],
            );
            for (node, until) in drained {
                output::line(format_args!("{node} is drained until {until}, and starts no runs"));
            }
        }
    }

    for job in jobs {
        for other in &job.others {
            log::warn(format!(
                "{:?}: {} stands by with a different schedule, {:?}, which has no effect until it leads; start all hosts with the same schedule",
                job.name.as_str(),
                other.held.owner,
                output::pattern(&other.pattern)
            ));
        }
    }
}

/// A check reports unknown and cut lists itself. It is silent if nothing is owed, because cron mails any
/// output.
fn list_owed(jobs: &[ScheduleRecord], now: PlannedInstant, format: Format, is_check: bool) {
    if !is_check {
        jobs.iter().filter_map(owed::why_unknown).for_each(log::warn);
    }

    if format == Format::Json {
        let jobs: Vec<_> = jobs.iter().map(|job| owed::to_json(job, now)).collect();
        output::json(&serde_json::json!({ "v": 1, "jobs": jobs }));
        return;
    }

    let mut rows = Vec::new();
    let lists = Vec::from_iter(jobs.iter().map(|job| job.owed_list(now)));
    for (job, list) in jobs.iter().zip(&lists) {
        if !is_check {
            owed::warn_if_cut(job, list);
        }
        for [time, outcome, detail] in owed::grouped_rows(job, list, now) {
            rows.push([job.name.to_string(), time, outcome, detail]);
        }
    }

    if !rows.is_empty() {
        output::table(["JOB", "SCHEDULED", "OUTCOME", "DETAIL"], rows, &[]);
        owed::advise("JOB", &lists);
    } else if !is_check && jobs.iter().all(ScheduleRecord::knows_owed_times) {
        log::info("the jobs' histories have no owed run");
    }
}

fn row(job: &ScheduleRecord, now: PlannedInstant) -> [String; 8] {
    let JobState { status, detail, last, .. } = JobState::new(job, now);
    let none = || "-".to_owned();
    let time = |at| job.when.as_ref().map_or_else(|| output::instant(at), |when| output::local(when, at));
    [
        job.name.to_string(),
        status.state.to_string(),
        output::pattern_of(job).unwrap_or_else(|| "unknown".to_owned()),
        last_run(job).map_or_else(none, |last| time(last.scheduled)),
        last.map_or_else(none, |last| last.result),
        status.next.map_or_else(none, time),
        job.leader.as_ref().map_or_else(|| "nobody".to_owned(), owner),
        detail,
    ]
    .map(|cell| printable(&cell))
}
