//! Keyed locks: C18.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use simba_backend::{
    Acquired, FencingToken, Forced, Grant, Hint, HintSink, InspectQuery, LeaseName, LeaseRecord, Outcome,
};

use super::{Case, LEASE, LIMIT, Node, Shared, Store, case, eventually, name};
use crate::{Shortcuts, Verdict, ensure, ensure_eq};

pub(crate) fn cases() -> Vec<Case> {
    let queues = |store: &dyn Store| {
        let profile = store.handle().profile();
        profile.keyed_locks && profile.keeps_queues
    };
    vec![
        case!("C18", a_key_has_one_owner_and_rising_tokens, if keyed_locks),
        case!("C18", a_batch_mixes_keys_families_and_names, if keyed_locks),
        case!("C18", tokens_of_a_contended_key_rise, if keyed_locks),
        case!("C18", a_close_and_an_eviction_leave_no_key, if keyed_locks),
        case!("C18", an_expired_session_leaves_no_key, if keyed_locks),
        case!("C18", a_forced_release_frees_exactly_one_term_of_a_key, if keyed_locks),
        case!("C18", a_raise_covers_all_keys_of_a_family, if keyed_locks),
        case!("C18", only_a_keyed_prefix_lists_keys, if keyed_locks),
        case!("C18", a_waiter_for_a_key_is_notified, where queues),
    ]
}

const ADA: &str = "~account=ada@example.com";
const BOB: &str = "~account=bob%2F%00";
const FAMILY: &str = "~account";

async fn list(node: &Node, prefix: &str) -> Result<Vec<LeaseRecord>, String> {
    let mut all = Vec::<LeaseRecord>::new();
    let mut more = true;
    while more {
        let after = all.last().map(|record| record.name.clone());
        let query = InspectQuery { prefix: prefix.into(), after, limit: 50 };
        let page = node.store.inspect(&query, LIMIT).await.map_err(|e| format!("inspect: {e}"))?;
        more = page.more && !page.leases.is_empty();
        all.extend(page.leases);
    }
    Ok(all)
}

async fn names(node: &Node, prefix: &str) -> Result<Vec<String>, String> {
    Ok(list(node, prefix).await?.iter().map(|record| record.name.to_string()).collect())
}

async fn only_stay(node: &Node, expected: &[&str]) -> Verdict {
    let found = names(node, LeaseName::KEYED).await?;
    ensure!(found == expected, "expected the records {expected:?}, got {found:?}");
    Ok(())
}

async fn a_key_has_one_owner_and_rising_tokens(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let first = a.win(ADA).await?;
    ensure_eq!(a.win(ADA).await?, first, "the token of a repeated acquire");
    let held = b.refused(ADA).await?;
    ensure!(held.token == Some(first), "expected the owner's token {first:?} in the refusal, got {held:?}");
    ensure!(
        held.holder.is_some_and(|owner| owner.node.as_str() == "a"),
        "expected the owner `a` in the refusal, got another or none"
    );
    let other = b.win(BOB).await?;
    ensure!(other > first, "expected the family to grant a token above {first:?}, got {other:?}");
    b.release(BOB, other).await?;
    a.release(ADA, first).await?;
    only_stay(&a, &[FAMILY]).await?;
    let second = b.win(ADA).await?;
    ensure!(second > other, "expected the family to grant a token above {other:?}, got {second:?}");
    // Late releases, by the former owner and with the former token.
    a.release(ADA, first).await?;
    b.release(ADA, first).await?;
    a.refused(ADA).await?;
    Ok(())
}

async fn a_batch_mixes_keys_families_and_names(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let kinds = |n| [format!("~a={n}"), format!("job.{n}"), format!("~a-b={n}")];
    let mut batch: Vec<LeaseName> = (0..150).flat_map(kinds).map(|text| name(&text)).collect();
    batch.extend([name("~a="), name("~a=A"), name("~a=a"), name(&format!("~a={}", "x".repeat(125)))]);
    b.win_all(&batch[3..5]).await?;

    // One key is given twice.
    let (step, outcomes) = a.judged(&[&batch[..], &batch[..1]].concat()).await?;
    ensure_eq!(outcomes.first(), outcomes.last(), "the two outcomes for a repeated key");

    let mut grants = Vec::new();
    for (at, (name, outcome)) in batch.into_iter().zip(outcomes).enumerate() {
        match outcome {
            Outcome::Won { token } if !(3..5).contains(&at) => grants.push(Grant { name, token }),
            Outcome::Held(_) if (3..5).contains(&at) => {}
            other => return Err(format!("expected Won for {name}, got {other:?}")),
        }
    }

    let count = grants.len() as u64;
    ensure!(
        step.after.0 - step.before.0 == count,
        "expected the version to rise by the {count} leases won, got {step:?}"
    );
    let mut expected: Vec<_> =
        grants.iter().map(|grant| (grant.name.to_string(), grant.token.get())).collect();
    expected.sort();
    ensure_eq!(a.owned().await?, (step.after, expected), "the version and the list after the acquire");

    ensure_eq!(a.release_all(&grants).await?, count, "the rise of the version after a release");
    ensure_eq!(a.release_all(&grants).await?, 0, "the rise of the version after a repeated release");
    only_stay(&a, &["~a", "~a-b", "~a=1"]).await
}

