//! The mark of a drain, for processes that start during it: a file that holds the end of the drain, in
//! milliseconds since 1970.
//!
//! Root marks the whole host with a file that only root can write. So it need not write in the directories of
//! other users, who could redirect the write with a symbolic link.

use rustix::fs::{AtFlags, Mode, OFlags, fchmod, openat, renameat, unlinkat};
use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::Path,
    time::Duration,
};

use super::directory::{entered, existing, is_for_all_users, own};
use crate::clock::{BootClock, Clock, millis};

const FILE: &str = "drained";

/// The mark of the whole host.
const HOST: (&str, &str) = ("/run", "simba.drained");

/// Marks this host as drained. The longer one of two drains counts.
pub(super) fn begin(long: Duration) -> io::Result<()> {
    let long = long.max(drained().unwrap_or_default());
    let until = BootClock.unix_millis().saturating_add(millis(long));
    for directory in own()? {
        write(&directory.path, FILE, until)?;
    }
    if is_for_all_users() {
        unless_missing(write(Path::new(HOST.0), HOST.1, until))?;
    }
    Ok(())
}

/// Removes the marks of [`begin`].
pub(super) fn end() -> io::Result<()> {
    for directory in own()? {
        unless_missing(remove(&directory.path, FILE))?;
    }
    if is_for_all_users() {
        unless_missing(remove(Path::new(HOST.0), HOST.1))?;
    }
    Ok(())
}

/// A container may have no such directory, or may not write there.
fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::ReadOnlyFilesystem => Ok(()),
        _ => Err(error),
    })
}

/// How long this host stays drained for this user's processes, if it is drained.
#[must_use]
pub fn drained() -> Option<Duration> {
    let host = Path::new(HOST.0).join(HOST.1);
    let by_root = fs::symlink_metadata(&host).is_ok_and(|found| found.is_file() && found.uid() == 0);
    let marks = existing().map(|directory| directory.path.join(FILE)).chain(by_root.then_some(host));
    let until = marks.filter_map(|path| fs::read_to_string(path).ok()?.trim().parse::<u64>().ok()).max()?;
    let left = until.checked_sub(BootClock.unix_millis()).filter(|left| *left > 0)?;
    Some(Duration::from_millis(left))
}

fn remove(directory: &Path, name: &str) -> io::Result<()> {
    Ok(unlinkat(entered(directory)?, name, AtFlags::empty())?)
}

/// Replaces a mark as a whole.
fn write(directory: &Path, name: &str, until: u64) -> io::Result<()> {
    let directory = entered(directory)?;
    let part = format!("{name}.{}", std::process::id());
    // A killed process with the same pid may have left this file.
    let _missing = unlinkat(&directory, &part, AtFlags::empty());
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut file = File::from(openat(&directory, &part, flags, Mode::from_raw_mode(0o644))?);
    // Also with a strict umask: all users read the mark of the host.
    fchmod(&file, Mode::from_raw_mode(0o644))?;
    file.write_all(until.to_string().as_bytes())?;
    Ok(renameat(&directory, &part, &directory, name)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    /// The directory may belong to a user who wants root to write elsewhere.
    #[test]
    fn a_mark_follows_no_link() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::write(path("precious"), "kept").unwrap();
        fs::create_dir(path("run")).unwrap();
        for link in [FILE.to_owned(), format!("{FILE}.{}", std::process::id())] {
            symlink(path("precious"), path("run").join(link)).unwrap();
        }
        write(&path("run"), FILE, 7).unwrap();
        assert_eq!(fs::read_to_string(path("run").join(FILE)).unwrap(), "7");
        symlink(path("run"), path("link")).unwrap();
        assert!(write(&path("link"), FILE, 8).is_err());
        remove(&path("run"), FILE).unwrap();
        assert_eq!(fs::read_to_string(path("precious")).unwrap(), "kept");
    }
}
