//! `simba mark-done NAME`: records that one run, or each owed run in a range, was done outside Simba.

use std::{ops::RangeInclusive, process::ExitCode};

use serde_json::json;
use simba::{
    PlannedInstant,
    schedule::{MarkDoneError, MarkedDone, ScheduleRecord, command_line},
};

use super::{
    confirm::Confirm,
    manage::{operator, with_schedule},
    owed::{warn_if_cut, why_unknown},
};
use crate::{
    args::MarkDoneArgs,
    exit::{BUSY, Exit, NO, UNAVAILABLE, USAGE},
    job::now,
    log,
    output::{self, Format},
    runtime::block_on,
    settings::Settings,
    store,
};

pub(crate) fn mark_done(
    settings: &Settings,
    args: &MarkDoneArgs,
    no_input: bool,
    format: Format,
) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    if args.reason.trim().is_empty() {
        return Err(Exit::new(
            USAGE,
            "--reason is empty; say how the work was done, for those who read the history",
        ));
    }

    let job = with_schedule(settings, &args.name, async |store| store.existing(name).await)
        .map_err(|exit| if exit.code == USAGE { exit } else { unconfirmed(&exit) })?;
    let times = match args.from.zip(args.until) {
        Some((from, until)) => list_range(&job, &(from..=until), format)?,
        None => Vec::from_iter(args.at),
    };

    let dropped = job.dropped_by_marks(&times, now());
    if !dropped.is_empty() {
        log::warn(format!(
            "the history has limited room, so these unmarked runs will drop off the owed list, and will not start by \
             themselves: {}; to run one: {}",
            Vec::from_iter(dropped.iter().map(|time| job.local(*time))).join(", "),
            command_line(&job.name, "trigger --at TIME --wait")
        ));
    }
    if args.at.is_none() && !times.is_empty() {
        let runs = output::count(times.len(), "run", "runs");
        Confirm { yes: args.yes, no_input }
            .ask(&format!("Mark {runs} of {name:?} as done? You cannot undo that."))?;
    }

    let store = store::inspector(settings)?;
    block_on(async {
        for time in &times {
            let marked = store.mark_done(name, *time, &args.reason, &operator()).await;
            if marked.is_err() && args.at.is_none() {
                log::warn(format!("stopped at {}; repeat this command to mark the rest", job.local(*time)));
            }
            report(name, *time, marked.map_err(exit)?, format);
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Prints the owed runs in a range, and returns their scheduled times, oldest first.
fn list_range(
    job: &ScheduleRecord,
    range: &RangeInclusive<PlannedInstant>,
    format: Format,
) -> Result<Vec<PlannedInstant>, Exit> {
    let range_text = format!("from {} until {}", job.local(*range.start()), job.local(*range.end()));
    if range.is_empty() || *range.end() > now() {
        let text = format!("cannot mark the runs {range_text}: --until must lie between --from and now");
        return Err(Exit::new(USAGE, text));
    }
    if let Some(why) = why_unknown(job) {
        return Err(Exit::new(UNAVAILABLE, format!("{why}; nothing was marked")));
    }

    let list = job.owed_list(now());
    let mut runs = Vec::from_iter(list.times.iter().chain(&list.cleared));
    runs.retain(|run| range.contains(&run.scheduled));
    runs.sort_by_key(|run| run.scheduled);

    let rows = runs.iter().map(|run| [job.local(run.scheduled), run.state().replace('_', " ")]);
    match format {
        _ if runs.is_empty() => log::info(format!("\"{}\" owes no run {range_text}", job.name)),
        Format::Text => output::table(["SCHEDULED", "OUTCOME"], rows, &[]),
        Format::Json => rows.for_each(|row| log::info(row.join("  "))),
    }

    warn_if_cut(job, &list);
    Ok(runs.iter().map(|run| run.scheduled).collect())
}

fn exit(error: MarkDoneError) -> Exit {
    match error {
        MarkDoneError::NotPast(_) => Exit::new(USAGE, error.to_string()),
        MarkDoneError::Running(_) | MarkDoneError::Requested(_) => Exit::new(BUSY, error.to_string()),
        MarkDoneError::StartedMeanwhile(_) => Exit::new(NO, error.to_string()),
        MarkDoneError::Simba(error) => unconfirmed(&error.into()),
        _ => Exit::new(UNAVAILABLE, error.to_string()),
    }
}

fn unconfirmed(exit: &Exit) -> Exit {
    Exit::new(exit.code, format!("{}\nthe run may still start; repeat this command", exit.message))
}

fn report(name: &str, time: PlannedInstant, marked: MarkedDone, format: Format) {
    let scheduled = output::instant(time);
    let ignored_by: Vec<String> = marked.ignored_by.iter().map(ToString::to_string).collect();
    match format {
        Format::Json => output::json(&json!({
            "v": 1,
            "name": name,
            "scheduled": scheduled,
            "scheduled_ms": time.as_millis(),
            "was_owed": marked.was_owed,
            "earlier_run": marked.earlier_run.as_ref().map(|run| json!({
                "outcome": run.outcome.as_str(),
                "node": run.node,
                "started": run.started.map(output::instant),
            })),
            "ignored_by": ignored_by,
        })),
        Format::Text if marked.was_owed => output::line(format!("{name}: marked {scheduled} as done")),
        Format::Text => output::line(format!("{name}: {scheduled} was not owed, and will not run")),
    };

    match marked.remark {
        Some(remark) if marked.was_owed => log::info(remark),
        Some(remark) => log::warn(remark),
        None => {}
    }
    if !marked.was_owed {
        log::warn(format!(
            "{scheduled} was not owed, so the job's state is unchanged; if you meant another, see `simba history {name} --owed`"
        ));
    }
    if !ignored_by.is_empty() {
        log::warn(format!(
            "these processes run an older version of simba, and could still start that run if they lead {name:?}: {}; upgrade or stop them",
            ignored_by.join(", ")
        ));
    }
}
