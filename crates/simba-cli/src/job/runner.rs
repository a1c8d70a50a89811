//! Starts the schedule of a job, and runs its command when the schedule says so.

use std::{process::ExitCode, sync::Arc, time::Duration};

use simba::{Election, Interrupt, PlannedInstant, schedule::Tick};
use tokio::sync::mpsc;

use super::{
    Job,
    hooks::{Hooks, LastOutput},
};
use crate::{
    clock::boot_nanos,
    exit::{Exit, LOST},
    keeper::{self, Capture, Handoff, Keeper, Outcome, Streams},
    log, output,
    signals::Signals,
};

/// A started job.
pub(crate) struct Runner {
    job: Arc<Job>,
    pub(crate) election: Election,
    /// The runs that are due.
    pub(crate) queue: mpsc::UnboundedReceiver<Handoff<Tick>>,
    stops: SelfStops,
    last_output: LastOutput,
}

impl Runner {
    pub(crate) fn start(keeper: &Keeper, job: Arc<Job>) -> Result<(Self, Hooks), Exit> {
        let program = keeper.program();
        // Otherwise a typo would show only at the first scheduled time.
        if let Err(exit) = program.check() {
            log::warn(format!(
                "\"{}\": {}; until that is fixed, this host leaves each run to the others",
                job.name, exit.message
            ));
        }
        let last_output = LastOutput::default();
        let (hooks, report) = Hooks::new(Arc::clone(&job), Arc::clone(&last_output));
        let mut schedule = keeper
            .client
            .schedule(job.name.as_str(), job.schedule.when.clone())?
            .missed(job.schedule.missed)
            .jitter(job.schedule.jitter)
            .retries(job.retries)
            .on_outcome(report)
            .check(move || program.check().map_err(|exit| exit.message))
            // The run ends with the last process of the command, and the keeper ends that in time.
            .interrupt(Interrupt::Cooperative);
        if job.schedule.at_least_once {
            schedule = schedule.at_least_once();
        }
        if let Some(restarts) = job.max_restarts {
            schedule = schedule.max_restarts(restarts);
        }
        if let Some(timeout) = job.command.max_run {
            schedule = schedule.record_timeout(timeout);
        }
        if let Some(delay) = job.schedule.initial_delay {
            schedule = schedule.initial_delay(delay);
        }
        if let Some(timeout) = job.command.progress_timeout {
            schedule = schedule.progress_timeout(timeout);
        }
        if let Some(delay) = job.retry_delay {
            schedule = schedule.retry_delay(delay);
        }
        let (to, queue) = mpsc::unbounded_channel();
        let election = schedule.run(to, hand_off)?;
        Ok((Self { job, election, queue, stops: SelfStops::default(), last_output }, hooks))
    }

    /// Runs one attempt, and reports it to the schedule. After a signal that asks to end, it stops the
    /// election and returns the exit code.
    pub(crate) async fn attempt(
        &mut self,
        keeper: &Keeper,
        signals: &mut Signals,
        (tick, done): Handoff<Tick>,
    ) -> Option<ExitCode> {
        let outcome = self.run(keeper, signals, &tick).await;
        if outcome == Outcome::TooLong {
            tick.set_timed_out();
        }
        tick.set_exit_code(outcome.code());
        let asked_to_end = signals.was_asked_to_end();
        let cut_off = outcome.is_cut_off()
            || matches!(outcome, Outcome::NotStarted(_))
            || self.stops.may_repeat(tick.planned_instant(), outcome);
        // The guard cuts a run off before the deadline, and a late renewal may keep the term valid. So the
        // term ends first, or the run would count as finished, and --at-least-once would not repeat it.
        let given_up = if asked_to_end {
            Some(self.election.stop())
        } else {
            cut_off.then(|| self.election.step_down(keeper.client.timing().renew()))
        };
        if given_up.is_some() {
            tick.term().revoked().await;
        }
        // A command that exits with 0 after a stop signal may have done its work or not.
        let unsure = Err("stopped when the lease was released or lost".to_owned());
        let result =
            if tick.term().is_valid() { self.result(outcome) } else { self.result(outcome).and(unsure) };
        // The receiver may have ended with the term.
        drop(done.send(result));
        if let Some(given_up) = given_up {
            given_up.await;
        }
        asked_to_end.then(|| outcome.code().into())
    }

    async fn run(&self, keeper: &Keeper, signals: &mut Signals, tick: &Tick) -> Outcome {
        let (name, planned_at) = (tick.term().name().as_str(), output::instant(tick.planned_instant()));
        let missed = match tick.missed() {
            0 => String::new(),
            missed => format!(", after {missed} missed runs"),
        };
        let what = if tick.is_by_hand() { "triggered manually at" } else { "scheduled for" };
        log::info(format!("running {name:?} {what} {planned_at}, with token {}{missed}", tick.token()));
        let mut variables = super::variables(name, tick.planned_instant(), tick.missed(), tick.is_by_hand());
        variables.push(("SIMBA_RETRY", Some(tick.retry().to_string())));
        let (begun, mut capture) = (boot_nanos(), Capture::new(self.streams()));
        let outcome = keeper.run_captured(tick.term(), variables, &mut capture, signals).await;
        let tails = capture.finish().await;
        if self.job.history_stderr {
            tick.set_stderr(&tails.stderr.text());
        }
        *self.last_output.lock() = tails.both.text();
        if let Err(why) = self.result(outcome) {
            let lasted = Duration::from_nanos(boot_nanos().saturating_sub(begun));
            let text = format!("the run of {name:?} {what} {planned_at} {why}");
            log::failed_run(&text, name, outcome.code(), lasted);
        }
        outcome
    }

    /// For a job of a file, the advice names its keys instead of flags.
    fn result(&self, outcome: Outcome) -> Result<(), String> {
        outcome.result().map_err(|why| match self.job.launch {
            Some(_) => why.replace("--max-run", "max_run").replace("--progress-timeout", "progress_timeout"),
            None => why,
        })
    }

    fn streams(&self) -> Streams {
        match &*self.job {
            Job { launch: Some(_), name, .. } => Streams::Labelled { job: name.to_string(), hook: None },
            Job { on_failure: Some(_), .. } | Job { on_success: Some(_), .. } => Streams::Both,
            Job { history_stderr: true, .. } => Streams::Stderr,
            _ => Streams::None,
        }
    }
}

/// Hands a run to the main task. A run that does not start must not count as run: the next term repeats or
/// reports it. A failure in a valid term would count, so this waits for the end of the term.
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
    /// After so many the run counts as failed. Otherwise a command that always stops itself would block all
    /// later instants.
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

#[cfg(test)]
mod tests {
    use super::*;
    use simba::{Simba, schedule::When};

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
