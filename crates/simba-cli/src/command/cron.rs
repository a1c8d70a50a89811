//! `simba cron FILE`: runs all jobs of a file with one session.

use std::{path::Path, process::ExitCode, rc::Rc, time::Duration};

use rustix::process::{Signal, geteuid};
use serde::Serialize;
use simba::{LeaseName, PlannedInstant, Timing};
use tokio::{
    signal::unix::{self, SignalKind},
    task::{LocalSet, spawn_blocking},
};

use crate::{
    args::{CronArgs, PlacementArgs},
    crontab,
    duration::show,
    exit::{DENIED, Exit, USAGE},
    guard, http,
    job::{
        Roster,
        file::{self, JobsFile},
        report::{self, Outages},
        report_late,
    },
    keeper::{Node, Start, deliver_output},
    output::{
        self, Format, log,
        shorten::{list, shorten},
    },
    process::{runtime::block_on, signals::Signals},
    settings::Settings,
    systemd::sd_notify,
};

/// How often the status for the log and the service manager is updated. Only people read it.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn cron(mut settings: Settings, args: &CronArgs) -> Result<ExitCode, Exit> {
    if let Some(job) = &args.test_alert {
        return test_alert(&settings, args, job.as_ref());
    }

    guard::raise_file_limit();
    block_on(LocalSet::new().run_until(async {
        // Also under `nohup`. A reload that comes before the store is reachable waits for it.
        let hangups = unix::signal(SignalKind::hangup())?;
        // On this thread, so that the jobs reuse the memory that the parser frees.
        let jobs = load(&args.file, &settings, args.placement, None)?;
        settings.timing = jobs.timing;

        http::begin(&args.page, &settings)?;
        tokio::spawn(guard::reap_orphans());
        let mut signals = Signals::without_hangup()?;

        let service = std::path::absolute(&args.file)?;
        let outages = Outages::watch(&settings, &service.to_string_lossy(), jobs.jobs.values());
        let start = Start { advertise: args.advertise.clone(), jitter: args.startup_jitter };
        let node = outages.connect(settings, &start, &mut signals).await?;

        let mut roster = Roster::new(Rc::clone(&node), Rc::clone(&outages));
        let (signal, exit) = tokio::select! {
            biased;
            signal = signals.ending() => (signal, Exit::by_signal(signal)),
            exit = node.locked_out() => (Signal::TERM, exit),
            Err(exit) = stand_by(&mut roster, jobs, hangups, args, &node) => (Signal::TERM, exit),
        };

        let stopped = stop(roster, signal, args.grace, &mut signals).await;
        outages.finish(Some(&exit), &mut signals).await;
        node.client.close().await;
        deliver_output(args.grace, &mut signals).await;
        stopped.and(Err(exit))
    }))
}

fn test_alert(settings: &Settings, args: &CronArgs, only: Option<&LeaseName>) -> Result<ExitCode, Exit> {
    let mut all = file::load(&args.file, settings, args.placement, None)?.jobs;
    let jobs = match only {
        Some(name) => {
            let unknown = || Exit::new(USAGE, format!("{} has no job \"{name}\"", args.file.display()));
            vec![all.remove(name).ok_or_else(unknown)?]
        }
        None => all.into_values().filter(|job| job.enabled).collect(),
    };
    report::send_test_alert(&jobs, settings)
}

pub(crate) fn import(args: &CronArgs) -> Result<ExitCode, Exit> {
    let imported = crontab::import(&args.file, args.system).map_err(|why| Exit::new(USAGE, why))?;
    output::line(imported.text.trim_end());
    imported.warnings.iter().for_each(log::warn);
    Ok(ExitCode::SUCCESS)
}

fn load(
    path: &Path,
    settings: &Settings,
    flags: PlacementArgs,
    running: Option<Timing>,
) -> Result<JobsFile, Exit> {
    let file = file::load(path, settings, flags, running)?;

    // `--check` only warns of this, so that anybody can validate a file.
    if !geteuid().is_root() {
        for job in file.jobs.values().filter(|job| job.enabled) {
            if let Some(launch) = &job.plan.launch {
                launch.account().map_err(|why| Exit::new(DENIED, format!("job \"{}\": {why}", job.name)))?;
            }
        }
    }

    Ok(file)
}

/// Reads the file on another thread, because the running commands need this one.
async fn reload(args: &CronArgs, settings: &Settings) -> Result<JobsFile, Exit> {
    let path = args.file.clone();
    let flags = args.placement;
    let settings = settings.clone();

    spawn_blocking(move || load(&path, &settings, flags, Some(settings.timing))).await.map_err(Exit::bug)?
}

