//! Reads of owners: C21.

use std::time::Duration;

use simba_backend::{Owners, Ownership};

use super::{Case, LEASE, LIMIT, Node, Shared, Store, case, full_batches, name};
use crate::{Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C21", a_batch_has_the_owners_of_its_held_leases, where reads_owners),
        case!("C21", an_owner_has_another_version_after_each_loss, where reads_owners),
        case!("C21", an_expired_session_owns_nothing, where reads_owners),
    ]
}

fn reads_owners(store: &dyn Store) -> bool {
    store.handle().profile().reads_owners_from.is_some()
}

async fn owners_of(store: &Shared, texts: &[&str]) -> Result<Owners, String> {
    let handle = store.handle();
    let mut owners = Owners::new();
    for batch in full_batches(&*handle, texts) {
        owners.extend(handle.owners_of(&batch, LIMIT).await.map_err(|e| format!("owners_of: {e}"))?);
    }
    Ok(owners)
}

async fn owner_of(store: &Shared, text: &str) -> Result<Ownership, String> {
    owners_of(store, &[text])
        .await?
        .remove(&name(text))
        .ok_or(format!("expected an owner of {text}, got none"))
}

async fn a_batch_has_the_owners_of_its_held_leases(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let closed = Node::lasting(&store, "closed").await?;
    a.release("Job", a.win("Job").await?).await?;
    a.release("released", a.win("released").await?).await?;
    a.win("unasked").await?;
    closed.win("closed").await?;
    closed.close().await?;

    let expected = [("Job", b.session, b.win("Job").await?), ("job", a.session, a.win("job").await?)];
    let owners = owners_of(&store, &["job", "released", "Job", "closed"]).await?;
    let found: Vec<_> =
        owners.iter().map(|(name, owner)| (name.as_str(), owner.session, owner.token)).collect();
    ensure!(found == expected, "expected {expected:?}, got {found:?}");

    let lifetimes = LEASE * 50..=LEASE * 101;
    ensure!(
        owners.values().all(|owner| lifetimes.contains(&owner.remaining)),
        "expected sessions that live for {lifetimes:?}, got {owners:?}"
    );
    Ok(())
}

/// A standby reads one name, and relies on the version for all others.
async fn an_owner_has_another_version_after_each_loss(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    a.win("read").await?;
    let released = a.win("released").await?;
    let forced = a.win("forced").await?;
    let mut versions = vec![owner_of(&store, "forced").await?.version];

    a.renew().await?;
    Node::lasting(&store, "b").await?.refused("released").await?;
    let same = owner_of(&store, "read").await?.version;
    ensure!(versions == [same], "expected {versions:?} while the session's leases stay, got {same:?}");

    a.release("released", released).await?;
    versions.push(owner_of(&store, "read").await?.version);
    store.handle().force_release(&name("forced"), forced, LIMIT).await.map_err(|e| format!("force: {e}"))?;
    versions.push(owner_of(&store, "read").await?.version);

    // It has as many leases as two steps before.
    a.win("another").await?;
    versions.push(owner_of(&store, "read").await?.version);

    ensure!(versions.is_sorted_by(|one, next| one < next), "expected rising versions, got {versions:?}");
    Ok(())
}

async fn an_expired_session_owns_nothing(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    a.win("job").await?;
    store.advance(LEASE / 2);

    // The case may have stalled until the session's end.
    let halfway = owners_of(&store, &["job"]).await?;
    let longest = LEASE / 2 + Duration::from_secs(2);
    ensure!(
        halfway.values().all(|owner| owner.remaining <= longest),
        "expected at most {longest:?} left after half of the lease, got {halfway:?}"
    );

    store.advance(LEASE);
    let owners = owners_of(&store, &["job"]).await?;
    ensure!(owners.is_empty(), "expected no owner after its session has expired, got {owners:?}");
    Ok(())
}
