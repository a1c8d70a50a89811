//! I1, I2, I37: at any true instant a name has only one valid term, and nobody else leads while the engine
//! waits for the work of a term.
//!
//! A node's clock is piecewise linear, so the end of a term in true time is known exactly. Two terms can only
//! start to overlap when one begins or when a deadline moves. Then all are compared, so nothing needs
//! sampling.

use simba_backend::SessionId;
use simba_core::{Instant, Term, TermId};

use super::Broken;
use crate::clock::Clock;

/// A term that was adopted and may be valid.
#[derive(Debug)]
struct Adopted {
    node: usize,
    id: TermId,
    session: Option<SessionId>,
    term: Term,
    deadline: u64,
    /// If the node gave the term up while its work still runs: until when the lease stays held, on the node's
    /// clock.
    guarded_until: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Exclusive {
    by_name: Vec<Vec<Adopted>>,
}

/// The deadline in the term's cell, without the latch that a reader with a clock would set.
pub(crate) fn deadline(term: &Term) -> Option<u64> {
    term.deadline(|| Instant::from_nanos(0)).map(Instant::as_nanos)
}

impl Adopted {
    fn is_valid(&self, at: u64, clocks: &[Clock]) -> bool {
        deadline(&self.term).is_some_and(|deadline| clocks[self.node].read(at) < deadline)
    }
}

impl Exclusive {
    pub(crate) fn new(names: usize) -> Self {
        Self { by_name: (0..names).map(|_| Vec::new()).collect() }
    }

    pub(crate) fn adopted(
        &mut self,
        at: u64,
        clocks: &[Clock],
        (node, name, session): (usize, usize, Option<SessionId>),
        term: &Term,
    ) -> Result<(), Broken> {
        let list = &mut self.by_name[name];
        list.retain(|other| deadline(&other.term).is_some() || other.guarded_until.is_some());
        let new = Adopted {
            node,
            id: term.id(),
            session,
            term: term.clone(),
            deadline: deadline(term).unwrap_or(0),
            guarded_until: None,
        };
        let valid = new.is_valid(at, clocks);
        let mut broken = Ok(());
        for other in list.iter() {
            if valid && other.is_valid(at, clocks) {
                broken = Err(("I1", overlap(other, &new)));
                break;
            }
            let guarded = other.guarded_until.is_some_and(|until| clocks[other.node].read(at) < until);
            if guarded && valid && other.node != node {
                broken = Err((
                    "I37",
                    format!("{} while the work of the other is waited for", overlap(other, &new)),
                ));
            }
        }
        list.push(new);
        broken
    }

    /// After a turn of this node: its deadlines may have moved.
    pub(crate) fn moved(&mut self, at: u64, clocks: &[Clock], node: usize) -> Result<(), Broken> {
        for list in &mut self.by_name {
            for index in 0..list.len() {
                if list[index].node != node {
                    continue;
                }
                let current = deadline(&list[index].term).unwrap_or(0);
                if std::mem::replace(&mut list[index].deadline, current) >= current {
                    continue;
                }
                let moved = &list[index];
                let overlapping = list.iter().enumerate().find(|(other, adopted)| {
                    *other != index && adopted.is_valid(at, clocks) && moved.is_valid(at, clocks)
                });
                if let Some((_, other)) = overlapping {
                    return Err(("I1", format!("extended: {}", overlap(other, moved))));
                }
            }
        }
        Ok(())
    }

    /// A grant by the store: every other session's term of the name must be over.
    pub(crate) fn granted(
        &self,
        at: u64,
        clocks: &[Clock],
        name: usize,
        session: SessionId,
    ) -> Result<(), Broken> {
        let other = self.by_name[name].iter().find(|t| t.session != Some(session) && t.is_valid(at, clocks));
        match other {
            None => Ok(()),
            Some(other) => Err((
                "I2",
                format!(
                    "the store granted {:?} to {session} while node {} has {:?}",
                    other.term.name(),
                    other.node,
                    other.term
                ),
            )),
        }
    }

    /// Records until when the node waits for the term's work, on its own clock; `None` once the work has
    /// stopped.
    pub(crate) fn guard(&mut self, node: usize, term: TermId, until: Option<u64>) {
        for adopted in self.by_name.iter_mut().flatten().filter(|t| t.node == node && t.id == term) {
            adopted.guarded_until = until;
        }
    }

    /// Nothing of this node is held any more.
    pub(crate) fn unguard(&mut self, node: usize) {
        for adopted in self.by_name.iter_mut().flatten().filter(|t| t.node == node) {
            adopted.guarded_until = None;
        }
    }

    /// A process died: nobody is left who could read its terms.
    pub(crate) fn died(&mut self, node: usize) {
        for list in &mut self.by_name {
            list.retain(|term| term.node != node);
        }
    }

    pub(crate) fn is_valid(&self, at: u64, clocks: &[Clock], node: usize, name: usize, term: TermId) -> bool {
        self.by_name[name].iter().any(|t| t.node == node && t.id == term && t.is_valid(at, clocks))
    }

    /// Whether the term is valid, or its work is waited for.
    pub(crate) fn is_held(&self, at: u64, clocks: &[Clock], node: usize, name: usize, term: TermId) -> bool {
        let guarded = |held: &Adopted| held.guarded_until.is_some_and(|until| clocks[node].read(at) < until);
        let held = self.by_name[name].iter().filter(|held| held.node == node && held.id == term);
        held.into_iter().any(|held| held.is_valid(at, clocks) || guarded(held))
    }

    /// Whether some node's term of this name is valid now.
    pub(crate) fn is_led(&self, at: u64, clocks: &[Clock], name: usize) -> bool {
        self.by_name[name].iter().any(|term| term.is_valid(at, clocks))
    }
}

fn overlap(one: &Adopted, other: &Adopted) -> String {
    format!("node {} has {:?}, node {} has {:?}, both valid", one.node, one.term, other.node, other.term)
}
