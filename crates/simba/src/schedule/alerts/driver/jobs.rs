//! The check of one job: it adds the alerts that time has caused, and decides which routes get theirs now.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use simba_backend::{HeldRecord, PlannedInstant};
use simba_core::{
    job::{Alert, Entry, Kind},
    schedule::{Run, RunOutcome},
};

use super::{Alerts, Failed, JobAlert, WatchedJob, delivery::Delivery, node::is_for_summary, unreadable};
use crate::{
    client::Inspector,
    runtime::wait::lock,
    schedule::{
        alerts::{
            change::Change,
            job::SECOND_LOOK,
            route::Route,
            view::{CHECK_INTERVAL, IDLE_INTERVAL, UNUSED_INTERVAL, View, is_suspect, is_unused, with_alert},
        },
        job_status::{GRACE, between},
        record::{Job, JobEvent},
        stored::history::head,
    },
};

/// What a check has found. It stays valid if a later call of that check fails.
#[derive(Default)]
struct Findings {
    view: Option<View>,
    deliveries: Vec<Delivery>,
    /// The alert about a job that has no record to keep it in.
    unrecorded: Option<Change>,
    looks_again: bool,
}

impl Alerts {
    /// How long the caller may wait for an outcome before it calls [`check`](Self::check).
    pub fn time_until_check(&self, job: &WatchedJob) -> Duration {
        self.follow_own_copy(job);
        lock(&job.state).time_until_check(self.clock.now()).min(CHECK_INTERVAL)
    }

    /// A leader's copy shows each run and each command, which saves most reads of a frequent job.
    fn follow_own_copy(&self, job: &WatchedJob) {
        let Some((found, version)) = self.own_copy(job).map(|copy| copy.found()) else { return };
        let is_new = std::mem::replace(&mut lock(&job.state).copy_version, version) != version;
        if let Some(record) = found.job().filter(|record| is_new && self.leads(job, record)) {
            self.saw(job, record);
        }
    }

    /// Reads the job's record if that is due, and sends what is undelivered. `deliver` returns whether the
    /// route has delivered the alert. It is called for several routes at once, and must have a time limit. It
    /// is no `AsyncFn`, because the compiler cannot tell whether the future of one is `Send`.
    pub async fn check<F: Future<Output = bool>>(
        &self,
        job: &WatchedJob,
        deliver: impl Fn(Route, JobAlert) -> F,
    ) {
        if self.time_until_check(job).is_zero() && lock(&job.state).is_quiet() {
            self.sweep().await;
        }

        if self.time_until_check(job).is_zero() {
            // Boxed, so that the jobs that wait for a sweep take little memory.
            Box::pin(self.find_and_send(job, None, deliver)).await;
        }
    }

    /// Takes what [`on_outcome`](crate::schedule::Schedule::on_outcome) has reported, and sends what is
    /// undelivered.
    pub async fn on_outcome<F: Future<Output = bool>>(
        &self,
        job: &WatchedJob,
        run: &Run,
        deliver: impl Fn(Route, JobAlert) -> F,
    ) {
        if let Some(record) = self.own_copy(job).and_then(|copy| copy.job()) {
            let is_about_run =
                |alert: &Alert| alert.attempt.as_ref().is_some_and(|attempt| attempt.started == run.started);
            if run.has_failed() && run.started.is_some() && !record.outbox.alerts.iter().any(is_about_run) {
                let why = if record.health.is_failing() {
                    "an alert has reported such a failure, and the job has not recovered since"
                } else {
                    "the run was interrupted for the first time and will restart, or is no longer needed"
                };
                job.withhold(run.scheduled, why);
            }

            // Most outcomes need no call.
            self.saw(job, &record);
            let rules = lock(&job.state).rules;
            let may_add = watches_after(run, &record) && is_suspect(&record, rules, self.wall(), None);
            let is_due = lock(&job.state).due_routes(self.clock.now()).next().is_some();
            if !may_add && !is_due && cannot_run(run).is_none() {
                return;
            }
        }
        self.find_and_send(job, Some(run), deliver).await;
    }

