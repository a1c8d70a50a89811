//! Waiting at the [turnstile](simba_backend::Turnstile) of a contended lock.
//!
//! # The problem
//! MySQL and MariaDB announce no releases. If many clients poll for one lock, they keep the server busy, and
//! the last owner often wins again.
//!
//! # The idea
//! A candidate that sees the lock go to another client stops polling, and waits at the turnstile. It tries
//! when it is admitted, and leaves after its release. So a release wakes one client, and causes one attempt.
//! An uncontended lock costs nothing.
//!
//! # Limits
//! A turnstile may be stuck while the lock is free. So a candidate waits there for a part of its time, and
//! then tries. If the lock has moved on, the line is only long: the candidate returns at once, and waits
//! twice as long. It has lost its place then. So the next one allows for twice the time that the last
//! admission took.

use core::time::Duration;
use simba_backend::LeaseName;

use crate::{
    election::{ElectionId, Phase},
    engine::Engine,
    time::Instant,
    waiting::state::{CONTENDED, Visit, Wait, WaitAction},
};

/// The longest first wait at a turnstile whose line was short. It bounds the delay that a stuck turnstile
/// causes, and lets hundreds of short locks pass.
const FIRST_WAIT: Duration = Duration::from_secs(10);

/// The longest wait at any turnstile: the first one, doubled twice.
const MAX_WAIT: Duration = Duration::from_secs(40);

/// How long the client avoids a turnstile that has failed. The server may have none, or no connection to
/// spare, and each visit may cost it a login.
const AVOIDED_AFTER_FAILURE: Duration = Duration::from_secs(10);

impl Engine {
    /// Takes the outcome of a visit to the turnstile. The candidate tries at once, whatever it is.
    pub fn handle_admission(&mut self, now: Instant, election: ElectionId, visit: Visit) {
        self.advance(now);
        if let Some(index) = self.elections.find(election) {
            self.on_admission(index, visit);
        }
        self.settle();
    }

    fn on_admission(&mut self, index: u32, visit: Visit) {
        let Some(contention) = &mut self.waiting.contention else { return };
        let Some(waiter) = self.waiting.waiters.get_mut(&index) else { return };
        let visits = &mut waiter.visits;
        let Some((begun, None)) = visits.last else { return };

        let is_admitted = matches!(visit, Visit::Admitted { .. });
        visits.last = Some((if is_admitted { self.now } else { begun }, Some(visit)));
        visits.missed = visits.missed.saturating_add(u32::from(!is_admitted));

        match visit {
            Visit::Admitted { has_waited: true } => {
                let waited = self.now.saturating_since(begun);
                contention.record(self.now, self.elections.name(index), Some(waited));
            }
            Visit::Failed => contention.avoided_until = self.now.saturating_add(AVOIDED_AFTER_FAILURE),
            Visit::Admitted { has_waited: false } | Visit::Missed => {}
        }

        if matches!(self.elections.get(index).map(|e| e.phase()), Some(Phase::Waiting { .. })) {
            self.contend(index);
        }
    }

    pub(crate) fn waits_at_turnstile(&self, name: &LeaseName) -> bool {
        let waiter = self.elections.by_name(name).and_then(|index| self.waiting.waiters.get(&index));
        waiter.is_some_and(|waiter| waiter.visits.is_waiting())
    }

    /// The lease has gone to another client while this candidate waited. Returns the same as
    /// [`Self::enter_turnstile`].
    pub(crate) fn on_overtaken(&mut self, index: u32) -> Option<Instant> {
        let Wait::Lock { .. } = self.waiting.waiters.get(&index)?.wait else { return None };

        self.waiting.contention.as_mut()?.record(self.now, self.elections.name(index), None);
        self.enter_turnstile(index)
    }

    /// Sends the candidate of a contended lock to the turnstile. Returns when it tries if the visit has no
    /// outcome.
    pub(crate) fn enter_turnstile(&mut self, index: u32) -> Option<Instant> {
        let now = self.now;
        let name = self.elections.name(index);

        let contention = self.waiting.contention.as_ref()?;
        let &(contended_at, last_wait) = contention.locks.get(name)?;
        if now < contention.avoided_until || now.saturating_since(contended_at) >= CONTENDED {
            return None;
        }

        let waiter = self.waiting.waiters.get_mut(&index).filter(|waiter| !waiter.visits.is_recent(now))?;
        let Wait::Lock { until } = waiter.wait else { return None };

        // Half of the caller's time remains for attempts, in case the turnstile is stuck.
        let wait = FIRST_WAIT
            .max(last_wait.saturating_mul(2))
            .saturating_mul(2_u32.saturating_pow(waiter.visits.missed))
            .min(MAX_WAIT)
            .min(until.saturating_since(now) / 2);

        waiter.visits.last = Some((now, None));
        let election = self.elections.id(index);
        self.waiting.actions.push_back(WaitAction::EnterTurnstile { election, name: name.clone(), wait });

        Some(now.saturating_add(wait + wait / 4))
    }
}
