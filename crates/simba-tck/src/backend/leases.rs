//! Leases and tokens: C3, C4, C6, C7, C9, C10, C12.

use std::time::Duration;

use simba_backend::{FencingToken, Outcome};

use super::{Case, LEASE, Node, Shared, case, name, owner, skip};
use crate::{Verdict, ensure, rig::now};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C4", one_owner_at_a_time),
        case!("C4", a_release_frees),
        case!("C4", a_release_with_another_token_frees_nothing),
        case!("C4", a_release_by_another_session_frees_nothing),
        case!("C4", a_late_release_frees_no_later_term),
        case!("C4", a_release_of_what_never_was_is_no_fault),
        case!("C7", acquiring_again_answers_the_same_token),
        case!("C7", releasing_again_is_harmless),
        case!("C6", tokens_rise_over_release_expiry_and_close),
        case!("C6", tokens_rise_by_one, if consecutive_tokens),
        case!("C6", tokens_are_constant_in_a_term),
        case!("C6", tokens_survive_a_restart, where super::reopens),
        case!("C9", names_are_compared_byte_for_byte),
        case!("C10", a_batch_is_judged_name_by_name),
        case!("C10", an_empty_batch_changes_nothing),
        case!("C12", a_refusal_tells_of_the_holder),
    ]
}

async fn one_owner_at_a_time(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    a.win("job").await?;
    b.refused("job").await?;
    b.win("other").await?;
    a.refused("other").await.map(drop)
}

async fn a_release_frees(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let first = a.win("job").await?;
    a.release("job", first).await?;
    let second = b.win("job").await?;
    ensure!(second > first, "expected a token above {first:?}, got {second:?}");
    Ok(())
}

async fn a_release_with_another_token_frees_nothing(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let token = a.win("job").await?;
    let next = token.next().ok_or("the tokens are used up")?;
    a.release("job", next).await?;
    b.refused("job").await?;
    let far = FencingToken::new(u64::MAX >> 1).ok_or("the largest token")?;
    a.release("job", far).await?;
    b.refused("job").await.map(drop)
}

async fn a_release_by_another_session_frees_nothing(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let token = a.win("job").await?;
    b.release("job", token).await?;
    b.refused("job").await?;
    // An ended session frees nothing either, although it once owned a term of this lease.
    let gone = Node::lasting(&store, "c").await?;
    let theirs = gone.win("third").await?;
    gone.close().await?;
    b.win("third").await?;
    gone.release("third", theirs).await?;
    let d = Node::lasting(&store, "d").await?;
    d.refused("third").await.map(drop)
}

/// The old owner's release arrives after the next owner has won.
async fn a_late_release_frees_no_later_term(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let c = Node::lasting(&store, "c").await?;
    let old = a.win("job").await?;
    store.advance(LEASE + Duration::from_millis(20));
    b.take_over(&store, "job").await?;
    a.release("job", old).await?;
    c.refused("job").await?;
    // The same within one session: an earlier term's release comes late.
    let first = b.win("again").await?;
    b.release("again", first).await?;
    b.win("again").await?;
    b.release("again", first).await?;
    c.refused("again").await.map(drop)
}

async fn a_release_of_what_never_was_is_no_fault(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let released = a.release("never", FencingToken::FIRST).await?;
    let step = released.step.ok_or("expected a live session, got a release without a step")?;
    ensure!(
        step.before == step.after,
        "expected no rise of the version when nothing is released, got {step:?}"
    );
    a.renew().await
}

async fn acquiring_again_answers_the_same_token(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let first = a.win("job").await?;
    let (version, _) = a.owned().await?;
    for _ in 0..3 {
        let again = a.win("job").await?;
        ensure!(again == first, "expected {first:?} from the owner's repeated acquire, got {again:?}");
    }
    let (after, list) = a.owned().await?;
    ensure!(after == version, "expected {version:?} after a repeated acquire, got {after:?}");
    ensure!(
        list == [("job".to_owned(), first.get())],
        "expected only `job` with {first:?} in the list, got {list:?}"
    );
    Ok(())
}

async fn releasing_again_is_harmless(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let token = a.win("job").await?;
    a.release("job", token).await?;
    b.win("job").await?;
    a.release("job", token).await?;
    a.refused("job").await.map(drop)
}

async fn tokens_rise_over_release_expiry_and_close(store: Shared) -> Verdict {
    let mut last = 0;
    for round in 0..9 {
        let node = Node::open_for(&store, "a", if round % 3 == 2 { LEASE } else { LEASE * 100 }).await?;
        let token = node.take_over(&store, "job").await?;
        ensure!(token.get() > last, "round {round}: expected a token above {last}, got {token:?}");
        last = token.get();
        match round % 3 {
            0 => drop(node.release("job", token).await?),
            1 => node.close().await?,
            _ => store.advance(LEASE + Duration::from_millis(20)),
        }
    }
    Ok(())
}

