//! Schedules: what runs, how often, and what is left behind.

use crate::support::*;
use simba::clock::Clock;
use simba::schedule::{Missed, ScheduleError, Tick, When, up_to};
use simba::{Event, FencingToken, Simba};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;

/// The time between two runs: enough for several keep-alives.
const PERIOD: Duration = Duration::from_secs(60);
/// Where the wall clock of a lab begins.
pub(crate) const ORIGIN: u64 = 1_767_225_600_000;

/// What has run: the planned instants in seconds since the lab began, the node, the token.
#[derive(Clone, Default)]
struct Runs(Arc<Mutex<Vec<Run>>>);

type Run = (u64, &'static str, u64);

impl Runs {
    fn count(&self) -> usize {
        self.0.lock().unwrap().len()
    }

    fn seconds(&self) -> Vec<u64> {
        self.0.lock().unwrap().iter().map(|(second, ..)| *second).collect()
    }

    fn note(&self, node: &'static str, tick: &Tick) {
        let second = (tick.planned_millis() - ORIGIN) / 1_000;
        self.0.lock().unwrap().push((second, node, tick.token().get()));
    }
}

pub(crate) fn each_minute() -> When {
    When::every(PERIOD).unwrap()
}

fn start(simba: &Simba, node: &'static str, runs: &Runs, missed: Missed) -> simba::Election {
    let schedule = simba.schedule("nightly", each_minute()).unwrap().missed(missed);
    schedule.run(runs.clone(), move |tick, runs| async move { runs.note(node, &tick) }).unwrap()
}

pub(crate) fn wall(lab: &Lab) -> u64 {
    lab.clock.unix_millis()
}

#[tokio::test(start_paused = true)]
async fn a_grid_runs_at_its_instants_and_the_next_leader_goes_on() {
    let lab = Lab::new();
    let a = lab.node("a");
    let b = lab.node("b");
    let runs = Runs::default();
    let leader = start(&a, "a", &runs, Missed::Once);
    led(&leader).await;
    let standby = start(&b, "b", &runs, Missed::Once);
    lab.run_until("two runs", || runs.count() >= 2).await;
    assert_eq!(runs.seconds(), [60, 120]);
    soon("stopped", leader.stop()).await;
    lab.run_until("b leads", || lab.holder("nightly").as_deref() == Some("b")).await;
    lab.run_until("three runs", || runs.count() >= 3).await;
    assert_eq!(runs.seconds(), [60, 120, 180]);
    assert_eq!(runs.0.lock().unwrap()[2].1, "b");
    soon("stopped", standby.stop()).await;
}

/// Nobody leads for three periods and a half.
async fn after_three_periods(missed: Missed) -> Vec<u64> {
    let lab = Lab::new();
    let runs = Runs::default();
    let a = lab.node("a");
    led(&start(&a, "a", &runs, missed)).await;
    lab.run_until("one run", || runs.count() == 1).await;
    soon("closed", a.close()).await;
    lab.clock.advance(PERIOD * 3 + PERIOD / 2);
    let b = lab.node("b");
    led(&start(&b, "b", &runs, missed)).await;
    lab.run_until("a minute on", || runs.seconds().contains(&300)).await;
    soon("closed", b.close()).await;
    runs.seconds()
}

// Guarantee: A new leader continues from the last claimed time. Missed times run once, never, or as your
// setting says.
#[tokio::test(start_paused = true)]
async fn missed_runs_follow_the_policy() {
    let cases: [(_, &[u64]); 6] = [
        (Missed::Once, &[60, 240, 300]),
        (Missed::Skip, &[60, 300]),
        (up_to(2), &[60, 180, 240, 300]),
        (up_to(9), &[60, 120, 180, 240, 300]),
        (Missed::YoungerThan(PERIOD), &[60, 240, 300]),
        (Missed::YoungerThan(secs(1)), &[60, 300]),
    ];
    for (missed, expected) in cases {
        assert_eq!(after_three_periods(missed).await, expected, "{missed:?}");
    }
}

// Guarantee: A jitter longer than the interval loses no run.
/// A random delay that is longer than the time between two runs would have each of them missed.
#[tokio::test(start_paused = true)]
async fn a_long_jitter_loses_no_run() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    let schedule = simba.schedule("nightly", each_minute()).unwrap().jitter(PERIOD * 60);
    let task = schedule.run(runs.clone(), move |tick, runs| async move { runs.note("a", &tick) }).unwrap();
    lab.run_until("three runs", || runs.count() >= 3).await;
    assert_eq!(runs.seconds()[..3], [60, 120, 180]);
    soon("stopped", task.stop()).await;
}

