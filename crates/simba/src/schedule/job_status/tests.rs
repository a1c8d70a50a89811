use simba_backend::{FencingToken, NodeLabel};
use simba_core::{
    job::{
        self, AttemptId, Ending, Event, Options, Outcome, Plan, Reply, Request, RequestId, Term, Wanted, step,
    },
    schedule::{Missed, Pause},
};
use simba_parse::When;

use super::*;

const PERIOD: u64 = 300;

fn at(second: u64) -> PlannedInstant {
    PlannedInstant::from_millis(second * 1_000).expect("a time")
}

fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

/// A job that lives second by second. It sends the events that leaders send, and keeps its own account of
/// what is owed, as a clock that starts and stops. Of the record, that account knows only the next run.
struct Job {
    plan: Plan<When>,
    spread: u64,
    record: Option<job::Job<When>>,
    pause: Option<Pause>,
    token: u64,
    elected: Option<u64>,
    /// The scheduled time and the start of the run that the leader waits for.
    waiting: Option<(u64, u64)>,
    running: Option<job::Run<When>>,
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
        let (record, pause, elected, waiting, running) = Default::default();
        let options = Options { missed: Missed::Skip, spread: secs(spread), ..Options::default() };
        let mut job = Self {
            plan: Plan { when, options },
            spread,
            record,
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
        if self.plan.when.delay().is_some() { now + PERIOD } else { (now / PERIOD + 1) * PERIOD }
    }

    fn after_spread(&self, time: u64) -> u64 {
        (time + self.spread).min(self.after(time))
    }

    fn clear_debt(&mut self, now: u64) {
        self.debt = (self.after(now) + self.spread, None);
    }

    fn owe(&mut self, failed: u64) {
        self.debt.1 = Some(failed);
        let late = self.after_spread(failed.max(self.succeeded));
        self.debt.0 = self.debt.0.min(late.max(self.resumed));
    }

    fn plan_next(&mut self, now: u64) {
        let record = self.record.as_ref().expect("a record");
        let next =
            record.open.first().or(record.next_at).map_or(self.after(now), |time| time.as_millis() / 1_000);
        self.waiting = Some((next, next + self.below(self.spread.max(1))));
    }

    fn token(&self) -> FencingToken {
        FencingToken::new(self.token).expect("a token")
    }

    fn is_manual(&self) -> bool {
        self.running.as_ref().is_some_and(|run| run.kind != job::Kind::Scheduled)
    }

    fn is_paused(&self, now: u64) -> bool {
        self.pause.as_ref().is_some_and(|pause| pause.is_active(at(now)))
    }

    fn term(&self) -> Term<When> {
        let elected = at(self.elected.expect("a leader"));
        Term {
            token: self.token(),
            node: NodeLabel::sanitized("a"),
            plan: self.plan.clone(),
            routes: Vec::new(),
            enabled_since: elected,
            defined_since: elected,
            awake_since: elected,
            is_delayed: false,
            writes_lost_until: None,
        }
    }

    fn send(&mut self, now: u64, event: &Event<When>) -> Reply<When> {
        let reply;
        (self.record, reply) = step(self.record.as_ref(), at(now), event);
        reply
    }

    fn elect(&mut self, now: u64) {
        (self.token, self.elected) = (self.token + 1, Some(now));
        let planned = self.waiting.map(|(scheduled, _)| scheduled);
        self.lead(now);

        // No random delay is to come for a time that was missed.
        let is_missed =
            |time: &u64| *time > self.resumed && self.waiting.is_some_and(|(next, _)| next > *time);
        if let Some(missed) = planned.filter(is_missed) {
            // A delay that has ended in a pause begins again under this leader.
            let is_delay = self.plan.when.delay().is_some();
            let late = if is_delay { self.after(now) + self.spread } else { missed };
            self.debt.0 = if is_delay && self.debt.1.is_none() { late } else { self.debt.0.min(late) };
        }
    }

    /// Enters the times that have arrived, and plans the oldest that is open, or else the next.
    fn lead(&mut self, now: u64) {
        self.send(now, &Event::Lead(self.term()));
        self.plan_next(now);
    }

