//! What an [`Inspector`](crate::Inspector) reads from a store: its leases, their owners and its identity.

pub use simba_backend::{
    Forced, Forgotten, Held, HeldRecord, Identity, IdentityState, InspectQuery, Inspection, LeaseRecord,
    Owner, SessionId,
};
