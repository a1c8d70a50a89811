//! Turns what releases up to 0.2.0 have stored about a job into its [record](simba_core::job).
//!
//! Those releases keep evidence: a claim, a history, a pause, a cancellation and an alert record. This module
//! reads it with their own code, as their views do, and writes down the result. It does no I/O.
//!
//! Where the evidence is not conclusive, a time becomes owed. It is then listed, and does not run twice.

mod alerts;
mod health;
mod runs;
mod times;

use simba_backend::{Exactly, FencingToken, NodeLabel, PlannedInstant};
use simba_core::{
    job::{Event, Job, Options, Plan, Term, step},
    schedule::{Account, History, Missed, RecordedPlan},
};
use simba_parse::When;

use super::{ScheduleRecord, job_status::earlier};

/// The texts of the records that a [`ScheduleRecord`] lacks.
#[derive(Clone, Copy, Debug, Default)]
pub struct SideRecords<'a> {
    /// The record of the kind `alert`.
    pub alert: Option<&'a str>,
    /// The record of the kind `cancel`.
    pub cancel: Option<&'a str>,
}

/// What the old code makes of the evidence.
struct Old<'a> {
    record: &'a ScheduleRecord,
    history: &'a History,
    account: Account<When>,
    /// The current expression, and then the earlier ones.
    expressions: Vec<When>,
    now: PlannedInstant,
}

/// Returns the record of a job, or `None` if its expression is unknown. `routes` are the names of the routes
/// on which the converting node delivers alerts.
#[must_use]
pub fn convert(
    record: &ScheduleRecord,
    side: SideRecords<'_>,
    routes: &[String],
    now: PlannedInstant,
) -> Option<Job<When>> {
    let history = &record.history;
    let former = history.former_patterns().filter_map(|text| text.parse().ok());
    let expressions = std::iter::once(record.when.clone()?).chain(former).collect();
    let old = Old { record, history, account: record.account(now)?, expressions, now };

    let mut job = old.empty_job();
    old.fill_runs(&mut job);
    old.fill_times(&mut job);
    old.fill_health(&mut job);
    old.fill_alerts(&mut job, side.alert, routes);

    // The last acts of the old nodes that the new record knows as events.
    for (at, event) in
        old.handover(&job).into_iter().chain(runs::cancellation(&job, side.cancel).map(|event| (now, event)))
    {
        job = step(Some(&job), at, &event).0?;
    }

    // After the handover, whose leader still had the job.
    old.fill_switches(&mut job);
    Some(job)
}

/// The token of the term that leads the job. One may have begun after the lease was read.
#[must_use]
pub fn leader(record: &ScheduleRecord) -> Option<FencingToken> {
    record.token.or(record.history.runs.iter().find(|run| run.is_in_progress()).map(|run| run.token))
}

impl Old<'_> {
    fn empty_job(&self) -> Job<When> {
        let plan = self.history.plan.as_ref();
        let when = self.account.calendar().clone();
        let options = plan.map(options).unwrap_or_default();

        // A leader may have claimed a run, or won the lease, without recording its plan.
        let tokens = self.history.runs.iter().map(|run| run.token).chain(plan.map(|plan| plan.token));
        let token = tokens.chain(self.record.last_claim().map(|claim| claim.token)).max();
        let leader =
            plan.and_then(|plan| plan.node.clone()).unwrap_or_else(|| NodeLabel::sanitized("unknown"));
        let since = plan.map_or(PlannedInstant::default(), |plan| plan.since);

        let mut job = Job::new(Plan { when, options }, token.unwrap_or(FencingToken::FIRST), leader, since);
        job.pause.clone_from(&self.record.pause);
        job.skip_until = job.pause.as_ref().and_then(|pause| pause.resumed).unwrap_or_default();
        job.waiting = self.history.waiting().cloned();
        job
    }

    fn fill_switches(&self, job: &mut Job<When>) {
        let plan = self.history.plan.as_ref();

        // Only the last leader has recorded when it disabled the job, and only that is compared.
        for (node, until) in self.history.switches().rev() {
            let since = plan.filter(|_| *node == job.leader).and_then(|plan| plan.switched_off);
            job.switches.switch(since.unwrap_or_default(), node, false);
            until.inspect(|until| job.switches.switch(*until, node, true));
        }
    }

    /// The graceful stop of the last leader. The runs that were waiting then start whatever the policy.
    fn handover(&self, job: &Job<When>) -> Option<(PlannedInstant, Event<When>)> {
        let handover = self.history.handover().filter(|_| leader(self.record).is_none())?;
        let term = Term {
            token: job.token,
            node: job.leader.clone(),
            plan: job.plan.clone(),
            routes: Vec::new(),
            enabled_since: handover.at,
            awake_since: earlier(handover.next_run, std::time::Duration::from_millis(1)),
            writes_lost_until: None,
        };

        // A later leader has continued from there, even if it could not record its plan.
        let is_current = self.history.plan.as_ref().is_some_and(|plan| plan.token == job.token);
        is_current.then(|| (handover.at.max(job.cursor).min(self.now), Event::HandOver(term)))
    }
}

/// No release has recorded the options of retries. The first leader brings them.
fn options(plan: &RecordedPlan) -> Options {
    let missed = match plan.missed.as_deref().map(|text| text.split_once('=').unwrap_or((text, ""))) {
        Some(("skip", _)) => Some(Missed::Skip),
        Some(("last", count)) => count.parse().ok().map(Missed::UpTo),
        Some(("younger", age)) => age.parse().ok().map(|Exactly(age)| Missed::YoungerThan(age)),
        _ => None,
    };

    Options {
        missed: missed.unwrap_or_default(),
        retry_delay: std::time::Duration::MAX,
        // Before version 0.1.5, only the open claim says that a run may restart.
        max_restarts: plan.restarts.unwrap_or(true).then(|| plan.max_restarts.unwrap_or(u32::MAX)),
        latest_only: plan.latest_only,
        spread: plan.spread.unwrap_or_default(),
        initial_delay: plan.initial_delay,
        timeout: plan.timeout,
        overdue_after: plan.overdue_after,
        lock: plan.lock.clone(),
        definition: plan.definition.clone(),
        ..Options::default()
    }
}
