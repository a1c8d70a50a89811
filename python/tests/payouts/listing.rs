//! The example of the Rust guide, with the names that it leaves to its reader.

use super::application::{Bank, page, std};

include!("../../../examples/rust-jobs/payouts.rs");
