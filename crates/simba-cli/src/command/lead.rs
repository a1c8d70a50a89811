//! `simba lead NAME -- COMMAND`: runs the command while this process leads.

use std::{ops::ControlFlow, process::ExitCode, time::Duration};

use futures_channel::mpsc;
use simba::{Election, Error, Interrupt, LockError, RevokeReason, Term};

use crate::{
    args::{LeadArgs, OnExit},
    duration::show,
    exit::Exit,
    keeper::{self, CommandFailures, Handoff, Keeper, Outcome, Program},
    output::log,
    process::{clock::boot_nanos, signals::Signals},
    settings::Settings,
    systemd::sd_notify::{ready, status},
};

/// The time between two runs under one term, so that a command that exits at once does not spin.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

pub(crate) fn lead(settings: Settings, args: &LeadArgs) -> Result<ExitCode, Exit> {
    Keeper::serve(settings, &args.command, &args.page, async |keeper, signals| match args.slots {
        Some(slots) => stand_by_for_slot(keeper, args, slots, signals).await,
        None => stand_by(keeper, args, signals).await,
    })
}

async fn stand_by(keeper: &Keeper, args: &LeadArgs, signals: &mut Signals) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let (to, mut queue) = mpsc::unbounded::<Handoff<Term>>();
    // The work ends with the last process of the command, and the keeper ends that in time.
    let mut election = keeper.client.election(name)?.interrupt(Interrupt::Cooperative);
    if let Some(timeout) = args.command.progress_timeout {
        election = election.progress_timeout(timeout);
    }
    if let Some(priority) = args.priority {
        election = election.priority(priority);
    }
    if let Some(delay) = args.preempt_delay {
        election = election.preempt_delay(delay);
    }

    let election = election.run_while_leader(to, keeper::hand_off)?;
    if args.priority.is_some() {
        tokio::spawn(watch_program(election.clone(), keeper.program()));
    }

    log::info(format!("standing by for {name:?}"));
    ready("standing by");
    let mut failure_streak = CommandFailures::new(keeper.client.timing().renew());
    loop {
        let (term, done) = tokio::select! {
            biased;
            next = keeper::next_work(signals, &election, &mut queue) => match next? {
                ControlFlow::Continue(work) => work,
                ControlFlow::Break(code) => return Ok(code),
            },
            exit = keeper.locked_out() => return Err(exit),
        };
        let end = run_term(keeper, args, signals, &term, &mut failure_streak).await;
        let ended = match &end {
            TermEnd::Quit(_) => Some(election.stop()),
            TermEnd::SteppedDown(pause) | TermEnd::GivenUp(pause, _) => Some(election.step_down(*pause)),
            TermEnd::Lost => None,
        };
        // The term is already ending. Returning before the revocation would look to the election as if the
        // work had finished by itself.
        let reason = term.revoked().await;
        // The receiver may have ended with the term.
        drop(done.send(Ok(())));
        if let Some(ended) = ended {
            ended.await;
        }
        if let Some(code) = end.report(name, reason) {
            return Ok(code);
        }
    }
}

/// Keeps leaders from handing over to this host while it lacks the program.
async fn watch_program(election: Election, program: Program) {
    let mut could_start = true;
    loop {
        let problem = program.check().err();
        if let Some(exit) = problem.as_ref().filter(|_| could_start) {
            log::warn(format!("{}; until that is fixed, no leader hands over to this host", exit.message));
        }

        could_start = problem.is_none();
        election.set_eligible(could_start);
        tokio::time::sleep(election.client().timing().renew()).await;
    }
}

async fn stand_by_for_slot(
    keeper: &Keeper,
    args: &LeadArgs,
    slots: u32,
    signals: &mut Signals,
) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let renew = keeper.client.timing().renew();
    let semaphore = keeper.client.semaphore(name, slots)?.preemptible();
    log::info(format!("standing by for {name:?}"));
    ready("standing by");
    let mut failure_streak = CommandFailures::new(renew);
    let mut pause = Duration::ZERO;
    let mut has_warned = false;
    loop {
        let acquire = async {
            tokio::time::sleep(pause).await;
            semaphore.acquire().await
        };
        let acquired = tokio::select! {
            biased;
            signal = signals.ending() => return Ok(Exit::by_signal(signal).into()),
            acquired = acquire => acquired,
            exit = keeper.locked_out() => return Err(exit),
        };

        let permit = match acquired {
            Err(LockError::Simba(error @ Error::SlotsDiffer { .. })) => {
                if !std::mem::replace(&mut has_warned, true) {
                    log::warn(format!("{error}; standing by until then"));
                }
                pause = renew;
                continue;
            }
            acquired => acquired?,
        };

        if let Some(timeout) = args.command.progress_timeout {
            permit.set_progress_timeout(timeout);
        }
        let end = run_term(keeper, args, signals, &permit, &mut failure_streak).await;

        let reason = permit.end_reason().unwrap_or(RevokeReason::SteppedDown);
        // `run_term` has reported a loss.
        drop(permit.release().await);
        has_warned = false;
        pause = match &end {
            TermEnd::SteppedDown(pause) | TermEnd::GivenUp(pause, _) => *pause,
            _ if reason.is_loss() => Duration::ZERO,
            _ => renew,
        };

        if let Some(code) = end.report(name, reason) {
            return Ok(code);
        }
    }
}

