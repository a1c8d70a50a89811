//! Sessions: C1, C2, C3, C5, C7, C11.

use std::{collections::BTreeSet, time::Duration};

use simba_backend::{Acquired, KeepAlive, Outcome, Released, SessionId};

use super::{Case, LEASE, LIMIT, Node, Shared, case, name, owner, skip};
use crate::{Shortcuts, Verdict, ensure, ensure_eq, rig::now};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C1", remaining_is_never_more_than_granted),
        case!("C1", a_session_lives_at_least_as_long_as_was_promised),
        case!("C1", a_session_ends_when_it_is_not_renewed),
        case!("C1", a_renewal_counts_from_the_renewal),
        case!("C2", an_expired_session_is_never_revived),
        case!("C2", an_expired_session_stays_dead_after_its_lease_was_taken_and_freed),
        case!("C2", a_clock_that_steps_back_revives_nothing, where super::steps_back),
        case!("C2", after_a_step_back_a_dead_owner_is_over_within_a_lease, where super::steps_back),
        case!("C3", an_unknown_session_gets_nothing),
        case!("C3", an_expired_session_gets_nothing),
        case!("C3", a_closed_session_gets_nothing),
        case!("C5", close_frees_everything_at_once),
        case!("C5", close_frees_nothing_of_others),
        case!("C7", closing_again_is_harmless),
        case!("C2", ids_are_never_used_again),
        case!("C11", a_dropped_call_leaves_the_next_one_clean),
        case!("C1", leases_of_all_lengths),
    ]
}

async fn remaining_is_never_more_than_granted(store: Shared) -> Verdict {
    let handle = store.handle();
    let lease = LEASE * 100;
    let opened = handle.open(lease, &owner("a"), LIMIT).await.map_err(|e| e.to_string())?;
    ensure!(opened.granted <= lease, "expected at most {lease:?} to be granted, got {:?}", opened.granted);
    ensure!(
        opened.remaining <= opened.granted,
        "expected at most the granted {:?} to remain, got {:?}",
        opened.granted,
        opened.remaining
    );
    let node = Node { store: handle, session: opened.session };
    store.advance(LEASE / 4);
    match node.keep_alive(None).await? {
        KeepAlive::Alive { remaining, .. } => {
            ensure!(
                remaining <= opened.granted,
                "expected a renewal to at most the granted {:?}, got {remaining:?}",
                opened.granted
            );
            ensure!(
                remaining > opened.granted / 2,
                "expected a renewal to more than half of the granted {:?}, got {remaining:?}",
                opened.granted
            );
            Ok(())
        }
        KeepAlive::Expired => Err("expected a new session to be alive, got Expired".into()),
    }
}

/// Renews a session after each pause. It may expire only if the machine stretches a pause to a whole lease
/// duration.
async fn survives(store: &Shared, pauses: u32, pause: Duration) -> Verdict {
    let b = Node::lasting(store, "b").await?;
    let mut renewed = now();
    let a = Node::open(store, "a").await?;
    a.win("job").await?;
    for _ in 0..pauses {
        let skipped = skip(store, pause);
        let taken = matches!(b.acquire("job").await?, Outcome::Won { .. });
        let sent = now();
        if taken || a.is_expired().await? {
            let passed = renewed.elapsed() + skipped;
            ensure!(
                passed >= LEASE,
                "expected the session to last {LEASE:?}, got an expiry within {passed:?}"
            );
            break;
        }
        renewed = sent;
    }
    Ok(())
}

async fn a_session_lives_at_least_as_long_as_was_promised(store: Shared) -> Verdict {
    survives(&store, 1, LEASE * 8 / 10).await
}

// Guarantee: A session that is closed, evicted or no longer renewed is removed on the servers too.
async fn a_session_ends_when_it_is_not_renewed(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let first = a.win("job").await?;
    store.advance(LEASE + Duration::from_millis(20));
    let second = b.take_over(&store, "job").await?;
    ensure!(second > first, "expected a token above {first:?}, got {second:?}");
    ensure!(a.is_expired().await?, "expected Expired from the former owner's keep-alive, got a renewal");
    Ok(())
}

async fn a_renewal_counts_from_the_renewal(store: Shared) -> Verdict {
    survives(&store, 3, LEASE * 7 / 10).await
}

async fn an_expired_session_is_never_revived(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    store.advance(LEASE + Duration::from_millis(20));
    for _ in 0..3 {
        ensure!(
            a.is_expired().await?,
            "expected Expired from the keep-alive of an expired session, got a renewal"
        );
    }
    ensure_eq!(a.acquire_all(&[name("job")]).await?, Acquired::Expired, "an acquire of an expired session");
    Ok(())
}

/// The old owner's renewal arrives late, after another session has taken and released the lease.
async fn an_expired_session_stays_dead_after_its_lease_was_taken_and_freed(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    a.win("job").await?;
    store.advance(LEASE + Duration::from_millis(20));
    let token = b.take_over(&store, "job").await?;
    b.release("job", token).await?;
    ensure!(a.is_expired().await?, "expected Expired from a late keep-alive, got a renewal");
    let next = b.win("job").await?;
    ensure!(next > token, "expected a token above {token:?}, got {next:?}");
    Ok(())
}

async fn a_clock_that_steps_back_revives_nothing(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    a.win("job").await?;
    store.advance(LEASE + Duration::from_millis(20));
    b.win("job").await?;
    ensure!(store.step_back(LEASE), "expected true from `step_back` as before, got false");
    ensure!(
        a.is_expired().await?,
        "expected an expired session to stay expired after the clock stepped back, got a renewal"
    );
    ensure_eq!(
        a.acquire_all(&[name("other")]).await?,
        Acquired::Expired,
        "an acquire of an expired session after the clock stepped back"
    );
    b.renew().await
}

