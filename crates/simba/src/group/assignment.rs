//! What a member owns, and the handle to its membership.

use simba_backend::FencingToken;
use simba_core::group::partition_of;
use std::{collections::BTreeMap, fmt};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{election::Term, runtime::wait::Completion};

/// The argument passed to the work of a partition.
#[derive(Clone, Debug)]
pub struct Partition {
    pub(crate) index: u32,
    pub(crate) of: u32,
    pub(crate) term: Term,
}

impl Partition {
    /// Returns the partition's number, from zero.
    #[must_use]
    pub const fn index(&self) -> u32 {
        self.index
    }

    /// Returns how many partitions the group has.
    #[must_use]
    pub const fn of(&self) -> u32 {
        self.of
    }

    /// Returns the term in which this member owns the partition.
    #[must_use]
    pub const fn term(&self) -> &Term {
        &self.term
    }

    /// Returns the fencing token of the term. Pass it with every write to the protected resource.
    #[must_use]
    pub fn token(&self) -> FencingToken {
        self.term.token()
    }

    /// Whether a key belongs to this partition; see [`partition_of`].
    ///
    /// # Examples
    /// A key is bytes, so convert a string first:
    ///
    /// ```
    /// let only = simba::testing::partition(0, 1);
    /// let customer = String::from("ada");
    /// assert!(only.holds(customer.as_bytes()));
    /// ```
    #[must_use]
    pub fn holds(&self, key: &[u8]) -> bool {
        partition_of(key, self.of) == self.index
    }
}

/// What a member knows about its group as of its last poll.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Assignment {
    /// The number of live members, including this one.
    pub members: usize,
    /// The partitions that this member owns.
    pub owned: Vec<u32>,
    /// The partitions that this member should own.
    pub target: Vec<u32>,
    /// The label of the node that owns each partition.
    pub owners: BTreeMap<u32, String>,
    /// Set while this member waits because its number of partitions is not the group's: the number of the
    /// group, or of members that have not left yet.
    pub waits_for: Option<u32>,
}

/// A membership in a group. Dropping it has no effect.
pub struct GroupTask {
    pub(super) assignment: watch::Receiver<Assignment>,
    /// Cancelled to leave the group.
    pub(super) stop: CancellationToken,
    /// Cancelled when the member has left.
    pub(super) left: CancellationToken,
    pub(super) client: u64,
}

impl GroupTask {
    /// Returns what this member knows as of its last poll.
    #[must_use]
    pub fn assignment(&self) -> Assignment {
        self.assignment.borrow().clone()
    }

    /// Waits until the assignment changes, and returns it. After this member has left it returns `None`.
    ///
    /// # Cancel safety
    /// You may drop the future at any time without losing a change.
    pub async fn changed(&mut self) -> Option<Assignment> {
        self.assignment.changed().await.ok()?;
        Some(self.assignment.borrow_and_update().clone())
    }

    /// Leaves the group: stops the work of each partition in the handover order, then releases the slot.
    ///
    /// The stop starts with the call, whether or not you await the result. The result resolves when the
    /// member has left. Inside the group's own work it resolves at once.
    pub fn stop(&self) -> Completion {
        self.stop.cancel();
        Completion::new(self.left.clone(), self.client)
    }

    /// Drops this handle. The member stays in the group until the client closes.
    pub fn detach(self) {}
}

impl fmt::Debug for GroupTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GroupTask({:?})", *self.assignment.borrow())
    }
}
