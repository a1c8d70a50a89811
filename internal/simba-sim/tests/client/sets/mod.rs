//! Sets of schedules that follow a table. Replicas run `schedule_each` and `on_alert` while the table is
//! edited, and their loaders are stale, fail, hang or return bad entries. Half of the worlds also have
//! deploys, crashes and partitions.
//!
//! The checker judges only what the loaders, the work and the callbacks have seen. It counts the scheduled
//! times that it leaves out because replicas had different periods. It also counts and excuses two limits
//! from `docs/edge-cases/jobs.md`: a time that is uncertain under a shared label, and a run whose key is
//! dropped while a fault delays its claim.
//!
//! `cargo xtask sim sets 17` replays a seed.

mod checker;
mod failing_stops;
mod replica;
mod rounds;
mod scripts;

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use simba::{
    LeaseName, PlannedInstant, Simba,
    schedule::{Missed, ScheduleOptions, up_to},
};
use tokio::time::{sleep, timeout};

use self::{
    checker::{BROKEN, Evidence, Rows, SKIPS},
    replica::{Loader, Replica},
};
use crate::{
    rng::Rng,
    run_worlds,
    site::{Report, Setup, SimulatedSite, WALL, Wakes, ms},
};

const EVENTS: &str = "new key, new period, deleted key, retirement, stale loader, failing loader, hanging loader, \
    bad entry, empty result, deploy, crash, partition, judged time, time of one replica, set_failing, \
    set_recovered, failing";

const EDITS: &[&str] = &["new key", "new period", "deleted key", "retirement"];
const LOADERS: &[&str] = &[
    "stale loader",
    "stale loader",
    "failing loader",
    "hanging loader",
    "bad entry",
    "empty result",
    "repair",
];
const FAULTS: &[&str] = &["deploy", "crash", "partition"];

const KEYS: [&str; 4] = ["acme", "globex", "initech", BROKEN];
const PERIODS: [u64; 3] = [20_000, 30_000, 60_000];

#[test]
fn a_sample_of_replicas_repeats_and_loses_no_time() {
    crate::Sweep::run(25..28, simulate).assert_no_violation("sets");
}

#[test]
fn more_worlds_of_replicas_that_disagree_repeat_and_lose_no_time() {
    run_worlds("sets", 0..25, EVENTS, simulate).assert_few_skips(SKIPS);
}

#[test]
fn more_worlds_skip_a_time_while_the_only_replica_has_stepped_down() {
    let seed = 584_045_945_067;
    let sweep = crate::Sweep::run(seed..seed + 1, simulate);
    sweep.assert_no_violation("sets");
    sweep.assert_reached(checker::COOLDOWN);
}

#[test]
fn thorough_fresh_sets_repeat_and_lose_no_time() {
    run_worlds("sets", crate::fresh_seeds(2_000), EVENTS, simulate).assert_few_skips(SKIPS);
}

/// What the replicas of a world share.
#[derive(Clone)]
struct Service {
    site: SimulatedSite,
    table: Arc<Mutex<Rows>>,
    evidence: Arc<Mutex<Evidence>>,
    options: ScheduleOptions,
    refresh: u64,
}

impl Service {
    fn now(&self) -> u64 {
        self.site.time.elapsed()
    }

    fn note(&self, event: &'static str, details: std::fmt::Arguments<'_>) {
        let mut state = self.site.state();
        state.count(event);
        state.log(format_args!("* {event}: {details}"));
    }
}

struct World {
    service: Service,
    rng: Rng,
    operator: Simba,
    replicas: Vec<Replica>,
    /// The workers of one host have the same label.
    has_one_label: bool,
}

fn simulate(seed: u64, traces: bool) -> Report {
    simulate_with(seed, traces, World::interfere_at_random)
}

fn simulate_with(seed: u64, traces: bool, events: impl AsyncFnOnce(&mut World)) -> Report {
    let mut rng = Rng::new(seed);
    let setup = Setup {
        wakes: rng.pick(&[Wakes::Polling, Wakes::Broadcast, Wakes::Queues]),
        delay: rng.pick(&[(1, 1), (2, 8), (30, 60)]),
        has_only_jobs: true,
        profile: simba::backend::Profile::default().batching_reads(rng.pick(&[0, 100])),
        ..Setup::default()
    };

    SimulatedSite::run(setup, Rng::new(rng.next()), traces, async |site| {
        if timeout(ms(3_600_000), World::new(site, rng).run(events)).await.is_err() {
            site.state().violate("progress: a stop waits for ever".into());
        }
    })
}

