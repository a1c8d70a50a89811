//! The processes that finished runs have left to the keeper.
//!
//! The keeper also inherits the command of a dead guard, and must kill only that. A daemon's later orphans
//! arrive unannounced, so it recognises them by the daemon's process group and session. One that starts a
//! session of its own looks like a part of that command.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use super::processes::{Family, Process, children, has_member, stat};

struct Spared {
    processes: Vec<Process>,
    /// The session of each of their groups.
    groups: BTreeMap<u32, u32>,
}

static SPARED: Mutex<Spared> = Mutex::new(Spared { processes: Vec::new(), groups: BTreeMap::new() });

fn family(pid: u32) -> Option<Family> {
    Family::of(&stat(pid)?)
}

/// Keeps a process and its later orphans from being mistaken for the command of a dead guard.
pub(crate) fn spare(pid: u32) {
    let mut spared = SPARED.lock();
    spared.processes.extend(Process::of(pid));
    spared.groups.extend(family(pid).map(|Family { group, session, .. }| (group, session)));
}

/// Forgets what has exited, before a command can get one of its numbers.
pub(super) fn forget_exited() {
    let mut spared = SPARED.lock();
    spared.processes.retain(|process| process.exists());
    spared.groups.retain(|group, _| has_member(*group));
}

/// The pids that a kill must leave out, together with their descendants.
pub(super) fn pids() -> BTreeSet<u32> {
    forget_exited();
    let Spared { processes, groups } = &*SPARED.lock();
    let known = processes.iter().map(|process| process.pid);

    // Any command may share the group or the session of this process.
    let own = family(std::process::id());
    let is_related = |pid: &u32| {
        family(*pid).zip(own).is_some_and(|(Family { group, session, .. }, own)| {
            let shares_group = group != own.group && groups.contains_key(&group);
            let shares_session = session != own.session && groups.values().any(|spared| *spared == session);
            shares_group || shares_session
        })
    };

    known.chain(children().into_iter().flatten().filter(is_related)).collect()
}