/// Why a term ends.
enum TermEnd {
    /// This process ends with this code.
    Quit(u8),
    /// It competes again after this pause.
    SteppedDown(Duration),
    /// The command cannot do its work on this host, for this reason, and simba gives the valid term up.
    GivenUp(Duration, String),
    /// The term has ended, or is about to end.
    Lost,
}

impl TermEnd {
    /// Reports the end of a term. Returns the exit code if the process exits.
    fn report(self, name: &str, reason: RevokeReason) -> Option<ExitCode> {
        match self {
            Self::Quit(code) => return Some(ExitCode::from(code)),
            Self::GivenUp(_, why) => log::warn(format!("no longer leading {name:?}: the command {why}")),
            Self::SteppedDown(_) | Self::Lost => log::info(format!("no longer leading {name:?} ({reason})")),
        }
        status("standing by");
        None
    }
}

async fn run_term(
    keeper: &Keeper,
    args: &LeadArgs,
    signals: &mut Signals,
    term: &Term,
    failure_streak: &mut CommandFailures,
) -> TermEnd {
    let renew = keeper.client.timing().renew();
    tokio::select! {
        biased;
        signal = signals.ending() => return TermEnd::Quit(Exit::by_signal(signal).code),
        checked = keeper::refuse_mixed_slots(&keeper.client, term) => {
            if let Err(exit) = checked {
                return TermEnd::GivenUp(renew, format!("did not start: {}", exit.message));
            }
        }
    }

    log::info(format!("leading {:?} with token {}", term.name().as_str(), term.token()));
    status(&format!("leading, token {}", term.token()));

    loop {
        let begun = boot_nanos();
        let finished = keeper.run(term, Vec::new(), signals).await;
        let outcome = finished.outcome;
        let lasted = Duration::from_nanos(boot_nanos().saturating_sub(begun));

        if signals.was_asked_to_end() {
            return TermEnd::Quit(outcome.code());
        }
        if outcome == Outcome::Lost {
            // A step-down at this moment would be recorded as the reason for the term's end.
            keeper.outlast(term).await;
        }
        if !term.is_valid() && outcome != Outcome::GuardDied {
            let reason = term.end_reason();
            let is_handed_over = matches!(reason, Some(RevokeReason::Stopped | RevokeReason::SteppedDown));
            if outcome == Outcome::Lost && !is_handed_over {
                log::warn(keeper::loss(term.name(), reason));
            }
            return TermEnd::Lost;
        }

        // A command that only forks a daemon exits with 0, but its work never runs.
        if outcome.result().is_err() || (finished.terminated_children && lasted < renew) {
            keeper.client.count_leader_failure(term.name(), false);
        }

        let why = || outcome.result().err().unwrap_or_default();
        if outcome.is_cut_off() {
            return TermEnd::GivenUp(renew, why());
        }
        if args.on_exit != OnExit::Quit
            && let Some(pause) = failure_streak.after(outcome, lasted)
        {
            let why = format!("{}; another host can lead, and this one retries in {}", why(), show(pause));
            return TermEnd::GivenUp(pause, why);
        }

        let code = outcome.code();
        let text = match outcome {
            Outcome::TooLong => format!("the command {}", why()),
            _ => format!("the command exited with code {code}"),
        };
        if code == 0 {
            log::info(text);
        } else {
            log::failed_run(&text, args.name.as_str(), code, lasted);
        }

        match args.on_exit {
            OnExit::Quit => return TermEnd::Quit(code),
            OnExit::Contend => return TermEnd::SteppedDown(renew),
            OnExit::Restart => {
                tokio::select! {
                    biased;
                    signal = signals.ending() => {
                        return TermEnd::Quit(Exit::by_signal(signal).code);
                    }
                    _ = term.revoked() => return TermEnd::Lost,
                    () = tokio::time::sleep(RESTART_PAUSE) => {}
                }
            }
        }
    }
}
