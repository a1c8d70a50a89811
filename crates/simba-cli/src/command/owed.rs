//! `simba history NAME --owed`: lists the scheduled times that lack a success.

use std::process::ExitCode;

use serde_json::{Value, json};
use simba::{
    PlannedInstant,
    schedule::{
        OwedList, OwedTime, Preview, RunOutcome, ScheduleRecord, cleared_repair_template, command_line,
        repair_template,
    },
};
use simba_axum::{
    overview::{cut_list, unknown_list},
    view::RANGE_COMMANDS,
};

use super::manage::with_schedule;
use crate::{
    args::HistoryArgs,
    exit::{Exit, UNAVAILABLE},
    job::now,
    output::{self, Format, log},
    settings::Settings,
};

pub(super) fn list(settings: &Settings, args: &HistoryArgs, format: Format) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let job = with_schedule(settings, &args.name, async |store| store.existing(name).await)?;
    if let Some(why) = why_unknown(&job) {
        return Err(Exit::new(UNAVAILABLE, why));
    }

    let now = now();
    if format == Format::Json {
        let mut list = to_json(&job, now);
        list["v"] = 1.into();
        output::json(&list);
        return Ok(ExitCode::SUCCESS);
    }

    let list = job.owed_list(now);
    let rows = rows(&job, &list, now);
    if rows.is_empty() {
        log::info(format!("the history of {name:?} has no owed run"));
    } else {
        output::table(
            ["SCHEDULED", "OUTCOME", "DETAIL"],
            rows.into_iter().map(|row| [row.time, row.outcome, row.detail]),
            &[],
        );
    }

    warn_if_cut(&job, &list);
    advise(name, &[list]);
    Ok(ExitCode::SUCCESS)
}

/// Prints the commands that settle the runs of these lists. `job` is a name or a placeholder.
pub(super) fn advise(job: &str, lists: &[OwedList]) {
    let mark = command_line(job, "mark-done --at TIME --reason TEXT");

    if lists.iter().flat_map(|list| &list.times).any(|time| time.is_final) {
        log::info(format!("to repair a run: {}; if its work is done: {mark}", repair_template(job, "TIME")));
    }
    if lists.iter().any(|list| list.count() + list.cleared.len() > 1) {
        let [repair, mark] = RANGE_COMMANDS.map(|words| command_line(job, words));
        log::info(format!("to repair all failed and missed runs: {repair}; to mark a range: {mark}"));
    }
    if lists.iter().any(|list| !list.cleared.is_empty()) {
        let repair = cleared_repair_template(job, "TIME");
        log::info(format!("check the work of a cleared run first; if it is done: {mark}; if not: {repair}"));
    }
}

/// The message for a job whose owed times are unknown, so that its list would mislead.
pub(super) fn why_unknown(job: &ScheduleRecord) -> Option<String> {
    unknown_list(job).map(|problem| format!("{:?} {problem}", job.name.as_str()))
}

pub(super) fn to_json(job: &ScheduleRecord, now: PlannedInstant) -> Value {
    let list = job.owed_list(now);
    let preview = Preview::of_unchanged(job, now);

    let describe = |time: &OwedTime| {
        let forecast = Forecast::of(time, preview.as_ref());
        json!({
            "scheduled": output::instant(time.scheduled),
            "scheduled_ms": time.scheduled.as_millis(),
            "outcome": time.outcome.map_or("due", RunOutcome::as_str),
            "started": time.started.map(output::instant),
            "started_ms": time.started.map(PlannedInstant::as_millis),
            "manual": time.is_manual,
            "uncertain": time.is_uncertain,
            "final": time.is_final,
            "passed_over": matches!(forecast, Forecast::NoRestart | Forecast::Skipped),
        })
    };
    json!({
        "name": job.name.as_str(),
        "known": job.knows_owed_times(),
        "owed": Vec::from_iter(list.times.iter().map(describe)),
        "cleared": Vec::from_iter(list.cleared.iter().map(describe)),
        "cut": list.cut_until.is_some(),
        "cut_until": list.cut_until.map(output::instant),
    })
}

/// An owed run, and its cells in a table.
struct Row {
    scheduled: PlannedInstant,
    time: String,
    outcome: String,
    detail: String,
}

/// The cells of the [`rows`], with one line for consecutive runs that have the same outcome and detail.
pub(super) fn grouped_rows(job: &ScheduleRecord, list: &OwedList, now: PlannedInstant) -> Vec<[String; 3]> {
    let continues = |row: &Row, next: &Row| {
        let has_same_reason = row.outcome == next.outcome && row.detail == next.detail;
        has_same_reason && job.are_consecutive(row.scheduled, next.scheduled)
    };

    let line = |group: &[Row]| {
        let Row { time, outcome, detail, .. } = &group[0];
        match group {
            [_, .., last] => [
                format!("{time} to {}", last.time),
                format!("{outcome}, {} runs", group.len()),
                detail.clone(),
            ],
            _ => [time, outcome, detail].map(String::clone),
        }
    };
    rows(job, list, now).chunk_by(continues).map(line).collect()
}

/// Each run, its outcome and what becomes of it, oldest first.
fn rows(job: &ScheduleRecord, list: &OwedList, now: PlannedInstant) -> Vec<Row> {
    let Some(when) = &job.when else { return Vec::new() };
    let preview = Preview::of_unchanged(job, now);

    let mut times: Vec<_> =
        list.times.iter().map(|time| (time, Forecast::of(time, preview.as_ref()))).collect();
    times.extend(list.cleared.iter().map(|time| (time, Forecast::Cleared)));
    times.sort_by_key(|(time, _)| time.scheduled);

    let row = |(time, forecast): (&OwedTime, Forecast)| {
        let cause = if time.is_manual { " (repair)" } else { "" };
        let detail = match forecast {
            Forecast::Cleared => "cleared by a manual run; check whether its work was done",
            Forecast::Final if time.is_uncertain && time.had_started() => {
                "will not run by itself; uncertain, so check whether its work was done"
            }
            Forecast::Final if time.is_uncertain => "will not run by itself; check whether it should",
            Forecast::Final => "will not run by itself",
            Forecast::Running => "in progress",
            Forecast::NoRestart => "will not run by itself, unless you edit the job",
            Forecast::Skipped => "will be skipped",
            Forecast::Open => "may still run by itself",
        };
        Row {
            scheduled: time.scheduled,
            time: output::local(when, time.scheduled),
            outcome: time.state().replace('_', " ") + cause,
            detail: detail.to_owned(),
        }
    };
    times.into_iter().map(row).collect()
}

pub(super) fn warn_if_cut(job: &ScheduleRecord, list: &OwedList) {
    if let Some(problem) = cut_list(job, list.cut_until) {
        log::warn(format!("{:?} {problem}", job.name.as_str()));
    }
}

/// What becomes of an owed time. `simba cron --plan` says the same of an unchanged job.
enum Forecast {
    Cleared,
    Final,
    Running,
    NoRestart,
    Skipped,
    Open,
}

impl Forecast {
    fn of(time: &OwedTime, preview: Option<&Preview>) -> Self {
        if time.is_final {
            return Self::Final;
        }
        if time.outcome == Some(RunOutcome::Running) {
            return Self::Running;
        }
        if time.needs_repair {
            return Self::NoRestart;
        }
        let Some(preview) = preview else { return Self::Open };

        if preview.skipped.iter().any(|run| run.covers(time.scheduled)) { Self::Skipped } else { Self::Open }
    }
}
