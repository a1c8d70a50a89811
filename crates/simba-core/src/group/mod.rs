//! Partition groups: which member owns which partition.
//!
//! # The problem
//! All live members shall share the partitions evenly. Members join and leave, and each member hears of it at
//! another time. Nobody is in charge. A deployment must not move everything twice, and a member with an old
//! view must do no harm.
//!
//! # Wrong answers
//! * *A leader that assigns.* The group must elect it, hear it and believe it. Nothing moves while it
//!   changes.
//! * *Hash the members on a ring.* It moves few partitions, but gives some member twice the work of another.
//! * *Everybody contends for everything, and gives up the surplus.* Each change causes a storm of attempts.
//!
//! # The idea
//! Each partition is a lease of its own, so two owners are impossible whatever a member believes. Each member
//! looks at the live members and the owners, and computes the same **target** by one rule ([`assign`]): as
//! even as possible, with as few moves as possible. It contends for its partitions of the target. It gives up
//! what it owns beyond them, a few at a time. Different views cost a detour, but never safety.
//!
//! A [`Roster`] is the memory of one member between two looks. It does two things. A free partition stays
//! with the member of the last target for a while, so that targets do not change while leases change hands.
//! And a member that returns within the **grace** gets its partitions back: they wait for it. A member that
//! starts remembers nothing. It takes free partitions as its own, as far as that keeps the group even. The
//! others, which remember, leave exactly those to it.
//!
//! A member that found everything in place does not look at the partitions again until the members change
//! ([`Roster::rests`]). So a group at rest costs as much as its members, not its partitions.
//!
//! The group knows a member by its label. So it is the same member after a restart, even while the session of
//! its dead process still lives ([`identities`]).
//!
//! # Limits
//! * During the grace nobody owns the partitions of a member that has left.
//! * Members with different memories may contend for the same partition for a look or two, for example after
//!   one has joined.
//! * If several members restart together, the first one back may take partitions of the others. They then
//!   move twice.
//! * If a member needs longer than a renew interval to stop, one of its partitions may go to another member.

mod assign;
mod identity;
mod key;
mod name;
mod roster;

pub use assign::assign;
pub use identity::{Identity, Sighted, identities};
pub use key::{key_hash, partition_of};
pub use name::{MOST_PARTITIONS, NameTooLong, partition_name, record_name, slot_name, slot_of};
pub use roster::{Moves, Roster};
