//! Notifications and descriptors on Linux.

use std::{
    fs, io,
    os::{fd::OwnedFd, linux::net::SocketAddrExt, unix::net::SocketAddr},
    path::Path,
    time::Duration,
};

use rustix::{
    event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll},
    fs::{AtFlags, CWD, FileType, Mode, StatxFlags, inotify, makedev, mknodat, statx},
    io::Errno,
};

pub(crate) fn abstract_address(name: &str) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}

/// Creates an empty file without opening it.
pub(crate) fn create_unopened(path: &Path) -> Result<(), Errno> {
    mknodat(CWD, path, FileType::RegularFile, Mode::from_raw_mode(0o644), 0)
}

/// How many descriptors this process has of the file with this device and inode.
pub(crate) fn count_descriptors(file: (u64, u64)) -> Option<usize> {
    let is_the_file = |descriptor: &fs::DirEntry| {
        // Another descriptor may belong to a network drive that does not answer.
        statx(CWD, descriptor.path(), AtFlags::STATX_DONT_SYNC, StatxFlags::INO)
            .is_ok_and(|it| (makedev(it.stx_dev_major, it.stx_dev_minor), it.stx_ino) == file)
    };
    Some(fs::read_dir("/proc/self/fd").ok()?.flatten().filter(is_the_file).count())
}

/// Stops a [`FileWatch`] from another thread.
pub(crate) struct Stop(OwnedFd);

impl Stop {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?))
    }

    pub(crate) fn set(&self) {
        // It fails only if the counter is full, and then the thread wakes anyway.
        let written = rustix::io::write(&self.0, &1u64.to_ne_bytes());
        debug_assert!(written.is_ok() || written == Err(Errno::AGAIN));
    }
}

/// Learns of changes to one file through inotify.
pub(crate) struct FileWatch(OwnedFd);

impl FileWatch {
    pub(crate) const DELAY: &str = "at once";

    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?))
    }

    pub(crate) fn follow(self, path: &Path) -> io::Result<Self> {
        let changes = inotify::WatchFlags::MODIFY
            | inotify::WatchFlags::ATTRIB
            | inotify::WatchFlags::DELETE_SELF
            | inotify::WatchFlags::MOVE_SELF;
        inotify::add_watch(&self.0, path, changes)?;
        Ok(self)
    }

    /// Waits for a change or the timeout. Returns `false` after a stop, or if the file is gone.
    pub(crate) fn wait(&self, stop: &Stop, timeout: Duration) -> io::Result<bool> {
        let mut fds = [PollFd::new(&self.0, PollFlags::IN), PollFd::new(&stop.0, PollFlags::IN)];
        match poll(&mut fds, Timespec::try_from(timeout).ok().as_ref()) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
        let [changed, stopped] = fds.map(|fd| fd.revents().contains(PollFlags::IN));
        Ok(!(stopped || changed && self.is_gone()?))
    }

    /// Reads the events, and returns whether the file was deleted or moved. The watch must then start again.
    fn is_gone(&self) -> io::Result<bool> {
        let mut buffer = [std::mem::MaybeUninit::uninit(); 1_024];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        loop {
            match events.next() {
                Ok(event) => {
                    let gone = inotify::ReadFlags::DELETE_SELF
                        | inotify::ReadFlags::MOVE_SELF
                        | inotify::ReadFlags::IGNORED;
                    if event.events().intersects(gone) {
                        return Ok(true);
                    }
                }
                Err(Errno::AGAIN) => return Ok(false),
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}
