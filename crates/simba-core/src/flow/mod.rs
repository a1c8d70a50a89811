//! Flow control: how many leases the engine has in flight.
//!
//! # The problem
//! A store serves calls at a limited rate. If the engine sends more than the store serves within a call's
//! time limit, calls time out. Their work is wasted, their wins must be released, and the retries add to the
//! load. Throughput collapses, and keep-alives fail too.
//!
//! # The idea
//! Acquires and releases share a **window**: the most leases in flight. Candidates and releases that do not
//! fit stay in the engine, in order, where no time limit runs. Releases go first, because they free leases
//! for others.
//!
//! Each reply measures the store's rate: the leases served while the call was in flight, in the time since
//! the oldest of them was sent. The window is what the store serves in the **target time**: a quarter of the
//! time limit, and more on a link whose round trips alone need it. A quick reply can only widen the window,
//! because the store may have been idle. A slow reply or a timeout sets it to the measured value. Each call
//! has its own reply, so a timeout loses no finished work.
//!
//! Keep-alives never wait for the window. While one is late or has failed, the window has its minimum, so
//! that the store catches up.
//!
//! # Limits
//! A client controls only its own load. [`crate::waiting`] reduces the retries of many clients that wait for
//! one lease.

pub mod batch;
pub mod call_queue;
pub(crate) mod depth;
pub(crate) mod state;

use simba_backend::Profile;

use crate::{engine::Engine, pending::ServedMark, time::Instant};

/// The most leases in one call, unless the store's profile has another limit.
const MAX_BATCH: usize = 10_000;

/// A smaller window would not make a reply quicker, and a few slow names could fill it.
const MIN_WINDOW: usize = 32;

pub(crate) fn max_batch(profile: &Profile) -> usize {
    profile.max_batch.unwrap_or(MAX_BATCH).max(1)
}

impl Engine {
    /// Resizes the window after the reply to a call, or its timeout.
    pub(crate) fn resize_window(&mut self, sent_at: Instant, before: ServedMark, has_succeeded: bool) {
        let Some(target) = self.live().map(|live| self.flow.target(live.period)) else { return };
        let took = self.now.saturating_since(sent_at);

        let span = self.now.saturating_since(before.since);
        let served_in_span = self.calls.served().wrapping_sub(before.served);
        let served_in_target = target.as_nanos() * served_in_span as u128 / span.as_nanos().max(1);
        let measured = usize::try_from(served_in_target).unwrap_or(usize::MAX);

        if took > target {
            self.flow.window = measured;
        } else if has_succeeded {
            self.flow.window = self.flow.window.max(measured);
        }
    }

    fn is_renewal_late(&self) -> bool {
        let Some(live) = self.live() else { return false };
        let in_flight = live.keep_alive.as_ref().and_then(|keep_alive| self.calls.get(keep_alive.call));
        let waited = in_flight.map(|pending| self.now.saturating_since(pending.sent_at));

        live.suspended || waited.is_some_and(|waited| waited > self.flow.target(live.period) / 2)
    }

    fn window(&self) -> usize {
        let window = if self.is_renewal_late() { MIN_WINDOW } else { self.flow.window.max(MIN_WINDOW) };

        // One batch at the store, and one that waits for it.
        window.min(max_batch(&self.profile).saturating_mul(2))
    }

    /// How many more leases may be released now. A close waits for one time limit at most: the end of the
    /// session frees the rest.
    pub(crate) fn room_for_releases(&self) -> usize {
        if self.closing.is_some() { usize::MAX } else { self.window().saturating_sub(self.calls.releasing()) }
    }

    /// How many more candidates may try now.
    pub(crate) fn room_for_attempts(&self) -> usize {
        self.window().saturating_sub(self.calls.load())
    }
}