/// The first leader dies before anything was due: the schedule has begun all the same.
#[tokio::test(start_paused = true)]
async fn a_schedule_begins_when_it_is_first_led() {
    let lab = Lab::new();
    let runs = Runs::default();
    let a = lab.node("a");
    let election = start(&a, "a", &runs, Missed::Once);
    led(&election).await;
    lab.run_until("it has begun", || {
        lab.store.inner.with_store(|store, _| store.last_claim(&name("nightly")).is_some())
    })
    .await;
    soon("closed", a.close()).await;
    lab.clock.advance(PERIOD + secs(1));
    let b = lab.node("b");
    led(&start(&b, "b", &runs, Missed::Once)).await;
    lab.run_until("the missed one", || runs.count() == 1).await;
    assert_eq!(runs.seconds(), [60], "nothing before the start, and what was due since");
    soon("closed", b.close()).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_run_ends_neither_schedule_nor_leadership() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let mut events = simba.events();
    let count = Arc::new(AtomicU32::new(0));
    let work = |_tick, count: Arc<AtomicU32>| async move {
        match count.fetch_add(1, Ordering::SeqCst) {
            0 => Err("the disk is full".to_owned()),
            1 => panic!("of a sudden"),
            _ => Ok(()),
        }
    };

    let election = simba.schedule("nightly", each_minute()).unwrap().run(Arc::clone(&count), work).unwrap();
    let term = led(&election).await;
    lab.run_until("three runs", || count.load(Ordering::SeqCst) == 3).await;
    assert!(term.is_valid(), "the same term");

    let mut said = Vec::new();
    while said.len() < 3 {
        if let Some(Event::RunFinished { error, .. }) = soon("events", events.next()).await {
            said.push(error.map(|error| error.to_string()));
        }
    }
    assert_eq!(said, [Some("the disk is full".to_owned()), Some("of a sudden".to_owned()), None]);
    soon("closed", simba.close()).await;
}

// Guarantee: A node that cannot do the work of a schedule, or fails several times in a row, lets another node
// lead. It claims no run that it cannot start.
/// The first leader lacks what the work needs, and loses no instant: the next one runs it.
#[tokio::test(start_paused = true)]
async fn a_node_that_cannot_do_the_work_leaves_the_instant_to_the_next() {
    let lab = Lab::new();
    let a = lab.node("a");
    let b = lab.node("b");
    let runs = Runs::default();
    let mut events = a.events();
    let schedule = a.schedule("nightly", each_minute()).unwrap().check(|| Err("there is no disk"));
    let sick = schedule.run(runs.clone(), |tick, runs| async move { runs.note("a", &tick) }).unwrap();
    led(&sick).await;
    let well = start(&b, "b", &runs, Missed::Once);
    let why = held_up(&mut events, "no disk");
    lab.run_until("two runs", || runs.count() == 2).await;
    assert_eq!(*runs.0.lock().unwrap(), [(60, "b", 2), (120, "b", 2)]);
    assert!(why.await.contains("stepping down so that another node can run it"));
    soon("stopped", sick.stop()).await;
    soon("stopped", well.stop()).await;
}

