//! The status of a schedule for this node's metrics, without a call to the store at scrape time.
//!
//! The leader has a copy of the record. After its term it keeps reporting until another node
//! leads, so that a lone node's alerts do not resolve while it steps down.

use std::sync::{
    Arc, Mutex, OnceLock, Weak,
    atomic::{AtomicUsize, Ordering},
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant};

use super::{job_status::Status, record::JobRecord};
use crate::{
    client::Inspector,
    driver::counters::{Outcome, Times},
    error::Error,
    runtime::wait::lock,
};

/// The bounds for runs of a schedule.
const RUN_BUCKETS: &[f64] =
    &[0.1, 1.0, 10.0, 60.0, 300.0, 900.0, 1_800.0, 3_600.0, 7_200.0, 21_600.0, 86_400.0];

/// The counters of one schedule, on one client.
#[derive(Debug)]
pub(crate) struct RunCounters {
    pub(crate) times: Times,
    /// Where its status comes from. The reference is weak, because its target keeps the client alive.
    pub(super) status: OnceLock<Weak<MetricsSource>>,
}

impl Default for RunCounters {
    fn default() -> Self {
        let outcomes = [Outcome::Succeeded, Outcome::Failed, Outcome::Interrupted];
        Self { times: Times::new(outcomes, RUN_BUCKETS), status: OnceLock::new() }
    }
}

impl RunCounters {
    pub(crate) fn report(&self, now: PlannedInstant, leads: bool) -> Reported {
        let source = self.status.get().and_then(Weak::upgrade);
        source.map(|source| source.report(now, leads)).unwrap_or_default()
    }
}

/// What a node's metrics show of a schedule.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Reported {
    /// `None` if another node has led since this one did.
    pub(crate) status: Option<Status>,
    /// 0 in that case.
    pub(crate) owed_times: usize,
    /// As far as this node knows.
    pub(crate) last_success: Option<PlannedInstant>,
}

#[derive(Debug)]
pub(super) struct MetricsSource {
    record: JobRecord,
    /// This node's latest term, until another node has led.
    last_term: Mutex<Option<FencingToken>>,
    /// The rounds that this node has stood by since that term.
    rounds: AtomicUsize,
}

impl MetricsSource {
    pub(super) fn new(record: &JobRecord) -> Arc<Self> {
        Arc::new(Self { record: record.clone(), last_term: Mutex::default(), rounds: AtomicUsize::new(0) })
    }

    pub(super) fn lead(&self, term: FencingToken) {
        self.rounds.store(0, Ordering::Relaxed);
        *lock(&self.last_term) = Some(term);
    }

    /// Whether no other node is known to have led since this one.
    pub(super) fn has_led_last(&self) -> bool {
        lock(&self.last_term).is_some()
    }

    /// Stops reporting once another node has led. `holder` is the token that has refused this node's last
    /// attempt.
    pub(super) async fn refresh_as_standby(
        &self,
        store: &Inspector,
        name: &LeaseName,
        holder: Option<FencingToken>,
        rounds_per_poll: usize,
    ) {
        let Some(own) = *lock(&self.last_term) else { return };
        let round = self.rounds.fetch_add(1, Ordering::Relaxed);

        let refresh = async || -> Result<bool, Error> {
            if holder > Some(own)
                || self.record.read().await?.job().is_none_or(|job| job.token != own || job.is_retired())
            {
                return Ok(false);
            }

            // A drained node makes no attempts, and a leader may record no plan. This read cannot share its
            // call with others, so it is rare, and a successor first gets time to record one.
            if round == 0 || !round.is_multiple_of(rounds_per_poll) {
                return Ok(true);
            }
            let lease = store.who(name.as_str()).await?;
            Ok(lease.is_none_or(|lease| lease.held.is_none() || lease.token == own))
        };

        // A node that cannot read the store must assume that another one leads.
        if refresh().await != Ok(true) {
            *lock(&self.last_term) = None;
        }
    }

    fn report(&self, now: PlannedInstant, leads: bool) -> Reported {
        let Some(job) = self.record.job().filter(|job| !job.is_converting) else {
            return Reported::default();
        };
        let last_success = job.health.last_success;
        let last_term = *lock(&self.last_term);
        if !leads && last_term.is_none() {
            return Reported { last_success, ..Reported::default() };
        }

        let leader = leads.then(|| last_term.map_or(job.token, |own| own.max(job.token)));
        let job = job.viewed(now, job.ended(leader));
        Reported {
            status: Some(Status::of_record(&job, leader, now)),
            owed_times: job.owed_list().count(),
            last_success,
        }
    }
}
