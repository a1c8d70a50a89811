//! The retries of runs that catch up. They cost no other run, and build up no backlog.
//!
//! Under `missed = "last=N"`, later runs wait for the retries of a run that catches up. In all random worlds,
//! `retries_happen` checks that these retries come and finish in time, and `owed_times_run` checks that their
//! leader drops no run for them.
//!
//! Those worlds are too short for a long backlog, so this file draws separate outages, limits and deploys. It
//! runs each with and without retries, and every run that starts without them must also start with them. If
//! the job always fails, the wait of its runs must not keep growing.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use simba::schedule::{Missed, Tick, up_to};
use tokio::time::sleep;

use super::{
    definition::Work::{self, Fails, Succeeds},
    examples::{job, node, run, until},
};
use crate::{
    rng::Rng,
    site::{WALL, ms},
};

/// A job that is due at 10 s and then every minute, and whose host is down for a while. Times are seconds.
#[derive(Clone, Copy, Debug)]
struct Outage {
    missed: Missed,
    retries: u32,
    retry_delay: u64,
    begins: u64,
    ends: u64,
    /// When a new process replaces the one that catches up.
    deploy: Option<u64>,
    observed_until: u64,
}

/// It misses the runs of 10, 70, 130 and 190 s.
fn outage(missed: Missed) -> Outage {
    Outage { missed, retries: 3, retry_delay: 10, begins: 5, ends: 200, deploy: None, observed_until: 249 }
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    scheduled: u64,
    start: u64,
    retry: u32,
}

impl Outage {
    /// Returns the starts of the attempts at each scheduled time.
    fn starts(
        self,
        work: impl Fn(Attempt) -> Work + Copy + Send + Sync + 'static,
    ) -> BTreeMap<u64, Vec<u64>> {
        let starts = Arc::new(Mutex::new(BTreeMap::<_, Vec<_>>::new()));

        run(async |site| {
            let time = site.time;
            let serve = async |end| {
                let starts = Arc::clone(&starts);
                let attempt = move |tick: Tick, ()| {
                    let scheduled = (tick.planned_millis() - WALL) / 1_000;
                    let start = time.elapsed() / 1_000;
                    starts.lock().unwrap().entry(scheduled).or_default().push(start);
                    perform(work(Attempt { scheduled, start, retry: tick.retry() }))
                };

                let simba = node(site);
                let schedule = job(&simba, "every 60s at 10s").at_least_once().missed(self.missed);
                let schedule = schedule.retries(self.retries).retry_delay(ms(self.retry_delay * 1_000));
                let election = schedule.run((), attempt).unwrap();
                until(site, end).await;
                drop(election.stop());
                simba
            };

            let mut nodes = vec![serve(self.begins).await];
            until(site, self.ends).await;
            for end in self.deploy.into_iter().chain([self.observed_until]) {
                nodes.push(serve(end).await);
                sleep(ms(100)).await;
            }
        });
        starts.lock().unwrap().clone()
    }
}

async fn perform(work: Work) -> Result<(), &'static str> {
    let (Succeeds(seconds) | Fails(seconds)) = work;
    sleep(ms(seconds * 1_000)).await;
    if matches!(work, Fails(_)) { Err("failed") } else { Ok(()) }
}

fn fails_until(second: u64) -> impl Fn(Attempt) -> Work + Copy {
    move |attempt| if attempt.start < second { Fails(1) } else { Succeeds(1) }
}

#[test]
fn all_missed_runs_succeed_if_the_bank_returns_after_the_hosts() {
    let starts = outage(up_to(30)).starts(fails_until(215));
    assert_eq!(
        starts,
        [(10, vec![200, 211, 222]), (70, vec![223]), (130, vec![224]), (190, vec![225])].into()
    );
}

#[test]
fn a_run_that_catches_up_just_before_a_scheduled_time_gets_its_retries() {
    for ends in [65, 245] {
        let starts = Outage { ends, observed_until: 300, ..outage(up_to(30)) }.starts(fails_until(ends + 30));
        assert_eq!(starts[&10], [ends, ends + 11, ends + 22, ends + 33]);
        assert_eq!(starts[&70], [ends + 34]);
    }
}

#[test]
fn a_run_that_is_no_longer_among_the_last_ones_is_not_retried() {
    let starts = Outage { ends: 245, observed_until: 300, ..outage(up_to(4)) }.starts(fails_until(250));
    assert_eq!(starts[&10], [245]);
    assert_eq!(starts[&70], [246, 257]);
}

