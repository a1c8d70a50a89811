//! The kinds of file systems on a Mac.

use std::path::Path;

use nix::libc::MNT_LOCAL;
use rustix::fs::statfs;

/// The name of the path's file system, if other hosts may share it.
pub(crate) fn network_file_system(path: &Path) -> Option<String> {
    let stat = statfs(path).ok().filter(|stat| stat.f_flags & MNT_LOCAL.cast_unsigned() == 0)?;
    let name = stat.f_fstypename.into_iter().take_while(|byte| *byte != 0);
    Some(name.map(|byte| char::from(byte.cast_unsigned())).collect())
}

/// macOS mounts only directories.
pub(crate) const fn is_mount_point(_file: &Path) -> bool {
    false
}

/// A RAM disk looks like any other disk.
pub(crate) const fn loses_files(_: &Path) -> Option<&'static str> {
    None
}
