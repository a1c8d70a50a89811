//! Balanced jobs and a preferred leader, with the default timing.
//!
//! The tests take them through restarts, crashes and drains. They count each node's share and the moves, and
//! check that no move interrupts, loses or repeats a run.

mod fleet;

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use simba::{
    PlannedInstant,
    schedule::{RunOutcome, Schedule, When},
};
use tokio::time::sleep;

use crate::{
    rng::Rng,
    site::{LEASE, RENEW, WALL, Wakes, ms},
};
use fleet::{Fleet, LEADER, MINUTE, simulate};

/// Everything is in place this long after the last start.
const SETTLED: u64 = 90_000;

const STORES: [Wakes; 3] = [Wakes::Queues, Wakes::Broadcast, Wakes::Polling];

async fn pass(time: u64) {
    sleep(ms(time)).await;
}

/// Starts candidates a second apart, so that the first one leads and the last one is last in the queue.
async fn elect(fleet: &Fleet, candidates: &[(&str, u32)]) {
    for &(label, priority) in candidates {
        fleet.elect(label, Some(priority)).detach();
        pass(1_000).await;
    }
}

/// Checks that no node leads over 135% of its fair share, which is 45% of the jobs on three nodes.
#[track_caller]
fn assert_even(fleet: &Fleet, stage: &str, jobs: usize, nodes: usize, max_moves: usize) {
    let shares: Vec<usize> = fleet.shares().into_values().collect();
    let moves = fleet.take_moves();
    eprintln!("{stage}: shares {shares:?} after {moves} moves");

    assert_eq!((shares.len(), shares.iter().sum()), (nodes, jobs), "{stage}");
    assert!(shares.iter().all(|share| share * nodes * 100 <= jobs * 135), "{stage}");
    assert!(moves <= max_moves, "{stage}");
}

fn restart_and_crash(jobs: usize, nodes: usize) {
    simulate(Wakes::Queues, 1, async |fleet| {
        let labels: Vec<_> = (1..=nodes).map(|number| format!("web-{number}")).collect();
        for label in &labels {
            fleet.start_jobs(label, jobs, Schedule::balance);
            pass(1_000).await;
        }
        pass(SETTLED - 1_000).await;
        assert_even(fleet, "start", jobs, nodes, jobs * 5 / 4);

        let before = fleet.leaders();
        for label in &labels {
            fleet.stop(label).await;
            fleet.start_jobs(label, jobs, Schedule::balance);
            pass(RENEW).await;
        }
        pass(SETTLED - RENEW).await;
        assert_even(fleet, "rolling restart", jobs, nodes, jobs * 2);
        assert!(fleet.leaders() == before, "each host has its jobs again");

        fleet.crash(&labels[0]);
        pass(LEASE + 1_000).await;
        assert_eq!(fleet.leaders().len(), jobs, "the failover waits for no placement");

        pass(MINUTE + LEASE).await;
        assert_even(fleet, "crash", jobs, nodes - 1, jobs / nodes * 5 / 4);
        eprintln!("{} runs", fleet.runs());
    });
}

#[test]
fn thorough_two_hundred_jobs_stay_even_through_a_rolling_restart_and_a_crash() {
    restart_and_crash(200, 3);
}

#[test]
fn thorough_two_thousand_jobs_stay_even_on_ten_nodes() {
    restart_and_crash(2_000, 10);
}

/// Each stop begins the initial delay again, until the run for 102 s lasts from 161 to 163 s.
#[test]
fn a_time_during_a_run_that_stops_have_delayed_is_recorded_as_missed() {
    simulate(Wakes::Queues, 1, async |fleet| {
        fleet.start_jobs("a", 7, |job| job);
        pass(85_000).await;

        for (old, new) in [("a", "b"), ("b", "c"), ("c", "d"), ("d", "e")] {
            fleet.start_jobs(new, 7, |job| job);
            pass(14_000).await;
            fleet.stop(old).await;
        }
        pass(90_000).await;

        let job = fleet.client("e").inspect().schedule("job-6").await.unwrap().unwrap();
        let runs = job.history.runs.iter().rev();
        let runs: Vec<_> = runs.map(|run| (run.scheduled.as_millis() - WALL, run.outcome)).collect();
        let expected = [
            (42_000, RunOutcome::Succeeded),
            (102_000, RunOutcome::Succeeded),
            (162_000, RunOutcome::Missed),
            (222_000, RunOutcome::Succeeded),
        ];
        assert_eq!(runs, expected);
    });
}

#[test]
fn a_new_host_takes_its_share_directly_and_no_run_is_lost() {
    simulate(Wakes::Queues, 2, async |fleet| {
        for label in ["a", "b", "c"] {
            fleet.start_jobs(label, 40, Schedule::balance);
        }
        pass(2 * MINUTE).await;
        assert_even(fleet, "three hosts", 40, 3, 40);

        let before = fleet.leaders();
        fleet.start_jobs("d", 40, Schedule::balance);
        pass(150_000).await;

        let changed = fleet.leaders().iter().filter(|(name, label)| before[*name] != **label).count();
        assert!(changed <= fleet.shares()["d"] + 4, "{changed} jobs have another leader");
        assert_even(fleet, "four hosts", 40, 4, changed);
        fleet.runs();
    });
}

