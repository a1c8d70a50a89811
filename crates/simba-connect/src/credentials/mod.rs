//! Credentials that expire: passwords from a command, the keys of a bucket, the tokens of a Kubernetes
//! plugin.

mod cache;
mod password;
mod process_tree;
mod program;

pub use cache::{Credentials, Fetched, refresh_before};
pub use password::PasswordSource;
pub use program::{on_thread, run, unavailable};
