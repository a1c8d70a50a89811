//! Takes a job over from version 0.2.0.
//!
//! # The problem
//! Old and new nodes share a lease during a deploy, but not their records. A time that one version has run is
//! still due for the other, and an old `pause` or `mark-done` may arrive at any moment.
//!
//! # Wrong answers
//! * *Write both formats.* No write covers two records, and the old way of writing would stay.
//! * *Convert a job at the first new term.* One canary would stop that job on all old nodes.
//! * *Store the old records under a high token.* An old leader adopts it.
//!
//! # The idea
//! A new node competes for an old job only once [no old node wants it](gate). It then
//! [converts](super::conversion) the job, and [seals](super::conversion::seals) the old records:
//!
//! 1. It writes the job's record as not ready.
//! 2. It seals the pause, and then the history, each only if it is as it was read.
//! 3. It reads both again. If an old command has changed either, it returns to step 1.
//! 4. It seals the alert record, and marks the job's record as ready.
//!
//! Each step can be repeated, so the next leader continues after a crash.
//!
//! # Limits
//! An old node that returns can win the lease, and then runs nothing. An old `retire` removes the seals,
//! which is the way back. The next takeover finds that, and restores them or converts the job again.

pub(super) mod gate;
mod quiet;

use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::future::try_join;
use simba_backend::{
    Effect, Failure, FailureKind, FencingToken, InspectQuery, LeaseName, PlannedInstant, RecordKind,
    RecordQuery,
};
use simba_core::job::{Event, Term, step};
use simba_parse::When;
use tokio::sync::OnceCell;

use super::{
    conversion::{ALERT, Circumstances, HISTORY, MARKER, OldRecords, seals},
    record::{Found, Job, JobRecord},
};
use crate::{client::Simba, driver::Shared, error::Error};

/// How often a conversion begins again because an old command has changed the job.
const ROUNDS: u32 = 100;

/// What a client knows about the past of its store.
#[derive(Default)]
struct Past {
    had_histories_at_first: OnceCell<bool>,
    has_histories_now: AtomicBool,
    marker: OnceCell<()>,
}

/// Whether old nodes have used the store, so that its jobs need seals. Only a client's first call asks.
async fn has_old_jobs(shared: &Shared) -> Result<bool, Error> {
    let past = shared.extension::<Past>();
    let at_first = past.had_histories_at_first.get_or_try_init(|| look_for_histories(shared)).await?;
    Ok(*at_first || past.has_histories_now.load(Ordering::Relaxed))
}

/// Concurrent callers share one call.
async fn look_for_histories(shared: &Shared) -> Result<bool, Error> {
    let limit = shared.timing.renew();
    let first = RecordQuery::page(HISTORY, InspectQuery { prefix: String::new(), after: None, limit: 1 });
    let read = shared.read_store("any history".into(), limit, move |store| async move {
        Ok(!store.read_records(&first, limit).await?.is_empty())
    });

    let has_any = read.await.ok_or(Error::Closed)??;
    shared.extension::<Past>().has_histories_now.fetch_or(has_any, Ordering::Relaxed);
    Ok(has_any)
}

/// Whether this term must look at the old records.
async fn may_have_past(shared: &Shared, record: &JobRecord, term: FencingToken) -> Result<bool, Error> {
    let (follows_record, is_new) = match record.found().0 {
        Found::Foreign(_) => return Ok(false),
        Found::Job(job) if job.is_converting => return Ok(true),
        Found::Job(job) => (job.token.next() >= Some(term), false),
        Found::Missing | Found::Damaged(_) => (term == FencingToken::FIRST, true),
    };
    let has_old_jobs = has_old_jobs(shared).await?;
    if has_old_jobs || follows_record {
        return Ok(has_old_jobs);
    }

    // An old node may have come to a new store since, and have had the term before this one. Version 0.1.0
    // has left only claims.
    Ok(look_for_histories(shared).await?
        || (is_new && shared.last_claim(record.name().clone()).await?.is_some()))
}

