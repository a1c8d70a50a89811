//! Listings that tell a free lease from one whose owner only seems to have crashed.

use alloc::vec::Vec;

use crate::{LeaseName, LeaseRecord};

/// Which leases to list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InspectQuery {
    /// Only names that begin with this text; all if it is empty.
    pub prefix: alloc::string::String,
    /// Only names after this one, which is the last name of the page before.
    pub after: Option<LeaseName>,
    /// The most records to return, at least 1.
    pub limit: u32,
}

/// A page of leases in the order of their names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspection {
    /// The records.
    pub leases: Vec<LeaseRecord>,
    /// Whether more follow.
    pub more: bool,
}

/// Which leases [`Backend::list_leases`](crate::Backend::list_leases) returns.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LeaseQuery {
    /// Their names.
    pub names: InspectQuery,
    /// The only lease that the caller needs. A store for which a listing is expensive may read just that one.
    pub only: Option<LeaseName>,
    /// Whether the store observes expiring leases as a candidate does, and frees them once that has proved
    /// their expiry.
    pub confirms: bool,
}

impl LeaseQuery {
    /// A page of leases.
    #[must_use]
    pub const fn page(names: InspectQuery) -> Self {
        Self { names, only: None, confirms: false }
    }

    /// The page that begins with this lease, if it exists. Otherwise the reply may contain a longer name.
    #[must_use]
    pub fn one(name: &LeaseName) -> Self {
        let names = InspectQuery { prefix: name.as_str().into(), after: None, limit: 1 };
        Self { only: Some(name.clone()), ..Self::page(names) }
    }
}

/// Leases in the order of their names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listing {
    /// All of them. An expiring lease has no owner here.
    pub leases: Vec<LeaseRecord>,
    /// The expiring leases again, each with its last owner. That owner seems to have stopped renewing, but no
    /// candidate has [observed](crate::Expiry::Observed) it for a whole lease duration. So it may still work,
    /// and the next owner must wait.
    pub expiring: Vec<LeaseRecord>,
    /// Whether more follow.
    pub more: bool,
}

impl From<Inspection> for Listing {
    fn from(Inspection { leases, more }: Inspection) -> Self {
        Self { leases, expiring: Vec::new(), more }
    }
}

impl From<Listing> for Inspection {
    fn from(Listing { leases, more, .. }: Listing) -> Self {
        Self { leases, more }
    }
}
