//! The alerts about a whole node.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::{FutureExt, StreamExt, future::join_all, stream};
use simba_backend::{LeaseName, PlannedInstant};
use simba_core::{Instant, SessionStatus};

use super::{Alerts, WatchedJob, delivery::Delivery};
use crate::{
    runtime::wait::lock,
    schedule::{
        alerts::{
            advice::Advice,
            change::Change,
            job::{Fault, undelivered},
            outage::{Access, FAULT_AFTER, Undelivered},
            route::{Route, node_routes},
            view::{has_lost_run_since, with_alert},
        },
        job_status::{GRACE, earlier},
        record::{Found, JOB, Job, JobEvent},
        started::StartedSchedule,
    },
};

/// How often all jobs are searched for a fault. That needs no call.
const FAULT_SEARCH: Duration = Duration::from_secs(3);

/// How many jobs one summary names. A webhook may post only its subject, so all must fit there.
const JOBS_PER_SUMMARY: usize = 10;

/// How many routes get a node's alert at the same time. One that hangs must not delay the others.
const CONCURRENT_ROUTES: usize = 20;

/// The routes of the node's alerts, each with its jobs in order.
type Routes = BTreeMap<Route, Vec<LeaseName>>;

/// An alert about a whole node. It names only jobs that have the route which it takes.
#[derive(Clone, Debug)]
pub enum NodeAlert {
    /// It has had no working session since this time.
    Unreachable(PlannedInstant),
    /// Its session works, but it cannot read the state of some jobs.
    Unreadable {
        /// Those among them that have the route.
        jobs: Vec<LeaseName>,
        /// One of the errors.
        cause: String,
    },
    /// Its session works, but it cannot write the records of some jobs, which therefore do not run here.
    Unwritable {
        /// Those among them that have the route.
        jobs: Vec<LeaseName>,
        /// One of the errors.
        cause: String,
    },
    /// The store works again. A route gets several of these if the outage has affected many of its jobs.
    Summary {
        /// The duration of the outage.
        lasted: Duration,
        /// The jobs that the outage has affected. The subject must name each of them, because the summary
        /// replaces their own alerts. `None` if the node does not know them.
        jobs: Option<Vec<JobBehind>>,
    },
}

/// A job that a summary names.
#[derive(Clone, Debug)]
pub struct JobBehind {
    /// The job.
    pub name: LeaseName,
    /// Whether a run was interrupted or missed, and will not start by itself. Otherwise the job is only late.
    pub has_lost_run: bool,
    /// What applies now.
    pub advice: Advice,
}

/// The jobs whose records have been unreadable or unwritable for a while.
#[derive(Debug, Default)]
pub(super) struct Faults {
    lasting: BTreeMap<LeaseName, Fault>,
    searched_at: Option<Instant>,
    /// The last time without a session. The outage explains the calls that have failed until then.
    down_at: Option<Instant>,
}

impl Alerts {
    /// Follows the session without a call to the store. Call it about once a second. `cannot_connect` counts
    /// until there is a client.
    pub fn observe(&self, cannot_connect: bool) {
        let is_down = self.client().map_or(cannot_connect, |client| {
            matches!(client.status(), SessionStatus::Opening | SessionStatus::Suspended)
        });

        let now = self.clock.now();
        let mut faults = lock(&self.faults);
        if is_down {
            faults.down_at = Some(now);
        } else if faults.searched_at.is_none_or(|at| now.saturating_since(at) >= FAULT_SEARCH) {
            let mut all = self.all_faults();
            all.retain(|name, fault| {
                let since = faults.down_at.map_or(fault.since, |down_at| down_at.max(fault.since));
                faults.lasting.contains_key(name) || now.saturating_since(since) >= FAULT_AFTER
            });
            faults.lasting = all;
            faults.searched_at = Some(now);
        }

        let with_session = faults.lasting.values().next().map_or(Access::Works, |fault| fault.access);
        lock(&self.outage).observe(if is_down { Access::Unreachable } else { with_session }, now);
    }

    /// Takes over an outage whose beginning an earlier process has reported this long ago. Call it once there
    /// is a client.
    pub fn inherit_outage(&self, lasted: Duration) {
        lock(&self.outage).inherit(lasted, self.clock.now());
    }

    /// The faults of the schedules, and of the checks.
    fn all_faults(&self) -> BTreeMap<LeaseName, Fault> {
        let mut faults = BTreeMap::new();
        for started in self.client().map_or_default(|client| StartedSchedule::all(client.shared())) {
            let record = &started.context.record;
            if let Some((since, error)) = record.write_failure() {
                let fault = Fault { since, access: Access::Unwritable, cause: error.to_string() };
                faults.insert(record.name().clone(), fault);
            }
        }

        for (name, job) in lock(&self.jobs).iter() {
            let state = lock(&job.state);
            if let Some(fault) = state.fault.clone().filter(|_| !state.rules.is_disabled) {
                // A write begins with a read, so a failed read is the better explanation.
                let since =
                    faults.get(name).map_or(fault.since, |other: &Fault| other.since.min(fault.since));
                faults.insert(name.clone(), Fault { since, ..fault });
            }
        }
        faults
    }

