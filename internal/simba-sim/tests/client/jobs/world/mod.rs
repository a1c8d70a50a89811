//! A world: a few hosts run a few jobs, while operators and faults interfere for some minutes. Then
//! everything works for a while, and the checker judges.
//!
//! A seed draws up to three hosts and six jobs, with random options, intervals or cron expressions, and two
//! locks. In some worlds the hosts have different jobs or different clocks. A test fails if a schedule has an
//! option that no world draws.
//!
//! * **Operators** trigger, repair, mark as done, cancel, pause, drain and stop. They edit options and
//!   expressions on all hosts at once, on one after the other, or on only some. They disable a job
//!   everywhere, or move it to one host.
//! * **Hosts** crash, freeze, lack the program, or have their clocks set.
//! * **The store** is unreachable, refuses one kind of call, answers reads slowly, or loses its last seconds
//!   of writes.
//! * **Routes** of alerts break on one host, or for one recipient on all hosts. Two teams have a mailbox and
//!   a pager each, and a job has one or two of these.

mod commands;
mod deploys;
mod faults;
pub(super) mod readers;
pub(super) mod script;

use std::sync::Arc;

use simba::{PlannedInstant, Simba, Timing, schedule::Calendar};
use tokio::{
    task::{JoinSet, LocalSet, spawn_local},
    time::{sleep, timeout},
};

use self::faults::{FAULTS, HostFaults, RARER_FAULTS};
use super::{
    checker::{judge, rule_names},
    definition::{Definition, RECIPIENTS, Slots, side_stream},
    evidence::{Evidence, JobEvidence, NodeEvidence, Regime, Span, View, Write},
    process::Process,
    scene::{HostClock, Scene},
    scripts::script_of,
};
use crate::{
    rng::Rng,
    site::{RENEW, Report, Setup, SimulatedSite, WALL, Wakes, decode_job, ms},
};

/// How long operators and faults interfere at most.
const BUSY: u64 = 420_000;
/// How long everything works afterwards. A node checks each job at least every five minutes, and leaves an
/// alert to a dead sender for one more.
const CALM: u64 = 390_000;
const VIEW_INTERVAL: u64 = 10_000;

const OPERATIONS: &[&str] = &[
    "trigger",
    "backfill",
    "lost run",
    "cancel",
    "pause",
    "drain",
    "end of a drain",
    "step-down",
    "stop",
    "hard stop",
    "reload",
    "new options",
    "new expression",
    "disable",
    "pin",
    "held lock",
    "max_running",
];

/// What a host's jobs file says about a job.
#[derive(Clone)]
enum Listing {
    Absent,
    Disabled,
    Enabled(Box<Definition>),
}

struct Host {
    process: Option<Process>,
    /// When it starts again, if it is down.
    down_until: u64,
    file: Vec<Listing>,
    clock: Arc<HostClock>,
    faults: HostFaults,
}

struct World {
    scene: Scene,
    rng: Rng,
    lease: u64,
    slots: Slots,
    operator: Simba,
    /// The newest definitions. Some hosts may still have older ones.
    jobs: Vec<Definition>,
    hosts: Vec<Host>,
    /// When the last fault, pause or absence is over.
    faults_until: u64,
    /// How long mailers have been broken.
    mailer_time: u64,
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

    SimulatedSite::run(setup, Rng::new(rng.next()), traces, async |site| {
        let world = LocalSet::new();
        if timeout(ms(7_200_000), world.run_until(World::new(site, rng, seed).run(seed))).await.is_err() {
            site.state().violate("progress: a command or a stop waits for ever".into());
        }
    })
}

fn instant(millis: u64) -> PlannedInstant {
    PlannedInstant::from_millis(millis).unwrap()
}

impl World {
    fn new(site: &SimulatedSite, mut rng: Rng, seed: u64) -> Self {
        let lease = rng.pick(&[15_000, 15_000, 50_000, 120_000]);
        let timing = Timing::builder().lease(ms(lease)).renew(ms(RENEW)).build().unwrap();

        let (node, builder) = site.add_node();
        site.state().nodes[node].is_observer = true;
        let operator = builder.build().unwrap();

        let slots = [(); 2].map(|()| rng.pick(&[None, None, Some(1), Some(2)]));
        let job_count = rng.pick(&[1, 1, 2, 2, 2, 3, 3, 6]);
        let jobs: Vec<_> = (0..job_count).map(|number| Definition::draw(&mut rng, number, slots)).collect();
        let regime = [Regime::WrongClocks, Regime::LostWrites].get(rng.index(6)).copied().unwrap_or_default();
        let hosts = draw_hosts(&mut rng, site, &jobs, regime);

        let recipient_faults = draw_recipient_faults(&mut side_stream(&rng));
        let mailer_time = recipient_faults.iter().map(|(_, span)| span.end - span.start).sum();
        let evidence = Evidence {
            regime,
            jobs: jobs.iter().map(evidence_of).collect(),
            // The operator's node runs no job.
            nodes: vec![NodeEvidence::default()],
            recipient_faults,
            has_readers: seed >= readers::FIRST_SEED_WITH_READERS,
            calm_from: u64::MAX,
            lease,
            renew: RENEW,
            ..Evidence::default()
        };

        let scene = Scene::new(site, timing, evidence);
        let tasks = JoinSet::new();
        Self { scene, rng, lease, slots, operator, jobs, hosts, faults_until: 0, mailer_time, tasks }
    }

