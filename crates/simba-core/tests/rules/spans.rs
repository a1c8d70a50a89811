//! The archive's spans have each owed time, with its outcome and its doubt, and no other time.

use std::collections::BTreeMap;

use simba_backend::{FencingToken, NodeLabel, PlannedInstant};
use simba_core::schedule::{Account, Calendar, History, OwedList, RecordedPlan, Run, RunOutcome, Span};

/// These seconds of each minute, as in `0,20,40`. A fixed delay has none.
struct Seconds(Vec<u64>);

impl Seconds {
    fn parse(pattern: &str) -> Self {
        Self(pattern.split(',').filter_map(|second| second.parse().ok()).collect())
    }

    fn around(&self, time: PlannedInstant) -> impl Iterator<Item = PlannedInstant> {
        let minute = time.as_millis() / 60_000;
        let minutes = minute.saturating_sub(1)..=minute + 1;
        minutes.flat_map(|minute| self.0.iter().map(move |second| at(minute * 60 + second)))
    }
}

impl Calendar for Seconds {
    fn next_after(&self, time: PlannedInstant) -> Option<PlannedInstant> {
        self.around(time).find(|other| *other > time)
    }

    fn last_until(&self, time: PlannedInstant) -> Option<PlannedInstant> {
        self.around(time).filter(|other| *other <= time).last()
    }
}

fn at(second: u64) -> PlannedInstant {
    PlannedInstant::from_millis(second * 1_000).unwrap()
}

/// A job whose history is compacted after each entry, as its writers do.
#[derive(Default)]
struct Job {
    history: History,
    now: u64,
}

impl Job {
    fn new(pattern: &str) -> Self {
        let mut job = Self::default();
        job.edit(pattern);
        job
    }

    fn edit(&mut self, pattern: &str) {
        self.history.lead(RecordedPlan::new(pattern.into(), at(self.now + 1), FencingToken::FIRST));
    }

    fn record(&mut self, run: Run) {
        self.history.record(run);
        self.history.compact(|pattern| Some(Seconds::parse(pattern)));
    }

    fn run_at(&mut self, second: u64, outcome: RunOutcome, uncertain: bool) {
        self.now = second;
        let mut run = Run::new(at(second), FencingToken::FIRST, outcome);
        run.started = Some(at(second));
        run.uncertain = uncertain;
        self.record(run);
    }

    /// Runs at the next full minutes.
    fn run(&mut self, count: u64, outcome: RunOutcome) {
        (0..count).for_each(|_| self.run_at((self.now / 60 + 1) * 60, outcome, false));
    }

    fn repair(&mut self, second: u64, outcome: RunOutcome, uncertain: bool) {
        let mut run = Run::new(at(second), FencingToken::FIRST, outcome);
        run.manual = true;
        run.backfill = true;
        run.node = Some(NodeLabel::sanitized("a"));
        run.started = Some(at(self.now));
        run.uncertain = uncertain;
        self.record(run);
    }

    fn list(&self) -> OwedList {
        let current = Seconds::parse(&self.history.plan.as_ref().unwrap().pattern);
        let former: Vec<_> = self.history.former_patterns().map(Seconds::parse).collect();
        let account = Account::of_records(current, None, &self.history, None, at(self.now));
        account.owed_list(&self.history, &former, true, at(self.now))
    }

    /// The listed seconds, and the second of the cut.
    fn owed(&self) -> (Vec<u64>, Option<u64>) {
        let list = self.list();
        let second = |time: PlannedInstant| time.as_millis() / 1_000;
        (list.times.iter().map(|time| second(time.scheduled)).collect(), list.cut_until.map(second))
    }
}

fn minutes(range: std::ops::RangeInclusive<u64>) -> Vec<u64> {
    range.map(|minute| minute * 60).collect()
}

#[test]
fn a_long_failure_is_listed_until_each_run_is_repaired() {
    let mut job = Job::new("0");
    job.run(1_100, RunOutcome::Failed);
    job.run(1, RunOutcome::Succeeded);

    for minute in 1..=1_100 {
        if minute % 100 == 1 {
            assert_eq!(job.owed(), (minutes(minute..=1_100), None));
        }
        job.repair(minute * 60, RunOutcome::Succeeded, false);
    }
    job.run(30, RunOutcome::Succeeded);
    assert_eq!(job.list(), OwedList::default());
}

#[test]
fn repairs_of_more_missed_runs_than_the_history_remembers_leave_no_cut() {
    let mut job = Job::new("0");
    let missed = Span::of(&Seconds::parse("0"), at(60), at(400 * 60)).unwrap();
    job.record(Run::skipped(missed, FencingToken::FIRST, RunOutcome::Missed));
    job.run_at(401 * 60, RunOutcome::Succeeded, false);

    minutes(1..=400).into_iter().for_each(|second| job.repair(second, RunOutcome::Succeeded, false));
    assert_eq!(job.list(), OwedList::default());
}

