//! The start of a scheduled time, when the store fails or has a later term.

use super::*;

#[tokio::test(start_paused = true)]
async fn the_store_may_be_gone_when_a_run_is_due() {
    let lab = Lab::new();
    let simba = lab.node("a");
    let runs = Runs::default();
    let mut events = simba.events();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    lab.run_until("it has begun", || !stored(&lab).is_empty()).await;

    // A second before it is due the store is lost, and with it the term.
    lab.run_until("almost due", || wall(&lab) >= ORIGIN + 59_000).await;
    lab.store.set(Mode::Fail);
    lab.run_for(secs(40)).await;
    assert_eq!(runs.count(), 0, "no run starts without a write");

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
async fn a_new_job_runs_the_time_that_comes_while_its_leader_reads() {
    for missed in [Missed::Once, Missed::Skip, up_to(3)] {
        let lab = Lab::new();
        lab.clock.advance(secs(58));
        lab.store.set(Mode::Unread);
        let simba = lab.node("a");
        let runs = Runs::default();
        led(&start(&simba, "a", &runs, missed)).await;
        lab.run_for(secs(4)).await;
        assert_eq!(runs.count(), 0);

        lab.store.set(Mode::Pass);
        lab.run_until("the second time", || runs.seconds().contains(&120)).await;
        assert_eq!(runs.seconds(), [60, 120], "{missed:?}");
        soon("closed", simba.close()).await;
    }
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
    // No renewal fails before the start.
    lab.clock.advance(secs(3));
    let simba = lab.node("a");
    let runs = Runs::default();
    led(&start(&simba, "a", &runs, Missed::Once)).await;
    lab.run_until("almost due", || wall(&lab) >= ORIGIN + 59_000).await;

    lab.store.set(Mode::LoseReply);
    lab.run_until("its start is written", || stored(&lab).contains("\"run\":{")).await;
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

#[tokio::test(start_paused = true)]
async fn schedules_read_alone_if_their_shared_read_fails() {
    let lab = Lab::new();
    lab.store.set(Mode::Unbatched);
    let simba = lab.node("a");
    let runs = Runs::default();

    for number in 0..5 {
        let schedule = simba.schedule(&format!("job-{number}"), each_minute()).unwrap();
        schedule.run(runs.clone(), |tick, runs| async move { runs.note("a", &tick) }).unwrap().detach();
    }

    lab.run_for(PERIOD + secs(1)).await;
    assert_eq!(runs.seconds(), [60; 5]);
    soon("closed", simba.close()).await;
}
