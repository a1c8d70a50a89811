//! Cases that need an exact instant of the store's clock, or a clock that goes back: C1, C2, C3, C5, C6, C7.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Acquired, Expiry, Grant, KeepAlive, Outcome, Owned, Released};

use super::{Case, LEASE, LIMIT, Node, Shared, case, inspect, name, owner};
use crate::{Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C1", a_session_lives_for_all_of_what_remains, where |store| store.exact()),
        case!("C2", a_session_that_had_released_stays_dead),
        case!("C2", no_judgement_is_taken_back_by_the_clock, where super::steps_back),
        case!("C2", a_renewal_and_a_takeover_across_the_instant_of_expiry, where |store| store.exact()),
        case!("C3", nothing_is_written_for_the_dead),
        case!("C5", a_late_close_frees_nothing_of_the_next_owner),
        case!("C6", a_held_lease_keeps_its_token_over_a_restart, where super::reopens),
        case!("C7", acquiring_again_renews_nothing, where |store| store.exact()),
    ]
}

const MOMENT: Duration = Duration::from_millis(1);
const OVER: Duration = LEASE.saturating_add(Duration::from_millis(20));

async fn a_session_lives_for_all_of_what_remains(store: Shared) -> Verdict {
    let handle = store.handle();
    let opened = handle.open(LEASE, &owner("a"), LIMIT).await.map_err(|e| e.to_string())?;
    let a = Node { store: handle, session: opened.session };
    store.advance(opened.remaining.saturating_sub(MOMENT));
    let KeepAlive::Alive { remaining, .. } = a.keep_alive(None).await? else {
        return Err(format!(
            "expected the session to last {:?}, got an expiry {MOMENT:?} earlier",
            opened.remaining
        ));
    };
    store.advance(remaining.saturating_sub(MOMENT));
    a.renew().await.map_err(|e| format!("renewed for {remaining:?}; {MOMENT:?} before that: {e}"))
}

/// The session holds nothing when it expires, so no takeover marks it as expired.
async fn a_session_that_had_released_stays_dead(store: Shared) -> Verdict {
    // A store may have a separate code path for a single lease.
    for names in [&["job"][..], &["one", "two", "three"]] {
        let names: Vec<_> = names.iter().copied().map(name).collect();
        let a = Node::open(&store, "a").await?;
        let tokens = a.win_all(&names).await?;
        let grants = names.iter().zip(tokens).map(|(name, token)| Grant { name: name.clone(), token });
        a.release_all(&grants.collect::<Vec<_>>()).await?;

        store.advance(OVER);
        let got = a.acquire_all(&names).await?;
        ensure!(
            got == Acquired::Expired,
            "expected Expired for an expired session's acquire of {names:?}, got {got:?}"
        );
        a.is_over("it held nothing any more when it ran out").await?;

        let b = Node::lasting(&store, "b").await?;
        b.win_all(&names).await?;
        a.is_over("what it once held is another's").await?;
    }
    Ok(())
}

async fn no_judgement_is_taken_back_by_the_clock(store: Shared) -> Verdict {
    for judge in ["keep-alive", "acquire", "release"] {
        let a = Node::open(&store, "a").await?;
        let job = format!("job-{judge}");
        let token = a.win(&job).await?;

        store.advance(OVER);
        match judge {
            "keep-alive" => drop(a.keep_alive(None).await?),
            "acquire" => drop(a.acquire_all(&[]).await?),
            _ => drop(a.release(&job, token).await?),
        }

        ensure!(store.step_back(LEASE), "expected true from `step_back` as before, got false");
        a.is_over(&format!("its own {judge} found it dead, then the clock was set back")).await?;
        let b = Node::lasting(&store, "b").await?;
        b.win(&job).await?;
    }

    // A step back does not extend a session either: the lease duration counts from the renewal.
    let a = Node::open(&store, "a").await?;
    ensure!(store.step_back(LEASE / 2), "expected true from `step_back` as before, got false");
    a.renew().await?;
    store.advance(OVER);
    a.is_over("its lease time has passed since its last renewal").await
}

/// How often the takeover is tried within a round.
const TRIES: u32 = 100;

