//! `simba cron --plan FILE`: says what would happen if all hosts loaded the file now. It writes nothing.

use std::{collections::BTreeMap, process::ExitCode};

use serde_json::{Value, json};
use simba::{
    PlannedInstant,
    schedule::{DefinitionChange, Difference, Pause, Preview, Run, ScheduleRecord},
};

use super::leases::inspect;
use crate::{
    args::CronArgs,
    exit::Exit,
    job::{Job, file, now},
    output::{self, Format, log, shorten::list},
    settings::Settings,
};

pub(crate) fn plan(settings: &Settings, args: &CronArgs, format: Format) -> Result<ExitCode, Exit> {
    let file = file::load(&args.file, settings, args.placement, None)?;
    let (stored, pauses) = inspect(settings, async |store| {
        let stored = store.schedules("").await?;

        // A job that is not listed may be retired, and returns with its pause.
        let listed = stored.iter().filter(|job| file.jobs.contains_key(&job.name)).count();
        let pauses = if listed < file.jobs.len() { store.active_pauses("").await? } else { BTreeMap::new() };
        Ok((stored, pauses))
    })?;
    let stored: BTreeMap<_, _> = stored.iter().map(|job| (&job.name, job)).collect();

    let now = now();
    let plans: Vec<_> = file
        .jobs
        .values()
        .map(|job| JobPlan::new(job, stored.get(&job.name).copied(), pauses.get(&job.name), now))
        .collect();

    // Only the jobs of a file record a definition. They may belong to another file.
    let is_of_a_file =
        |job: &ScheduleRecord| job.history.plan.as_ref().is_some_and(|plan| plan.definition.is_some());
    let others = stored.values().filter(|job| is_of_a_file(job) && !file.jobs.contains_key(&job.name));
    let others: Vec<String> = others.map(|job| job.name.to_string()).collect();

    if format == Format::Json {
        let jobs: Vec<_> = plans.iter().map(JobPlan::json).collect();
        output::json(&json!({ "v": 1, "jobs": jobs, "not_in_file": others }));
        return Ok(ExitCode::SUCCESS);
    }

    output::table(["JOB", "CHANGE", "RUNS NOW", "SKIPS", "NEXT RUN"], plans.iter().map(JobPlan::row), &[]);
    for plan in &plans {
        for note in plan.notes() {
            output::line(format!("{}: {note}", plan.job.name));
        }
    }
    if !others.is_empty() {
        log::info(format!("the store also has {}, which this file would not run", list(&others)));
    }
    Ok(ExitCode::SUCCESS)
}

/// The key of a setting in a jobs file.
fn key(change: &Difference) -> &'static str {
    if change.setting == "timeout" { "max_run" } else { change.setting }
}

struct JobPlan<'a> {
    job: &'a Job,
    preview: Preview,
    is_paused: bool,
}

impl<'a> JobPlan<'a> {
    fn new(
        job: &'a Job,
        stored: Option<&ScheduleRecord>,
        pause: Option<&Pause>,
        now: PlannedInstant,
    ) -> Self {
        let definition = job.definition.as_ref().map(String::as_bytes);
        // The leader records the guard's time limit as its own.
        let mut options = job.options.clone();
        options.timeout = job.plan.max_run;

        let mut preview = Preview::of(stored, &job.when, &options, definition, now);
        // A retired job returns as a new one, but with its pause.
        if stored.is_none()
            && let Some(pause) = pause
        {
            preview.wait_for(pause, &job.when);
        }
        if !job.enabled {
            preview.disable();
        }

        let pause = stored.map_or(pause, |stored| stored.pause.as_ref());
        Self { job, preview, is_paused: pause.is_some_and(|pause| pause.is_active(now)) }
    }

    const fn change(&self) -> &'static str {
        match self.preview.change {
            _ if !self.job.enabled => "disabled",
            DefinitionChange::New => "new",
            DefinitionChange::Unchanged => "unchanged",
            _ => "changed",
        }
    }

    fn time(&self, time: PlannedInstant) -> String {
        output::local(&self.job.when, time)
    }

    fn range(&self, first: PlannedInstant, last: PlannedInstant, count: usize) -> String {
        if count == 1 {
            self.time(first)
        } else {
            format!("{} to {} ({count})", self.time(first), self.time(last))
        }
    }

    fn row(&self) -> [String; 5] {
        let Preview { runs, skipped, next, .. } = &self.preview;
        let runs = runs.first().zip(runs.last()).map(|(first, last)| self.range(*first, *last, runs.len()));

        let skipped =
            skipped.iter().map(|run| self.range(run.scheduled, run.last_time(), run.missed as usize));
        let skipped = skipped.reduce(|all, range| format!("{all}, {range}"));

        let cell = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
        let next = next.map(|next| self.time(next));
        [self.job.name.to_string(), self.change().to_owned(), cell(runs), cell(skipped), cell(next)]
    }

    fn what_changes(&self) -> Option<String> {
        if self.preview.change != DefinitionChange::Changed || !self.job.enabled {
            return None;
        }
        if self.preview.differences.is_empty() {
            return Some(
                "changes a key whose value the store does not keep, such as command or env".to_owned(),
            );
        }

        let value = |value: &Option<String>| {
            value.as_ref().map_or_else(|| "none".to_owned(), |value| format!("{value:?}"))
        };
        let describe = |change: &Difference| {
            format!("{} from {} to {}", key(change), value(&change.from), value(&change.to))
        };
        let changes: Vec<_> = self.preview.differences.iter().map(describe).collect();
        Some(format!("changes {}", changes.join(", ")))
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.what_changes());

        let notices = self.preview.notices.iter();
        notes.extend(notices.map(|(time, what)| format!("{} is {what}", self.time(*time))));

        if let Some(time) = self.preview.cancelled_retry {
            notes.push(format!(
                "the run for {} waits for a retry, which this change cancels",
                self.time(time)
            ));
        }
        if self.is_paused {
            notes.push("the job is paused".to_owned());
        }
        notes
    }

    fn json(&self) -> Value {
        let run = |time: &PlannedInstant| json!({ "scheduled": output::instant(*time), "scheduled_ms": time.as_millis() });
        let skipped = |run: &Run| {
            json!({
                "scheduled": output::instant(run.scheduled),
                "scheduled_ms": run.scheduled.as_millis(),
                "until": output::instant(run.last_time()),
                "until_ms": run.last_time().as_millis(),
                "count": run.missed,
                "outcome": run.outcome.as_str(),
            "uncertain": run.uncertain,
            })
        };

        let change =
            |change: &Difference| json!({ "key": key(change), "from": change.from, "to": change.to });

        json!({
            "name": self.job.name,
            "schedule": format!("{:#}", self.job.when),
            "change": self.change(),
            "changes": Vec::from_iter(self.preview.differences.iter().map(change)),
            "paused": self.is_paused,
            "runs_now": Vec::from_iter(self.preview.runs.iter().map(run)),
            "skipped": Vec::from_iter(self.preview.skipped.iter().map(skipped)),
            "notes": self.notes(),
            "next": self.preview.next.map(|next| self.time(next)),
            "next_ms": self.preview.next.map(PlannedInstant::as_millis),
        })
    }
}