// Guarantee: After the server's clock steps back, a dead owner's leases are free within one lease duration.
// No expired session comes back.
/// After the step, the dead owner's expiry is far in the future. The first acquire of its lease shortens that
/// to one lease duration.
async fn after_a_step_back_a_dead_owner_is_over_within_a_lease(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let token = a.win("job").await?;

    ensure!(store.step_back(LEASE * 50), "expected true from `step_back` as before, got false");
    b.renew().await?;
    let held = b.refused("job").await?;
    ensure!(
        held.remaining.is_none_or(|left| left <= LEASE + Duration::from_millis(1)),
        "expected at most one lease duration to remain after the clock stepped back, got {held:?}"
    );

    store.advance(LEASE / 2);
    b.refused("job").await?;

    store.advance(LEASE / 2 + Duration::from_millis(20));
    let next = b.win("job").await?;
    ensure!(next > token, "expected a token above {token}, got {next}");
    Ok(())
}

async fn gets_nothing(node: &Node, other: &Node) -> Verdict {
    ensure!(
        node.is_expired().await?,
        "expected Expired from the keep-alive of a session that is not alive, got a renewal"
    );
    ensure_eq!(
        node.acquire_all(&[name("x"), name("y")]).await?,
        Acquired::Expired,
        "an acquire of a session that is not alive"
    );
    ensure_eq!(
        node.release("x", simba_backend::FencingToken::FIRST).await?,
        Released { step: None },
        "a release of a session that is not alive"
    );
    // The acquire wrote nothing: the names are free, and consecutive tokens start at the first one.
    let token = other.win("x").await?;
    ensure!(
        !other.store.profile().consecutive_tokens || token.get() == 1,
        "expected token 1, because a refused acquire uses none, got {token:?}"
    );
    Ok(())
}

async fn an_unknown_session_gets_nothing(store: Shared) -> Verdict {
    let other = Node::lasting(&store, "b").await?;
    gets_nothing(&Node { store: store.handle(), session: SessionId::new(0x0123_4567_89ab) }, &other).await
}

async fn an_expired_session_gets_nothing(store: Shared) -> Verdict {
    let node = Node::open(&store, "a").await?;
    store.advance(LEASE + Duration::from_millis(20));
    let other = Node::lasting(&store, "b").await?;
    gets_nothing(&node, &other).await
}

async fn a_closed_session_gets_nothing(store: Shared) -> Verdict {
    let node = Node::lasting(&store, "a").await?;
    node.close().await?;
    let other = Node::lasting(&store, "b").await?;
    gets_nothing(&node, &other).await
}

async fn close_frees_everything_at_once(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    for n in 0..100 {
        a.win(&format!("job-{n}")).await?;
    }
    a.close().await?;
    for n in 0..100 {
        let token = b.win(&format!("job-{n}")).await?;
        ensure!(token.get() > 1, "expected a token above 1 for job-{n}, got {token:?}");
    }
    Ok(())
}

async fn close_frees_nothing_of_others(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let c = Node::lasting(&store, "c").await?;
    a.win("mine").await?;
    b.win("theirs").await?;
    a.close().await?;
    c.refused("theirs").await?;
    b.renew().await
}

async fn closing_again_is_harmless(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    a.win("job").await?;
    a.close().await?;
    b.win("job").await?;
    a.close().await?;
    a.close().await?;
    let c = Node::lasting(&store, "c").await?;
    c.refused("job").await.map(drop)
}

// Guarantee: A session id is used once.
async fn ids_are_never_used_again(store: Shared) -> Verdict {
    let mut seen = BTreeSet::new();
    for n in 0..50 {
        let node = Node::lasting(&store, "a").await?;
        ensure!(seen.insert(node.session), "expected a new session ID, got {:?} again", node.session);
        if n % 2 == 0 {
            node.close().await?;
        }
    }
    Ok(())
}

/// C11: every call is dropped after its first poll, again and again; the next one finds a clean connection.
async fn a_dropped_call_leaves_the_next_one_clean(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let names = [name("job")];
    for _ in 0..50 {
        let mut call = a.store.try_acquire(a.session, &names, LIMIT);
        std::future::poll_fn(|cx| std::task::Poll::Ready(call.as_mut().poll(cx).is_ready())).await;
        drop(call);
        let mut call = a.store.keep_alive(a.session, None, LIMIT);
        std::future::poll_fn(|cx| std::task::Poll::Ready(call.as_mut().poll(cx).is_ready())).await;
        drop(call);
        a.renew().await?;
    }
    let token = a.win("job").await?;
    a.release("job", token).await?;
    let b = Node::lasting(&store, "b").await?;
    b.win("job").await.map(drop)
}

async fn leases_of_all_lengths(store: Shared) -> Verdict {
    for lease in [1, 10, 1_000, 60_000, 86_400_000, 31_536_000_000].map(Duration::from_millis) {
        let node = store.handle();
        let owner = owner("a");
        // A store may limit its login by the lease duration, and a short one by less than a loaded server
        // needs.
        let mut opened = node.open(lease, &owner, LIMIT).await;
        for _ in 0..20 {
            let Err(_) = opened else { break };
            opened = node.open(lease, &owner, LIMIT).await;
        }
        let opened = opened.map_err(|e| e.to_string())?;
        ensure!(
            opened.remaining <= lease && opened.granted <= lease,
            "expected a session of at most {lease:?}, got {opened:?}"
        );
    }
    Ok(())
}
