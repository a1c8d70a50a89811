//! Schedules on a real store: leaders die, and each planned instant runs as often as was said.

use crate::machine::{expiring_slowly, found, steady, until, wait};
use crate::suite::Place;
use crate::support::{Process, millis};
use simba::schedule::{PauseOptions, RunOutcome, Tick, When, up_to};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PERIOD: Duration = Duration::from_millis(200);
const RUNS: usize = 15;

/// The runs of each planned instant, in milliseconds.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<BTreeMap<u64, Runs>>>);

/// The tokens that have begun it, each with whether its term was still valid then, and how many runs have
/// finished.
type Runs = (Vec<(u64, bool)>, u32);

impl Log {
    async fn run(self, tick: Tick) {
        let planned = tick.planned_millis();
        self.0
            .lock()
            .unwrap()
            .entry(planned)
            .or_default()
            .0
            .push((tick.token().get(), tick.term().is_valid()));
        tokio::time::sleep(millis(40)).await;
        self.0.lock().unwrap().entry(planned).or_default().1 += 1;
    }

    fn ended(&self) -> usize {
        self.0.lock().unwrap().values().filter(|(_, ended)| *ended > 0).count()
    }
}

fn begin(place: &Place, label: &str, logs: &[Log; 2]) -> Process {
    let node = Process::begin(place.builder(label).timing(expiring_slowly()));
    for (name, log) in ["once", "again"].into_iter().zip(logs) {
        node.inside(|simba| {
            let schedule = simba.schedule(name, When::every(PERIOD).unwrap()).unwrap().missed(up_to(1_000));
            let schedule = if name == "again" { schedule.at_least_once() } else { schedule };
            drop(schedule.run(log.clone(), |tick, log| log.run(tick)).unwrap());
        });
    }
    node
}

/// Fifteen planned instants, and the leaders of both schedules die among them: at most once none is begun
/// twice, at least once none is left out.
pub(crate) fn each_scheduled_time_runs_at_most_once_or_at_least_once(place: &Place) {
    let logs = [Log::default(), Log::default()];
    let [once, again] = &logs;
    let mut nodes: Vec<_> = (0..3).map(|n| begin(place, &format!("n{n}"), &logs)).collect();
    until("some runs", || once.ended() >= RUNS / 3 && again.ended() >= RUNS / 3);

    // In the middle of some run, or between two.
    std::thread::sleep(millis(55));
    for name in ["again", "once"] {
        let holder = found("a leader", || place.holder(name));
        // One node may lead both.
        if let Some(dies) = nodes.iter().position(|node| node.label() == holder) {
            nodes.swap_remove(dies).kill();
            nodes.push(begin(place, &format!("{name}-2"), &logs));
        }
    }

    until("all of them", || once.ended() >= RUNS && again.ended() >= RUNS);
    for node in nodes {
        wait(node.close());
    }

    for (log, at_least_once) in [(once, false), (again, true)] {
        let log = log.0.lock().unwrap();
        for (planned, (tokens, _)) in &*log {
            // After a stall, a run may begin in a term that has expired since its claim.
            let follows = |(one, _): &(u64, bool), (next, is_valid): &(u64, bool)| {
                one < next || one > next && !is_valid
            };
            assert!(tokens.is_sorted_by(follows), "{planned}: {tokens:?}");
            assert!(at_least_once || tokens.len() == 1, "{planned} was begun by {tokens:?}");
        }
        if at_least_once {
            let first = log.keys().next().unwrap();
            let last = log.keys().last().unwrap();
            let whole: Vec<u64> = (*first..*last).step_by(200).collect();
            for planned in whole {
                assert!(
                    log.get(&planned).is_some_and(|(_, ended)| *ended > 0),
                    "{planned} never ran to its end"
                );
            }
        }
        let begun_again = log.values().filter(|(tokens, _)| tokens.len() > 1).count();
        eprintln!("at least once: {at_least_once}: {} instants, {begun_again} begun again", log.len());
    }
}

pub(crate) fn a_job_fails_is_paused_through_a_restart_and_succeeds(place: &Place) {
    let start = |label: &str, result: Result<(), &'static str>| {
        let node = Process::begin(place.builder(label).timing(steady()));
        let schedule = |simba: &simba::Simba| {
            simba.schedule("job", When::every(PERIOD).unwrap()).unwrap().missed(up_to(1_000))
        };
        node.inside(|simba| drop(schedule(simba).run((), move |_, ()| async move { result }).unwrap()));
        node
    };
    let operator = place.builder("operator").timing(steady()).build().unwrap();
    let store = operator.inspect();
    let job = || wait(store.schedule("job")).ok().flatten();
    let first_run = |outcome| {
        found("a run", || {
            job()?.history.runs.into_iter().rev().find(|run| run.outcome == outcome && run.duration.is_some())
        })
    };
    let first = start("first", Err("no disk"));
    assert_eq!(first_run(RunOutcome::Failed).error.as_deref(), Some("no disk"));
    wait(store.pause_schedule("job", PauseOptions::default().reason("disk"))).unwrap();
    wait(first.close());
    let paused = found("the job", job);

    let second = start("second", Ok(()));
    until("the next leader", || job().is_some_and(|job| job.history.plan != paused.history.plan));
    std::thread::sleep(PERIOD * 2);
    assert_eq!(found("the job", job).history.last_success, None);
    assert!(wait(store.resume_schedule("job")).unwrap());
    let run = first_run(RunOutcome::Succeeded);
    assert!(run.scheduled > found("the pause", || job()?.pause?.end()), "{run:?} was made up");
    wait(second.close());

    wait(store.retire_schedule("job")).unwrap();
    assert!(wait(store.schedules("")).unwrap().is_empty());
    wait(operator.close());
}
