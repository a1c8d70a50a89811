//! The progress timeout: a leader whose work hangs steps down.
//!
//! The engine renews the session whatever the work does. So an election may have a second deadline, which only the work extends, through
//! [`Term::progress`](crate::Term::progress). When it passes, the term has *stalled*.
//!
//! * **The work may wake up.** So a stall is an ordinary step-down ([`crate::handover`]): the term ends for every reader, the node keeps
//!   the lease until the work returns or the deadline passes, and the election does not compete before the work has returned.
//! * **All nodes may stall for the same reason.** So the cooldown is finite and does not grow: the lease rotates until the cause is gone.
//! * **The stalled node must not win again first.** The release is sent no later than the deadline, so the cooldown counts from there.
//!
//! The work writes to a cell of its term, and sends no input. The engine reads the cell when the timeout could have passed.

#[cfg(not(loom))]
use core::sync::atomic::{AtomicU64, Ordering};
#[cfg(loom)]
use loom::sync::atomic::{AtomicU64, Ordering};

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::{
    election::{ElectionId, Phase},
    engine::Engine,
    time::Instant,
};

/// The engine wakes once per timeout, so a shorter one would keep it busy.
const SHORTEST: Duration = Duration::from_millis(10);

/// Set in the cell of a stalled term. It makes the value greater than every instant, so later progress changes nothing.
const STALLED: u64 = 1 << 63;

/// When the work of a term last reported progress.
#[derive(Debug)]
pub(crate) struct ProgressCell(AtomicU64);

impl ProgressCell {
    pub(crate) fn new(start: Instant) -> Self {
        Self(AtomicU64::new(start.as_nanos().min(STALLED - 1)))
    }

    #[inline]
    pub(crate) fn report(&self, now: Instant) {
        self.0.fetch_max(now.as_nanos().min(STALLED - 1), Ordering::AcqRel);
    }

    pub(crate) fn stalled_since(&self) -> Option<Instant> {
        self.0.load(Ordering::Acquire).checked_sub(STALLED).map(Instant::from_nanos)
    }

    /// Marks the term as stalled if the timeout has passed. Otherwise returns when it will pass.
    fn expire(&self, now: Instant, timeout: Duration) -> Result<(), Instant> {
        let due = |last| Instant::from_nanos(last).saturating_add(timeout);
        let stall = |last| (due(last) <= now).then_some(last | STALLED);
        self.0.fetch_update(Ordering::AcqRel, Ordering::Acquire, stall).map(drop).map_err(due)
    }
}

/// The elections that have a progress timeout, ordered by their next check. An election that is over drops out at its check.
#[derive(Debug, Default)]
pub(crate) struct ProgressChecks(BTreeMap<(Instant, ElectionId), Duration>);

impl ProgressChecks {
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.0.first_key_value().map(|((at, _), _)| *at)
    }
}

impl Engine {
    /// Makes an election step down whenever its term has had no [progress](crate::Term::progress) for `timeout`, which is at least 10 ms.
    /// The cooldown ends two renew intervals after the deadline as of the step-down. Of several timeouts the shortest counts.
    pub fn set_progress_timeout(&mut self, election: ElectionId, timeout: Duration) {
        self.plan_progress_check(self.now, election, timeout.max(SHORTEST));
    }

    fn plan_progress_check(&mut self, at: Instant, election: ElectionId, timeout: Duration) {
        let shortest = self.progress.0.entry((at, election)).or_insert(timeout);
        *shortest = timeout.min(*shortest);
    }

    pub(crate) fn check_progress(&mut self) {
        let now = self.now;
        while let Some(due) = self.progress.0.first_entry().filter(|first| first.key().0 <= now) {
            let ((_, election), timeout) = due.remove_entry();
            let Some(slot) = self.elections.find(election) else { continue };
            // A term that begins later cannot stall before this.
            let mut next = now.saturating_add(timeout);
            if let (Some(Phase::Holding(held)), Some(live)) =
                (self.elections.get(slot).map(|e| e.phase()), self.live())
            {
                match held.progress().expire(now, timeout) {
                    Ok(()) => {
                        let until = live.deadline.saturating_add(self.timing.renew() * 2);
                        self.step_down_election(slot, until, None);
                    }
                    Err(due) => next = due,
                }
            }
            // Not at the end of the clock, where no later instant exists.
            if next > now {
                self.plan_progress_check(next, election, timeout);
            }
        }
    }
}
