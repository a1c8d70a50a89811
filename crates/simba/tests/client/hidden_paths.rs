//! Paths that the documentation hides, and that programs may still use. They lead to items of other crates,
//! which the check of the interface does not follow. So the compiler checks them here.

#![expect(unused_imports, reason = "these paths must compile")]

#[cfg(feature = "jobs")]
use simba::jobs::{SCHEDULED, Scheduled, fault_of, is_said_anew, text};
use simba::{
    Destination, Drift, DriftError, ElectionView, Forced, Forgotten, Held, HeldRecord, Identity,
    IdentityState, InspectQuery, Inspection, Instant, LeaseRecord, Namespace, NodeLabel, Owner, Role,
    SessionEnd, SessionId, SessionStatus, SessionView, StoreId, TimingBuilder, TimingError, TimingWarning,
    local_validity,
    schedule::{Moved, Span},
};