impl World {
    fn new(site: &SimulatedSite, mut rng: Rng) -> Self {
        let (node, builder) = site.add_node();
        site.state().nodes[node].is_observer = true;

        // A fault may cost a run unless the options repeat it. A disagreement must cost none under any.
        let has_faults = rng.chance(500);
        let mut options = ScheduleOptions::default();
        options.at_least_once = rng.chance(if has_faults { 650 } else { 300 });
        options.missed = if has_faults { up_to(100) } else { rng.pick(&[Missed::Skip, Missed::Once]) };
        options.balance = rng.chance(200);
        if !has_faults && rng.chance(400) {
            options.lock = Some(LeaseName::new("database").unwrap());
        }

        let table: BTreeMap<_, _> =
            KEYS[rng.index(2)..].iter().map(|key| (*key, rng.pick(&PERIODS))).collect();
        let service = Service {
            site: site.clone(),
            table: Arc::new(Mutex::new(table)),
            evidence: Arc::new(Mutex::new(Evidence {
                has_faults,
                restarts: options.at_least_once,
                ..Evidence::default()
            })),
            options,
            refresh: rng.pick(&[3_000, 11_000, 40_000]),
        };
        service.note("set", format_args!("refresh {}, {:?}", service.refresh, service.options));

        let has_one_label = rng.chance(300);
        Self { service, rng, operator: builder.build().unwrap(), replicas: Vec::new(), has_one_label }
    }

    async fn interfere_at_random(&mut self) {
        for host in 0..self.rng.pick(&[2, 3]) {
            let replica = self.start(host);
            self.replicas.push(replica);
        }

        let has_faults = self.service.evidence.lock().unwrap().has_faults;
        let events = [EDITS, LOADERS, if has_faults { FAULTS } else { &[] }].concat();
        while self.service.now() < 300_000 {
            // Races happen around the scheduled times.
            let until_next_time = 60_000 - self.service.now() % 60_000;
            let time = if self.rng.chance(150) { until_next_time } else { self.rng.below(25_000) };
            sleep(ms(time)).await;

            let event = self.rng.pick(&events);
            self.interfere(event).await;
        }
    }

    async fn run(mut self, events: impl AsyncFnOnce(&mut Self)) {
        events(&mut self).await;

        let has_faults = self.service.evidence.lock().unwrap().has_faults;
        self.replicas.iter().for_each(|replica| replica.set_loader(Loader::Fresh));
        sleep(ms(200_000)).await;
        if has_faults && self.has_one_label {
            self.read_uncertain_times().await;
        }
        checker::judge(&self.service.evidence.lock().unwrap(), &mut self.service.site.state());
    }

    async fn read_uncertain_times(&self) {
        for key in KEYS {
            let job = self.operator.inspect().schedule(&format!("bills.{key}")).await.unwrap();
            let Some(job) = job else { continue };

            let owed = job.owed_list(PlannedInstant::from_millis(WALL + self.service.now()).unwrap());
            let uncertain = owed.times.iter().filter(|time| time.is_uncertain);
            let times = uncertain.map(|time| (key, time.scheduled.as_millis() - WALL));
            self.service.evidence.lock().unwrap().uncertain.extend(times);
        }
    }

    fn start(&self, host: usize) -> Replica {
        Replica::start(&self.service, format!("host-{}", if self.has_one_label { 0 } else { host }))
    }

    async fn interfere(&mut self, event: &'static str) {
        let key = self.rng.pick(&KEYS);
        let period = self.rng.pick(&PERIODS);
        let host = self.rng.index(self.replicas.len());
        let replica = &self.replicas[host];
        let table = &self.service.table;

        match event {
            "new key" => drop(table.lock().unwrap().entry(key).or_insert(period)),
            "new period" => drop(table.lock().unwrap().entry(key).and_modify(|known| *known = period)),
            "deleted key" => drop(table.lock().unwrap().remove(key)),
            "retirement" => return self.retire(key).await,
            "stale loader" => replica.set_loader(Loader::Stale(table.lock().unwrap().clone())),
            "failing loader" => replica.set_loader(Loader::Failing),
            "hanging loader" => replica.set_loader(Loader::Hanging),
            "bad entry" => replica.set_loader(Loader::BadEntry(key)),
            "empty result" => replica.set_loader(Loader::Stale(Rows::new())),
            "repair" => replica.set_loader(Loader::Fresh),
            "partition" => {
                let until = self.service.now() + self.rng.below(25_000);
                self.service.site.state().nodes[replica.node].cut_until = until;
            }
            _ => {
                let successor = self.start(host);
                std::mem::replace(&mut self.replicas[host], successor).end(event == "crash").await;
            }
        }
        self.service.note(event, format_args!("{key}, {period}, n{}", self.replicas[host].node));
    }

    /// Deletes a tenant, and retires its job if every replica has dropped it by then.
    async fn retire(&self, key: &'static str) {
        self.service.table.lock().unwrap().remove(key);
        sleep(ms(self.service.refresh + 10_000)).await;

        let now = self.service.now();
        let is_dropped = !self.service.evidence.lock().unwrap().is_anywhere(key, now..now + 1);
        if is_dropped && self.operator.inspect().retire_schedule(&format!("bills.{key}")).await.is_ok() {
            self.service.note("retirement", format_args!("{key}"));
        }
    }
}
