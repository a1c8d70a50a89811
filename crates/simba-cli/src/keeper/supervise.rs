//! One run of a command under a term: reacts to the guard, the term, signals and the clock.

use std::{pin::Pin, time::Duration};

use simba::{Event, LeaseName, RevokeReason, Term};
use tokio::{sync::Semaphore, time::Sleep};

use super::{Keeper, Plan, Variables};
use crate::{
    clock::boot_nanos,
    exit::{INTERNAL, LOST, TIMED_OUT, refused},
    guard::{CommandSpec, Ended, GuardHandle, KillTiming, Pipes, Report},
    log,
    signals::{Caught, Signals},
    term_socket::TermSocket,
};

/// A guard that has not obeyed a kill order for this long is frozen. The keeper kills it with all its
/// descendants.
const FROZEN: Duration = Duration::from_millis(100);

/// The same while the lease is renewed, in nanoseconds. Then there is time for processes that cannot die at
/// once.
const SLOW: u64 = 3_000_000_000;

/// Limits the guards that start at the same time. Starting one blocks the main task, which must also pass
/// each renewal on to the guards that run. Without a limit, a thousand jobs that are due together would cost
/// the running ones their leases.
static STARTS: Semaphore = Semaphore::const_new(8);

/// How a run of the command ended. No process of it is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// By itself, with its own code, or 128 and the number of the signal that ended it.
    Exited(u8),
    /// It could not be started, and did nothing. The code is that of a shell, 126 or 127.
    NotStarted(u8),
    /// It ran longer than `--max-run`.
    TooLong,
    /// The lease was lost, and simba ended it.
    Lost,
    /// It reported no progress within `--progress-timeout`, and simba terminated it.
    Stalled,
    /// The guard died or hung, and simba ended it.
    GuardDied,
    /// The guard could not start, so the command did not run.
    NoGuard,
}

impl Outcome {
    /// The exit code of a process that ends with this run.
    pub(crate) const fn code(self) -> u8 {
        match self {
            Self::Exited(code) | Self::NotStarted(code) => code,
            Self::TooLong => TIMED_OUT,
            Self::Lost | Self::Stalled | Self::GuardDied => LOST,
            Self::NoGuard => INTERNAL,
        }
    }

    /// Whether simba cut the run off, or could not guard it, so that its work is not done.
    pub(crate) const fn is_cut_off(self) -> bool {
        match self {
            Self::Lost | Self::Stalled | Self::GuardDied | Self::NoGuard => true,
            Self::Exited(_) | Self::NotStarted(_) | Self::TooLong => false,
        }
    }

    /// The result for the library, and for people.
    pub(crate) fn result(self) -> Result<(), String> {
        match self {
            Self::Exited(0) => Ok(()),
            Self::Exited(code) => Err(format!("ended with code {code}")),
            Self::NotStarted(_) => Err("could not be started".to_owned()),
            Self::TooLong => Err(
                "ran longer than --max-run, and simba terminated it; increase --max-run to allow more time"
                    .to_owned(),
            ),
            Self::Lost => {
                Err("lost its lease, and simba terminated it; increase --lease to tolerate longer outages"
                    .to_owned())
            }
            Self::Stalled => {
                Err("did not call `simba progress` within --progress-timeout, and simba terminated it"
                    .to_owned())
            }
            Self::GuardDied => Err("was killed by simba because its guard process died or hung".to_owned()),
            Self::NoGuard => Err("did not run, because its guard process could not start".to_owned()),
        }
    }
}

impl From<Ended> for Outcome {
    fn from(ended: Ended) -> Self {
        match ended {
            Ended::Lost => Self::Lost,
            Ended::TooLong => Self::TooLong,
            Ended::Code(code) => Self::Exited(code),
            Ended::Signal(signal) => Self::Exited(128u8.saturating_add(signal)),
            Ended::NotStarted(code) => Self::NotStarted(code),
        }
    }
}

