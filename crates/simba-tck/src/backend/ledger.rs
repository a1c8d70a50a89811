//! Claims of planned instants (C14).

use simba_backend::{Claim, Claimed, Claims, FencingToken, Forced, Grant, PlannedInstant, Repeat};

use super::{Case, LEASE, LIMIT, Node, Shared, case, full_batches, name, reopens};
use crate::{Shortcuts, Verdict, ensure, ensure_eq};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C14", an_instant_is_claimed_once),
        case!("C14", a_claim_needs_the_lease),
        case!("C14", a_claim_may_be_repeated_by_its_term),
        case!("C14", a_run_is_finished_by_its_own_term),
        case!("C14", what_was_not_finished_is_offered_again),
        case!("C14", schedules_are_apart),
        case!("C14", a_claim_outlives_its_term),
        case!("C14", a_claim_survives_a_restart, where reopens),
        case!("C14", of_two_owners_that_race_one_claims),
        case!("C20", a_batch_has_the_claims_of_its_names),
    ]
}

/// The scheduled time of a nightly job's `n`-th run.
fn night(n: u64) -> PlannedInstant {
    PlannedInstant::from_millis(1_764_547_200_000 + n * 86_400_000).unwrap_or(PlannedInstant::MAX)
}

fn grant(text: &str, token: FencingToken) -> Grant {
    Grant { name: name(text), token }
}

impl Node {
    async fn claim(&self, token: FencingToken, planned: PlannedInstant) -> Result<Claimed, String> {
        self.claim_of("job", token, planned, Repeat::Never).await
    }

    async fn claim_of(
        &self,
        text: &str,
        token: FencingToken,
        planned: PlannedInstant,
        repeat: Repeat,
    ) -> Result<Claimed, String> {
        let claimed = self.store.claim_time(self.session, &grant(text, token), planned, repeat, LIMIT).await;
        claimed.map_err(|e| format!("claim: {e}"))
    }

    async fn finish(&self, token: FencingToken, planned: PlannedInstant) -> Result<bool, String> {
        let finished = self.store.finish(&grant("job", token), planned, LIMIT).await;
        finished.map_err(|e| format!("finish: {e}"))
    }

    async fn last(&self, text: &str) -> Result<Option<Claim>, String> {
        self.store.last_claim(&name(text), LIMIT).await.map_err(|e| format!("last_claim: {e}"))
    }

    /// Wins the lease, claims, and gives the lease back.
    async fn term_with(&self, planned: PlannedInstant) -> Result<FencingToken, String> {
        let token = self.win("job").await?;
        let claimed = self.claim(token, planned).await?;
        ensure!(
            claimed == Claimed::Granted,
            "expected Granted for the first claim of {planned:?}, got {claimed:?}"
        );
        self.release("job", token).await?;
        Ok(token)
    }
}

// Guarantee: Only the current leader can claim a scheduled time or mark it as done, and a lost reply loses no
// run.
async fn an_instant_is_claimed_once(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    ensure!(a.last("job").await?.is_none(), "expected no last claim before the first, got one");
    let first = a.term_with(night(1)).await?;
    let standing = Claim { planned: night(1), token: first, finished: false };

    let second = b.win("job").await?;
    for planned in [night(1), night(0), PlannedInstant::from_millis(0).ok_or("an instant")?] {
        let claimed = b.claim(second, planned).await?;
        ensure!(
            claimed == Claimed::Refused(standing),
            "expected Refused for {planned:?} after {standing:?}, got {claimed:?}"
        );
    }
    ensure_eq!(b.last("job").await?, Some(standing), "the last claim after a refused one");

    ensure_eq!(b.claim(second, night(2)).await?, Claimed::Granted, "a claim of a later time");
    let last = b.last("job").await?;
    ensure!(
        last == Some(Claim { planned: night(2), token: second, finished: false }),
        "expected the next term's unfinished claim, got {last:?}"
    );

    // The same term claims its instants in order too, however near they lie.
    let next = PlannedInstant::from_millis(night(2).as_millis() + 1).ok_or("an instant")?;
    ensure_eq!(b.claim(second, next).await?, Claimed::Granted, "a claim of a later time in the same term");
    let back = b.claim(second, night(2)).await?;
    ensure!(
        matches!(back, Claimed::Refused(_)),
        "expected Refused after the term has claimed a later time, got {back:?}"
    );
    ensure_eq!(
        b.claim(second, PlannedInstant::MAX).await?,
        Claimed::Granted,
        "a claim of the latest possible time"
    );
    Ok(())
}

