//! Rolling deploys of a service whose work fails because of the stop: the program closes a client that its
//! runs still use. The jobs are `at_least_once`, and no lease is lost, so the checker has no exemption.
//!
//! Each run that fails this way must be repeated. `cargo xtask sim failing-stops` runs these worlds.

use std::sync::{Arc, Mutex, OnceLock};

use simba::{
    Interrupt, Simba,
    schedule::{Missed, ScheduleSet, Tick, When},
};
use tokio::time::{sleep, timeout};

use crate::{
    rng::Rng,
    run_worlds,
    site::{Report, Setup, SimulatedSite, WALL, Wakes, ms},
};

const EVENTS: &str = "one step, two steps, stop of the set, error in a stop, hang in a stop, \
                      retry, success in a stop, error before a stop";

const TENANTS: u64 = 6;
const PERIOD: u64 = 600_000;
const MAX_RUN: u64 = 6_000;
const TIME_LIMIT: u64 = 7_000;
const SHORT_DELAY: u64 = 500;

// Guarantee: What `at_least_once` repeats without a grace period, it also repeats with one.
#[test]
fn work_that_fails_because_of_a_stop_is_repeated() {
    run_worlds("failing-stops", 0..24, EVENTS, simulate);
}

/// The run fails after the call of `stop`, and before the set has told its jobs.
#[test]
fn work_that_fails_in_the_moment_of_its_sets_stop_is_repeated() {
    assert_eq!(simulate(352_751_052_484, false).violation, None);
}

#[test]
fn thorough_fresh_work_that_fails_because_of_a_stop_is_repeated() {
    run_worlds("failing-stops", crate::fresh_seeds(300), EVENTS, simulate);
}

#[derive(Clone)]
struct Service {
    site: SimulatedSite,
    grace: u64,
    retries: u32,
    retry_delay: u64,
    interrupt: Interrupt,
    missed: Missed,
    /// The tenant and the scheduled time of each success.
    bills: Arc<Mutex<Vec<(u64, u64)>>>,
}

/// When a replica closes its client. It is set at the stop.
type ClosesAt = Arc<OnceLock<u64>>;

struct Replica {
    node: usize,
    simba: Simba,
    set: ScheduleSet,
    closes_at: ClosesAt,
}

fn simulate(seed: u64, traces: bool) -> Report {
    let mut rng = Rng::new(seed);
    let setup = Setup {
        wakes: rng.pick(&[Wakes::Polling, Wakes::Broadcast, Wakes::Queues]),
        delay: rng.pick(&[(2, 8), (30, 60)]),
        has_only_jobs: true,
        ..Setup::default()
    };

    SimulatedSite::run(setup, Rng::new(rng.next()), traces, async |site| {
        let service = Service {
            site: site.clone(),
            grace: rng.pick(&[0, 3_000, 60_000, 60_000]),
            retries: rng.pick(&[0, 1, 2]),
            // Within the grace period, after it, and after the next scheduled time.
            retry_delay: rng.pick(&[SHORT_DELAY, 100_000, PERIOD]),
            interrupt: rng.pick(&[Interrupt::Drop, Interrupt::Graceful, Interrupt::Cooperative]),
            missed: rng.pick(&[Missed::Once, Missed::Skip]),
            bills: Arc::default(),
        };
        service.deploy(rng).await;

        let mut bills = service.bills.lock().unwrap().clone();
        bills.sort_unstable();
        if bills != Vec::from_iter((0..TENANTS).map(|tenant| (tenant, PERIOD))) {
            site.state().violate(format!("not every tenant was billed once: {bills:?}"));
        }
    })
}

impl Service {
    async fn deploy(&self, mut rng: Rng) {
        sleep(ms(PERIOD - 20_000)).await;
        let mut replicas = vec![self.start(), self.start()];
        sleep(ms(20_000)).await;

        for _ in 0..3 {
            // The shorter wait meets the claims.
            let longest = rng.pick(&[100, MAX_RUN]);
            sleep(ms(rng.below(longest))).await;
            replicas.push(self.start());

            // Three attempts and their short delays take less.
            if timeout(ms(30_000), self.stop(replicas.remove(0), &mut rng)).await.is_err() {
                self.site.state().violate("a stop waits for a retry that cannot start".into());
            }
        }

        sleep(ms(20_000)).await;
        if self.bills.lock().unwrap().len() as u64 != TENANTS {
            // A long retry delay.
            sleep(ms(120_000)).await;
        }
    }

    fn start(&self) -> Replica {
        let (node, builder) = self.site.add_node();
        let simba = builder.build().unwrap();
        simba.set_grace(ms(self.grace));

        let Self { retries, retry_delay, interrupt, missed, .. } = *self;
        let load = async || Ok::<_, String>((0..TENANTS).map(|tenant| (tenant, When::every(ms(PERIOD)))));
        let set = simba.schedule_each("bills", load).unwrap().configure(move |job| {
            let job = job.at_least_once().timeout(ms(TIME_LIMIT)).interrupt(interrupt).missed(missed);
            Ok(job.retries(retries).retry_delay(ms(retry_delay)))
        });

        let closes_at = ClosesAt::default();
        let state = (self.clone(), Arc::clone(&closes_at));
        let set = set.run(state, |tick, tenant, (service, closes_at)| service.bill(tick, tenant, closes_at));
        Replica { node, simba, set: set.unwrap(), closes_at }
    }

    async fn stop(&self, Replica { node, simba, set, closes_at }: Replica, rng: &mut Rng) {
        let way = rng.pick(&["one step", "two steps", "stop of the set"]);
        self.site.state().count(way);
        self.site.state().log(format_args!("* {way}: n{node}"));
        closes_at.set(self.site.time.elapsed() + rng.pick(&[0, 2_000])).unwrap();

        match way {
            "two steps" => simba.begin_shutdown().await,
            "stop of the set" => set.stop().await,
            _ => {}
        }
        simba.close().await;
        self.site.state().nodes[node].is_dead = true;
    }

    async fn bill(self, tick: Tick, tenant: u64, closes_at: ClosesAt) -> Result<(), &'static str> {
        self.site.state().log(format_args!("* bill: {tenant}, retry {}", tick.retry()));
        if tick.retry() > 0 {
            self.site.state().count("retry");
            if closes_at.get().is_some() {
                self.site.state().violate("a node that stops has started a retry".into());
            }
        }

        let duration = self.site.state().rng.below(MAX_RUN);
        sleep(ms(duration)).await;

        let is_unlucky = self.site.state().rng.chance(400);
        let has_retry = tick.retry() == 0 && self.retries > 0 && self.retry_delay < PERIOD;
        let is_closed = closes_at.get().map(|at| *at <= self.site.time.elapsed());

        let (event, succeeds) = match is_closed {
            Some(true) if is_unlucky => {
                self.site.state().count("hang in a stop");
                return Err(tick.stopped().await.as_str());
            }
            Some(true) => ("error in a stop", false),
            Some(false) => ("success in a stop", true),
            None if is_unlucky && has_retry => ("error before a stop", false),
            None => ("success", true),
        };
        self.site.state().count(event);

        if !succeeds || !tick.term().is_valid() {
            return Err("not billed");
        }
        self.bills.lock().unwrap().push((tenant, tick.planned_millis() - WALL));
        Ok(())
    }
}