/// Records are created and deleted while others ask for them.
async fn tokens_of_a_contended_key_rise(store: Shared) -> Verdict {
    let keys = [name(ADA), name(BOB)];
    let state = Arc::new(keys.clone().map(|_| (AtomicBool::new(false), AtomicU64::new(0))));

    let mut tasks = Vec::new();
    for n in 0..4 {
        let node = Node::lasting(&store, &format!("n{n}")).await?;
        let keys = keys.clone();
        let state = state.clone();
        tasks.push(tokio::spawn(async move {
            let mut wins = 0;
            while wins < 12 {
                let mut grants = Vec::new();
                for ((name, outcome), (busy, last)) in
                    keys.iter().zip(node.judged(&keys).await?.1).zip(&*state)
                {
                    let Outcome::Won { token } = outcome else { continue };
                    ensure!(!busy.swap(true, Ordering::SeqCst), "expected one owner of {name}, got two");
                    let before = last.swap(token.get(), Ordering::SeqCst);
                    ensure!(
                        token.get() > before,
                        "expected a token above {before} for {name}, got {token:?}"
                    );
                    tokio::task::yield_now().await;
                    busy.store(false, Ordering::SeqCst);
                    grants.push(Grant { name: name.clone(), token });
                }

                wins += node.release_all(&grants).await?;
                tokio::task::yield_now().await;
            }
            Ok(node)
        }));
    }

    let mut nodes = Vec::new();
    for task in tasks {
        nodes.push(task.await.map_err(|e| e.to_string())??);
    }
    only_stay(&nodes[0], &[FAMILY]).await
}

// Guarantee: A keyed lock leaves no record after a release or a crash.
async fn a_close_and_an_eviction_leave_no_key(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    a.win(ADA).await?;
    let last = b.win(BOB).await?;
    a.close().await?;
    only_stay(&b, &[FAMILY, BOB]).await?;
    store.handle().evict(b.session, LIMIT).await.map_err(|e| format!("evict: {e}"))?;
    only_stay(&b, &[FAMILY]).await?;
    let next = Node::lasting(&store, "c").await?.win(BOB).await?;
    ensure!(next > last, "expected a token above {last:?}, got {next:?}");
    Ok(())
}