/// Without another node it goes on trying, and runs what it has missed as soon as it can.
#[tokio::test(start_paused = true)]
async fn a_node_that_is_alone_soon_works_again() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    let tries = Arc::new(AtomicU32::new(0));
    let counted = Arc::clone(&tries);
    let check = move || if counted.fetch_add(1, Ordering::SeqCst) < 8 { Err("no disk") } else { Ok(()) };
    let schedule = simba.schedule("nightly", each_minute()).unwrap().check(check);
    let task = schedule.run(runs.clone(), |tick, runs| async move { runs.note("a", &tick) }).unwrap();
    lab.run_until("a run", || runs.count() == 1).await;
    assert_eq!(tries.load(Ordering::SeqCst), 9);
    // It tries from the first minute on, after pauses of 10 and then of 20 seconds.
    assert_eq!((lab.clock.elapsed().as_secs(), runs.seconds()), (210, vec![180]));
    soon("stopped", task.stop()).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_whose_runs_fail_lets_another_one_lead() {
    let lab = Lab::new();
    let a = lab.node("a");
    let b = lab.node("b");
    let runs = Runs::default();
    let schedule = a.schedule("nightly", each_minute()).unwrap();
    let work = |tick: Tick, runs: Runs| async move {
        runs.note("a", &tick);
        Err::<(), _>("the disk is full")
    };
    let sick = schedule.run(runs.clone(), work).unwrap();
    led(&sick).await;
    let well = start(&b, "b", &runs, Missed::Once);
    lab.run_until("five runs", || runs.count() == 5).await;
    let expected = [(60, "a", 1), (120, "a", 1), (180, "a", 1), (240, "b", 2), (300, "b", 2)];
    assert_eq!(*runs.0.lock().unwrap(), expected, "none twice, none lost");
    soon("stopped", sick.stop()).await;
    soon("stopped", well.stop()).await;
}

// Guarantee: Runs of one schedule never overlap. A single failed run ends neither the schedule nor the
// leadership.
/// A run that takes longer than the time to the next is never joined by another.
#[tokio::test(start_paused = true)]
async fn there_are_never_two_runs_at_once() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let running = Arc::new(AtomicU32::new(0));
    let most = Arc::new(AtomicU32::new(0));
    let runs = Runs::default();
    let state = (running, Arc::clone(&most), runs.clone());
    let work = |tick: Tick, (running, most, runs): (Arc<AtomicU32>, Arc<AtomicU32>, Runs)| async move {
        most.fetch_max(running.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        runs.note("a", &tick);
        tokio::time::sleep(PERIOD * 9 / 4).await;
        running.fetch_sub(1, Ordering::SeqCst);
    };

    let election = simba.schedule("nightly", each_minute()).unwrap().run(state, work).unwrap();
    led(&election).await;
    lab.run_until("three runs", || runs.count() == 3).await;

    assert_eq!(most.load(Ordering::SeqCst), 1);
    // Each ends a quarter of a period after the second one that it has made late: the last of them runs in
    // place of both.
    assert_eq!(runs.seconds(), [60, 180, 300]);
    soon("closed", simba.close()).await;
}

