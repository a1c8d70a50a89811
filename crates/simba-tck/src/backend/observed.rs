//! Stores without a clock, on which a candidate observes the owner's session: C1, C2, C12.

use std::time::Duration;

use simba_backend::{Expiry, FencingToken, KeepAlive, Outcome};

use super::{Case, LEASE, Node, Shared, case, owner, skip};
use crate::{Verdict, ensure, rig::now};

/// The cases for a store with this kind of expiry.
pub(crate) fn adapt(mut cases: Vec<Case>, expiry: Expiry) -> Vec<Case> {
    if expiry == Expiry::Observed {
        // Nobody knows how long a live owner has left.
        cases.retain(|case| case.name != "C12_a_refusal_tells_of_the_holder");
        cases.extend([
            case!("C1", a_candidate_observes_a_whole_lease_duration),
            case!("C2", a_renewal_at_the_last_moment_defeats_an_observer),
            case!("C12", a_refusal_by_a_live_owner_is_final),
        ]);
    }
    cases
}

impl Node {
    /// Tries once, as a client does: with observed expiry it waits for an owner that looks dead, and tries
    /// again.
    pub(crate) async fn try_once(&self, store: &Shared, text: &str) -> Result<Outcome, String> {
        let outcome: Outcome = self.acquire(text).await?;
        let Outcome::Held(held) = &outcome else { return Ok(outcome) };
        let Some(left) = self.store.profile().expiry.awaits(held) else { return Ok(outcome) };
        store.advance(left);
        self.acquire(text).await
    }

    /// Wins a lease whose owner has expired.
    pub(crate) async fn take_over(&self, store: &Shared, text: &str) -> Result<FencingToken, String> {
        match self.try_once(store, text).await? {
            Outcome::Won { token } => Ok(token),
            Outcome::Held(held) => {
                Err(format!("expected Won for {text}, whose owner has expired, got {held:?}"))
            }
        }
    }
}

/// No timestamp replaces the observation, however old it is.
async fn a_candidate_observes_a_whole_lease_duration(store: Shared) -> Verdict {
    let first: FencingToken = Node::open(&store, "a").await?.win("job").await?;
    store.advance(LEASE * 2);
    let b = Node::lasting(&store, "b").await?;
    let begun = now();
    let left: Option<Duration> = b.refused("job").await?.remaining;
    ensure!(
        left.is_some_and(|left| left > LEASE / 2 && left <= LEASE),
        "expected more than half and at most all of {LEASE:?} to remain at the first read, got {left:?}"
    );
    let skipped: Duration = skip(&store, LEASE * 8 / 10);
    let is_won: bool = matches!(b.acquire("job").await?, Outcome::Won { .. });
    let passed: Duration = begun.elapsed() + skipped;
    ensure!(
        !is_won || passed >= LEASE,
        "expected no takeover within {LEASE:?} of the first read, got one after {passed:?}"
    );
    let second: FencingToken = b.take_over(&store, "job").await?;
    ensure!(second > first, "expected a token above {first:?}, got {second:?}");
    Ok(())
}

async fn a_renewal_at_the_last_moment_defeats_an_observer(store: Shared) -> Verdict {
    let a = Node::open_for(&store, "a", LEASE * 2).await?;
    let b = Node::lasting(&store, "b").await?;
    a.win("job").await?;
    b.refused("job").await?;
    store.advance(LEASE * 15 / 10);
    let sent = now();
    let is_renewed: bool = matches!(a.keep_alive(None).await?, KeepAlive::Alive { .. });
    let skipped: Duration = skip(&store, LEASE * 6 / 10);
    let is_won: bool = matches!(b.acquire("job").await?, Outcome::Won { .. });
    let passed: Duration = sent.elapsed() + skipped;
    ensure!(
        !is_won || !is_renewed || passed >= LEASE * 2,
        "expected a renewal to delay the takeover, got one after {passed:?}"
    );
    Ok(())
}

async fn a_refusal_by_a_live_owner_is_final(store: Shared) -> Verdict {
    let token: FencingToken = Node::lasting(&store, "holder-7").await?.win("job").await?;
    store.advance(LEASE / 5);
    let held = Node::lasting(&store, "b").await?.refused("job").await?;
    ensure!(
        held.holder.as_deref() == Some(&owner("holder-7")),
        "expected the holder `holder-7`, got {:?}",
        held.holder
    );
    ensure!(held.token == Some(token), "expected the holder's token {token:?}, got {:?}", held.token);
    ensure!(
        held.remaining.is_none(),
        "expected no remaining time for a live owner, got {:?}, which a single attempt would wait for",
        held.remaining
    );
    Ok(())
}
