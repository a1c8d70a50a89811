//! The names of a group's leases.

use alloc::{format, string::String};
use core::fmt;

use simba_backend::MAX_NAME;

use crate::own_leases::MEMBERS;

/// The most partitions of a group. Members list all of them when they look at the group.
pub const MOST_PARTITIONS: u32 = 10_000;

/// The name of a partition's lease.
#[must_use]
pub fn partition_name(group: &str, index: u32) -> String {
    format!("{group}.{index}")
}

/// The name of the lease that holds the group's record. Its colon keeps it apart from names that users
/// choose.
#[must_use]
pub fn record_name(group: &str) -> String {
    format!("{group}{MEMBERS}")
}

/// The name of a member's lease. A group has as many of these slots as partitions.
///
/// ```
/// use simba_core::group::{slot_name, slot_of};
///
/// assert_eq!(slot_name("billing", 64, 3), "billing.m:64.3");
/// assert_eq!(slot_of("billing.m:64.3"), Some(("billing", 64, 3)));
/// assert_eq!(slot_of("billing.m.64.3"), None);
/// ```
#[must_use]
pub fn slot_name(group: &str, partitions: u32, slot: u32) -> String {
    format!("{}{partitions}.{slot}", record_name(group))
}

/// The group, the number of partitions and the slot, if the lease is that of a member.
#[must_use]
pub fn slot_of(name: &str) -> Option<(&str, u32, u32)> {
    let (group, place) = name.rsplit_once(MEMBERS)?;
    let (partitions, slot) = place.split_once('.')?;
    Some((group, partitions.parse().ok()?, slot.parse().ok()?))
}

/// The name of a group is too long for the names of its leases.
///
/// ```
/// use simba_core::group::NameTooLong;
///
/// assert_eq!(NameTooLong::check(&"x".repeat(120), 64), Ok(()));
/// let error = NameTooLong::check(&"x".repeat(121), 64).unwrap_err();
/// assert!(error.to_string().contains("at most 120"));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NameTooLong {
    given: usize,
    max: usize,
    partitions: u32,
}

impl NameTooLong {
    /// Checks whether a group with this many partitions can have this name.
    ///
    /// # Errors
    /// [`NameTooLong`] if it cannot.
    pub fn check(group: &str, partitions: u32) -> Result<(), Self> {
        // The longest suffix that a lease of the group adds to the group's name.
        let longest = slot_name("", partitions, partitions.saturating_sub(1)).len();
        let max = MAX_NAME.saturating_sub(longest);
        let given = group.len();
        if given <= max { Ok(()) } else { Err(Self { given, max, partitions }) }
    }
}

impl fmt::Display for NameTooLong {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { given, max, partitions } = self;
        write!(
            f,
            "the name has {given} characters, but the name of a group of {partitions} partitions can have at most {max}, because its \
             lease names are derived from it; use a shorter name"
        )
    }
}

impl core::error::Error for NameTooLong {}