/// Kills the leader during its run. Returns the runs that started.
async fn killed_in_a_run(at_least_once: bool) -> Vec<Run> {
    let lab = Lab::new();
    let runs = Runs::default();
    let start = |simba: &Simba, node: &'static str, hangs: bool| {
        let schedule = simba.schedule("nightly", each_minute()).unwrap();
        let schedule = if at_least_once { schedule.at_least_once() } else { schedule };
        let work = move |tick: Tick, runs: Runs| async move {
            runs.note(node, &tick);
            if hangs {
                std::future::pending::<()>().await;
            }
        };
        schedule.run(runs.clone(), work).unwrap()
    };

    let a = lab.node("a");
    led(&start(&a, "a", true)).await;
    lab.run_until("it hangs", || runs.count() == 1).await;

    let session = a.snapshot().session.id.unwrap();
    lab.store.inner.with_store(|store, now| store.evict(now, session));
    let b = lab.node("b");
    let mut events = b.events();
    led(&start(&b, "b", false)).await;
    if !at_least_once {
        let cut_off = loop {
            if let Some(Event::RunCutOff { planned, .. }) = soon("events", events.next()).await {
                break planned;
            }
        };
        assert_eq!(cut_off.as_millis(), ORIGIN + 60_000);
    }

    lab.run_until("the next one", || runs.seconds().contains(&120)).await;
    soon("closed", a.close()).await;
    soon("closed", b.close()).await;
    std::mem::take(&mut *runs.0.lock().unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_run_that_was_cut_off_runs_again_only_if_that_was_asked_for() {
    assert_eq!(killed_in_a_run(false).await, [(60, "a", 1), (120, "b", 2)]);
    assert_eq!(killed_in_a_run(true).await, [(60, "a", 1), (60, "b", 2), (120, "b", 2)]);
}

/// A run that is told of the end of its term and gives up half-way was interrupted, not run.
#[tokio::test(start_paused = true)]
async fn a_run_that_gives_up_with_its_term_is_offered_again() {
    let lab = Lab::new();
    let runs = Runs::default();
    let start = |simba: &Simba, node: &'static str| {
        let schedule = simba.schedule("nightly", each_minute()).unwrap().at_least_once();
        let work = move |tick: Tick, runs: Runs| async move {
            runs.note(node, &tick);
            if node == "b" {
                return Ok(());
            }
            tick.term().revoked().await;
            Err("half of it is done")
        };
        schedule.interrupt(simba::Interrupt::Graceful).run(runs.clone(), work).unwrap()
    };

    let a = lab.node("a");
    let b = lab.node("b");
    let election = start(&a, "a");
    led(&election).await;
    lab.run_until("it runs", || runs.count() == 1).await;

    soon("stopped", election.stop()).await;
    led(&start(&b, "b")).await;
    lab.run_until("again", || runs.count() == 2).await;
    assert_eq!(*runs.0.lock().unwrap(), [(60, "a", 1), (60, "b", 2)]);
    soon("closed", a.close()).await;
    soon("closed", b.close()).await;
}

// Guarantee: In Rust, a run that ends during a stop counts as done.
#[tokio::test(start_paused = true)]
async fn a_run_is_finished_in_the_handover_and_not_done_again() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    let go = Arc::new(Notify::new());
    let went = Arc::new(AtomicBool::new(false));
    let work = |tick: Tick, (runs, go, went): (Runs, Arc<Notify>, Arc<AtomicBool>)| async move {
        runs.note("a", &tick);
        go.notified().await;
        went.store(true, Ordering::SeqCst);
    };

    let schedule = simba.schedule("nightly", each_minute()).unwrap().at_least_once();
    let state = (runs.clone(), Arc::clone(&go), Arc::clone(&went));
    let election = schedule.interrupt(simba::Interrupt::Graceful).run(state, work).unwrap();
    led(&election).await;
    lab.run_until("it runs", || runs.count() == 1).await;

    let stop = election.stop();
    until("the term has ended", || !election.leadership().is_leader()).await;
    assert!(lab.is_held("nightly"), "the lease is kept for the work");

    go.notify_one();
    soon("stopped", stop).await;
    assert!(went.load(Ordering::SeqCst), "it has ended by itself");
    let last = lab.store.inner.with_store(|store, _| store.last_claim(&name("nightly"))).unwrap();
    assert!(last.finished, "{last:?}");
    soon("closed", simba.close()).await;
}

