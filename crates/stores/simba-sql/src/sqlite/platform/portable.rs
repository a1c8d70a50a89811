//! Notifications and descriptors without the calls of Linux.

use std::{
    cell::Cell,
    fs, io,
    os::unix::{fs::MetadataExt, net::SocketAddr},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use rustix::{
    fs::{CWD, Mode, OFlags, RenameFlags, open, renameat_with},
    io::Errno,
};

const POLL: Duration = Duration::from_millis(20);

pub(crate) fn abstract_address(_: &str) -> io::Result<SocketAddr> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Creates an empty file, which gets its name only after it is closed. So no other thread can have a lock
/// that the close would drop.
pub(crate) fn create_unopened(path: &Path) -> Result<(), Errno> {
    if path.exists() {
        return Err(Errno::EXIST);
    }
    let unique = u64::from_ne_bytes(simba_connect::random().map_err(|_| Errno::IO)?);
    let draft = path.with_file_name(format!(".simba-{unique:x}"));
    drop(open(&draft, OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC, Mode::from_raw_mode(0o644))?);
    renameat_with(CWD, &draft, CWD, path, RenameFlags::NOREPLACE)
        .inspect_err(|_| drop(fs::remove_file(&draft)))
}

/// How many descriptors this process has of files with this inode. The device is ignored, because `/dev/fd`
/// may report its own. Counting too many refuses the store, but counting too few could corrupt it.
pub(crate) fn count_descriptors((_, inode): (u64, u64)) -> Option<usize> {
    let files = fs::read_dir("/dev/fd").ok()?.flatten().filter_map(|entry| entry.path().metadata().ok());
    Some(files.filter(|file| file.is_file() && file.ino() == inode).count())
}

/// Stops a [`FileWatch`] from another thread.
pub(crate) struct Stop(AtomicBool);

impl Stop {
    pub(crate) const fn new() -> io::Result<Self> {
        Ok(Self(AtomicBool::new(false)))
    }

    pub(crate) fn set(&self) {
        self.0.store(true, Relaxed);
    }
}

/// Learns of changes to one file by polling its length.
#[derive(Default)]
pub(crate) struct FileWatch {
    path: PathBuf,
    length: Cell<u64>,
}

impl FileWatch {
    pub(crate) const DELAY: &str = "within 20 ms";

    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self::default())
    }

    pub(crate) fn follow(self, path: &Path) -> io::Result<Self> {
        Ok(Self { path: path.to_owned(), length: path.metadata()?.len().into() })
    }

    /// Waits for a change or the timeout. Returns `false` after a stop, or if the file is gone.
    pub(crate) fn wait(&self, stop: &Stop, timeout: Duration) -> io::Result<bool> {
        for _ in 0..timeout.as_millis().div_ceil(POLL.as_millis()) {
            thread::sleep(POLL);
            let Ok(file) = self.path.metadata() else { return Ok(false) };
            if stop.0.load(Relaxed) {
                return Ok(false);
            }
            if self.length.replace(file.len()) != file.len() {
                break;
            }
        }
        Ok(true)
    }
}
