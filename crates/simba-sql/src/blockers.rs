//! Finds the transactions of former owners that block the next one, and terminates their connections.
//!
//! A fenced transaction marks itself with its fence and token (see `statements.rs`), and the mark counts until the transaction finishes.
//! Only a mark of a term that is over justifies a termination. Other blockers are reported. Decision 37 goes through the races.

use std::{
    collections::HashSet,
    future::Future,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Acquired, Effect, Failure, FailureKind, Finding, Grant, LeaseName, Level, Outcome};
use simba_store::{Connector, Deadline, Slot};
use tokio::time::sleep;

use crate::names::StoredNames;

/// The time for a call of Simba to unlock a row, and for a terminated transaction to roll back.
const SETTLE: Duration = Duration::from_millis(100);
/// The least time between two searches for a lease. A contended lock is refused thousands of times a second.
const INTERVAL: Duration = Duration::from_millis(250);
/// A client that has had this many grants at once always counts as an owner.
const REMEMBERED: usize = 64;

/// The statements of one kind of server.
pub(crate) trait Dialect: Connector + Sized {
    /// The privilege to terminate the connections of other users.
    const PRIVILEGE: &str;

    /// Deletes the marks of finished transactions, unless the server does.
    fn delete_marks() -> Option<String> {
        None
    }

    /// Runs statements that return text, and returns the rows of the last result.
    fn query(
        slot: &Slot<Self>,
        sql: String,
        limit: Duration,
    ) -> impl Future<Output = Result<Vec<Vec<String>>, Failure>> + Send;

    /// Selects the fields of each [`Blocker`].
    fn find(scope: &Scope) -> String;

    /// Deletes the session of a lease if it has expired. Until then a renewal may be about to commit.
    fn expire(lease: &str) -> String;

    /// Repeats the proof, and terminates the connection in the same request. Selects a row if it did.
    fn terminate(scope: &Scope, connection: u64) -> String;

    /// How an administrator terminates a connection, or finds an unknown one.
    fn remedy(connection: Option<u64>) -> String;
}

/// What may be blocked.
pub(crate) enum Scope {
    /// Rows of fenced tables, for which a write with a higher token waits.
    Rows,
    /// Those of these leases that have no owner. An empty list stands for all leases.
    Leases(Vec<String>),
}

impl Scope {
    pub(crate) fn new(names: &StoredNames, lease: Option<&LeaseName>) -> Self {
        lease.map_or(Self::Rows, |lease| Self::Leases(vec![names.key(lease)]))
    }
}

/// The condition that the lease `l` is one of [`Scope::Leases`].
pub(crate) fn is_among(leases: &[String]) -> String {
    if leases.is_empty() { "true".to_owned() } else { format!("l.name in ('{}')", leases.join("', '")) }
}

struct Blocker {
    connection: Option<u64>,
    /// Its user and address, as far as the server reveals them.
    client: String,
    /// Empty for the row of a fenced table.
    lease: String,
    token: String,
    is_marked: bool,
}

impl Blocker {
    fn parse(row: Vec<String>) -> Option<Self> {
        let [connection, client, lease, token, mark] = row.try_into().ok()?;
        Some(Self { connection: connection.parse().ok(), client, lease, token, is_marked: mark == "marked" })
    }

    fn finding<D: Dialect>(&self) -> Finding {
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
        let why = if self.is_marked {
            format!(
                "the next owner does so automatically if its database user is the same or has {}",
                D::PRIVILEGE
            )
        } else {
            "Simba does not do so automatically, because the transaction may not be a fenced one".to_owned()
        };
        Finding::fail(text, format!("terminate it with {}; {why}", D::remedy(self.connection)))
    }

    async fn terminate<D: Dialect>(&self, slot: &Slot<D>, deadline: Deadline) -> Result<(), Failure> {
        let Some(connection) = self.connection.filter(|_| self.is_marked) else { return Ok(()) };
        let mut scope = Scope::Rows;
        if !self.lease.is_empty() {
            D::query(slot, D::expire(&self.lease), deadline.left()).await?;
            scope = Scope::Leases(vec![self.lease.clone()]);
        }
        if !D::query(slot, D::terminate(&scope, connection), deadline.left()).await?.is_empty() {
            tracing::warn!("{}; terminated the connection", self.finding::<D>().text);
        }
        Ok(())
    }
}

async fn find<D: Dialect>(
    slot: &Slot<D>,
    scope: &Scope,
    deadline: Deadline,
) -> Result<Vec<Blocker>, Failure> {
    let look = || async {
        let rows = D::query(slot, D::find(scope), deadline.left()).await?;
        Ok(rows.into_iter().filter_map(Blocker::parse).collect::<Vec<_>>())
    };
    let found = look().await?;
    if found.iter().all(|blocker| blocker.is_marked) {
        return Ok(found);
    }
    sleep(SETTLE).await;
    look().await
}

/// Describes the blockers, and changes nothing.
pub(crate) async fn report<D: Dialect>(
    slot: &Slot<D>,
    scope: &Scope,
    limit: Duration,
) -> Result<Vec<Finding>, Failure> {
    Ok(find(slot, scope, Deadline::after(limit)).await?.iter().map(Blocker::finding::<D>).collect())
}

