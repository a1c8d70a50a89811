//! What idle schedules cost, and that they still notice what operators do.

use std::sync::Arc;

use simba::{
    LeaseName, Simba, Timing,
    schedule::{
        PauseOptions, Schedule,
        alerts::{Alerts, Route, Rules},
    },
};
use tokio::{
    task::{LocalSet, spawn_local},
    time::sleep,
};

use crate::{
    rng::Rng,
    site::{Setup, SimulatedSite, ms},
};

const RENEW: u64 = 5_000;

/// The alerts of a node look for due checks at this interval, counted from its start.
const CHECK_INTERVAL: u64 = 20_000;

/// More than a sweep of the alerts reads at once.
const MANY_JOBS: usize = 120;

fn job(simba: &Simba, name: &str, definition: &str) -> Schedule {
    simba.schedule(name, "every 86400s at 40000s".parse().unwrap()).unwrap().definition(definition)
}

/// Starts a node with jobs that are not due for hours, and waits until it is at rest.
async fn node(site: &SimulatedSite, jobs: usize) -> Simba {
    let timing = Timing::builder().lease(ms(3 * RENEW)).build().unwrap();
    let simba = site.add_node().1.timing(timing).build().unwrap();
    let alerts = Arc::new(Alerts::new(Arc::new(site.time), timing));
    alerts.connected(&simba);

    for name in (0..jobs).map(|number| format!("job-{number}")) {
        job(&simba, &name, "same").run_fn(|_| async {}).unwrap().detach();

        let alerts = Arc::clone(&alerts);
        let watched =
            alerts.watch(&LeaseName::new(&name).unwrap(), Rules::default(), vec![Route::new("mail", (), ())]);
        let site = site.clone();
        spawn_local(async move {
            let deliver = async |_, _| {
                *site.state().report.counts.entry("alert").or_default() += 1;
                true
            };
            loop {
                sleep(alerts.time_until_check(&watched)).await;
                alerts.check(&watched, deliver).await;
            }
        });
    }

    sleep(ms(6 * RENEW)).await;
    simba
}

fn run(read_batch: usize, world: impl AsyncFnOnce(&SimulatedSite)) {
    run_with_delay(read_batch, 1, world);
}

/// Each message takes `delay` milliseconds.
fn run_with_delay(read_batch: usize, delay: u64, world: impl AsyncFnOnce(&SimulatedSite)) {
    let mut setup = Setup { delay: (delay, delay), has_only_jobs: true, ..Setup::default() };
    setup.profile = setup.profile.batching_reads(read_batch);

    let world = async |site: &SimulatedSite| LocalSet::new().run_until(world(site)).await;
    assert_eq!(SimulatedSite::run(setup, Rng::new(1), false, world).violation, None);
}

/// The reads of claims, records and leases since the last call.
fn take_reads(site: &SimulatedSite) -> [u64; 3] {
    let counts = std::mem::take(&mut site.state().report.counts);
    ["last claim", "read", "list"].map(|call| counts.get(call).copied().unwrap_or(0))
}

#[test]
fn the_reads_at_rest_do_not_grow_with_the_jobs() {
    for jobs in [2, 25] {
        run(100, async |site| {
            let nodes = [node(site, jobs).await, node(site, jobs).await];
            sleep(ms(RENEW / 2)).await;

            // In each round the leader reads the wake-ups, and the standby the records. The alerts of each
            // node read the records once.
            take_reads(site);
            sleep(ms(60 * RENEW)).await;
            assert_eq!(take_reads(site), [0, 2 * 60 + 2, 0], "{jobs} jobs");

            assert_eq!(nodes[0].inspect().schedules("").await.unwrap().len(), jobs);
            assert_eq!(take_reads(site), [0, 2, 1], "a listing of {jobs} jobs");
        });
    }
}

