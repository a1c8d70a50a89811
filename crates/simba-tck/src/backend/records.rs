//! Records (C19).

use std::sync::Arc;

use simba_backend::{
    ClaimRequest, Claimed, DynBackend, Failure, FencingToken, Grant, InspectQuery, PlannedInstant, Record,
    RecordKind, RecordQuery, RecordVersion, RecordWrite, Repeat,
};

use super::{Case, LIMIT, Node, Shared, case, full_batches, name, reopens};
use crate::{Shortcuts, Verdict, ensure, ensure_eq};

pub(crate) fn cases() -> Vec<Case> {
    vec![
        case!("C19", a_write_replaces_only_its_version),
        case!("C19", a_record_comes_back_as_it_was_written),
        case!("C19", records_are_listed_by_kind_and_name),
        case!("C19", of_writers_that_race_one_wins),
        case!("C19", a_guarded_claim_needs_the_version_and_the_lease),
        case!("C19", no_claim_follows_a_write_that_has_returned),
        case!("C19", a_record_survives_a_restart, where reopens),
        case!("C20", a_batch_has_the_records_of_its_kind_and_names),
    ]
}

const NOTE: RecordKind = RecordKind::new("note");

/// A session on a store that has its table for records.
async fn node(store: &Shared, label: &str) -> Result<Node, String> {
    let node = Node::lasting(store, label).await?;
    // A user without the privilege finds the table, or fails the case.
    drop(node.store.apply_schema(LIMIT).await);
    Ok(node)
}

fn reply<T>(what: &str, reply: Result<T, Failure>) -> Result<T, String> {
    reply.map_err(|e| format!("{what}: {e}"))
}

async fn read(store: &dyn DynBackend, kind: RecordKind, lease: &str) -> Result<Option<Record>, String> {
    let page = reply("read_records", store.read_records(&RecordQuery::one(kind, &name(lease)), LIMIT).await)?;
    Ok(page.into_iter().find(|record| record.name.as_str() == lease))
}

/// Returns the new record, or `None` if the store has refused the write.
async fn write(
    store: &dyn DynBackend,
    (kind, lease): (RecordKind, &str),
    replaced: Option<&Record>,
    (writer, text): (Option<FencingToken>, &str),
) -> Result<Option<Record>, String> {
    let write =
        RecordWrite::new(kind, name(lease), replaced, writer, text.into()).map_err(|e| e.to_string())?;
    Ok(reply("write_record", store.write_record(&write, LIMIT).await)?.map(|version| write.written(version)))
}

async fn a_write_replaces_only_its_version(store: Shared) -> Verdict {
    let a = node(&store, "a").await?.store;
    let b = store.handle();
    ensure!(read(&*a, NOTE, "job").await?.is_none(), "expected no record before the first write, got one");

    let mut versions: Vec<Option<Record>> = vec![None];
    // The same text again is a new version too.
    for text in ["one", "two", "one", "one", ""] {
        let last = versions.last().and_then(Option::as_ref);
        let new = write(&*a, (NOTE, "job"), last, (None, text)).await?;
        ensure!(
            RecordVersion::of(new.as_ref()) > RecordVersion::of(last),
            "expected a version above that of {last:?}, got {new:?}"
        );

        for old in &versions {
            let late = write(&*b, (NOTE, "job"), old.as_ref(), (None, "late")).await?;
            ensure!(late.is_none(), "expected a write over the outdated {old:?} to be refused, got {late:?}");
        }

        let found = read(&*b, NOTE, "job").await?;
        ensure!(found == new, "expected to read {new:?}, got {found:?}");
        versions.push(new);
    }

    let made = write(&*a, (NOTE, "other"), versions[1].as_ref(), (None, "x")).await?;
    ensure!(
        made.is_none() && read(&*a, NOTE, "other").await?.is_none(),
        "expected a write with a version to leave a missing record missing, got a record"
    );
    Ok(())
}

async fn a_record_comes_back_as_it_was_written(store: Shared) -> Verdict {
    let a = node(&store, "a").await?.store;
    let longest = "\u{1f981}".repeat(Record::MAX_SIZE / 4);
    let lease = "x".repeat(128);
    let mut last = None;
    for (token, text) in [(0, " 7 '; \\ \"%\r\n\u{e9} "), (1, &longest), (0, "$$ ?"), (u64::MAX >> 1, " ")] {
        last = write(&*a, (NOTE, &lease), last.as_ref(), (FencingToken::new(token), text)).await?;
        let found = read(&*store.handle(), NOTE, &lease).await?;
        ensure!(
            last.is_some() && found == last,
            "expected to read the written record {last:?}, got {found:?}"
        );
    }
    Ok(())
}