async fn a_claim_needs_the_lease(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let token = a.win("job").await?;

    ensure_eq!(b.claim(token, night(1)).await?, Claimed::NotOwner, "a claim under another session's lease");
    let foreign = token.next().ok_or("a token")?;
    ensure_eq!(a.claim(foreign, night(1)).await?, Claimed::NotOwner, "a claim with a wrong token");

    a.release("job", token).await?;
    ensure_eq!(a.claim(token, night(1)).await?, Claimed::NotOwner, "a claim after a release");

    let second = a.win("job").await?;
    ensure_eq!(
        a.claim(token, night(1)).await?,
        Claimed::NotOwner,
        "a claim with the token of an earlier term"
    );

    let forced = store.handle().force_release(&name("job"), second, LIMIT).await;
    ensure!(
        matches!(forced, Ok(Forced::Freed { .. })),
        "expected Freed from the forced release, got {forced:?}"
    );
    ensure_eq!(a.claim(second, night(1)).await?, Claimed::NotOwner, "a claim after a forced release");

    let b = b.again(LEASE).await?;
    let third = b.win("job").await?;
    store.advance(LEASE * 2);
    ensure_eq!(b.claim(third, night(1)).await?, Claimed::NotOwner, "a claim of an expired session");

    let c = Node::lasting(&store, "c").await?;
    let fourth = c.take_over(&store, "job").await?;
    c.close().await?;
    ensure_eq!(c.claim(fourth, night(1)).await?, Claimed::NotOwner, "a claim of a closed session");

    ensure!(
        Node::open(&store, "d").await?.last("job").await?.is_none(),
        "expected no last claim after claims that returned NotOwner, got one"
    );
    Ok(())
}

async fn a_claim_may_be_repeated_by_its_term(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let token = a.win("job").await?;
    for attempt in 1..=3 {
        let claimed = a.claim(token, night(1)).await?;
        ensure!(
            claimed == Claimed::Granted,
            "attempt {attempt}: expected Granted for a term's repeated claim, got {claimed:?}"
        );
    }
    ensure!(a.finish(token, night(1)).await?, "expected true from finishing the last claim, got false");
    let done = Claim { planned: night(1), token, finished: true };
    let claimed = a.claim_of("job", token, night(1), Repeat::Unfinished).await?;
    ensure!(claimed == Claimed::Refused(done), "expected Refused for a finished run, got {claimed:?}");
    Ok(())
}

async fn a_run_is_finished_by_its_own_term(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let first = a.win("job").await?;
    ensure!(!a.finish(first, night(1)).await?, "expected false from finishing before any claim, got true");

    ensure_eq!(a.claim(first, night(1)).await?, Claimed::Granted, "the first claim");
    ensure!(
        !a.finish(first, night(2)).await?,
        "expected false from finishing a time that was not claimed, got true"
    );
    let other = first.next().ok_or("a token")?;
    ensure!(
        !b.finish(other, night(1)).await?,
        "expected false from finishing another term's claim, got true"
    );
    ensure!(
        a.last("job").await?.is_some_and(|claim| !claim.finished),
        "expected an unfinished claim, got a finished one or none"
    );

    // A run can be marked as finished after its term has ended.
    a.close().await?;
    for _twice in 0..2 {
        ensure!(a.finish(first, night(1)).await?, "expected true from finishing the last claim, got false");
    }

    let second = b.win("job").await?;
    let standing = Claim { planned: night(1), token: first, finished: true };
    ensure_eq!(b.last("job").await?, Some(standing), "the last claim after it was finished");

    ensure_eq!(b.claim(second, night(2)).await?, Claimed::Granted, "a claim of a later time");
    ensure!(
        !b.finish(first, night(1)).await?,
        "expected false from finishing a claim after a later one, got true"
    );
    ensure!(
        b.last("job").await?.is_some_and(|claim| !claim.finished),
        "expected the later claim to stay unfinished, got a finished one or none"
    );
    Ok(())
}

