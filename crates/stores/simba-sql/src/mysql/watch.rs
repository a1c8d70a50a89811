//! Finds releases by polling, because the server announces none.
//!
//! An attempt is a transaction that locks rows, so a standby makes one only every few seconds. In between,
//! one plain read on the node's connection covers all leases for which it waits. That needs no session state,
//! so it works behind proxies, and with owners of any version.
//!
//! A lease that has changed owners between two attempts is left out until the next attempt. Its candidate
//! retries soon, or waits at the turnstile. Otherwise each handover of a contended lock would make all its
//! waiters try, however slow the server has become.
//!
//! Each release changes the version of a session, or deletes it. So a node that waits for many leases first
//! reads a checksum of the sessions, and reads the leases only if that has changed.
//!
//! A failed poll ends the watch. The engine then spreads the return of the nodes.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{
    Acquired, Failure, FencingToken, Hint, HintSink, Latency, LeaseName, Outcome, Owners, Ownership,
};
use simba_connect::{Deadline, again_if_cut};
use tokio::{sync::mpsc, time::sleep};

use super::connection::{ConnectionPool, MysqlConnector};
use crate::{blockers::Dialect, names::StoredNames};

/// The shortest pause between two polls. It bounds the delay of a handover, at five reads a second.
const INTERVAL: Duration = Duration::from_millis(200);

/// The time limit of a read, as of any call with the default timing.
const LIMIT: Duration = Duration::from_secs(5);

/// The most names in a read.
const PART: usize = 1_000;

/// Up to this many leases cost about as much as the checksum of the sessions.
const FEW: usize = 100;

/// By default a candidate repeats its attempt within the limit of a call. After so many limits without one it
/// has stopped waiting.
const LIMITS_AWAITED: u32 = 3;

fn awaited_for(limit: Duration) -> Duration {
    limit.max(LIMIT).saturating_mul(LIMITS_AWAITED)
}

/// A lease, and `None` if it was won.
type Change = (LeaseName, Option<Refusal>);

/// The term that was in an attempt's way, and until when the lease counts as awaited.
struct Refusal {
    token: Option<FencingToken>,
    until: Deadline,
}

/// The running watches. Clients that share a backend have one each.
#[derive(Default)]
pub(super) struct Watches(Mutex<Vec<mpsc::UnboundedSender<Change>>>);

impl Watches {
    /// Takes the reply to an acquire, whose caller waits for the refused names that are not in `once`.
    pub(super) fn judged(
        &self,
        names: &[LeaseName],
        once: &[LeaseName],
        acquired: &Acquired,
        limit: Duration,
    ) {
        let Acquired::Judged { outcomes, .. } = acquired else { return };
        self.0.lock().retain(|watch| {
            let until = Deadline::after(awaited_for(limit));
            let mut awaited = names.iter().zip(outcomes).filter(|(name, _)| !once.contains(name));
            awaited.all(|(name, outcome)| {
                let refusal = match outcome {
                    Outcome::Held(held) => Some(Refusal { token: held.token, until }),
                    Outcome::Won { .. } => None,
                };
                watch.send((name.clone(), refusal)).is_ok()
            })
        });
    }

    /// Takes a read of owners. Their standbys make no attempt for minutes, and may not name them again.
    pub(super) fn keep_polling(&self, owners: &Owners, limit: Duration) {
        let until = Deadline::after(awaited_for(limit).saturating_add(Ownership::REPLACES_ATTEMPTS_FOR));

        self.0.lock().retain(|watch| {
            owners.iter().all(|(name, owner)| {
                watch.send((name.clone(), Some(Refusal { token: Some(owner.token), until }))).is_ok()
            })
        });
    }

    pub(super) async fn watch(
        &self,
        pool: &ConnectionPool,
        names: &StoredNames,
        sink: &HintSink,
    ) -> Result<!, Failure> {
        let (sender, mut changes) = mpsc::unbounded_channel();
        self.0.lock().push(sender);

        // Every candidate tries again, which tells this watch what is awaited.
        sink.send(Hint::Missed);
        // A poll is not worth the login of a spare connection.
        let pool = &pool.urgent();
        let mut awaited = Awaited::default();
        let mut pause = INTERVAL;
        let mut latency = Latency::assuming(INTERVAL / 2);
        // From before the last read of all polled leases.
        let mut last_checksum = None;

        loop {
            if awaited.0.is_empty() {
                awaited.update(changes.recv().await);
                last_checksum = None;
            }
            sleep(pause).await;
            let has_new = awaited.update(std::iter::from_fn(|| changes.try_recv().ok()));

            let begun = Deadline::after(LIMIT);
            let checksum = if awaited.0.len() > FEW { sessions_checksum(pool).await? } else { None };
            if checksum.is_some() && checksum == last_checksum && !has_new {
                pause = pause_after(LIMIT.saturating_sub(begun.left()), latency).max(INTERVAL);
                continue;
            }
            last_checksum = checksum;

            pause = Duration::ZERO;
            for part in awaited.polled().chunks(PART) {
                let begun = Deadline::after(LIMIT);
                let held = held(pool, part.iter().map(|name| names.key(name)).collect()).await?;
                for name in part.iter().filter(|name| !held.contains(&names.key(name))) {
                    awaited.freed(name);
                    sink.send(Hint::Freed(name.clone()));
                }

                let took = LIMIT.saturating_sub(begun.left());
                latency.record(took);
                pause += pause_after(took, latency);
            }
            pause = pause.max(INTERVAL);
        }
    }
}

