//! When another node's session has expired, and when it only looks so. No I/O, and no clock of its own.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use simba_backend::{Held, LeaseName, SessionId};

use crate::objects::{Lease, Session, Stamp, State, Stored};

/// How many writes of one session are remembered. A stale read of an earlier one must not restart the count
/// for the last one.
const WRITES: usize = 4;

/// Above this size each table forgets its older half, which only restarts those counts.
const MAX_ENTRIES: usize = 10_000;

/// By how much a server's timestamps may overstate an age.
const ROUNDING: Duration = Duration::from_secs(2);

/// The times of one read, by the reader's clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Read {
    pub(crate) sent: Duration,
    pub(crate) received: Duration,
    pub(crate) unix_millis: u64,
}

/// What a node knows about a session after a read.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) stored: Stored<Session>,
    /// How long this node has seen the same write. This is the only proof.
    pub(crate) unchanged: Duration,
    /// The estimated time since that write.
    pub(crate) age: Option<Duration>,
}

impl Observation {
    pub(crate) fn has_ended(&self) -> bool {
        self.stored.body.state == State::Ended
    }

    /// Whether a tombstone may replace this revision.
    pub(crate) fn has_expired(&self) -> bool {
        self.unchanged >= self.stored.body.lease
    }

    /// Whether to show the session as gone. That may be wrong.
    pub(crate) fn looks_dead(&self) -> bool {
        let Session { state, lease, .. } = self.stored.body;
        state != State::Live || self.age.unwrap_or(self.unchanged) >= lease
    }

    /// How long the observation still takes; `None` if the owner looks alive.
    pub(crate) fn remaining(&self) -> Option<Duration> {
        let lease: Duration = self.stored.body.lease;
        // A healthy node renews at least twice in a lease duration.
        let is_overdue: bool = self.looks_dead() || self.age.is_none() || self.unchanged > lease / 2;
        is_overdue.then(|| lease.saturating_sub(self.unchanged))
    }
}

#[derive(Debug, Default)]
struct History {
    /// Each write, with the receipt of the first reply that showed it.
    writes: VecDeque<(Stamp, Duration)>,
    last_sent: Duration,
    /// When the last read was sent that showed an earlier write than the newest.
    renewed_after: Option<Duration>,
}

/// A lease that this node was refused.
#[derive(Debug)]
struct Refusal {
    held: Held,
    lease: Duration,
    at: Duration,
    missing_since: Option<Duration>,
}

/// What one node has seen of the others.
#[derive(Debug, Default)]
pub(crate) struct Observations {
    sessions: BTreeMap<SessionId, History>,
    refusals: BTreeMap<LeaseName, Refusal>,
}

impl Observations {
    pub(crate) fn observe(&mut self, session: SessionId, stored: Stored<Session>, read: Read) -> Observation {
        prune(&mut self.sessions, |history| history.last_sent);
        let history: &mut History = self.sessions.entry(session).or_default();
        let known = history.writes.iter().find(|(stamp, _)| *stamp == stored.stamp).map(|(_, first)| *first);
        if known.is_none() {
            history.renewed_after = (!history.writes.is_empty()).then_some(history.last_sent);
            history.writes.truncate(WRITES - 1);
            // From the receipt: the write may have happened after the request was sent.
            history.writes.push_front((stored.stamp.clone(), read.received));
        }
        history.last_sent = history.last_sent.max(read.sent);
        let unchanged: Duration = known.map_or(Duration::ZERO, |first| read.received.saturating_sub(first));
        let at_most = history.renewed_after.map(|after| read.received.saturating_sub(after));
        let age = [timestamp_age(&stored, read.unix_millis), at_most].into_iter().flatten().min();
        Observation { stored, unchanged, age: age.map(|age| age.max(unchanged)) }
    }

    /// Remembers who holds a lease, in case somebody deletes its object.
    pub(crate) fn saw(&mut self, name: &LeaseName, lease: Option<&Lease>, now: Duration) {
        match lease.and_then(|lease| Some((lease, lease.holder.as_ref()?))) {
            Some((lease, holder)) => {
                prune(&mut self.refusals, |refusal| refusal.at);
                let refusal =
                    Refusal { held: lease.refusal(None), lease: holder.lease, at: now, missing_since: None };
                self.refusals.insert(name.clone(), refusal);
            }
            None => drop(self.refusals.remove(name)),
        }
    }

