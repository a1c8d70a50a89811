//! Repairs many jobs side by side. Each gets its runs oldest first, until one fails.

use std::{cell::Cell, process::ExitCode};

use futures_util::{StreamExt, stream};
use rustix::process::Signal;
use simba::{
    Simba,
    schedule::{OwedTime, ScheduleRecord},
};
use tokio::sync::broadcast;

use super::{Failures, count_jobs, find_jobs, skip_if_paused};
use crate::{
    args::TriggerArgs,
    command::{
        confirm::Confirm,
        repair::{Stop, repair_all, row, times_to_repair},
    },
    exit::Exit,
    job::now,
    output::{self, Format, log},
    process::{
        runtime::block_on,
        signals::{Caught, Signals},
    },
    settings::Settings,
    store::client,
};

/// A job as the user has seen it, and the runs that it owes.
type Owing = (ScheduleRecord, Vec<OwedTime>);

pub(crate) fn repair(settings: &Settings, args: &TriggerArgs, format: Format) -> Result<ExitCode, Exit> {
    block_on(async {
        let (_, mut jobs) = find_jobs(settings, &args.jobs).await?;
        jobs.retain(|job| !skip_if_paused(job));

        let has_cleared = jobs.iter().any(|job| !job.owed_list(now()).cleared.is_empty());
        let mut failures = Failures::default();
        let mut owing = Vec::new();
        for job in jobs {
            match times_to_repair(&job, args) {
                Ok(times) if times.is_empty() => {}
                Ok(_) if !failures.admits(&job) => {}
                Ok(times) => owing.push((job, times)),
                Err(exit) => failures.add(&job.name, &exit),
            }
        }
        if owing.is_empty() {
            let other = if has_cleared { "other " } else { "" };
            log::info(format!(
                "found no {other}failed or missed run to repair in the jobs that are not paused"
            ));
            return failures.finish("repair");
        }

        show(&owing, format);
        Confirm::new(settings, args.yes).ask(&format!("Repair {}?", count_jobs(owing.len())))?;

        client::with(settings, Some(args.timeout), async |client| {
            let relay = broadcast::Sender::new(4);
            Repairs { client, args, format, relay, stopped_by: Cell::new(None) }.run(&owing, failures).await
        })
        .await
    })
}

fn show(owing: &[Owing], format: Format) {
    let mut rows = Vec::new();
    for (job, times) in owing {
        for [scheduled, outcome, detail] in times.iter().map(|time| row(job, time)) {
            rows.push([job.name.to_string(), scheduled, outcome, detail]);
        }
    }

    match format {
        Format::Text => output::table(["JOB", "SCHEDULED", "OUTCOME", "DETAIL"], rows, &[]),
        Format::Json => rows.iter().for_each(|row| log::info(row.join("  "))),
    }
}

struct Repairs<'a> {
    client: &'a Simba,
    args: &'a TriggerArgs,
    format: Format,
    /// Passes a stop signal to the open requests, which withdraw themselves.
    relay: broadcast::Sender<Caught>,
    stopped_by: Cell<Option<Signal>>,
}

impl Repairs<'_> {
    async fn run(&self, owing: &[Owing], mut failures: Failures) -> Result<ExitCode, Exit> {
        let mut signals = Signals::new(false)?;
        let mut results = stream::iter(owing)
            .map(|(job, times)| async move { (&job.name, self.repair_job(job, times).await) })
            .buffer_unordered(self.args.parallel.into());

        loop {
            tokio::select! {
                biased;
                signal = signals.ending() => {
                    self.stopped_by.set(Some(signal));
                    self.relay.send(signal.into()).ok();
                }
                result = results.next() => match result {
                    Some((_, Ok(()))) => {}
                    Some((name, Err(exit))) => failures.add(name, &exit),
                    None => break,
                },
            }
        }

        match (failures.finish("repair"), self.stopped_by.get()) {
            (Err(exit), Some(signal)) => Err(Exit::new(Exit::by_signal(signal).code, exit.message)),
            (result, _) => result,
        }
    }

    async fn repair_job(&self, job: &ScheduleRecord, times: &[OwedTime]) -> Result<(), Exit> {
        let mut signals = Signals::relayed(self.relay.subscribe());
        if let Some(signal) = self.stopped_by.get() {
            return Err(Exit::by_signal(signal));
        }

        let times = Vec::from_iter(times.iter().map(|time| time.scheduled));
        match repair_all(self.client, job, &times, self.args, self.format, &mut signals).await {
            Ok(()) => Ok(()),
            Err(Stop::Paused(exit)) => {
                let job = self.client.inspect().existing(job.name.as_str()).await?;
                if skip_if_paused(&job) { Ok(()) } else { Err(exit) }
            }
            Err(Stop::Run(code)) => Err(Exit::new(code, "")),
            Err(Stop::Error(exit)) => Err(exit),
        }
    }
}
