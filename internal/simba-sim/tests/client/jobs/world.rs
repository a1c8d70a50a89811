//! A world: a few hosts run a few jobs, while operators and faults interfere. Then everything works for a
//! while, and the checker judges.

use std::{iter::successors, num::NonZeroU32};

use simba::{
    PlannedInstant, Simba, Timing, control,
    schedule::{Calendar, CancelError, PauseOptions, RunOutcome, alerts},
};
use tokio::{
    task::{JoinSet, LocalSet, spawn_local},
    time::{sleep, timeout},
};

use super::{
    checker::violations,
    definition::{Definition, draw_calendar},
    evidence::{JobEvidence, View},
    process::{Process, Scene},
};
use crate::{
    rng::Rng,
    site::{RENEW, Report, Setup, Site, WALL, Wakes, ms},
};

/// How long operators and faults interfere at most.
const BUSY: u64 = 420_000;
/// How long everything works afterwards. A node checks each job at least every five minutes.
const CALM: u64 = 330_000;
const VIEW_INTERVAL: u64 = 10_000;

const OPERATIONS: &[&str] = &[
    "trigger",
    "backfill",
    "cancel",
    "pause",
    "drain",
    "end of a drain",
    "step-down",
    "stop",
    "hard stop",
    "reload",
    "new expression",
    "disable",
    "held lock",
    "max_running",
];
const FAULTS: &[&str] = &[
    "crash",
    "power cut",
    "outage",
    "partition",
    "failing call",
    "lossy network",
    "broken mailer",
    "missing program",
];

#[derive(Default)]
struct Host {
    process: Option<Process>,
    /// When it starts again, or its drain is over.
    away_until: u64,
}

struct World {
    scene: Scene,
    rng: Rng,
    lease: u64,
    operator: Simba,
    jobs: Vec<Definition>,
    hosts: Vec<Host>,
    outage_until: u64,
    tasks: JoinSet<()>,
}

pub(super) fn simulate(seed: u64, traces: bool) -> Report {
    let mut rng = Rng::new(seed);
    let setup = Setup {
        wakes: rng.pick(&[Wakes::Polling, Wakes::Broadcast, Wakes::Queues]),
        delay: rng.pick(&[(1, 1), (2, 8), (30, 60)]),
        has_token_gaps: rng.chance(500),
        has_only_jobs: true,
        profile: simba::backend::Profile::default().batching_reads([0, 2, 2, 100][(seed % 4) as usize]),
        ..Setup::default()
    };

    Site::run(setup, Rng::new(rng.next()), traces, async |site| {
        let world = LocalSet::new();
        if timeout(ms(7_200_000), world.run_until(World::new(site, rng).run())).await.is_err() {
            site.state().violate("progress: a command or a stop waits for ever".into());
        }
    })
}

fn instant(millis: u64) -> PlannedInstant {
    PlannedInstant::from_millis(millis).unwrap()
}

impl World {
    fn new(site: &Site, mut rng: Rng) -> Self {
        let lease = rng.pick(&[15_000, 15_000, 50_000, 120_000]);
        let scene = Scene::new(site, Timing::builder().lease(ms(lease)).renew(ms(RENEW)).build().unwrap());

        let (node, builder) = site.add_node();
        site.state().nodes[node].is_observer = true;
        let operator = builder.build().unwrap();

        let slots = rng.pick(&[None, None, Some(1), Some(2)]);
        let jobs: Vec<_> =
            (0..rng.between(1, 4)).map(|number| Definition::draw(&mut rng, number, slots)).collect();
        let hosts = (0..rng.between(1, 4)).map(|_| Host::default()).collect();

        let mut shared = scene.shared();
        shared.evidence.calm_from = u64::MAX;
        shared.evidence.renew = RENEW;
        for job in &jobs {
            scene.note("job", format_args!("lease {lease}, {job:?}"));
            let evidence = JobEvidence {
                name: job.name.to_string(),
                settings: job.settings(),
                ..JobEvidence::default()
            };
            shared.evidence.jobs.push(evidence);
        }
        drop(shared);

        Self { scene, rng, lease, operator, jobs, hosts, outage_until: 0, tasks: JoinSet::new() }
    }

