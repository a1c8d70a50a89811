//! Leases on a store that has conditional writes and no clock. Implement [`ObjectStore`], and [`Observed`] is
//! its [`Backend`](simba_backend::Backend).
//!
//! # The protocol
//! Each node has one **session object**, which a keep-alive replaces. Each name has one **lease object**,
//! with its token and the session that holds it. Every write is conditional on the revision that it replaces.
//!
//! A candidate reads the holder's session object. If that stays the same for a whole lease duration on the
//! candidate's own clock, the candidate replaces it with a tombstone. Then it replaces the lease object, with
//! its own session and the next token.
//!
//! # Why it is safe
//! The owner counts its deadline from *sending* its last successful renewal. The candidate counts from
//! *receiving* a reply that shows that renewal, which is later. So if the two clocks run within the drift,
//! the owner's terms are over before the tombstone is written. A renewal at the last moment changes the
//! revision, and the tombstone fails. A session with a tombstone is never renewed.
//!
//! Timestamps only decide whether an owner is *reported* as alive. A wrong one costs time, never exclusion.
//!
//! | module | job |
//! |---|---|
//! | `objects`, `observation` | the pure rules: what the objects hold, and when a session has expired |
//! | `call` | one call's requests: time limit, retries, and recognizing a write whose reply was lost |
//! | `sessions`, `leases` | the protocol |
//! | `owned` | what a session owns, in the memory of its node |
//! | `race` | the doctor's test of simultaneous writes |
//! | `listing`, `admin`, `records`, `sweep` | listings, calls for operators, claims and records, and the removal of dead sessions |

mod admin;
mod backend;
mod call;
mod family;
mod host;
mod leases;
mod listing;
mod objects;
mod observation;
mod owned;
mod protocol;
mod race;
mod records;
mod sessions;
mod store;
mod sweep;

pub use backend::Observed;
pub use host::{Host, SystemHost};
pub use store::{Change, Content, Features, Listed, Object, ObjectStore, RequestKind, Revision};
