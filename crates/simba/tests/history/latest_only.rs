//! A job with `latest_only` owes nothing from before its last success, scheduled or manual.

use simba::schedule::{OwedList, Preview, TriggerError};

use super::{
    account::{now, second_of, until},
    *,
};

async fn owed(lab: &Lab, simba: &Simba) -> Vec<u64> {
    record(simba, "job").await.owed(now(lab)).iter().map(|time| second_of(time.scheduled)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_success_clears_earlier_runs_until_the_option_is_removed() {
    let lab = Lab::new();
    let a = lab.node("a");
    let log = Log::default();
    drop(log.start(job(&a, "every 60s").latest_only(), secs(1)));

    until(&lab, 170).await;
    let seen = record(&a, "job").await;
    assert_eq!(owed(&lab, &a).await, [120]);
    assert_eq!(Preview::of_unchanged(&seen, now(&lab)).unwrap().differences, []);

    until(&lab, 190).await;
    assert_eq!(record(&a, "job").await.owed_list(now(&lab)), OwedList::default());
    assert!(a.metrics().contains("simba_job_owed_times{name=\"job\"} 0"));

    let repair = a.trigger("job").unwrap().repair(&seen, at(120)).unwrap();
    let Err(TriggerError::Refused(refused)) = lab.run("the repair", repair.start(secs(30))).await else {
        panic!("the repair was not refused");
    };
    assert!(refused.to_string().contains("latest_only"), "{refused}");
    lab.run("the close", a.close()).await;

    let b = lab.node("b");
    drop(log.start(job(&b, "every 60s"), secs(1)));
    until(&lab, 230).await;
    assert_eq!(owed(&lab, &b).await, [120]);
    assert_eq!(log.seen(), [60, 120, 180].map(Some));
}

#[tokio::test(start_paused = true)]
async fn a_success_that_has_left_the_history_still_clears() {
    let lab = Lab::new();
    let a = lab.node("a");
    let work = |tick: Tick, ()| async move {
        if tick.is_manual() || tick.planned_instant() == at(40) { Ok(()) } else { Err("no disk") }
    };
    let _job = job(&a, "every 20s").latest_only().run((), work).unwrap();

    until(&lab, 41).await;
    trigger(&lab, &a).await;
    until(&lab, 610).await;

    let found = record(&a, "job").await;
    assert!(found.history.runs.iter().all(|run| run.scheduled != at(40)));
    assert_eq!(found.owed_list(now(&lab)).get(at(20)), None);
    assert_eq!(owed(&lab, &a).await[0], 60);
}

#[tokio::test(start_paused = true)]
async fn a_gap_that_is_too_long_to_list_leaves_no_cut() {
    let lab = Lab::new();
    for second in [5, 1_500] {
        until(&lab, second).await;
        let a = lab.node("a");
        drop(Log::default().start(job(&a, "every 1s").latest_only(), Duration::ZERO));
        lab.run_for(millis(2_500)).await;

        assert_eq!(record(&a, "job").await.owed_list(now(&lab)), OwedList::default());
        lab.run("the close", a.close()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_repair_supersedes_the_earlier_runs_for_good_and_a_mark_does_not() {
    let lab = Lab::new();
    let a = lab.node("a");
    let work = |tick: Tick, ()| async move { if tick.is_manual() { Ok(()) } else { Err("no disk") } };
    let _job = job(&a, "every 20s").latest_only().run((), work).unwrap();
    until(&lab, 81).await;

    let seen = record(&a, "job").await;
    assert_eq!(seen.owed_list(now(&lab)).to_repair().count(), 4);
    let repair = a.trigger("job").unwrap().repair(&seen, at(40)).unwrap();
    let run = lab.run("the repair", repair.start(secs(30))).await.unwrap();
    lab.run("its end", run.end()).await.unwrap();
    assert_eq!(owed(&lab, &a).await[..2], [60, 80]);

    lab.run("the mark", a.inspect().mark_done("job", at(80), "not needed", "ops")).await.unwrap();
    assert_eq!(owed(&lab, &a).await[0], 60);

    until(&lab, 610).await;
    assert!(history(&a).await.runs.iter().all(|run| run.scheduled != at(40)));
    assert_eq!(owed(&lab, &a).await[..2], [60, 100]);
}

#[tokio::test(start_paused = true)]
async fn a_manual_run_supersedes_the_runs_that_it_has_cleared_and_no_later_one() {
    let lab = Lab::new();
    let a = lab.node("a");
    let is_scheduled = |tick: &Tick| tick.planned_instant().as_millis().is_multiple_of(20_000);
    let work = move |tick: Tick, ()| async move { if is_scheduled(&tick) { Err("no disk") } else { Ok(()) } };
    let _job = job(&a, "every 20s").latest_only().run((), work).unwrap();
    until(&lab, 41).await;

    let seen = record(&a, "job").await;
    trigger(&lab, &a).await;
    until(&lab, 59).await;
    let found = record(&a, "job").await;
    assert_eq!(found.owed_list(now(&lab)), OwedList::default());
    assert_eq!(seen.owed_list(now(&lab)).count(), 2);
    assert!(found.why_not_owed(at(40), now(&lab)).unwrap().contains("latest_only"));

    until(&lab, 610).await;
    assert_eq!(record(&a, "job").await.owed_list(now(&lab)).cleared, []);
    assert_eq!(owed(&lab, &a).await, Vec::from_iter((60..=600).step_by(20)));
}
