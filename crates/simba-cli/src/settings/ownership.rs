//! Who can write a settings file.

use std::{fs::Metadata, os::unix::fs::MetadataExt};

use rustix::process::geteuid;

/// Whether the file belongs to this user or root.
pub(super) fn is_ours(file: &Metadata) -> bool {
    [0, geteuid().as_raw()].contains(&file.uid())
}

/// Whether nobody besides this user and root can write the file.
pub(super) fn is_protected(file: &Metadata) -> bool {
    is_ours(file) && file.mode() & 0o022 == 0
}
