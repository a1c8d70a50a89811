//! A run that calls `Tick::complete`. `outcomes.rs` of the simulator adds time limits, cancellations and
//! outages.

use std::future::pending;

use simba::Interrupt;
use tokio::time::sleep;

use super::{
    cut_short::{deploy, rare_job},
    *,
};

const INTERRUPTS: [Interrupt; 3] = [Interrupt::Drop, Interrupt::Graceful, Interrupt::Cooperative];

#[tokio::test(start_paused = true)]
async fn a_completed_run_may_read_its_term_during_a_deploy() {
    for interrupt in INTERRUPTS {
        let work = |tick: Tick| async move {
            tick.complete();
            sleep(secs(3)).await;
            assert!(tick.term().remaining().is_zero());
        };
        assert_eq!(deploy(interrupt, work).await, ["succeeded"], "{interrupt:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_run_may_complete_during_a_handover_and_then_hang() {
    for interrupt in [Interrupt::Graceful, Interrupt::Cooperative] {
        let work = |tick: Tick| async move {
            tick.term().revoked().await;
            sleep(secs(1)).await;
            tick.complete();
            pending().await
        };
        assert_eq!(deploy(interrupt, work).await, ["succeeded"], "{interrupt:?}");
    }
}

/// The history is slower than the handover, so only the ledger can tell the next leader.
#[tokio::test(start_paused = true)]
async fn the_next_leader_does_not_report_a_completed_run_as_cut_off() {
    for interrupt in INTERRUPTS {
        let lab = Lab::new();
        let a = lab.node("a");
        let b = lab.by_another_wire().node("b");
        let mut events = b.events();

        let work = |tick: Tick| async move {
            tick.complete();
            pending::<()>().await;
        };
        let election = job(&a, "every 600s at 10s").interrupt(interrupt).run_fn(work).unwrap();
        led(&election).await;
        job(&b, "every 600s at 10s").run_fn(|_| async {}).unwrap().detach();

        lab.run_for(secs(12)).await;
        lab.store.set(Mode::RecordedLate);
        drop(election.step_down(HOUR));
        lab.run_for(secs(30)).await;

        assert_eq!(lab.holder("job").as_deref(), Some("b"));
        assert_eq!(outcomes(&b).await, [(10, "succeeded")], "{interrupt:?}");
        lab.run("the close", b.close()).await;
        while let Some(event) = events.next().await {
            assert!(!matches!(event, Event::RunCutOff { .. }), "{interrupt:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_or_a_panic_after_complete_is_a_note_and_causes_no_retry() {
    for panics in [false, true] {
        let lab = Lab::new();
        let a = lab.node("a");
        let work = move |tick: Tick| async move {
            tick.complete();
            assert!(!panics, "cannot clean up");
            Err::<(), _>("cannot clean up")
        };
        rare_job(&a).retries(2).run_fn(work).unwrap().detach();

        lab.run_for(secs(60)).await;
        assert_eq!(outcomes(&a).await, [(10, "succeeded")]);
        let run = history(&a).await.runs.remove(0);
        let note = run.note.unwrap();
        assert!(note.starts_with("after complete(): ") && note.contains("cannot clean up"), "{note}");
        assert_eq!(run.error, None);
    }
}

#[tokio::test(start_paused = true)]
async fn the_tick_of_an_attempt_that_is_over_completes_nothing() {
    let lab = Lab::new();
    let a = lab.node("a");
    let ticks = Arc::new(Mutex::new(Vec::<Tick>::new()));
    let work = |tick: Tick, ticks: Arc<Mutex<Vec<Tick>>>| async move {
        let mut ticks = ticks.lock().unwrap();
        ticks.iter().for_each(Tick::complete);
        ticks.push(tick);
        Err::<(), _>("no disk")
    };
    let election = rare_job(&a).retries(1).run(ticks, work).unwrap();

    lab.run_for(secs(60)).await;
    lab.run("the stop", election.stop()).await;
    assert_eq!(outcomes(&a).await, [(10, "failed"), (10, "failed")]);
}

#[tokio::test(start_paused = true)]
async fn a_completed_run_stays_in_progress_and_survives_a_crash() {
    for when in ["every 600s at 10s", "10s after each run"] {
        let lab = Lab::new();
        let a = lab.killable_node("a");
        let b = lab.node("b");
        let work = |tick: Tick| async move {
            tick.complete();
            pending::<()>().await;
        };
        led(&job(&a.simba, when).at_least_once().run_fn(work).unwrap()).await;
        let log = Log::default();
        drop(log.start(job(&b, when).at_least_once(), secs(1)));

        lab.run_for(secs(60)).await;
        assert_eq!((outcomes(&b).await, lab.holder("job").as_deref()), (vec![(10, "running")], Some("a")));

        a.kill().await;
        lab.run_for(secs(60)).await;
        assert_eq!(outcomes(&b).await[0], (10, "succeeded"), "{when}");
        assert!(!log.seen().contains(&Some(10)), "{when}");
    }
}