/// The findings of `simba doctor`.
pub(crate) async fn examine<D: Dialect>(slot: &Slot<D>, deadline: Deadline) -> Vec<Finding> {
    let mut findings = Vec::new();
    for scope in [Scope::Rows, Scope::Leases(Vec::new())] {
        let unknown = |failure: Failure| {
            vec![Finding::new(Level::Note, format!("cannot look for blocking transactions: {failure}"), "")]
        };
        findings.extend(report(slot, &scope, deadline.left()).await.unwrap_or_else(unknown));
    }
    findings
}

/// Terminates the marked blockers, and returns whether there were any blockers. It fails only to name one that remains.
async fn unblock<D: Dialect>(slot: &Slot<D>, scope: &Scope, limit: Duration) -> Result<bool, Failure> {
    let deadline = Deadline::after(limit);
    let mut found = find(slot, scope, deadline).await.unwrap_or_default();
    let was_blocked = !found.is_empty();
    // Transactions that queue for a row hide the one that holds it.
    for _round in 0..3 {
        if !found.iter().any(|blocker| blocker.is_marked) {
            break;
        }
        let mut has_failed = false;
        for blocker in &found {
            has_failed |= blocker.terminate(slot, deadline).await.is_err();
        }
        sleep(SETTLE).await;
        found = find(slot, scope, deadline).await.unwrap_or(found);
        if has_failed {
            break;
        }
    }
    let Some(Finding { text, advice, .. }) = found.first().map(Blocker::finding::<D>) else {
        return Ok(was_blocked);
    };
    let text = format!("{}: {text}; {advice}", slot.connector().shown());
    Err(Failure::new(FailureKind::Busy, Effect::None, text))
}

/// Makes a forced release, and repeats it if the transaction of an expired term was in its way.
pub(crate) async fn force_release<D: Dialect, T, F: Future<Output = Result<T, Failure>>>(
    slot: &Slot<D>,
    lease: String,
    limit: Duration,
    call: impl Fn(Duration) -> F,
) -> Result<T, Failure> {
    let deadline = Deadline::after(limit);
    let forced = call(limit).await;
    let is_busy = forced.as_ref().is_err_and(|failure| failure.kind == FailureKind::Busy);
    if is_busy && unblock(slot, &Scope::Leases(vec![lease]), deadline.left() / 2).await? {
        return call(deadline.left()).await;
    }
    forced
}

/// Decides when a node looks for blockers.
#[derive(Default)]
pub(crate) struct Searches {
    /// The grants that were not released, and whether there were ever too many to remember.
    grants: Mutex<HashSet<Grant>>,
    has_overflowed: AtomicBool,
    next: Mutex<Option<Deadline>>,
}

impl Searches {
    /// Makes an acquire, and unblocks the leases that were refused although no live session holds them.
    pub(crate) async fn acquire<D: Dialect, F: Future<Output = Result<Acquired, Failure>>>(
        &self,
        slot: &Slot<D>,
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
            match Box::pin(unblock(slot, &Scope::Leases(locked), deadline.left() / 2)).await {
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

    fn grants(&self) -> MutexGuard<'_, HashSet<Grant>> {
        self.grants.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn remember(&self, names: &[LeaseName], acquired: &Acquired) {
        let Acquired::Judged { outcomes, .. } = acquired else { return };
        let won = names.iter().zip(outcomes).filter_map(|(name, outcome)| match outcome {
            Outcome::Won { token } => Some(Grant { name: name.clone(), token: *token }),
            Outcome::Held(_) => None,
        });
        let mut grants: MutexGuard<'_, HashSet<Grant>> = self.grants();
        let room: usize = REMEMBERED.saturating_sub(grants.len());
        grants.extend(won.take(room));
        self.has_overflowed.fetch_or(grants.len() == REMEMBERED, Ordering::Relaxed);
    }

    /// Forgets grants that their owner gives up. Only PostgreSQL does: on MySQL the renewals of former owners also delete old marks.
    #[cfg(feature = "postgres")]
    pub(crate) fn forget(&self, released: &[Grant]) {
        let mut grants: MutexGuard<'_, HashSet<Grant>> = self.grants();
        for grant in released {
            grants.remove(grant);
        }
    }

    /// Whether a renewal should also ask if a fenced write may be waiting. Only an owner has a token to write with, and on PostgreSQL the
    /// question reads the locks of all connections.
    pub(crate) fn may_own(&self) -> bool {
        self.has_overflowed.load(Ordering::Relaxed) || !self.grants().is_empty()
    }

    fn is_due(&self) -> bool {
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = next.is_none_or(|next| next.left().is_zero());
        if is_due {
            *next = Some(Deadline::after(INTERVAL));
        }
        is_due
    }
}

/// Unblocks fenced rows in the background, when a renewal has found a sign of a waiting write.
pub(crate) fn unblock_rows<D: Dialect>(slot: &Slot<D>, limit: Duration) {
    let slot = slot.clone();
    tokio::spawn(async move {
        if let Err(blocked) = unblock(&slot, &Scope::Rows, limit).await {
            tracing::warn!("{blocked}");
        }
        D::query(&slot, D::delete_marks()?, limit).await.ok()
    });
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
        let (name, token) = (LeaseName::new(name).unwrap(), FencingToken::new(token).unwrap());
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
