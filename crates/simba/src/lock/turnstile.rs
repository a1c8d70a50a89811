//! Waiting at the turnstile of a crowded lock.
//!
//! # The problem
//! MySQL and MariaDB announce no releases. If all clients of a crowd poll, they keep the server busy, and the last owner often wins again.
//!
//! # The idea
//! A task that sees the lock go to another client stops polling, and waits at the store's [`Turnstile`]. It asks for the lease when it is
//! admitted, and leaves after its release. So a release wakes one client, and causes one attempt. A lock without a crowd costs nothing.
//!
//! # Limits
//! A turnstile may be stuck while the lock is free. So a task waits there for a part of its time, and then asks for the lease. If the
//! lock has moved on, the line is only long: the task returns at once, and waits twice as long. It has lost its place then. So the next
//! task allows for twice the time that the last admission took.

use simba_backend::{Admission, Hint, LeaseName, Turnstile};
use simba_core::Instant;
use std::{sync::Arc, time::Duration};
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::driver::{Input, Shared};

/// The longest first wait at a turnstile whose line was short.
const FIRST: Duration = Duration::from_secs(10);

/// The longest wait at any turnstile.
const LONGEST: Duration = Duration::from_secs(40);

/// How often the admitted client asks while the owner is one that has not come through the turnstile.
const POLL: Duration = Duration::from_millis(10);

/// A wait at a turnstile that has not begun.
pub(super) struct Visit {
    shared: Arc<Shared>,
    turnstile: Arc<dyn Turnstile>,
    name: LeaseName,
    wait: Duration,
}

impl Visit {
    /// Returns a visit if the lock is crowded. `left` is the time that the task still waits, and `missed` counts its visits
    /// without an admission.
    pub(super) fn plan(
        shared: &Arc<Shared>,
        name: &LeaseName,
        left: Option<Duration>,
        missed: u32,
    ) -> Option<Self> {
        let (turnstile, waited) = shared.crowds.as_ref()?.turnstile_for(shared.clock.now(), name)?;
        let longest: Duration = longest_wait(waited, missed);
        let wait = left.map_or(longest, |left| longest.min(left / 2));
        // A drained client would stand in the way.
        shared.drained().is_none().then(|| Self {
            shared: Arc::clone(shared),
            turnstile,
            name: name.clone(),
            wait,
        })
    }

    /// Waits until this client should ask for the lease. Returns a guard if it is admitted. Dropping the guard, or this future,
    /// leaves the turnstile.
    pub(super) async fn enter(self) -> Option<DropGuard> {
        let shared = Arc::clone(&self.shared);
        let over = shared.closed.child_token();
        let guard = over.clone().drop_guard();
        let (waiting, waited) = oneshot::channel::<()>();
        // The store's connections belong to the engine's runtime.
        shared.send(Input::Accompany(Box::pin(self.run(waiting, over))));
        waited.await.ok().map(|()| guard)
    }

    async fn run(self, waiting: oneshot::Sender<()>, over: CancellationToken) {
        let Some(Some(admission)) = over.run_until_cancelled(self.admission()).await else { return };
        // The task may have given up.
        waiting.send(()).ok();
        over.run_until_cancelled(tokio::time::timeout(Admission::LASTS, self.poll())).await;
        admission.leave.await;
    }

    async fn admission(&self) -> Option<Admission> {
        let begun: Instant = self.shared.clock.now();
        let entered = self.turnstile.enter(&self.name, self.wait).await;
        let (crowds, now) = (self.shared.crowds.as_ref()?, self.shared.clock.now());
        let admission = entered.inspect_err(|_| crowds.avoid_turnstile(now)).ok()??;
        if admission.has_waited {
            crowds.met(now, &self.name, Some(now.saturating_since(begun)));
        }
        Some(admission)
    }

    /// The engine ignores these hints once the client holds the lease.
    async fn poll(&self) {
        loop {
            tokio::time::sleep(POLL).await;
            self.shared.send(Input::Hint(Hint::Freed(self.name.clone())));
        }
    }
}

/// `waited` is the time that the last admission took, and `missed` counts the task's visits without one.
fn longest_wait(waited: Duration, missed: u32) -> Duration {
    FIRST.max(waited.saturating_mul(2)).saturating_mul(2_u32.saturating_pow(missed)).min(LONGEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_waits_longer_in_a_line_that_was_long() {
        let wait = |(waited, missed): (u64, u32)| longest_wait(Duration::from_secs(waited), missed).as_secs();
        assert_eq!([(0, 0), (0, 1), (0, 2), (0, 99)].map(wait), [10, 20, 40, 40]);
        assert_eq!([(5, 0), (9, 0), (9, 1), (39, 0)].map(wait), [10, 18, 36, 40]);
    }
}
