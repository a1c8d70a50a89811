//! What differs between Linux and macOS.
//!
//! Each system has its own way to name the boot and the kind of a file system. The rest has a portable
//! variant, which `--cfg simba_portable` selects on Linux too, so that the tests can run it there.

#[cfg_attr(target_os = "linux", path = "linux/boot.rs")]
#[cfg_attr(target_os = "macos", path = "macos/boot.rs")]
mod boot;
#[cfg_attr(all(target_os = "linux", not(simba_portable)), path = "linux/files.rs")]
#[cfg_attr(any(target_os = "macos", simba_portable), path = "portable.rs")]
mod files;
#[cfg_attr(target_os = "linux", path = "linux/mounts.rs")]
#[cfg_attr(target_os = "macos", path = "macos/mounts.rs")]
mod mounts;

pub(super) use boot::{boot_id, clock_offset};
pub(super) use files::{FileWatch, Stop, abstract_address, count_descriptors, create_unopened};
pub(super) use mounts::{is_mount_point, loses_files, network_file_system};