async fn tokens_rise_by_one(store: Shared) -> Verdict {
    for expected in 1..=9 {
        let node = Node::open(&store, "a").await?;
        let token = node.win("job").await?;
        ensure!(
            token.get() == expected,
            "expected token {expected} from a store with consecutive tokens, got {token:?}"
        );
        if expected % 2 == 0 {
            node.release("job", token).await?;
        } else {
            store.advance(LEASE + Duration::from_millis(20));
        }
    }
    Ok(())
}

async fn tokens_are_constant_in_a_term(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let token = a.win("job").await?;
    for _ in 0..5 {
        store.advance(LEASE / 10);
        let (_, list) = a.owned().await?;
        ensure!(
            list == [("job".to_owned(), token.get())],
            "expected only `job` with {token:?} after a renewal, got {list:?}"
        );
    }
    Ok(())
}

async fn tokens_survive_a_restart(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let token = a.win("job").await?;
    a.release("job", token).await?;
    ensure!(store.reopen(), "expected true from `reopen` as before, got false");
    let b = Node::lasting(&store, "b").await?;
    let next = match b.acquire("job").await? {
        Outcome::Won { token } => token,
        // The crash has undone the release, as it may, and its owner makes it again.
        Outcome::Held(_) => {
            a.release("job", token).await?;
            b.win("job").await?
        }
    };
    ensure!(next > token, "expected a token above {token:?} after a restart, got {next:?}");
    Ok(())
}

/// Two different names are never the same lease.
async fn names_are_compared_byte_for_byte(store: Shared) -> Verdict {
    let long = "x".repeat(128);
    let pairs = [
        ("Report", "report"),
        ("a", "a.b"),
        ("a", "a:token"),
        ("x", "x-1"),
        ("a.", "a"),
        ("..a", ".a"),
        ("0", "00"),
        ("a_b", "aXb"),
        (&long, &long[..127]),
    ];

    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;

    for (one, other) in pairs {
        let mine = a.win(one).await?;
        let theirs =
            b.win(other).await.map_err(|error| format!("{one} and {other} are one lease: {error}"))?;
        a.refused(other).await?;
        b.refused(one).await?;

        a.release(one, mine).await?;
        b.refused(one).await.err().ok_or(format!("expected {one} to be free after its release, got Held"))?;
        b.release(one, b.win(one).await?).await?;
        b.release(other, theirs).await?;
    }
    Ok(())
}

async fn a_batch_is_judged_name_by_name(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let names: Vec<_> = (0..1_000).map(|n| name(&format!("job-{n:04}"))).collect();
    let theirs: Vec<_> = names.iter().step_by(2).cloned().collect();
    b.acquire_all(&theirs).await?;
    let (step, outcomes) = a.judged(&names).await?;
    for (n, outcome) in outcomes.iter().enumerate() {
        let won = matches!(outcome, Outcome::Won { .. });
        ensure!(won == (n % 2 == 1), "expected only the odd names to be won, got {outcome:?} for job-{n:04}");
    }
    ensure!(
        step.after.0 - step.before.0 == 500,
        "expected the version to rise by the 500 leases won, got {step:?}"
    );
    Ok(())
}

async fn an_empty_batch_changes_nothing(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let (step, _) = a.judged(&[]).await?;
    ensure!(step.before == step.after, "expected no rise of the version, got {step:?}");
    Ok(())
}

async fn a_refusal_tells_of_the_holder(store: Shared) -> Verdict {
    let opened = now();
    let a = Node::open(&store, "holder-7").await?;
    let token = a.win("job").await?;
    let skipped = skip(&store, LEASE / 5);
    let b = Node::lasting(&store, "b").await?;
    let held = b.refused("job").await?;
    let passed = opened.elapsed() + skipped;
    ensure!(
        held.holder.as_deref() == Some(&owner("holder-7")),
        "expected the holder `holder-7`, got {:?}",
        held.holder
    );
    ensure!(held.token == Some(token), "expected the holder's token {token:?}, got {:?}", held.token);
    let left = held.remaining.ok_or("expected the remaining time in the refusal, got None")?;
    ensure!(
        left <= LEASE * 4 / 5 + Duration::from_millis(1),
        "expected at most four fifths of {LEASE:?} to remain, got {left:?}"
    );
    ensure!(
        left + passed >= LEASE * 3 / 4,
        "expected about four fifths of {LEASE:?} to remain, less {passed:?}, got {left:?}"
    );
    // The lease is free just after the reported time.
    store.advance(left + Duration::from_millis(20));
    let c = Node::lasting(&store, "c").await?;
    c.win("job").await.map(drop)
}