    fn routes(&self) -> Routes {
        let mut routes = Vec::new();
        for (name, job) in lock(&self.jobs).iter() {
            routes.extend(lock(&job.state).node_routes().iter().map(|route| (*route, name.clone())));
        }

        let mut routes = node_routes(routes);
        if let Some(route) = self.own_route {
            routes.entry(route).or_default();
        }
        routes
    }

    /// Sends the node's alert, if one is undelivered. `deliver` gets a route with the jobs that have it, and
    /// returns whether it has delivered the alert. Two calls must not overlap.
    pub async fn report<F: Future<Output = bool>>(
        &self,
        is_exiting: bool,
        deliver: impl Fn(Route, Vec<LeaseName>, NodeAlert) -> F,
    ) {
        let Some(undelivered) = lock(&self.outage).undelivered(is_exiting, self.clock.now()) else { return };
        let lasted = lock(&self.outage).lasted();

        lock(&self.outage).may_have_new_routes = false;
        let routes = self.routes();

        let send_one = |(route, alert): (Route, NodeAlert)| {
            deliver(route, routes[&route].clone(), alert).map(move |is_delivered| (route, is_delivered))
        };
        let send = |alerts: Vec<(Route, NodeAlert)>| {
            stream::iter(alerts).map(send_one).buffer_unordered(CONCURRENT_ROUTES).collect::<Vec<_>>()
        };

        let mut results = BTreeMap::new();
        let mut affected = None;
        if let Undelivered::Summary { was_reported } = undelivered
            && !routes.is_empty()
        {
            affected = self.affected_jobs(&routes, was_reported).await;
            for jobs in affected.as_deref().unwrap_or_default().chunks(JOBS_PER_SUMMARY) {
                self.summarize(jobs, was_reported, &routes, &mut results, send).await;
            }
        }

        let faults = lock(&self.faults).lasting.clone();
        let cause = || faults.values().next().map_or("unknown", |fault| &fault.cause).to_owned();
        let faulty =
            |jobs: &[LeaseName]| jobs.iter().filter(|name| faults.contains_key(*name)).cloned().collect();
        let alert_for = |jobs: &[LeaseName]| match undelivered {
            Undelivered::Beginning(Access::Unreadable) => {
                NodeAlert::Unreadable { jobs: faulty(jobs), cause: cause() }
            }
            Undelivered::Beginning(Access::Unwritable) => {
                NodeAlert::Unwritable { jobs: faulty(jobs), cause: cause() }
            }
            Undelivered::Beginning(_) => NodeAlert::Unreachable(earlier(self.wall(), lasted)),
            Undelivered::Summary { .. } | Undelivered::Repetition => {
                NodeAlert::Summary { lasted, jobs: affected.as_ref().map(|_| Vec::new()) }
            }
        };

        let now = self.clock.now();
        let others = routes.iter().filter(|(route, _)| {
            !results.contains_key(*route) && lock(&self.outage).needs(**route, undelivered, now)
        });
        let alerts = others.map(|(route, jobs)| (*route, alert_for(jobs))).collect();
        results.extend(send(alerts).await);

        let results: Vec<_> = results.into_iter().collect();
        lock(&self.outage).sent(undelivered, &results, |route| routes.contains_key(route), self.clock.now());
    }

    /// The jobs that a summary may have to name. Those with the same routes are together, to share one.
    async fn affected_jobs(&self, routes: &Routes, was_reported: bool) -> Option<Vec<Arc<WatchedJob>>> {
        let began = self.outage_began()?;
        let wall = self.wall();

        let mut affected = Vec::new();
        for stored in self.store()?.records(JOB, "").await.ok()? {
            let Some(job) = lock(&self.jobs).get(&stored.name).cloned() else { continue };
            let Found::Job(record) = Found::of(Some(&stored)) else { continue };

            let own_routes = lock(&job.state).node_routes().to_vec();
            let ended = Some(record.token).filter(|_| !self.leads(&job, &record));
            let is_affected = || {
                has_lost_run_since(&record, began)
                    || own_routes.iter().any(|route| is_for_summary(&record, *route, began))
                    || with_alert(
                        &record,
                        wall,
                        &JobEvent::Behind { ended, grace: self.summary_grace(was_reported) },
                    )
                    .is_some()
            };
            if own_routes.iter().any(|route| routes.contains_key(route)) && is_affected() {
                affected.push((own_routes, job));
            }
        }

        affected.sort_by(|(one, _), (other, _)| one.cmp(other));
        Some(affected.into_iter().map(|(_, job)| job).collect())
    }