/// The clock passes the instant of expiry while a keep-alive and a takeover are under way. Either may be
/// first, and then the other one fails.
async fn a_renewal_and_a_takeover_across_the_instant_of_expiry(store: Shared) -> Verdict {
    let keeper = Node::open(&store, "keeper").await?;
    let taker = Node::open(&store, "taker").await?;
    for round in 0..100 {
        let job = format!("job-{round}");
        let a = keeper.again(LEASE).await?;
        let b = taker.again(LEASE * 3).await?;
        let token = a.win(&job).await?;
        if b.store.profile().expiry == Expiry::Observed {
            // The rival counts from here.
            b.refused(&job).await?;
        }

        store.advance(LEASE.saturating_sub(MOMENT));
        let (kept, won) = race(&store, &a, &b, &job).await?;
        let at = format!("round {round}: a keep-alive is answered {kept:?}, a takeover {won:?}");

        match (&kept, won) {
            (KeepAlive::Alive { .. }, Some(_)) => {
                return Err(format!("{at}; expected one of them to fail, got two successes"));
            }
            (KeepAlive::Alive { owned, .. }, None) => {
                let all = Owned::Listed {
                    version: simba_backend::Version(1),
                    leases: vec![Grant { name: name(&job), token }],
                };
                ensure!(*owned == all, "{at}; expected the live session to own {all:?}, got {owned:?}");
                b.refused(&job).await.map_err(|e| format!("{e} in {at}"))?;
            }
            (KeepAlive::Expired, won) => {
                a.is_over(&at).await?;
                let next = match won {
                    Some(next) => next,
                    None => b.take_over(&store, &job).await.map_err(|e| format!("{e} in {at}"))?,
                };
                ensure!(next > token, "{at}; expected a token above {token:?}, got {next:?}");
            }
        }

        a.close().await?;
        b.close().await?;
    }
    Ok(())
}

type Raced = (KeepAlive, Option<simba_backend::FencingToken>);

async fn race(store: &Shared, a: &Node, b: &Node, job: &str) -> Result<Raced, String> {
    let go = Arc::new(AtomicBool::new(false));

    let keeping = a.clone();
    let gate = Arc::clone(&go);
    let kept = tokio::spawn(async move {
        while !gate.load(Ordering::SeqCst) {
            tokio::task::yield_now().await;
        }
        keeping.keep_alive(None).await
    });

    let taking = b.clone();
    let gate = Arc::clone(&go);
    let job = job.to_owned();
    let won = tokio::spawn(async move {
        while !gate.load(Ordering::SeqCst) {
            tokio::task::yield_now().await;
        }
        // With observed expiry each try is several requests.
        let is_observed = taking.store.profile().expiry == Expiry::Observed;
        for _ in 0..if is_observed { TRIES / 20 } else { TRIES } {
            if let Outcome::Won { token } = taking.acquire(&job).await? {
                return Ok::<_, String>(Some(token));
            }
            tokio::task::yield_now().await;
        }
        Ok(None)
    });

    let clock = Arc::clone(store);
    let gate = Arc::clone(&go);
    let moved = tokio::task::spawn_blocking(move || {
        gate.store(true, Ordering::SeqCst);
        std::thread::yield_now();
        clock.advance(MOMENT * 2);
    });

    moved.await.map_err(|e| e.to_string())?;
    let kept = kept.await.map_err(|e| e.to_string())??;
    Ok((kept, won.await.map_err(|e| e.to_string())??))
}

async fn nothing_is_written_for_the_dead(store: Shared) -> Verdict {
    let gone = Node::open(&store, "gone").await?;
    let token = gone.win("job").await?;
    gone.release("job", token).await?;
    store.advance(OVER);
    let got = gone.acquire_all(&[name("job"), name("fresh")]).await?;
    ensure!(got == Acquired::Expired, "expected Expired for the acquire, got {got:?}");
    let page = inspect(&store, "", None, 10).await?;
    let records: Vec<_> = page.leases.iter().map(|l| (l.name.as_str(), l.token, l.held.is_some())).collect();
    ensure!(
        records == [("job", token, false)],
        "expected no change from an acquire that returned Expired, got {records:?}"
    );
    let released = gone.release("job", token).await?;
    ensure!(released == Released { step: None }, "expected a release without a step, got {released:?}");
    gone.close().await
}

async fn a_late_close_frees_nothing_of_the_next_owner(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let c = Node::lasting(&store, "c").await?;
    a.win("job").await?;
    store.advance(OVER);
    b.take_over(&store, "job").await?;
    a.close().await?;
    c.refused("job").await?;
    b.renew().await
}

async fn a_held_lease_keeps_its_token_over_a_restart(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let token = a.win("job").await?;
    drop(a);
    ensure!(store.reopen(), "expected true from `reopen` as before, got false");
    // The session may have survived the restart.
    store.advance(OVER);
    let next = Node::lasting(&store, "b").await?.take_over(&store, "job").await?;
    ensure!(next > token, "expected a token above {token:?}, which was held during a restart, got {next:?}");
    Ok(())
}

async fn acquiring_again_renews_nothing(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    a.win("job").await?;
    store.advance(LEASE / 2);
    a.win("job").await?;
    let page = inspect(&store, "job", None, 1).await?;
    let held = page
        .leases
        .first()
        .and_then(|lease| lease.held.as_ref())
        .ok_or("expected a held lease, got no holder")?;
    ensure!(held.held_for >= LEASE / 2, "expected a repeated acquire to continue the term, got {held:?}");
    store.advance(LEASE / 2);
    a.is_over("only keep-alives renew, and an acquire is none").await
}
