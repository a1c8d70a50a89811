//! Cancelled calls, and calls without time: C11.

use std::{future::poll_fn, task::Poll, time::Duration};

use simba_backend::{BoxFuture, Effect, Grant, Outcome};

use super::{Case, LEASE, LIMIT, Node, Shared, case, name};
use crate::{Shortcuts, Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C11", a_call_may_be_dropped_at_any_poll),
        case!("C11", a_call_without_time_left_ends_at_once),
        case!("C11", a_held_up_call_ends_at_its_limit, where |store| store.hold().is_some()),
    ]
}

/// Polls a call this often, and then drops it.
async fn poll_and_drop<T>(mut call: BoxFuture<'_, T>, mut polls: u32) {
    poll_fn(|context| {
        if polls == 0 || call.as_mut().poll(context).is_ready() {
            return Poll::Ready(());
        }
        polls -= 1;
        // Poll again at once, without waiting for I/O, so that the call is dropped at an arbitrary point.
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// The session lives, and owns as many leases as its version has counted: nothing is half done.
async fn is_clean(node: &Node, after: &str) -> Verdict {
    let (version, list) = node.owned().await.map_err(|e| format!("after {after}: {e}"))?;
    ensure!(
        version.0 == list.len() as u64,
        "after {after}: expected a version equal to the {} leases won, got {version:?}",
        list.len()
    );
    Ok(())
}

// Guarantee: ZooKeeper: the owner finds out what became of a lost acquire or release.
async fn a_call_may_be_dropped_at_any_poll(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    for polls in [0, 1, 2, 3, 5, 10, 30, 100, 1_000, 3_000] {
        let names: Vec<_> = (0..20).map(|n| name(&format!("p{polls}-{n}"))).collect();
        poll_and_drop(a.store.try_acquire(a.session, &names, LIMIT), polls).await;
        is_clean(&a, &format!("an acquire dropped at poll {polls}")).await?;

        poll_and_drop(a.store.keep_alive(a.session, None, LIMIT), polls).await;
        is_clean(&a, &format!("a keep-alive dropped at poll {polls}")).await?;

        a.win_all(&names).await.map_err(|e| format!("after an acquire dropped at poll {polls}: {e}"))?;
    }

    let b = Node::lasting(&store, "b").await?;
    for polls in [0, 1, 2, 5, 100, 1_000] {
        let job = format!("job-{polls}");
        let token = b.win(&job).await?;
        let grants = [Grant { name: name(&job), token }];
        poll_and_drop(b.store.free(b.session, &grants, LIMIT), polls).await;

        // The dropped release may or may not have had an effect. Repeating it frees the lease either way.
        let after = format!("after a release dropped at poll {polls}");
        b.release_all(&grants).await.map_err(|e| format!("{after}: {e}"))?;
        let next = b.win(&job).await.map_err(|e| format!("{after}: {e}"))?;
        ensure!(next > token, "{after}: expected a token above {token:?}, got {next:?}");

        let c = b.again(LEASE * 100).await?;
        poll_and_drop(c.store.close(c.session, LIMIT), polls).await;
        c.close().await.map_err(|e| format!("after a close dropped at poll {polls}: {e}"))?;
        c.is_over("it was closed").await?;
    }
    Ok(())
}

/// A call that is still pending this long after its limit has ignored the limit.
const DELAY: Duration = Duration::from_secs(5);

async fn a_call_without_time_left_ends_at_once(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let names = [name("job")];
    for limit in [Duration::ZERO, Duration::from_nanos(1)] {
        let calls = tokio::time::timeout(DELAY, async {
            // This case does not check whether the calls have an effect.
            drop(a.store.try_acquire(a.session, &names, limit).await);
            drop(a.store.keep_alive(a.session, None, limit).await);
        });
        ensure!(
            calls.await.is_ok(),
            "expected calls with a timeout of {limit:?} to return, got no result within {DELAY:?}"
        );
        is_clean(&a, "calls without time left").await?;
    }
    a.win("job").await.map(drop)
}

async fn a_held_up_call_ends_at_its_limit(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    a.win("first").await?;

    let Some(held) = store.hold() else {
        return Err("expected `hold` to stall the store as it did before, got None".into());
    };
    let limit = Duration::from_millis(200);
    let names = [name("second")];
    let late = |_| format!("a call with a limit of {limit:?} is not over {DELAY:?} later");

    let acquired = tokio::time::timeout(limit + DELAY, a.store.try_acquire(a.session, &names, limit));
    let Err(failure) = acquired.await.map_err(late)? else {
        return Err("expected a failure from a stalled store, got an answer".into());
    };

    let renewed = tokio::time::timeout(limit + DELAY, a.store.keep_alive(a.session, None, limit));
    ensure!(
        renewed.await.map_err(late)?.is_err(),
        "expected a keep-alive to fail on a stalled store, got an answer"
    );

    drop(held);
    is_clean(&a, "calls that were held up").await?;
    let (_, list) = a.owned().await?;
    ensure!(
        failure.effect == Effect::Unknown || list.len() == 1,
        "expected no change after a failure without effect, got the leases {list:?}"
    );

    let (_, outcomes) = a.judged(&names).await?;
    ensure!(
        matches!(outcomes[0], Outcome::Won { .. }),
        "expected Won once the store has resumed, got {outcomes:?}"
    );
    Ok(())
}
