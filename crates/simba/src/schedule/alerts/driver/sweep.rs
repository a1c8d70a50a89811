//! A check costs eight calls, and nearly always finds nothing. A sweep finds that for a whole batch of jobs
//! with four. It sends nothing: a job with any news keeps its own check.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures_util::future::join_all;
use simba_backend::{FencingToken, InspectQuery, LeaseName, LeaseRecord, Record};

use super::{ALERT, Alerts, WatchedJob};
use crate::{
    client::Inspector,
    driver::RECORD_PAGE,
    error::Error,
    runtime::wait::lock,
    schedule::{
        ScheduleRecord,
        alerts::{
            job::{CHECK_INTERVAL, CheckContext, CheckReason},
            record::AlertRecord,
        },
        throttle,
    },
};

/// A listing also has the leases for a job's requests, and those that mark other expressions and definitions.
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

        // A sweep covers no job whose new leader has yet to record its plan.
        if let Some(client) = self.client() {
            drop(throttle::turn_within(client.shared(), CHECK_INTERVAL).await);
        }
        *swept_at = Some(self.clock.now());

        let mut jobs: Vec<_> = lock(&self.jobs).values().cloned().collect();
        jobs.retain(|job| self.time_until_check(job) < CHECK_INTERVAL && lock(&job.state).is_quiet());

        // The leader and a standby that begin the same new records together would each try every write.
        let (mut jobs, others): (Vec<_>, Vec<_>) = jobs.into_iter().partition(|job| self.term(job).is_some());
        jobs.extend(others.into_iter().rev());

        for batch in jobs.chunks(store.record_batch()) {
            // The checks of the jobs report the failure.
            let Ok(()) = Box::pin(self.sweep_batch(&store, batch)).await else { break };
        }
    }

    /// A sweep in the middle of a handover misses the jobs whose terms or plans come a moment later. If that
    /// can be many, each waits for one more sweep before it takes a check of its own.
    pub(super) fn leave_to_next_sweep(&self, job: &WatchedJob) {
        let has_many_jobs = lock(&self.jobs).len() > RECORD_PAGE as usize;
        let can_sweep = self.store().is_some_and(|store| store.record_batch() > 1);
        let term = self.term(job);

        let mut state = lock(&job.state);
        if has_many_jobs && can_sweep && state.is_new_term(term) {
            state.put_off_until.get_or_insert(self.clock.now().saturating_add(CHECK_INTERVAL / 2));
        }
    }

    async fn sweep_batch(&self, store: &Inspector, jobs: &[Arc<WatchedJob>]) -> Result<(), Error> {
        let moment = self.moment(CheckReason::Timer);
        let terms: BTreeMap<_, _> =
            jobs.iter().filter_map(|job| Some((job.name.clone(), self.leader(job)?))).collect();

        let jobs: BTreeMap<_, _> = jobs.iter().map(|job| (&job.name, job)).collect();
        let mut idle = store.idle_schedules(&terms).await?;

        // The wait that a dead leader has recorded would excuse a late run for an hour.
        let is_in_doubt = |found: &&ScheduleRecord| {
            found.history.waiting().is_some() && self.term(jobs[&found.name]) != found.token
        };
        let in_doubt: BTreeSet<_> = idle.iter().filter(is_in_doubt).map(|found| found.name.clone()).collect();
        let held = held_terms(store, in_doubt.clone()).await?;
        idle.retain(|found| !in_doubt.contains(&found.name) || held.get(&found.name) == found.token.as_ref());

        let names: Vec<_> = idle.iter().map(|found| found.name.clone()).collect();
        let records = store.records_of(ALERT, &names).await?;

        let mut sweeps = Vec::new();
        for found in idle {
            let job = jobs[&found.name];
            sweeps.push(self.sweep_job(store, job, found, records.get(&job.name), terms[&job.name], moment));
        }

        // At once, so that the reads before the first writes share a call.
        join_all(sweeps).await.into_iter().collect()
    }

    /// `found` and the `stored` alert record were read after `moment`, when the term `leader` had the job.
    async fn sweep_job(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        found: ScheduleRecord,
        stored: Option<&Record>,
        leader: FencingToken,
        moment: CheckContext,
    ) -> Result<(), Error> {
        let found = self.with_unsaved_runs(found);
        let view = self.view(job, &found, moment.wall);
        let routes = lock(&job.state).routes.clone();

        let mut record = AlertRecord::parse(stored, &routes);
        if !record.has_begun() {
            let begin = |stored: Option<&Record>| {
                record = AlertRecord::parse(stored, &routes);
                let is_new = !record.has_begun();
                lock(&job.state).begin(&mut record, &view, moment.now);
                if is_new { record.to_text() } else { None }
            };
            store.update_record(ALERT, &job.name, None, begin).await?;
        }

        // A job that is sending has a newer record.
        let Ok(_sending) = job.sending.try_lock() else { return Ok(()) };

        // A term that has begun since the read needs its own check.
        let own_term = self.term(job).filter(|own| *own == leader);
        let mut state = lock(&job.state);
        if state.has_no_news(&record, &view, moment) {
            state.set_record(record, None, true, moment.now);
            state.checked(Some(&view), own_term, moment.now);
        } else {
            // News does not wait for another sweep.
            state.put_off_until = Some(moment.now);
        }
        Ok(())
    }

    /// This node's term, or else the latest that an attempt or a check has found. A disabled job and a
    /// drained node make no attempts.
    fn leader(&self, job: &WatchedJob) -> Option<FencingToken> {
        let checked = lock(&job.state).leader;
        let Some(started) = self.started(job) else { return checked };

        let holder = started.context.contender.get()?.holder().borrow().token;
        self.term(job).or(holder.max(checked))
    }
}

/// The terms that hold these leases, and some others. Neighbours share a call.
async fn held_terms(
    store: &Inspector,
    mut names: BTreeSet<LeaseName>,
) -> Result<BTreeMap<LeaseName, FencingToken>, Error> {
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
    Ok(held.map(|lease| (lease.name, lease.token)).collect())
}