    /// The refusal for a lease whose object is missing. Its last known holder has one lease duration to
    /// restore it.
    pub(crate) fn awaits_restore(&mut self, name: &LeaseName, now: Duration) -> Option<Held> {
        let refusal: &mut Refusal = self.refusals.get_mut(name)?;
        let missing: Duration = now.saturating_sub(*refusal.missing_since.get_or_insert(now));
        (missing < refusal.lease)
            .then(|| Held { remaining: Some(refusal.lease - missing), ..refusal.held.clone() })
    }
}

/// The age of a session object by timestamps. The writer's is finer than the server's, and counts if the two
/// agree. One from the future is no hint, or a clock that is a year ahead would look fresh for a year.
fn timestamp_age(stored: &Stored<Session>, unix_millis: u64) -> Option<Duration> {
    let by_writer = unix_millis.checked_sub(stored.body.renewed).map(Duration::from_millis);
    match stored.age {
        Some(max) => by_writer.filter(|age| (max.saturating_sub(ROUNDING)..=max).contains(age)).or(Some(max)),
        None => by_writer,
    }
}

fn prune<K: Ord, V>(table: &mut BTreeMap<K, V>, used: impl Fn(&V) -> Duration) {
    if table.len() > MAX_ENTRIES {
        let mut times: Vec<Duration> = table.values().map(&used).collect();
        let median: Duration = *times.select_nth_unstable(MAX_ENTRIES / 2).1;
        table.retain(|_, entry| used(entry) > median);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Revision;

    const NOON: u64 = 1_800_000_000_000;
    const YEAR: u64 = 365 * 24 * 3_600_000;
    const ID: SessionId = SessionId::new(1);

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn write(number: u128, renewed: u64, age: Option<u64>) -> Stored<Session> {
        let owner = simba_tck::rig::owner();
        let notes = Vec::new();
        let body = Session { state: State::Live, owner, lease: seconds(15), renewed, notes };
        Stored { body, stamp: Stamp::new(number), revision: Revision::new(""), age: age.map(seconds) }
    }

    fn read(sent: u64, received: u64) -> Read {
        Read { sent: seconds(sent), received: seconds(received), unix_millis: NOON + received * 1_000 }
    }

    #[test]
    fn the_count_begins_at_the_receipt_of_the_first_reply() {
        let mut seen = Observations::default();
        let mut expired = |read| seen.observe(ID, write(1, NOON - YEAR, Some(9_999)), read).has_expired();
        assert_eq!([read(0, 4), read(18, 18), read(19, 19)].map(&mut expired), [false, false, true]);
    }

    #[test]
    fn a_stale_read_does_not_restart_the_count() {
        let mut seen = Observations::default();
        for (number, at) in [(2, 0), (1, 5), (2, 6), (1, 10)] {
            assert!(!seen.observe(ID, write(number, NOON, None), read(at, at)).has_expired());
        }
        assert!(seen.observe(ID, write(2, NOON, None), read(15, 15)).has_expired());
    }

    #[test]
    fn timestamps_decide_only_whether_the_first_look_is_final() {
        let first = |renewed, age| {
            Observations::default().observe(ID, write(1, renewed, age), read(0, 0)).remaining()
        };
        for (renewed, age) in
            [(NOON - 5_000, None), (NOON + YEAR, Some(5)), (NOON - YEAR, Some(5)), (NOON - 14_000, Some(16))]
        {
            assert_eq!(first(renewed, age), None, "{renewed} {age:?}");
        }
        for (renewed, age) in [(NOON - 15_000, None), (NOON + YEAR, None), (NOON, Some(60))] {
            assert_eq!(first(renewed, age), Some(seconds(15)), "{renewed} {age:?}");
        }
    }

    #[test]
    fn a_renewal_that_was_seen_outweighs_a_wrong_timestamp() {
        for renewed in [NOON - YEAR, NOON + YEAR] {
            let mut seen = Observations::default();
            assert!(seen.observe(ID, write(1, renewed, None), read(0, 0)).remaining().is_some());
            let second: Observation = seen.observe(ID, write(2, renewed, None), read(5, 5));
            assert_eq!((second.remaining(), second.looks_dead()), (None, false));
        }
    }

    #[test]
    fn the_table_of_sessions_is_bounded() {
        let mut seen = Observations::default();
        for number in 0..3 * MAX_ENTRIES as u64 {
            seen.observe(SessionId::new(number.into()), write(1, NOON, None), read(number, number));
        }
        assert!(seen.sessions.len() <= MAX_ENTRIES + 1);
    }
}
