//! When a node connects: `policy.rs` decides, and `dialer.rs` runs the logins.

mod demand;
mod dialer;
mod policy;
mod resolve;

pub use demand::{Demand, Purpose};
pub use dialer::{Counted, Dialer};
