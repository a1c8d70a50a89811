//! The grace period of a job: the time from a stop signal until its command gets that signal.

use std::{process::ExitCode, time::Duration};

use simba::{Election, schedule::LeftRetry};
use tokio::{sync::broadcast, task::spawn_local, time::timeout};

use super::{Job, Runner};
use crate::{
    duration::show,
    exit::Exit,
    output::log,
    process::signals::{Caught, Signals},
    systemd::sd_notify,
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
) -> ! {
    let mut stop = relay_until_stop(signals, relay).await;

    // Whoever presses Ctrl-C does not want to wait. With --pass-stdin, the command has got that signal too.
    if !stop.from_terminal {
        log::info(format!("stopping; a run in progress has {} to finish", show(grace)));
        sd_notify::status("stopping");
        leave_retry(election.clone(), grace);
        spawn_local(async move { election.stop_after_run().await });

        match timeout(grace, relay_until_stop(signals, relay)).await {
            Ok(second) => stop = second,
            Err(_) => report_late(job.name.as_str()),
        }
    }

    loop {
        relay.send(stop).ok();
        stop = relay_until_stop(signals, relay).await;
    }
}

/// Logs that the grace period of these jobs is over.
pub(crate) fn report_late(names: &str) {
    log::warn(format!("{names} did not finish within the grace period; increase --grace to allow more time"));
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

/// Keeps a job that stops after its run from waiting for a retry. The next leader gets that of a scheduled
/// run. A manual run has failed if its retry is due after the grace period.
pub(super) fn leave_retry(election: Election, grace: Duration) {
    spawn_local(async move {
        let retry = election.retry_is_left(grace).await;
        let name = election.name();

        match retry {
            LeftRetry::ForNextLeader => {
                log::info(format!("\"{name}\": leaving its retry to the next leader"));
                election.stop().await;
            }
            LeftRetry::TooLate => {
                log::info(format!("\"{name}\": not waiting for its retry, which is due after --grace"));
                election.client().local_schedule(name).cancel_retries();
            }
        }
    });
}
