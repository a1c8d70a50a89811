//! One process that runs jobs and sends alerts, as `simba cron` does.

use std::{
    collections::BTreeMap,
    future::pending,
    sync::{Arc, Mutex, MutexGuard},
};

use simba::{
    Election, Interrupt, LeaseName, Simba, Timing,
    schedule::{
        Run, StopReason, Tick,
        alerts::{Advice, Alerts, Condition, JobAlert, NodeAlert, WatchedJob},
    },
};
use tokio::{sync::mpsc, task::JoinSet, time::sleep};

use super::{
    definition::Definition,
    evidence::{Alert, Attempt, Cause, Evidence, Outcome},
};
use crate::site::{Site, WALL, ms};

/// What all processes of a world share.
#[derive(Clone)]
pub(super) struct Scene {
    pub(super) site: Site,
    pub(super) timing: Timing,
    shared: Arc<Mutex<Shared>>,
}

#[derive(Default)]
pub(super) struct Shared {
    pub(super) evidence: Evidence,
    /// The times that operators have passed to `trigger --at`.
    pub(super) backfills: Vec<u64>,
    /// When each dead node crashed.
    crashes: BTreeMap<usize, u64>,
    /// Until when the mailer of each host fails.
    pub(super) broken_mailers: BTreeMap<u32, u64>,
    /// Until when each host lacks the jobs' programs.
    pub(super) missing_programs: BTreeMap<u32, u64>,
}

impl Scene {
    pub(super) fn new(site: &Site, timing: Timing) -> Self {
        Self { site: site.clone(), timing, shared: Arc::default() }
    }

    pub(super) fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap()
    }

    pub(super) fn now(&self) -> u64 {
        WALL + self.site.time.elapsed()
    }

    /// Counts an event, and adds it to the trace.
    pub(super) fn note(&self, event: &'static str, details: std::fmt::Arguments<'_>) {
        let mut state = self.site.state();
        state.count(event);
        state.log(format_args!("* {event}: {details}"));
    }
}

/// A process, as its tasks see it.
#[derive(Clone)]
struct Place {
    scene: Scene,
    host: u32,
    node: usize,
}

pub(super) struct Process {
    place: Place,
    pub(super) simba: Simba,
    alerts: Arc<Alerts>,
    jobs: BTreeMap<usize, (Election, mpsc::UnboundedSender<Run>)>,
    reporters: JoinSet<()>,
    watchers: JoinSet<()>,
}

impl Process {
    pub(super) fn start(scene: &Scene, host: u32) -> Self {
        let (node, builder) = scene.site.add_node();
        let simba = builder.node(format!("host-{host}")).timing(scene.timing).build().unwrap();
        let place = Place { scene: scene.clone(), host, node };
        scene.shared().evidence.starts.push(scene.now());
        scene.note("start", format_args!("n{node} on host {host}"));

        let alerts = Arc::new(Alerts::new(Arc::new(scene.site.time), scene.timing));
        alerts.connected(&simba);

        let mut watchers = JoinSet::new();
        watchers.spawn_local(place.clone().report_outages(Arc::clone(&alerts)));
        Self { place, simba, alerts, jobs: BTreeMap::new(), reporters: JoinSet::new(), watchers }
    }

    pub(super) const fn node(&self) -> usize {
        self.place.node
    }

    pub(super) fn election(&self, index: usize) -> Option<&Election> {
        self.jobs.get(&index).map(|(election, _)| election)
    }

    /// Starts, replaces or disables a job, as a reload does.
    pub(super) async fn load(&mut self, index: usize, job: &Definition) {
        if !job.is_enabled {
            self.simba.local_schedule(&job.name).switch_off();
            self.alerts.retain(|name| *name != job.name);
            if let Some((election, _)) = self.jobs.remove(&index) {
                election.stop_after_run().await;
            }
            return;
        }

        let (sender, outcomes) = mpsc::unbounded_channel();
        let started = self.jobs.get(&index);
        let reports = started.map_or(&sender, |(_, sender)| sender).clone();
        let place = self.place.clone();

        let mut options = job.options.clone();
        options.priority = options.priority.map(|priority| priority + place.host);
        let schedule = self
            .simba
            .schedule(job.name.as_str(), job.when.clone())
            .unwrap()
            .options(options)
            .interrupt(job.interrupt)
            .stop_margin(place.stop_margin())
            .check(move || place.check_program())
            .on_outcome(move |run| drop(reports.send(run.clone())));

        let state = (self.place.clone(), job.clone());
        let work = move |tick, (place, job): (Place, Definition)| place.work(index, job, tick);
        let watched = self.alerts.watch(&job.name, job.rules);
        if let Some((election, _)) = started {
            return schedule.replace(election, state, work).unwrap();
        }

        let election = schedule.run(state, work).unwrap();
        let reporter =
            self.place.clone().report_job(Arc::clone(&self.alerts), watched, election.clone(), outcomes);
        self.reporters.spawn_local(reporter);
        self.jobs.insert(index, (election, sender));
    }