    fn start(&mut self, now: u64) {
        let start = Event::Start { term: self.term(), attempt: AttemptId(now), spread_is_over: true };
        let Reply::Started(run) = self.send(now, &start) else { panic!("no reply to a start") };
        self.running = run;
    }

    fn start_manually(&mut self, wanted: Wanted, now: u64) {
        let request = Request { id: RequestId(now), wanted, by: None, expires: at(now + 60) };
        let asked = self.record.as_ref().expect("a record").requests.asked;
        self.send(now, &Event::Ask { request, asked });
        self.start(now);
    }

    fn finish(&mut self, now: u64, outcome: Outcome) {
        let is_scheduled = !self.is_manual();
        let Some(run) = self.running.take() else { return };
        if outcome == Outcome::Succeeded {
            (self.failures, self.succeeded) = (0, now);
            self.clear_debt(now);

            // A manual run does not take the place of the run that the leader waits for.
            if let Some((scheduled, _)) = self.waiting.filter(|_| !is_scheduled) {
                self.debt.0 = self.debt.0.min(self.after_spread(scheduled.max(now)));
            }
        } else {
            self.failures += 1;
            if is_scheduled {
                let failed = self.debt.1.unwrap_or(run.scheduled.as_millis() / 1_000);
                self.owe(failed);
            }
        }

        let mut ending = Ending::from(outcome);
        ending.report.duration = Some(between(run.started, at(now)));
        self.send(now, &Event::End(run, ending));
        self.plan_next(now);
    }

    /// One second. Of 100 runs, so many fail.
    fn step(&mut self, now: u64, failing: u64) {
        if self.running.is_some() && self.below(20) == 0 {
            let outcome = if self.below(100) < failing { Outcome::Failed } else { Outcome::Succeeded };
            self.finish(now, outcome);
        }
        let is_idle = self.elected.is_some() && self.running.is_none();
        if is_idle && self.waiting.is_some_and(|(_, start)| start <= now) {
            self.start(now);
            self.plan_next(now);
        }
    }

