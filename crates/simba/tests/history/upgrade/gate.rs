//! A new node competes for an old job only once no old node wants it.

use std::sync::atomic::Ordering;

use super::*;

/// The most that the reads of the lease add to the wait.
const READS: Duration = Duration::from_secs(6);

#[tokio::test(start_paused = true)]
async fn a_canary_converts_nothing_while_old_nodes_hand_the_job_around() {
    let lab = Lab::new();
    let (old_runs, new_runs) = (Log::default(), Log::default());
    let mut leader = lab.queueing_node("old");
    old::node(&lab, &leader, &old_runs, None).detach();
    until(&lab, 5).await;

    let canary = lab.queueing_node("canary");
    start(&canary, &new_runs).detach();
    for minute in 1..=10 {
        // Each restart leaves the lease free for almost a lease duration.
        until(&lab, minute * 60 + 5).await;
        lab.run("the close", leader.close()).await;
        lab.run_for(lease() - secs(1)).await;
        assert_eq!(lab.holder("job"), None);

        leader = lab.queueing_node("old");
        old::node(&lab, &leader, &old_runs, None).detach();
    }

    lab.run("the close", canary.close()).await;
    assert_eq!(seconds(&old_runs), Vec::from_iter((1..=10).map(|minute| minute * 60)));
    assert_eq!(new_runs.seen(), []);
    assert_eq!([old::read(&lab, "job", "job"), old::read(&lab, "history", "upgrade-simba")], [None, None]);
}

#[tokio::test(start_paused = true)]
async fn terms_that_no_read_has_seen_restart_the_count() {
    let lab = Lab::new();
    left_by_an_old_node(&lab, 70).await;
    start(&lab.node("new"), &Log::default()).detach();

    let crashing = lab.node("old");
    for _ in 0..10 {
        lab.run_for(lease() / 2 + millis(1)).await;
        let term = lab.run("the lease", crashing.lock("job").unwrap().try_acquire()).await.unwrap();
        lab.run("the release", term.expect("no new node competes").release()).await.unwrap();
    }
    assert!(!is_converted(&lab));

    lab.run_for(lease() + READS).await;
    assert!(is_converted(&lab));
}

#[tokio::test(start_paused = true)]
async fn the_latest_time_of_the_wait_starts_despite_skip_and_the_others_are_owed() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 190).await;
    until(&lab, 290).await;

    let timing = Timing::builder().lease(secs(150)).build().unwrap();
    let new = lab.builder("new").timing(timing).build().unwrap();
    start(&new, &log).detach();
    until(&lab, 290 + 149).await;
    assert_eq!(lab.holder("job"), None);

    until(&lab, 490).await;
    assert_eq!(seconds(&log), [60, 120, 180, 420, 480]);
    assert_eq!(owed(&lab, &new).await, [(120, "failed"), (240, "missed"), (300, "missed"), (360, "missed")]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_restarts_the_count() {
    for mode in [Mode::Fail, Mode::Hang, Mode::Blind] {
        let lab = Lab::new();
        left_by_an_old_node(&lab, 70).await;
        start(&lab.node("new"), &Log::default()).detach();
        lab.run_for(lease() - secs(1)).await;

        lab.store.set(mode);
        lab.run_for(lease()).await;
        lab.store.set(Mode::Pass);
        lab.run_for(lease() - secs(1)).await;
        assert!(!is_converted(&lab), "{mode:?}");

        lab.run_for(lease()).await;
        assert!(is_converted(&lab), "{mode:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_resume_does_not_open_the_gate_and_the_gate_does_not_end_a_cooldown() {
    let lab = Lab::new();
    left_by_an_old_node(&lab, 70).await;
    let election = start(&lab.node("new"), &Log::default());
    election.resume();
    lab.run_for(secs(2)).await;
    assert_eq!(lab.holder("job"), None);

    lab.run("the step-down", election.step_down(secs(200))).await;
    lab.run_for(secs(199)).await;
    assert_eq!(lab.holder("job"), None);

    lab.run_for(secs(2)).await;
    assert!(is_converted(&lab));
}

#[tokio::test(start_paused = true)]
async fn an_old_node_that_returns_before_the_conversion_closes_the_gate_again() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 70).await;
    let election = start(&lab.node("new"), &log);
    lab.run("the step-down", election.step_down(secs(100))).await;
    until(&lab, 150).await;

    let returned = lab.node("old");
    old::node(&lab, &returned, &log, None).detach();
    until(&lab, 200).await;
    lab.run("the close", returned.close()).await;

    lab.run_for(lease() - secs(1)).await;
    assert_eq!(lab.holder("job"), None);
}

#[tokio::test(start_paused = true)]
async fn the_other_new_nodes_compete_once_one_has_converted_the_job() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 70).await;
    let first = lab.node("first");
    start(&first, &log).detach();
    lab.run_for(lease() / 2).await;
    start(&lab.node("second"), &log).detach();

    lab.run_until("the conversion", || is_converted(&lab)).await;
    lab.run("the close", first.close()).await;
    lab.run_for(READS).await;
    assert_eq!(lab.holder("job").as_deref(), Some("second"));
}

