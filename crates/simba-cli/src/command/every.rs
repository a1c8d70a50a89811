//! `simba every NAME --cron PATTERN -- COMMAND`: runs the command on a schedule, each time on one host.

use std::{ops::ControlFlow, process::ExitCode, time::Duration};

use serde::Serialize;
use simba::{
    Election, Interrupt, PlannedInstant,
    clock::{BootClock, Clock},
    schedule::{Calendar, Tick, When},
};
use tokio::sync::mpsc;

use crate::{
    args::EveryArgs,
    clock::boot_nanos,
    exit::{Exit, LOST, USAGE},
    keeper::{self, Handoff, Keeper, Outcome},
    log,
    output::{self, Format},
    sd_notify::ready,
    settings::Settings,
    signals::Signals,
};

pub(crate) fn every(settings: Settings, args: &EveryArgs, format: Format) -> Result<ExitCode, Exit> {
    let when = when(args)?;
    if let Some(count) = args.next {
        return show_next(&when, count, format);
    }
    Keeper::serve(settings, &args.command, &args.page, async |keeper, signals| {
        let (to, queue) = mpsc::unbounded_channel();
        let election = start(keeper, args, when, to)?;
        stand_by(keeper, signals, &election, queue, args.history_stderr).await
    })
}

fn when(args: &EveryArgs) -> Result<When, Exit> {
    let when = match (&args.every, &args.cron, &args.after) {
        (Some(period), ..) => When::every_at(*period, args.offset.unwrap_or(Duration::ZERO)),
        (_, Some(pattern), _) => When::cron(pattern, &args.tz),
        (.., Some(delay)) => When::after(*delay),
        (None, None, None) => {
            return Err(Exit::new(USAGE, "no schedule specified; use --every, --cron or --after"));
        }
    };
    when.map_err(|error| Exit::new(USAGE, error.to_string()))
}

#[derive(Serialize)]
struct NextJson {
    v: u8,
    planned: String,
    planned_ms: u64,
    /// As the clocks in the pattern's time zone show it.
    local: String,
}