#[tokio::test(start_paused = true)]
async fn the_store_may_be_gone_when_a_run_is_due() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    let mut events = simba.events();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    lab.run_until("it has begun", || {
        lab.store.inner.with_store(|store, _| store.last_claim(&name("nightly")).is_some())
    })
    .await;

    // A second before it is due the store is lost, and with it the term.
    lab.run_until("almost due", || wall(&lab) >= ORIGIN + 59_000).await;
    lab.store.set(Mode::Fail);
    lab.run_for(secs(40)).await;
    assert_eq!(runs.count(), 0, "what was not claimed is not run");

    lab.store.set(Mode::Pass);
    lab.run_until("it is made up for", || runs.count() == 1).await;
    assert_eq!(runs.seconds(), [60]);
    let mut held_up = false;
    while !held_up {
        held_up = matches!(soon("events", events.next()).await, Some(Event::ScheduleHeldUp { .. }));
    }
    soon("closed", simba.close()).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_answer_to_a_claim_costs_nothing() {
    lose_the_answer_to_a_claim(false).await;
}

// Guarantee: A run that was claimed before a pause starts, even if the reply to its claim was lost.
#[tokio::test(start_paused = true)]
async fn a_claim_that_was_granted_before_a_pause_runs_although_its_answer_was_lost() {
    lose_the_answer_to_a_claim(true).await;
}

async fn lose_the_answer_to_a_claim(is_paused: bool) {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    lab.run_until("almost due", || wall(&lab) >= ORIGIN + 59_000).await;

    lab.store.set(Mode::LoseReply);
    lab.run_until("it was claimed", || {
        lab.store
            .inner
            .with_store(|store, _| store.last_claim(&name("nightly")))
            .is_some_and(|last| last.planned.as_millis() == ORIGIN + 60_000)
    })
    .await;
    lab.store.set(Mode::Pass);
    if is_paused {
        let options = simba::schedule::PauseOptions::default();
        soon("the pause", simba.inspect().pause_schedule("nightly", options)).await.unwrap();
    }

    assert_eq!(runs.count(), 0, "nobody has heard of it");
    lab.run_until("it runs", || runs.count() == 1).await;
    assert_eq!(runs.seconds(), [60]);
    soon("closed", simba.close()).await;
}

// Guarantee: A step of the wall clock runs nothing twice and loses nothing.
/// The wall clock steps: back and nothing runs twice, forth and it runs early and not again.
#[tokio::test(start_paused = true)]
async fn a_step_of_the_wall_clock_runs_nothing_twice() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    lab.run_until("a run", || runs.count() == 1).await;
    lab.clock.set_unix_millis(ORIGIN + 30_000);
    lab.run_until("the next", || runs.count() == 2).await;
    assert_eq!(runs.seconds(), [60, 120]);
    lab.clock.set_unix_millis(ORIGIN + 300_001);
    // A schedule reads the wall clock every ten seconds.
    lab.run_for(secs(10)).await;
    assert_eq!(runs.seconds(), [60, 120, 300], "and what lay between was missed");
    soon("closed", simba.close()).await;
}

/// The documented way for users' tests to reach a scheduled time.
#[tokio::test(start_paused = true)]
async fn on_a_manual_clock_a_step_of_the_wall_clock_is_noticed_after_100_ms() {
    let cluster = simba::testing::Cluster::new();
    let runs = Runs::default();
    let simba = cluster.node("a").ambient_runtime().build().unwrap();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    // The sleep returns when the schedule is idle.
    tokio::time::sleep(millis(1)).await;
    cluster.clock().set_unix_millis(ORIGIN + 60_000);
    cluster.clock().advance(millis(100));
    tokio::time::sleep(millis(1)).await;
    assert_eq!(runs.seconds(), [60]);
    soon("closed", simba.close()).await;
}

/// Waits until a schedule says why it does not go on.
async fn held_up(events: &mut simba::Events, word: &str) -> String {
    loop {
        if let Some(Event::ScheduleHeldUp { why, .. }) = soon("events", events.next()).await
            && why.contains(word)
        {
            return why.to_string();
        }
    }
}