#[test]
fn schedules_spread_over_the_highest_priority_and_lose_no_run() {
    simulate(Wakes::Polling, 3, async |fleet| {
        for (label, priority) in [("low", 1), ("high-1", 2), ("high-2", 2)] {
            fleet.start_jobs(label, 24, |job| job.balance().priority(priority));
            pass(100).await;
        }

        pass(3 * MINUTE).await;
        assert_even(fleet, "two of three hosts", 24, 2, 24);
        assert!(!fleet.shares().contains_key("low"));
        fleet.runs();
    });
}

#[test]
fn a_job_that_moves_shows_no_problem_and_keeps_its_next_run() {
    simulate(Wakes::Polling, 12, async |fleet| {
        for (label, priority) in [("a", 1), ("best", 9)] {
            let job = fleet.client(label).schedule(LEADER, When::after(ms(60 * MINUTE)).unwrap()).unwrap();
            fleet.follow(job.priority(priority).run_fn(|_| async {}).unwrap()).detach();
            pass(1_000).await;
        }
        pass(MINUTE).await;

        let mut was_free = false;
        let mut next_run = None;
        while fleet.site.time.elapsed() < SETTLED {
            let job = fleet.client("a").inspect().schedule(LEADER).await.unwrap().unwrap();
            let status = job.status(PlannedInstant::from_millis(WALL + fleet.site.time.elapsed()).unwrap());
            assert!(!status.state.is_problem(), "{job:?}");

            was_free |= job.leader.is_none();
            next_run = status.next;
            pass(100).await;
        }

        assert!(was_free && fleet.leader() == "best");
        assert_eq!((next_run.unwrap().as_millis() - WALL) / 1_000, 3_600);
    });
}

#[test]
fn the_leader_hands_over_once_to_the_highest_priority_after_its_delay() {
    for wakes in STORES {
        simulate(wakes, 4, async |fleet| {
            elect(fleet, &[("a", 1), ("b", 1), ("c", 0), ("d", 1)]).await;
            pass(3 * MINUTE).await;

            elect(fleet, &[("best", 9)]).await;
            pass(MINUTE - 1_000).await;
            assert_eq!((fleet.leader().as_str(), fleet.terms()), ("a", 1));

            for time in [SETTLED - MINUTE, MINUTE] {
                pass(time).await;
                assert_eq!((fleet.leader().as_str(), fleet.terms()), ("best", 2));
            }
        });
    }
}

#[test]
fn a_leader_without_a_priority_never_hands_over_for_one() {
    simulate(Wakes::Queues, 5, async |fleet| {
        fleet.elect("plain", None).detach();
        fleet.start_jobs("plain", 1, Schedule::balance);
        pass(1_000).await;

        elect(fleet, &[("best", 9)]).await;
        fleet.start_jobs("best", 1, |job| job.balance().priority(9));
        pass(2 * MINUTE).await;
        assert_eq!(fleet.take_moves(), 0);
    });
}

/// The worst case: both ends of a move crash while the only other node stands aside.
#[test]
fn a_crash_at_any_stage_of_a_move_delays_no_failover() {
    for second in (58..100).step_by(3) {
        simulate(Wakes::Queues, second, async |fleet| {
            elect(fleet, &[("a", 1), ("b", 1), ("best", 9)]).await;
            pass(second * 1_000).await;

            fleet.crash("a");
            fleet.crash("best");
            let expires_at = {
                let state = fleet.site.state();
                let (owner, _) = state.store.recorded(&LEADER.parse().unwrap()).unwrap();
                owner.and_then(|owner| state.store.expires_at(owner)).unwrap() / 1_000_000
            };

            // A dead waiter has a reservation.
            fleet.site.time.sleep_until(expires_at + 300).await;
            assert_eq!(fleet.leader(), "b");
        });
    }
}

#[test]
fn a_drained_node_attracts_nothing_until_it_has_been_back_for_its_delay() {
    simulate(Wakes::Queues, 6, async |fleet| {
        elect(fleet, &[("a", 1)]).await;
        let best = fleet.elect("best", Some(9));
        pass(30_000).await;

        best.step_down(ms(60 * MINUTE)).await;
        pass(5 * MINUTE).await;
        best.resume();
        pass(MINUTE).await;
        assert_eq!(fleet.take_moves(), 0);

        pass(SETTLED - MINUTE).await;
        assert_eq!(fleet.leader(), "best");
    });
}

#[test]
fn the_end_of_a_move_cancels_no_cooldown_of_a_standby() {
    simulate(Wakes::Queues, 7, async |fleet| {
        elect(fleet, &[("a", 1), ("best", 9)]).await;
        fleet.elect("drained", Some(1)).step_down(ms(60 * MINUTE)).await;
        pass(3 * MINUTE).await;

        fleet.stop("a").await;
        fleet.stop("best").await;
        pass(MINUTE).await;
        assert_eq!(fleet.leader(), "");
    });
}

