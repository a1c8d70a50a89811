//! The identity of a store (C16).

use simba_backend::{Identity, IdentityState, StoreId};

use super::{Case, LIMIT, Node, Shared, Store, case};
use crate::{Verdict, ensure, runtime};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C16", of_many_at_once_one_gives_the_identity, where has_identity),
        case!("C16", only_a_store_without_leases_is_new, where has_identity),
    ]
}

/// Whether the backend has identities at all.
fn has_identity(store: &dyn Store) -> bool {
    let asked = runtime().map(|runtime| runtime.block_on(store.handle().identify(None, LIMIT)));
    asked.is_ok_and(|identity| identity.is_ok_and(|identity| !identity.place.is_empty()))
}

async fn identify(store: &Shared, new: Option<StoreId>) -> Result<Identity, String> {
    store.handle().identify(new, LIMIT).await.map_err(|error| format!("identify: {error}"))
}

async fn of_many_at_once_one_gives_the_identity(store: Shared) -> Verdict {
    let ids: Vec<_> = (1..=8).map(StoreId::new).collect();
    let asked: Vec<_> = ids
        .iter()
        .map(|id| {
            let store = store.clone();
            let new = Some(*id);
            tokio::spawn(async move { identify(&store, new).await })
        })
        .collect();

    let mut winners = Vec::new();
    let mut seen = Vec::new();
    for (id, asked) in ids.iter().zip(asked) {
        let found = asked.await.map_err(|error| error.to_string())??;
        match found.state {
            IdentityState::Born(own) if own == *id => winners.push(own),
            IdentityState::Known(other) if other != *id => {}
            state => {
                return Err(format!(
                    "expected a new store to take {id} or report another identity, got {state:?}"
                ));
            }
        }
        seen.extend(found.id());
    }

    let [winner] = winners[..] else {
        return Err(format!("expected exactly one caller to be told that the store is new, got {winners:?}"));
    };
    ensure!(seen.iter().all(|id| *id == winner), "expected all callers to read {winner:?}, got {seen:?}");

    // The winner repeats its call, as after a lost reply.
    let again = identify(&store, Some(winner)).await?.state;
    ensure!(
        again == IdentityState::Born(winner),
        "expected Born({winner:?}) when the call is repeated, got {again:?}"
    );
    Ok(())
}

async fn only_a_store_without_leases_is_new(store: Shared) -> Verdict {
    let node = Node::lasting(&store, "old").await?;
    let token = node.win("job").await?;
    node.release("job", token).await?;
    for _ in 0..2 {
        let state = identify(&store, None).await?.state;
        ensure!(
            state == IdentityState::Unnamed,
            "expected Unnamed for a store without an identity, got {state:?}"
        );
    }
    let first = StoreId::new(1 << 127);
    let second = StoreId::new(2);
    let state = identify(&store, Some(first)).await?.state;
    ensure!(
        state == IdentityState::Given(first),
        "expected Given({first:?}) for a store that has had leases, got {state:?}"
    );
    for new in [None, Some(second)] {
        let state = identify(&store, new).await?.state;
        ensure!(
            state == IdentityState::Known(first),
            "expected Known({first:?}) for a store with an identity, got {state:?}"
        );
    }
    Ok(())
}
