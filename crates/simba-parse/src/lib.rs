//! When a schedule runs ([`When`]), and the settings of jobs as text: in attributes, files and environment
//! variables.
//!
//! The attribute macros run in the compiler, and the client runs in the program. Both use this crate, so a
//! job that compiles also starts. Users find it in `simba::schedule` and `simba::jobs`.

#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "cron")]
mod cron;
#[cfg(feature = "text")]
mod duration;
mod error;
#[cfg(feature = "cron")]
mod fields;
mod options;
#[cfg(feature = "text")]
pub mod settings;
#[cfg(feature = "text")]
pub mod text;
mod when;

pub use error::ScheduleError;
pub use options::{Field, ScheduleOptions};
pub use when::When;
