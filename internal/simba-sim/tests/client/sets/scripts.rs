//! Worlds that follow a script to a limit which few drawn worlds reach. Their seeds decide only the races.

use simba::schedule::{ScheduleOptions, up_to};
use tokio::time::sleep;

use super::{
    World,
    checker::{Evidence, Rows, SHARED_LABEL, SLOW_CLAIM},
    replica::Loader,
    simulate_with,
};
use crate::{Sweep, site::ms};

/// The scheduled time at which the fault strikes.
const TIME: u64 = 120_000;

impl World {
    /// Replaces what was drawn. The first replica leads both keys.
    async fn prepare(&mut self, replicas: usize) {
        self.service.options = ScheduleOptions::default();
        self.service.options.at_least_once = true;
        self.service.options.missed = up_to(100);
        self.service.refresh = 1_000;
        self.has_one_label = true;

        *self.service.table.lock().unwrap() = Rows::from([("acme", 60_000), ("globex", 60_000)]);
        *self.service.evidence.lock().unwrap() =
            Evidence { has_faults: true, restarts: true, ..Evidence::default() };

        for host in 0..replicas {
            self.replicas.push(self.start(host));
            sleep(ms(5_000)).await;
        }
    }

    async fn sleep_until(&self, time: u64) {
        sleep(ms(time - self.service.now())).await;
    }
}

/// One replica drops a key, the leader crashes at a scheduled time, and a new process takes over.
async fn crash_under_one_label(world: &mut World) {
    world.prepare(3).await;

    world.sleep_until(TIME - 30_000).await;
    world.replicas[1].set_loader(Loader::Stale(Rows::from([("globex", 60_000)])));

    world.sleep_until(TIME).await;
    let successor = world.start(0);
    std::mem::replace(&mut world.replicas[0], successor).end(true).await;
    sleep(ms(60_000)).await;
}

/// The store grants a claim, its reply is lost, and the leader drops the key before it can ask again.
async fn drop_a_key_during_its_claim(world: &mut World) {
    world.prepare(1).await;

    world.sleep_until(TIME - 1).await;
    let cut_until = TIME + world.rng.between(100, 7_000);
    world.service.site.state().nodes[world.replicas[0].node].cut_until = cut_until;

    world.sleep_until(TIME + 1).await;
    world.service.table.lock().unwrap().remove("acme");
    sleep(ms(60_000)).await;
}

#[test]
fn more_worlds_with_one_label_list_the_time_of_an_outage_as_uncertain() {
    let sweep = Sweep::run(0..12, |seed, traces| simulate_with(seed, traces, crash_under_one_label));
    sweep.assert_no_violation("sets");
    sweep.assert_reached(SHARED_LABEL);
}

#[test]
fn more_worlds_start_a_claimed_run_whose_key_was_dropped() {
    let sweep = Sweep::run(0..24, |seed, traces| simulate_with(seed, traces, drop_a_key_during_its_claim));
    sweep.assert_no_violation("sets");
    sweep.assert_reached(SLOW_CLAIM);
}
