//! When a member on which all partitions keep failing leaves them to the other members.
//!
//! A member keeps its share of the partitions even if their work fails, because one bad partition must not
//! move the others. If all of them keep failing, the cause is probably this host, such as a missing secret.

use std::{
    collections::BTreeMap,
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
    streaks: BTreeMap<u32, Streak>,
    /// Zero once some work has succeeded.
    last_absence: Duration,
}

/// The failures in a row of one partition.
struct Streak {
    count: u32,
    since: Instant,
    /// How long the last of these runs lasted.
    lasted: Duration,
    /// The start of the run in progress.
    began: Option<Instant>,
}

impl Streak {
    fn goes_on(&self, now: Instant, renew: Duration) -> bool {
        // With `OnError::Restart`, a few failures take less time than a hiccup of a database.
        let is_long = self.count >= FEW && now.saturating_since(self.since) >= renew * 2;
        let has_recovered = self.began.is_some_and(|began| now.saturating_since(began) > self.lasted + renew);
        is_long && !has_recovered
    }
}

impl Failures {
    fn set_run(&mut self, index: u32, began: Option<Instant>) {
        self.streaks.entry(index).and_modify(|streak| streak.began = began);
    }

    fn ran(&mut self, index: u32, began: Instant, now: Instant, ending: Ending) {
        let lasted = now.saturating_since(began);
        if ending == Ending::Returned || lasted >= HEALTHY_RUN {
            self.streaks.remove(&index);
            self.last_absence = Duration::ZERO;
        } else if ending == Ending::Failed {
            let (count, since) = self.streaks.get(&index).map_or((0, now), |last| (last.count, last.since));
            self.streaks.insert(index, Streak { count: count.saturating_add(1), since, lasted, began: None });
        } else {
            self.set_run(index, None);
        }
    }

    /// Passes the streaks of the partitions that this member gives up to those that it gets instead.
    ///
    /// A partition is free during its backoff, so broken members swap theirs too often for any one of them to
    /// fail a few times in one place.
    pub(super) fn swap(&mut self, given_up: &[u32], gained: &[u32]) {
        let streaks: Vec<_> = given_up.iter().filter_map(|index| self.streaks.remove(index)).collect();
        let waiting = streaks.into_iter().filter(|streak| streak.began.is_none());
        self.streaks.extend(gained.iter().copied().zip(waiting));
    }

    /// Returns how long a member with these partitions, in ascending order, leaves the group, if it does.
    pub(super) fn absence(&mut self, mine: &[u32], now: Instant, renew: Duration) -> Option<Duration> {
        self.streaks.retain(|index, _| mine.binary_search(index).is_ok());
        let failing = self.streaks.values().filter(|streak| streak.goes_on(now, renew)).count();
        if mine.is_empty() || failing < mine.len() {
            return None;
        }

        self.streaks.clear();
        self.last_absence = (self.last_absence * 2).clamp(FIRST_ABSENCE, MAX_ABSENCE);
        Some(self.last_absence)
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
        lock(failures).set_run(index, Some(began));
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
