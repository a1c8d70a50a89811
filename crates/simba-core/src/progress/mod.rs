//! The progress timeout: a leader whose work hangs steps down.
//!
//! The engine renews the session whatever the work does. So an election may have a second deadline, which
//! only the work extends, through [`Term::progress`](crate::Term::progress). When it passes, the term has
//! *stalled*.
//!
//! * **The work may wake up.** So a stall is an ordinary step-down ([`crate::election::handover`]): the term
//!   ends for every reader, the node keeps the lease until the work returns or the deadline passes, and the
//!   election does not compete before the work has returned.
//! * **All nodes may stall for the same reason.** So the cooldown is finite and does not grow: the lease
//!   rotates until the cause is gone.
//! * **The stalled node must not win again first.** The release is sent no later than the deadline, so the
//!   cooldown counts from there.
//!
//! The work writes to a cell of its term, and sends no input. The engine reads the cell when the timeout
//! could have passed.

pub(crate) mod cell;
pub(crate) mod state;

use core::time::Duration;

use crate::{
    election::{ElectionId, Phase},
    engine::Engine,
    time::Instant,
};

/// The engine wakes once per timeout, so a shorter one would keep it busy.
const MIN_TIMEOUT: Duration = Duration::from_millis(10);

impl Engine {
    /// Makes an election step down whenever its term has had no [progress](crate::Term::progress) for
    /// `timeout`, which is at least 10 ms. The cooldown ends two renew intervals after the deadline as of the
    /// step-down. Of several timeouts the shortest counts.
    pub fn set_progress_timeout(&mut self, election: ElectionId, timeout: Duration) {
        self.plan_progress_check(self.now, election, timeout.max(MIN_TIMEOUT));
    }

    /// Removes the progress timeouts of an election.
    pub fn clear_progress_timeout(&mut self, election: ElectionId) {
        self.progress.0.retain(|(_, checked), _| *checked != election);
    }

    fn plan_progress_check(&mut self, at: Instant, election: ElectionId, timeout: Duration) {
        let shortest = self.progress.0.entry((at, election)).or_insert(timeout);
        *shortest = timeout.min(*shortest);
    }

    pub(crate) fn check_progress(&mut self) {
        let now = self.now;
        while let Some(due) = self.progress.0.first_entry().filter(|first| first.key().0 <= now) {
            let ((_, election), timeout) = due.remove_entry();
            let Some(index) = self.elections.find(election) else { continue };

            // A term that begins later cannot stall before this.
            let mut next = now.saturating_add(timeout);
            if let (Some(Phase::Holding(held)), Some(live)) =
                (self.elections.get(index).map(|e| e.phase()), self.live())
            {
                match held.progress().expire(now, timeout) {
                    Ok(()) => {
                        let until = live.deadline.saturating_add(self.timing.renew() * 2);
                        self.step_down_election(index, until, None);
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