    async fn run(mut self, seed: u64) {
        if let Some(script) = script_of(seed) {
            return self.follow_script(script).await;
        }

        for job in &self.jobs {
            self.scene.note("job", format_args!("{}, lease {}, {:?}", job.name, self.lease, job.interrupt));
        }
        self.pass(3_000).await;
        let observer = spawn_local(observe(self.scene.clone(), self.operator.clone()));

        // A world with few kinds of events combines them more often.
        let mut events = self.some_of(OPERATIONS, &[2, 3, 5, OPERATIONS.len()]);
        events.extend(self.some_of(FAULTS, &[0, 1, 2, 2, 3, FAULTS.len()]));
        let mut rarer_faults = self.some_of(RARER_FAULTS, &[0, 0, 0, 1, 1, RARER_FAULTS.len()]);
        rarer_faults.extend(match self.scene.evidence().regime {
            Regime::Exact => [].as_slice(),
            Regime::WrongClocks => &["clock step"; 2],
            Regime::LostWrites => &["lost writes"; 3],
        });

        let until = WALL + self.rng.between(BUSY / 3, BUSY);
        if self.has_readers() {
            self.start_readers(until + 60_000);
        }

        while self.scene.now() < until {
            let time = self.draw_interval();
            self.pass(time).await;

            if !rarer_faults.is_empty() && self.rng.chance(150) {
                let fault = self.rng.pick(&rarer_faults);
                self.interfere(fault).await;
                let time = self.draw_interval();
                self.pass(time / 4).await;
            }

            let event = self.rng.pick(&events);
            self.interfere(event).await;
        }

        self.lose_only_host().await;
        self.calm_down().await;
        observer.abort();
        self.judge();
    }