#[test]
fn a_node_that_keeps_crashing_attracts_nothing_or_less_and_less() {
    // In half an hour: one that never lasts its delay, and one that dies soon after it has taken over.
    for (uptime, moves) in [(50_000, 0), (100_000, 4)] {
        simulate(Wakes::Queues, 8, async |fleet| {
            elect(fleet, &[("a", 1)]).await;
            while fleet.site.time.elapsed() < 30 * MINUTE {
                elect(fleet, &[("best", 9)]).await;
                pass(uptime).await;
                fleet.crash("best");
                pass(LEASE + 1_000).await;
            }
            assert_eq!(fleet.take_moves(), moves);
        });
    }
}

#[test]
fn a_node_whose_check_fails_attracts_nothing_until_it_passes() {
    simulate(Wakes::Queues, 9, async |fleet| {
        fleet.start_jobs("a", 1, |job| job.priority(1));
        pass(1_000).await;

        let is_fit = Arc::new(AtomicBool::new(false));
        fleet.start_jobs("best", 1, |job| {
            let is_fit = Arc::clone(&is_fit);
            job.priority(9).check(move || is_fit.load(Ordering::Relaxed).ok_or("no disk"))
        });
        pass(2 * MINUTE).await;
        assert_eq!(fleet.take_moves(), 0);

        is_fit.store(true, Ordering::Relaxed);
        pass(SETTLED).await;
        assert_eq!(fleet.leaders()["job-0"], "best");
    });
}

#[test]
fn a_job_stays_away_from_a_node_on_which_it_fails_for_thirty_runs() {
    simulate(Wakes::Queues, 10, async |fleet| {
        for (label, priority, result) in [("broken", 9, Err("no disk")), ("a", 1, Ok(()))] {
            let job = fleet.client(label).schedule(LEADER, When::every(ms(MINUTE)).unwrap()).unwrap();
            fleet.follow(job.priority(priority).run_fn(move |_| async move { result }).unwrap()).detach();
            pass(1_000).await;
        }

        pass(32 * MINUTE).await;
        assert_eq!((fleet.leader().as_str(), fleet.terms()), ("a", 2));

        pass(2 * MINUTE).await;
        assert_eq!(fleet.leader(), "broken");
    });
}

#[test]
fn at_rest_placement_costs_a_node_one_listing_per_renewal() {
    for jobs in [3, 30] {
        simulate(Wakes::Queues, 11, async |fleet| {
            for (label, number) in
                ["a", "b", "c"].into_iter().flat_map(|label| (0..jobs).map(move |n| (label, n)))
            {
                let hourly = When::every(ms(60 * MINUTE)).unwrap();
                let job = fleet.client(label).schedule(&format!("job-{number}"), hourly).unwrap();
                job.balance().run_fn(|_| async {}).unwrap().detach();
            }
            pass(2 * MINUTE).await;

            fleet.site.state().report.counts.clear();
            pass(MINUTE).await;
            let counts = fleet.site.state().report.counts.clone();
            let renewals = MINUTE / RENEW;

            assert!(counts["list"] <= 3 * renewals, "{counts:?}");
            // With or without placement, leaders read up to 20 pauses per renewal.
            assert!(counts["read"] <= jobs.min(20) * renewals, "{counts:?}");
            assert!(
                ["write", "release", "leave"].iter().all(|call| !counts.contains_key(call)),
                "{counts:?}"
            );
        });
    }
}

/// Nodes restart and crash, and the network fails in some worlds. Then everything must come to rest.
fn random_worlds(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let mut rng = Rng::new(seed);
        simulate(rng.pick(&STORES), seed, async |fleet| {
            let nodes = [("a", 1), ("b", 2), ("c", 3)];
            let start = |(label, priority)| {
                fleet.elect(label, Some(priority)).detach();
                fleet.start_jobs(label, 9, |job| job.balance().preempt_delay(ms(10_000)));
            };
            nodes.into_iter().for_each(start);

            fleet.site.state().fault_rate = rng.pick(&[0, 0, 10, 100]);
            for _ in 0..3 {
                pass(rng.below(SETTLED)).await;
                let node = rng.pick(&nodes);
                if rng.chance(500) {
                    fleet.crash(node.0);
                } else {
                    fleet.stop(node.0).await;
                }
                start(node);
            }

            fleet.site.state().fault_rate = 0;
            let even = [("a", 3), ("b", 3), ("c", 4)].map(|(label, share)| (label.to_owned(), share)).into();
            pass(150_000).await;
            while fleet.shares() != even || fleet.leader() != "c" {
                assert!(fleet.site.time.elapsed() < 20 * MINUTE, "{:?}", fleet.leaders());
                pass(RENEW).await;
            }

            fleet.take_moves();
            pass(30_000).await;
            assert_eq!(fleet.take_moves(), 0);
            fleet.runs();
        });
    }
}

#[test]
fn placement_comes_to_rest_after_any_faults() {
    random_worlds(0..1);
}

#[test]
fn thorough_placement_comes_to_rest_with_more_seeds() {
    random_worlds(1..20);
}
