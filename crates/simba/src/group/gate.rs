//! When a member may begin to work.
//!
//! # The problem
//! No key may be worked on under two numbers of partitions. A member may have been cut off while the group
//! was resized: it comes back with a new session, and its elections win what is free before it has heard of
//! anything.
//!
//! # What does not help
//! * To look for members with another number, and then to take a slot: two that begin at the same time see
//!   nobody, and both work.
//! * To let the first member continue: only clocks tell who was first, on some stores the members' own.
//! * To end the elections when the session ends: the task that does so may run late.
//!
//! # The idea
//! A member takes a slot, *then* reads the group's record, *then* lists the other slots. It is admitted if
//! the record has its number of partitions, and no live member has another number.
//!
//! Suppose that two members with different numbers are admitted. Then the record changed between their reads,
//! and the later reader listed the slots after that. So it has seen the other's slot, which that member keeps
//! until its last work has exited, and loses only together with its session and all partitions. So the later
//! one was not admitted.
//!
//! The gate holds the term of the admitted slot. The work of a partition begins only if its own term belongs
//! to the same session, and its token is above the [floor](super::floor). Until then it holds the lease and
//! waits.
//!
//! # Its limits
//! A slot that an operator frees manually is not seen while its member takes another one.

use std::sync::Arc;
use tokio::sync::watch;

use crate::election::Term;

/// The last admission of a member, for the work of its partitions to wait for.
#[derive(Clone, Default)]
pub(super) struct Gate(Arc<watch::Sender<Option<Admission>>>);

struct Admission {
    slot: Term,
    floor: u64,
}

impl Admission {
    fn admits(&self, term: &Term) -> bool {
        self.slot.is_valid() && self.slot.shares_session(term) && term.token().get() > self.floor
    }
}

impl Gate {
    pub(super) fn grant(&self, slot: Term, floor: u64) {
        self.0.send_replace(Some(Admission { slot, floor }));
    }

    pub(super) fn is_of(&self, slot: &Term) -> bool {
        self.0.borrow().as_ref().is_some_and(|admission| admission.slot.id() == slot.id())
    }

    /// Waits until a partition's term is admitted. Returns `false` if the term ends first.
    pub(super) async fn reaches(&self, term: &Term) -> bool {
        let mut admissions = self.0.subscribe();
        let admitted = admissions.wait_for(|last| last.as_ref().is_some_and(|last| last.admits(term)));
        tokio::select! {
            biased;
            _ = term.revoked() => false,
            admitted = admitted => admitted.is_ok() && term.is_valid(),
        }
    }
}
