//! The nodes that have disabled a job. A time at which all of them had is skipped as in a pause.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use simba_backend::{NodeLabel, PlannedInstant};

use super::{Job, Reason, Term, format::MAX_SWITCHES, time::NEVER};
use crate::{group::key_hash, schedule::Expression};

/// The hash of a node's label, when it disabled the job, and when it got it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Switch(u64, PlannedInstant, Option<PlannedInstant>);

/// The latest nodes that have disabled a job, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switches(Vec<Switch>);

impl Switches {
    /// Records that a node has the job from `now` on, or no longer has it.
    pub fn switch(&mut self, now: PlannedInstant, node: &NodeLabel, is_enabled: bool) {
        let (since, until) = match (self.disabled(node), is_enabled) {
            (Some((since, NEVER)), true) => (since, Some(now)),
            (Some((_, NEVER)), false) | (_, true) => return,
            (_, false) => (now, None),
        };

        self.forget(node);
        self.0.push(Switch(hash(node), since, until));
        self.0.drain(..self.0.len().saturating_sub(MAX_SWITCHES));
    }

    /// Whether the job is disabled on this node.
    #[must_use]
    pub fn is_disabled(&self, node: &NodeLabel) -> bool {
        self.disabled(node).is_some_and(|(_, until)| until == NEVER)
    }

    /// A node that leads has the job, and has skipped what there was to skip.
    pub(super) fn forget(&mut self, node: &NodeLabel) {
        self.0.retain(|Switch(known, ..)| *known != hash(node));
    }

    /// From when and until when the job was last disabled on this node.
    fn disabled(&self, node: &NodeLabel) -> Option<(PlannedInstant, PlannedInstant)> {
        let Switch(_, since, until) = self.0.iter().find(|Switch(known, ..)| *known == hash(node))?;
        Some((*since, until.unwrap_or(NEVER)))
    }
}

/// Labels would take too much of the record.
fn hash(node: &NodeLabel) -> u64 {
    key_hash(node.as_str().as_bytes())
}

impl<E: Expression> Job<E> {
    /// Skips the times at which both the last leader and the new one lacked the job. If either had it, or was
    /// merely down, they are still due.
    pub(super) fn skip_while_disabled(&mut self, term: &Term<E>) {
        let Some((since, back_on_last)) = self.switches.disabled(&self.leader) else { return };
        let back_on_new = match self.switches.disabled(&term.node) {
            Some((_, until)) => until,
            None if self.plan.options.in_set => NEVER,
            None => return,
        };

        let until = term.enabled_since.min(back_on_last).min(back_on_new);
        if until > since {
            self.skip_until = self.skip_until.max(until);
            self.health.idle_since = self.health.idle_since.max(until);
            self.skip_open(Reason::Paused);
        }
    }
}
