//! Versions of a session's leases: C8.

use simba_backend::{Acquired, FencingToken, KeepAlive, Owned, Version};

use super::{Case, LEASE, Node, Shared, case, name};
use crate::{Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C8", a_session_begins_at_version_zero),
        case!("C8", each_lease_is_one_step),
        case!("C8", the_present_version_is_answered_without_a_list),
        case!("C8", another_version_is_answered_with_the_list),
        case!("C8", the_list_is_complete),
        case!("C8", a_change_by_hand_raises_the_version, if sees_foreign_changes),
    ]
}

async fn a_session_begins_at_version_zero(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    ensure!(unchanged(&a, 0).await?, "expected Unchanged for version 0 of a new session, got a list");
    let (version, list) = a.owned().await?;
    ensure!(
        version == Version(0) && list.is_empty(),
        "expected version 0 and no leases, got {version:?} and {list:?}"
    );
    Ok(())
}

async fn unchanged(node: &Node, known: u64) -> Result<bool, String> {
    match node.keep_alive(Some(Version(known))).await? {
        KeepAlive::Alive { owned, .. } => Ok(owned == Owned::Unchanged),
        KeepAlive::Expired => Err("expected a live session, got Expired".into()),
    }
}

async fn each_lease_is_one_step(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let Acquired::Judged { step, .. } = a.acquire_all(&["x", "y", "z"].map(name)).await? else {
        return Err("expected a live session, got Expired".into());
    };
    ensure!(
        (step.before, step.after) == (Version(0), Version(3)),
        "expected a step from 0 to 3 for three wins, got {step:?}"
    );
    let token = a.win("x").await?;
    let step =
        a.release("x", token).await?.step.ok_or("expected a live session, got a release without a step")?;
    ensure!(
        (step.before, step.after) == (Version(3), Version(4)),
        "expected a step from 3 to 4 for one release, got {step:?}"
    );
    let step =
        a.release("x", token).await?.step.ok_or("expected a live session, got a release without a step")?;
    ensure!(
        (step.before, step.after) == (Version(4), Version(4)),
        "expected the version to stay 4 when nothing is released, got {step:?}"
    );
    Ok(())
}

async fn the_present_version_is_answered_without_a_list(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    a.win("x").await?;
    for _ in 0..3 {
        store.advance(LEASE / 10);
        ensure!(unchanged(&a, 1).await?, "expected Unchanged for the current version, got a list");
    }
    // Calls of other sessions do not change this session's version.
    let b = Node::lasting(&store, "b").await?;
    let token = b.win("y").await?;
    b.release("y", token).await?;
    ensure!(
        unchanged(&a, 1).await?,
        "expected Unchanged after changes to another session's leases, got a list"
    );
    Ok(())
}

async fn another_version_is_answered_with_the_list(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    a.win("x").await?;
    for known in [0, 2, u64::MAX] {
        ensure!(
            !unchanged(&a, known).await?,
            "expected a list for version {known}, which is not the current one, got Unchanged"
        );
    }
    Ok(())
}

async fn the_list_is_complete(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let names: Vec<_> = (0..300).map(|n| name(&format!("job-{n:03}"))).collect();
    a.acquire_all(&names).await?;
    b.win("theirs").await?;
    let token = a.win("job-007").await?;
    a.release("job-007", token).await?;
    let (version, list) = a.owned().await?;
    ensure!(version == Version(301), "expected version 301 after 300 wins and a release, got {version:?}");
    ensure!(
        list.len() == 299 && list.iter().all(|(name, _)| name.starts_with("job-") && name != "job-007"),
        "expected the 299 leases other than job-007, got {} leases that differ from them",
        list.len()
    );
    Ok(())
}

async fn a_change_by_hand_raises_the_version(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let freed = a.win("x").await?;
    let kept = a.win("y").await?;
    ensure!(
        store.tamper_free(&name("x")),
        "expected true from `tamper_free` on a store that claims to see manual changes, got false"
    );
    ensure!(!unchanged(&a, 2).await?, "expected a list after a lease was freed manually, got Unchanged");
    let (_, list) = a.owned().await?;
    let has = |name: &str, token: FencingToken| list.contains(&(name.to_owned(), token.get()));
    // A store may list it as a later term, for its owner to give back.
    ensure!(has("y", kept) && !has("x", freed), "expected `y` and not `x` in the list, got {list:?}");
    Ok(())
}
