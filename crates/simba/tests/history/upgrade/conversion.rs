//! No crash and no old command makes a conversion lose anything.

use serde_json::json;
use simba::FencingToken;

use super::*;

/// A node that has just won the lease, and takes 200 ms for each write. Returns its connection.
async fn converting_node(lab: &Lab, log: &Log) -> Lab {
    let wire = lab.by_another_wire();
    wire.store.set(Mode::RecordedLate);
    start(&wire.node("first"), log).detach();

    while !lab.is_held("job") {
        tokio::time::sleep(millis(10)).await;
    }
    wire
}

/// One moment between each two of its six writes, and before and after them.
fn moments() -> impl Iterator<Item = Duration> {
    (0..8).map(|write| millis(100 + 200 * write))
}

fn both<T: Copy>(cases: impl Iterator<Item = T>) -> impl Iterator<Item = (T, bool)> {
    cases.flat_map(|case| [(case, false), (case, true)])
}

/// Each case has a runtime, which stops its nodes afterwards.
fn for_each<T>(cases: impl Iterator<Item = T>, mut test: impl AsyncFnMut(T)) {
    for case in cases {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(test(case));
    }
}

async fn reason_of_pause(lab: &Lab, simba: &Simba) -> Option<String> {
    record(simba, "job").await.pause.filter(|pause| pause.is_active(now(lab)))?.reason
}

#[test]
fn a_crash_at_any_step_keeps_the_pause_and_what_is_owed() {
    for_each(moments(), async |moment| {
        let lab = Lab::new();
        let log = left_by_an_old_node(&lab, 185).await;
        old::pause(&lab, "audit");

        let first = converting_node(&lab, &log).await;
        lab.run_for(moment).await;
        first.store.set(Mode::Hang);

        let second = lab.node("second");
        assert_eq!(reason_of_pause(&lab, &second).await.as_deref(), Some("audit"), "{moment:?}");
        start(&second, &log).detach();
        until(&lab, 310).await;
        assert!(is_converted(&lab), "{moment:?}");
        assert_eq!(reason_of_pause(&lab, &second).await.as_deref(), Some("audit"), "{moment:?}");

        second.inspect().resume_schedule("job").await.unwrap();
        until(&lab, 370).await;
        assert_eq!(seconds(&log), [60, 120, 180, 360], "{moment:?}");
        assert_eq!(
            owed(&lab, &second).await,
            [(120, "failed"), (240, "paused"), (300, "paused")],
            "{moment:?}"
        );
    });
}

#[test]
fn each_time_runs_once_or_is_owed_if_an_old_node_returns_after_a_crash() {
    for_each(both(moments()), async |(moment, resumes)| {
        let lab = Lab::new();
        let log = left_by_an_old_node(&lab, 185).await;
        let first = converting_node(&lab, &log).await;
        lab.run_for(moment).await;
        first.store.set(Mode::Hang);

        lab.run_until("the expiry", || !lab.is_held("job")).await;
        let returned = lab.node("old");
        old::node(&lab, &returned, &log, None).detach();
        if resumes && old::is_paused(&lab) {
            old::resume(&lab);
        }
        until(&lab, 365).await;
        lab.run("the close", returned.close()).await;

        let second = lab.node("second");
        log.start(job(&second, MINUTELY).missed(simba::schedule::up_to(9)), Duration::ZERO).detach();
        until(&lab, 490).await;

        let owed = owed(&lab, &second).await;
        let case = format!("{moment:?} {resumes}: {:?} {owed:?}", seconds(&log));
        assert!(owed.contains(&(120, "failed")) && seconds(&log).ends_with(&[420, 480]), "{case}");
        for second in (1..=8).map(|minute| minute * 60) {
            let runs = seconds(&log).iter().filter(|run| **run == second).count();
            assert!(runs == 1 || (runs == 0 && owed.iter().any(|(time, _)| *time == second)), "{case}");
        }
    });
}

#[test]
fn an_old_mark_that_succeeds_at_any_step_prevents_the_run() {
    let mut results = Vec::new();
    for_each(both(moments()), async |(moment, crashes)| {
        let lab = Lab::new();
        let log = left_by_an_old_node(&lab, 235).await;
        let first = converting_node(&lab, &log).await;
        lab.run_for(moment).await;

        let is_marked = old::mark(&lab, 240);
        if crashes {
            first.store.set(Mode::Hang);
        }
        let second = lab.node("second");
        start(&second, &log).detach();
        until(&lab, 430).await;

        let is_owed = owed(&lab, &second).await.iter().any(|(time, _)| *time == 240);
        assert_eq!(seconds(&log).contains(&240) || is_owed, !is_marked, "{moment:?} {crashes}");
        results.push(is_marked);
    });
    assert!(results.contains(&true) && results.contains(&false));
}