    pub(super) fn crash(self) {
        self.place.scene.site.state().nodes[self.node()].is_dead = true;
        self.place.scene.shared().crashes.insert(self.node(), self.place.scene.now());
        drop(self.simba.close());
    }

    pub(super) async fn stop(mut self, waits_for_runs: bool) {
        for (election, _) in std::mem::take(&mut self.jobs).into_values() {
            self.reporters.spawn_local(async move {
                if waits_for_runs { election.stop_after_run().await } else { election.stop().await }
            });
        }
        self.reporters.join_all().await;

        self.watchers.shutdown().await;
        self.alerts.report(true, async |alert| self.place.mail_node_alert(alert).await).await;
        self.simba.close().await;
    }
}

/// Records the end of an attempt, also if Simba drops the work.
struct Running<'a> {
    scene: &'a Scene,
    tick: &'a Tick,
    node: usize,
    job: usize,
    attempt: usize,
    outcome: Outcome,
    progress_timeout: Option<std::time::Duration>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        let is_timed_out =
            self.tick.stop_reason() == Some(StopReason::TimedOut) && self.tick.term().is_valid();
        let mut shared = self.scene.shared();
        // Work dies with its process, even if the simulation drops it later.
        let end = shared.crashes.get(&self.node).copied().unwrap_or(self.scene.now());
        // The evidence is gone once the world is over.
        let Some(job) = shared.evidence.jobs.get_mut(self.job) else { return };

        let attempt = &mut job.attempts[self.attempt];
        attempt.end = end;
        attempt.outcome = if is_timed_out { Outcome::Failed } else { self.outcome };
        self.scene.note("end of a run", format_args!("{} {attempt:?}", job.name));

        // After a progress timeout the node stays away for a while.
        if self.progress_timeout.is_some_and(|limit| ms(attempt.end - attempt.start) >= limit) {
            job.stalls.push(attempt.end);
        }
    }
}

impl Place {
    /// The default `kill_after`.
    fn stop_margin(&self) -> std::time::Duration {
        (self.scene.timing.lease() / 5).min(ms(10_000))
    }

    fn is_dead(&self) -> bool {
        self.scene.site.state().nodes[self.node].is_dead
    }

    fn has_store_fault(&self) -> bool {
        let state = self.scene.site.state();
        let node = &state.nodes[self.node];
        let until = node.failing_call.map_or(0, |(_, until)| until).max(node.cut_until);
        state.now < until || state.fault_rate > 0
    }

