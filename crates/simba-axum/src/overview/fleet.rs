//! What one scan of a store shows of its leases, nodes, groups and jobs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use simba::{
    HeldRecord, Instant, LeaseName, LeaseRecord, PlannedInstant,
    clock::{BootClock, Clock},
    group::GroupRecord,
    schedule::ScheduleRecord,
};

use super::{
    show,
    troubles::{Trouble, troubles},
};
use crate::{
    journal::Journal,
    scan::Scan,
    view::{Session, instant, is_idle, is_slot, local, next_run, pattern, result_in_words, sessions},
};

/// The most leases in a view. More than that nobody reads.
const MOST_LEASES: usize = 2_000;

/// The most free leases, of which only the names are shown.
const MOST_FREE: usize = 200;

/// What a store held at one time.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Fleet {
    /// When the scan began, by this host's wall clock.
    pub now: PlannedInstant,
    at: Instant,
    /// What asks for a person.
    pub troubles: Vec<Trouble>,
    /// The first 2,000 held leases, without partitions and what only Simba needs.
    pub leases: Vec<LeaseRecord>,
    /// How many such leases are held.
    pub held: usize,
    /// The names of the first 200 free leases.
    pub free_names: Vec<LeaseName>,
    /// How many leases are free that were held before.
    pub free: usize,
    /// The nodes, sorted by their labels.
    pub nodes: Vec<NodeState>,
    /// The partition groups.
    pub groups: Vec<GroupRecord>,
    /// The schedules.
    pub jobs: Vec<JobState>,
}

impl Fleet {
    pub(super) fn new(scan: &Scan, journal: &Journal) -> Self {
        let is_partition = |record: &LeaseRecord| {
            is_slot(&record.name)
                || record.name.as_str().rsplit_once('.').is_some_and(|(group, index)| {
                    index.parse::<u32>().is_ok() && scan.groups.iter().any(|known| known.name == group)
                })
        };
        let shown = || scan.leases.iter().filter(|record| !is_idle(&record.name) && !is_partition(record));
        let held = || shown().filter(|record| record.held.is_some());
        let free = || shown().filter(|record| record.held.is_none());
        Self {
            now: scan.now,
            at: scan.at,
            troubles: troubles(scan, journal),
            leases: held().take(MOST_LEASES).cloned().collect(),
            held: held().count(),
            free_names: free().take(MOST_FREE).map(|record| record.name.clone()).collect(),
            free: free().count(),
            nodes: nodes(scan),
            groups: scan.groups.clone(),
            jobs: scan.jobs.iter().map(|job| JobState::new(job, scan.now)).collect(),
        }
    }

    /// How old this is now.
    #[must_use]
    pub fn age(&self) -> Duration {
        BootClock.now().saturating_since(self.at)
    }

    /// The time of the scan, as `12:34:56 UTC`.
    #[must_use]
    pub fn clock(&self) -> String {
        let text = instant(self.now);
        let time = text.split(['T', '.', 'Z']).nth(1).unwrap_or(&text);
        format!("{time} UTC")
    }

    /// The time until the leases of this process are free if it dies now.
    #[must_use]
    pub fn time_left(&self, held: &HeldRecord) -> TimeLeft {
        TimeLeft { whole: held.remaining + held.renewed_ago, left: held.remaining.saturating_sub(self.age()) }
    }
}

/// The time until the leases of a process are free if it dies now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TimeLeft {
    /// The time after a renewal.
    pub whole: Duration,
    /// What is left of it.
    pub left: Duration,
}

impl TimeLeft {
    /// Whether a renewal is overdue. A healthy process renews when a third of the time has passed.
    #[must_use]
    pub fn is_low(self) -> bool {
        self.left * 2 < self.whole
    }

    /// The time for people. Nobody knows whether the owner of old data has renewed since.
    #[must_use]
    pub fn text(self) -> String {
        if self.left.is_zero() { "?".to_owned() } else { show(self.left) }
    }
}

/// A node. A host may have a process for each lease, and they count as one.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NodeState {
    /// Its label.
    pub label: String,
    /// Its processes that hold leases or stand by.
    pub processes: usize,
    /// How many leases they work under.
    pub leases: usize,
    /// The names of its hosts, with commas.
    pub hosts: String,
    /// The versions of Simba that it runs, with commas.
    pub versions: String,
    /// The process with the least time left.
    pub next: HeldRecord,
}

fn nodes(scan: &Scan) -> Vec<NodeState> {
    let mut nodes: BTreeMap<String, Vec<Session>> = BTreeMap::new();
    for session in sessions(&scan.leases) {
        nodes.entry(session.held.owner.node.to_string()).or_default().push(session);
    }
    let node = |(label, processes): (String, Vec<Session>)| {
        let listed = |of: fn(&HeldRecord) -> &str| {
            let all: BTreeSet<&str> = processes.iter().map(|session| of(&session.held)).collect();
            all.into_iter().collect::<Vec<_>>().join(", ")
        };
        Some(NodeState {
            leases: processes.iter().map(|session| session.leases).sum(),
            processes: processes.len(),
            hosts: listed(|held| held.owner.host.as_str()),
            versions: listed(|held| &held.owner.version),
            next: processes.iter().map(|session| &session.held).min_by_key(|held| held.remaining)?.clone(),
            label,
        })
    };
    nodes.into_iter().filter_map(node).collect()
}

/// A schedule.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct JobState {
    /// Its name.
    pub name: LeaseName,
    /// The process that leads it.
    pub leader: Option<HeldRecord>,
    /// When it runs, in the units of people.
    pub pattern: String,
    /// The last run.
    pub last: Option<LastRunState>,
    /// The next run. `None` while nobody leads.
    pub next: Option<NextRun>,
}

/// The last run of a schedule.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LastRunState {
    /// How it ended: `ok`, `running`, `failed, code 3`.
    pub result: String,
    /// How long ago it was planned.
    pub ago: Duration,
    /// For when it was planned, in the time zone of the schedule.
    pub time: String,
}

/// The next run of a schedule.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct NextRun {
    /// The time until then.
    pub in_time: Duration,
    /// When it is, in the time zone of the schedule.
    pub time: String,
}

impl JobState {
    fn new(job: &ScheduleRecord, now: PlannedInstant) -> Self {
        let time = |at| readable(&job.when.as_ref().map_or_else(|| instant(at), |when| local(when, at)));
        let last = job.last.as_ref().zip(result_in_words(job));
        let last = last.map(|(last, result)| LastRunState {
            result,
            ago: between(last.at, now),
            time: time(last.at),
        });
        let next = next_run(job, now).map(|next| NextRun { in_time: between(now, next), time: time(next) });
        Self {
            name: job.name.clone(),
            leader: job.leader.clone(),
            pattern: job.pattern.as_deref().map_or_else(|| "unknown pattern".to_owned(), pattern),
            last,
            next,
        }
    }
}

fn between(from: PlannedInstant, to: PlannedInstant) -> Duration {
    Duration::from_millis(to.as_millis().saturating_sub(from.as_millis()))
}

/// `2026-12-24T02:30:00+01:00` as `2026-12-24 02:30 +01:00`.
fn readable(time: &str) -> String {
    let Some((date, rest)) = time.split_once('T') else { return time.to_owned() };
    let (clock, zone) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let clock = clock.strip_suffix(":00").unwrap_or(clock);
    format!("{date} {clock} {}", if zone == "Z" { "UTC" } else { zone })
}
