//! The work of partitions that ends, fails, panics or does not return.

use super::*;

// Guarantee: Work that returns, fails or panics runs again later, and ends no membership.
#[tokio::test(start_paused = true)]
async fn work_that_ends_is_run_again_later_and_a_failure_ends_no_membership() {
    let lab = Lab::new();
    let simba = lab.builder("a").timing(timing()).build().unwrap();
    let ran = Arc::new(Mutex::new(Vec::new()));
    let state = (Arc::clone(&ran), lab.clone());
    let work = |partition: Partition, (ran, lab): (Arc<Mutex<Vec<_>>>, Lab)| async move {
        let count = {
            let mut ran = ran.lock().unwrap();
            ran.push((partition.token().get(), lab.clock.now()));
            ran.len()
        };
        match count {
            1 => Ok(()),
            2 => Err("the queue is gone"),
            3 => panic!("a bug in the work"),
            _ => std::future::pending().await,
        }
    };

    let task = simba.group("billing", 1).unwrap().run(state, work).unwrap();
    lab.run_until("four runs", || ran.lock().unwrap().len() == 4).await;

    let runs = ran.lock().unwrap().clone();
    let tokens: Vec<_> = runs.iter().map(|(token, _)| *token).collect();
    assert_eq!(tokens, [1, 2, 3, 4], "each in a term of its own");
    let pause = runs[1].1.saturating_since(runs[0].1);
    assert_eq!(pause, timing().renew());

    lab.run_for(secs(3)).await;
    assert_eq!(task.assignment().owned, [0]);
    soon("closed", simba.close()).await;
}

/// No other member would take the partition, so `OnError::Stop` must not abandon it.
#[tokio::test(start_paused = true)]
async fn a_partition_whose_work_fails_runs_again_even_with_on_error_stop() {
    let lab = Lab::new();
    let simba = lab.builder("a").timing(timing()).build().unwrap();
    let runs = Arc::new(AtomicU32::new(0));
    let group = simba.group("billing", 1).unwrap().on_error(simba::OnError::Stop);
    let work = |_: Partition, runs: Arc<AtomicU32>| async move {
        runs.fetch_add(1, Ordering::SeqCst);
        Err::<(), _>("the queue is gone")
    };
    let task = group.run(Arc::clone(&runs), work).unwrap();
    lab.run_for(secs(60)).await;
    assert!(runs.load(Ordering::SeqCst) > 1, "nobody works on it any more");
    soon("it has left", task.stop()).await;
    soon("closed", simba.close()).await;
}

// Guarantee: A partition that is blocked is reported: by an unrelated lease, or by an earlier run that has
// not returned.
/// No other member gets the partition, and this one starts no second run until the first has returned.
#[tokio::test(start_paused = true)]
async fn a_partition_whose_last_run_hangs_is_reported() {
    let lab = Lab::new();
    let runs = Arc::new(AtomicU32::new(0));
    let hangs = watch::Sender::new(true);
    let simba = lab.builder("a").timing(timing()).build().unwrap();
    let work = |_: Partition, (runs, mut hangs): (Arc<AtomicU32>, watch::Receiver<bool>)| async move {
        runs.fetch_add(1, Ordering::SeqCst);
        hangs.wait_for(|hangs| !hangs).await.expect("the test goes on");
    };
    let group = simba.group("billing", 1).unwrap().interrupt(Interrupt::Cooperative);
    let task = group.run((Arc::clone(&runs), hangs.subscribe()), work).unwrap();
    lab.run_until("a run", || runs.load(Ordering::SeqCst) == 1).await;

    let mut events = simba.events();
    lab.store.set(Mode::Fail);
    lab.run_for(secs(60)).await;
    lab.store.set(Mode::Pass);
    lab.run_for(secs(60)).await;
    while !held_up(&mut events).await.contains("partition 0 has not returned") {}
    assert_eq!(runs.load(Ordering::SeqCst), 1, "not beside the old one");

    hangs.send_replace(false);
    lab.run_until("another run", || runs.load(Ordering::SeqCst) > 1).await;
    soon("it has left", task.stop()).await;
    soon("closed", simba.close()).await;
}

/// A state that cannot be cloned fails the run, and not the member.
#[tokio::test(start_paused = true)]
async fn a_panic_of_the_state_ends_no_membership() {
    struct Poisoned(Arc<AtomicU32>);
    impl Clone for Poisoned {
        fn clone(&self) -> Self {
            assert!(self.0.fetch_add(1, Ordering::SeqCst) > 0, "the first one");
            Self(Arc::clone(&self.0))
        }
    }

    let lab = Lab::new();
    let simba = lab.builder("a").timing(timing()).build().unwrap();
    let ran = Arc::new(AtomicU32::new(0));
    let state = Poisoned(Arc::default());
    let runs = Arc::clone(&ran);
    let work = move |partition: Partition, _: Poisoned| {
        let runs = Arc::clone(&runs);
        async move {
            runs.fetch_add(1, Ordering::SeqCst);
            partition.term().revoked().await;
        }
    };

    let task = simba.group("billing", 1).unwrap().run(state, work).unwrap();
    lab.run_for(secs(60)).await;
    assert_eq!((ran.load(Ordering::SeqCst), task.assignment().owned), (1, vec![0]));
    soon("it has left", task.stop()).await;
    soon("closed", simba.close()).await;
}