// Guarantee: A claim that lies far ahead of the clock is reported, and nothing runs before it.
/// A leader whose clock stands days ahead claims what is days ahead. The next one says so, and runs nothing
/// before that.
#[tokio::test(start_paused = true)]
async fn a_claim_from_a_clock_that_was_ahead_is_reported() {
    const DAY: u64 = 86_400_000;
    let lab = Lab::new();
    let runs = Runs::default();
    lab.clock.set_unix_millis(ORIGIN + 2 * DAY);
    let a = lab.node("a");
    led(&start(&a, "a", &runs, Missed::Once)).await;
    lab.run_until("it has begun", || {
        lab.store.inner.with_store(|store, _| store.last_claim(&name("nightly")).is_some())
    })
    .await;
    soon("closed", a.close()).await;

    lab.clock.set_unix_millis(ORIGIN);
    let b = lab.node("b");
    let mut events = b.events();
    led(&start(&b, "b", &runs, Missed::Once)).await;
    let why = held_up(&mut events, "ahead").await;
    assert!(why.contains("2d ahead") && why.contains("clock"), "{why}");
    lab.run_for(PERIOD + secs(5)).await;
    assert_eq!(runs.count(), 0, "nothing runs before that instant");

    lab.clock.set_unix_millis(ORIGIN + 2 * DAY + 59_000);
    lab.run_until("its time has come", || runs.count() == 1).await;
    soon("closed", b.close()).await;
}

/// The store has lost the tokens of the lease and kept the record: whoever leads has the token raised, and
/// steps down once.
#[tokio::test(start_paused = true)]
async fn a_record_of_a_higher_token_is_outgrown() {
    let lab = Lab::new();
    let runs = Runs::default();
    let a = lab.node("a");
    let election = start(&a, "a", &runs, Missed::Once);
    led(&election).await;
    a.inspect().raise_token("nightly", FencingToken::new(3_003).unwrap()).await.unwrap();
    lab.run_until("a run", || runs.count() == 1).await;
    soon("closed", a.close()).await;
    lab.store.inner.with_store(|store, _| store.lose_lease(&name("nightly")));
    let b = lab.node("b");
    let mut events = b.events();
    drop(start(&b, "b", &runs, Missed::Once));
    lab.run_until("it runs again", || runs.count() >= 2).await;
    held_up(&mut events, "has lost tokens").await;
    let tokens: Vec<u64> = runs.0.lock().unwrap().iter().map(|(.., token)| *token).collect();
    assert!(tokens.is_sorted() && tokens.iter().all(|token| *token > 3_003), "{tokens:?}");
    soon("closed", b.close()).await;
}

// Guarantee: A fixed delay counts from the end of a run, and starts over in each term.
#[tokio::test(start_paused = true)]
async fn a_fixed_delay_counts_from_the_end_and_each_term_begins_again() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    let schedule = simba.schedule("tail", When::after(PERIOD).unwrap()).unwrap();
    let work = |tick: Tick, runs: Runs| async move { runs.note("a", &tick) };
    let election = schedule.initial_delay(secs(10)).run(runs.clone(), work).unwrap();
    led(&election).await;
    lab.run_until("two runs", || runs.count() == 2).await;
    assert_eq!(runs.seconds(), [10, 70], "ten seconds after the term began, and a minute after that run");
    soon("out", election.step_down(secs(30))).await;
    lab.run_until("one more", || runs.count() == 3).await;
    assert_eq!(runs.seconds(), [10, 70, 110], "ten seconds after the new term began");
    let none = lab.store.inner.with_store(|store, _| store.last_claim(&name("tail")));
    assert_eq!(none, None, "nothing is claimed");
    soon("closed", simba.close()).await;
}

