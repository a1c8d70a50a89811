//! What holds on every SQL server after a failover that has lost grants.

use std::{sync::Arc, thread};

use simba_backend::{Acquired, DynBackend, FencingToken, LeaseName, Outcome};
use simba_tck::{
    Shortcuts,
    rig::{Node, PLENTY, again, grant, wait},
};

const HUGE: u64 = 1_800_000_000_000_000;
const JUMP: u64 = 1_000_000;

/// Each is taken in another way: alone, from a session that is over, in a batch, or as a key.
const CALLS: [&[&str]; 8] = [
    &["released"],
    &["huge"],
    &["abandoned"],
    &["new"],
    &["pair.0", "pair.1"],
    &["new.0", "new.1"],
    &["~old=1"],
    &["~new=1", "~new=2"],
];

fn take(node: &Node, leases: &[&str]) -> Vec<u64> {
    let names: Vec<_> = leases.iter().map(|name| LeaseName::stored(name).expect("a name")).collect();
    let acquired = wait(node.store.try_acquire(node.session, &names, PLENTY));
    let Ok(Acquired::Judged { outcomes, .. }) = &acquired else { panic!("{acquired:?}") };

    let token = |outcome: &Outcome| match outcome {
        Outcome::Won { token } => token.get(),
        Outcome::Held(_) => panic!("{leases:?} is held"),
    };
    outcomes.iter().map(token).collect()
}

fn lock(node: &Node, leases: &[&str]) -> Vec<u64> {
    let tokens = take(node, leases);
    for (lease, token) in leases.iter().zip(&tokens) {
        node.release(lease, *token, PLENTY).expect("a release");
    }
    tokens
}

/// After `fall_behind` the replica misses all writes. `fail_over` promotes it, and returns a way to it.
pub(crate) fn tokens_jump_once<S: Fn() -> Arc<dyn DynBackend> + Sync>(
    primary: Arc<dyn DynBackend>,
    fall_behind: impl FnOnce(),
    fail_over: impl FnOnce() -> S,
) {
    let owner = Node::open(Arc::clone(&primary)).expect("a session");
    assert_eq!(owner.take("held", PLENTY), Ok(1));
    for (lease, above) in [("released", 3 * JUMP), ("huge", HUGE), ("exhausted", i64::MAX.unsigned_abs() - 1)]
    {
        let name = LeaseName::new(lease).expect("a name");
        wait(primary.raise_token(&name, FencingToken::new(above).expect("a token"), PLENTY))
            .expect("a raise");
    }
    lock(&owner, &["pair.0", "pair.1"]);
    lock(&owner, &["~old=1"]);

    let gone = Node::open(primary).expect("a session");
    take(&gone, &["abandoned"]);
    wait(gone.store.close(gone.session, PLENTY)).expect("an end");

    fall_behind();
    // A sequence writes 32 values ahead to the log.
    let lost: Vec<_> = (0..40).map(|_| CALLS.map(|leases| lock(&owner, leases))).collect();
    let promoted = fail_over();

    let first_tokens: Vec<u64> = thread::scope(|scope| {
        let promoted = &promoted;
        let first = |n| {
            scope.spawn(move || {
                lock(&again("a session", |_| Node::open(promoted())), &[&format!("first.{n}")])[0]
            })
        };
        let threads: Vec<_> = (0..10).map(first).collect();
        threads.into_iter().map(|thread| thread.join().expect("no panic")).collect()
    });
    assert_eq!(first_tokens, [4 * JUMP + 1; 10], "ten nodes jump once");

    let node = Node::open(promoted()).expect("a session");
    for (leases, lost) in CALLS.iter().zip(lost.last().expect("a round")) {
        let tokens = lock(&node, leases);
        let next = lock(&node, leases);

        for ((token, next), lost) in tokens.iter().zip(next).zip(lost) {
            assert!(*token > lost + JUMP / 2, "{leases:?}: {token} after {lost}");
            assert!(*token < 5 * JUMP || *lost > HUGE, "{leases:?}: {token} is too high");
            assert!((1..=2).contains(&(next - token)), "{leases:?}: {next} after {token}");
        }
    }

    let owner = Node { store: promoted(), session: owner.session };
    assert_eq!(owner.owned(PLENTY), Ok(Some(vec![grant("held", 1)])));
    assert_eq!(owner.take("held", PLENTY), Ok(1), "an owner keeps its token");
}
