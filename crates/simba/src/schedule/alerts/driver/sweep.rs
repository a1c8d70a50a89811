//! A routine check nearly always finds nothing. A sweep finds that for a whole batch of jobs with one call.
//! It writes and sends nothing: a job with any news keeps its own check.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use simba_backend::{InspectQuery, LeaseName, LeaseRecord};

use super::{Alerts, WatchedJob, jobs::delay_without_record};
use crate::{
    client::Inspector,
    error::Error,
    runtime::wait::lock,
    schedule::{
        alerts::view::{CHECK_INTERVAL, is_suspect},
        record::{Found, JOB},
    },
};

/// A listing also has the leases that mark other expressions and definitions.
const LEASES_PER_JOB: usize = 4;

impl Alerts {
    /// Covers the quiet jobs whose checks are due soon, unless a recent sweep has.
    pub(super) async fn sweep(&self) {
        let due_at = self.clock.now();
        let mut swept_at = self.swept_at.lock().await;
        if swept_at.is_some_and(|at| due_at.saturating_since(at) < CHECK_INTERVAL / 2) {
            return;
        }
        let Some(store) = self.store().filter(|store| store.record_batch() > 1) else { return };
        *swept_at = Some(self.clock.now());

        let mut jobs: Vec<_> = lock(&self.jobs).values().cloned().collect();
        jobs.retain(|job| self.time_until_check(job) < CHECK_INTERVAL && lock(&job.state).is_quiet());

        for batch in jobs.chunks(store.record_batch()) {
            // The checks of the jobs report the failure.
            let Ok(()) = Box::pin(self.sweep_batch(&store, batch)).await else { break };
        }
    }

    async fn sweep_batch(&self, store: &Inspector, jobs: &[Arc<WatchedJob>]) -> Result<(), Error> {
        let began = self.clock.now();
        let wall = self.wall();
        let names: Vec<_> = jobs.iter().map(|job| job.name.clone()).collect();
        let stored = store.records_of(JOB, &names).await?;

        // Each with its record, and whether it is only quiet while it has a leader.
        let mut quiet = Vec::new();
        for job in jobs {
            let rules = lock(&job.state).rules;
            match Found::of(stored.get(&job.name)) {
                Found::Missing => quiet.push((job, None, true)),
                Found::Job(record) if !record.is_converting && !is_suspect(&record, rules, wall, None) => {
                    let is_in_doubt =
                        is_suspect(&record, rules, wall, Some(record.token)) && !self.leads(job, &record);
                    quiet.push((job, Some(record), is_in_doubt));
                }
                _ => {}
            }
        }

        let in_doubt = quiet.iter().filter(|(_, _, is_in_doubt)| *is_in_doubt);
        let leases = held_leases(store, in_doubt.map(|(job, ..)| job.name.clone()).collect()).await?;

        for (job, record, is_in_doubt) in quiet {
            // A job that is sending has a newer record.
            let Ok(_sending) = job.sending.try_lock() else { continue };
            let lease = leases.get(&job.name);

            match record {
                Some(record) if !is_in_doubt || lease.is_some_and(|lease| lease.token == record.token) => {
                    lock(&job.state).saw(&record.outbox, self.clock.now());
                    if !job.has_undelivered_alerts() {
                        Self::checked(job, began, CHECK_INTERVAL);
                        self.saw(job, &record);
                    }
                }
                None if let Some(leader) = lease.and_then(|lease| lease.held.as_ref()) => {
                    Self::checked(job, began, delay_without_record(leader));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Those of these leases that are held, and some others. Neighbours share a call.
async fn held_leases(
    store: &Inspector,
    mut names: BTreeSet<LeaseName>,
) -> Result<BTreeMap<LeaseName, LeaseRecord>, Error> {
    let mut leases: Vec<LeaseRecord> = Vec::new();

    while let Some(first) = names.pop_first() {
        leases.extend(store.who(first.as_str()).await?);
        if names.is_empty() {
            break;
        }

        let limit = u32::try_from(names.len() * LEASES_PER_JOB).unwrap_or(u32::MAX);
        let page = store.page(InspectQuery { prefix: String::new(), after: Some(first), limit }).await?;
        for lease in page.leases {
            names.remove(&lease.name);
            leases.push(lease);
        }
    }

    let held = leases.into_iter().filter(|lease| lease.held.is_some());
    Ok(held.map(|lease| (lease.name.clone(), lease)).collect())
}
