//! Listings for operators, and the watch (C12).

use std::time::Duration;

use simba_backend::Hint;

use super::{
    Case, LEASE, Node, Shared, case, eventually, inspect, name, owner,
    text::{Heard, is_on, sink, taken},
};
use crate::{Verdict, ensure};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C12", inspect_shows_holders_and_free_leases),
        case!("C12", inspect_gives_pages),
        case!("C12", inspect_needs_no_session_and_changes_nothing),
        case!("C12", a_watch_tells_of_releases_and_closes, if broadcast),
    ]
}

async fn inspect_shows_holders_and_free_leases(store: Shared) -> Verdict {
    let a = Node::open(&store, "web-2").await?;
    let token = a.win("held").await?;
    let free = a.win("free").await?;
    a.release("free", free).await?;
    store.advance(LEASE / 4);

    let page = inspect(&store, "", None, 10).await?;
    let names: Vec<_> = page.leases.iter().map(|l| l.name.to_string()).collect();
    ensure!(names == ["free", "held"], "expected `free` and then `held`, got {names:?}");
    ensure!(
        page.leases[0].held.is_none() && page.leases[0].token == free,
        "expected a free lease with token {free:?}, got {:?}",
        page.leases[0]
    );

    let held = page.leases[1].held.as_ref().ok_or("expected a held lease, got no holder")?;
    ensure!(
        page.leases[1].token == token && held.session == a.session,
        "expected the holder's token and session, got {held:?}"
    );
    ensure!(*held.owner == owner("web-2"), "expected the owner `web-2`, got {held:?}");
    ensure!(
        held.held_for >= LEASE / 4 && held.renewed_ago >= LEASE / 4,
        "expected ages of at least a quarter of {LEASE:?}, got {held:?}"
    );
    ensure!(
        held.remaining <= LEASE * 3 / 4 + Duration::from_millis(1),
        "expected at most three quarters of {LEASE:?} to remain, got {held:?}"
    );

    store.advance(LEASE);
    let page = inspect(&store, "held", None, 10).await?;
    ensure!(
        page.leases.len() == 1 && page.leases[0].held.is_none(),
        "expected one free lease after its session has expired, got {page:?}"
    );
    Ok(())
}

async fn inspect_gives_pages(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let names: Vec<_> = (0..25).map(|n| name(&format!("job-{n:02}"))).collect();
    a.acquire_all(&names).await?;
    a.win("other").await?;

    let mut seen = Vec::new();
    let mut after: Option<String> = None;
    loop {
        let page = inspect(&store, "job-", after.as_deref(), 10).await?;
        ensure!(page.leases.len() <= 10, "expected at most 10 records on a page, got {}", page.leases.len());
        seen.extend(page.leases.iter().map(|l| l.name.clone()));
        ensure!(seen.len() <= names.len(), "expected at most 25 records on all pages, got {}", seen.len());
        if !page.more {
            break;
        }
        after = seen.last().map(ToString::to_string);
    }

    ensure!(seen == names, "expected all 25 names in order, got {} names that differ from them", seen.len());
    ensure!(
        !inspect(&store, "job-", None, 25).await?.more,
        "expected no more pages after the last name, got `more`"
    );
    ensure!(
        inspect(&store, "nothing", None, 10).await?.leases.is_empty(),
        "expected no leases for an unused prefix, got some"
    );
    Ok(())
}

async fn inspect_needs_no_session_and_changes_nothing(store: Shared) -> Verdict {
    let a = Node::open(&store, "a").await?;
    a.win("job").await?;
    let before = a.owned().await?;
    store.advance(LEASE * 6 / 10);
    inspect(&store, "", None, 10).await?;
    store.advance(LEASE * 6 / 10);
    ensure!(a.is_expired().await?, "expected the session to expire although it was inspected, got a renewal");
    ensure!(before.1.len() == 1, "expected one lease, got {before:?}");
    Ok(())
}

async fn a_watch_tells_of_releases_and_closes(store: Shared) -> Verdict {
    let a = Node::lasting(&store, "a").await?;
    let heard = Heard::default();
    let watcher = store.handle();
    let sink = sink(&heard);
    let watch = tokio::spawn(async move { watcher.watch(sink).await });
    is_on(&heard, &a).await?;
    // The hint that a watch has begun must not count as a release.
    let released = a.win("released").await?;
    a.win("closed").await?;
    taken(&heard);
    a.release("released", released).await?;
    tells_of(&heard, "released").await?;
    taken(&heard);
    a.close().await?;
    tells_of(&heard, "closed").await?;
    watch.abort();
    Ok(())
}

async fn tells_of(heard: &Heard, what: &str) -> Verdict {
    let told = |hint| matches!(&hint, Hint::Freed(name) if name.as_str() == what) || hint == Hint::Missed;
    ensure!(
        eventually(|| taken(heard).into_iter().any(told)).await,
        "expected the watch to report {what}, got no such hint"
    );
    Ok(())
}
