//! The status of a schedule for this node's metrics, without a call to the store at scrape time.
//!
//! The leader has the history, and polls the pause. After its term it keeps reporting until another node
//! leads, so that a lone node's alerts do not resolve while it steps down.

use std::{
    sync::{
        Arc, Mutex, OnceLock, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use simba_backend::{FencingToken, LeaseName, PlannedInstant, RecordKind, RecordVersion};
use simba_core::schedule::{Pause, RunOutcome};
use simba_parse::When;

use super::stored::{history, journal::Journal};
use crate::{
    client::Inspector,
    driver::counters::{Outcome, Times},
    error::Error,
    runtime::wait::lock,
    schedule::job_status::{Facts, Status},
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
    when: Mutex<When>,
    journal: Arc<Journal>,
    pause: Mutex<Option<Pause>>,
    /// `None` if the leader's last read has failed.
    pause_version: Mutex<Option<RecordVersion>>,
    /// This node's latest term, until another node has led.
    last_term: Mutex<Option<FencingToken>>,
    /// The rounds that this node has stood by since that term.
    rounds: AtomicUsize,
}

impl MetricsSource {
    pub(super) fn new(when: &When, journal: &Arc<Journal>) -> Arc<Self> {
        Arc::new(Self {
            when: Mutex::new(when.clone()),
            journal: Arc::clone(journal),
            pause: Mutex::default(),
            pause_version: Mutex::default(),
            last_term: Mutex::default(),
            rounds: AtomicUsize::new(0),
        })
    }

    pub(super) fn set_when(&self, when: &When) {
        *lock(&self.when) = when.clone();
    }

    /// Reads what others may have changed: in a new term, or if a poll is due.
    pub(super) async fn refresh_as_leader(&self, term: FencingToken, is_poll_due: bool) {
        self.rounds.store(0, Ordering::Relaxed);
        let previous_term = lock(&self.last_term).replace(term);
        if previous_term == Some(term) && !is_poll_due {
            return;
        }

        let read = self.journal.read(RecordKind::PAUSE).await.ok();
        let version = read.as_ref().map(|record| RecordVersion::of(record.as_ref()));
        let known_version = std::mem::replace(&mut *lock(&self.pause_version), version);
        if let Some(record) = read {
            *lock(&self.pause) = history::pause(record.as_ref());
        }

        // `mark_done` rewrites the pause.
        let may_be_marked = version != known_version && version > Some(RecordVersion::NONE);
        if may_be_marked || self.awaits_former_leader() {
            // After a failure the next poll tries again.
            drop(self.journal.reload().await);
        }
    }

    pub(super) fn pause_version(&self) -> Option<RecordVersion> {
        *lock(&self.pause_version)
    }

    /// Whether the former leader may still record how its last run really ended.
    pub(super) fn awaits_former_leader(&self) -> bool {
        self.journal.history().runs.first().is_some_and(|run| run.outcome == RunOutcome::Interrupted)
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
            if holder > Some(own) || self.journal.reload().await?.plan.is_none_or(|plan| plan.token != own) {
                return Ok(false);
            }
            let pause = self.journal.read(RecordKind::PAUSE).await?;
            *lock(&self.pause) = history::pause(pause.as_ref());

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
        let when = lock(&self.when).clone();
        let history = self.journal.history();
        let pause = lock(&self.pause).clone();
        let led_for = leads.then_some(Duration::ZERO);
        let last_claim = self.journal.last_seen.claim();
        let facts =
            Facts { when: Some(&when), history: &history, last_claim, pause: pause.as_ref(), led_for };

        let is_current = leads || self.has_led_last();
        Reported {
            status: is_current.then(|| facts.status(now)),
            owed_times: if is_current { facts.owed_list(now).count() } else { 0 },
            last_success: history.last_success,
        }
    }
}