    fn some_of(&mut self, events: &[&'static str], counts: &[usize]) -> Vec<&'static str> {
        let mut events = events.to_vec();
        self.rng.shuffle(&mut events);
        events.truncate(self.rng.pick(counts));
        events
    }

    /// The time until the next event. Races happen around the scheduled times.
    fn draw_interval(&mut self) -> u64 {
        let now = self.scene.now();
        let next = self.jobs.iter().filter_map(|job| job.settings.when.next_after(instant(now))).min();

        match next.map(|next| next.as_millis() - now) {
            Some(until) if until < 100_000 && self.rng.chance(150) => {
                (until + self.rng.below(400)).saturating_sub(200)
            }
            _ => {
                let longest = self.rng.pick(&[300, 8_000, 40_000, 80_000]);
                self.rng.below(longest)
            }
        }
    }

    /// The time until a job's next scheduled time that is some seconds away, unless that is too far.
    fn time_until_due(&self, job: usize) -> Option<u64> {
        let now = self.scene.now();
        let wait = self.jobs[job].settings.when.next_after(instant(now + 2_000))?.as_millis() - now;
        (wait < 150_000).then_some(wait)
    }

    fn leader(&self, job: usize) -> Option<usize> {
        let leads = |process: &Process| {
            process.election(job).is_some_and(|election| election.leadership().is_leader())
        };
        self.hosts.iter().position(|host| host.process.as_ref().is_some_and(leads))
    }

    /// Lets time pass, and starts the hosts whose time has come.
    async fn pass(&mut self, time: u64) {
        let until = self.scene.now() + time;

        loop {
            let down = (0..self.hosts.len()).filter(|host| self.hosts[*host].process.is_none());
            let Some(host) = down.min_by_key(|host| self.hosts[*host].down_until) else { break };
            if self.hosts[host].down_until > until {
                break;
            }

            self.scene.site.time.sleep_until(self.hosts[host].down_until.saturating_sub(WALL)).await;
            self.start(host);
        }
        self.scene.site.time.sleep_until(until - WALL).await;
    }

    fn fault_lasts(&mut self, time: u64) {
        self.faults_until = self.faults_until.max(self.scene.now() + time);
    }

    async fn calm_down(&mut self) {
        self.pass(self.faults_until.saturating_sub(self.scene.now())).await;

        while !self.tasks.is_empty() {
            self.pass(RENEW).await;
            self.tasks.try_join_next().transpose().unwrap();
        }

        self.scene.evidence().calm_from = self.scene.now();
        self.scene.note("calm", format_args!(""));

        // The delay before an alert is sent again grows while the mailer fails.
        self.pass(CALM + self.mailer_time.min(BUSY)).await;
    }

    async fn interfere(&mut self, event: &'static str) {
        while let Some(result) = self.tasks.try_join_next() {
            result.unwrap();
        }

        let job = self.rng.index(self.jobs.len());
        let host = match self.leader(job) {
            Some(leader) if self.rng.chance(700) => leader,
            _ => self.rng.index(self.hosts.len()),
        };

        let longest = self.rng.pick(&[3_000, self.lease, self.lease, 100_000, 250_000]);
        let time = self.rng.between(longest / 2, longest);
        self.scene.note(event, format_args!("job-{job}, host {host}, for {time}"));

        match event {
            "trigger" => self.trigger(job, None),
            "backfill" => self.repair(job, 300).await,
            "lost run" => self.lose_run(job).await,
            "cancel" => self.cancel(job).await,
            "pause" => self.pause(job, time).await,
            "held lock" => self.hold_lock(job, time),
            "reload" | "new options" | "new expression" => self.edit(event, job).await,
            "disable" => self.disable(job, time).await,
            "pin" => self.move_job(job, host).await,
            _ if OPERATIONS.contains(&event) => self.operate_host(event, host, job, time).await,
            _ => self.strike(event, host, time).await,
        }

        // The views still list the run of a dead host.
        if event == "crash" && self.rng.chance(300) {
            self.cancel(job).await;
        }
        if self.rng.chance(150) {
            self.resume(job).await;
        }
    }

    fn judge(&self) {
        let mut evidence = self.scene.evidence();
        evidence.end = self.scene.now();

        let mut state = self.scene.site.state();
        for (node, known) in state.nodes.iter().zip(&mut evidence.nodes) {
            for (_, call) in &node.struck_calls {
                let span = WALL + call.start..WALL + call.end.min(state.now);

                known.store_faults.push(span);
            }
        }

        for write in std::mem::take(&mut state.job_writes) {
            let job = evidence.jobs.iter_mut().find(|job| job.name == write.name.as_str()).unwrap();
            job.writes.push(Write {
                number: job.writes.len(),
                node: write.node,
                sent_at: WALL + write.sent_at,
                at: WALL + write.at,
                old: write.replaced.as_deref().map(decode_job),
                new: decode_job(&write.text),
            });
        }

        let judgement = judge(&evidence, &Vec::from_iter(rule_names()));
        for (name, count) in judgement.counts {
            *state.report.counts.entry(name).or_default() += count;
        }
        if !judgement.violations.is_empty() {
            state.violate(format!("{:?} {}", evidence.regime, judgement.violations.join("\n    ")));
        }
    }
}

fn evidence_of(job: &Definition) -> JobEvidence {
    JobEvidence {
        name: job.name.to_string(),
        recipients: job.recipients.clone(),
        skips_store_alerts: job.skips_store_alerts,
        ..JobEvidence::default()
    }
}

/// In some worlds a pager or a mailbox is down for a while, unless the calm comes first.
fn draw_recipient_faults(rng: &mut Rng) -> Vec<(usize, Span)> {
    let count = rng.pick(&[0, 0, 1, 1, 2]);
    let draw = |_| {
        let start = WALL + rng.below(BUSY / 2);
        (rng.index(RECIPIENTS.len()), start..start + rng.between(20_000, 200_000))
    };
    (0..count).map(draw).collect()
}

/// In some worlds the hosts have different jobs, and in some their clocks differ.
fn draw_hosts(rng: &mut Rng, site: &SimulatedSite, jobs: &[Definition], regime: Regime) -> Vec<Host> {
    let count = rng.index(3) + 1;
    let unequal_rate = rng.pick(&[0, 0, 400]);
    let skew = if regime == Regime::WrongClocks { rng.pick(&[0, 300, 2_000, 20_000]) } else { 0 };

    let draw_host = |host: usize| {
        let listing = |(index, job): (usize, &Definition)| {
            // Some host has each job.
            if index % count == host || !rng.chance(unequal_rate) {
                Listing::Enabled(Box::new(job.clone()))
            } else if rng.chance(500) {
                Listing::Disabled
            } else {
                Listing::Absent
            }
        };
        let file = jobs.iter().enumerate().map(listing).collect();

        let clock = Arc::new(HostClock::new(site.time, skew * rng.pick(&[-1, 0, 1])));
        Host { process: None, down_until: 0, file, clock, faults: HostFaults::default() }
    };
    (0..count).map(draw_host).collect()
}

/// Looks at all jobs regularly, as a dashboard does.
async fn observe(scene: Scene, operator: Simba) {
    loop {
        let asked_at = scene.now();

        // A job has begun once a leader has recorded its plan.
        let jobs = operator.inspect().schedules("").await.unwrap();
        for job in jobs.into_iter().filter(|job| job.history.plan.is_some()) {
            let view = View::of(&job, asked_at, scene.now());
            scene.note("view", format_args!("{} {}, owed {:?}", job.name, view.state, view.owed.last()));
            if let Some(known) =
                scene.evidence().jobs.iter_mut().find(|known| known.name == job.name.as_str())
            {
                known.views.push(view);
            }
        }
        sleep(ms(VIEW_INTERVAL)).await;
    }
}
