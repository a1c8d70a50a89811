//! A call for one lease is carried out by a function of its own. It must answer what the call for many does,
//! and leave the same behind.

use simba_backend::{Acquired, Grant, Outcome, VersionStep};
use simba_tck::{
    Shortcuts,
    rig::{Node, PLENTY, grant, name, wait},
};

/// What became of a lease, without the time that its holder has left.
fn outcome(mut outcome: Outcome) -> Outcome {
    if let Outcome::Held(held) = &mut outcome {
        held.remaining = held.remaining.map(|_| PLENTY);
    }
    outcome
}

fn steps(step: VersionStep) -> u64 {
    step.after.0 - step.before.0
}

/// Asks for some leases; what became of the first, and by how much the version rose. `None`: the session is
/// over.
fn acquire(node: &Node, names: &[&str]) -> Option<(Outcome, u64)> {
    let names: Vec<_> = names.iter().map(|text| name(text)).collect();
    match wait(node.store.try_acquire(node.session, &names, PLENTY)).expect("an answer") {
        Acquired::Judged { step, mut outcomes } => Some((outcome(outcomes.swap_remove(0)), steps(step))),
        Acquired::Expired => None,
    }
}

fn release(node: &Node, grants: &[Grant]) -> Option<u64> {
    wait(node.store.free(node.session, grants, PLENTY)).expect("an answer").step.map(steps)
}

/// `own` and `other` are alive, `dead` is closed here.
pub(crate) fn answer_the_same(own: &Node, other: &Node, dead: &Node) {
    // Each in two copies: one is asked for alone, one beside a lease that `own` has.
    assert_eq!(own.take("beside", PLENTY), Ok(1));
    for copy in ["one", "many"] {
        let name = |state: &str| format!("{state}-{copy}");
        assert_eq!(own.take(&name("own"), PLENTY), Ok(1));
        assert_eq!(own.take(&name("free"), PLENTY), Ok(1));
        own.release(&name("free"), 1, PLENTY).expect("a release");
        assert_eq!(other.take(&name("held"), PLENTY), Ok(1));
        assert_eq!(dead.take(&name("left"), PLENTY), Ok(1));
    }
    wait(dead.store.close(dead.session, PLENTY)).expect("an end");

    for (state, token) in [("new", 1), ("own", 1), ("free", 2), ("held", 1), ("left", 2)] {
        let [one, many] = ["one", "many"].map(|copy| format!("{state}-{copy}"));
        let alone = acquire(own, &[&one]);
        assert_eq!(alone, acquire(own, &[&many, "beside"]), "{state}");
        assert_eq!(acquire(dead, &[&one]), None, "{state}");
        // With another token, by another session, as it should be, and once more.
        for (who, token) in [(own, token + 1), (other, token + 1), (own, token), (own, token)] {
            let freed = release(who, &[grant(&one, token)]);
            assert_eq!(
                freed,
                release(who, &[grant(&many, token), grant("beside", 7)]),
                "{state}, token {token}"
            );
        }
        assert_eq!(release(dead, &[grant(&one, token)]), None, "{state}");
    }
    let left = own.owned(PLENTY).expect("an answer");
    assert_eq!(left, Some(vec![grant("beside", 1)]));
}