    async fn run(mut self) {
        (0..self.jobs.len()).for_each(|job| self.plan_times(job));
        self.pass(3_000).await;

        let observer = spawn_local(observe(self.scene.clone(), self.operator.clone()));

        // A world with few kinds of events combines them more often.
        let mut events = self.some_of(OPERATIONS, &[2, 3, 5, 14]);
        events.extend(self.some_of(FAULTS, &[0, 0, 1, 2, 3, 8]));
        let until = WALL + self.rng.between(BUSY / 3, BUSY);
        while self.scene.now() < until {
            let longest = self.rng.pick(&[300, 8_000, 40_000, 80_000]);
            let mut time = self.rng.below(longest);
            // Races happen around whole seconds, at which runs start.
            if self.rng.chance(150) {
                time = self
                    .until_next_time()
                    .map_or(time, |until| (until + self.rng.below(400)).saturating_sub(200));
            }
            self.pass(time).await;

            let event = self.rng.pick(&events);
            self.interfere(event).await;
        }

        self.calm_down().await;
        observer.abort();
        let evidence = std::mem::take(&mut self.scene.shared().evidence);
        for violation in violations(&evidence) {
            self.scene.site.state().violate(violation);
        }
    }

    fn some_of(&mut self, events: &[&'static str], counts: &[usize]) -> Vec<&'static str> {
        let mut events = events.to_vec();
        self.rng.shuffle(&mut events);
        events.truncate(self.rng.pick(counts));
        events
    }

    fn leader(&self, job: usize) -> Option<usize> {
        let leads = |process: &Process| {
            process.election(job).is_some_and(|election| election.leadership().is_leader())
        };
        self.hosts.iter().position(|host| host.process.as_ref().is_some_and(leads))
    }

    fn until_next_time(&self) -> Option<u64> {
        let now = self.scene.now();
        let next = self.jobs.iter().filter_map(|job| job.when.next_after(instant(now))).min()?;
        Some(next.as_millis() - now).filter(|until| *until < 100_000)
    }

    /// Lists the scheduled times from now on.
    fn plan_times(&self, job: usize) {
        let now = self.scene.now();
        let when = &self.jobs[job].when;
        let later = successors(when.next_after(instant(now)), |time| when.next_after(*time));

        let times = &mut self.scene.shared().evidence.jobs[job].times;
        times.retain(|time| *time <= now);
        times.extend(later.take(150).map(PlannedInstant::as_millis));
    }

    /// Lets time pass, and starts the hosts whose time has come.
    async fn pass(&mut self, time: u64) {
        let until = self.scene.now() + time;
        loop {
            let down = (0..self.hosts.len()).filter(|host| self.hosts[*host].process.is_none());
            let next = down.min_by_key(|host| self.hosts[*host].away_until);
            let Some(host) = next.filter(|host| self.hosts[*host].away_until <= until) else { break };

            self.scene.site.time.sleep_until(self.hosts[host].away_until.saturating_sub(WALL)).await;
            let mut process = Process::start(&self.scene, u32::try_from(host).unwrap());
            self.scene.site.state().nodes[process.node()].cut_until = self.outage_until;
            for (index, job) in self.jobs.iter().enumerate() {
                process.load(index, job).await;
            }
            self.hosts[host].process = Some(process);
        }
        self.scene.site.time.sleep_until(until - WALL).await;
    }

    async fn calm_down(&mut self) {
        let (last_fault, mailer_time) = {
            let evidence = &self.scene.shared().evidence;
            let off = evidence.jobs.iter().flat_map(|job| &job.off);
            let spans =
                evidence.faults.iter().chain(&evidence.mailer_faults).chain(&evidence.unattended).chain(off);
            let mailer_time: u64 = evidence.mailer_faults.iter().map(|span| span.end - span.start).sum();
            (spans.map(|span| span.end).max().unwrap_or(0), mailer_time)
        };
        self.pass(last_fault.saturating_sub(self.scene.now())).await;
        while !self.tasks.is_empty() {
            self.pass(RENEW).await;
            self.tasks.try_join_next().transpose().unwrap();
        }

        // The delay before an alert is sent again grows while the mailer fails.
        self.scene.shared().evidence.calm_from = self.scene.now();
        self.scene.note("calm", format_args!(""));
        self.pass(CALM + mailer_time.min(BUSY)).await;
    }

    async fn interfere(&mut self, event: &'static str) {
        while let Some(result) = self.tasks.try_join_next() {
            result.unwrap();
        }

        let job = self.rng.index(self.jobs.len());
        let leader = self.leader(job).filter(|_| self.rng.chance(700));
        let host = leader.unwrap_or_else(|| self.rng.index(self.hosts.len()));

        let longest = self.rng.pick(&[3_000, self.lease, self.lease, 100_000, 250_000]);
        let time = self.rng.between(longest / 2, longest);
        self.scene.note(event, format_args!("job-{job}, host {host}, for {time}"));

        match event {
            "trigger" | "backfill" => self.trigger(job, event == "backfill"),
            "cancel" => self.cancel(job).await,
            "pause" => self.pause(job, time).await,
            "reload" | "new expression" => self.reload(job, event != "reload").await,
            "disable" => self.disable(job, time).await,
            "held lock" => self.hold_lock(job, time),
            _ if OPERATIONS.contains(&event) => self.operate_host(event, host, job, time).await,
            _ => self.strike(event, host, time).await,
        }

        // The views still list the run of a dead host.
        if event == "crash" && self.rng.chance(300) {
            self.cancel(job).await;
        }
    }
}

/// What operators do.
impl World {
    fn trigger(&mut self, job: usize, is_backfill: bool) {
        let mut trigger = self.operator.trigger(self.jobs[job].name.as_str()).unwrap();
        let mut shared = self.scene.shared();
        shared.evidence.jobs[job].triggers += 1;

        if is_backfill {
            let offer = shared.evidence.jobs[job].alerts.last().and_then(|alert| alert.offer);
            let time = offer.filter(|_| self.rng.chance(500)).map_or(WALL - 7 * 86_400_000, |(time, _)| time);
            shared.backfills.push(time);
            trigger = trigger.at(instant(time)).unwrap();
        }
        self.tasks.spawn_local(async move { drop(trigger.start(ms(30_000)).await) });
    }

    async fn cancel(&self, job: usize) {
        let store = self.operator.inspect();
        let name = self.jobs[job].name.as_str();
        let running = async || {
            store.history(name).await.ok()?.runs.into_iter().find(|run| run.outcome == RunOutcome::Running)
        };

        let Some(run) = running().await else { return };
        let result = store.cancel_run(name, "operator", ms(0)).await;
        if matches!(result, Err(CancelError::StillRunning { .. })) && !run.manual {
            self.scene.note("cancelled run", format_args!("{name} {}", run.scheduled.as_millis()));
            self.scene.shared().evidence.jobs[job]
                .cancels
                .push((run.scheduled.as_millis(), self.scene.now()));
        }
    }

    async fn pause(&mut self, job: usize, time: u64) {
        let now = self.scene.now();
        self.scene.shared().evidence.jobs[job].off.push(now..now + time);

        let store = self.operator.inspect();
        let name = self.jobs[job].name.clone();
        let paused = store.pause_schedule(name.as_str(), PauseOptions::default().duration(ms(time))).await;
        if let Ok(paused) = paused {
            let discarded = paused.discarded.map(PlannedInstant::as_millis);
            self.scene.shared().evidence.jobs[job].pauses.push((now, discarded));
        }

        if self.rng.chance(300) {
            self.tasks.spawn_local(async move {
                sleep(ms(time / 2)).await;
                drop(store.resume_schedule(name.as_str()).await);
            });
        }
    }

    async fn reload(&mut self, job: usize, changes_expression: bool) {
        // The leader's definition counts, so the checker knows the times only if all hosts reload together.
        let is_deployed = self.hosts.iter().all(|host| host.process.is_some()) && self.tasks.is_empty();
        let is_led = self.leader(job).is_some()
            && self.scene.shared().evidence.faults.iter().all(|fault| fault.end < self.scene.now());
        if changes_expression && is_deployed && is_led && self.jobs[job].when.delay().is_none() {
            self.jobs[job].when = draw_calendar(&mut self.rng);
            self.scene.shared().evidence.jobs[job].new_expressions.push(self.scene.now());
            self.plan_times(job);
        }

        self.scene.shared().evidence.jobs[job].changes.push(self.scene.now());
        for process in self.hosts.iter_mut().filter_map(|host| host.process.as_mut()) {
            process.load(job, &self.jobs[job]).await;
        }
    }

    /// Disables a job on all hosts for a while, and sometimes retires it.
    async fn disable(&mut self, job: usize, time: u64) {
        let since = self.scene.now();
        self.jobs[job].is_enabled = false;
        self.reload(job, false).await;
        // No host has started meanwhile.
        self.scene.shared().evidence.unattended.push(since..self.scene.now() + RENEW);
        self.pass(time).await;

        let store = self.operator.inspect();
        let name = &self.jobs[job].name;
        if self.rng.chance(150) && store.retire_schedule(name.as_str()).await.is_ok() {
            alerts::forget(&store, name).await.unwrap();
            self.scene.note("retirement", format_args!("{name}"));

            // It returns as a new job, which owes nothing.
            let evidence = &mut self.scene.shared().evidence.jobs[job];
            evidence.times.retain(|time| *time > self.scene.now());
            evidence.retired_at = self.scene.now();
            evidence.alerts.clear();
            evidence.views.clear();
        }

        self.jobs[job].is_enabled = true;
        self.reload(job, false).await;
        self.scene.shared().evidence.jobs[job].off.push(since..self.scene.now());
    }

    fn hold_lock(&mut self, job: usize, time: u64) {
        let operator = self.operator.clone();
        let options = self.jobs[job].options.clone();
        let Some(name) = options.lock else { return };

        self.tasks.spawn_local(async move {
            let hold = async {
                let _held = match options.slots {
                    Some(slots) => {
                        operator.semaphore(name.as_str(), slots).unwrap().acquire().await.unwrap().into_lock()
                    }
                    None => operator.lock(name.as_str()).unwrap().acquire().await.unwrap(),
                };
                std::future::pending::<()>().await;
            };
            timeout(ms(time), hold).await.ok();
        });
    }

    async fn operate_host(&mut self, event: &str, host: usize, job: usize, time: u64) {
        let Some(process) = &self.hosts[host].process else { return };
        if matches!(event, "drain" | "stop") && time.is_multiple_of(4) {
            self.cut_briefly(process.node(), time % (RENEW / 2));
        }

        match event {
            "max_running" => {
                return process.simba.set_max_running(NonZeroU32::new(self.rng.pick(&[0, 1, 1, 2])));
            }
            "end of a drain" => return control::resume_client(&process.simba),
            "drain" => control::drain_client(&process.simba, ms(time)).await,
            "step-down" => drop(process.election(job).map(|election| election.step_down(ms(time)))),
            _ => drop(self.tasks.spawn_local(self.hosts[host].process.take().unwrap().stop(event == "stop"))),
        }

        if matches!(event, "step-down" | "hard stop") {
            self.scene.shared().evidence.jobs.iter_mut().for_each(|job| job.changes.push(self.scene.now()));
        }
        self.leave(host, time);
    }

    fn leave(&mut self, host: usize, time: u64) {
        let now = self.scene.now();
        self.scene.shared().evidence.departures.push(now);
        let host = &mut self.hosts[host];
        host.away_until = host.away_until.max(now + time);

        // A node that has just returned may not have taken over yet.
        let first_back = self.hosts.iter().map(|host| host.away_until + RENEW).min().unwrap();
        if first_back > now {
            self.scene.shared().evidence.unattended.push(now - RENEW..first_back);
        }
    }
}

/// What goes wrong.
impl World {
    async fn strike(&mut self, event: &str, host: usize, time: u64) {
        let now = self.scene.now();
        let is_everywhere =
            matches!(event, "outage" | "power cut") || (event != "partition" && self.rng.chance(600));
        let hosts = if is_everywhere { 0..self.hosts.len() } else { host..host + 1 };
        let broken_until = hosts.clone().map(|host| (u32::try_from(host).unwrap(), now + time));
        let nodes: Vec<_> =
            self.hosts[hosts].iter().filter_map(|host| Some(host.process.as_ref()?.node())).collect();

        if event == "broken mailer" {
            self.scene.shared().broken_mailers.extend(broken_until);
            return self.scene.shared().evidence.mailer_faults.push(now..now + time);
        }

        // A session that its node has given up expires, and the node may have stepped down.
        let span = now..now + if event == "crash" { 0 } else { time } + self.lease + 5 * RENEW;
        self.scene.shared().evidence.faults.push(span.clone());
        match event {
            "crash" => return self.crash(host, time).await,
            "missing program" => return self.scene.shared().missing_programs.extend(broken_until),
            _ => self.scene.shared().evidence.store_faults.push(span),
        }

        self.break_store(event, &nodes, time);
        if event == "power cut" {
            self.crash(host, time).await;
        }
    }

    /// A pooler restarts during a deploy.
    fn cut_briefly(&self, node: usize, time: u64) {
        let now = self.scene.now();
        self.scene.note("brief outage", format_args!("n{node}, for {time}"));

        let mut state = self.scene.site.state();
        let until = state.now + time;
        let node = &mut state.nodes[node];
        // The release may still get through, on another connection.
        if time.is_multiple_of(3) {
            node.cut_until = node.cut_until.max(until);
        } else {
            node.writes_break_until = until;
        }
        drop(state);

        let span = now..now + time + self.lease + 5 * RENEW;
        let evidence = &mut self.scene.shared().evidence;
        evidence.brief_outages.push(now);
        evidence.faults.push(span.clone());
        evidence.store_faults.push(span);
    }

    fn break_store(&mut self, event: &str, nodes: &[usize], time: u64) {
        let mut state = self.scene.site.state();
        let until = state.now + time;

        match event {
            "failing call" => {
                let call =
                    self.rng.pick(&["keep-alive", "claim", "finish", "last claim", "read", "write", "list"]);
                state.log(format_args!("* {call} fails on {nodes:?}"));
                nodes.iter().for_each(|node| state.nodes[*node].failing_call = Some((call, until)));
            }
            "lossy network" => {
                state.fault_rate = self.rng.pick(&[30, 100, 300]);
                let site = self.scene.site.clone();
                self.tasks.spawn_local(async move {
                    sleep(ms(time)).await;
                    site.state().fault_rate = 0;
                });
            }
            _ => {
                nodes.iter().for_each(|node| state.nodes[*node].cut_until = until);
                if event != "partition" {
                    self.outage_until = until;
                }
            }
        }
    }

    /// Sometimes an operator frees the leases of the dead host.
    async fn crash(&mut self, host: usize, time: u64) {
        let Some(process) = self.hosts[host].process.take() else { return };
        let session = process.simba.session().id;
        process.crash();
        self.scene.shared().evidence.crashes.push(self.scene.now());
        self.leave(host, time);

        let store = self.operator.inspect();
        if let Some(session) = session.filter(|_| self.rng.chance(100)) {
            store.evict(session).await.unwrap();
        } else if self.rng.chance(100) {
            for lease in store.leases("job").await.unwrap() {
                if lease.held.is_some_and(|held| Some(held.session) == session) {
                    store.force_release(lease.name.as_str(), lease.token).await.unwrap();
                }
            }
        }
    }
}

/// Looks at all jobs regularly, as a dashboard does.
async fn observe(scene: Scene, operator: Simba) {
    loop {
        let asked_at = scene.now();

        // A job has begun once a leader has recorded its plan.
        let jobs = operator.inspect().schedules("").await.unwrap();
        for job in jobs.into_iter().filter(|job| job.history.plan.is_some()) {
            let view = View::of(&job, asked_at, scene.now());
            scene.note("view", format_args!("{} {} {:?}", job.name, view.state, view.history.first()));

            if let Some(known) =
                scene.shared().evidence.jobs.iter_mut().find(|known| known.name == job.name.as_str())
            {
                known.views.push(view);
            }
        }
        sleep(ms(VIEW_INTERVAL)).await;
    }
}
