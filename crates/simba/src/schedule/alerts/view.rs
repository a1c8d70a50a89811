//! What the passing of time adds to a job's record.
//!
//! That depends on whether the record's leader is alive, which only the lease shows. A node reads the lease
//! only if either answer would add an alert.

use std::{sync::Arc, time::Duration};

use simba_backend::{FencingToken, HeldRecord, LeaseRecord, PlannedInstant};
use simba_core::{
    job::{AlertKind, Kind, step},
    schedule::{Calendar, OwedTime, Run, RunOutcome},
};

use super::rules::Rules;
use crate::schedule::{
    job_status::{GRACE, between, end, later},
    record::{Job, JobEvent},
};

/// How often a record is read while a run is late.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// The longest time between two reads. They find the alerts that other nodes could not deliver.
pub(super) const IDLE_INTERVAL: Duration = Duration::from_secs(300);

/// How often a disabled job is read that no host seems to have enabled.
pub(super) const UNUSED_INTERVAL: Duration = Duration::from_secs(60);

/// A record, with the lease that was read for it.
#[derive(Debug)]
pub(super) struct View {
    pub(super) job: Arc<Job>,
    /// The highest token whose term is over.
    pub(super) ended: Option<FencingToken>,
    pub(super) leader: Option<HeldRecord>,
    /// The wall clock before the reads, so that a slow reply makes no job look overdue.
    pub(super) at: PlannedInstant,
}

impl View {
    /// The `lease` was read after the record. Its `ended` is right for each later read of the record.
    pub(super) fn new(job: Arc<Job>, lease: Option<LeaseRecord>, at: PlannedInstant) -> Self {
        let ended = match &lease {
            Some(lease) if lease.held.is_some() => job.ended(Some(lease.token)),
            free => job.ended(None).max(free.as_ref().map(|lease| lease.token)),
        };
        Self { job, ended, leader: lease.and_then(|lease| lease.held), at }
    }

    /// The run of a dead leader seems to hang until its lease expires.
    pub(super) fn has_silent_attempt(&self, renew: Duration) -> bool {
        self.job.live_attempt(self.ended).is_some()
            && self.leader.as_ref().is_some_and(|leader| leader.renewed_ago > renew * 2)
    }

    /// The times that lack a success, and will not run by themselves. A fixed delay has none to repeat.
    pub(super) fn lost_times(&self) -> Vec<OwedTime> {
        let mut times = self.job.viewed(self.at, self.ended).owed_list().times;
        times.retain(|time| time.is_final && self.job.plan.when.delay().is_none());
        times
    }
}

/// The record after this event, unless that adds no alert and so is not worth a write.
pub(super) fn with_alert(job: &Job, at: PlannedInstant, event: &JobEvent) -> Option<Job> {
    let (next, _) = step(Some(job), at, event);
    next.filter(|next| (next.outbox.latest, next.health.late) != (job.outbox.latest, job.health.late))
}

/// Whether `Watch` would add an alert, if the terms up to `ended` are over.
pub(super) fn is_suspect(job: &Job, rules: Rules, at: PlannedInstant, ended: Option<FencingToken>) -> bool {
    // It saves the copy of a healthy record.
    let may_add = job.outbox.trouble().is_some() || job.problem(at, ended).is_some();
    let watch = JobEvent::Watch { ended, remind_after: rules.remind_after };
    may_add && !is_unused(job, rules) && with_alert(job, at, &watch).is_some()
}

/// Whether the job is disabled both on this node and on its last leader, or retired.
pub(super) fn is_unused(job: &Job, rules: Rules) -> bool {
    job.is_retired() || (rules.is_disabled && job.switches.is_disabled(&job.leader))
}

/// Whether the latest scheduled time was interrupted or missed since then, and will not run by itself.
pub(super) fn has_lost_run_since(job: &Job, time: PlannedInstant) -> bool {
    let latest = job.log.0.iter().find(|entry| entry.kind == Kind::Scheduled).filter(|_| !job.is_busy());
    latest.cloned().map(Run::from).is_some_and(|run| {
        matches!(run.outcome, RunOutcome::Interrupted | RunOutcome::Missed)
            && end(&run).max(run.last_time()) >= time
            && !job.owed.within(run.last_time()..=run.last_time()).is_empty()
    })
}

/// How long after the last check `Watch` may first add an alert. That check was `elapsed` before `now`, and
/// `leads` says whether this node is the record's leader.
pub(super) fn check_delay(
    job: &Job,
    rules: Rules,
    leads: bool,
    now: PlannedInstant,
    elapsed: Duration,
) -> Duration {
    if is_unused(job, rules) {
        return UNUSED_INTERVAL;
    }

    let just_after = |time: PlannedInstant, delay: Duration| {
        let time = later(time, delay).unwrap_or(PlannedInstant::MAX);
        (time >= now)
            .then(|| elapsed.saturating_add(between(now, time)).saturating_add(Duration::from_secs(1)))
    };

    let attempt = job.live_attempt(None);
    let is_reported = job.outbox.trouble() == Some(AlertKind::Hung);
    let hang = attempt.and_then(|run| {
        just_after(job.hangs_at(run), Duration::ZERO).or((!is_reported).then_some(CHECK_INTERVAL))
    });

    let horizon = later(now, IDLE_INTERVAL).unwrap_or(PlannedInstant::MAX);
    let late = job.lateness(horizon, None).filter(|_| !leads || attempt.is_none()).and_then(|late| {
        // A queue may stop moving at any time, and a leader may die. All jobs of a queue share their reads.
        let may_wait = late.allowed > GRACE && job.waiting.is_some();
        let is_recent = between(late.since, now).saturating_sub(late.allowed) <= IDLE_INTERVAL - GRACE;
        let first_check = just_after(late.since, late.allowed.min(GRACE)).filter(|_| !may_wait);
        first_check.or(is_recent.then_some(CHECK_INTERVAL))
    });

    // An operator may resume the job at any time.
    let resumed = job.plan.when.next_after(now).filter(|_| job.is_paused(now) && !leads);
    let resumed = resumed.and_then(|next| just_after(next, GRACE));

    // A reminder that a run or a pause has put off may be a tenth of its interval late.
    let last_alert = job.outbox.alerts.last().filter(|_| job.outbox.trouble().is_some());
    let reminder = last_alert.zip(rules.remind_after).map(|(alert, interval)| {
        just_after(alert.at, interval).unwrap_or((interval / 10).max(CHECK_INTERVAL))
    });

    [hang, late, resumed, reminder].into_iter().flatten().fold(IDLE_INTERVAL, Duration::min)
}
