//! The definition, the pause, and how the last leader has left.

use std::time::Duration;

use simba_backend::{Exactly, FencingToken, NodeLabel, PlannedInstant};
use simba_core::{
    job::{Event, Job, Options, Plan, Term},
    schedule::{Missed, RecordedPlan},
};
use simba_parse::When;

use super::Old;
use crate::schedule::job_status::earlier;

impl Old<'_> {
    pub(super) fn empty_job(&self) -> Job<When> {
        let plan = self.history.plan.as_ref();
        let when = self.account.calendar().clone();
        let options = plan.map(options).unwrap_or_default();

        // A leader may have claimed a run, or won the lease, without recording its plan.
        let tokens = self.history.runs.iter().map(|run| run.token).chain(plan.map(|plan| plan.token));
        let token = tokens.chain(self.claim.map(|claim| claim.token)).max();
        let leader = plan.and_then(|plan| plan.node.clone()).unwrap_or_else(unknown_node);
        let since = plan.map_or(PlannedInstant::default(), |plan| plan.since);

        let mut job = Job::new(Plan { when, options }, token.unwrap_or(FencingToken::FIRST), leader, since);
        job.pause = self.pause.cloned();
        job.skip_until = self.pause.and_then(|pause| pause.resumed).unwrap_or_default();
        job.waiting = self.history.waiting().cloned();
        job
    }

    pub(super) fn fill_switches(&self, job: &mut Job<When>) {
        let plan = self.history.plan.as_ref();

        // Only the last leader has recorded when it disabled the job, and only that is compared.
        for (node, until) in self.history.switches().rev() {
            let since = plan.filter(|_| *node == job.leader).and_then(|plan| plan.switched_off);
            job.switches.switch(since.unwrap_or_default(), node, false);
            until.inspect(|until| job.switches.switch(*until, node, true));
        }
    }

    /// The plan of a leader that has left, unless a later one has continued without recording its own.
    fn last_plan(&self, job: &Job<When>) -> Option<&RecordedPlan> {
        self.history.plan.as_ref().filter(|plan| plan.token == job.token && self.leader.is_none())
    }

    /// The graceful stop of the last leader. The runs that were waiting then start whatever the policy.
    pub(super) fn handover(&self, job: &Job<When>) -> Option<(PlannedInstant, Event<When>)> {
        let handover = self.last_plan(job).and(self.history.handover())?;
        let term = Term {
            token: job.token,
            node: job.leader.clone(),
            plan: job.plan.clone(),
            routes: Vec::new(),
            enabled_since: handover.at,
            defined_since: handover.at,
            awake_since: earlier(handover.next_run, Duration::from_millis(1)),
            is_delayed: false,
            writes_lost_until: None,
        };
        Some((handover.at.max(job.cursor).min(self.now), Event::HandOver(term)))
    }

    /// A store that forgets writes in a crash has a note of each graceful stop, but not its time.
    pub(super) fn fill_stop(&self, job: &mut Job<When>) {
        if let Some(plan) = self.last_plan(job).filter(|plan| plan.stopped) {
            let last_act = job.health.idle_since.max(plan.elected.unwrap_or_default());
            job.handed_over.get_or_insert(last_act.min(self.now));
        }
    }
}

pub(super) fn unknown_node() -> NodeLabel {
    NodeLabel::sanitized("unknown")
}

/// No release has recorded the options of retries. The first leader brings them.
pub(super) fn options(plan: &RecordedPlan) -> Options {
    let missed = match plan.missed.as_deref().map(|text| text.split_once('=').unwrap_or((text, ""))) {
        Some(("skip", _)) => Some(Missed::Skip),
        Some(("last", count)) => count.parse().ok().map(Missed::UpTo),
        Some(("younger", age)) => age.parse().ok().map(|Exactly(age)| Missed::YoungerThan(age)),
        _ => None,
    };

    Options {
        missed: missed.unwrap_or_default(),
        retry_delay: Duration::MAX,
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