#[test]
fn a_punctual_run_is_not_retried_after_the_next_time() {
    let starts = Outage { ends: 6, retry_delay: 40, ..outage(up_to(30)) }.starts(fails_until(60));
    assert_eq!(starts[&10], [10, 51]);
    assert_eq!(starts[&70], [70]);
}

#[test]
fn the_next_leader_continues_a_catch_up_with_its_retries() {
    let starts = Outage { deploy: Some(205), ..outage(up_to(4)) }.starts(fails_until(215));
    assert_eq!(
        starts,
        [(10, vec![200, 211, 222]), (70, vec![223]), (130, vec![224]), (190, vec![225])].into()
    );
}

/// A retry would make the run of 190 s too old for `younger`.
#[test]
fn a_late_restart_is_not_retried_while_the_next_run_waits() {
    for missed in [Missed::Once, Missed::Skip, Missed::YoungerThan(ms(15_000)), up_to(1)] {
        let starts = Outage { begins: 15, ..outage(missed) }.starts(fails_until(201));
        let expected = if missed == Missed::Skip { &[10, 200, 211][..] } else { &[10, 200] };
        assert_eq!(starts[&10], expected, "{missed:?}");
        assert_eq!(starts.contains_key(&190), missed != Missed::Skip, "{missed:?}");
    }
}

#[test]
fn a_long_retry_blocks_runs_as_any_long_attempt_does() {
    let work = |attempt: Attempt| match (attempt.scheduled, attempt.retry) {
        (130, 0) => Fails(1),
        (130, _) | (490, _) => Succeeds(200),
        _ => Succeeds(1),
    };
    let starts = Outage { observed_until: 700, ..outage(up_to(2)) }.starts(work);
    assert_eq!(starts.into_keys().collect::<Vec<_>>(), [130, 310, 370, 430, 490, 610, 670]);
}

fn draw_outage(rng: &mut Rng) -> Outage {
    let ends = rng.between(130, 500);
    Outage {
        missed: rng.pick(&[up_to(2), up_to(3), up_to(5), up_to(1_000)]),
        retries: rng.pick(&[1, 3, 100]),
        retry_delay: rng.pick(&[2, 10, 25, 50]),
        // The later one interrupts a run.
        begins: rng.pick(&[5, 11]),
        ends,
        deploy: rng.chance(500).then(|| ends + rng.between(1, 100)),
        observed_until: ends + 1_500,
    }
}

#[test]
fn more_worlds_start_each_run_that_would_start_without_retries() {
    let mut retried = 0;
    for seed in 0..16 {
        let mut rng = Rng::new(seed);
        let outage = draw_outage(&mut rng);
        let lasts = rng.pick(&[1, 8, 20]);

        // Only its own leader makes up for a retry that outlasts a period.
        let retry = if outage.deploy.is_some() { Fails(lasts) } else { Succeeds(rng.pick(&[1, 70, 200])) };
        let work = move |attempt: Attempt| match attempt.retry {
            0 if attempt.scheduled + 60 < outage.ends => Fails(lasts),
            0 => Succeeds(lasts),
            _ if attempt.start < outage.ends => Fails(lasts),
            _ => retry,
        };

        let with = outage.starts(work);
        let without = Outage { retries: 0, ..outage }.starts(work);
        for time in without.keys().filter(|time| **time < outage.ends + 120) {
            assert!(with.contains_key(time), "seed {seed}, {outage:?}: {time} is not in {with:?}");
        }
        retried += usize::from(with.values().any(|starts| starts.len() > 2));
    }
    assert!(retried > 0, "no world has retried a run");
}

#[test]
fn more_worlds_of_a_job_that_always_fails_keep_their_backlog_bounded() {
    for seed in 0..16 {
        let mut rng = Rng::new(seed);
        let outage = Outage { begins: 5, ..draw_outage(&mut rng) };
        let lasts = rng.pick(&[1, 8, 20]);
        let starts = outage.starts(move |_| Fails(lasts));

        // A restart counts its retries from zero, which can take one more period.
        let first = *starts.keys().next().unwrap();
        let longest_wait = outage.ends - first + if outage.deploy.is_some() { 120 } else { 60 };
        for time in (first..outage.observed_until - longest_wait).step_by(60) {
            let is_in_time = starts.get(&time).is_some_and(|starts| starts[0] <= time + longest_wait);
            assert!(is_in_time, "seed {seed}, {outage:?}: {time} waits too long in {starts:?}");
        }
    }
}
