//! Raised tokens: C15.

use simba_backend::FencingToken;

use super::{Case, LIMIT, Node, Shared, case, name};
use crate::{Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C15", the_token_of_a_free_lease_is_raised, if raises_tokens),
        case!("C15", the_owner_keeps_its_lease_under_the_raised_token, if raises_tokens),
        case!("C15", a_token_that_is_high_enough_stays, if raises_tokens),
        case!("C15", a_raised_token_survives_expiry, if raises_tokens),
    ]
}

/// Far above every token of a fresh store.
fn above(least: FencingToken) -> Result<FencingToken, String> {
    FencingToken::new(least.get() + 3_000_000_000).ok_or_else(|| "the tokens are used up".into())
}

async fn raise(store: &Shared, lease: &str, above: FencingToken) -> Result<FencingToken, String> {
    store.handle().raise_token(&name(lease), above, LIMIT).await.map_err(|failure| failure.to_string())
}

// Guarantee: After a loss of data the store issues higher tokens again, and a fenced resource accepts the
// next owner.
async fn the_token_of_a_free_lease_is_raised(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let first = a.win("job").await?;
    a.release("job", first).await?;

    // The last one has more digits. As text it would come before the others.
    let [second, third] = [above(first)?, above(above(first)?)?];
    let longer = above(above(third)?)?;
    for (lease, floor) in [("job", second), ("job", third), ("job", longer), ("new", second)] {
        raise(&store, lease, floor).await?;
        // A lost answer makes the caller repeat it.
        raise(&store, lease, floor).await?;

        let token = a.win(lease).await?;
        ensure!(token > floor, "expected a token above the floor {floor:?} for {lease}, got {token:?}");
        let (_, list) = a.owned().await?;
        ensure!(
            list.contains(&(lease.to_owned(), token.get())),
            "expected {lease} with {token:?} in the list, got {list:?}"
        );
        a.release(lease, token).await?;

        let b = Node::lasting(&store, "b").await?;
        let next = b.win(lease).await?;
        ensure!(next > token, "expected a token above {token:?}, got {next:?}");
        b.close().await?;
    }
    Ok(())
}

async fn the_owner_keeps_its_lease_under_the_raised_token(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let b = Node::lasting(&store, "b").await?;
    let low = a.win("job").await?;
    let other = a.win("other").await?;
    let (version, _) = a.owned().await?;

    let floor = above(low)?;
    let raised = raise(&store, "job", floor).await?;
    ensure!(raised > floor, "expected the owner's token to be above the floor {floor:?}, got {raised:?}");

    let held = b.refused("job").await?;
    ensure!(held.token == Some(raised), "expected {raised:?} in the refusal, got {:?}", held.token);

    let (after, list) = a.owned().await?;
    ensure!(
        after != version,
        "expected a new version, which tells the owner of the raise, got {version:?} again"
    );
    let expected = [("job".to_owned(), raised.get()), ("other".to_owned(), other.get())];
    ensure!(list == expected, "expected the owner's list {expected:?}, got {list:?}");

    // The release of the term that it ends frees nothing. Its next acquire returns the raised token.
    a.release("job", low).await?;
    b.refused("job").await?;
    let again = a.win("job").await?;
    ensure!(again == raised, "expected {raised:?} from the owner's repeated acquire, got {again:?}");

    a.release("job", raised).await?;
    let next = b.win("job").await?;
    ensure!(next > raised, "expected a token above {raised:?}, got {next:?}");
    Ok(())
}

async fn a_token_that_is_high_enough_stays(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let token = a.win("job").await?;
    let (version, _) = a.owned().await?;
    for floor in [FencingToken::FIRST, token] {
        let current = raise(&store, "job", floor).await?;
        ensure!(
            current == token,
            "expected {token:?} to stay, because it is not below {floor:?}, got {current:?}"
        );
    }
    let (after, list) = a.owned().await?;
    ensure!(after == version, "expected {version:?} when nothing is raised, got {after:?}");
    ensure!(
        list == [("job".to_owned(), token.get())],
        "expected only `job` with {token:?} in the list, got {list:?}"
    );
    Ok(())
}

async fn a_raised_token_survives_expiry(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let floor = above(a.win("job").await?)?;
    let raised = raise(&store, "job", floor).await?;
    ensure!(raised > floor, "expected a token above the floor {floor:?}, got {raised:?}");
    a.close().await?;
    let b = Node::open(&store, "b").await?;
    let next = b.win("job").await?;
    ensure!(next > raised, "expected a token above {raised:?}, got {next:?}");
    store.advance(super::LEASE + std::time::Duration::from_millis(20));
    let c = Node::lasting(&store, "c").await?;
    let last = c.take_over(&store, "job").await?;
    ensure!(last > next, "expected a token above {next:?}, got {last:?}");
    Ok(())
}