    fn status(&self, now: u64) -> Status {
        let record = self.record.as_ref().expect("a record");
        let leader = self.elected.map(|_| self.token());
        Status::of_record(&record.viewed(at(now), record.ended(leader)), leader, at(now))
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
                assert_eq!((status.overdue, status.next), expected, "seed {seed} at {now}: {status:?}");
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
                    job.finish(now, Outcome::Interrupted);
                    job.elected = None;
                }
                (0..10, None) => job.elect(now),
                (1..4, Some(_)) if job.running.is_none() => job.start_manually(Wanted::Trigger, now),
                (10, _) if !job.is_paused(now) && job.below(3) == 0 => {
                    let mut pause = Pause::new(at(now));
                    pause.until = Some(at(now + 1 + job.below(3 * PERIOD)));
                    job.send(now, &Event::Pause(pause.clone()));
                    job.pause = Some(pause);
                }
                _ => {}
            }
            if job.pause.as_ref().and_then(Pause::end) == Some(at(now)) {
                let failed = job.debt.1;
                job.resumed = now;
                job.clear_debt(now);
                if job.elected.is_some() {
                    job.lead(now);
                } else if job.waiting.is_some_and(|(scheduled, _)| scheduled <= now) {
                    job.waiting = Some((job.after(now), job.after(now)));
                }

                // A delay goes on during a pause.
                if let Some((scheduled, _)) = job.waiting.filter(|_| job.running.is_none() || job.is_manual())
                {
                    job.debt.0 = scheduled + job.spread;
                }
                failed.into_iter().for_each(|failed| job.owe(failed));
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

fn every(period: u64, now: u64) -> Job {
    Job::new(When::every(secs(period)).expect("a schedule"), 0, 1, now)
}

#[test]
fn restarts_do_not_postpone_a_fixed_delay() {
    let mut job = Job::new(When::after(secs(PERIOD)).expect("a schedule"), 0, 1, 1_000);
    [1_200, 1_400, 1_600].into_iter().for_each(|now| job.elect(now));
    let status = job.status(1_700);
    assert_eq!((status.state, status.overdue, status.next), (State::Overdue, secs(400), Some(at(1_300))));
}

#[test]
fn a_run_is_overdue_when_it_takes_much_longer_than_usual() {
    // A run of the frequent job blocks two scheduled times before the hour is over.
    for (period, first_hangs, second_hangs) in [(86_400, 3_960, 22_260), (PERIOD, 900, 22_200)] {
        let mut job = every(period, 1);
        let around = |job: &Job, time: u64| [time - 1, time].map(|now| job.status(now).state);

        job.start_manually(Wanted::Trigger, 300);
        assert_eq!(around(&job, first_hangs), [State::Running, State::Overdue]);
        job.finish(7_500, Outcome::Succeeded);
        job.start_manually(Wanted::Trigger, 7_800);
        assert_eq!(around(&job, second_hangs), [State::Running, State::Overdue]);
    }
}

#[test]
fn a_job_overruns_while_its_runs_outlast_the_period() {
    let mut job = every(PERIOD, 1);
    job.plan.options.missed = Missed::Once;
    let mut now = PERIOD;
    let states = [400, 400, 400, 400, 10].map(|lasts| {
        job.start(now);
        now += lasts;
        job.finish(now, Outcome::Succeeded);
        job.status(now).state
    });
    assert_eq!(states, [State::Ok, State::Ok, State::Overrunning, State::Overrunning, State::Ok]);
}

#[test]
fn a_new_expression_hides_no_missed_time() {
    let mut job = every(PERIOD, 1);
    job.start(300);
    job.finish(610, Outcome::Succeeded);

    job.plan.when = When::every(secs(86_400)).expect("a schedule");
    job.elect(950);
    let status = job.status(1_000);
    assert_eq!((status.state, status.overdue), (State::Overdue, secs(100)));
}

#[test]
fn a_run_that_has_waited_for_a_success_is_late_after_its_interruption() {
    for is_manual in [true, false] {
        let mut job = every(PERIOD, 1);
        job.plan.options.missed = Missed::Once;
        if is_manual {
            job.start_manually(Wanted::Trigger, 550)
        } else {
            job.start(550)
        }

        job.finish(620, Outcome::Succeeded);
        job.start(620);
        job.finish(630, Outcome::Interrupted);
        assert_eq!(job.status(700).overdue, secs(80), "manual: {is_manual}");
    }
}

#[test]
fn lateness_does_not_count_from_a_repaired_run() {
    let mut job = every(PERIOD, 1);
    for time in [300, 600] {
        job.start(time);
        job.finish(time + 1, Outcome::Failed);
    }

    job.start_manually(Wanted::Repair { time: at(300), if_cleared: false }, 650);
    job.finish(651, Outcome::Succeeded);
    assert_eq!(job.status(700).overdue, secs(100));

    job.plan.when = When::every(secs(86_400)).expect("a schedule");
    job.elect(750);
    assert_eq!(job.status(800).overdue, secs(200), "a new expression does not hide the second failure");
}

#[test]
fn a_job_has_no_leader_after_a_stop_or_a_minute_after_a_move() {
    for (leave, state) in [(Event::Move as fn(_) -> _, State::Ok), (Event::HandOver, State::NoLeader)] {
        let mut job = every(PERIOD, 1);
        job.send(10, &leave(job.term()));
        job.elected = None;
        assert_eq!([70, 71].map(|now| job.status(now).state), [state, State::NoLeader]);
    }
}

#[test]
fn a_retry_that_waits_for_a_leader_is_not_running() {
    let mut job = every(PERIOD, 1);
    job.plan.options.retries = 1;
    job.plan.options.retry_delay = secs(100);
    job.start(300);
    job.finish(301, Outcome::Failed);
    assert_eq!((job.status(302).state, job.status(302).is_running), (State::Running, true));

    job.send(310, &Event::Move(job.term()));
    job.elected = None;
    assert_eq!((job.status(311).state, job.status(311).is_running), (State::Ok, false));
}