async fn records_are_listed_by_kind_and_name(store: Shared) -> Verdict {
    let a = node(&store, "a").await?.store;
    let names = ["Job", "a_b", "axb", "job", "job-1", "job.1", "job:1", "jobs", "k"];
    for lease in names.iter().rev() {
        write(&*a, (NOTE, lease), None, (None, lease)).await?;
    }
    write(&*a, (RecordKind::new("notes"), "job.2"), None, (None, "another kind")).await?;

    for (prefix, limit) in [("", 1), ("", 4), ("", 100), ("job", 2), ("a_", 5), ("j/", 5), ("'\u{e9}", 5)] {
        let mut found: Vec<Record> = Vec::new();
        for _ in 0..=names.len() {
            let after = found.last().map(|record| record.name.clone());
            let query = RecordQuery::page(NOTE, InspectQuery { prefix: prefix.into(), after, limit });
            let page = reply("read_records", a.read_records(&query, LIMIT).await)?;
            ensure!(
                page.len() <= limit as usize,
                "expected at most {limit} records on a page, got {}",
                page.len()
            );
            let is_last = page.len() < limit as usize;
            found.extend(page);
            if is_last {
                break;
            }
        }

        let found: Vec<_> = found.iter().map(|record| (record.name.as_str(), &*record.text)).collect();
        let wanted: Vec<_> = names.iter().filter(|name| name.starts_with(prefix)).map(|n| (*n, *n)).collect();
        ensure!(
            found == wanted,
            "expected {wanted:?} on pages of {limit} with the prefix {prefix:?}, got {found:?}"
        );
    }

    let query = InspectQuery { prefix: String::new(), after: None, limit: 100 };
    let leases = a.inspect(&query, LIMIT).await.map_err(|e| format!("inspect: {e}"))?.leases;
    ensure!(leases.is_empty(), "expected no records in the list of leases, got {leases:?}");
    Ok(())
}

async fn of_writers_that_race_one_wins(store: Shared) -> Verdict {
    let a = node(&store, "a").await?.store;
    let handles: Vec<_> = (0..4).map(|_| store.handle()).collect();

    // Each name is created in one round, and replaced in the next.
    for round in 0..10 {
        let lease = format!("job.{}", round / 2);
        let last = read(&*a, NOTE, &lease).await?;
        let race = |(index, handle): (usize, &Arc<dyn DynBackend>)| {
            let handle = Arc::clone(handle);
            let lease = lease.clone();
            let last = last.clone();
            let text = format!("{round} {index}");
            tokio::spawn(async move { write(&*handle, (NOTE, &lease), last.as_ref(), (None, &text)).await })
        };

        let mut won = Vec::new();
        for writer in handles.iter().enumerate().map(race).collect::<Vec<_>>() {
            won.extend(writer.await.map_err(|e| e.to_string())??);
        }

        let found = read(&*a, NOTE, &lease).await?;
        ensure!(
            won.len() == 1 && won.first() == found.as_ref(),
            "expected one winning write, and to read it, got the winners {won:?} and the record {found:?}"
        );
    }
    Ok(())
}

async fn claim(
    node: &Node,
    token: FencingToken,
    second: u64,
    read: Option<&Record>,
) -> Result<Option<Claimed>, String> {
    let planned = PlannedInstant::from_millis(second * 1_000).unwrap_or(PlannedInstant::MAX);
    let claim = ClaimRequest::new(
        Grant { name: name("job"), token },
        planned,
        Repeat::Never,
        Some(RecordVersion::of(read)),
    );
    reply("claim", node.store.claim(node.session, &claim, LIMIT).await)
}

async fn claimed_second(store: &dyn DynBackend) -> Result<Option<u64>, String> {
    let last = store.last_claim(&name("job"), LIMIT).await.map_err(|e| format!("last_claim: {e}"))?;
    Ok(last.map(|last| last.planned.as_millis() / 1_000))
}

