//! Nothing that is recorded as done runs again, although the history or the ledger has forgotten it.

use simba::schedule::{Preview, up_to};

use super::{
    account::{now, second_of, until},
    *,
};

const MINUTELY: &str = "every 60s";

async fn mark(lab: &Lab, simba: &Simba, minutes: impl Iterator<Item = u64>) {
    for minute in minutes {
        lab.run("the mark", simba.inspect().mark_done("job", at(minute * 60), "paid", "ops")).await.unwrap();
    }
}

fn eager(simba: &Simba) -> Schedule {
    job(simba, MINUTELY).at_least_once().missed(up_to(500))
}

/// The run of the first minute is interrupted, and nobody leads until just after this one.
async fn restored_at(lab: &Lab, minute: u64) -> Simba {
    let a = lab.killable_node("a");
    drop(Log::default().start(eager(&a.simba), secs(30)));
    until(lab, 62).await;
    a.kill().await;
    until(lab, 100).await;

    lab.clock.set_unix_millis(at(minute * 60 + 1).as_millis());
    lab.node("b")
}

async fn planned(lab: &Lab, simba: &Simba) -> Vec<u64> {
    let preview = Preview::of_unchanged(&record(simba, "job").await, now(lab)).unwrap();
    preview.runs.into_iter().map(second_of).collect()
}

#[tokio::test(start_paused = true)]
async fn no_time_runs_whose_mark_the_history_has_forgotten() {
    let lab = Lab::new();
    let b = restored_at(&lab, 289).await;
    mark(&lab, &b, 1..=288).await;

    let unmarked = 289 * 60;
    let list = record(&b, "job").await.owed_list(now(&lab));
    assert_eq!(Vec::from_iter(list.times.iter().map(|time| second_of(time.scheduled))), [unmarked]);
    assert_eq!(list.cut_until, None);
    assert_eq!(planned(&lab, &b).await, [unmarked]);

    let log = Log::default();
    drop(log.start(eager(&b), Duration::ZERO));
    until(&lab, unmarked + 70).await;
    assert_eq!(log.seen(), [Some(unmarked), Some(unmarked + 60)]);
    assert_eq!(record(&b, "job").await.owed(now(&lab)), []);
}