/// Why the command of a lost lease was ended.
pub(crate) fn loss(name: &LeaseName, reason: Option<RevokeReason>) -> String {
    let why = match reason {
        // The guard acts before the deadline.
        None | Some(RevokeReason::DeadlinePassed) => {
            "it was not renewed in time: the store did not respond, or this process was paused; check the store with `simba doctor`, or \
             increase --lease to tolerate longer outages"
                .to_owned()
        }
        Some(RevokeReason::SteppedDown) => {
            "a higher fencing token has been issued, so resources may reject this one; run the command again".to_owned()
        }
        Some(reason) => reason.to_string(),
    };
    format!("lost the lease {:?}, and terminated the command ({why})", name.as_str())
}

/// Runs the command until it has ended. No process of it is left when this returns or is dropped.
pub(super) async fn supervise(
    Keeper { node, plan }: &Keeper,
    term: &Term,
    mut variables: Variables,
    pipes: impl FnOnce() -> std::io::Result<Pipes>,
    signals: &mut Signals,
) -> Outcome {
    let (client, settings) = (&node.client, &node.settings);
    let mut starting = STARTS.acquire().await.ok();
    let mut events = client.events();
    let Some(deadline) = term.deadline() else { return Outcome::Lost };
    let socket = match TermSocket::open(plan.has_progress_timeout) {
        Ok(socket) => socket,
        Err(error) => {
            // `simba check` would tell the command that its term is over.
            log::warn(format!("cannot open a socket for `simba check`: {error}"));
            return Outcome::NoGuard;
        }
    };
    variables.extend(socket.variables());
    let (deadline, timing) = (deadline.as_nanos(), plan.kill_timing(client));
    let spec = plan.spec(settings, client, term, variables, (deadline, timing));
    let Some(guard) = spawn(&spec, pipes()) else { return Outcome::NoGuard };
    let mut run =
        SupervisedRun { plan, timing, guard, deadline, term: TermState::Valid, asked: false, overdue: None };
    let mut too_long = std::pin::pin!(too_long(plan.max_run, timing));
    let mut revoked = term.revoked();
    loop {
        // By the clock too: after a freeze of the keeper, a question may come before the guard's report.
        let asked = || run.asked || boot_nanos() >= run.deadline.saturating_sub(nanos(timing.kill_after));
        tokio::select! {
                    biased;
                    report = run.guard.next() => match report {
                        Some(Report::Started(_)) => drop(starting.take()),
                        Some(Report::Asked) => run.asked = true,
                        Some(Report::Ended(ended)) => {
                            let outcome = run.ended(ended).await;
                            return if term.is_stalled() { Outcome::Stalled } else { outcome };
                        }
                        None => return Outcome::GuardDied,
                    },
                    reason = &mut revoked, if run.term == TermState::Valid => run.over(reason),
                    () = reached(&mut run.overdue) => {
                        return if run.term == TermState::Valid { Outcome::GuardDied } else { Outcome::Lost };
                    }
                    () = &mut too_long => return Outcome::TooLong,
                    () = socket.answer(term, asked) => {}
                    Some(event) = events.next() => {
                        if matches!(event, Event::Renewed { .. } | Event::Lagged(_))
                            && let Some(later) = term.deadline()
                        {
        // A guard that hangs at its start must not hold up the others.
        drop(starting.take());
                            run.deadline = later.as_nanos();
                            run.guard.deadline(run.deadline);
                            run.guard.wake_if_idle();
                        }
                    }
                    caught = signals.next() => run.pass_on(caught, signals),
                }
    }
}

/// Runs a command that needs no lease, until it has exited or reached its time limit.
pub(crate) async fn supervise_without_lease(
    spec: &CommandSpec,
    pipes: impl FnOnce() -> std::io::Result<Pipes>,
) -> Outcome {
    /// Apart from [`STARTS`], so that no run waits behind these.
    static START: Semaphore = Semaphore::const_new(2);
    let mut starting = START.acquire().await.ok();
    let Some(mut guard) = spawn(spec, pipes()) else { return Outcome::NoGuard };
    let mut too_long = std::pin::pin!(too_long(spec.max_run, spec.timing));
    loop {
        tokio::select! {
            biased;
            report = guard.next() => match report {
                Some(Report::Started(_) | Report::Asked) => drop(starting.take()),
                Some(Report::Ended(ended)) => {
                    guard.finish().await;
                    return ended.into();
                }
                None => return Outcome::GuardDied,
            },
            () = &mut too_long => return Outcome::TooLong,
        }
    }
}