/// Runs the jobs and reloads them. Returns only with an error.
async fn stand_by(
    roster: &mut Roster,
    jobs: JobsFile,
    mut hangups: unix::Signal,
    args: &CronArgs,
    node: &Node,
) -> Result<(), Exit> {
    let file = args.file.display();
    let status = |roster: &Roster| {
        let jobs = output::count(roster.enabled(), "job", "jobs");
        match roster.leading() {
            0 => format!("standing by for {jobs} from {file}"),
            leading => format!("leading {leading} of {jobs} from {file}"),
        }
    };

    roster.replace(jobs)?;
    log::info(format!("loaded {} from {file}", output::count(roster.enabled(), "job", "jobs")));
    sd_notify::ready(&status(roster));

    let mut reload_note = "";
    let mut logged_status = String::new();
    loop {
        let mut may_log = false;
        tokio::select! {
            biased;
            advanced = roster.advance() => advanced?,
            Some(()) = hangups.recv() => {
                let loaded = reload(args, &node.settings).await;
                match loaded.and_then(|jobs| roster.check(jobs)) {
                    Ok(jobs) => {
                        log::info(format!("reloaded {file}: {}", roster.replace(jobs)?));
                        reload_note = "";
                    }
                    Err(Exit { message, .. }) => {
                        log::warn(format!("cannot reload {file}; keeping the current jobs:\n{}", shorten(&message)));
                        reload_note = "; the last reload failed";
                    }
                }
            }
            () = tokio::time::sleep(STATUS_INTERVAL) => may_log = true,
        }

        let current = status(roster);
        if may_log && current != logged_status {
            logged_status.clone_from(&current);
            roster.log_outlook(current.clone());
        }

        let drain_note = if simba::control::drained().is_some() { "drained; " } else { "" };
        sd_notify::status(&format!("{drain_note}{current}{reload_note}"));
    }
}

async fn stop(
    mut roster: Roster,
    signal: Signal,
    grace: Duration,
    signals: &mut Signals,
) -> Result<(), Exit> {
    log::info(format!("stopping; running jobs have {} to finish", show(grace)));
    sd_notify::status("stopping");
    roster.stop(grace);

    let mut expired = std::pin::pin!(tokio::time::sleep(grace));
    let mut is_in_grace_period = true;
    while !roster.is_done() {
        tokio::select! {
            biased;
            advanced = roster.advance() => advanced?,
            signal = signals.ending() => {
                is_in_grace_period = false;
                roster.interrupt(signal.into());
            }
            () = &mut expired, if is_in_grace_period => {
                is_in_grace_period = false;
                let names = list(&roster.unfinished());
                if !names.is_empty() {
                    report_late(&names);
                    roster.interrupt(signal.into());
                }
            }
        }
    }
    Ok(())
}

#[derive(Serialize)]
struct CheckJson<'a> {
    v: u8,
    jobs: Vec<JobJson<'a>>,
}

#[derive(Serialize)]
struct JobJson<'a> {
    name: &'a str,
    schedule: String,
    enabled: bool,
    /// In the job's time zone.
    next: Option<String>,
    next_ms: Option<u64>,
    /// Why its command, a hook or the mailer cannot work on this host.
    warnings: Vec<String>,
}

pub(crate) fn check(settings: &Settings, args: &CronArgs, format: Format) -> Result<ExitCode, Exit> {
    let file = file::load(&args.file, settings, args.placement, None)?;
    report::outage_warnings(file.jobs.values()).iter().for_each(log::warn);

    let mut jobs = Vec::new();
    for (name, job) in &file.jobs {
        if let Some(caution) = job.when.caution() {
            log::warn(format!("\"{name}\": {caution}"));
        }

        let mut warnings = Vec::new();
        if job.enabled {
            let program = job.plan.program().check();
            warnings
                .extend(program.err().map(|exit| format!("\"{name}\" cannot run here: {}", exit.message)));
            warnings.extend(report::broken_hooks(job).iter().map(|why| format!("\"{name}\": {why}")));
        }
        warnings.iter().for_each(log::warn);

        let next = job.next_run();
        jobs.push(JobJson {
            name: name.as_str(),
            schedule: format!("{:#}", job.when),
            enabled: job.enabled,
            next: next.map(|next| output::local(&job.when, next)),
            next_ms: next.map(PlannedInstant::as_millis),
            warnings,
        });
    }

    if format == Format::Json {
        output::json(&CheckJson { v: 1, jobs });
    } else {
        let rows = jobs.into_iter().map(|job| {
            let none = if job.enabled { "-" } else { "disabled" };
            [job.name.to_owned(), job.schedule, job.next.unwrap_or_else(|| none.to_owned())]
        });
        output::table(["JOB", "SCHEDULE", "NEXT RUN"], rows, &[]);
    }
    Ok(ExitCode::SUCCESS)
}
