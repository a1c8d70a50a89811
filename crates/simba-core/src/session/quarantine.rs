//! The quarantine: the wait after the store was emptied or replaced.
//!
//! # The problem
//! An emptied store has forgotten who owns what, and grants every lease at once. But each former owner's term
//! stays valid until its next keep-alive, or until its deadline if it cannot reach the store.
//!
//! # Wrong answers
//! * *Wait after each expired session.* Evictions and outages end sessions too, and lose nobody else's lease.
//! * *Rely on the tokens.* They began again at 1, so both owners may have the same one.
//!
//! # The idea
//! A store loses its identity with its data, and the driver reads it for each session. If it is not the known
//! one, the engine adopts no term until every term of the former store has expired. It sends no attempt
//! meanwhile, and reports those that are due as failed, so that a caller who does not wait learns why.
//!
//! Another node's long lease prolongs the quarantine of all names, because that node may hold others too. The
//! engine forgets it once it has won each name on which it saw it.
//!
//! # Limits
//! A new process knows no former identity, and a restored backup has the same one. Of other nodes' lease
//! durations the engine knows only the time that they had left when it was refused.

use alloc::{format, vec::Vec};
use core::time::Duration;
use simba_backend::{Effect, Failure, FailureKind, LeaseName, Roughly, StoreId};

use crate::{
    election::Phase, engine::Engine, notice::Notice, output::Output, session::deadline::local_validity,
    time::Instant,
};

/// The most names with a longer lease. The duration of a further one is never forgotten.
const MAX_NAMES: usize = 10_000;

impl Engine {
    /// Takes the identity of the store on which a session has opened; `None` if it has none, or hides it.
    /// Call this before handing in that reply.
    ///
    /// If the engine knew another identity, it adopts no term for the longest lease duration that it has used
    /// or has seen on a name that it has not won since.
    pub fn handle_store_identity(&mut self, now: Instant, found: Option<StoreId>) {
        self.advance(now);

        if self.store_id.is_some() && found != self.store_id {
            // This node's clock may run fast, so it adds what an owner subtracts.
            let lease = self.longer_leases.values().copied().fold(self.longest_lease, Duration::max);
            let allowance = lease.saturating_sub(local_validity(lease, &self.timing));
            self.quarantine_ends = self.now.saturating_add(lease.saturating_add(allowance));
        }
        self.store_id = found.or(self.store_id);

        self.settle();
    }

    /// Records that some session lives this long without a renewal.
    pub(crate) fn see_lease_duration(&mut self, duration: Duration) {
        self.longest_lease = self.longest_lease.max(duration);
    }

    /// Records the time that the owner of a name had left.
    pub(crate) fn see_foreign_lease(&mut self, name: &LeaseName, remaining: Duration) {
        if remaining <= self.longest_lease {
            return;
        }

        if let Some(longest) = self.longer_leases.get_mut(name) {
            *longest = remaining.max(*longest);
        } else if self.longer_leases.len() < MAX_NAMES {
            self.longer_leases.insert(name.clone(), remaining);
        } else {
            self.see_lease_duration(remaining);
        }
    }

    pub(crate) fn is_quarantined(&self) -> bool {
        self.now < self.quarantine_ends
    }

    /// Moves the attempts that are due to the end of the quarantine.
    pub(crate) fn postpone_attempts(&mut self) {
        let due: Vec<u32> = self.elections.due_candidates(self.now).collect();
        if due.is_empty() {
            return;
        }

        for &index in &due {
            self.elections.set_phase(index, Phase::Waiting { at: self.quarantine_ends });
        }

        let names = due.iter().map(|&index| self.elections.name(index).clone()).collect();
        let text = format!(
            "the store was emptied or replaced, and former owners may still be working; this node acquires leases again in {}",
            Roughly(self.quarantine_ends.saturating_since(self.now))
        );
        let failure = Failure::new(FailureKind::Busy, Effect::None, text);
        self.push(Output::Notice(Notice::AttemptFailed { names, failure }));
    }
}
