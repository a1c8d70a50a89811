//! Which of the processes that a command has left may be its work.
//!
//! A run need not wait for three kinds:
//!
//! * A **daemon** is in a session whose first process nobody has waited for. `su -c` and `setsid -w` also
//!   start a session, but wait for that process.
//! * A **reader of a daemon's pipe**, such as `tee` or the `ssh -W` of a jump host, cannot exit before the
//!   daemon.
//! * **`sleep`** does nothing. A shell that waits for it counts by itself.
//!
//! What `/proc` does not show is treated as work.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use super::processes::{Family, field, stat};

/// `left` has each parent before its children. `reaped_orphans` have exited after their parents.
pub(super) fn is_any_work(left: &[u32], reaped_orphans: &BTreeSet<u32>) -> bool {
    let mut daemons = BTreeSet::new();
    let mut others = Vec::new();

    for &pid in left {
        let Some(stat) = stat(pid) else { return true };
        let Some(Family { parent, session, .. }) = Family::of(&stat) else { return true };

        // A parent that still waits for the session's first process is in `left` too, and counts by itself.
        if left.contains(&session) || reaped_orphans.contains(&session) || daemons.contains(&parent) {
            daemons.insert(pid);
        } else if !is_idle(pid, &stat) {
            others.push(pid);
        }
    }

    // Each round follows a pipeline one step further.
    let mut writers = Vec::from_iter(daemons);
    while !writers.is_empty() && !others.is_empty() {
        let pipes: BTreeSet<_> = writers.into_iter().flat_map(written_pipes).collect();
        let reads_one = |pid: &u32| pipe(format!("/proc/{pid}/fd/0")).is_some_and(|it| pipes.contains(&it));
        (writers, others) = others.into_iter().partition(reads_one);
    }
    !others.is_empty()
}

/// `sleep` does not reap a child that it has inherited from its shell. A zombie with more threads runs on.
fn is_idle(pid: u32, stat: &[u8]) -> bool {
    let has_exited = field(stat, 0) == Some("Z") && field(stat, 17) == Some("1");
    has_exited || stat.starts_with(format!("{pid} (sleep) ").as_bytes())
}

/// Only the writing end counts: `ssh` passes its own input to the shared connection.
fn written_pipes(pid: u32) -> impl Iterator<Item = PathBuf> {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    descriptors
        .filter(|descriptor| descriptor.metadata().is_ok_and(|link| link.mode() & 0o200 != 0))
        .filter_map(|descriptor| pipe(descriptor.path()))
}

fn pipe(descriptor: impl AsRef<Path>) -> Option<PathBuf> {
    fs::read_link(descriptor).ok().filter(|target| target.to_string_lossy().starts_with("pipe:"))
}
