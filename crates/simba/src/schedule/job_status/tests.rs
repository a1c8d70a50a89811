use simba_backend::FencingToken;
use simba_core::schedule::{RecordedPlan, Span};

use super::*;

const PERIOD: u64 = 300;

fn at(second: u64) -> PlannedInstant {
    PlannedInstant::from_millis(second * 1_000).expect("a time")
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A job that lives second by second. It writes the records as leaders do, and keeps its own account of what
/// is owed, as a clock that starts and stops. That account never reads the records.
struct Job {
    when: When,
    spread: u64,
    history: History,
    pause: Option<Pause>,
    token: u64,
    elected: Option<u64>,
    /// The scheduled time and the start of the run that the leader waits for.
    waiting: Option<(u64, u64)>,
    running: Option<Run>,
    /// When the debt begins, and the scheduled time of the first failed run.
    debt: (u64, Option<u64>),
    /// The ends of the last success and of the last pause.
    succeeded: u64,
    resumed: u64,
    failures: u32,
    random: u64,
}

impl Job {
    fn new(when: When, spread: u64, seed: u64, now: u64) -> Self {
        let (history, pause, elected, waiting, running) = Default::default();
        let mut job = Self {
            when,
            spread,
            history,
            pause,
            token: 0,
            elected,
            waiting,
            running,
            debt: (0, None),
            succeeded: 0,
            resumed: 0,
            failures: 0,
            random: seed,
        };
        job.elect(now);
        job.clear_debt(now);
        job
    }

    fn below(&mut self, max: u64) -> u64 {
        self.random =
            self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % max
    }

    fn after(&self, now: u64) -> u64 {
        if self.when.delay().is_some() { now + PERIOD } else { (now / PERIOD + 1) * PERIOD }
    }

    fn clear_debt(&mut self, now: u64) {
        self.debt = (self.after(now) + self.spread, None);
    }

    fn owe(&mut self, failed: u64) {
        self.debt.1 = Some(failed);
        let from = failed.max(self.succeeded);
        let late = (from + self.spread).min(self.after(from));
        self.debt.0 = self.debt.0.min(late.max(self.resumed));
    }

    fn plan_next(&mut self, now: u64) {
        self.waiting = Some((self.after(now), self.after(now) + self.below(self.spread.max(1))));
    }

    fn token(&self) -> FencingToken {
        FencingToken::new(self.token).expect("a token")
    }

    fn is_paused(&self, now: u64) -> bool {
        self.pause.as_ref().is_some_and(|pause| pause.is_active(at(now)))
    }

    fn elect(&mut self, now: u64) {
        (self.token, self.elected) = (self.token + 1, Some(now));
        let mut plan = RecordedPlan::new(self.when.to_string(), at(now), self.token());
        plan.spread = Some(secs(self.spread));
        self.history.lead(plan);
        self.plan_next(now);
    }

    fn start(&mut self, scheduled: u64, now: u64, manual: bool) {
        let mut run = Run::new(at(scheduled), self.token(), RunOutcome::Running);
        (run.started, run.manual) = (Some(at(now)), manual);
        self.history.record(run.clone());
        self.running = Some(run);
    }

    fn finish(&mut self, now: u64, outcome: RunOutcome) {
        let Some(mut run) = self.running.take() else { return };
        if outcome == RunOutcome::Succeeded {
            (self.failures, self.succeeded) = (0, now);
            self.clear_debt(now);
        } else {
            self.failures += 1;
            if !run.manual {
                let failed = self.debt.1.unwrap_or(run.scheduled.as_millis() / 1_000);
                self.owe(failed);
            }
        }
        if !run.manual {
            self.plan_next(now);
        }
        (run.outcome, run.duration) = (outcome, Some(between(start(&run), at(now))));
        self.history.record(run);
    }

    /// One second. Of 100 runs, so many fail.
    fn step(&mut self, now: u64, failing: u64) {
        if self.running.is_some() && self.below(20) == 0 {
            let outcome = if self.below(100) < failing { RunOutcome::Failed } else { RunOutcome::Succeeded };
            self.finish(now, outcome);
        }
        match self.waiting {
            Some((scheduled, start)) if start <= now && self.running.is_none() => {
                if self.is_paused(now) {
                    self.plan_next(now)
                } else {
                    self.start(scheduled, now, false)
                }
            }
            _ => {}
        }
    }

    fn status(&self, now: u64) -> Status {
        let led_for = self.elected.map(|elected| secs(now - elected));
        Facts {
            when: Some(&self.when),
            history: &self.history,
            last_claim: None,
            pause: self.pause.as_ref(),
            led_for,
        }
        .status(at(now))
    }
}

/// Runs `check` for seeded random jobs. `SIMBA_SEED` repeats one.
fn for_random_jobs(mut check: impl FnMut(u64, Job, std::ops::Range<u64>)) {
    let chosen = std::env::var("SIMBA_SEED").ok().map(|seed| seed.parse().expect("a number"));
    for seed in chosen.map_or(0..24, |seed: u64| seed..seed + 1) {
        let when = if seed % 2 == 0 { When::every(secs(PERIOD)) } else { When::after(secs(PERIOD)) };
        let begin = 1_000_000 + seed * 7;
        let job = Job::new(when.expect("a schedule"), [0, 40, 200][(seed % 3) as usize], seed, begin);
        check(seed, job, begin + 1..begin + 40 * PERIOD);
    }
}

#[test]
fn a_healthy_job_raises_no_alert_and_names_its_next_run() {
    for_random_jobs(|seed, mut job, life| {
        for now in life {
            job.step(now, 0);
            let status = job.status(now);
            assert!(!status.state.is_problem(), "seed {seed} at {now}: {status:?}");
            if job.running.is_none() {
                let expected = (Duration::ZERO, job.waiting.map(|(scheduled, _)| at(scheduled)));
                // A run that outlasts its period skips a scheduled time.
                let is_skipped = status.next < expected.1 && job.history.last_success >= status.next;
                assert!(
                    is_skipped || (status.overdue, status.next) == expected,
                    "seed {seed} at {now}: {status:?}"
                );
            }
        }
    });
}

#[test]
fn only_a_success_or_a_pause_ends_a_debt() {
    // These runs are short and have no lock: the others have tests of their own.
    let mut seen = vec![State::Overrunning, State::Waiting];
    for_random_jobs(|seed, mut job, life| {
        for now in life {
            job.step(now, [30, 100, 80, 95][(seed / 6 % 4) as usize]);
            match (job.below(900), job.elected) {
                (0, Some(_)) => {
                    job.finish(now, RunOutcome::Interrupted);
                    (job.elected, job.waiting) = (None, None);
                }
                (0..10, None) => job.elect(now),
                (1..4, Some(_)) if job.running.is_none() => job.start(now, now, true),
                (10, _) if !job.is_paused(now) && job.below(3) == 0 => {
                    let mut pause = Pause::new(at(now));
                    pause.until = Some(at(now + 1 + job.below(3 * PERIOD)));
                    job.pause = Some(pause);
                }
                _ => {}
            }
            if job.pause.as_ref().and_then(Pause::end) == Some(at(now)) {
                let failed = job.debt.1;
                job.resumed = now;
                job.clear_debt(now);
                failed.into_iter().for_each(|failed| job.owe(failed));
                if job.elected.is_some() && job.when.delay().is_none() {
                    job.plan_next(now);
                }
            }
            let status = job.status(now);
            let overdue = if job.is_paused(now) { 0 } else { now.saturating_sub(job.debt.0) };
            let context =
                || format!("seed {seed} at {now}: {status:?}, debt {:?}, {:?}", job.debt, job.pause);
            assert_eq!(status.overdue, secs(overdue), "{}", context());
            assert_eq!(
                (status.failures, status.is_running),
                (job.failures, job.running.is_some()),
                "{}",
                context()
            );
            let expected = [
                (job.is_paused(now), State::Paused),
                (job.elected.is_none(), State::NoLeader),
                (job.failures > 0, State::Failing),
                (job.running.is_some(), State::Running),
                (overdue > 60, State::Overdue),
            ];
            let expected =
                expected.into_iter().find(|(holds, _)| *holds).map_or(State::Ok, |(_, state)| state);
            assert_eq!(status.state, expected, "{}", context());
            if !seen.contains(&expected) {
                seen.push(expected);
            }
        }
    });
    assert!(seen.len() == State::ALL.len() || std::env::var_os("SIMBA_SEED").is_some(), "{seen:?}");
}

#[test]
fn restarts_that_starve_a_fixed_delay_make_it_overdue() {
    let mut job = Job::new(When::after(secs(PERIOD)).expect("a schedule"), 0, 1, 1_000);
    [1_200, 1_400, 1_600].into_iter().for_each(|now| job.elect(now));
    let status = job.status(1_700);
    assert_eq!((status.state, status.overdue, status.next), (State::Overdue, secs(400), Some(at(1_900))));
}

#[test]
fn a_run_is_overdue_when_it_takes_much_longer_than_usual() {
    // A run of the frequent job blocks two scheduled times before the hour is over.
    for (period, first_hangs, second_hangs) in [(86_400, 3_960, 22_260), (PERIOD, 900, 22_200)] {
        let mut job = Job::new(When::every(secs(period)).expect("a schedule"), 0, 1, 1);
        let around = |job: &Job, time: u64| [time - 1, time].map(|now| job.status(now).state);

        job.start(300, 300, false);
        assert_eq!(around(&job, first_hangs), [State::Running, State::Overdue]);
        job.finish(7_500, RunOutcome::Succeeded);
        job.start(7_800, 7_800, false);
        assert_eq!(around(&job, second_hangs), [State::Running, State::Overdue]);
    }
}

#[test]
fn the_runs_of_an_older_leader_are_not_owed() {
    let mut job = Job::new(When::every(secs(PERIOD)).expect("a schedule"), 0, 1, 1);
    job.token += 1;
    job.start(90_000, 90_000, false);
    assert_eq!(job.status(90_005).overdue, secs(5));
    job.finish(90_010, RunOutcome::Ended);
    assert_eq!((job.status(90_020).state, job.status(90_400).overdue), (State::Ok, secs(100)));
}

#[test]
fn a_job_overruns_while_its_runs_outlast_the_period() {
    let mut job = Job::new(When::every(secs(PERIOD)).expect("a schedule"), 0, 1, 1);
    let mut now = PERIOD;
    let states = [400, 400, 400, 400, 10].map(|lasts| {
        job.start(now / PERIOD * PERIOD, now, false);
        now += lasts;
        job.finish(now, RunOutcome::Succeeded);
        job.status(now).state
    });
    assert_eq!(states, [State::Ok, State::Ok, State::Overrunning, State::Overrunning, State::Ok]);
}

#[test]
fn a_new_expression_hides_no_missed_time() {
    let mut job = Job::new(When::every(secs(PERIOD)).expect("a schedule"), 0, 1, 1);
    job.start(300, 300, false);
    job.finish(610, RunOutcome::Succeeded);
    for missed in [600, 900] {
        job.history.record(Run::skipped(Span::single(at(missed)), job.token(), RunOutcome::Missed));
    }

    job.when = When::every(secs(86_400)).expect("a schedule");
    job.elect(950);
    let status = job.status(1_000);
    assert_eq!((status.state, status.overdue), (State::Overdue, secs(100)));
}

#[test]
fn a_run_whose_end_the_store_has_lost_does_not_hang() {
    let mut job = Job::new(When::every(secs(PERIOD)).expect("a schedule"), 0, 1, 1);
    job.start(300, 300, false);
    job.start(600, 600, false);
    job.finish(610, RunOutcome::Succeeded);

    job.history.settle(None, |_| true);
    assert_eq!(job.status(620).state, State::Ok);
}

#[test]
fn a_run_that_has_waited_for_a_success_is_late_after_its_interruption() {
    for (earlier, is_manual) in [(250, true), (0, false)] {
        let mut job = Job::new(When::every(secs(PERIOD)).expect("a schedule"), 0, 1, 0);
        job.start(earlier, 250, is_manual);
        job.finish(320, RunOutcome::Succeeded);
        job.start(300, 320, false);
        job.finish(330, RunOutcome::Interrupted);
        assert_eq!(job.status(400).overdue, secs(80), "manual: {is_manual}");
    }
}

#[test]
fn lateness_does_not_count_from_a_repaired_run() {
    let mut job = Job::new(When::every(secs(PERIOD)).expect("a schedule"), 0, 1, 1);
    for time in [300, 600] {
        job.start(time, time, false);
        job.finish(time + 1, RunOutcome::Failed);
    }

    let mut repair = Run::new(at(300), job.token(), RunOutcome::Succeeded);
    repair.manual = true;
    repair.backfill = true;
    repair.started = Some(at(650));
    job.history.record(repair);
    assert_eq!(job.status(700).overdue, secs(100));

    job.when = When::every(secs(86_400)).expect("a schedule");
    job.elect(750);
    assert_eq!(job.status(800).overdue, secs(200), "a new expression does not hide the second failure");
}