    async fn find_and_send<F: Future<Output = bool>>(
        &self,
        job: &WatchedJob,
        outcome: Option<&Run>,
        deliver: impl Fn(Route, JobAlert) -> F,
    ) {
        let _sending = job.sending.lock().await;
        let Findings { view, deliveries, unrecorded, .. } = self.find(job, outcome).await;

        // The outcome of a later run is on its way, with the output for its alert.
        let started = outcome.and_then(|run| run.started);
        let is_later =
            |change: &Change| started.is_some() && change.run.as_ref().and_then(|run| run.started) > started;

        let mut sends = Vec::new();
        for delivery in deliveries {
            sends.push(self.send_on(job, delivery, view.as_ref(), is_later, &deliver));
        }
        join_all(sends).await;

        if let Some(change) = unrecorded {
            self.send_unrecorded(job, self.describe(&change, view.as_ref()).await, &deliver).await;
        }
    }

    async fn find(&self, job: &WatchedJob, outcome: Option<&Run>) -> Findings {
        // Routine checks wait here, so that only a few are ahead of an outcome, a delivery or a summary.
        let _routine_turn = if outcome.is_none() { self.checks.acquire().await.ok() } else { None };
        let _turn = self.calls.acquire().await;

        let mut findings = Findings::default();
        Self::checked(job, self.clock.now(), CHECK_INTERVAL);
        let Some(store) = self.store() else { return findings };
        let result = self.read_and_take(&store, job, outcome, &mut findings).await;

        let mut state = lock(&job.state);
        state.looks_again = findings.looks_again || result.is_err();
        state.set_fault(result.err().map(|(access, error)| (access, error.to_string())), self.clock.now());
        findings
    }

    async fn read_and_take(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        outcome: Option<&Run>,
        findings: &mut Findings,
    ) -> Result<(), Failed> {
        let wall = self.wall();
        let (rules, receipts, has_looked) = {
            let state = lock(&job.state);
            (state.rules, state.receipts.clone(), state.looks_again || outcome.is_some())
        };

        let Some(mut record) = self.read(store, job).await? else {
            lock(&job.state).receipts.clear();
            return self.check_without_record(store, job, wall, findings).await;
        };
        for receipt in receipts {
            self.write_receipt(store, job, receipt, true).await?;
        }
        if let Some(event) = outcome.and_then(cannot_run) {
            record = self.add_alert(store, job, wall, &event).await?.unwrap_or(record);
        }

        // The record lacks the end of this node's attempt while that is posted.
        let may_watch = outcome.is_none_or(|run| watches_after(run, &record))
            && !self.own_copy(job).is_some_and(|copy| copy.has_posted_events());
        let may_be_over = Some(record.token).filter(|_| !self.leads(job, &record));
        let is_in_doubt =
            may_watch && [None, may_be_over].iter().any(|ended| is_suspect(&record, rules, wall, *ended));
        if !is_in_doubt && lock(&job.state).due_routes(self.clock.now()).next().is_none() {
            return Ok(());
        }

        // Without the lease, the alerts that the outbox has already only lack their advice.
        let view = Self::view(store, job, &record, wall).await;
        if let Ok(view) = &view
            && is_in_doubt
            && !view.has_silent_attempt(self.timing.renew())
            && let watch = (JobEvent::Watch { ended: view.ended, remind_after: rules.remind_after })
            && let Some(next) = with_alert(&record, wall, &watch)
        {
            // A late run may be about to start.
            if self.awaits_summary(job, &next, wall) || !has_looked {
                findings.looks_again = true;
                job.withhold(wall, "a second check follows");
                return Ok(());
            }
            record = self.add_alert(store, job, wall, &watch).await?.unwrap_or(record);
        }

        let due = Vec::from_iter(lock(&job.state).due_routes(self.clock.now()));
        let is_free = |route: &Route| !lock(&job.state).is_reserved(*route, self.clock.now());
        let mut free = Vec::from_iter(due.iter().copied().filter(is_free));

        // The leader may be about to send a new alert, with the run's output.
        let is_new = record.outbox.alerts.last().is_some_and(|alert| between(alert.at, wall) < SECOND_LOOK);
        if (is_new && !has_looked) || (!free.is_empty() && self.awaits_summary(job, &record, wall)) {
            free.clear();
        } else if free.len() < due.len() {
            job.withhold(wall, "another process is sending its alerts");
        }

        let taken;
        (findings.deliveries, taken) = self.take(store, job, &free, false).await;
        findings.looks_again = findings.deliveries.len() < due.len();
        findings.view = Some(View { job: record, ..view? });
        taken
    }

