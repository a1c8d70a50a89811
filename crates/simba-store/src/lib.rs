//! Code that several stores share: random ids, raised tokens and when a renewal is late; with the feature `server` also the
//! URLs of servers, the limits of calls, the failures that every server can cause, and whether several servers are one store,
//! and how queues notify a client.
//!
//! Only the crates of the stores use it. `simba-backend` says what a store promises.

mod notify;
mod pace;
mod random;
#[cfg(feature = "server")]
mod server;
mod tokens;

pub use notify::{CallAddress, Listener, read_turn};
pub use pace::Pace;
pub use random::{new_session_id, random};
#[cfg(feature = "server")]
pub use server::*;
pub use tokens::{Era, next_token};
