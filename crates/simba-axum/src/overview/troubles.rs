//! What a person should look at, first of all.

use std::{collections::BTreeSet, time::Duration};

use simba::{
    clock::{BootClock, Clock},
    schedule::Calendar,
};

use super::show;
use crate::{
    journal::{Journal, Level, Note},
    scan::Scan,
    view::{RunResult, instant, local, pattern, result_in_words, sessions},
};

/// How late a run may begin.
const LATE: u64 = 60_000;

/// How long a lost lease is missed. Nobody need take the lease of a command that ran once.
const MISSED: Duration = Duration::from_secs(3_600);

/// Something that asks for a person.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trouble {
    /// The lease, group, schedule or process.
    pub name: String,
    /// What is wrong with it.
    pub text: String,
}

impl Trouble {
    const fn new(name: String, text: String) -> Self {
        Self { name, text }
    }
}

/// Everything in the store that asks for a person.
pub(super) fn troubles(scan: &Scan, journal: &Journal) -> Vec<Trouble> {
    let mut all = orphans(scan, journal);
    for session in sessions(&scan.leases) {
        let held = session.held;
        // A healthy process renews when a third of the time has passed.
        if held.remaining < held.renewed_ago && held.renewed_ago > Duration::from_millis(500) {
            let text = format!(
                "has not renewed its session for {}; its leases are free in {}",
                show(held.renewed_ago),
                show(held.remaining)
            );
            all.push(Trouble::new(format!("{}/{}", held.owner.node, held.owner.pid), text));
        }
    }
    for group in &scan.groups {
        let owned = u32::try_from(group.owners.len()).unwrap_or(u32::MAX);
        if owned < group.partitions {
            let text =
                format!("{} of {} partitions have no owner", group.partitions - owned, group.partitions);
            all.push(Trouble::new(group.name.clone(), text));
        }
    }
    for job in &scan.jobs {
        let mut add = |text| all.push(Trouble::new(job.name.to_string(), text));
        let Some(last) = &job.last else { continue };
        if matches!(RunResult::of(job, last), RunResult::Failed | RunResult::Interrupted) {
            add(format!("the last run: {}", result_in_words(job).unwrap_or_default()));
        }
        let due = job.when.as_ref().and_then(|when| Some((when, when.next_after(last.at)?)));
        if let Some((when, due)) = due
            && job.leader.is_some()
            && !job.is_running()
            && due.as_millis().saturating_add(LATE) < scan.now.as_millis()
        {
            add(format!("has not run since {}, though it was due at {}", instant(last.at), local(when, due)));
        }
        for other in &job.others {
            add(format!(
                "{} stands by with another pattern, {}, which does nothing until it leads",
                other.held.owner.node,
                pattern(&other.pattern)
            ));
        }
    }
    all
}

/// Leases whose owner was lost, and that nobody has taken since.
fn orphans(scan: &Scan, journal: &Journal) -> Vec<Trouble> {
    let held = scan.leases.iter().filter(|record| record.held.is_some());
    let held: BTreeSet<&str> = held.map(|record| record.name.as_str()).collect();
    let is_lost = |note: &Note| note.is_end() && note.level == Level::Error;
    let mut named = BTreeSet::new();
    let mut all = Vec::new();
    for entry in journal.latest(usize::MAX, is_lost) {
        let since = BootClock.now().saturating_since(entry.at);
        let Some(lease) = entry.note.lease.clone().filter(|lease| !held.contains(lease.as_str())) else {
            continue;
        };
        if since < MISSED && named.insert(lease.clone()) {
            let owner = entry.note.node.as_deref().unwrap_or("this node");
            let text = format!("has had no owner since {owner} lost it {} ago", show(since));
            all.push(Trouble::new(lease, text));
        }
    }
    all
}
