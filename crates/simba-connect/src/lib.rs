//! What the stores share. With the feature `server` that is the connection layer: a store supplies a
//! `Connector` and its statements, and gets host selection, reconnects, hedged keep-alives and the check for
//! two primaries. `simba-backend` says what a store promises.

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "credentials")]
pub mod credentials;
mod destination;
mod notify;
mod pace;
mod panic;
pub mod platform;
mod random;
#[cfg(feature = "server")]
mod server;
mod setters;
mod tokens;

pub use destination::Destination;
pub use notify::{CallAddress, Listener, read_turn};
pub use pace::Pace;
pub use panic::{Panic, driver_panicked, panic_text};
pub use random::{new_session_id, random};
#[cfg(feature = "server")]
pub use server::*;
pub use tokens::{Era, next_token};
