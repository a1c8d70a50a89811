//! Old nodes and commands return to a job that has a record.

use super::*;

/// A new node has converted the job, has run it until the second 250, and has stopped.
async fn upgraded(lab: &Lab) -> Log {
    let log = left_by_an_old_node(lab, 130).await;
    let new = lab.node("new");
    start(&new, &log).detach();
    until(lab, 250).await;
    lab.run("the close", new.close()).await;
    log
}

#[tokio::test(start_paused = true)]
async fn a_second_upgrade_waits_again_and_repeats_nothing() {
    let lab = Lab::new();
    let log = upgraded(&lab).await;
    until(&lab, 310).await;

    old::retire(&lab);
    let returned = lab.node("old");
    old::node(&lab, &returned, &log, None).detach();
    old::resume(&lab);
    until(&lab, 430).await;

    let canary = lab.node("canary");
    log.start(job(&canary, MINUTELY).missed(simba::schedule::up_to(9)), Duration::ZERO).detach();
    until(&lab, 490).await;
    assert_eq!(outcomes(&canary).await.last(), Some(&(480, "succeeded")), "the view follows the old leader");
    assert!(canary.inspect().pause_schedule("job", PauseOptions::default()).await.is_err());

    lab.run("the close", returned.close()).await;
    lab.run_for(lease() - secs(1)).await;
    assert_eq!(lab.holder("job"), None);

    until(&lab, 610).await;
    assert_eq!(seconds(&log), [60, 120, 180, 240, 360, 420, 480, 540, 600]);
    let list = record(&canary, "job").await.owed_list(now(&lab));
    let owed = Vec::from_iter(list.times.iter().map(|time| (second_of(time.scheduled), time.is_uncertain)));
    assert_eq!(owed, [(120, true), (300, true)], "an operator may have run them under the old version");
    assert!(!old::finds_job(&lab) && old::is_paused(&lab));
}

#[tokio::test(start_paused = true)]
async fn a_run_that_was_marked_during_a_rollback_is_not_owed_again() {
    let lab = Lab::new();
    let log = upgraded(&lab).await;
    old::retire(&lab);
    old::resume(&lab);
    left_by_an_old_node(&lab, 310).await;
    assert!(old::mark(&lab, 120));

    let new = lab.node("new");
    start(&new, &log).detach();
    until(&lab, 370).await;
    assert!(is_converted(&lab));
    assert_eq!(owed(&lab, &new).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_takeover_restores_the_seals_that_an_old_retire_has_removed() {
    let lab = Lab::new();
    let log = upgraded(&lab).await;
    old::retire(&lab);

    let new = lab.node("new");
    start(&new, &log).detach();
    lab.run_for(secs(1)).await;
    assert!(!old::mark(&lab, 120));
    assert_eq!(owed(&lab, &new).await, [(120, "failed")]);
}

#[tokio::test(start_paused = true)]
async fn a_time_that_an_old_node_has_run_under_a_lifted_seal_does_not_run_again() {
    let lab = Lab::new();
    let log = upgraded(&lab).await;
    old::resume(&lab);
    let returned = lab.node("old");
    old::node(&lab, &returned, &log, None).detach();
    until(&lab, 370).await;
    lab.run("the close", returned.close()).await;

    let new = lab.node("new");
    log.start(job(&new, MINUTELY), Duration::ZERO).detach();
    until(&lab, 430).await;
    assert_eq!(seconds(&log), [60, 120, 180, 240, 300, 360, 420]);
    assert_eq!(owed(&lab, &new).await, [(120, "failed"), (300, "uncertain"), (360, "uncertain")]);
    assert!(old::is_paused(&lab));
}