#[tokio::test(start_paused = true)]
async fn a_converted_job_and_a_new_one_start_immediately_and_both_are_sealed() {
    let lab = Lab::new();
    let log = left_by_an_old_node(&lab, 70).await;
    let first = lab.node("first");
    start(&first, &log).detach();
    lab.run_until("the conversion", || is_converted(&lab)).await;
    lab.run("the close", first.close()).await;

    let second = lab.node("second");
    start(&second, &log).detach();
    log.start(second.schedule("other", MINUTELY.parse().unwrap()).unwrap(), Duration::ZERO).detach();
    lab.run_for(millis(10)).await;

    for job in ["job", "other"] {
        assert_eq!(lab.holder(job).as_deref(), Some("second"));
        let [pause, history, alert] =
            ["pause", "history", "alert"].map(|kind| old::read(&lab, kind, job).unwrap());
        assert!(pause["reason"].as_str().unwrap().contains("upgrade"), "{pause}");
        assert_eq!(history.to_string().len(), simba::backend::Record::MAX_SIZE);
        assert_eq!(alert["routes"]["alerts"][0]["reached"], serde_json::json!([]));
    }
}

#[tokio::test(start_paused = true)]
async fn a_store_without_old_jobs_gets_no_seals() {
    let lab = Lab::new();
    start(&lab.node("new"), &Log::default()).detach();
    until(&lab, 70).await;
    assert!(is_converted(&lab));
    assert_eq!(["pause", "history", "alert"].map(|kind| old::read(&lab, kind, "job")), [None, None, None]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_came_first_to_a_new_store_still_waits_for_an_old_leader() {
    let lab = Lab::new();
    let log = Log::default();
    let new = lab.node("new");
    let election = start(&new, &log);
    lab.run("the step-down", election.step_down(secs(10))).await;
    lab.run_for(secs(1)).await;

    let old = lab.node("old");
    old::node(&lab, &old, &log, None).detach();
    until(&lab, 130).await;
    lab.run("the close", old.close()).await;
    lab.run_for(lease() - secs(1)).await;
    assert!(!is_converted(&lab));

    until(&lab, 190).await;
    assert_eq!(seconds(&log), [60, 120, 180]);
    assert_eq!(owed(&lab, &new).await, [(120, "failed")]);
}

#[tokio::test(start_paused = true)]
async fn placement_moves_no_job_between_versions() {
    let lab = Lab::new();
    let log = Log::default();
    let old = lab.node("old");
    old::node(&lab, &old, &log, Some(1)).detach();
    until(&lab, 5).await;

    let preferred = job(&lab.node("new"), MINUTELY).priority(5).preempt_delay(secs(1));
    log.start(preferred, Duration::ZERO).detach();
    until(&lab, 300).await;
    assert_eq!(lab.store.inner.with_store(|store, _| store.recorded(&name("job"))).unwrap().1.get(), 1);

    lab.run("the close", old.close()).await;
    lab.run_until("the conversion", || is_converted(&lab)).await;
    old::node(&lab, &lab.node("returned"), &log, Some(9)).detach();
    until(&lab, 610).await;
    assert_eq!(lab.holder("job").as_deref(), Some("new"));
    assert_eq!(seconds(&log), Vec::from_iter((1..=10).map(|minute| minute * 60)));
}

#[tokio::test(start_paused = true)]
async fn many_old_jobs_share_the_reads_of_their_wait() {
    const JOBS: u64 = 200;
    let lab = Lab::new();
    let old = lab.node("old");
    let mut held = Vec::new();
    for job in (0..JOBS).map(|number| name(&format!("job.{number}"))) {
        held.push(lab.run("the lease", old.lock(job.as_str()).unwrap().acquire()).await.unwrap());
        let plan = r#"{"plan":{"pattern":"every 86400s","since_ms":1767225600000,"token":1}}"#;
        let history = simba::backend::RecordKind::new("history");
        old.inspect().update_record(history, &job, None, |_| Some(plan.into())).await.unwrap();
    }

    let wire = lab.by_another_wire();
    let new = wire.node("new");
    for number in 0..JOBS {
        let daily = new.schedule(&format!("job.{number}"), "every 86400s".parse().unwrap()).unwrap();
        Log::default().start(daily, Duration::ZERO).detach();
    }
    lab.run_for(secs(60)).await;
    let calls = wire.store.calls.load(Ordering::SeqCst);
    assert!(calls < JOBS, "{calls} calls in the first minute");

    lab.run("the close", old.close()).await;
    lab.run_for(lease() + READS).await;
    assert!((0..JOBS).all(|number| old::read(&lab, "job", &format!("job.{number}")).is_some()));
}

#[tokio::test(start_paused = true)]
async fn a_new_node_alerts_for_an_unconverted_job_only_while_nobody_leads_it() {
    let lab = Lab::new();
    let former = lab.node("old");
    old::node(&lab, &former, &Log::default(), None).detach();
    until(&lab, 10).await;

    let pager = alerts::Pager::default();
    let drained = pager.of(lab.node("new"));
    lab.run("the drain", simba::control::drain_client(&drained, secs(3_600))).await;
    drop(start(&drained, &Log::default()));
    until(&lab, 400).await;
    assert_eq!(pager.subjects(), [""; 0]);

    lab.run("the close", former.close()).await;
    until(&lab, 1_200).await;
    assert_eq!((pager.subjects(), is_converted(&lab)), (vec!["job is overdue".to_owned()], false));
}