#[test]
fn a_listing_reads_the_patterns_of_all_standbys_together() {
    run(100, async |site| {
        let leader = node(site, 25).await;
        let standby = node(site, 0).await;
        for name in (0..25).map(|number| format!("job-{number}")) {
            let edited = standby.schedule(&name, "every 86400s at 50000s".parse().unwrap()).unwrap();
            edited.run_fn(|_| async {}).unwrap().detach();
        }
        sleep(ms(6 * RENEW + RENEW / 2)).await;

        take_reads(site);
        let jobs = leader.inspect().schedules("").await.unwrap();
        assert_eq!(take_reads(site), [0, 2, 1]);
        assert_eq!(jobs.iter().filter(|job| job.others.len() == 1).count(), 25);
    });
}

#[test]
fn a_trigger_is_served_within_a_renew_interval_also_after_failed_polls() {
    for read_batch in [0, 3] {
        run(read_batch, async |site| {
            let _leader = node(site, 7).await;
            let operator = node(site, 0).await;

            // A second request waits for a second before it replaces the reply to the first.
            for (number, wait) in (0..7).map(|number| (number, 0)).chain([(6, 1_000), (0, 1_000)]) {
                let trigger = operator.trigger(&format!("job-{number}")).unwrap();
                assert!(
                    trigger.start(ms(wait + RENEW + 100)).await.unwrap().end().await.unwrap().is_success()
                );

                let until = site.time.elapsed() + number % 3 * RENEW;
                site.state().nodes[0].failing_call = Some(("last claim", until));
                sleep(ms(3 * RENEW + number * 700)).await;
            }
        });
    }
}

#[test]
fn idle_nodes_notice_a_pause_and_a_new_definition() {
    run(8, async |site| {
        let leader = node(site, 20).await;
        let standby = node(site, 20).await;
        let election = job(&leader, "payroll", "old").run_fn(|_| async {}).unwrap();
        sleep(ms(RENEW)).await;
        let _standby = job(&standby, "payroll", "old").run_fn(|_| async {}).unwrap();
        sleep(ms(3 * RENEW)).await;

        job(&leader, "payroll", "new").replace(&election, (), |_, ()| async {}).unwrap();
        standby.inspect().pause_schedule("job-19", PauseOptions::default()).await.unwrap();
        sleep(ms(2 * RENEW + 100)).await;

        let found = standby.inspect().schedule("payroll").await.unwrap().unwrap();
        assert_eq!(found.other_definitions.len(), 1);

        let metrics = leader.metrics();
        let is_paused = |line: &&str| line.contains("paused") && line.ends_with(" 1");
        assert!(metrics.lines().filter(is_paused).any(|line| line.contains("job-19")), "{metrics}");
    });
}

/// The listings of leases since the last call. A job's own check makes them, and a sweep does not.
fn take_listings(site: &SimulatedSite) -> u64 {
    take_reads(site)[2]
}

#[test]
fn a_check_during_a_handover_reads_no_job_by_itself() {
    // The standby's first check is due anyway, and its second only for the new terms.
    for check in [CHECK_INTERVAL, 2 * CHECK_INTERVAL] {
        for stop_at in [check - 500, check + 500] {
            run_with_delay(100, 50, async |site| {
                let leader = node(site, MANY_JOBS).await;
                let stop = async {
                    sleep(ms(stop_at)).await;
                    take_listings(site);
                    leader.close().await;
                };

                let (_standby, ()) = tokio::join!(node(site, MANY_JOBS), stop);
                sleep(ms(2 * CHECK_INTERVAL)).await;
                assert_eq!(take_listings(site), 0, "a stop after {stop_at} ms");
            });
        }
    }
}

#[test]
fn a_failure_that_a_sweep_finds_waits_for_no_other_sweep() {
    run(100, async |site| {
        // This leader has no alerts, so it leaves the failure unreported.
        let leader = node(site, 0).await;
        let fail = |_| async { Err::<(), _>(std::io::Error::other("disk full")) };
        let _election = job(&leader, "job-0", "same").run_fn(fail).unwrap();
        sleep(ms(RENEW)).await;
        leader.trigger("job-0").unwrap().start(ms(2 * RENEW)).await.unwrap().end().await.unwrap();
        leader.close().await;

        // The first check finds it.
        let _successor = node(site, MANY_JOBS).await;
        assert_eq!(site.state().report.counts.get("alert"), Some(&1));
    });
}
