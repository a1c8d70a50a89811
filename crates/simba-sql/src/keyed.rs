//! Keyed locks on PostgreSQL and MySQL (C18).
//!
//! They are rows of `simba_lease`, so keep-alives, queues, forced releases and fenced transactions treat them like any lease. Only the
//! acquire differs, and a free row is deleted. `keyed.sql` of each server has the statements.

use std::{borrow::Cow, future::Future, time::Duration};

use simba_backend::{Acquired, Effect, Failure, FailureKind, Held, LeaseName, Outcome};
use simba_store::{Deadline, Slot, Steps};

use crate::additions::{Addition, Installer, Optional};

pub(crate) struct KeyedLocks<D: Installer> {
    addition: Optional,
    slot: Slot<D>,
    /// Whether the addition may be installed.
    create: bool,
    /// The statement that deletes the rows of sessions that are over.
    sweep: String,
}

impl<D: Installer> KeyedLocks<D> {
    pub(crate) fn new(addition: &'static Addition, slot: &Slot<D>, create: bool, sweep: String) -> Self {
        Self { addition: Optional::new(addition), slot: slot.clone(), create, sweep }
    }

    /// Makes an acquire with one `call` for the named leases and one for the keyed locks.
    pub(crate) async fn acquire<'a, F: Future<Output = Result<Acquired, Failure>>>(
        &self,
        names: &'a [LeaseName],
        limit: Duration,
        call: impl Fn(Cow<'a, [LeaseName]>, Duration) -> F,
    ) -> Result<Acquired, Failure> {
        if !names.iter().any(LeaseName::is_keyed) {
            return call(names.into(), limit).await;
        }
        let deadline = Deadline::after(limit);
        let (keys, named): (Vec<_>, Vec<_>) = names.iter().cloned().partition(LeaseName::is_keyed);
        let acquire_keys = async {
            if !self.addition.require(&self.slot, self.create, deadline.left()).await? {
                return Err(Failure::new(
                    FailureKind::Denied,
                    Effect::None,
                    self.addition.advice(&self.slot),
                ));
            }
            call(keys.into(), deadline.left()).await.map_err(|failure| self.addition.failed(failure))
        };
        if named.is_empty() {
            return acquire_keys.await;
        }
        let (mut steps, mut both) = (Steps::default(), [Vec::new().into_iter(), Vec::new().into_iter()]);
        // If only the keys fail, the reply must still report the leases that were won. The version reveals a key whose reply was lost.
        let replies = [Some(call(named.into(), limit).await?), acquire_keys.await.ok()];
        for (reply, kind) in replies.into_iter().flatten().zip(&mut both) {
            let Acquired::Judged { step, outcomes } = reply else { return Ok(Acquired::Expired) };
            steps.add(step.after.0.saturating_sub(step.before.0), step.after);
            *kind = outcomes.into_iter();
        }
        let outcome = |name: &LeaseName| {
            both[usize::from(name.is_keyed())].next().unwrap_or(Outcome::Held(Held::default()))
        };
        Ok(Acquired::Judged {
            step: steps.step().unwrap_or_default(),
            outcomes: names.iter().map(outcome).collect(),
        })
    }

    /// After a keep-alive: deletes the rows of crashed owners in the background, if this client uses keyed locks.
    pub(crate) fn sweep_later(&self, limit: Duration) {
        if self.addition.is_found() {
            let (slot, sweep) = (self.slot.clone(), self.sweep.clone());
            tokio::spawn(async move { D::query(&slot, sweep, limit).await });
        }
    }

    /// After a close. A row that stays is free all the same, and the next sweep deletes it.
    pub(crate) async fn sweep_if_used(&self, deadline: Deadline) {
        if self.addition.is_found() {
            drop(D::query(&self.slot, self.sweep.clone(), deadline.left()).await);
        }
    }

    /// After an operator has freed leases of another client.
    pub(crate) async fn sweep(&self, deadline: Deadline) {
        drop(self.addition.require(&self.slot, false, deadline.left()).await);
        self.sweep_if_used(deadline).await;
    }
}