/// Reads the old records, unless the job has a ready record and nothing has touched its seals.
async fn read_unless_sealed(shared: &Shared, record: &JobRecord) -> Result<Option<OldRecords>, Error> {
    let name = record.name();
    if record.found().0.job().is_some_and(|job| !job.is_converting) {
        let (pause, alert) =
            try_join(shared.record(RecordKind::PAUSE, name), shared.record(ALERT, name)).await?;
        if OldRecords::are_intact(pause, alert) {
            return Ok(None);
        }
    }
    OldRecords::read(shared, name).await.map(Some)
}

/// Whether only a node that has waited at the gate may take the job over. After a rollback it marks the
/// record as not ready, so that no view, command or alert relies on it.
async fn needs_conversion(record: &JobRecord, old: &OldRecords) -> Result<bool, Error> {
    loop {
        let (found, version) = record.found();
        let Some(job) = found.job() else { return Ok(old.last_leader().is_some()) };
        let Some(outdated) = old.outdate(job) else { return Ok(job.is_converting) };

        if !record.replace(version, outdated).await? {
            record.read().await?;
        }
    }
}

/// Converts and seals a job as needed. Call it in each term, after a read of the record and before the first
/// event. It leaves a ready record, or none for a new job.
pub(super) async fn prepare(client: &Simba, record: &JobRecord, term: &Term<When>) -> Result<(), Error> {
    let shared = client.shared();
    if !may_have_past(shared, record, term.token).await? {
        return Ok(());
    }

    // Boxed, so that the term of a job without a past takes little memory.
    Box::pin(async {
        let Some(old) = read_unless_sealed(shared, record).await? else { return Ok(()) };

        let mut waited_since = None;
        if needs_conversion(record, &old).await? {
            waited_since = Some(gate::pass(client, record)?);
            write_marker(client).await?;
        }
        convert(shared, record, term, old, waited_since).await
    })
    .await
}

async fn write_marker(client: &Simba) -> Result<(), Error> {
    let write = async || {
        let store = client.inspect_unchecked();
        let name = LeaseName::new(MARKER)?;
        store
            .update_record(HISTORY, &name, None, |found| seals::marker(found, store.wall_clock()))
            .await
            .map(drop)
    };
    client.shared().extension::<Past>().marker.get_or_try_init(write).await.copied()
}

/// `waited_since` is when this node began to wait for the old ones.
async fn convert(
    shared: &Shared,
    record: &JobRecord,
    term: &Term<When>,
    mut old: OldRecords,
    waited_since: Option<PlannedInstant>,
) -> Result<(), Error> {
    let name = record.name();
    for _ in 0..ROUNDS {
        let now = shared.clock.wall();
        let (found, version) = record.found();
        let stored = found.job().map(AsRef::as_ref);
        let circumstances =
            Circumstances { lease: None, fallback: Some(&term.plan.when), routes: &term.routes, now };
        let changed = old.applied_to(stored, circumstances).filter(|job| Some(job) != stored);

        if old.is_sealed() {
            // After a conflict, an old node is sending that alert.
            if let Some(alert) = old.missing_alert(name, now)? {
                shared.write_record(alert).await?;
            }

            let Some(job) = changed else { return Ok(()) };
            if record.replace(version, after_wait(job, term, waited_since, now)).await? {
                return Ok(());
            }
            record.read().await?;
        } else if let Some(job) = changed
            && !record.replace(version, Job { is_converting: true, ..job }).await?
        {
            record.read().await?;
        } else {
            if let Some(history) = &old.unreadable {
                record.keep_copy(history).await?;
            }
            for seal in old.missing_seals(name, now)? {
                if shared.write_record(seal).await?.is_none() {
                    break;
                }
            }
        }
        old = OldRecords::read(shared, name).await?;
    }

    let text =
        format!("cannot convert the job \"{name}\", because older processes keep changing it; stop them");
    Err(Failure::new(FailureKind::Busy, Effect::None, text).into())
}

/// Takes the job over as if this term had begun with the wait, so that no time in it is missed.
fn after_wait(job: Job, term: &Term<When>, since: Option<PlannedInstant>, now: PlannedInstant) -> Job {
    let Some(since) = since.filter(|_| !job.is_retired()) else { return job };
    let term = Term { awake_since: since.min(term.awake_since), ..term.clone() };
    step(Some(&job), now, &Event::Lead(term)).0.unwrap_or(job)
}
