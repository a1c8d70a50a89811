//! Keyed locks on PostgreSQL and MySQL (C18).
//!
//! They are rows of `simba_lease`, so keep-alives, queues, forced releases and fenced transactions treat them
//! like any lease. Only the acquire differs, and a free row is deleted. `keyed.sql` of each server has the
//! statements.

use std::{
    borrow::Cow,
    future::Future,
    sync::{
        Arc, Once,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::{Acquired, Failure, Finding, Held, LeaseName, Outcome};
use simba_connect::{Deadline, Pool, Steps};

use crate::blockers::Dialect;

pub(crate) struct KeyedLocks<D: Dialect> {
    pool: Pool<D>,
    /// The statement that deletes the rows of sessions that are over.
    sweep: String,
    is_used: AtomicBool,
    /// Whether it has asked for a key since the last sweep.
    has_drawn: AtomicBool,
    low_tokens_warning: Once,
    renewals: AtomicU32,
}

/// A client without keyed locks sweeps after so many keep-alives: five minutes by default.
const RARELY: u32 = 60;

impl<D: Dialect> KeyedLocks<D> {
    pub(crate) fn new(pool: &Pool<D>, sweep: String) -> Arc<Self> {
        Arc::new(Self {
            pool: pool.clone(),
            sweep,
            is_used: AtomicBool::new(false),
            has_drawn: AtomicBool::new(false),
            low_tokens_warning: Once::new(),
            renewals: AtomicU32::new(0),
        })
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
            self.is_used.store(true, Ordering::Relaxed);
            let acquired = call(keys.into(), deadline.left()).await;
            self.has_drawn.store(true, Ordering::Relaxed);
            acquired
        };

        if named.is_empty() {
            return acquire_keys.await;
        }

        let mut steps = Steps::default();
        let mut both = [Vec::new().into_iter(), Vec::new().into_iter()];
        // If only the keys fail, the reply must still report the leases that were won. The version reveals a
        // key whose reply was lost.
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

    /// After a keep-alive: sweeps in the background, and only rarely unless this client uses keyed locks.
    pub(crate) fn sweep_later(self: &Arc<Self>, limit: Duration) {
        if self.renewals.fetch_add(1, Ordering::Relaxed) % RARELY == RARELY - 1
            || self.is_used.load(Ordering::Relaxed)
        {
            let this = Arc::clone(self);
            tokio::spawn(async move { this.sweep(Deadline::after(limit)).await });
        }
    }

    /// After a close. A short command without keys would wait a round trip for the rows of others.
    pub(crate) async fn sweep_if_used(&self, deadline: Deadline) {
        if self.is_used.load(Ordering::Relaxed) {
            self.sweep(deadline).await;
        }
    }

    /// Deletes the rows of sessions that are over. A row that stays is free all the same, and the next sweep
    /// deletes it.
    pub(crate) async fn sweep(&self, deadline: Deadline) {
        drop(D::query(&self.pool, self.sweep.clone(), deadline.left()).await);

        let has_drawn = self.has_drawn.swap(false, Ordering::Relaxed);
        let went_back = if has_drawn { D::track_keyed_tokens(&self.pool, deadline).await } else { None };
        if let Some(Finding { text, advice, .. }) = went_back {
            self.low_tokens_warning.call_once(|| tracing::warn!("{text}; {advice}"));
        }
    }
}
