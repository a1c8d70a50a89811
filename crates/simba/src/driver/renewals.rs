//! Records the renewals since the last successful one, to explain later why a term was lost.
//!
//! The engine knows which renewal counted. It does not remember those that failed, and cannot see that the
//! whole process was paused.

use simba_backend::{Effect, Failure, FailureKind, KeepAlive};
use simba_core::{Instant, Reply, RevokeReason};
use std::{sync::Mutex, time::Duration};

use super::loss::Loss;
use crate::runtime::wait::lock;

/// If the engine wakes up later than this, the process was paused. A busy machine causes shorter delays.
const LATE: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(crate) struct Renewals(Mutex<SinceRenewed>);

#[derive(Debug, Default)]
struct SinceRenewed {
    /// When the last renewal counted, or the session opened.
    renewed: Option<Instant>,
    /// Whether that left less than a renew interval.
    was_short: bool,
    in_flight: u32,
    failed: u32,
    last_failure: Option<Failure>,
    paused: Duration,
    /// Tells the calls since from those before.
    round: u64,
}

/// A renewal that has no reply yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    round: u64,
}

impl Renewals {
    /// The session was opened or renewed.
    pub(super) fn counted(&self, now: Instant, was_short: bool) {
        let mut since = lock(&self.0);
        let round = since.round + 1;
        *since = SinceRenewed { renewed: Some(now), was_short, round, ..SinceRenewed::default() };
    }

    pub(super) fn sent(&self) -> Sent {
        let mut since = lock(&self.0);
        since.in_flight += 1;
        Sent { round: since.round }
    }

    pub(super) fn replied(&self, sent: Sent, result: &Result<Reply, Failure>) {
        let mut since = lock(&self.0);
        if since.round != sent.round {
            return;
        }
        since.in_flight -= 1;
        let failure = match result {
            Ok(Reply::KeepAlive(KeepAlive::Expired)) => return,
            // Forgotten as soon as it counts.
            Ok(_) => too_late("its reply came after the deadline"),
            Err(failure) => failure.clone(),
        };
        since.failed += 1;
        since.last_failure = Some(failure);
    }

    /// The engine runs again, and should have by `due` at the latest.
    pub(super) fn woke(&self, due: Instant, now: Instant) {
        let late = now.saturating_since(due);
        if late > LATE {
            lock(&self.0).paused += late;
        }
    }

    /// Why a term is lost that ends now.
    pub(crate) fn loss(&self, reason: RevokeReason, now: Instant) -> Loss {
        let since = lock(&self.0);
        let unanswered = || too_late("it had no reply at the deadline");
        let attempts = since.failed + since.in_flight;

        Loss {
            reason,
            unrenewed: since.renewed.map(|renewed| now.saturating_since(renewed)).unwrap_or_default(),
            attempts,
            // An error from the store explains more than a final timeout.
            failure: since.last_failure.clone().or_else(|| (since.in_flight > 0).then(unanswered)),
            paused: since.paused,
            was_renewal_short: since.was_short && attempts == 0 && since.paused.is_zero(),
        }
    }
}

fn too_late(text: &str) -> Failure {
    Failure::new(FailureKind::TimedOut, Effect::Unknown, text)
}
