//! Work under a progress timeout: it reports each step, hangs, and wakes up again.

use simba_core::{Instant, Term};

use super::{Event, World};
use crate::reach::Point;

impl World {
    /// Plans the next step of a term's work, which may hang before it.
    pub(super) fn plan_step(&mut self, node: usize, term: Term, mut hung_until: u64) {
        let timeout = self.options.progress_ms * 1_000_000;
        if timeout == 0 {
            return;
        }
        if hung_until <= self.at && self.rng.chance(self.options.hangs) {
            hung_until = self.at + self.rng.below(2 * (timeout + self.options.lease()));
        }
        let boot = self.nodes[node].boot;
        let after = self.rng.between(timeout / 8, timeout / 4);
        self.plan(after, Event::Step { node, boot, term, hung_until });
    }

    pub(super) fn work_step(&mut self, node: usize, boot: u32, term: Term, hung_until: u64) {
        if self.nodes[node].boot != boot {
            return;
        }
        if self.at < hung_until && !self.healed {
            return self.plan_step(node, term, hung_until);
        }
        let shown = self.clocks[node].read(self.at);
        term.progress(Instant::from_nanos(shown));
        self.oracle.progress(node, term.id(), shown);
        if self.read(node, &term) {
            self.plan_step(node, term, 0);
        } else if term.stalled_since().is_some() {
            self.oracle.reach.hit(Point::HungWorkWoke);
        }
    }

    /// How much longer the recovery may take: a term may stall just after the faults have stopped, and its
    /// node then cools down.
    pub(crate) const fn last_stall(&self) -> u64 {
        match self.options.progress_ms {
            0 => 0,
            timeout => timeout * 1_000_000 + self.options.lease() + 2 * self.options.renew(),
        }
    }
}
