//! Processes, as `/proc` shows them.
//!
//! All guards of a keeper have the same deadline. If each read every process of the host, a few hundred would
//! need many seconds. So a guard follows the kernel's lists of children, and reads only its own descendants.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use rustix::{
    io::Errno,
    process::{
        Pid, PidfdFlags, Signal, WaitId, WaitIdOptions, kill_process, pidfd_open, pidfd_send_signal,
        test_kill_process_group, waitid,
    },
};

/// A process, by its pid and its start time, since a pid may be used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) pid: u32,
    start: u64,
}

impl Process {
    pub(super) fn of(pid: u32) -> Option<Self> {
        Self::with_parent(pid).map(|(process, _)| process)
    }

    fn with_parent(pid: u32) -> Option<(Self, u32)> {
        let stat = stat(pid)?;
        Some((Self { pid, start: field(&stat, 19)?.parse().ok()? }, parent(&stat)?))
    }

    /// Whether it has not been reaped yet.
    pub(super) fn exists(&self) -> bool {
        Self::of(self.pid) == Some(*self)
    }

    /// Signals this process, and no later one with its pid.
    pub(super) fn signal(self, signal: Signal) -> Result<(), Errno> {
        let pid = as_pid(self.pid).ok_or(Errno::SRCH)?;
        let descriptor = pidfd_open(pid, PidfdFlags::empty());
        if !self.exists() {
            return Err(Errno::SRCH);
        }

        match descriptor.and_then(|descriptor| pidfd_send_signal(descriptor, signal)) {
            sent @ (Ok(()) | Err(Errno::SRCH)) => sent,
            // An old kernel or a sandbox refuses these calls.
            Err(_) => kill_process(pid, signal),
        }
    }

    /// The children of all its threads.
    fn children(self) -> Vec<Self> {
        let threads = numbers_in(&format!("/proc/{}/task", self.pid));
        let listed = threads.into_iter().filter_map(|thread| children_of(self.pid, thread)).flatten();

        // Any of these pids may have passed to another process meanwhile.
        let found = listed.filter_map(Self::with_parent).filter(|(_, parent)| *parent == self.pid);
        let found: Vec<_> = found.map(|(child, _)| child).collect();
        if found.is_empty() || self.exists() { found } else { Vec::new() }
    }
}

/// The descendants of this process, except `spared` and theirs. It may miss one whose parent or sibling exits
/// meanwhile. Zombies count: a process whose first thread has exited looks like one, and may run on.
pub(super) fn descendants(spared: &BTreeSet<u32>) -> Vec<Process> {
    // Most callers have no child.
    if !has_child(WaitId::All) {
        return Vec::new();
    }
    let Some(children) = children() else { return scan_descendants(spared) };

    let children = children.into_iter().filter(|pid| !spared.contains(pid)).filter_map(Process::of);
    walk(children.collect(), spared, Process::children)
}

/// The same, from all processes of the host. It misses only one whose parent exits meanwhile.
pub(super) fn scan_descendants(spared: &BTreeSet<u32>) -> Vec<Process> {
    let mut by_parent: BTreeMap<u32, Vec<Process>> = BTreeMap::new();
    for (process, parent) in numbers_in("/proc").into_iter().filter_map(Process::with_parent) {
        by_parent.entry(parent).or_default().push(process);
    }

    let children = by_parent.remove(&std::process::id()).unwrap_or_default();
    walk(children, spared, |parent| by_parent.remove(&parent.pid).unwrap_or_default())
}

/// These processes and their descendants, each once and after its parent.
fn walk(
    mut next: Vec<Process>,
    spared: &BTreeSet<u32>,
    mut children: impl FnMut(Process) -> Vec<Process>,
) -> Vec<Process> {
    let mut seen = BTreeSet::new();
    let mut found = Vec::new();

    while let Some(process) = next.pop() {
        if !spared.contains(&process.pid) && seen.insert(process.pid) {
            found.push(process);
            next.extend(children(process));
        }
    }
    found
}