    /// Whether the summary of an outage is to name the job, in place of its undelivered alerts.
    fn awaits_summary(&self, job: &WatchedJob, record: &Job, wall: PlannedInstant) -> bool {
        let Some(began) = self.outage_began() else { return false };
        let state = lock(&job.state);
        let rules = state.rules;
        if rules.skips_store_alerts || !state.routes.iter().any(|route| is_for_summary(record, *route, began))
        {
            return false;
        }
        drop(state);

        if rules.is_disabled {
            job.withhold(wall, "another host's summary of the outage may name it");
        } else {
            job.withhold(wall, "the summary of the outage will name it");
            lock(&self.outage).want_summary(self.clock.now());
        }
        true
    }
}

/// A job that no node has converted from an earlier release. Its leader alerts, if it has one.
impl Alerts {
    async fn check_without_record(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        wall: PlannedInstant,
        findings: &mut Findings,
    ) -> Result<(), Failed> {
        let lease = store.who(job.name.as_str()).await.map_err(unreadable)?;
        if let Some(leader) = lease.as_ref().and_then(|lease| lease.held.as_ref()) {
            let mut state = lock(&job.state);
            state.check_delay = delay_without_record(leader);
            state.told_without_record.clear();
            return Ok(());
        }

        lock(&job.state).check_delay = UNUSED_INTERVAL;
        let found = store.schedule(job.name.as_str()).await.map_err(unreadable)?;
        let Some(record) =
            found.filter(|found| !found.is_converted && found.leader.is_none()).and_then(|found| found.job)
        else {
            return Ok(());
        };

        let view = View::new(Arc::clone(&record), lease, wall);
        let is_off = is_unused(&record, lock(&job.state).rules);
        let problem = record.problem(wall, view.ended).filter(|_| !is_off && !record.is_paused(wall));
        if let Some(problem) = problem {
            let alert = Alert {
                number: 0,
                kind: problem.kind,
                at: wall,
                previous: None,
                scheduled: Some(problem.scheduled),
                attempt: None,
            };
            findings.unrecorded = Some(Change::of(&record, &alert));
            findings.view = Some(view);
        }
        Ok(())
    }

    /// The nodes cannot agree on a sender without a record, so each sends this alert once.
    async fn send_unrecorded<F: Future<Output = bool>>(
        &self,
        job: &WatchedJob,
        alert: JobAlert,
        deliver: &impl Fn(Route, JobAlert) -> F,
    ) {
        let routes = {
            let state = lock(&job.state);
            let lacks_it = |route: &Route| {
                !state.told_without_record.contains(route) && state.is_due(*route, self.clock.now())
            };
            Vec::from_iter(state.routes.iter().copied().filter(lacks_it))
        };

        for route in routes {
            let is_delivered = deliver(route, alert.clone()).await;
            let mut state = lock(&job.state);
            state.attempted(route, alert.change.number, is_delivered, self.clock.now());
            state.told_without_record.extend(is_delivered.then_some(route));
        }
    }
}

/// A leader that has just begun may be about to write the record. Any other belongs to an earlier release.
pub(super) fn delay_without_record(leader: &HeldRecord) -> Duration {
    if leader.held_for < GRACE { CHECK_INTERVAL } else { IDLE_INTERVAL }
}

/// Whether this outcome calls for `Watch` without a second check. It does if a run blocks these times, if no
/// run catches up on them, or if a failure may be due for its reminder.
fn watches_after(run: &Run, record: &Job) -> bool {
    match run.outcome {
        RunOutcome::Missed => run.error.is_some() || (record.open.is_empty() && !record.is_busy()),
        _ => run.has_failed() && record.health.failed.is_some(),
    }
}

/// The event for a run that this host could not start, and that the record therefore lacks.
fn cannot_run(run: &Run) -> Option<JobEvent> {
    (run.outcome == RunOutcome::Failed && run.started.is_none()).then(|| {
        let mut attempt = Entry::new(run.scheduled, Kind::Scheduled, run.outcome, run.token);
        attempt.node.clone_from(&run.node);
        attempt.report.error = run.error.as_deref().map(head);
        JobEvent::CannotRun(attempt)
    })
}
