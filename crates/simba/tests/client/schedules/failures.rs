//! Runs that fail, and nodes that cannot do the work.

use super::*;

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