/// Whether this process has such a child, and has not reaped it.
pub(super) fn has_child(which: WaitId<'_>) -> bool {
    let only_look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(waitid(which, only_look), Err(Errno::CHILD))
}

/// The children of this process with the zombies. The first thread starts and reaps all of them, so the
/// kernel's list misses none. `None` if this kernel has no such list.
pub(super) fn children() -> Option<Vec<u32>> {
    children_of(std::process::id(), std::process::id())
}

pub(super) fn children_of(pid: u32, thread: u32) -> Option<Vec<u32>> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{thread}/children")).ok()?;
    Some(text.split_whitespace().filter_map(|pid| pid.parse().ok()).collect())
}

/// Lists all at once: a scan that also picks up new entries might never finish.
fn numbers_in(directory: &str) -> Vec<u32> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

pub(super) fn stat(pid: u32) -> Option<Vec<u8>> {
    fs::read(format!("/proc/{pid}/stat")).ok()
}

/// A field of `/proc/PID/stat`, counted from the name. The name stands in parentheses and may hold any bytes,
/// such as half a letter. So only the text behind the last parenthesis is parsed.
pub(super) fn field(stat: &[u8], at: usize) -> Option<&str> {
    let behind = stat.iter().rposition(|byte| *byte == b')')? + 1;
    std::str::from_utf8(&stat[behind..]).ok()?.split_whitespace().nth(at)
}

fn parent(stat: &[u8]) -> Option<u32> {
    field(stat, 1)?.parse().ok()
}

/// Where a process belongs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Family {
    pub(super) parent: u32,
    pub(super) group: u32,
    pub(super) session: u32,
}

impl Family {
    pub(super) fn of(stat: &[u8]) -> Option<Self> {
        let number = |at| field(stat, at)?.parse().ok();
        Some(Self { parent: parent(stat)?, group: number(2)?, session: number(3)? })
    }
}

/// Whether this process group has a member. Until it has none, no new process gets its number.
pub(super) fn has_member(group: u32) -> bool {
    as_pid(group).is_some_and(|group| test_kill_process_group(group) != Err(Errno::SRCH))
}

pub(super) fn as_pid(pid: u32) -> Option<Pid> {
    i32::try_from(pid).ok().and_then(Pid::from_raw)
}

#[cfg(test)]
mod tests {
    use std::{
        os::unix::process::ExitStatusExt,
        process::{Child, Command, Stdio},
    };

    use super::*;

    /// It exits when it is dropped or awaited.
    fn child() -> Child {
        Command::new("cat").stdin(Stdio::piped()).spawn().unwrap()
    }

    #[test]
    fn a_name_of_any_bytes_does_not_confuse() {
        assert_eq!(parent(b"12 (a) b) S 7 12 12 0"), Some(7));
        assert_eq!(parent(b"12 (lohnabrechnung\xc3) S 7 12 12 0"), Some(7));
        assert_eq!(parent(b"12 (x) Z 1 0"), Some(1));
        assert_eq!(parent(b"garbage"), None);
    }

    #[test]
    fn a_later_process_with_the_same_pid_gets_no_signal() {
        let mut child = child();
        let current = Process::of(child.id()).unwrap();
        let former = Process { start: current.start - 1, ..current };

        assert_eq!(former.signal(Signal::TERM), Err(Errno::SRCH));
        assert_eq!(current.signal(Signal::KILL), Ok(()));
        assert_eq!(child.wait().unwrap().signal(), Some(Signal::KILL.as_raw()));
    }

    #[test]
    fn the_scan_finds_a_child_unless_it_is_spared() {
        let mut child = child();
        let process = Process::of(child.id()).unwrap();

        assert!(scan_descendants(&BTreeSet::new()).contains(&process));
        assert!(!scan_descendants(&[process.pid].into()).contains(&process));
        child.wait().unwrap();
    }
}