#[test]
fn blocking_runs_need_no_runtime() {
    let simba = real_node();
    let (told, tell) = std::sync::mpsc::channel();
    let schedule = simba.schedule("tight", When::every(millis(20)).unwrap()).unwrap();
    let election =
        schedule.run_blocking(told, |tick, told| told.send(tick.planned_millis()).map_err(|e| e.to_string()));
    let first = tell.recv_timeout(LONG).unwrap();
    let second = tell.recv_timeout(LONG).unwrap();
    assert!(second > first && first.is_multiple_of(20), "{first} {second}");
    simba::blocking::wait(election.unwrap().stop()).unwrap();
    simba::blocking::wait(simba.close()).unwrap();
}

/// A leader whose session was ended on the store believes in itself until its next keep-alive. What is due in
/// that time is run by the next leader alone.
#[tokio::test(start_paused = true)]
async fn an_instant_runs_once() {
    let lab = Lab::new();
    let begun = Arc::new(Mutex::new(Vec::new()));
    let start = |simba: &Simba| {
        // No multiple of the renew interval, so that a keep-alive falls at another place before each of them.
        let when = When::every(secs(61)).unwrap();
        let work = |tick: Tick, begun: Arc<Mutex<Vec<_>>>| async move {
            begun.lock().unwrap().push((tick.planned_millis(), tick.token().get()));
            tokio::time::sleep(millis(100)).await;
        };
        simba.schedule("job", when).unwrap().run(Arc::clone(&begun), work).unwrap()
    };

    let a = lab.node("a");
    let b = lab.node("b");
    let term = led(&start(&a)).await;
    drop(start(&b));

    // A keep-alive has just come through, so that the next one comes after what is due.
    let mut left = term.remaining();
    let next_due = || lab.clock.unix_millis() / 61_000 * 61_000 + 61_000;
    lab.run_until("renewed just before it is due", || {
        let renewed = term.remaining() > left;
        left = term.remaining();
        let until = next_due() - lab.clock.unix_millis();
        (300..4_700).contains(&until) && renewed
    })
    .await;
    let due = next_due();

    let session = a.snapshot().session.id.unwrap();
    lab.store.inner.with_store(|store, now| store.evict(now, session));
    lab.run_for(secs(10)).await;
    let begun: Vec<_> =
        begun.lock().unwrap().iter().copied().filter(|(planned, _)| *planned == due).collect();
    assert_eq!(begun, [(due, term.token().get() + 1)], "{begun:?}");
    soon("closed", a.close()).await;
    soon("closed", b.close()).await;
}

/// A schedule begins when its first leader does, not when that one may run something.
#[tokio::test(start_paused = true)]
async fn a_time_within_the_first_initial_delay_is_made_up() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let origin = lab.clock.unix_millis();
    let runs = Arc::new(Mutex::new(Vec::new()));
    let work = move |tick: Tick, runs: Arc<Mutex<Vec<_>>>| async move {
        runs.lock().unwrap().push((tick.planned_millis() - origin) / 1_000);
    };
    let schedule = simba.schedule("nightly", When::every(secs(60)).unwrap()).unwrap();
    led(&schedule.initial_delay(secs(90)).run(Arc::clone(&runs), work).unwrap()).await;
    lab.run_until("two runs", || runs.lock().unwrap().len() == 2).await;
    assert_eq!(*runs.lock().unwrap(), [60, 120]);
    soon("closed", simba.close()).await;
}

