//! The descendants of this process, and how to end them.
//!
//! # What proves that none is left
//! A reading of `/proc` takes time. A child whose parent ends meanwhile has no parent there, and a command
//! that becomes a daemon does just that. So `/proc` shows which processes to signal, but not that none is
//! left. `wait` proves that: a process that loses its parent becomes a child of its subreaper, so a subreaper
//! without children has no descendants.

use std::{collections::BTreeSet, fs, io, sync::OnceLock, thread, time::Duration};

use rustix::{
    io::Errno,
    process::{
        Pid, Signal, WaitId, WaitOptions, WaitStatus, getpgrp, getpid, kill_process, kill_process_group,
        set_child_subreaper, wait, waitpid,
    },
};

use super::{
    processes::{
        Process, as_pid, children, children_of, descendants, field, has_child, has_member, scan_descendants,
        stat,
    },
    spared,
    work::is_any_work,
};
use crate::process::clock::boot_nanos as now;

/// How long to wait for processes that were killed, or that this user may not kill, in nanoseconds.
const KILL_TIMEOUT_NANOS: u64 = 2_000_000_000;

/// How long a signal waits for a steady reading, in nanoseconds. The guard neither reaps nor looks at its
/// deadline meanwhile. So the zombies of a command that forks all the time make each reading longer than the
/// one before.
const BEFORE_A_SIGNAL: u64 = 20_000_000;

/// The descendants that this process had before its first guard. A shell may have started them before it
/// became `simba` by an `exec`, so they must not end with a command, even if their own parent has ended
/// since.
static BEFORE: OnceLock<Vec<Process>> = OnceLock::new();

