//! Views project the job's record, never write, and work whatever the store has.

use std::sync::atomic::Ordering;

use simba::{
    backend::{Record, RecordKind},
    schedule::{Preview, RunKind, ScheduleOptions, State},
};

use super::{
    account::{mark_done, now, second_of, unled_until, until},
    *,
};

const JOB: RecordKind = RecordKind::new("job");

async fn stored(simba: &Simba) -> Vec<Record> {
    soon("the records", simba.inspect().records(JOB, "")).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_record_is_listed_as_a_problem_beside_the_others() {
    for (kind, text, why) in [
        (JOB, "{", "it is damaged"),
        (JOB, r#"{"format":999}"#, "upgrade this program"),
        (RecordKind::new("history"), "{", "an earlier release"),
    ] {
        let lab = Lab::new();
        let a = unled_until(&lab, "every 60s", 70).await;
        let store = a.inspect();
        drop(lab.run("the lease", a.lock("bad").unwrap().acquire()).await.unwrap());
        soon("the edit", store.update_record(kind, &name("bad"), None, |_| Some(text.into()))).await.unwrap();

        let jobs = soon("the list", store.schedules("")).await.unwrap();
        let [bad, good] = &jobs[..] else { panic!("{jobs:#?}") };
        assert!(bad.unreadable().unwrap().to_string().contains(why), "{bad:#?}");
        assert!(bad.status(now(&lab)).state.is_problem() && bad.when.is_none());
        assert_eq!((good.unreadable(), good.owed(now(&lab)).len()), (None, 1));

        assert!(soon("the history", store.history("bad")).await.unwrap_err().to_string().contains(why));
        assert!(soon("the look", store.is_schedule("bad")).await.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_view_shows_an_interruption_without_writing_it() {
    let lab = Lab::new();
    let a = lab.killable_node("a");
    let b = lab.node("b");
    drop(Log::default().start(job(&a.simba, "every 60s"), HOUR));
    until(&lab, 61).await;
    a.kill().await;
    until(&lab, 200).await;

    let before = stored(&b).await;
    let found = soon("the list", b.inspect().schedules("")).await.unwrap().remove(0);
    let last = found.last.unwrap();
    assert_eq!((last.at, last.is_over, found.is_running()), (at(60), false, false));
    assert_eq!(found.history.runs[0].outcome, RunOutcome::Interrupted);
    assert_eq!(Preview::of_unchanged(&found, now(&lab)).unwrap().runs, [at(180)]);
    assert_eq!(stored(&b).await, before);
}

#[tokio::test(start_paused = true)]
async fn each_entry_has_its_kind() {
    let lab = Lab::new();
    let a = unled_until(&lab, "every 60s", 190).await;
    drop(job(&a, "every 60s").run_fn(async |_| {}).unwrap());
    until(&lab, 191).await;

    let repair = a.trigger("job").unwrap().repair(&record(&a, "job").await, at(60)).unwrap();
    for trigger in [repair, a.trigger("job").unwrap().at(at(180)).unwrap()] {
        let run = lab.run("the start", trigger.start(secs(30))).await.unwrap();
        lab.run("the end", run.end()).await.unwrap();
    }
    mark_done(&lab, 120).await.unwrap();
    trigger(&lab, &a).await;

    let runs = history(&a).await.runs;
    let kinds = Vec::from_iter(runs.iter().take(5).map(|run| (run.kind, run.manual, run.backfill)));
    let expected = [
        (RunKind::Trigger, true, false),
        (RunKind::Mark, true, true),
        (RunKind::Backfill, true, true),
        (RunKind::Repair, true, true),
        (RunKind::Scheduled, false, false),
    ];
    assert_eq!(kinds, expected);
    assert_eq!((runs[1].by.as_deref(), runs[4].by.as_deref()), (Some("ops"), None));
}

#[tokio::test(start_paused = true)]
async fn a_gap_of_millions_of_times_is_listed_in_part_and_cut() {
    let lab = Lab::new();
    let a = unled_until(&lab, "every 1s", 5_000_000).await;
    let due = record(&a, "job").await.owed_list(now(&lab));
    assert_eq!((due.times.len(), due.cut_until.map(second_of)), (1_000, Some(4_999_000)));

    drop(job(&a, "every 1s").run_fn(async |_| {}).unwrap());
    lab.run_for(millis(500)).await;
    let owed = record(&a, "job").await.owed_list(now(&lab));
    // The first time was waiting at the stop, so it has a span of its own.
    assert_eq!((owed.count(), owed.cut_until.map(second_of)), (10_001, Some(4_989_999)));
    assert_eq!([0, 1].map(|at| second_of(owed.times[at].scheduled)), [1, 4_990_000]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_without_a_leader_is_not_running_and_a_preview_says_what_cancels_it() {
    let lab = Lab::new();
    let a = lab.node("a");
    let mut options = ScheduleOptions::default();
    options.retries = Some(1);
    options.retry_delay = Some(secs(100));
    let schedule = job(&a, "every 3600s at 30s").options(options.clone());
    let leader = schedule.run_fn(async |_| Err::<(), _>("no disk")).unwrap();
    until(&lab, 40).await;
    assert!(record(&a, "job").await.is_running());

    lab.run("the stop", leader.stop()).await;
    let found = record(&a, "job").await;
    let status = found.status(now(&lab));
    assert_eq!((status.state, status.is_running, found.is_running()), (State::NoLeader, false, false));
    assert!(found.history.runs[0].awaits_retry());

    let cancelled = |when: &str, options| {
        Preview::of(Some(&found), &when.parse().unwrap(), options, Some(b"new"), now(&lab)).cancelled_retry
    };
    let without_retries = ScheduleOptions::default();
    assert_eq!(cancelled("every 7200s at 30s", &options), None);
    assert_eq!(cancelled("every 60s", &options), Some(at(30)), "the next run comes first");
    assert_eq!(cancelled("every 3600s at 30s", &without_retries), Some(at(30)));
}

#[tokio::test(start_paused = true)]
async fn a_listing_takes_one_call_for_each_page() {
    let lab = Lab::new();
    let a = lab.node("a");
    for number in 0..300 {
        let schedule = a.schedule(&format!("job-{number}"), When::every(HOUR).unwrap()).unwrap();
        drop(schedule.run_fn(async |_| {}).unwrap());
    }
    lab.run_for(secs(60)).await;
    lab.run("the close", a.close()).await;

    let store = simba::Inspector::new(Arc::new(lab.store.clone()));
    let calls = || lab.store.calls.load(Ordering::SeqCst);
    let before = calls();
    assert_eq!(soon("the list", store.schedules("")).await.unwrap().len(), 300);
    assert_eq!(calls() - before, 6, "a page of leases, four of jobs, and one of warnings");
}