#[test]
fn an_endless_failure_cuts_the_list_until_a_mark_covers_the_cut() {
    let mut job = Job::new("0");
    job.run(10_100, RunOutcome::Failed);
    assert_eq!(job.owed(), (minutes(1_000..=10_100), Some(999 * 60)));

    job.history.mark_unlisted(at(999 * 60 - 1));
    assert_eq!(job.owed().1, Some(999 * 60));
    job.history.mark_unlisted(at(999 * 60));
    assert_eq!(job.owed(), (minutes(1_000..=10_100), None));

    job.run(1_000, RunOutcome::Failed);
    assert_eq!(job.owed().1, Some(1_998 * 60));
}

#[test]
fn scattered_repairs_push_no_run_off_the_list() {
    let mut job = Job::new("0");
    job.run(400, RunOutcome::Failed);
    job.run(30, RunOutcome::Succeeded);

    let (repaired, left): (Vec<_>, Vec<_>) = minutes(1..=400).iter().partition(|second| *second % 120 == 0);
    repaired.into_iter().for_each(|second| job.repair(second, RunOutcome::Succeeded, false));
    assert_eq!(job.owed(), (left, None));
}

#[test]
fn random_runs_and_repairs_are_listed_as_they_ended() {
    use RunOutcome::{Cancelled, Failed, Interrupted, Succeeded, TimedOut};

    for seed in 1..=30_u64 {
        let mut state = seed;
        let mut draw = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            usize::try_from(state >> 33).unwrap() % limit
        };
        let mut job = Job::new("0");
        let mut expected = BTreeMap::new();

        for _ in 0..25 {
            let outcome = [Succeeded, Failed, Failed, Failed, TimedOut, Interrupted][draw(6)];
            let uncertain = outcome != Succeeded && draw(3) == 0;
            for _ in 0..=draw(15) {
                job.run_at(job.now + 60, outcome, uncertain);
                if outcome != Succeeded {
                    expected.insert(job.now, (outcome, uncertain));
                }
            }

            if let Some((&second, &(_, was_uncertain))) = expected.iter().nth(draw(expected.len() + 1)) {
                let outcome = [Succeeded, Succeeded, Failed, Interrupted, Cancelled][draw(5)];
                let uncertain = outcome != Succeeded && draw(2) == 0;
                job.repair(second, outcome, uncertain);
                expected.insert(second, (outcome, was_uncertain || uncertain));
                expected.retain(|_, (outcome, _)| *outcome != Succeeded);
            }

            let list = job.list();
            let listed = list
                .times
                .iter()
                .map(|time| (time.scheduled.as_millis() / 1_000, (time.outcome.unwrap(), time.is_uncertain)));
            assert_eq!((&listed.collect::<BTreeMap<_, _>>(), list.cut_until), (&expected, None), "{seed}");
            assert!(list.to_repair().all(|time| !time.is_uncertain));
        }
    }
}

#[test]
fn a_success_that_is_reported_late_leaves_its_span_for_good() {
    let mut job = Job::new("0");
    job.run(5, RunOutcome::Interrupted);
    job.run(30, RunOutcome::Succeeded);

    // It leaves the log before a writer compacts the history.
    job.history.record(Run::new(at(180), FencingToken::FIRST, RunOutcome::Succeeded));
    for minute in 36..60 {
        job.history.record(Run::new(at(minute * 60), FencingToken::FIRST, RunOutcome::Succeeded));
    }
    assert_eq!(job.owed(), (vec![60, 120, 240, 300], None));
}

#[test]
fn the_last_failure_stays_owed_beside_its_span() {
    let mut job = Job::new("0");
    job.run(5, RunOutcome::Failed);
    job.run(30, RunOutcome::Succeeded);

    let last_failure = job.history.runs.iter().find(|run| run.has_failed()).unwrap();
    assert!(!job.history.is_no_longer_owed(last_failure));
}

#[test]
fn a_run_that_started_after_a_manual_one_is_not_cleared_in_the_archive() {
    let mut job = Job::new("0");
    let mut manual = Run::new(at(200), FencingToken::FIRST, RunOutcome::Succeeded);
    manual.manual = true;
    job.record(manual);

    for second in minutes(1..=4) {
        let mut late = Run::new(at(second), FencingToken::FIRST, RunOutcome::Failed);
        late.started = Some(at(250));
        job.record(late);
    }
    job.now = 250;
    job.run(30, RunOutcome::Succeeded);
    assert_eq!(job.owed(), (minutes(1..=4), None));
}

#[test]
fn a_span_keeps_its_times_through_edits_or_cuts_the_list() {
    let mut job = Job::new("0,20,40");
    for second in [60, 80, 100] {
        job.run_at(second, RunOutcome::Failed, false);
    }
    job.run_at(120, RunOutcome::TimedOut, false);
    for second in (140..=600).step_by(20) {
        job.run_at(second, RunOutcome::Succeeded, false);
    }

    // This one has as many times between the same ends.
    job.edit("0,30,40");
    job.run_at(630, RunOutcome::Succeeded, false);
    assert_eq!(job.owed(), (vec![60, 80, 100, 120], None));

    ["1", "2", "3", "4", "after"].into_iter().for_each(|pattern| job.edit(pattern));
    assert_eq!(job.owed(), (vec![60, 100, 120], Some(99)));
}

#[test]
fn the_failures_of_a_fixed_delay_are_not_joined() {
    let mut job = Job::new("after");
    job.run(125, RunOutcome::Failed);
    assert_eq!(job.owed(), (minutes(6..=125), Some(5 * 60)));
}