/// Makes this process the parent of all its descendants that lose theirs.
pub(crate) fn adopt_orphans() -> io::Result<()> {
    fs::metadata("/proc/self")
        .map_err(|error| io::Error::other(format!("/proc is not mounted ({error}); mount it")))?;
    BEFORE.get_or_init(|| steady_descendants(KILL_TIMEOUT_NANOS));
    spared::forget_exited();
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Kills what the keeper has inherited from a dead guard. The other guards are `spared`.
pub(crate) fn kill_abandoned(mut spared: BTreeSet<u32>, _main: impl FnOnce() -> Option<u32>) {
    spared.extend(BEFORE.get().into_iter().flat_map(|before| existing(before)));
    spared.extend(spared::pids());
    kill_tree(&spared, |_, _| {});
}

/// The processes of a guard's command: all descendants of the guard.
pub(crate) struct Tree {
    main: Pid,
    /// The command shares the keeper's group.
    foreground: bool,
    /// The processes for which no parent has waited, while their groups keep their pids from being reused.
    reaped_orphans: BTreeSet<u32>,
}

impl Tree {
    pub(crate) const fn new(main: Pid, foreground: bool) -> Self {
        Self { main, foreground, reaped_orphans: BTreeSet::new() }
    }

    /// Signals the command's group. Its first process must not be reaped yet.
    pub(crate) fn signal_group(&self, signal: Signal) {
        if self.foreground {
            return signal_job(self.main, signal);
        }
        let sent = kill_process_group(self.main, signal);
        debug_assert!(matches!(sent, Ok(()) | Err(Errno::SRCH | Errno::PERM)), "{sent:?}");
    }

    /// Signals every descendant once. It may miss some, which the later kill finds.
    pub(crate) fn signal_all(&self, signal: Signal) {
        steady_descendants(BEFORE_A_SIGNAL).into_iter().for_each(|process| signal_one(process, signal));
    }

    /// Signals the descendants that [`signal_group`](Self::signal_group) does not reach. Returns whether
    /// there were any.
    pub(crate) fn signal_other_groups(&self, signal: Signal) -> bool {
        let group = if self.foreground { getpgrp() } else { self.main };
        let group = group.as_raw_nonzero().to_string();

        let mut others = steady_descendants(BEFORE_A_SIGNAL);
        others.retain(|process| as_pid(process.pid) != Some(self.main));
        others.retain(|process| stat(process.pid).is_some_and(|stat| field(&stat, 2) != Some(&group)));

        others.iter().for_each(|process| signal_one(*process, signal));
        !others.is_empty()
    }

    /// Returns the descendants if all of them have left the session of this process.
    pub(crate) fn all_in_other_sessions(&self) -> Option<Vec<u32>> {
        let session = |pid: u32| field(&stat(pid)?, 3).map(str::to_owned);
        let own_session = session(std::process::id())?;
        let has_left = |pid: &u32| session(*pid).is_some_and(|session| session != own_session);

        // This list is cheap, and usually decides.
        let children_before = children();
        if !children_before.iter().flatten().all(has_left) {
            return None;
        }

        // A process that the reading has missed, because its parent exited, is a new child.
        let all: Vec<_> = scan_descendants(&BTreeSet::new()).iter().map(|process| process.pid).collect();
        (!all.is_empty() && all.iter().all(has_left) && children() == children_before).then_some(all)
    }

    /// Whether a descendant may be [work](super::work).
    pub(crate) fn has_work(&self) -> bool {
        // This reading is cheap, and usually decides.
        let children_before = children();
        if !hidden_children().is_empty() || is_any_work(&self.pids(), &self.reaped_orphans) {
            return true;
        }

        // A process that the reading has missed, because its parent exited, is a new child.
        let all: Vec<_> = scan_descendants(&BTreeSet::new()).iter().map(|process| process.pid).collect();
        all.is_empty() || is_any_work(&all, &self.reaped_orphans) || children() != children_before
    }

    /// The descendants, each after its parent.
    pub(crate) fn pids(&self) -> Vec<u32> {
        descendants(&BTreeSet::new()).iter().map(|process| process.pid).collect()
    }

    /// The descendants that have not ended, for people.
    pub(crate) fn running(&self) -> Vec<String> {
        let name = |Process { pid, .. }| {
            let stat = stat(pid).filter(|stat| field(stat, 0) != Some("Z"))?;
            let name = stat.iter().position(|byte| *byte == b'(')? + 1
                ..stat.iter().rposition(|byte| *byte == b')')?;
            Some(format!("{} (process {pid})", String::from_utf8_lossy(stat.get(name)?)))
        };
        let hidden = hidden_children().into_iter().map(|pid| format!("process {pid} of another user"));
        descendants(&BTreeSet::new()).into_iter().filter_map(name).chain(hidden).collect()
    }

    /// Reaps what has exited. Returns whether no process is left.
    pub(crate) fn reap(&mut self, reaped: &mut impl FnMut(u32, WaitStatus)) -> bool {
        let is_empty = nothing_is_left(&BTreeSet::new(), &mut |pid, status| {
            if as_pid(pid) != Some(self.main) {
                self.reaped_orphans.insert(pid);
            }
            reaped(pid, status);
        });

        self.reaped_orphans.retain(|pid| has_member(*pid));
        is_empty
    }

    pub(crate) fn kill(&self, reaped: impl FnMut(u32, WaitStatus)) {
        // One call stops most commands. The group's ID cannot be reused until its leader is reaped.
        if !self.foreground && has_child(WaitId::Pid(self.main)) {
            self.signal_group(Signal::KILL);

            // The rest takes far longer, so the other guards with this deadline make their call first.
            thread::sleep(Duration::from_millis(1));
        }

        kill_tree(&BTreeSet::new(), reaped);
    }
}

/// The children that `/proc` does not show to this user, because it is mounted with `hidepid`.
fn hidden_children() -> Vec<u32> {
    children().into_iter().flatten().filter(|pid| stat(*pid).is_none()).collect()
}

fn existing(processes: &[Process]) -> impl Iterator<Item = u32> {
    processes.iter().filter(|process| process.exists()).map(|process| process.pid)
}

/// Whether a process is stopped, and none of its children runs.
pub(crate) fn needs_waking(pid: u32) -> bool {
    let state = |pid| stat(pid).and_then(|stat| field(&stat, 0).map(str::to_owned));
    state(pid).as_deref() == Some("T")
        && children_of(pid, pid)
            .is_some_and(|all| all.into_iter().all(|child| state(child).is_none_or(|of| of == "Z")))
}

/// Every descendant: reads `/proc` until two readings agree, 20 times, or for `longest` nanoseconds.
fn steady_descendants(longest: u64) -> Vec<Process> {
    let until: u64 = now() + longest;
    let none = BTreeSet::new();
    let mut found = descendants(&none);
    for _ in (0..20).take_while(|_| now() < until) {
        let before = std::mem::replace(&mut found, descendants(&none));
        if found == before {
            break;
        }
    }
    found
}

/// Signals a command that is part of a shell's job: its first process, and its descendants in the group of
/// this process. The rest of that group belongs to the shell.
fn signal_job(main: Pid, signal: Signal) {
    let group = getpgrp().as_raw_nonzero().get().to_string();
    let mut others = steady_descendants(BEFORE_A_SIGNAL);
    others.retain(|process| as_pid(process.pid) != Some(main));
    others.retain(|process| stat(process.pid).is_some_and(|stat| field(&stat, 2) == Some(&group)));

    // It may belong to another user.
    kill_process(main, signal).ok();
    others.into_iter().for_each(|process| signal_one(process, signal));
}

fn signal_one(process: Process, signal: Signal) {
    let sent = process.signal(signal);
    debug_assert!(matches!(sent, Ok(()) | Err(Errno::SRCH | Errno::PERM)), "{sent:?}");
}

/// The pid of a child cannot be reused until this process has reaped it.
fn kill_child(pid: u32) -> Result<(), Errno> {
    kill_process(as_pid(pid).ok_or(Errno::SRCH)?, Signal::KILL)
}

/// Kills every descendant of this process until none is left, except `spared` and their descendants.
///
/// A round that found a new process is followed by the next one without a pause, since that process may have
/// started others. Orphans come first: a chain of processes, in which each starts the next one and ends, is
/// faster than a whole reading of `/proc`.
///
/// A process in an uninterruptible wait, or of another user, cannot be killed. So this gives up when it finds
/// no new process for a while, or may not kill one.
fn kill_tree(spared: &BTreeSet<u32>, mut reaped: impl FnMut(u32, WaitStatus)) {
    let mut killed = BTreeSet::new();
    let mut refused = false;
    let mut give_up = now() + KILL_TIMEOUT_NANOS;
    while !nothing_is_left(spared, &mut reaped) && now() < give_up {
        let mut new = false;
        let mut note = |pid, sent: Result<(), Errno>| match sent {
            Ok(()) => new |= killed.insert(pid),
            Err(error) => refused |= error == Errno::PERM,
        };

        // The youngest first: the others of a chain have ended.
        for pid in children().into_iter().flatten().rev().filter(|pid| !spared.contains(pid)) {
            note(pid, kill_child(pid));
        }
        for process in descendants(spared) {
            note(process.pid, process.signal(Signal::KILL));
        }

        if !new {
            thread::sleep(Duration::from_millis(1));
        } else if !refused {
            give_up = now() + KILL_TIMEOUT_NANOS;
        }
    }
}

/// Reaps every child except `spared`. A subreaper, and the first process of a container, inherit children
/// from others, which would fill the table of processes.
pub(crate) fn take_statuses(spared: &BTreeSet<u32>) {
    for pid in children().into_iter().flatten().filter(|pid| !spared.contains(pid)) {
        // It may run on, or be gone.
        waitpid(as_pid(pid), WaitOptions::NOHANG).ok();
    }
}

/// Reaps every child that has ended. Returns whether this process has no descendants any more, except
/// `spared` and theirs.
fn nothing_is_left(spared: &BTreeSet<u32>, reaped: &mut impl FnMut(u32, WaitStatus)) -> bool {
    let mut take =
        |(pid, status): (Pid, WaitStatus)| reaped(pid.as_raw_nonzero().get().unsigned_abs(), status);
    if spared.is_empty() {
        return loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some(ended)) => take(ended),
                Ok(None) => break false,
                Err(error) => break error == Errno::CHILD,
            }
        };
    }

    // The `spared` processes are reaped elsewhere. The children of a process appear in this list only after
    // it has exited, so only a list without other processes proves that none is left.
    let Some(others) = children() else { return false };
    let others: Vec<_> = others.into_iter().filter(|pid| !spared.contains(pid)).collect();
    for &pid in &others {
        if let Ok(Some(ended)) = waitpid(as_pid(pid), WaitOptions::NOHANG) {
            take(ended);
        }
    }

    others.is_empty()
}
