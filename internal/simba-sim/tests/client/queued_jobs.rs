//! What the alerts of a long queue cost, and that they still find its problems.

use std::{
    num::NonZeroU32,
    sync::{Arc, Mutex},
};

use simba::{
    Simba,
    control::drain_client,
    schedule::{Alert, AlertKind, When},
};
use tokio::time::sleep;

use crate::{
    rng::Rng,
    site::{Setup, SimulatedSite, ms},
};

const DUE: u64 = 40_000;
const DAY: u64 = 86_400_000;

/// Each alert, with its time.
type Pages = Arc<Mutex<Vec<(u64, AlertKind)>>>;

/// Starts a node whose tenants are due together, and run for 4 s each, two at a time.
async fn node(site: &SimulatedSite, tenants: usize) -> (Simba, Pages) {
    let simba = site.add_node().1.build().unwrap();
    simba.set_max_running(NonZeroU32::new(2));

    let pages = Pages::default();
    let pager = Arc::clone(&pages);
    let time = site.time;
    let page = move |alert: Alert| {
        pager.lock().unwrap().push((time.elapsed(), alert.kind));
        async {}
    };
    simba.on_alert(page).unwrap();

    for number in 0..tenants {
        let job = simba.schedule(&format!("tenant-{number}"), When::every_at(ms(DAY), ms(DUE)).unwrap());
        job.unwrap().run_fn(|_| sleep(ms(4_000))).unwrap().detach();
    }

    sleep(ms(6_000)).await;
    (simba, pages)
}

fn run(read_batch: usize, delay: u64, world: impl AsyncFnOnce(&SimulatedSite)) {
    let mut setup = Setup { delay: (delay, delay), has_only_jobs: true, ..Setup::default() };
    setup.profile = setup.profile.batching_reads(read_batch);
    assert_eq!(SimulatedSite::run(setup, Rng::new(1), false, world).violation, None);
}

#[test]
fn tenants_that_wait_are_not_checked_one_by_one() {
    run(100, 1, async |site| {
        let nodes = [node(site, 150).await, node(site, 150).await, node(site, 150).await];
        drain_client(&nodes[2].0, ms(DAY)).await;

        site.time.sleep_until(DUE).await;
        site.state().report.counts.clear();
        sleep(ms(130_000)).await;

        // One check of each tenant on one node would take 300.
        let listings = site.state().report.counts["list"];
        assert!(listings < 150, "{listings}");
        assert!(nodes.iter().all(|(_, pages)| pages.lock().unwrap().is_empty()));
    });
}

#[test]
fn the_queue_of_a_dead_leader_does_not_count_as_moving() {
    run(100, 1, async |site| {
        let _leader = node(site, 60).await;
        let (standby, pages) = node(site, 60).await;
        drain_client(&standby, ms(DAY)).await;

        // By then 34 runs have finished. Only a leader would report the next two as interrupted.
        site.time.sleep_until(DUE + 70_000).await;
        site.state().nodes[0].is_dead = true;
        sleep(ms(45_000)).await;

        let overdue = pages.lock().unwrap().iter().filter(|(_, kind)| *kind == AlertKind::Overdue).count();
        assert_eq!(overdue, 60 - 34);
    });
}

#[test]
fn a_failure_does_not_wait_behind_the_checks_of_other_jobs() {
    // Without batches, all tenants have their first check at 20 s.
    run(0, 20, async |site| {
        let (simba, pages) = node(site, 150).await;
        let job = simba.schedule("payroll", When::every_at(ms(DAY), ms(21_000)).unwrap()).unwrap();
        job.run_fn(async |_| Err::<(), _>("the disk is full")).unwrap().detach();

        site.time.sleep_until(DUE).await;
        let pages = pages.lock().unwrap();
        std::assert_matches!(pages[..], [(..24_000, AlertKind::Failing)], "{pages:?}");
    });
}
