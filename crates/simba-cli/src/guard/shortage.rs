//! The errors by which the system refuses a process, a thread, a descriptor or memory.

use std::{fmt, io};

use rustix::io::Errno;
use serde::{Deserialize, Serialize};

/// An error that may pass when other processes exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shortage(u8);

impl Shortage {
    pub(crate) fn of(error: &io::Error) -> Option<Self> {
        Self::from_number(u8::try_from(error.raw_os_error()?).ok()?)
    }

    pub(super) fn from_number(number: u8) -> Option<Self> {
        let all = [Errno::AGAIN, Errno::MFILE, Errno::NFILE, Errno::TOOMANYREFS, Errno::NOMEM, Errno::NOBUFS];
        all.iter().any(|errno| errno.raw_os_error() == i32::from(number)).then_some(Self(number))
    }

    /// The error's number, as it travels between processes.
    pub(super) const fn number(self) -> u8 {
        self.0
    }

    const fn errno(self) -> Errno {
        Errno::from_raw_os_error(self.0 as i32)
    }

    /// What the host is short of.
    pub(crate) const fn resource(self) -> &'static str {
        match self.errno() {
            Errno::AGAIN => "processes or threads",
            Errno::NOMEM | Errno::NOBUFS => "memory",
            _ => "file descriptors",
        }
    }

    const fn remedy(self) -> &'static str {
        match self.errno() {
            Errno::AGAIN => "raise the limit (ulimit -u, systemd's TasksMax=, or the container's PID limit)",
            Errno::NOMEM | Errno::NOBUFS => {
                "free some, or raise the limit (ulimit -v, or systemd's LimitAS=)"
            }
            Errno::NFILE => "raise the system's limit (the sysctl fs.file-max)",
            _ => "raise the limit (ulimit -n, or systemd's LimitNOFILE=)",
        }
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; this host is short of {}: {}", self.errno(), self.resource(), self.remedy())
    }
}
