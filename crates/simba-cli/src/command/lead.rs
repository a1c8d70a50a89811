//! `simba lead NAME -- COMMAND`: runs the command while this process leads.

use std::{ops::ControlFlow, process::ExitCode, time::Duration};

use simba::{Completion, Election, Interrupt, RevokeReason, Term};
use tokio::sync::mpsc;

use crate::{
    args::{LeadArgs, OnExit},
    clock::boot_nanos,
    duration::show,
    exit::Exit,
    http,
    keeper::{self, FailureStreak, Handoff, Keeper, Outcome, Plan},
    log,
    runtime::block_on,
    sd_notify::{ready, status},
    settings::Settings,
    signals::Signals,
};

/// The time between two runs under one term, so that a command that exits at once does not spin.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

pub(crate) fn lead(settings: Settings, args: &LeadArgs) -> Result<ExitCode, Exit> {
    let plan = Plan::new(&settings, &args.command)?;
    http::begin(&args.page, &settings)?;
    block_on(async {
        let (keeper, mut signals) = Keeper::start_service(settings, plan).await?;
        let result = stand_by(&keeper, args, &mut signals).await;
        keeper.client.close().await;
        result
    })
}

async fn stand_by(keeper: &Keeper, args: &LeadArgs, signals: &mut Signals) -> Result<ExitCode, Exit> {
    let name = args.name.as_str();
    let (to, mut queue) = mpsc::unbounded_channel::<Handoff<Term>>();
    // The work ends with the last process of the command, and the keeper ends that in time.
    let mut election = keeper.client.election(name)?.interrupt(Interrupt::Cooperative);
    if let Some(timeout) = args.command.progress_timeout {
        election = election.progress_timeout(timeout);
    }
    let election = election.run_while_leader(to, keeper::hand_off)?;
    log::info(format!("standing by for {name:?}"));
    ready("standing by");
    let mut failure_streak = FailureStreak::new(keeper.client.timing().renew());
    loop {
        let (term, done) = match keeper.next_work(signals, &election, &mut queue).await? {
            ControlFlow::Continue(work) => work,
            ControlFlow::Break(code) => return Ok(code),
        };
        log::info(format!("leading {name:?} with token {}", term.token()));
        status(&format!("leading, token {}", term.token()));
        let end = run_term(keeper, args, signals, &election, &term, &mut failure_streak).await;
        // The end of the term has begun, and completes after this work. If the work ended first, the election would take that for the
        // end of the work itself.
        let reason = term.revoked().await;
        // The receiver may have ended with the term.
        drop(done.send(Ok(())));
        match end {
            TermEnd::Quit(stopped, code) => {
                stopped.await;
                return Ok(ExitCode::from(code));
            }
            TermEnd::GivenUp(stepped_down, why) => {
                stepped_down.await;
                log::warn(format!("no longer leading {name:?}: the command {why}"));
            }
            TermEnd::SteppedDown(stepped_down) => {
                stepped_down.await;
                log::info(format!("no longer leading {name:?} ({reason})"));
            }
            TermEnd::Lost => log::info(format!("no longer leading {name:?} ({reason})")),
        }
        status("standing by");
    }
}

/// Why a term ends.
enum TermEnd {
    /// This process ends with this code.
    Quit(Completion, u8),
    SteppedDown(Completion),
    /// The command cannot do its work on this host, for this reason, and simba gives the valid term up.
    GivenUp(Completion, String),
    /// The term has ended, or is about to end.
    Lost,
}

async fn run_term(
    keeper: &Keeper,
    args: &LeadArgs,
    signals: &mut Signals,
    election: &Election,
    term: &Term,
    failure_streak: &mut FailureStreak,
) -> TermEnd {
    let step_down = || election.step_down(keeper.client.timing().renew());
    loop {
        let begun = boot_nanos();
        let outcome = keeper.run(term, Vec::new(), signals).await;
        let lasted = Duration::from_nanos(boot_nanos().saturating_sub(begun));
        if signals.was_asked_to_end() {
            return TermEnd::Quit(election.stop(), outcome.code());
        }
        if !term.is_valid() && outcome != Outcome::GuardDied {
            let reason = term.end_reason();
            let is_handed_over = matches!(reason, Some(RevokeReason::Stopped | RevokeReason::SteppedDown));
            if outcome == Outcome::Lost && !is_handed_over {
                log::warn(keeper::loss(term.name(), reason));
            }
            return TermEnd::Lost;
        }
        let why = || outcome.result().err().unwrap_or_default();
        if outcome.is_cut_off() {
            return TermEnd::GivenUp(step_down(), why());
        }
        if args.on_exit != OnExit::Quit
            && let Some(pause) = failure_streak.after(outcome, lasted)
        {
            let why =
                format!("{}; another host can lead, and this one tries again in {}", why(), show(pause));
            return TermEnd::GivenUp(election.step_down(pause), why);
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
            OnExit::Quit => return TermEnd::Quit(election.stop(), code),
            OnExit::Contend => return TermEnd::SteppedDown(step_down()),
            OnExit::Restart => {
                tokio::select! {
                    biased;
                    signal = signals.ending() => {
                        return TermEnd::Quit(election.stop(), Exit::by_signal(signal).code);
                    }
                    _ = term.revoked() => return TermEnd::Lost,
                    () = tokio::time::sleep(RESTART_PAUSE) => {}
                }
            }
        }
    }
}