fn show_next(when: &When, count: u32, format: Format) -> Result<ExitCode, Exit> {
    if let Some(caution) = when.caution() {
        log::warn(caution);
    }
    let mut at = PlannedInstant::from_millis(BootClock.unix_millis());
    for _ in 0..count {
        at = at.and_then(|at| when.next_after(at));
        let Some(planned) = at else {
            if when.next_after(PlannedInstant::default()).is_none() {
                return Err(Exit::new(
                    USAGE,
                    "--after has no fixed scheduled times; use --next with --every or --cron",
                ));
            }
            break;
        };
        let local = output::local(when, planned);
        let is_read = match format {
            Format::Text => output::line(local),
            Format::Json => output::json(&NextJson {
                v: 1,
                planned: output::instant(planned),
                planned_ms: planned.as_millis(),
                local,
            }),
        };
        if !is_read {
            break;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn start(
    keeper: &Keeper,
    args: &EveryArgs,
    when: When,
    to: mpsc::UnboundedSender<Handoff<Tick>>,
) -> Result<Election, simba::Error> {
    log::info(format!("standing by for {:?}, {when}", args.name.as_str()));
    let program = keeper.program();
    // Otherwise a typo would show only at the first scheduled time.
    if let Err(exit) = program.check() {
        log::warn(format!("{}; until that is fixed, this host leaves each run to the others", exit.message));
    }
    let mut schedule = keeper
        .client
        .schedule(args.name.as_str(), when)?
        .missed(args.missed)
        .jitter(args.spread.unwrap_or(Duration::ZERO))
        .check(move || program.check().map_err(|exit| exit.message))
        // The run ends with the last process of the command, and the keeper ends that in time.
        .interrupt(Interrupt::Cooperative);
    if args.at_least_once {
        schedule = schedule.at_least_once();
    }
    if let Some(restarts) = args.max_restarts {
        schedule = schedule.max_restarts(restarts);
    }
    if let Some(timeout) = args.command.max_run {
        schedule = schedule.record_timeout(timeout);
    }
    if let Some(delay) = args.initial_delay {
        schedule = schedule.initial_delay(delay);
    }
    if let Some(timeout) = args.command.progress_timeout {
        schedule = schedule.progress_timeout(timeout);
    }
    schedule.run(to, hand_off)
}

/// Hands a run to the main task. A run that does not start must not count as run: the next term repeats or reports it. A failure in a valid
/// term would count, so this waits for the end of the term.
async fn hand_off(tick: Tick, to: mpsc::UnboundedSender<Handoff<Tick>>) -> Result<(), String> {
    let term = tick.term().clone();
    match keeper::try_hand_off(tick, to).await {
        Some(result) => result,
        None => {
            term.revoked().await;
            Err(keeper::NOT_STARTED.to_owned())
        }
    }
}

/// The outcome of a command that stopped because `simba check` told it to.
const STOPPED_ITSELF: Outcome = Outcome::Exited(LOST);

/// Counts how often the command stopped itself at one instant.
#[derive(Default)]
struct SelfStops {
    instant: PlannedInstant,
    count: u32,
}

impl SelfStops {
    /// After so many the run counts as failed. Otherwise a command that always stops itself would block all later instants.
    const MOST: u32 = 3;

    /// Whether the command stopped itself, and the run may be repeated.
    fn may_repeat(&mut self, instant: PlannedInstant, outcome: Outcome) -> bool {
        if outcome != STOPPED_ITSELF {
            return false;
        }
        if self.instant != instant {
            *self = Self { instant, count: 0 };
        }
        self.count += 1;
        self.count < Self::MOST
    }
}

async fn stand_by(
    keeper: &Keeper,
    signals: &mut Signals,
    election: &Election,
    mut queue: mpsc::UnboundedReceiver<Handoff<Tick>>,
    keeps_stderr: bool,
) -> Result<ExitCode, Exit> {
    ready("standing by");
    let mut stops = SelfStops::default();
    loop {
        let (tick, done) = match keeper.next_work(signals, election, &mut queue).await? {
            ControlFlow::Continue(work) => work,
            ControlFlow::Break(code) => return Ok(code),
        };
        let outcome = run(keeper, signals, &tick, keeps_stderr).await;
        if outcome == Outcome::TooLong {
            tick.set_timed_out();
        }
        tick.set_exit_code(outcome.code());
        let asked_to_end = signals.was_asked_to_end();
        let cut_off = outcome.is_cut_off()
            || matches!(outcome, Outcome::NotStarted(_))
            || stops.may_repeat(tick.planned_instant(), outcome);
        // The guard cuts a run off before the deadline, and a late renewal may keep the term valid. So the term ends first, or the run
        // would count as finished, and --at-least-once would not repeat it.
        let given_up = if asked_to_end {
            Some(election.stop())
        } else {
            cut_off.then(|| election.step_down(keeper.client.timing().renew()))
        };
        if given_up.is_some() {
            tick.term().revoked().await;
        }
        // A command that exits with 0 after a stop signal may have done its work or not.
        let unsure = Err("stopped when the lease was released or lost".to_owned());
        let result = if tick.term().is_valid() { outcome.result() } else { outcome.result().and(unsure) };
        // The receiver may have ended with the term.
        drop(done.send(result));
        if let Some(given_up) = given_up {
            given_up.await;
        }
        if asked_to_end {
            return Ok(ExitCode::from(outcome.code()));
        }
    }
}

async fn run(keeper: &Keeper, signals: &mut Signals, tick: &Tick, keeps_stderr: bool) -> Outcome {
    let (name, planned_at) = (tick.term().name().as_str(), output::instant(tick.planned_instant()));
    let missed = match tick.missed() {
        0 => String::new(),
        missed => format!(", after {missed} missed runs"),
    };
    let what = if tick.is_by_hand() { "triggered manually at" } else { "scheduled for" };
    log::info(format!("running {name:?} {what} {planned_at}, with token {}{missed}", tick.token()));
    let variables = vec![
        ("SIMBA_RUN_ID", Some(format!("{name}@{}", tick.planned_millis()))),
        ("SIMBA_SCHEDULED_AT", Some(planned_at.clone())),
        ("SIMBA_MISSED", Some(tick.missed().to_string())),
        ("SIMBA_BY_HAND", tick.is_by_hand().then(|| "1".to_owned())),
    ];
    let begun = boot_nanos();
    let outcome = if keeps_stderr {
        let (outcome, stderr) = keeper.run_with_stderr(tick.term(), variables, signals).await;
        tick.set_stderr(&stderr);
        outcome
    } else {
        keeper.run(tick.term(), variables, signals).await
    };
    if let Err(why) = outcome.result() {
        let lasted = Duration::from_nanos(boot_nanos().saturating_sub(begun));
        let text = format!("the run of {name:?} {what} {planned_at} {why}");
        log::failed_run(&text, name, outcome.code(), lasted);
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba::Simba;

    /// Nobody starts the first run, and its term ends a moment later.
    #[tokio::test]
    async fn a_run_that_nobody_begins_is_left_to_the_next_term() {
        let client = Simba::connect("memory:").await.expect("a store in memory");
        let mut runs = Vec::new();
        for _ in 0..2 {
            let (to, mut queue) = mpsc::unbounded_channel();
            let when = When::every(Duration::from_millis(10)).expect("a period");
            let schedule = client.schedule("a", when).expect("a name").at_least_once();
            let election =
                schedule.interrupt(Interrupt::Cooperative).run(to, hand_off).expect("the name is free");
            let (tick, done) = queue.recv().await.expect("a run");
            runs.push(tick.planned_instant());
            drop((done, queue));
            tokio::time::sleep(Duration::from_millis(100)).await;
            election.stop().await;
        }
        client.close().await;
        assert_eq!(runs[0], runs[1]);
    }
}
