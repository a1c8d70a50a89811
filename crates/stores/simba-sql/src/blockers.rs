//! Finds the transactions of former owners that block the next one, and terminates their connections.
//!
//! A fenced transaction marks itself with its fence and token (see `statements.rs`), and the mark counts
//! until the transaction finishes. A termination needs the mark of a term that is over, and somebody who
//! waits for that fence right now. Other blockers are reported. Decision 37 goes through the races.

use std::{
    collections::{HashMap, HashSet},
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{
    Acquired, Effect, Failure, FailureKind, Finding, Grant, LeaseName, Level, Outcome, ReleaseReport,
};
use simba_connect::{Connector, Deadline, Pool};
use tokio::time::sleep;

use crate::{names::StoredNames, parts};

/// The time for a running transaction to finish, and for a terminated one to roll back.
const SETTLE: Duration = Duration::from_millis(100);
/// The least time between two searches for a lease. A contended lock is refused thousands of times a second.
const INTERVAL: Duration = Duration::from_millis(250);
/// A client that has had this many grants at once always counts as an owner.
const REMEMBERED: usize = 64;

/// Whether another transaction has locked the lease `l`.
pub(crate) const LEASE_IS_LOCKED: &str =
    "(select 1 from simba_lease p where p.name = l.name for update skip locked) is null";

/// The statements of one kind of server.
pub(crate) trait Dialect: Connector + Sized {
    /// The privilege to terminate the connections of other users.
    const PRIVILEGE: &str;

    /// Whether the configuration allows terminations.
    fn terminates(&self) -> bool;

    /// Runs statements that return text, and returns the rows of the last result.
    fn query(
        pool: &Pool<Self>,
        sql: String,
        limit: Duration,
    ) -> impl Future<Output = Result<Vec<Vec<String>>, Failure>> + Send;

    /// Selects the fields of each [`Blocker`].
    fn find(scope: &Scope) -> String;

    /// Deletes the session of a lease if it has expired. Until then a renewal may be about to commit.
    fn expire(lease: &str) -> String;

    /// Repeats the proof for a blocker, and terminates its connection in the same request. Selects a row if
    /// it did.
    fn terminate(scope: &Scope, connection: u64, mark: &str) -> String;

    /// Describes who blocks the rows of fenced tables.
    fn report_rows(
        pool: &Pool<Self>,
        deadline: Deadline,
    ) -> impl Future<Output = Result<Vec<Finding>, Failure>> + Send;

    /// How an administrator terminates a connection, or finds an unknown one.
    fn remedy(connection: Option<u64>) -> String;

    /// Called now and then while this client takes keyed locks. Returns a finding if their tokens went back.
    fn track_keyed_tokens(_: &Pool<Self>, _: Deadline) -> impl Future<Output = Option<Finding>> + Send {
        std::future::ready(None)
    }
}

/// Where to search for blockers.
pub(crate) enum Scope {
    /// Rows of fenced tables, for which a write with a higher token waits.
    #[cfg(feature = "postgres")]
    Rows,
    /// The listed leases that have no owner. An empty list stands for all leases.
    Leases(Vec<String>),
    /// Leases with the tokens of terms that their owner has ended.
    Released(Vec<(String, u64)>),
}

impl Scope {
    /// The condition that the lease `l` is in the scope, and that its term is over. `is_alive` is a condition
    /// on its session `s`.
    pub(crate) fn is_over(&self, is_alive: &str) -> String {
        let has_no_owner =
            format!("not exists (select 1 from simba_session s where s.id = l.session and {is_alive})");
        match self {
            Self::Released(terms) => {
                let terms: Vec<_> =
                    terms.iter().map(|(name, token)| format!("('{name}', {token})")).collect();
                format!("(l.name, l.token) in ({})", terms.join(", "))
            }
            Self::Leases(leases) if !leases.is_empty() => {
                format!("l.name in ('{}') and {has_no_owner}", leases.join("', '"))
            }
            _ => has_no_owner,
        }
    }
}

#[derive(PartialEq)]
struct Blocker {
    connection: Option<u64>,
    /// Its user and address, as far as the server reveals them.
    client: String,
    /// Empty for the row of a fenced table.
    lease: String,
    token: String,
    /// Tells its mark from those of the connection's other transactions. Empty if it has none in this
    /// database.
    mark: String,
}

impl Blocker {
    fn parse(row: Vec<String>) -> Option<Self> {
        let [connection, client, lease, token, mark] = row.try_into().ok()?;
        Some(Self { connection: connection.parse().ok(), client, lease, token, mark })
    }

    fn finding<D: Dialect>(&self, server: &D) -> Finding {
        let Self { client, lease, token, .. } = self;
        let who = self
            .connection
            .map_or_else(|| "an unknown connection".to_owned(), |id| format!("connection {id}"));
        let who = if client.is_empty() { who } else { format!("{who} ({client})") };
        let what =
            if lease.is_empty() { "a fenced write of the next owner" } else { &format!("the lease {lease}") };
        let text = format!(
            "an open transaction on {who} blocks {what}, although the term with token {token} is over"
        );
        let why = if self.mark.is_empty() && lease.is_empty() {
            "this node does not do so automatically, because the transaction is in another database"
        } else if self.mark.is_empty() {
            "Simba does not do so automatically, because the transaction may not be a fenced one"
        } else if server.terminates() {
            &format!("a node does so automatically if its database user is the same or has {}", D::PRIVILEGE)
        } else {
            "Simba does not do so automatically, because the URL has terminate=off"
        };
        Finding::fail(text, format!("terminate it with {}; {why}", D::remedy(self.connection)))
    }

    async fn terminate<D: Dialect>(
        &self,
        pool: &Pool<D>,
        scope: &Scope,
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let Some(connection) = self.connection.filter(|_| !self.mark.is_empty()) else { return Ok(()) };
        if matches!(scope, Scope::Leases(_)) {
            D::query(pool, D::expire(&self.lease), deadline.left()).await?;
        }

        let text = self.finding(&**pool.connector()).text;
        match D::query(pool, D::terminate(scope, connection, &self.mark), deadline.left()).await {
            Ok(rows) if rows.is_empty() => {}
            Ok(_) => tracing::warn!("{text}; terminated the connection"),
            Err(failure) if failure.effect == Effect::None => return Err(failure),
            Err(failure) => {
                tracing::warn!("{text}; may have terminated the connection, but got no reply: {failure}");
                return Err(failure);
            }
        }

        Ok(())
    }
}

async fn settle(deadline: Deadline) {
    sleep(SETTLE.min(deadline.left() / 4)).await;
}

/// The transactions that block, and still do a moment later. One that is about to finish is not worth the
/// risk of hitting the next one.
async fn find<D: Dialect>(
    pool: &Pool<D>,
    scope: &Scope,
    deadline: Deadline,
) -> Result<Vec<Blocker>, Failure> {
    let look = || async {
        let rows = D::query(pool, D::find(scope), deadline.left()).await?;
        Ok::<Vec<_>, Failure>(rows.into_iter().filter_map(Blocker::parse).collect())
    };
    let mut found = look().await?;
    if !found.is_empty() {
        settle(deadline).await;
        let later = look().await?;
        found.retain(|blocker| later.contains(blocker));
    }
    Ok(found)
}

/// Describes the blockers, and changes nothing.
pub(crate) async fn describe<D: Dialect>(
    pool: &Pool<D>,
    scope: &Scope,
    deadline: Deadline,
) -> Result<Vec<Finding>, Failure> {
    let found = find(pool, scope, deadline).await?;
    Ok(found.iter().map(|blocker| blocker.finding(&**pool.connector())).collect())
}

/// Describes the blockers of a lease, or without one those of fenced rows.
pub(crate) async fn report<D: Dialect>(
    pool: &Pool<D>,
    lease: Option<String>,
    limit: Duration,
) -> Result<Vec<Finding>, Failure> {
    match lease {
        Some(lease) => describe(pool, &Scope::Leases(vec![lease]), Deadline::after(limit)).await,
        None => D::report_rows(pool, Deadline::after(limit)).await,
    }
}

/// The findings of `simba doctor`.
pub(crate) async fn examine<D: Dialect>(pool: &Pool<D>, deadline: Deadline) -> Vec<Finding> {
    let unknown = |failure: Failure| {
        vec![Finding::new(Level::Note, format!("cannot look for blocking transactions: {failure}"), "")]
    };
    let all = Scope::Leases(Vec::new());
    let reports = [D::report_rows(pool, deadline).await, describe(pool, &all, deadline).await];
    reports.into_iter().flat_map(|report| report.unwrap_or_else(unknown)).collect()
}

/// Terminates the marked blockers, and returns whether there were any blockers. It fails only to name one
/// that remains.
pub(crate) async fn unblock<D: Dialect>(
    pool: &Pool<D>,
    scope: &Scope,
    limit: Duration,
) -> Result<bool, Failure> {
    let server = &**pool.connector();
    let deadline = Deadline::after(limit);
    let mut found = find(pool, scope, deadline).await.unwrap_or_default();
    let was_blocked = !found.is_empty();

    // Another transaction of the same term may be next in the queue for the row.
    for _round in 0..3 {
        if !server.terminates() || found.iter().all(|blocker| blocker.mark.is_empty()) {
            break;
        }

        let mut has_failed = false;
        for blocker in &found {
            has_failed |= blocker.terminate(pool, scope, deadline).await.is_err();
        }

        settle(deadline).await;
        found = find(pool, scope, deadline).await.unwrap_or(found);
        if has_failed {
            break;
        }
    }

    let Some(Finding { text, advice, .. }) = found.first().map(|blocker| blocker.finding(server)) else {
        return Ok(was_blocked);
    };
    Err(Failure::new(FailureKind::Busy, Effect::None, format!("{}: {text}; {advice}", server.shown())))
}

/// Returns the grants that are not released, and whose rows are locked. It waits for no lock.
async fn still_blocked<D: Dialect>(
    pool: &Pool<D>,
    stored: &StoredNames,
    mut grants: HashSet<Grant>,
    limit: Duration,
) -> Result<HashSet<Grant>, Failure> {
    let keys: Vec<String> = grants.iter().map(|grant| stored.key(&grant.name)).collect();
    let is_wanted = format!("l.name in ('{}') and l.session is not null", keys.join("', '"));
    // The `case` keeps the server from locking other rows.
    let sql = format!(
        "select concat(l.name, ' ', l.token) from simba_lease l \
         where {is_wanted} and case when {is_wanted} then {LEASE_IS_LOCKED} end"
    );
    let locked: HashSet<String> = D::query(pool, sql, limit).await?.into_iter().flatten().collect();

    grants.retain(|grant| locked.contains(&format!("{} {}", stored.key(&grant.name), grant.token)));
    Ok(grants)
}

fn is_busy<T>(result: &Result<T, Failure>) -> bool {
    result.as_ref().is_err_and(|failure| failure.kind == FailureKind::Busy)
}

/// Makes a forced release, and repeats it if the transaction of an expired term was in its way.
pub(crate) async fn force_release<D: Dialect, T, F: Future<Output = Result<T, Failure>>>(
    pool: &Pool<D>,
    lease: String,
    limit: Duration,
    call: impl Fn(Duration) -> F,
) -> Result<T, Failure> {
    let deadline = Deadline::after(limit);
    let forced = call(limit).await;
    if is_busy(&forced) && unblock(pool, &Scope::Leases(vec![lease]), deadline.left() / 2).await? {
        return call(deadline.left()).await;
    }
    forced
}

/// Logs a blocked write once, although each renewal finds it.
#[derive(Clone, Default)]
pub(crate) struct BlockedWrites(Arc<Mutex<Option<String>>>);

impl BlockedWrites {
    pub(crate) fn found(&self, text: Option<String>) {
        let mut last = self.0.lock();
        if let Some(new) = text.as_ref().filter(|_| text != *last) {
            tracing::warn!("{new}");
        }
        *last = text;
    }
}

/// Decides when a node looks for blockers.
#[derive(Default)]
pub(crate) struct Searches {
    /// The grants that were not released, and whether there were ever too many to remember.
    grants: Mutex<HashSet<Grant>>,
    has_overflowed: AtomicBool,
    next: Mutex<Option<Deadline>>,
    /// Until when a release that was blocked just waits.
    grace_periods: Mutex<HashMap<Grant, Deadline>>,
    pub(crate) log: BlockedWrites,
}

impl Searches {
    /// Makes an acquire, and unblocks the leases that were refused although no live session holds them.
    pub(crate) async fn acquire<D: Dialect, F: Future<Output = Result<Acquired, Failure>>>(
        &self,
        pool: &Pool<D>,
        (stored, names): (&StoredNames, &[LeaseName]),
        limit: Duration,
        call: impl Fn(Duration) -> F,
    ) -> Result<Acquired, Failure> {
        let deadline = Deadline::after(limit);
        let mut acquired = call(limit).await?;
        let Acquired::Judged { outcomes, .. } = &acquired else { return Ok(acquired) };

        let is_locked = |outcome: &Outcome| {
            // The remaining time is rounded up.
            matches!(outcome, Outcome::Held(held) if held.token.is_some() && held.remaining <= Some(Duration::from_micros(1)))
        };
        let locked = names.iter().zip(outcomes).filter(|(_, outcome)| is_locked(outcome));
        let locked: Vec<String> = locked.map(|(name, _)| stored.key(name)).collect();

        if !locked.is_empty() && self.is_due() {
            // In a box, because every call would carry its size.
            match Box::pin(unblock(pool, &Scope::Leases(locked), deadline.left() / 2)).await {
                // The reply must report the leases that were won. The next attempt deals with the others.
                _ if has_won(&acquired) => {}
                Ok(false) => {}
                Ok(true) => acquired = Box::pin(call(deadline.left())).await?,
                Err(blocked) => return Err(blocked),
            }
        }

        self.remember(names, &acquired);
        Ok(acquired)
    }

    /// Makes a release. If transactions have blocked it for a while, the work hangs in them, and the session
    /// would keep the leases for ever.
    pub(crate) async fn release<D: Dialect, F: Future<Output = Result<ReleaseReport, Failure>>>(
        &self,
        pool: &Pool<D>,
        (stored, grants): (&StoredNames, &[Grant]),
        limit: Duration,
        call: impl Fn(Vec<Grant>, Duration) -> F,
    ) -> Result<ReleaseReport, Failure> {
        let deadline = Deadline::after(limit);

        // A release waits 100 ms for a locked row, and stalls the node's connection meanwhile. The engine
        // repeats a blocked one often, so those that would wait again are left out.
        let mut blocked = self.blocked_before(grants);
        if !blocked.is_empty() {
            blocked = Box::pin(still_blocked(pool, stored, blocked, limit)).await?;
        }
        let others: Vec<Grant> = grants.iter().filter(|grant| !blocked.contains(grant)).cloned().collect();

        let mut report = ReleaseReport::default();
        if blocked.is_empty() || !others.is_empty() {
            match call(others, deadline.left()).await {
                Ok(reply) => report = reply,
                Err(failure) => report.failure = Some(failure),
            }
        }
        if report.failure.is_none() && !blocked.is_empty() {
            report.failure = Some(parts::blocked(&pool.connector().shown(), blocked.len()));
        }

        let mut overdue = Vec::new();
        if report.failure.as_ref().is_some_and(|failure| failure.kind == FailureKind::Busy) {
            overdue.extend(
                self.overdue(grants, limit).map(|grant| (stored.key(&grant.name), grant.token.get())),
            );
        }

        if !overdue.is_empty() {
            match Box::pin(unblock(pool, &Scope::Released(overdue), deadline.left() / 2)).await {
                Ok(false) => {}
                // The first call may have released the other leases, so only its losses count.
                Ok(true) => {
                    let again = Box::pin(call(grants.to_vec(), deadline.left())).await;
                    match again.and_then(ReleaseReport::into_result) {
                        Ok(released) => report = ReleaseReport::new(released, report.lost),
                        Err(failure) => report.failure = Some(with_unknown_effect(failure)),
                    }
                }
                Err(blocked) => report.failure = Some(with_unknown_effect(blocked)),
            }
        }

        // The holders of the lost leases must learn of that, whatever blocks the others.
        if report.lost.is_empty() { report.into_result().map(ReleaseReport::from) } else { Ok(report) }
    }

    /// Returns the grants that were part of a blocked release.
    fn blocked_before(&self, grants: &[Grant]) -> HashSet<Grant> {
        let periods = self.grace_periods.lock();
        grants.iter().filter(|grant| periods.contains_key(grant)).cloned().collect()
    }

    /// Returns the grants whose release was first blocked more than half a call limit ago.
    fn overdue<'a>(&self, grants: &'a [Grant], limit: Duration) -> impl Iterator<Item = &'a Grant> + use<'a> {
        let mut periods = self.grace_periods.lock();
        let now = Deadline::after(Duration::ZERO).0;
        let end = Deadline::after(limit / 2);
        // The engine repeats a release within a renew interval, so these have succeeded.
        periods.retain(|_, end| now.saturating_duration_since(end.0) / 10 < limit);
        let is_overdue = |grant: &&Grant| periods.entry((*grant).clone()).or_insert(end).0 <= now;
        grants.iter().filter(is_overdue).collect::<Vec<_>>().into_iter()
    }

    fn remember(&self, names: &[LeaseName], acquired: &Acquired) {
        let Acquired::Judged { outcomes, .. } = acquired else { return };
        let won = names.iter().zip(outcomes).filter_map(|(name, outcome)| match outcome {
            Outcome::Won { token } => Some(Grant { name: name.clone(), token: *token }),
            Outcome::Held(_) => None,
        });
        let mut grants = self.grants.lock();
        let room: usize = REMEMBERED.saturating_sub(grants.len());
        grants.extend(won.take(room));
        self.has_overflowed.fetch_or(grants.len() == REMEMBERED, Ordering::Relaxed);
    }

    /// Forgets grants that their owner gives up. Only PostgreSQL does: on MySQL the renewals of former owners
    /// also delete old marks.
    #[cfg(feature = "postgres")]
    pub(crate) fn forget(&self, released: &[Grant]) {
        let mut grants = self.grants.lock();
        for grant in released {
            grants.remove(grant);
        }
    }

    /// Whether a renewal should also ask if a fenced write may be waiting. Only an owner has a token to write
    /// with, and on PostgreSQL the question reads the locks of all connections.
    pub(crate) fn may_own(&self) -> bool {
        self.has_overflowed.load(Ordering::Relaxed) || !self.grants.lock().is_empty()
    }

    fn is_due(&self) -> bool {
        let mut next = self.next.lock();
        let is_due = next.is_none_or(|next| next.left().is_zero());
        if is_due {
            *next = Some(Deadline::after(INTERVAL));
        }
        is_due
    }
}