#[test]
fn an_old_pause_that_succeeds_at_any_step_holds() {
    for_each(both(both(moments())), async |((moment, crashes), was_paused)| {
        let earlier = was_paused.then_some("audit");
        let lab = Lab::new();
        let log = left_by_an_old_node(&lab, 185).await;
        earlier.inspect(|reason| old::pause(&lab, reason));
        let first = converting_node(&lab, &log).await;
        lab.run_for(moment).await;

        // The command looks for the job again after its write.
        old::pause(&lab, "strike");
        let added = Some("strike").filter(|_| old::finds_job(&lab));
        if crashes {
            first.store.set(Mode::Hang);
        }
        let second = lab.node("second");
        start(&second, &log).detach();
        until(&lab, 370).await;

        let reason = reason_of_pause(&lab, &second).await.unwrap_or_default();
        let case = format!("{moment:?} {crashes}: {reason:?}");
        assert!(earlier.into_iter().chain(added).all(|part| reason.contains(part)), "{case}");
        assert!(is_converted(&lab) && !reason.contains("upgrade"), "{case}");
        assert_eq!(seconds(&log).contains(&360), reason.is_empty(), "{case}");
    });
}

#[tokio::test(start_paused = true)]
async fn the_first_new_leader_reports_an_interruption_unless_an_old_one_has() {
    for has_old_successor in [false, true] {
        let lab = Lab::new();
        let log = left_by_an_old_node(&lab, 70).await;
        let mut trigger = old::entry(65, FencingToken::FIRST, "running");
        trigger["manual"] = true.into();
        old::add_entry(&lab, trigger);
        if has_old_successor {
            left_by_an_old_node(&lab, 80).await;
        }

        let reported = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&reported);
        let schedule =
            job(&lab.node("new"), MINUTELY).on_outcome(move |run| sink.lock().unwrap().push(run.outcome));
        log.start(schedule, Duration::ZERO).detach();
        until(&lab, 119).await;

        let expected = Vec::from_iter((!has_old_successor).then_some(RunOutcome::Interrupted));
        assert!(is_converted(&lab));
        assert_eq!(*reported.lock().unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn the_note_of_a_graceful_stop_becomes_a_handover() {
    for has_stopped in [false, true] {
        let lab = Lab::new();
        let log = left_by_an_old_node(&lab, 70).await;
        old::change(&lab, "history", |history| history["plan"]["stopped"] = has_stopped.into());

        let _first = converting_node(&lab, &log).await;
        lab.run_until("the first write", || old::read(&lab, "job", "job").is_some()).await;
        let job = &old::read(&lab, "job", "job").unwrap()["job"];
        assert_eq!((&job["is_converting"], job["handed_over"].is_u64()), (&json!(true), has_stopped));
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_of_owed_runs_that_the_record_cannot_hold_is_cut() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 70).await;

    // Every second one of 400 missed runs was marked as done.
    let mut missed = old::entry(120, FencingToken::FIRST, "missed");
    (missed["missed"], missed["until_ms"]) = (400.into(), json!(at(401 * 60)));
    old::add_entry(&lab, missed);
    old::change(&lab, "history", |history| {
        history["repaired_ms"] = (1..=200).map(|pair| json!(at(pair * 120))).collect();
    });
    lab.clock.set_unix_millis(at(401 * 60 + 1).as_millis());

    let new = lab.node("new");
    let before = record(&new, "job").await.owed_list(now(&lab));
    assert_eq!((before.times.len(), before.cut_until), (200, None));

    start(&new, &log).detach();
    lab.run_until("the conversion", || is_converted(&lab)).await;
    let after = record(&new, "job").await.owed_list(now(&lab));
    assert_eq!(after.times, before.times[80..]);
    assert_eq!(after.cut_until, Some(before.times[79].scheduled));
}

#[tokio::test(start_paused = true)]
async fn the_pause_of_a_retired_old_job_outlasts_its_return() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 70).await;
    old::pause(&lab, "audit");

    let new = lab.node("new");
    new.inspect().retire_schedule("job").await.unwrap();
    assert!(!old::finds_job(&lab) && new.inspect().schedules("").await.unwrap().is_empty());

    start(&new, &log).detach();
    lab.run_for(secs(1)).await;
    assert!(lab.is_held("job"));

    until(&lab, 190).await;
    assert_eq!(reason_of_pause(&lab, &new).await.as_deref(), Some("audit"));
    assert_eq!(seconds(&log), [60]);
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_history_is_copied_before_its_seal_and_cuts_the_list() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 190).await;
    old::change(&lab, "history", |history| history["runs"] = "torn".into());

    let new = lab.node("new");
    log.start(job(&new, MINUTELY), Duration::ZERO).detach();
    until(&lab, 250).await;
    assert_eq!(seconds(&log), [60, 120, 180, 240]);
    assert!(record(&new, "job").await.owed_list(now(&lab)).cut_until >= Some(at(190)));

    let copies = new.inspect().records(simba::backend::RecordKind::new("damaged"), "job.").await.unwrap();
    assert!(copies[0].text.contains("torn"), "{copies:?}");
}
