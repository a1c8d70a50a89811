//! The grace period of a job: the time from a stop signal until its command gets that signal.

use std::{convert::Infallible, process::ExitCode, time::Duration};

use simba::Election;
use tokio::{sync::broadcast, task::spawn_local, time::timeout};

use super::{Job, Runner};
use crate::{
    duration::show,
    exit::Exit,
    log, sd_notify,
    signals::{Caught, Signals},
};

impl Runner {
    /// Like [`serve`](Self::serve), but a run may continue for `grace` after the first stop signal.
    pub(crate) async fn serve_with_grace(
        self,
        job: &Job,
        grace: Duration,
        signals: &mut Signals,
        fatal: impl AsyncFn() -> Exit,
    ) -> Result<Option<ExitCode>, Exit> {
        if grace.is_zero() {
            return self.serve(signals, fatal).await;
        }

        let election = self.handle.election.clone();
        let (relay, receiver) = broadcast::channel(16);
        let mut relayed = Signals::relayed(receiver);

        let code = tokio::select! {
            biased;
            never = delay_stop_signal(election, job, grace, signals, &relay) => match never {},
            code = self.serve(&mut relayed, fatal) => code?,
        };

        if code.is_none() && signals.was_asked_to_end() {
            return Ok(Some(Exit::by_signal(signals.ended().await).into()));
        }
        Ok(code)
    }
}

async fn delay_stop_signal(
    election: Election,
    job: &Job,
    grace: Duration,
    signals: &mut Signals,
    relay: &broadcast::Sender<Caught>,
) -> Infallible {
    let mut stop = relay_until_stop(signals, relay).await;

    // The terminal sends Ctrl-C to the command too, and that must count as an interruption.
    if !stop.from_terminal {
        log::info(format!("stopping; a run in progress has {} to finish", show(grace)));
        sd_notify::status("stopping");
        skip_late_retry(election.clone(), job, grace);
        spawn_local(async move { election.stop_after_run().await });

        match timeout(grace, relay_until_stop(signals, relay)).await {
            Ok(second) => stop = second,
            Err(_) => log::warn(format!("terminating {}; increase --grace to allow more time", job.name)),
        }
    }

    loop {
        relay.send(stop).ok();
        stop = relay_until_stop(signals, relay).await;
    }
}

/// Returns the next stop signal, and passes on all others.
async fn relay_until_stop(signals: &mut Signals, relay: &broadcast::Sender<Caught>) -> Caught {
    loop {
        let caught = signals.next().await;
        if caught.ends {
            return caught;
        }
        relay.send(caught).ok();
    }
}

/// Makes a job that stops after its run give up a retry that is due after the grace period. The run has
/// failed then, unless the next leader restarts it.
pub(super) fn skip_late_retry(election: Election, job: &Job, grace: Duration) {
    let restarts = job.options.at_least_once;

    spawn_local(async move {
        election.retry_is_too_late(grace).await;
        log::info(format!("\"{}\": not waiting for its retry, which is due after --grace", election.name()));

        if restarts {
            election.stop().await;
        } else {
            election.client().local_schedule(election.name()).cancel_retries();
        }
    });
}
