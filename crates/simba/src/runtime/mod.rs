//! The async plumbing: time, threads, executors and waiting. It knows nothing about leases.

pub mod blocking;
pub mod clock;
pub(crate) mod executor;
mod threads;
pub(crate) mod user_code;
pub(crate) mod wait;

pub(crate) use threads::{of_the_caller, sleep_without_client, spawn, spawn_with_own};