fn spawn(spec: &CommandSpec, pipes: std::io::Result<Pipes>) -> Option<GuardHandle> {
    let guard = pipes.and_then(|pipes| GuardHandle::spawn(spec, pipes));
    guard
        .inspect_err(|error| {
            log::warn(format!("cannot start the command's guard process: {}", refused(error)))
        })
        .ok()
}

/// The state of the term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TermState {
    Valid,
    /// This process gives the lease up. It keeps it until the command has ended, but no longer than the
    /// present deadline.
    HandedOver,
    /// The store may have given the lease to another process already.
    Lost,
}

struct SupervisedRun<'a> {
    plan: &'a Plan,
    timing: KillTiming,
    guard: GuardHandle,
    /// As the guard knows it, in nanoseconds of the boot-time clock.
    deadline: u64,
    term: TermState,
    /// The command was asked to end. `simba check` returns that its term is over.
    asked: bool,
    /// When to take a guard for frozen that was ordered to end the command.
    overdue: Option<Pin<Box<Sleep>>>,
}

impl SupervisedRun<'_> {
    fn over(&mut self, reason: RevokeReason) {
        self.asked = true;
        if matches!(reason, RevokeReason::Stopped | RevokeReason::SteppedDown) {
            self.term = TermState::HandedOver;
            self.guard.signal(self.plan.stop_signal);
            self.guard.end_by(self.deadline);
            // After the guard's own kill, and before another process can get the lease.
            self.overdue = Some(sleep_until(self.deadline.saturating_sub(nanos(self.timing.lead / 2))));
            return;
        }
        self.term = TermState::Lost;
        self.guard.lost();
        if !self.plan.notify {
            // At the deadline a guard that is not frozen has killed the command already.
            let grace = if reason == RevokeReason::DeadlinePassed { Duration::ZERO } else { FROZEN };
            self.overdue = Some(Box::pin(tokio::time::sleep(grace)));
        }
    }

    fn pass_on(&mut self, caught: Caught, signals: &Signals) {
        // A command in the foreground group has got the terminal's signals already.
        if !(caught.from_terminal && self.plan.foreground && crate::platform::SHARES_JOB) {
            self.guard.signal(caught.signal);
        }
        if caught.ends {
            self.asked = true;
            let at = if signals.was_asked_twice() { 0 } else { self.deadline };
            self.guard.end_by(at);
            if self.term == TermState::Valid || self.overdue.is_none() {
                self.overdue = Some(sleep_until(at.max(boot_nanos()).saturating_add(SLOW)));
            }
        }
    }

    async fn ended(self, ended: Ended) -> Outcome {
        self.guard.finish().await;
        match ended {
            Ended::TooLong => Outcome::TooLong,
            // With --on-loss notify the command's own code counts.
            _ if self.term == TermState::Lost && !self.plan.notify => Outcome::Lost,
            _ => ended.into(),
        }
    }
}

/// Returns when the guard should have ended a command that runs too long.
async fn too_long(max_run: Option<Duration>, timing: KillTiming) {
    match max_run {
        Some(limit) => tokio::time::sleep(limit + timing.kill_after + Duration::from_nanos(SLOW)).await,
        None => std::future::pending().await,
    }
}

async fn reached(at: &mut Option<Pin<Box<Sleep>>>) {
    match at {
        Some(at) => at.await,
        None => std::future::pending().await,
    }
}

/// Sleeps until an instant of the boot-time clock.
fn sleep_until(at: u64) -> Pin<Box<Sleep>> {
    Box::pin(tokio::time::sleep(Duration::from_nanos(at.saturating_sub(boot_nanos()))))
}

fn nanos(span: Duration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}
