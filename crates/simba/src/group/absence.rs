//! When a member on which all partitions keep failing leaves them to the other members.
//!
//! A member keeps its share of the partitions even if their work fails, because one bad partition must not
//! move the others. If all of them keep failing, the cause is probably this host, such as a missing secret.
//!
//! A partition is free during its backoff, so several broken members swap theirs all the time. The failures
//! of a partition that has moved away therefore still count, until some work succeeds here.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_core::Instant;

use crate::{election::Term, runtime::wait::lock};

/// A partition keeps failing after this many failures in a row.
const FEW: u32 = 3;

/// Work that has run for so long has worked.
const HEALTHY_RUN: Duration = Duration::from_secs(60);

/// The first absence. Each return moves partitions, and can interrupt long work on another host.
const FIRST_ABSENCE: Duration = Duration::from_secs(60);

/// The longest absence. A repaired host returns within this time.
const MAX_ABSENCE: Duration = Duration::from_secs(600);

/// The failures of a member's partitions.
#[derive(Default)]
pub(super) struct Failures {
    /// Also of partitions that it no longer has.
    streaks: BTreeMap<u32, Streak>,
    /// The start of each run in progress.
    runs: BTreeMap<u32, Instant>,
    /// The partitions whose last run has worked.
    working: BTreeSet<u32>,
    /// Zero once some work has succeeded.
    last_absence: Duration,
}

/// The failures in a row of one partition.
struct Streak {
    count: u32,
    since: Instant,
    /// How long the longest of these runs lasted.
    longest: Duration,
}

impl Failures {
    fn ran(&mut self, index: u32, began: Instant, now: Instant, ending: Ending) {
        let lasted = now.saturating_since(began);
        self.runs.remove(&index);

        if ending == Ending::Returned || lasted >= HEALTHY_RUN {
            self.streaks.remove(&index);
            self.working.insert(index);
            self.last_absence = Duration::ZERO;
        } else if ending == Ending::Failed {
            self.working.remove(&index);
            let streak =
                self.streaks.entry(index).or_insert(Streak { count: 0, since: now, longest: lasted });
            streak.count = streak.count.saturating_add(1);
            streak.longest = streak.longest.max(lasted);
        }
    }

    /// Returns how long a member with these partitions, in ascending order, leaves the group, if it does.
    pub(super) fn absence(&mut self, mine: &[u32], now: Instant, renew: Duration) -> Option<Duration> {
        let is_mine = |index: &u32| mine.binary_search(index).is_ok();
        self.working.retain(is_mine);

        let has_long_run = self.runs.values().any(|began| now.saturating_since(*began) >= HEALTHY_RUN);
        if has_long_run || !self.working.is_empty() {
            self.streaks.retain(|index, _| is_mine(index));
            return None;
        }

        if !self.keep_failing(mine, now, renew) || self.may_have_recovered(now, renew) {
            return None;
        }

        self.streaks.clear();
        self.last_absence = (self.last_absence * 2).clamp(FIRST_ABSENCE, MAX_ABSENCE);
        Some(self.last_absence)
    }

    /// Whether most of these partitions have failed, and the failures amount to a few for each.
    fn keep_failing(&self, mine: &[u32], now: Instant, renew: Duration) -> bool {
        let failed = mine.iter().filter(|index| self.streaks.contains_key(index)).count();

        // With `OnError::Restart`, a few failures take less time than a hiccup of a database.
        let lasting = self.streaks.values().filter(|streak| now.saturating_since(streak.since) >= renew * 2);
        let failures: usize = lasting.map(|streak| streak.count.min(FEW) as usize).sum();

        failed * 2 > mine.len() && failures >= mine.len() * FEW as usize
    }

    /// Whether a run in progress has outlasted the failed ones of its partition, or else those of all.
    fn may_have_recovered(&self, now: Instant, renew: Duration) -> bool {
        let longest = self.streaks.values().map(|streak| streak.longest).max().unwrap_or_default();

        self.runs.iter().any(|(index, began)| {
            let usual = self.streaks.get(index).map_or(longest, |streak| streak.longest);
            now.saturating_since(*began) > usual + renew
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Returned,
    Failed,
    Interrupted,
}

/// A run of a partition's work. Its drop records how it ended, also after a panic.
pub(super) struct RecordedRun {
    failures: Arc<Mutex<Failures>>,
    index: u32,
    term: Term,
    began: Instant,
    pub(super) has_succeeded: bool,
}

impl RecordedRun {
    pub(super) fn begin(failures: &Arc<Mutex<Failures>>, index: u32, term: &Term) -> Self {
        let began = term.shared().clock.now();
        lock(failures).runs.insert(index, began);
        Self { failures: Arc::clone(failures), index, term: term.clone(), began, has_succeeded: false }
    }
}

impl Drop for RecordedRun {
    fn drop(&mut self) {
        let ending = if self.term.scope().is_some_and(|scope| scope.has_unclaimed_panic()) {
            Ending::Failed
        } else if !self.term.is_valid() {
            Ending::Interrupted
        } else if self.has_succeeded {
            Ending::Returned
        } else {
            Ending::Failed
        };

        lock(&self.failures).ran(self.index, self.began, self.term.shared().clock.now(), ending);
    }
}