#[tokio::test(start_paused = true)]
async fn an_eighth_mark_after_a_gap_needs_a_leader_unless_it_closes_the_gap() {
    let lab = Lab::new();
    let b = restored_at(&lab, 20).await;
    mark(&lab, &b, (3..=15).step_by(2)).await;

    let refused = soon("the mark", b.inspect().mark_done("job", at(17 * 60), "paid", "ops")).await;
    std::assert_matches!(refused, Err(simba::schedule::MarkDoneError::Full(_)));
    mark(&lab, &b, 16..=17).await;

    let log = Log::default();
    drop(log.start(eager(&b), Duration::ZERO));
    lab.run_for(secs(30)).await;
    assert_eq!(log.seen(), [1, 2, 4, 6, 8, 10, 12, 14, 18, 19, 20].map(|minute| Some(minute * 60)));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_leader_starts_no_time_whose_mark_it_never_saw() {
    let lab = Lab::new();
    let b = restored_at(&lab, 289).await;
    let log = Log::default();
    drop(log.start(eager(&b).initial_delay(secs(40)), Duration::ZERO));
    lab.run_for(secs(1)).await;

    mark(&lab, &b, 1..=288).await;
    until(&lab, 289 * 60 + 55).await;
    assert_eq!(log.seen(), [Some(289 * 60)]);
}

#[tokio::test(start_paused = true)]
async fn the_mark_of_an_interrupted_run_outlasts_later_entries() {
    let lab = Lab::new();
    let b = restored_at(&lab, 30).await;
    mark(&lab, &b, 1..=30).await;
    pause(&b, PauseOptions::default()).await;

    let log = Log::default();
    let paused = log.start(eager(&b), Duration::ZERO);
    until(&lab, 31 * 60 + 5).await;
    lab.run("the stop", paused.stop()).await;
    soon("the resume", b.inspect().resume_schedule("job")).await.unwrap();

    drop(log.start(eager(&lab.node("c")), Duration::ZERO));
    until(&lab, 32 * 60 + 5).await;
    assert_eq!(log.seen(), [Some(32 * 60)]);
}

/// The store loses the claim for the second 120, whose run fails after five seconds, but keeps its entry.
async fn lose_the_claim(lab: &Lab, schedule: impl Fn(&Simba) -> Schedule, crash: u64) -> Simba {
    let a = lab.killable_node("a");
    drop(Log::default().start(schedule(&a.simba), secs(5)));
    until(lab, 119).await;
    let mut replica = lab.store.inner.with_store(|store, _| store.clone());

    until(lab, crash).await;
    a.kill().await;
    lab.store.inner.with_store(|store, _| {
        *replica.records() = store.records().clone();
        *store = replica;
    });
    until(lab, 150).await;
    lab.node("b")
}

#[tokio::test(start_paused = true)]
async fn a_run_in_the_history_counts_as_claimed() {
    for (crash, is_at_least_once, expected) in [
        (122, false, &["interrupted"][..]),
        (122, true, &["interrupted", "failed"]),
        (127, false, &["failed"]),
        (127, true, &["failed"]),
    ] {
        let lab = Lab::new();
        let schedule = |simba: &Simba| if is_at_least_once { eager(simba) } else { job(simba, MINUTELY) };
        let b = lose_the_claim(&lab, schedule, crash).await;

        let restarts = expected.len() - 1;
        assert_eq!(planned(&lab, &b).await, vec![120; restarts]);
        assert_eq!(record(&b, "job").await.owed_list(now(&lab)).count(), 1 - restarts);

        // What the first successor has given up stays so.
        let log = Log::default();
        for schedule in [schedule(&b), eager(&lab.node("c"))] {
            let leader = log.start(schedule, Duration::ZERO);
            lab.run_for(secs(5)).await;
            lab.run("the stop", leader.stop()).await;
        }
        assert_eq!(log.seen(), vec![Some(120); restarts], "{crash}, {is_at_least_once}");
        assert_eq!(Vec::from_iter(outcomes(&b).await.into_iter().skip(1).map(|run| run.1)), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_from_a_clock_that_was_far_ahead_is_not_restored() {
    let lab = Lab::new();
    let a = lab.node("a");
    let log = Log::default();
    drop(log.start(job(&a, MINUTELY), Duration::ZERO));
    until(&lab, 50).await;
    let records = lab.store.inner.with_store(|store, _| store.records().clone());

    lab.clock.set_unix_millis(at(6_000).as_millis());
    lab.run_for(secs(2)).await;
    lab.clock.set_unix_millis(at(52).as_millis());
    lab.store.inner.with_store(|store, _| *store.records() = records);

    until(&lab, 125).await;
    assert_eq!(log.seen(), [6_000, 60, 120].map(Some));
}

#[tokio::test(start_paused = true)]
async fn a_run_of_a_fixed_delay_never_counts_as_claimed() {
    let lab = Lab::new();
    let b = lose_the_claim(&lab, |simba| job(simba, "120s after each run"), 122).await;
    assert_eq!(outcomes(&b).await, [(120, "interrupted")]);

    let log = Log::default();
    for simba in [b, lab.node("c")] {
        let leader = log.start(eager(&simba), Duration::ZERO);
        lab.run_for(secs(5)).await;
        lab.run("the stop", leader.stop()).await;
    }
    assert_eq!(log.seen(), []);
}

/// The store loses a whole term, so the next one gets its token again.
#[tokio::test(start_paused = true)]
async fn a_term_does_not_take_a_lost_claim_with_its_token_for_its_own() {
    for (is_killed, restarts) in [(false, true), (true, true), (false, false), (true, false)] {
        let lab = Lab::new();
        let schedule = |simba: &Simba| if restarts { eager(simba) } else { job(simba, MINUTELY) };
        drop(account::unled_until(&lab, MINUTELY, 50).await);
        let mut replica = lab.store.inner.with_store(|store, _| store.clone());

        let b = lab.killable_node("b");
        drop(Log::default().start(schedule(&b.simba), HOUR));
        until(&lab, 62).await;
        if is_killed {
            b.kill().await;
        } else {
            lab.run("the close", b.simba.close()).await;
        }
        lab.store.inner.with_store(|store, _| {
            *replica.records() = store.records().clone();
            *store = replica;
        });

        let c = lab.node("c");
        let log = Log::default();
        drop(log.start(schedule(&c), Duration::ZERO));
        until(&lab, 110).await;

        assert_eq!(log.seen(), vec![Some(60); usize::from(restarts)], "{is_killed}, {restarts}");
        let owed = record(&c, "job").await.owed(now(&lab));
        assert_eq!(Vec::from_iter(owed.iter().map(|time| time.is_final)), vec![true; usize::from(!restarts)]);
    }
}
