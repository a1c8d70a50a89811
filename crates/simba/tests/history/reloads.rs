//! Replacing a job, and switching it off.

use super::{outcomes::Reports, *};

fn replace(schedule: Schedule, election: &Election) -> Reports {
    let reports = Reports::default();
    reports.of(schedule).replace(election, (), |_, ()| tokio::time::sleep(secs(5))).unwrap();
    reports
}

async fn differing(simba: &Simba) -> Vec<String> {
    let others = record(simba, "job").await.other_definitions;
    let mut nodes: Vec<_> = others.iter().map(|held| held.owner.node.to_string()).collect();
    nodes.sort();
    nodes
}

#[tokio::test(start_paused = true)]
async fn a_replaced_job_keeps_its_lease_and_names_the_nodes_that_differ() {
    let lab = Lab::new();
    let [a, b, c] = ["a", "b", "c"].map(|label| lab.node(label));
    let old = Log::default();
    let start = |node| old.start(job(node, "every 50s").definition("old").progress_timeout(secs(3)), secs(2));
    let first = start(&a);
    let term = led(&first).await;
    let [second, third] = [&b, &c].map(start);
    lab.run_for(secs(51)).await;
    assert!(differing(&a).await.is_empty());

    let new = replace(job(&a, "every 50s").definition("new"), &first);
    lab.run_for(secs(60)).await;
    assert!(term.is_valid(), "the progress timeout has gone too");
    assert_eq!(outcomes(&a).await, [(50, "succeeded"), (100, "succeeded")]);
    assert_eq!(new.seen(), [(100, "succeeded", 1)]);
    assert_eq!(differing(&a).await, ["b", "c"]);

    replace(job(&b, "every 50s").definition("new"), &second);
    lab.run("the stop", third.stop()).await;
    lab.run_for(secs(1)).await;
    assert!(differing(&a).await.is_empty());
    assert_eq!(Arc::strong_count(&old.0), 1, "the old state is dropped");
    assert!(job(&c, "every 50s").replace(&third, (), |_, ()| async {}).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_replacement_does_not_restart_the_same_delay() {
    let lab = Lab::new();
    let a = lab.node("a");
    let schedule = || job(&a, "60s after each run");
    let election = Log::default().start(schedule(), secs(5));

    // The third replacement comes during a run.
    for _ in 0..7 {
        lab.run_for(secs(21)).await;
        replace(schedule(), &election);
    }
    assert_eq!(outcomes(&a).await, [(60, "succeeded"), (125, "succeeded")]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_gets_the_work_of_the_newest_definition() {
    let lab = Lab::new();
    let a = lab.node("a");
    let schedule = || job(&a, "every 120s").retries(5).retry_delay(secs(10)).lock("db").unwrap();
    let log = Log::default();
    let election = log.start(schedule(), Duration::ZERO);

    lab.run_for(secs(135)).await;
    let reports = replace(schedule(), &election);
    lab.run_for(secs(50)).await;

    assert_eq!(log.seen(), [Some(120); 2]);
    assert_eq!(outcomes(&a).await, [(120, "failed"), (120, "failed"), (120, "succeeded")]);
    assert_eq!(reports.seen(), [(120, "succeeded", 3)]);
}

#[tokio::test(start_paused = true)]
async fn a_retry_does_not_hang_within_a_longer_time_limit() {
    let lab = Lab::new();
    let a = lab.node("a");
    let schedule = |limit| job(&a, "every 600s at 10s").retries(1).record_timeout(secs(limit));
    let work = async |tick: Tick| {
        (tick.retry() > 0).ok_or("timed out")?;
        tokio::time::sleep(secs(300)).await;
        Ok::<_, &str>(())
    };
    let election = schedule(2).run_fn(work).unwrap();

    lab.run_for(secs(15)).await;
    schedule(400).replace(&election, (), move |tick, ()| work(tick)).unwrap();
    lab.run_for(secs(200)).await;
    assert_eq!(record(&a, "job").await.status(at(215)).state, simba::schedule::State::Running);
}

#[tokio::test(start_paused = true)]
async fn a_replacement_takes_over_the_run_that_waits() {
    let lab = Lab::new();
    let a = lab.node("a");
    let _held = lab.run("the lock", a.lock("db").unwrap().acquire()).await.unwrap();
    let schedule = || job(&a, "every 100s").missed(Missed::Skip);
    let election = Log::default().start(schedule().lock("db").unwrap(), secs(1));
    lab.run_for(secs(180)).await;

    let new = replace(schedule(), &election);
    lab.run_for(secs(10)).await;
    assert_eq!(new.seen(), [(100, "succeeded", 1)]);
}

#[tokio::test(start_paused = true)]
async fn a_job_that_loses_its_retries_or_is_switched_off_is_not_retried() {
    for is_replaced in [true, false] {
        let lab = Lab::new();
        let a = lab.node("a");
        let reports = Reports::default();
        let election = Log::default().start(reports.of(job(&a, "every 120s").retries(5)), Duration::ZERO);
        lab.run_for(secs(125)).await;

        if is_replaced {
            reports.of(job(&a, "every 120s")).replace(&election, (), async |_, ()| ()).unwrap();
        } else {
            a.local_schedule(election.name()).switch_off();
        }
        lab.run_for(secs(100)).await;
        assert_eq!(reports.seen(), [(120, "failed", 1)]);
    }
}

/// Runs a process on each node from one second to another. Some switch the job off as they stop.
async fn runs_of(processes: &[(&str, u64, u64, bool)]) -> Vec<u64> {
    let lab = Lab::new();
    let log = Log::default();
    let nodes: Vec<_> = processes.iter().map(|(label, ..)| lab.node(label)).collect();

    for second in 0..199 {
        for (&(_, from, until, switches_off), node) in processes.iter().zip(&nodes) {
            if second == from {
                drop(log.start(job(node, "every 100s"), Duration::ZERO));
            } else if second == until {
                if switches_off {
                    node.local_schedule(&name("job")).switch_off();
                }
                soon("the close", node.close()).await;
            }
        }
        lab.run_for(secs(1)).await;
    }
    log.seen().into_iter().flatten().collect()
}

#[tokio::test(start_paused = true)]
async fn only_a_time_that_was_switched_off_is_not_caught_up() {
    let off = ("a", 0, 20, true);
    let back = ("a", 150, 170, false);
    for (what, processes, ran) in [
        ("only stopped", vec![("a", 0, 20, false), back], vec![100]),
        ("off", vec![off, back], vec![]),
        ("a later leader", vec![off, back, ("b", 160, 190, false)], vec![]),
        ("off on both", vec![off, ("b", 5, 40, true), back], vec![]),
        ("back before its time", vec![off, ("a", 30, 40, false), back], vec![100]),
        ("back as a standby", vec![off, ("b", 5, 60, true), ("a", 30, 50, false), back], vec![100]),
        ("another node has it", vec![off, ("b", 150, 170, false)], vec![100]),
        ("the last leader had it", vec![off, ("b", 5, 40, false), back], vec![100]),
    ] {
        assert_eq!(runs_of(&processes).await, ran, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_notices_that_the_leader_has_adopted_its_expression() {
    let lab = Lab::new();
    let [a, b] = ["a", "b"].map(|label| lab.node(label));
    let leader = job(&a, "every 200s").run_fn(async |_| ()).unwrap();
    led(&leader).await;

    let _standby = job(&b, "every 300s").run_fn(async |_| ()).unwrap();
    lab.run_for(secs(20)).await;
    assert!(lab.is_held("job.p:every_300s"));

    job(&a, "every 300s").replace(&leader, (), async |_, ()| ()).unwrap();
    lab.run_for(secs(20)).await;
    assert!(!lab.is_held("job.p:every_300s"), "the leader has this pattern now");
}
