//! Turns what releases up to 0.2.0 have stored about a job into its [record](simba_core::job).
//!
//! Those releases keep evidence: a claim, a history, a pause, a cancellation and an alert record. This module
//! reads it with their own code, as their views do, and writes down the result. Views do that in memory, and
//! the [upgrade](super::upgrade) stores it.
//!
//! Where the evidence is not conclusive, a time becomes owed. It is then listed, and does not run twice.
//!
//! | file | contents |
//! |---|---|
//! | `records.rs` | the old records, and the calls that read them |
//! | `evidence.rs` | what 0.2.0 makes of them |
//! | `plan.rs`, `runs.rs`, `times.rs`, `health.rs`, `alerts.rs` | the parts of the new record |
//! | `seals.rs` | what replaces the old records afterwards |
//! | `repeat.rs` | what changes if the job has a record already |

mod alerts;
mod evidence;
mod health;
mod plan;
mod records;
mod repeat;
mod runs;
pub(super) mod seals;
mod times;

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{FencingToken, LeaseName, LeaseRecord, PlannedInstant};
use simba_core::{
    job::{Event, step},
    schedule::History,
};
use simba_parse::When;

use self::evidence::Old;
pub(super) use self::records::{ALERT, HISTORY, OldRecords};
use super::{
    is_note,
    record::{self, Found, JOB, Job},
    stored::patterns,
};
use crate::{client::Inspector, error::Error};

/// The job that makes `simba jobs --check` of 0.2.0 fail once another job is converted. Views hide it.
pub(crate) const MARKER: &str = "upgrade-simba";

/// What a conversion needs besides the records.
#[derive(Clone, Copy)]
pub(super) struct Circumstances<'a> {
    /// The job's lease. Without it, all terms of the old records are over.
    pub(super) lease: Option<&'a LeaseRecord>,
    /// The expression of a job whose records have none that this program can parse.
    pub(super) fallback: Option<&'a When>,
    /// The names of the routes on which the converting node delivers alerts.
    pub(super) routes: &'a [String],
    pub(super) now: PlannedInstant,
}

impl Old<'_> {
    fn convert(&self, records: &OldRecords, routes: &[String]) -> Option<Job> {
        let mut job = self.empty_job();
        self.fill_runs(&mut job);
        self.fill_times(&mut job);
        self.fill_health(&mut job);
        self.fill_alerts(&mut job, records.alert_text(), routes);

        // The last acts of the old nodes that the new record knows as events.
        let cancellation = runs::cancellation(&job, records.cancel_text()).map(|event| (self.now, event));
        for (at, event) in self.handover(&job).into_iter().chain(cancellation) {
            job = step(Some(&job), at, &event).0?;
        }

        // After the handover, whose leader still had the job.
        self.fill_switches(&mut job);
        self.fill_stop(&mut job);
        Some(job)
    }
}

/// Converts, in memory, those of `names` that are old jobs and not retired. `leases` has their leases and
/// those of their patterns. A job whose expression is unknown has an error in place of its record.
pub(crate) async fn read(
    store: &Inspector,
    names: &[LeaseName],
    leases: &[LeaseRecord],
) -> Result<BTreeMap<LeaseName, Result<Job, Error>>, Error> {
    let mut all = OldRecords::read_many(store, names, leases).await?;
    let by_name = BTreeMap::from_iter(leases.iter().map(|lease| (&lease.name, lease)));

    // What a seal has replaced is in the record of the conversion that has begun.
    let begun = all.iter().filter(|(_, old)| old.has_any_seal()).map(|(name, _)| name.clone());
    let begun = store.records_of(JOB, &Vec::from_iter(begun)).await?;

    let mut jobs = BTreeMap::new();
    while let Some((name, old)) = all.pop_first() {
        let lease = by_name.get(&name).copied();
        let circumstances = Circumstances { lease, fallback: None, routes: &[], now: store.wall_clock() };
        let stored = Found::of(begun.get(&name));

        match old.applied_to(stored.job().map(AsRef::as_ref), circumstances) {
            Some(job) if job.is_retired() => {}
            Some(job) => drop(jobs.insert(name, Ok(job))),
            None if old.last_leader().is_some() => {
                let error = record::unusable(&name, &why_unknown(&old.history));
                jobs.insert(name, Err(error));
            }
            None => {}
        }
    }
    Ok(jobs)
}

fn why_unknown(history: &History) -> String {
    match &history.plan {
        Some(plan) => format!(
            "this program cannot parse its schedule {:?}; enable the feature `cron`, or update the time zones",
            plan.pattern
        ),
        None => {
            "the history that an earlier release has written is unreadable; start a node with this job".into()
        }
    }
}

/// The names under `prefix` that may be old jobs. `converted` are those that have a record.
pub(crate) async fn old_names(
    store: &Inspector,
    prefix: &str,
    leases: &[LeaseRecord],
    converted: &BTreeSet<LeaseName>,
) -> Result<Vec<LeaseName>, Error> {
    let may_be_job = |name: &&LeaseName| {
        LeaseName::new(name.as_str()).is_ok() && !is_note(name) && !converted.contains(*name)
    };
    let mut names = BTreeSet::from_iter(leases.iter().map(|lease| &lease.name).filter(may_be_job).cloned());

    // Listing the histories reads every seal, and asking for each lease takes long if most are locks.
    if names.len() >= converted.len() {
        names = store.records(HISTORY, prefix).await?.into_iter().map(|record| record.name).collect();
    }

    // A job of version 0.1.0 has no history.
    let announced = leases.iter().filter_map(|lease| LeaseName::new(patterns::read(&lease.name)?.0).ok());
    names.extend(announced);
    names.retain(|name| name.as_str().starts_with(prefix) && !converted.contains(name));
    Ok(Vec::from_iter(names))
}

/// Retires an unconverted job that nobody leads. `ended` is the last token of its lease.
pub(crate) async fn retire(store: &Inspector, name: &LeaseName, ended: FencingToken) -> Result<(), Error> {
    let before = store.record(HISTORY, name).await?;
    let mut has_returned = false;
    let update = store.update_record(HISTORY, name, None, |found| {
        let history = records::parse_history(found);
        has_returned =
            history.plan.as_ref().is_some_and(|plan| plan.token > ended) && found != before.as_ref();

        let stays = has_returned || seals::is_history_sealed(&history);
        serde_json::to_string(&History::retired_after(ended)).ok().filter(|_| !stays)
    });
    let history = update.await?;
    if has_returned {
        return Ok(());
    }

    // A conversion may have begun. Its record then has the pause, and perhaps everything else.
    let is_sealed = seals::is_history_sealed(&records::parse_history(history.as_ref()));
    let update = store.update_record(JOB, name, None, |found| {
        let begun = Found::of(found).job().filter(|job| job.is_converting).map(|job| Job::clone(job))?;
        let ready = Job { is_converting: false, ..begun };
        let mut retired = step(Some(&ready), store.wall_clock(), &Event::Retire { ended }).0?;
        retired.is_retired().then(|| record::encode(&mut retired))
    });
    update.await?;

    if !is_sealed {
        store.update_record(ALERT, name, None, |_| Some(alerts::retired_after(ended))).await?;
    }
    Ok(())
}