/// At least as long as the read took, so that the other calls keep half of the connection's time. Longer if
/// the server seems overloaded.
fn pause_after(took: Duration, latency: Latency) -> Duration {
    took.max(latency.backoff_after(took)).min(LIMIT)
}

/// The last refusal of each awaited lease, and whether the lease is polled.
#[derive(Default)]
struct Awaited(HashMap<LeaseName, (Refusal, bool)>);

impl Awaited {
    /// Returns whether a lease is polled now that was not before.
    fn update(&mut self, changes: impl IntoIterator<Item = Change>) -> bool {
        let mut has_new = false;
        for (name, refusal) in changes {
            let before = self.0.remove(&name);
            if let Some(refusal) = refusal {
                let was_polled = matches!(before, Some((_, true)));
                let is_same_term = before.is_none_or(|(before, _)| before.token == refusal.token);
                has_new |= is_same_term && !was_polled;
                self.0.insert(name, (refusal, is_same_term));
            }
        }

        let now = Deadline::after(Duration::ZERO);
        self.0.retain(|_, (refusal, _)| refusal.until.0 > now.0);
        has_new
    }

    fn freed(&mut self, name: &LeaseName) {
        if let Some((_, is_polled)) = self.0.get_mut(name) {
            *is_polled = false;
        }
    }

    fn polled(&self) -> Vec<LeaseName> {
        self.0.iter().filter(|(_, (_, is_polled))| *is_polled).map(|(name, _)| name.clone()).collect()
    }
}

async fn sessions_checksum(pool: &ConnectionPool) -> Result<Option<String>, Failure> {
    let sql = "select concat(coalesce(sum(crc32(concat(hex(id), version))), 0)) from simba_session";
    let rows = again_if_cut(LIMIT, |limit| MysqlConnector::query(pool, sql.to_owned(), limit)).await?;
    Ok(rows.into_iter().flatten().next())
}

/// Returns the leases that have an owner. A candidate knows when that owner expires, and then retries by
/// itself.
async fn held(pool: &ConnectionPool, keys: Vec<String>) -> Result<HashSet<String>, Failure> {
    let sql = format!(
        "select l.name from simba_lease l straight_join simba_session s on s.id = l.session where l.name in ('{}')",
        keys.join("', '")
    );
    let rows = again_if_cut(LIMIT, |limit| MysqlConnector::query(pool, sql.clone(), limit)).await?;
    Ok(rows.into_iter().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_not_polled_while_it_changes_owners() {
        let name = LeaseName::new("job").unwrap();
        let mut awaited = Awaited::default();
        let is_polled = [1, 2, 3, 3, 3, 4].map(|token| {
            let refusal = Refusal { token: FencingToken::new(token), until: Deadline::after(LIMIT * 100) };
            awaited.freed(&name);
            awaited.update([(name.clone(), Some(refusal))]);
            awaited.polled().contains(&name)
        });
        assert_eq!(is_polled, [true, false, false, true, true, false]);
    }

    #[test]
    fn a_lease_stays_awaited_while_its_standby_only_reads_owners() {
        let name = LeaseName::new("job").unwrap();
        let (sender, mut changes) = mpsc::unbounded_channel();
        let watches = Watches(Mutex::new(vec![sender]));
        let (session, version) = (simba_backend::SessionId::new(1), simba_backend::Version(1));
        let owner = Ownership::new(FencingToken::FIRST, session, version, LIMIT);
        watches.keep_polling(&Owners::from([(name.clone(), owner)]), LIMIT);

        let mut awaited = Awaited::default();
        awaited.update(changes.try_recv().ok());
        assert!(awaited.0[&name].0.until.left() > Ownership::REPLACES_ATTEMPTS_FOR);
        assert_eq!(awaited.polled(), [name]);
    }

    #[test]
    fn polls_back_off_on_an_overloaded_server_and_not_on_a_slow_link() {
        let ms = Duration::from_millis;
        assert_eq!(pause_after(ms(200), Latency::assuming(ms(100))), ms(200));
        assert!(pause_after(ms(200), Latency::assuming(ms(1))) > ms(1_000));
        assert_eq!(pause_after(ms(4_000), Latency::assuming(ms(1))), LIMIT);
    }
}
