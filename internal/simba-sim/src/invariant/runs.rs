//! I46, I53: the runs of a schedule.
//!
//! * No run starts in a term that is over. No run starts while another one of a valid term is running, nor
//!   twice at once in one process.
//! * At most once: no instant runs twice. At least once: only later terms run it again, and after the
//!   recovery every started instant has run to its end or is running.

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::TermId;

use super::Broken;

/// A run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Begun {
    pub(crate) node: usize,
    pub(crate) term: TermId,
    pub(crate) token: FencingToken,
    pub(crate) planned: PlannedInstant,
}

#[derive(Debug)]
pub(crate) struct Runs {
    at_least_once: bool,
    /// What was granted to somebody to be run.
    granted: BTreeSet<PlannedInstant>,
    /// In which terms each instant was begun.
    begun: BTreeMap<PlannedInstant, Vec<FencingToken>>,
    ended: BTreeSet<PlannedInstant>,
    open: Vec<Begun>,
    /// How many were begun in all.
    pub(crate) count: u64,
}

impl Runs {
    pub(crate) const fn new(at_least_once: bool) -> Self {
        Self {
            at_least_once,
            granted: BTreeSet::new(),
            begun: BTreeMap::new(),
            ended: BTreeSet::new(),
            open: Vec::new(),
            count: 0,
        }
    }

    pub(crate) fn granted(&mut self, planned: PlannedInstant) {
        self.granted.insert(planned);
    }

    /// Records the start of a run. Returns whether it is a permitted repeat of its scheduled time.
    pub(crate) fn begins(
        &mut self,
        run: Begun,
        valid: bool,
        held: impl Fn(&Begun) -> bool,
    ) -> Result<bool, Broken> {
        self.count += 1;
        let others = std::mem::take(&mut self.open);
        self.open = others.clone();
        self.open.push(run);
        let tokens = self.begun.entry(run.planned).or_default();
        let before = tokens.clone();
        tokens.push(run.token);

        if !valid {
            return Err(("I53", format!("{run:?} is begun, and its term is over")));
        }
        if let Some(other) = others.iter().find(|other| other.node == run.node) {
            return Err(("I46", format!("{run:?} is begun while {other:?} goes on in the same process")));
        }
        if let Some(other) = others.iter().find(|other| held(other)) {
            return Err(("I53", format!("{run:?} is begun while {other:?} goes on in a term that is held")));
        }

        let refused = match before.last() {
            None => false,
            Some(last) => !self.at_least_once || last.get() >= run.token.get(),
        };
        if refused {
            return Err(("I53", format!("{run:?} is begun after it was begun in {before:?}")));
        }
        Ok(!before.is_empty())
    }

    /// The run of this node is over. `whole`: it has run to its end.
    pub(crate) fn over(&mut self, node: usize, whole: bool) {
        let ended = self.open.iter().filter(|run| whole && run.node == node).map(|run| run.planned);
        self.ended.extend(ended);
        self.open.retain(|run| run.node != node);
    }

    /// What runs on this node ends with its process or term; whether anything did.
    pub(crate) fn cut_short(&mut self, node: usize) -> bool {
        let running = self.open.iter().any(|run| run.node == node);
        self.over(node, false);
        running
    }

    /// Everything is well: nothing is left half done.
    pub(crate) fn check(&self) -> Result<(), Broken> {
        let open = |planned: &PlannedInstant| self.open.iter().any(|run| run.planned == *planned);
        // The last one may be on its way.
        let last = self.granted.last();
        let left = |planned: &&PlannedInstant| {
            Some(*planned) != last && !self.ended.contains(planned) && !open(planned)
        };
        match self.granted.iter().find(left) {
            Some(planned) if self.at_least_once => {
                let terms = self.begun.get(planned);
                Err(("I53", format!("{planned:?} was begun in {terms:?}, and never run to its end")))
            }
            Some(_) | None => Ok(()),
        }
    }
}