    fn check_program(&self) -> Result<(), &'static str> {
        let is_missing = self.scene.shared().missing_programs.get(&self.host) > Some(&self.scene.now());
        if is_missing { Err("no such program") } else { Ok(()) }
    }

    async fn work(self, index: usize, job: Definition, tick: Tick) -> Result<(), &'static str> {
        if self.is_dead() {
            return Err("crashed");
        }
        if tick.term().is_valid() && tick.term().remaining() <= self.stop_margin() {
            self.scene.site.state().violate(format!("admission: {} starts only to be stopped", job.name));
        }

        let mut running = self.record_start(index, &tick);
        running.progress_timeout = job.options.progress_timeout;
        let (duration, fails) = self.draw_run(&job, &tick);
        let stopped = async {
            tick.term().revoked().await;
            if job.interrupt == Interrupt::Graceful && !self.is_dead() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = stopped => return Err("lost its lease"),
            _ = tick.stopped() => return Err("was stopped"),
            () = sleep(ms(duration)) => {}
        }

        running.outcome = match fails {
            _ if self.is_dead() => Outcome::Stopped,
            false => Outcome::Succeeded,
            true if tick.term().is_valid() => Outcome::Failed,
            true => Outcome::Stopped,
        };
        if fails { Err("failed") } else { Ok(()) }
    }

    /// Returns the duration of an attempt, and whether it fails.
    fn draw_run(&self, job: &Definition, tick: &Tick) -> (u64, bool) {
        if self.scene.now() >= self.scene.shared().evidence.calm_from {
            return (100, false);
        }

        let rng = &mut self.scene.site.state().rng;
        let longest =
            if rng.chance(if tick.is_by_hand() { 400 } else { 30 }) { 120_000 } else { job.duration };
        (rng.between(1, longest), rng.chance(job.failure_rate))
    }

    fn record_start<'a>(&'a self, job: usize, tick: &'a Tick) -> Running<'a> {
        let scheduled = tick.planned_millis();
        let cause = match tick.is_by_hand() {
            false => Cause::Schedule,
            true if self.scene.shared().backfills.contains(&scheduled) => Cause::Backfill,
            true => Cause::Trigger,
        };
        let attempt = Attempt {
            scheduled,
            cause,
            token: tick.token().get(),
            retry: tick.retry(),
            start: self.scene.now(),
            end: u64::MAX,
            outcome: Outcome::Stopped,
        };
        let event = if tick.retry() > 0 { "retry" } else { "run" };
        self.scene
            .note(event, format_args!("{} {cause:?} {scheduled} on n{}", tick.term().name(), self.node));

        let attempts = &mut self.scene.shared().evidence.jobs[job].attempts;
        attempts.push(attempt);
        Running {
            scene: &self.scene,
            tick,
            node: self.node,
            job,
            attempt: attempts.len() - 1,
            outcome: Outcome::Stopped,
            progress_timeout: None,
        }
    }

    async fn report_job(
        self,
        alerts: Arc<Alerts>,
        job: Arc<WatchedJob>,
        election: Election,
        mut outcomes: mpsc::UnboundedReceiver<Run>,
    ) {
        let deliver = async |alert: &JobAlert| {
            let was_struck =
                self.has_store_fault() || alert.store_error.is_some() || alerts.store().is_none();
            let is_delivered = self.mail().await;
            if is_delivered {
                let kind = match alert.change.condition {
                    Condition::Healthy => "recovered",
                    Condition::Failing => "failing",
                    Condition::Overdue => "overdue",
                    Condition::Hung => "hung",
                };
                self.record_alert(election.name(), kind, &alert.advice);

                if was_struck || self.has_store_fault() {
                    let jobs = &mut self.scene.shared().evidence.jobs;
                    let job = jobs.iter_mut().find(|job| job.name == election.name().as_str()).unwrap();
                    job.unrecorded_alerts.push(self.scene.now());
                }
            }
            is_delivered
        };

        loop {
            tokio::select! {
                biased;
                Some(run) = outcomes.recv() => alerts.on_outcome(&job, &run, &deliver).await,
                () = election.ended() => return,
                () = sleep(alerts.time_until_check(&job)) => alerts.check(&job, &deliver).await,
            }
        }
    }

    async fn report_outages(self, alerts: Arc<Alerts>) {
        loop {
            sleep(ms(1_000)).await;
            alerts.observe(false);
            alerts.report(false, async |alert| self.mail_node_alert(alert).await).await;
        }
    }

    async fn mail_node_alert(&self, alert: &NodeAlert) -> Vec<LeaseName> {
        if !self.mail().await {
            return Vec::new();
        }

        let event = match alert {
            NodeAlert::Unreachable(_) => "unreachable",
            NodeAlert::Unreadable(_) => "unreadable",
            NodeAlert::Summary { jobs, .. } => {
                jobs.iter().flatten().for_each(|job| self.record_alert(&job.name, "store_up", &job.advice));
                "summary"
            }
        };
        self.scene.note(event, format_args!("n{}", self.node));

        let evidence = &mut self.scene.shared().evidence;
        evidence.store_alerts.push(self.scene.now());
        evidence.jobs.iter().map(|job| LeaseName::new(&job.name).unwrap()).collect()
    }

    /// Takes a while, so that crashes hit deliveries.
    async fn mail(&self) -> bool {
        let duration = self.scene.site.state().rng.pick(&[50, 50, 2_000, 10_000]);
        sleep(ms(duration)).await;

        let works = self.scene.shared().broken_mailers.get(&self.host) <= Some(&self.scene.now());
        if !works {
            self.scene.note("failed mail", format_args!("n{}", self.node));
        }
        works
    }

    fn record_alert(&self, name: &LeaseName, kind: &'static str, advice: &Advice) {
        self.scene.note(kind, format_args!("{name} from n{}, {advice:?}", self.node));
        let offer = match *advice {
            Advice::Trigger { at, had_started } => Some((at.as_millis(), had_started)),
            _ => None,
        };

        let jobs = &mut self.scene.shared().evidence.jobs;
        let job = jobs.iter_mut().find(|job| job.name == name.as_str()).unwrap();
        job.alerts.push(Alert { at: self.scene.now(), kind: kind.to_owned(), offer });
    }
}
