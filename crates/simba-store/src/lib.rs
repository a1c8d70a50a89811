//! Code that several stores share: random ids, raised tokens and when a renewal is late; with the feature `server` also the
//! URLs of servers, the limits of calls, the failures that every server can cause, and whether several servers are one store,
//! and how queues notify a client.
//!
//! Only the crates of the stores use it. `simba-backend` says what a store promises.

#[cfg(feature = "server")]
mod call;
#[cfg(feature = "server")]
mod cryptography;
#[cfg(feature = "server")]
mod endpoint;
#[cfg(feature = "server")]
mod failure;
#[cfg(feature = "server")]
mod file;
#[cfg(feature = "server")]
mod identity;
#[cfg(feature = "server")]
mod kept;
#[cfg(feature = "server")]
mod line;
mod notify;
mod pace;
#[cfg(feature = "server")]
mod queues;
mod random;
#[cfg(feature = "server")]
mod stalls;
#[cfg(feature = "server")]
mod steps;
#[cfg(feature = "server")]
mod store_url;
mod tokens;

#[cfg(feature = "server")]
pub use call::{Deadline, again_if_cut, lease_micros, round_trip};
#[cfg(feature = "server")]
pub use cryptography::cryptography;
#[cfg(feature = "server")]
pub use endpoint::Endpoint;
#[cfg(feature = "server")]
pub use failure::{no_answer, unreadable};
#[cfg(feature = "server")]
pub use file::read_file;
#[cfg(feature = "server")]
pub use identity::{Need, identity, other_store};
#[cfg(feature = "server")]
pub use kept::{Kept, Stays, Turn};
#[cfg(feature = "server")]
pub use line::{LastUse, Line, SIGNS_OF_LIFE};
pub use notify::{CallAddress, Listener, read_turn};
pub use pace::Pace;
#[cfg(feature = "server")]
pub use queues::{Followers, MOST_PLACES, PAUSES};
pub use random::{new_session_id, random};
#[cfg(feature = "server")]
pub use stalls::{STALLED, end_stalls};
#[cfg(feature = "server")]
pub use steps::Steps;
#[cfg(feature = "server")]
pub use store_url::{Address, CertificateCheck, StoreKind, StoreKind as Kind, StoreUrl, TlsFiles, UrlError};
pub use tokens::{Era, next_token};