async fn a_guarded_claim_needs_the_version_and_the_lease(store: Shared) -> Verdict {
    let a = node(&store, "a").await?;
    let operator = store.handle();
    let token = a.win("job").await?;

    write(&*operator, (NOTE, "job"), None, (None, "another kind")).await?;
    write(&*operator, (RecordKind::PAUSE, "job.1"), None, (None, "another lease")).await?;
    ensure_eq!(
        claim(&a, token, 1, None).await?,
        Some(Claimed::Granted),
        "a claim on condition that a missing record is missing"
    );

    let mut known = None;
    for second in [2, 3] {
        let new = write(&*operator, (RecordKind::PAUSE, "job"), known.as_ref(), (None, "paused")).await?;
        let stale = claim(&a, token, second, known.as_ref()).await?;
        ensure!(stale.is_none(), "expected None for a claim on an outdated record, got {stale:?}");
        ensure_eq!(
            claimed_second(&*operator).await?,
            Some(second - 1),
            "the last claimed time after a refused claim"
        );

        known = new;
        let fresh = claim(&a, token, second, known.as_ref()).await?;
        ensure!(
            fresh == Some(Claimed::Granted),
            "expected Granted for a claim on the current version, got {fresh:?}"
        );
    }

    let earlier = claim(&a, token, 1, known.as_ref()).await?;
    ensure!(
        matches!(earlier, Some(Claimed::Refused(_))),
        "expected Refused for an earlier time, got {earlier:?}"
    );

    a.release("job", token).await?;
    let former = claim(&a, token, 4, known.as_ref()).await?;
    ensure!(former == Some(Claimed::NotOwner), "expected NotOwner for a former owner, got {former:?}");
    Ok(())
}

// Guarantee: No scheduled run is claimed after a pause has returned, and none is made up.
/// A leader claims as fast as it can while an operator writes the record.
async fn no_claim_follows_a_write_that_has_returned(store: Shared) -> Verdict {
    let a = node(&store, "a").await?;
    let operator = store.handle();
    let token = a.win("job").await?;
    let mut known = None;

    for round in 1..=15 {
        let leader = a.clone();
        let read = known.clone();
        let claims = tokio::spawn(async move {
            for second in round * 1_000..round * 1_000 + 999 {
                if claim(&leader, token, second, read.as_ref()).await?.is_none() {
                    break;
                }
                tokio::task::yield_now().await;
            }
            Ok::<_, String>(())
        });

        tokio::task::yield_now().await;
        known = write(&*operator, (RecordKind::PAUSE, "job"), known.as_ref(), (None, "paused")).await?;
        let then = claimed_second(&*operator).await?;

        claims.await.map_err(|e| e.to_string())??;
        let now = claimed_second(&*operator).await?;
        ensure!(
            known.is_some() && now == then,
            "expected the write to succeed and the last claim to stay {then:?}, got {known:?} and {now:?}"
        );
    }
    Ok(())
}

async fn a_record_survives_a_restart(store: Shared) -> Verdict {
    let a = node(&store, "a").await?;
    let written = write(&*a.store, (NOTE, "job"), None, (Some(a.win("job").await?), "kept")).await?;
    a.close().await?;
    drop(a);
    ensure!(store.reopen(), "expected true from `reopen` as before, got false");
    let found = read(&*node(&store, "b").await?.store, NOTE, "job").await?;
    ensure!(
        written.is_some() && found == written,
        "expected to read the written record {written:?}, got {found:?}"
    );
    Ok(())
}

async fn a_batch_has_the_records_of_its_kind_and_names(store: Shared) -> Verdict {
    let a = node(&store, "a").await?.store;
    write(&*a, (NOTE, "jobs"), None, (None, "another name")).await?;
    write(&*a, (RecordKind::new("notes"), "jo"), None, (None, "another kind")).await?;

    let mut expected = Vec::new();
    for (lease, text) in [("Job", ""), ("job", &*"x".repeat(Record::MAX_SIZE)), ("job.1", "'\u{e9}")] {
        expected.extend(write(&*a, (NOTE, lease), None, (FencingToken::new(7), text)).await?);
    }

    let mut found = Vec::new();
    for batch in full_batches(&*a, &["job.1", "jo", "Job", "job"]) {
        found.extend(reply("records_of", a.records_of(NOTE, &batch, LIMIT).await)?);
    }
    found.sort_by(|one, other| one.name.cmp(&other.name));
    ensure!(found == expected, "expected the records {expected:?}, got {found:?}");
    Ok(())
}