    /// Sends each route a summary that names its jobs among these, unless that route has just failed. On
    /// every other route, a job then sends its own alert.
    async fn summarize<F: Future<Output = Vec<(Route, bool)>>>(
        &self,
        jobs: &[Arc<WatchedJob>],
        was_reported: bool,
        routes: &Routes,
        results: &mut BTreeMap<Route, bool>,
        send: impl Fn(Vec<(Route, NodeAlert)>) -> F,
    ) {
        let mut named: BTreeMap<Route, Vec<JobBehind>> = BTreeMap::new();
        let mut covered = Vec::new();

        let is_usable = |route: &Route| routes.contains_key(route) && results.get(route) != Some(&false);
        let usable_routes =
            |job: &WatchedJob| Vec::from_iter(lock(&job.state).routes.iter().copied().filter(is_usable));

        // The jobs are read together, or the first would have finished by the time that the summary is sent.
        let _sending = join_all(jobs.iter().map(|job| job.sending.lock())).await;
        let lines =
            join_all(jobs.iter().map(|job| self.take_for_summary(job, usable_routes(job), was_reported)))
                .await;

        for (job, line) in jobs.iter().zip(lines) {
            let Some((behind, deliveries)) = line else { continue };
            for route in usable_routes(job) {
                named.entry(route).or_default().push(behind.clone());
            }
            covered.push((job, deliveries));
        }

        let lasted = lock(&self.outage).lasted();
        let summaries =
            named.into_iter().map(|(route, jobs)| (route, NodeAlert::Summary { lasted, jobs: Some(jobs) }));
        results.extend(send(summaries.collect()).await);

        let results = &*results;
        let record_results = async |(job, deliveries): (&Arc<WatchedJob>, Vec<Delivery>)| {
            for delivery in deliveries {
                // A route that has heard of an earlier problem still gets the recovery.
                let replaced = delivery.changes.len() - usize::from(delivery.ends_with_recovery());
                let is_delivered = results.get(&delivery.route) == Some(&true);
                self.release(job, delivery.receipt(is_delivered.then_some(replaced))).await;
            }
        };
        let mut receipts = Vec::new();
        for job in covered {
            receipts.push(record_results(job));
        }
        join_all(receipts).await;
    }

    /// Returns a job's line in the summary, and the alerts that it replaces on these routes.
    async fn take_for_summary(
        &self,
        job: &WatchedJob,
        mut routes: Vec<Route>,
        was_reported: bool,
    ) -> Option<(JobBehind, Vec<Delivery>)> {
        let store = self.store()?;
        let began = self.outage_began()?;
        let wall = self.wall();
        let record = self.read(&store, job).await.ok()??;
        let mut view = Self::view(&store, job, &record, wall).await.ok()?;

        let behind = JobEvent::Behind { ended: view.ended, grace: self.summary_grace(was_reported) };
        let follows_outage = |next: Job| routes.iter().any(|route| is_for_summary(&next, *route, began));
        if with_alert(&record, wall, &behind).is_some_and(follows_outage) {
            view.job = self.add_alert(&store, job, wall, &behind).await.ok()??;
        }

        routes.retain(|route| is_for_summary(&view.job, *route, began));
        let deliveries = self.take(&store, job, &routes, true).await.0;

        let change =
            deliveries.iter().flat_map(|delivery| &delivery.changes).rfind(|change| change.is_problem());
        let has_lost_run = change.is_some_and(Change::is_lost) || has_lost_run_since(&view.job, began);
        let line = JobBehind { name: job.name.clone(), has_lost_run, advice: Advice::of(&view, change) };
        (has_lost_run || !deliveries.is_empty()).then_some((line, deliveries))
    }

    /// How late a job may be at the end of an outage, before the summary names it.
    fn summary_grace(&self, was_reported: bool) -> Duration {
        // After an outage that nobody has heard of, a job is news only if it would alert by itself.
        if was_reported { self.timing.renew() } else { GRACE }
    }
}

/// Whether the outage that `began` then explains all problems that a route lacks. If it also lacks an
/// earlier failure, it gets the job's own alerts.
pub(super) fn is_for_summary(record: &Job, route: Route, began: PlannedInstant) -> bool {
    let changes = undelivered(&record.outbox, route).map(|alert| Change::of(record, alert));
    let mut problems = changes.filter(Change::is_problem).peekable();
    problems.peek().is_some() && problems.all(|problem| problem.may_follow_outage(began))
}
