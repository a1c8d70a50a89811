//! The list of owed times is true, and no doubtful time vanishes.

use simba::backend::{FencingToken, Record, RecordKind};
use simba::schedule::{OwedList, Preview, RecordedPlan, Run};

use super::{
    account::{mark_done, now, second_of, unled_until, until},
    alerts::Pager,
    outcomes::Reports,
    *,
};

const USUAL: &str = "every 200s at 30s";
const LATER: &str = "every 200s at 70s";

async fn list(lab: &Lab) -> OwedList {
    record(&lab.node("operator"), "job").await.owed_list(now(lab))
}

async fn states(lab: &Lab) -> Vec<(u64, &'static str)> {
    list(lab).await.times.iter().map(|time| (second_of(time.scheduled), time.state())).collect()
}

/// Runs the job in a new process with the label `a`, until this second.
async fn serve(lab: &Lab, log: &Log, when: &str, second: u64) {
    let process = lab.node("a");
    drop(log.start(job(&process, when), Duration::ZERO));
    until(lab, second).await;
    lab.run("the close", process.close()).await;
}

/// Starts a process with that label, which has the job disabled.
async fn disable(lab: &Lab) {
    let process = lab.node("a");
    process.local_schedule(&name("job")).switch_off();
    lab.run_for(secs(1)).await;
    lab.run("the close", process.close()).await;
}