fn with_unknown_effect(failure: Failure) -> Failure {
    Failure { effect: Effect::Unknown, ..failure }
}

fn has_won(acquired: &Acquired) -> bool {
    let is_won = |outcome: &Outcome| matches!(outcome, Outcome::Won { .. });
    matches!(acquired, Acquired::Judged { outcomes, .. } if outcomes.iter().any(is_won))
}

#[cfg(all(test, feature = "postgres"))]
mod tests {
    use simba_backend::FencingToken;

    use super::*;

    fn win(searches: &Searches, name: &str, token: u64) -> [Grant; 1] {
        let name = LeaseName::new(name).unwrap();
        let token = FencingToken::new(token).unwrap();
        let acquired = Acquired::Judged { step: Default::default(), outcomes: vec![Outcome::Won { token }] };
        searches.remember(std::slice::from_ref(&name), &acquired);
        [Grant { name, token }]
    }

    #[test]
    fn a_client_counts_as_an_owner_until_it_has_released_every_grant() {
        let searches = Searches::default();
        assert!(!searches.may_own());
        let [earlier, later] = [1, 2].map(|token| win(&searches, "a", token));
        searches.forget(&earlier);
        searches.forget(&earlier);
        assert!(searches.may_own());
        searches.forget(&later);
        assert!(!searches.may_own());

        let many: Vec<_> = (0..=REMEMBERED).map(|n| win(&searches, &format!("a.{n}"), 1)).collect();
        many[..REMEMBERED].iter().for_each(|grant| searches.forget(grant));
        assert!(searches.may_own(), "the last one was not remembered");
    }
}
