//! The alerts about a whole node.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use futures_util::{FutureExt, StreamExt, future::join_all, stream};
use simba_backend::{LeaseName, PlannedInstant};
use simba_core::SessionStatus;

use super::{Alerts, WatchedJob};
use crate::{
    runtime::wait::lock,
    schedule::{
        alerts::{
            advice::Advice,
            job::{CheckReason, Delivery},
            outage::{Access, UNREADABLE_AFTER, Undelivered},
            record::AlertRecord,
            route::{Route, node_routes},
            view::View,
        },
        job_status::{GRACE, earlier},
    },
};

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

impl Alerts {
    /// Follows the session without a call to the store. Call it about once a second. `cannot_connect` counts
    /// until there is a client.
    pub fn observe(&self, cannot_connect: bool) {
        let is_down = self.client().map_or(cannot_connect, |client| {
            matches!(client.status(), SessionStatus::Opening | SessionStatus::Suspended)
        });

        let access = if is_down {
            // The outage explains the reads that have failed just now.
            let now = self.clock.now();
            for job in lock(&self.jobs).values() {
                lock(&job.state)
                    .unreadable
                    .take_if(|(since, _)| now.saturating_since(*since) < UNREADABLE_AFTER);
            }
            Access::Unreachable
        } else if self.unreadable_jobs().is_empty() {
            Access::Works
        } else {
            Access::Unreadable
        };
        lock(&self.outage).observe(access, self.clock.now());
    }

    /// Takes over an outage whose beginning an earlier process has reported this long ago. Call it once there
    /// is a client.
    pub fn inherit_outage(&self, lasted: Duration) {
        lock(&self.outage).inherit(lasted, self.clock.now());
    }

    fn unreadable_jobs(&self) -> Vec<(LeaseName, String)> {
        let has_failed_reads = self.has_failed_reads.swap(false, Ordering::SeqCst);
        if !has_failed_reads {
            return Vec::new();
        }

        let now = self.clock.now();
        let unreadable = |job: &Arc<WatchedJob>| {
            let state = lock(&job.state);
            let (since, why) = state.unreadable.clone().filter(|_| !state.rules.is_disabled)?;
            self.has_failed_reads.store(true, Ordering::SeqCst);
            (now.saturating_since(since) >= UNREADABLE_AFTER).then(|| (job.name.clone(), why))
        };
        lock(&self.jobs).values().filter_map(unreadable).collect()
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

        let unreadable = self.unreadable_jobs();
        let alert_for = |jobs: &[LeaseName]| match undelivered {
            Undelivered::Beginning(Access::Unreadable) => NodeAlert::Unreadable {
                jobs: unreadable
                    .iter()
                    .map(|(name, _)| name.clone())
                    .filter(|name| jobs.binary_search(name).is_ok())
                    .collect(),
                cause: unreadable.first().map_or("unknown", |(_, why)| why).to_owned(),
            },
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
        let moment = self.moment(CheckReason::Timer);
        let began = moment.outage_began?;

        let mut affected = Vec::new();
        for found in self.store()?.schedules("").await.ok()? {
            let Some(job) = lock(&self.jobs).get(&found.name).cloned() else { continue };
            let found = self.with_unsaved_runs(found);
            let view = self.view(&job, &found, moment.wall);

            let state = lock(&job.state);
            let is_served = state.node_routes().iter().any(|route| routes.contains_key(route));
            let has_news =
                || state.likely_change(&view, self.summary_grace(&view, was_reported), moment.now).is_some();
            if is_served && (view.has_lost_run_since(began, state.rules) || has_news()) {
                affected.push((state.routes.clone(), Arc::clone(&job)));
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

        // The jobs are read together, or the first would have finished by the time that the summary is sent.
        let sending = join_all(jobs.iter().map(|job| job.sending.lock())).await;
        let lines = join_all(jobs.iter().map(|job| self.take_for_summary(job, was_reported))).await;

        for ((job, sending), line) in jobs.iter().zip(sending).zip(lines) {
            let Some((behind, deliveries)) = line else { continue };

            let is_usable = |route: &&Route| routes.contains_key(route) && results.get(route) != Some(&false);
            let taken: Vec<_> = lock(&job.state).routes.iter().filter(is_usable).copied().collect();
            for route in &taken {
                named.entry(*route).or_default().push(behind.clone());
            }
            covered.push((job, deliveries, taken, sending));
        }

        let lasted = lock(&self.outage).lasted();
        let summaries =
            named.into_iter().map(|(route, jobs)| (route, NodeAlert::Summary { lasted, jobs: Some(jobs) }));
        results.extend(send(summaries.collect()).await);

        for (job, deliveries, taken, _sending) in covered {
            let note = |record: &mut AlertRecord| {
                for (route, changes) in &deliveries {
                    if taken.contains(route) && results[route] {
                        record.deliveries.delivered(*route, changes);
                    } else {
                        record.deliveries.open(*route);
                    }
                }
            };
            if !deliveries.is_empty() {
                self.sent(job, true, note).await;
            }
        }
    }

    /// Returns a job's line in the summary, and the alert that it replaces on each route.
    async fn take_for_summary(
        &self,
        job: &WatchedJob,
        was_reported: bool,
    ) -> Option<(JobBehind, Vec<Delivery>)> {
        let moment = self.moment(CheckReason::Timer);
        let found = self.read(job).await?;
        let view = self.view(job, &found, moment.wall);

        // An earlier failure that a route still lacks keeps its own alert.
        let reason = CheckReason::Summary(self.summary_grace(&view, was_reported));
        let (mut deliveries, _) = self.take_undelivered(job, Some(&view), reason).await;
        for (_, changes) in &mut deliveries {
            changes.drain(..changes.len() - 1);
        }

        let change = deliveries.first().map(|(_, changes)| &changes[0]);
        let rules = lock(&job.state).rules;
        let has_lost_run =
            change.and_then(|change| change.run.as_ref()).is_some_and(|run| !view.restarts(run, rules))
                || moment.outage_began.is_some_and(|began| view.has_lost_run_since(began, rules));
        if change.is_none() && !has_lost_run {
            return None;
        }

        let behind =
            JobBehind { name: job.name.clone(), has_lost_run, advice: self.advice(job, &view, change) };
        Some((behind, deliveries))
    }

    /// How late a job may be at the end of an outage, before the summary names it.
    fn summary_grace(&self, view: &View<'_>, was_reported: bool) -> Duration {
        // After an outage that nobody has heard of, a job is news only if it would alert by itself.
        let usual = if was_reported { self.timing.renew() } else { GRACE };
        if view.missed_times().is_some() { Duration::ZERO } else { usual }
    }
}