#[tokio::test(start_paused = true)]
async fn two_edits_in_a_row_neither_repeat_a_period_nor_make_it_uncertain() {
    let rare = "every 1000s at 630s";
    for (what, releases, ran) in [
        ("a rollback", vec![(USUAL, 220), (LATER, 240), (USUAL, 250)], vec![30, 230]),
        ("a third time", vec![(USUAL, 210), (LATER, 220), ("every 200s", 250)], vec![30, 200]),
        ("a rare time", vec![(USUAL, 220), (rare, 440), (USUAL, 450)], vec![30]),
        ("a delay", vec![(USUAL, 220), ("900s after each run", 240), (USUAL, 250)], vec![30]),
        ("before the first run", vec![(USUAL, 20), (LATER, 40), (USUAL, 50)], vec![]),
        ("forward again", vec![(USUAL, 220), (LATER, 240), (USUAL, 280), (LATER, 290)], vec![30, 230]),
        ("in time", vec![(USUAL, 210), (LATER, 220), (USUAL, 250)], vec![30, 230]),
        ("a run in between", vec![(USUAL, 220), (LATER, 280), (USUAL, 290)], vec![30, 270]),
        ("leaders alternate", vec![(USUAL, 80), (LATER, 85), (USUAL, 90), (LATER, 95)], vec![30]),
    ] {
        let lab = Lab::new();
        let log = Log::default();
        for (when, second) in releases {
            serve(&lab, &log, when, second).await;
        }

        assert_eq!(Vec::from_iter(log.seen().into_iter().flatten()), ran, "{what}");
        assert_eq!(states(&lab).await, [], "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_with_the_leaders_label_disables_the_job_only_after_that_leader() {
    let ran = (vec![Some(30), Some(230)], vec![]);
    let skipped = (vec![Some(30)], vec![(230, "paused")]);
    for (what, disabled_at, expected) in
        [("beside the leader", 40, &ran), ("by a restart", 60, &skipped), ("at the boot", 240, &skipped)]
    {
        let lab = Lab::new();
        let log = Log::default();
        let leader = lab.node("a");
        drop(log.start(job(&leader, USUAL), Duration::ZERO));

        for second in [40, 50, 60, 240] {
            until(&lab, second).await;
            if second == 50 {
                lab.run("the close", leader.close()).await;
            } else if second == disabled_at {
                disable(&lab).await;
            }
        }

        serve(&lab, &log, USUAL, 250).await;
        assert_eq!(&(log.seen(), states(&lab).await), expected, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn switching_a_job_off_skips_its_catch_up_and_leaves_earlier_times_missed() {
    let lab = Lab::new();
    let log = Log::default();
    let a = lab.node("a");
    let leader = log.start(Reports::default().of(job(&a, USUAL)), secs(450));
    until(&lab, 470).await;
    a.local_schedule(&name("job")).switch_off();
    lab.run("the stop", leader.stop_after_run()).await;

    until(&lab, 640).await;
    serve(&lab, &log, USUAL, 650).await;
    assert_eq!(states(&lab).await, [(230, "missed"), (430, "paused"), (630, "paused")]);
}

#[tokio::test(start_paused = true)]
async fn the_last_leaders_settings_say_whether_an_interrupted_run_needs_a_repair() {
    for (max_restarts, state, count) in
        [(None, "interrupted", 1), (Some(0), "abandoned", 1), (Some(1), "interrupted", 0)]
    {
        let lab = Lab::new();
        let a = lab.killable_node("a");
        let mut schedule = job(&a.simba, USUAL);
        if let Some(limit) = max_restarts {
            schedule = schedule.at_least_once().max_restarts(limit);
        }
        drop(Log::default().start(schedule, secs(10)));
        until(&lab, 35).await;
        a.kill().await;

        until(&lab, 60).await;
        assert_eq!(states(&lab).await, [(30, state)]);
        assert_eq!(list(&lab).await.count(), count, "{max_restarts:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_time_is_not_final_during_its_repair() {
    let lab = Lab::new();
    let a = unled_until(&lab, USUAL, 60).await;
    drop(Log::default().start(job(&a, USUAL).missed(Missed::Skip), secs(20)));
    lab.run("the start", a.trigger("job").unwrap().at(at(30)).unwrap().start(secs(30))).await.unwrap();
    lab.run_for(secs(1)).await;

    let time = list(&lab).await.times[0];
    assert_eq!(
        (time.state(), time.is_manual, time.is_final, time.needs_repair),
        ("running", true, false, true)
    );
}

#[tokio::test(start_paused = true)]
async fn a_preview_does_not_call_a_marked_time_missed() {
    let lab = Lab::new();
    let a = unled_until(&lab, USUAL, 860).await;
    mark_done(&lab, 230).await.unwrap();

    let preview = Preview::of_unchanged(&record(&a, "job").await, now(&lab)).unwrap();
    let skipped: Vec<_> = preview.skipped.iter().map(|run| (run.scheduled, run.missed)).collect();
    assert_eq!(skipped, [(at(30), 1), (at(430), 2)]);
}

#[tokio::test(start_paused = true)]
async fn a_full_list_of_version_0_1_5_counts_as_cut() {
    let lab = Lab::new();
    let a = lab.node("a");
    drop(lab.run("the lease", a.lock("job").unwrap().acquire()).await.unwrap());
    until(&lab, 505).await;

    // That version has kept the ten latest failures that had left the last 20 runs.
    let run = |second: u64| {
        let outcome = if second.is_multiple_of(20) { RunOutcome::Failed } else { RunOutcome::Succeeded };
        Run::new(at(second), FencingToken::FIRST, outcome)
    };
    let stored = serde_json::json!({
        "plan": RecordedPlan::new("every 10s".into(), at(0), FencingToken::FIRST),
        "runs": Vec::from_iter((0..20).map(|n| run(500 - 10 * n))),
        "unpaid": Vec::from_iter((0..10).map(|n| run(300 - 20 * n))),
    });
    let as_of_0_1_5 = |_: Option<&Record>| Some(stored.to_string());
    a.inspect().update_record(RecordKind::new("history"), &name("job"), None, as_of_0_1_5).await.unwrap();

    let list = list(&lab).await;
    assert_eq!((list.count(), list.cut_until.map(second_of)), (20, Some(119)));
}

#[tokio::test(start_paused = true)]
async fn failures_and_uncertain_runs_stay_owed_after_they_have_left_the_history() {
    let lab = Lab::new();
    let a = lab.node("a");
    let work = |tick: Tick| async move {
        match second_of(tick.planned_instant()) {
            100..=400 | 800 => return Err("no disk"),
            600 => drop(tick.term().ensure_valid(secs(3_600))),
            _ => {}
        }
        Ok(())
    };
    drop(job(&a, "every 100s").run_fn(work).unwrap());
    until(&lab, 3_050).await;

    let uncertain = *list(&lab).await.get(at(600)).unwrap();
    assert_eq!((uncertain.state(), uncertain.is_uncertain, uncertain.started), ("interrupted", true, None));

    let to_repair = Vec::from_iter(list(&lab).await.to_repair().map(|time| second_of(time.scheduled)));
    assert_eq!(to_repair, [100, 200, 300, 400, 800]);
}

#[tokio::test(start_paused = true)]
async fn the_alert_of_an_uncertain_run_offers_no_repair() {
    let lab = Lab::new();
    let pager = Pager::default();
    let a = pager.of(lab.node("a"));
    drop(job(&a, USUAL).run_fn(async |tick| drop(tick.term().ensure_valid(secs(3_600)))).unwrap());
    until(&lab, 200).await;

    let [alert] = &pager.all()[..] else { panic!("{:#?}", pager.all()) };
    let details = &alert.details;
    assert!(
        details.contains("cannot tell whether the work") && !details.contains("simba repair"),
        "{details}"
    );
    assert!(!details.contains("no recorded result"), "{details}");
}