async fn what_was_not_finished_is_offered_again(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let first = a.term_with(night(1)).await?;
    let second = b.win("job").await?;
    ensure!(
        matches!(b.claim(second, night(1)).await?, Claimed::Refused(_)),
        "expected Refused for an unfinished run that is not claimed as a repeat, got another answer"
    );
    let earlier = b.claim_of("job", second, night(0), Repeat::Unfinished).await?;
    ensure!(matches!(earlier, Claimed::Refused(_)), "expected Refused for an earlier time, got {earlier:?}");
    for _twice in 0..2 {
        let again = b.claim_of("job", second, night(1), Repeat::Unfinished).await?;
        ensure!(
            again == Claimed::Granted,
            "expected Granted for a run that term {first} did not finish, got {again:?}"
        );
    }
    ensure!(
        !a.finish(first, night(1)).await?,
        "expected false from finishing a run that another term has claimed again, got true"
    );
    ensure!(b.finish(second, night(1)).await?, "expected true from finishing the repeated claim, got false");
    b.release("job", second).await?;
    let third = a.win("job").await?;
    let refused = a.claim_of("job", third, night(1), Repeat::Unfinished).await?;
    let standing = Claim { planned: night(1), token: second, finished: true };
    ensure!(refused == Claimed::Refused(standing), "expected Refused({standing:?}), got {refused:?}");
    Ok(())
}

async fn schedules_are_apart(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    for text in ["job", "Job", "job.1", "jo"] {
        let token = a.win(text).await?;
        let claimed = a.claim_of(text, token, night(1), Repeat::Never).await?;
        ensure!(
            claimed == Claimed::Granted,
            "expected Granted for the first claim of {text:?}, got {claimed:?}"
        );
    }
    ensure!(a.last("jobs").await?.is_none(), "expected no last claim for `jobs`, got one");
    Ok(())
}

async fn a_claim_outlives_its_term(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let token = a.term_with(night(1)).await?;
    let standing = Some(Claim { planned: night(1), token, finished: false });
    ensure_eq!(a.last("job").await?, standing, "the last claim after a release");
    a.close().await?;
    store.advance(LEASE * 2);
    let b = Node::lasting(&store, "b").await?;
    ensure_eq!(b.last("job").await?, standing, "the last claim after a close");
    Ok(())
}

async fn a_claim_survives_a_restart(store: Shared) -> Verdict {
    let token = Node::lasting(&store, "a").await?.term_with(night(1)).await?;
    ensure!(store.reopen(), "expected true from `reopen` as before, got false");
    let b = Node::lasting(&store, "b").await?;
    let last = b.last("job").await?;
    ensure!(
        last == Some(Claim { planned: night(1), token, finished: false }),
        "expected the unfinished claim from before the restart, got {last:?}"
    );
    Ok(())
}

/// A term is revoked while it claims, and the next term claims the same time. Exactly one of them succeeds.
async fn of_two_owners_that_race_one_claims(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    for round in 1..=40 {
        let first = a.win("job").await?;

        let late = a.clone();
        let late = tokio::spawn(async move { late.claim(first, night(round)).await });

        let next = b.clone();
        let taker = store.handle();
        let next = tokio::spawn(async move {
            let forced = taker.force_release(&name("job"), first, LIMIT).await;
            ensure!(
                matches!(forced, Ok(Forced::Freed { .. })),
                "expected Freed from the forced release, got {forced:?}"
            );
            let second = next.win("job").await?;
            let claimed = next.claim(second, night(round)).await?;
            next.release("job", second).await?;
            Ok::<_, String>(claimed)
        });

        let late = late.await.map_err(|e| e.to_string())??;
        let next = next.await.map_err(|e| e.to_string())??;
        let granted = [late, next].iter().filter(|claimed| **claimed == Claimed::Granted).count();
        ensure!(
            granted == 1,
            "round {round}: expected exactly one Granted, got {late:?} in the first term and {next:?} in the next"
        );
    }
    Ok(())
}

async fn a_batch_has_the_claims_of_its_names(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;

    let mut expected = Claims::new();
    for (text, planned) in [("job", night(1)), ("Job", night(2)), ("job.t:", night(3)), ("jobs", night(4))] {
        let token = a.win(text).await?;
        a.claim_of(text, token, planned, Repeat::Never).await?;
        let finished = text == "job" && a.finish(token, planned).await?;
        a.release(text, token).await?;
        expected.insert(name(text), Claim { planned, token, finished });
    }
    expected.remove("jobs");

    let mut found = Claims::new();
    for batch in full_batches(&*a.store, &["job.t:", "jo", "Job", "job"]) {
        found.extend(a.store.claims_of(&batch, LIMIT).await.map_err(|e| format!("claims_of: {e}"))?);
    }
    ensure!(found == expected, "expected the claims {expected:?}, got {found:?}");
    Ok(())
}
