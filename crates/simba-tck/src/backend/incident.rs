//! Forced releases, evictions and examinations (C13).

use simba_backend::{Examination, FencingToken, Forced, KeepAlive, Level, Outcome, SessionId};

use super::{Case, LEASE, LIMIT, Node, Shared, case, inspect, name};
use crate::{Verdict, ensure, ensure_eq};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C13", a_forced_release_frees_and_raises_the_token),
        case!("C13", a_forced_release_hits_no_other_term),
        case!("C13", an_owner_sees_a_forced_release),
        case!("C13", an_eviction_ends_one_session),
        case!("C13", an_evicted_session_stays_over),
        case!("C13", an_examination_names_no_failure_and_leaves_no_trace),
    ]
}

async fn force(store: &Shared, text: &str, token: FencingToken) -> Result<Forced, String> {
    let forced = store.handle().force_release(&name(text), token, LIMIT).await;
    forced.map_err(|e| format!("force_release: {e}"))
}

async fn evict(store: &Shared, session: SessionId) -> Result<bool, String> {
    store.handle().evict(session, LIMIT).await.map_err(|e| format!("evict: {e}"))
}

async fn a_forced_release_frees_and_raises_the_token(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let token = a.win("job").await?;
    a.win("other").await?;

    let Forced::Freed { token: raised } = force(&store, "job", token).await? else {
        return Err("expected Freed for a forced release with the current token, got another answer".into());
    };
    ensure!(raised > token, "expected a token above {token} after a forced release, got {raised}");

    let page = inspect(&store, "job", None, 1).await?;
    let shown = page.leases.first().ok_or("expected the lease, got an empty page")?;
    ensure!(
        shown.token == raised && shown.held.is_none(),
        "expected a free lease with token {raised}, got {shown:?}"
    );

    let next = b.win("job").await?;
    ensure!(next > raised, "expected the next term's token to be above {raised}, got {next}");

    // The session stays alive, and keeps its other leases.
    let (_, left) = a.owned().await?;
    ensure!(
        left.iter().map(|(name, _)| name.as_str()).eq(["other"]),
        "expected the former owner to keep only `other`, got {left:?}"
    );

    a.release("job", token).await?;
    let held = a.refused("job").await?;
    ensure!(
        held.token.is_none_or(|token| token == next),
        "expected the term {next:?} to survive a late release, got {held:?}"
    );
    Ok(())
}

// Guarantee: `simba force-release` revokes exactly the term whose token you name, and raises the token.
// `simba evict` terminates one session.
async fn a_forced_release_hits_no_other_term(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let first = a.win("job").await?;
    a.release("job", first).await?;
    ensure_eq!(force(&store, "job", first).await?, Forced::Free, "a forced release of a free lease");
    ensure_eq!(
        force(&store, "never", first).await?,
        Forced::Free,
        "a forced release of a lease that was never held"
    );

    let second = a.win("job").await?;
    let forced = force(&store, "job", first).await?;
    ensure!(
        forced == Forced::Other { token: second },
        "expected Other with token {second} for a forced release of {first}, got {forced:?}"
    );
    let (_, owned) = a.owned().await?;
    ensure!(
        owned == [("job".to_owned(), second.get())],
        "expected the owner to keep `job` with token {second}, got {owned:?}"
    );

    // A session that is over holds nothing, whether it was closed or has run out.
    a.close().await?;
    for token in [first, second] {
        let forced = force(&store, "job", token).await?;
        ensure!(
            forced == Forced::Free,
            "expected Free for token {token} of a closed session, got {forced:?}"
        );
    }

    let b = Node::open(&store, "b").await?;
    let third = b.win("job").await?;
    store.advance(LEASE * 2);
    if b.store.profile().expiry == simba_backend::Expiry::Observed {
        // Nobody has observed the expiry, so the next owner would have to wait.
        let forced = [force(&store, "job", second).await?, force(&store, "job", third).await?];
        ensure!(
            matches!(forced, [Forced::Other { .. }, Forced::Freed { .. }]),
            "expected Other and then Freed for an expiring lease, got {forced:?}"
        );
    }

    for token in [second, third] {
        let forced = force(&store, "job", token).await?;
        ensure!(
            forced == Forced::Free,
            "expected Free for token {token} of an expired session, got {forced:?}"
        );
    }
    Ok(())
}

async fn an_owner_sees_a_forced_release(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let token = a.win("job").await?;
    let (version, _) = a.owned().await?;
    force(&store, "job", token).await?;
    let kept = a.keep_alive(Some(version)).await?;
    let KeepAlive::Alive { owned: simba_backend::Owned::Listed { leases, .. }, .. } = &kept else {
        return Err(format!(
            "expected a list, because the leases have changed since {version:?}, got {kept:?}"
        ));
    };
    ensure!(leases.is_empty(), "expected no leases, got {leases:?}");
    Ok(())
}

async fn an_eviction_ends_one_session(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let first = a.win("of-a").await?;
    b.win("of-b").await?;
    ensure!(evict(&store, a.session).await?, "expected true from the eviction of a live session, got false");
    ensure!(
        matches!(b.acquire("of-a").await?, Outcome::Won { token } if token > first),
        "expected the evicted session's lease to be won with a token above {first:?}, got another outcome"
    );
    b.renew().await?;
    let (_, left) = b.owned().await?;
    ensure!(left.len() == 2, "expected the other session to keep both leases, got {left:?}");
    Ok(())
}

async fn an_evicted_session_stays_over(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    evict(&store, a.session).await?;
    a.is_over("evicted").await?;
    ensure!(
        !evict(&store, a.session).await?,
        "expected false from the eviction of a session that is gone, got true"
    );
    a.is_over("evicted twice").await
}

async fn an_examination_names_no_failure_and_leaves_no_trace(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    a.win("job").await?;
    let before = a.owned().await?;
    let examination: Examination = store.handle().examine(LIMIT).await;
    ensure!(!examination.findings.is_empty(), "expected at least one finding, got none");
    let failures: Vec<_> = examination.findings.iter().filter(|f| f.level == Level::Fail).collect();
    ensure!(failures.is_empty(), "expected no failures for a working store, got {failures:?}");
    ensure!(examination.tokens.is_some(), "expected a statement of what the tokens survive, got None");
    let page = inspect(&store, "", None, 10).await?;
    ensure!(
        page.leases.len() == 1,
        "expected the one lease that existed before the examination, got {page:?}"
    );
    ensure_eq!(a.owned().await?, before, "the session's leases after an examination");
    Ok(())
}