async fn an_expired_session_leaves_no_key(store: Shared) -> Verdict {
    let crashed = Node::open(&store, "crashed").await?;
    let b = Node::lasting(&store, "b").await?;
    b.win("~other=1").await?;
    let tokens = crashed.win_all(&[name(ADA), name(BOB)]).await?;
    store.advance(LEASE + Duration::from_millis(20));
    let next = b.take_over(&store, ADA).await?;
    ensure!(next > tokens[0], "expected a token above {:?}, got {next:?}", tokens[0]);
    // Nobody asks for the other key again.
    let expected = [FAMILY, ADA, "~other", "~other=1"];
    for _ in 0..300 {
        b.renew().await?;
        if only_stay(&b, &expected).await.is_ok() {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    only_stay(&b, &expected).await
}

async fn a_forced_release_frees_exactly_one_term_of_a_key(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let operator = store.handle();
    let key = name(ADA);
    let force = async |token| operator.force_release(&key, token, LIMIT).await.map_err(|e| e.to_string());
    let first = a.win(ADA).await?;
    let (version, _) = a.owned().await?;
    let forced = force(first).await?;
    ensure!(matches!(forced, Forced::Freed { .. }), "expected Freed from the forced release, got {forced:?}");
    only_stay(&a, &[FAMILY]).await?;
    ensure_eq!(force(first).await?, Forced::Free, "a forced release of a free key");
    let second = b.win(ADA).await?;
    ensure!(second > first, "expected a token above {first:?}, got {second:?}");
    ensure_eq!(
        force(first).await?,
        Forced::Other { token: second },
        "a forced release of a key in a later term"
    );
    // The former owner does not know yet.
    a.release(ADA, first).await?;
    a.refused(ADA).await?;
    let (after, owned) = a.owned().await?;
    ensure!(
        after != version && owned.is_empty(),
        "expected a new version and no leases for the former owner, got {after:?} and {owned:?}"
    );
    Ok(())
}

// Guarantee: Nodes repair the counter of a family, also for keys that they have never seen.
async fn a_raise_covers_all_keys_of_a_family(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let low = a.win(ADA).await?;
    let floor = FencingToken::new(low.get() + 3_000_000_000).ok_or("the tokens are used up")?;

    for (family, key) in [(FAMILY, BOB), ("~new", "~new=1")] {
        // The second one is too low to change anything.
        for above in [floor, FencingToken::FIRST] {
            store
                .handle()
                .raise_token(&name(family), above, LIMIT)
                .await
                .map_err(|e| format!("raise: {e}"))?;
        }
        let token = a.win(key).await?;
        ensure!(
            token > floor,
            "expected a token above the floor {floor:?} of {family} for {key}, got {token:?}"
        );
        ensure!(
            a.owned().await?.1.contains(&(key.to_owned(), token.get())),
            "expected {key} with {token:?} in the list, got a list without it"
        );
        a.release(key, token).await?;
    }

    ensure_eq!(a.win(ADA).await?, low, "the token of a key that is held during a raise");
    a.release(ADA, low).await?;
    ensure!(
        a.win(ADA).await? > floor,
        "expected a token above {floor:?} for the key's next term, got one that is not"
    );
    Ok(())
}

async fn only_a_keyed_prefix_lists_keys(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let mut keys: Vec<String> = (0..120).map(|n| format!("~account={n}")).collect();
    keys.sort();
    let tokens = a.win_all(&keys.iter().map(|key| name(key)).collect::<Vec<_>>()).await?;
    a.win("account").await?;
    ensure_eq!(names(&a, "").await?, ["account"], "a list of all leases, which omits keyed locks");
    ensure_eq!(names(&a, "~account=").await?, keys, "the keys of all pages");
    let found = list(&a, &keys[0]).await?;
    let shown = found.first().and_then(|record| Some((record.token, record.held.as_ref()?.session)));
    ensure!(
        shown == Some((tokens[0], a.session)),
        "expected the first key with its token and session, got {found:?}"
    );
    Ok(())
}

async fn a_waiter_for_a_key_is_notified(store: Shared) -> Verdict {
    let owner = Node::lasting(&store, "owner").await?;
    let waiter = Node::lasting(&store, "waiter").await?;

    let flags = Arc::new([AtomicBool::new(false), AtomicBool::new(false)]);
    let [listens, is_notified] = &*flags;
    let hints = flags.clone();
    let turns = flags.clone();
    let sink = HintSink::new(move |hint| {
        hints[0].fetch_or(hint == Hint::Missed, Ordering::SeqCst);
    });
    let sink = sink.with_turns(move |turn| {
        turns[1].fetch_or(turn.name.as_str() == ADA && turn.after.is_zero(), Ordering::SeqCst);
    });

    let handover = async {
        ensure!(
            eventually(|| listens.load(Ordering::SeqCst)).await,
            "expected the watch to begin, got no hint that it listens"
        );
        let first = owner.win(ADA).await?;

        let keys = [name(ADA)];
        let asked = waiter.store.acquire_or_queue(waiter.session, &keys, &[], LIMIT).await;
        let is_refused = matches!(&asked, Ok(Acquired::Judged { outcomes, .. }) if matches!(outcomes[..], [Outcome::Held(_)]));
        ensure!(is_refused, "expected Held for a held key, got {asked:?}");

        owner.release(ADA, first).await?;
        ensure!(
            eventually(|| is_notified.load(Ordering::SeqCst)).await,
            "expected a notification for the waiter, got none"
        );

        let second = waiter.win(ADA).await?;
        ensure!(second > first, "expected a token above {first:?}, got {second:?}");
        waiter.release(ADA, second).await?;
        only_stay(&owner, &[FAMILY]).await
    };

    tokio::select! {
        verdict = handover => verdict,
        failure = waiter.store.watch(sink) => Err(format!("watch: {failure}")),
    }
}
