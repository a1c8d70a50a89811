//! Runs the command of one attempt. If the host is short of processes, descriptors or memory, it waits first.

use std::{ops::ControlFlow, pin::pin, time::Duration};

use simba::schedule::Tick;
use tokio::time::timeout;

use super::Job;
use crate::{
    duration::show,
    exit::Exit,
    keeper::{
        Capture, Finished, Keeper, Outcome, Postponement, Refused, Variables, next_turn, report_progress,
        supervise,
    },
    process::{clock::boot_nanos, signals::Signals},
};

/// A start that was not refused within this time has succeeded, as far as the status is concerned.
const START_TIME: Duration = Duration::from_secs(1);

pub(super) struct Attempt<'a> {
    pub(super) keeper: Keeper,
    pub(super) job: &'a Job,
    pub(super) tick: &'a Tick,
    /// The run, as the log names it.
    pub(super) subject: String,
}

impl Attempt<'_> {
    /// Starts the command at most once. `on_wait` gets the names of the background processes that delay the
    /// end.
    pub(super) async fn run(
        &self,
        capture: &mut Capture,
        signals: &mut Signals,
        mut on_wait: impl FnMut(String),
    ) -> Finished {
        let Self { keeper, tick, subject, .. } = self;
        let mut postponement = Postponement::default();
        let mut shows_wait = false;
        let mut note: Option<String> = None;

        let finished = loop {
            let result = {
                let command = supervise(
                    keeper,
                    tick.term(),
                    variables(tick),
                    capture,
                    signals,
                    tick.stopped(),
                    &mut on_wait,
                );
                let mut command = pin!(command);

                if let Some(note) = &note {
                    match timeout(START_TIME, &mut command).await {
                        Ok(result) => result,
                        Err(_) => {
                            tick.set_status(note);
                            shows_wait = false;
                            command.await
                        }
                    }
                } else {
                    command.await
                }
            };
            let refused = match result {
                Ok(finished) => break finished,
                Err(refused) => refused,
            };

            let resource = refused.shortage.resource();
            if !shows_wait {
                tick.set_status(&format!("waiting to start: the host is short of {resource}"));
                shows_wait = true;
            }

            let next = if postponement.continues(subject, refused.shortage, boot_nanos()) {
                self.wait(refused, signals).await
            } else {
                ControlFlow::Break(refused.give_up())
            };

            let waited = show(postponement.waited(boot_nanos()));
            note = Some(format!("waited {waited} to start: the host was short of {resource}"));
            if let ControlFlow::Break(outcome) = next {
                break outcome.into();
            }
        };

        if let Some(note) = note {
            tick.add_note(&note);
        }
        finished
    }

    /// Waits until the command may try again. Returns the outcome if the run must stop instead.
    async fn wait(&self, refused: Refused, signals: &mut Signals) -> ControlFlow<Outcome> {
        let term = self.tick.term();
        let turn = async {
            next_turn().await;
            // So close to the deadline, the guard would terminate the command at its start.
            self.keeper.outlast(term).await;
        };

        // A command that has not started has not stalled.
        let progress = report_progress(term, self.job.options.progress_timeout);

        tokio::select! {
            biased;
            signal = signals.ended() => ControlFlow::Break(Outcome::NotStarted(Exit::by_signal(signal).code)),
            _ = term.revoked() => ControlFlow::Break(refused.outcome),
            _ = self.tick.stopped() => ControlFlow::Break(refused.outcome),
            never = progress => match never {},
            () = turn => ControlFlow::Continue(()),
        }
    }
}

fn variables(tick: &Tick) -> Variables {
    let name = tick.term().name().as_str();
    let mut variables = super::variables(name, tick.planned_instant(), tick.missed(), tick.is_manual());
    variables.push(("SIMBA_RETRY", Some(tick.retry().to_string())));

    if let Some(lock) = tick.lock() {
        let slot = simba::semaphore::slot_of(lock.name()).map(|(_, slot)| slot.to_string());
        variables.extend([("SIMBA_LOCK_TOKEN", Some(lock.token().to_string())), ("SIMBA_SLOT", slot)]);
    }
    variables
}
