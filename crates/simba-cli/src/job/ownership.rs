//! Whoever can write a jobs file that root runs, or can replace it, can run commands as root.

use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::{self, Path, PathBuf},
};

use rustix::{
    fs::{StatVfsMountFlags, statvfs},
    process::geteuid,
};

const STICKY: u32 = 0o1000;

/// Returns the path to read. As root, fails if another user controls the file, or a directory or a symbolic
/// link that leads to it.
pub(super) fn trusted(path: &Path) -> io::Result<PathBuf> {
    if !geteuid().is_root() {
        return Ok(path.to_owned());
    }

    let named = path::absolute(path)?;
    let real = path.canonicalize()?;
    for part in real.ancestors().chain(named.ancestors()) {
        let found = fs::symlink_metadata(part)?;
        // Kubernetes mounts a ConfigMap read-only, with mode 0777.
        let is_read_only =
            || statvfs(part).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY));
        let is_protected = found.mode() & 0o022 == 0
            || found.is_symlink()
            || found.is_dir() && (found.mode() & STICKY != 0 || is_read_only());

        if found.uid() != 0 || !is_protected {
            return Err(io::Error::other(format!(
                "another user can write to {part:?}, and so could run commands as root; \
                 keep the file in a directory such as /etc, with owner root and mode 0644 or 0600"
            )));
        }
    }

    Ok(real)
}
