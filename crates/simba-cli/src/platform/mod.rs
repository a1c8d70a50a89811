//! What differs between operating systems. Both variants offer the same items.
//!
//! The portable one needs only POSIX. `--cfg simba_portable` selects it on Linux too, so that the tests can
//! run it there.

#[cfg_attr(all(target_os = "linux", not(simba_portable)), path = "linux/mod.rs")]
#[cfg_attr(any(not(target_os = "linux"), simba_portable), path = "portable/mod.rs")]
mod variant;

pub(crate) use variant::*;
