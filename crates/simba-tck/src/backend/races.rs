//! Races: C2, C4, C10.

use std::time::Duration;

use simba_backend::{Expiry, KeepAlive, Outcome};

use super::{Case, Node, Shared, case, name};
use crate::{Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C4", of_eight_that_race_one_wins),
        case!("C10", batches_in_opposite_orders_do_not_block_each_other),
        case!("C2", a_renewal_and_a_takeover_at_the_same_instant_have_one_outcome),
    ]
}

// Guarantee: A lease has one owner at a time on the store.
/// In each of many rounds exactly one session wins, with a new token.
async fn of_eight_that_race_one_wins(store: Shared) -> Verdict {
    let mut nodes = Vec::new();
    for n in 0..8 {
        nodes.push(Node::lasting(&store, &format!("n{n}")).await?);
    }

    let mut last = 0;
    for round in 0..50 {
        let tries: Vec<_> = nodes
            .iter()
            .map(|node| {
                let node = node.clone();
                tokio::spawn(async move { node.acquire("job").await.map(|outcome| (node, outcome)) })
            })
            .collect();

        let mut won = Vec::new();
        for attempt in tries {
            let (node, outcome) = attempt.await.map_err(|e| e.to_string())??;
            if let Outcome::Won { token } = outcome {
                won.push((node, token));
            }
        }

        ensure!(won.len() == 1, "round {round}: expected 1 winner of 8, got {}", won.len());
        let (winner, token) = &won[0];
        ensure!(token.get() > last, "round {round}: expected a token above {last}, got {token:?}");
        last = token.get();
        winner.release("job", *token).await?;
    }
    Ok(())
}

async fn batches_in_opposite_orders_do_not_block_each_other(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    for round in 0..20 {
        let names: Vec<_> = (0..50).map(|n| name(&format!("r{round}-{n}"))).collect();
        let reversed: Vec<_> = names.iter().rev().cloned().collect();
        let one = a.clone();
        let other = b.clone();
        let first = tokio::spawn(async move { one.judged(&names).await });
        let second = tokio::spawn(async move { other.judged(&reversed).await });
        let mut won = 0;
        for call in [first, second] {
            let (_, outcomes) = call.await.map_err(|e| e.to_string())??;
            won += outcomes.iter().filter(|outcome| matches!(outcome, Outcome::Won { .. })).count();
        }
        ensure!(won == 50, "round {round}: expected 50 wins for 50 names, got {won}");
    }
    Ok(())
}

/// Long enough to acquire a lease on a busy machine, and short enough for a store whose clock cannot be
/// moved.
const SHORT: Duration = Duration::from_secs(1);

/// A renewal that waits while the takeover is being decided must not revive the session. A takeover that is
/// concurrent with the renewal may find the lease held, but the next one may not.
async fn a_renewal_and_a_takeover_at_the_same_instant_have_one_outcome(store: Shared) -> Verdict {
    // Where the case has to wait for the instant, it waits for several at once, on a machine that may be
    // busy.
    let (at_once, lease) = if store.exact() { (1, SHORT) } else { (12, SHORT * 3) };
    for wave in 0..60 / at_once {
        let pairs = (0..at_once).map(|n| format!("job-{wave}-{n}"));
        let pairs = pairs.map(|job| tokio::spawn(owner_and_rival(Shared::clone(&store), job, lease)));
        let pairs: Vec<_> = pairs.collect();
        let mut races = Vec::new();
        for pair in pairs {
            races.push(pair.await.map_err(|e| e.to_string())??);
        }
        store.advance(lease + Duration::from_millis(wave % 2));
        let races: Vec<_> = races.into_iter().map(|(a, b, job)| tokio::spawn(race(a, b, job))).collect();
        for race in races {
            race.await.map_err(|e| e.to_string())??;
        }
    }
    Ok(())
}

async fn owner_and_rival(
    store: Shared,
    job: String,
    lease: Duration,
) -> Result<(Node, Node, String), String> {
    let b = Node::lasting(&store, "b").await?;
    let mut fault = String::new();

    // Under load the short session may expire before the race is set up. Then every third attempt doubles its
    // lease duration.
    for attempt in 0..if store.exact() { 1 } else { 10 } {
        // With observed expiry, the name of an earlier attempt stays held for each new node.
        let job: String = format!("{job}-{attempt}");
        let owner = async {
            let a = Node::open_for(&store, "a", lease * (1 << (attempt / 3))).await?;
            a.win(&job).await.map(|_| a)
        };

        match owner.await {
            // With observed expiry the rival counts from here.
            Ok(a) if b.store.profile().expiry == Expiry::Observed => {
                b.refused(&job).await?;
                return Ok((a, b, job));
            }
            Ok(a) => return Ok((a, b, job)),
            Err(last) => fault = last,
        }
    }

    Err(fault)
}

/// At the end of its session the owner renews it, and another node acquires its lease.
async fn race(a: Node, b: Node, job: String) -> Verdict {
    let (renewed, taken) = tokio::join!(a.keep_alive(None), b.acquire(&job));
    let renewed = matches!(renewed?, KeepAlive::Alive { .. });
    let mut taken = matches!(taken?, Outcome::Won { .. });
    if !renewed && !taken {
        taken = matches!(b.acquire(&job).await?, Outcome::Won { .. });
    }
    ensure!(!(renewed && taken), "{job}: expected either a renewal or a takeover, got both");
    ensure!(renewed || taken, "{job}: expected either a renewal or a takeover, got neither");
    if taken {
        ensure!(
            a.is_expired().await?,
            "{job}: expected Expired from the loser's next keep-alive, got a renewal"
        );
    }
    Ok(())
}