// Guarantee: No run begins after its term has ended, without a claim, or while renewals are overdue.
/// The term ends while the answer to a claim is under way; nothing is begun in it any more.
#[tokio::test(start_paused = true)]
async fn no_run_begins_after_its_term() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let late = Arc::new(AtomicUsize::new(0));
    let when = When::every(secs(60)).unwrap();
    // Check in the call itself: after the term, the future would not be polled anyway.
    let work = |tick: Tick, late: Arc<AtomicUsize>| {
        if !tick.term().is_valid() {
            late.fetch_add(1, Ordering::SeqCst);
        }
        std::future::ready(())
    };

    let election = simba.schedule("job", when).unwrap().run(Arc::clone(&late), work).unwrap();
    led(&election).await;

    let hit = Arc::new(AtomicUsize::new(0));
    for _ in 0..3 {
        let due = lab.clock.unix_millis() / 60_000 * 60_000 + 60_000;
        lab.run_until("almost due", || lab.clock.unix_millis() + 400 >= due).await;
        let clock = lab.clock.clone();
        let struck = Arc::clone(&hit);
        lab.store.after_claim.set(move || {
            clock.advance_silently(secs(20));
            struck.fetch_add(1, Ordering::SeqCst);
        });
        let before = hit.load(Ordering::SeqCst);
        lab.run_until("claimed", || hit.load(Ordering::SeqCst) > before).await;
        lab.run_for(secs(5)).await;
    }

    assert_eq!(late.load(Ordering::SeqCst), 0, "a run was begun in a term that had ended");
    soon("closed", simba.close()).await;
}

#[test]
fn an_impossible_schedule_is_refused() {
    for given in [Duration::ZERO, Duration::from_micros(1_500), secs(366 * 86_400 + 1), Duration::MAX] {
        for when in [When::every(given), When::after(given)] {
            assert_eq!(when.unwrap_err(), ScheduleError::Period { given });
        }
    }
    let error = When::every_at(secs(60), secs(60)).unwrap_err();
    assert!(error.to_string().contains("less than the interval of 1m"), "{error}");
    assert_eq!(When::every_at(secs(60), secs(10)).unwrap().to_string(), "every 60s at 10s");
}

// Guarantee: A leader whose claims are refused steps down and contends again.
/// On MariaDB a person may take a lease away without its owner being told; only the claim is refused.
#[tokio::test(start_paused = true)]
async fn a_schedule_continues_after_its_lease_was_taken_silently() {
    let lab = Lab::new();
    lab.clock.set_unix_millis(ORIGIN);
    let simba = lab.node("a");
    let ran = Arc::new(AtomicU32::new(0));
    let schedule = simba.schedule("job", When::every(PERIOD).unwrap()).unwrap();
    let count = Arc::clone(&ran);
    let task = schedule.run(count, |_: Tick, ran| async move {
        ran.fetch_add(1, Ordering::SeqCst);
    });
    let _task = task.unwrap();
    lab.run_until("a run", || ran.load(Ordering::SeqCst) > 0).await;
    lab.store.disowns.store(true, Ordering::SeqCst);
    lab.run_for(PERIOD * 2).await;
    lab.store.disowns.store(false, Ordering::SeqCst);
    let before = ran.load(Ordering::SeqCst);
    lab.run_until("another run", || ran.load(Ordering::SeqCst) > before).await;
    soon("closed", simba.close()).await;
}

/// Nobody could end in time what begins in the last moments of a term, and its instant would be lost.
#[tokio::test(start_paused = true)]
async fn a_run_begins_only_in_a_term_that_is_renewed() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let left = Arc::new(Mutex::new(Vec::new()));
    let work = |tick: Tick, left: Arc<Mutex<Vec<_>>>| async move {
        left.lock().unwrap().push(tick.term().remaining());
    };
    let schedule = simba.schedule("job", When::every(secs(1)).unwrap()).unwrap();
    let term = led(&schedule.run(Arc::clone(&left), work).unwrap()).await;
    lab.run_until("some runs", || left.lock().unwrap().len() >= 8).await;
    lab.store.set(Mode::Unrenewed);
    lab.run_until("the loss", || !term.is_valid()).await;
    lab.store.set(Mode::Pass);
    let before = left.lock().unwrap().len();
    lab.run_until("more runs", || left.lock().unwrap().len() >= before + 8).await;
    let least = left.lock().unwrap().iter().min().copied().unwrap();
    let period = simba.snapshot().session.period.unwrap();
    assert!(least >= period, "{least:?} were left, and {period:?} is the time between renewals");
    soon("closed", simba.close()).await;
}
