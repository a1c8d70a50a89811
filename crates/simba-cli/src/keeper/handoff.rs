//! Work that an election hands to the main task.
//!
//! The library runs the work of a term in a task of its own. Signals and guards belong to the main task. So
//! the work of a term hands a piece of work over and waits until no process of its command is left. The
//! library keeps the lease until then.

use std::{ops::ControlFlow, process::ExitCode};

use futures_channel::mpsc;
use simba::Election;
use tokio::sync::oneshot;

use crate::{exit::Exit, process::signals::Signals};

/// A term, a scheduled run or a partition, and the channel for its result.
pub(crate) type Handoff<T> = (T, oneshot::Sender<Result<(), String>>);

/// The result of work that the main task did not start.
pub(crate) const NOT_STARTED: &str = "this process is shutting down";

/// Hands work to the main task, and waits for its result. Work that does not start has failed.
pub(crate) async fn hand_off<T>(work: T, to: mpsc::UnboundedSender<Handoff<T>>) -> Result<(), String> {
    try_hand_off(work, to).await.unwrap_or_else(|| Err(NOT_STARTED.to_owned()))
}

/// As [`hand_off`], but returns `None` if the work does not start.
pub(crate) async fn try_hand_off<T>(
    work: T,
    to: mpsc::UnboundedSender<Handoff<T>>,
) -> Option<Result<(), String>> {
    let (done, result) = oneshot::channel();
    to.unbounded_send((work, done)).ok()?;
    result.await.ok()
}

/// Waits for the next work. A signal that asks to end stops the election instead, and returns the exit code.
pub(crate) async fn next_work<T>(
    signals: &mut Signals,
    election: &Election,
    queue: &mut mpsc::UnboundedReceiver<Handoff<T>>,
) -> Result<ControlFlow<ExitCode, Handoff<T>>, Exit> {
    tokio::select! {
        biased;
        signal = signals.ending() => {
            refuse_all(queue);
            election.stop().await;
            Ok(ControlFlow::Break(Exit::by_signal(signal).into()))
        }
        work = queue.recv() => {
            work.map(ControlFlow::Continue).map_err(|_| Exit::bug("the election stopped unexpectedly"))
        }
    }
}

/// Refuses the work in the queue and all later work. Otherwise a term that ends now would wait for its work
/// until the deadline.
pub(crate) fn refuse_all<T>(queue: &mut mpsc::UnboundedReceiver<Handoff<T>>) {
    queue.close();
    while let Ok(work) = queue.try_recv() {
        drop(work);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use rustix::process::Signal;
    use simba::{Simba, Term};
    use tokio::sync::broadcast;

    /// A signal comes after the handoff and before the start of the work.
    #[tokio::test]
    async fn work_that_nobody_begins_does_not_keep_the_lease() -> Result<(), Box<dyn std::error::Error>> {
        let client = Simba::connect("memory:").await?;
        let (to, mut queue) = mpsc::unbounded::<Handoff<Term>>();
        let election = client.election("a")?.interrupt(simba::Interrupt::Cooperative);
        let election = election.run_while_leader(to.clone(), hand_off)?;
        while to.is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let (relay, heard) = broadcast::channel(1);
        relay.send(Signal::TERM.into()).ok();
        let mut signals = Signals::relayed(heard);
        let ended = next_work(&mut signals, &election, &mut queue);
        // The lease lasts longer.
        let ended = tokio::time::timeout(client.timing().lease() / 2, ended).await?;
        std::assert_matches!(ended, Ok(ControlFlow::Break(_)));
        client.close().await;
        Ok(())
    }
}
