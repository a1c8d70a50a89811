//! Old and new nodes run side by side.
//!
//! A busy machine makes runs late, and then most policies may skip them. So a job either owes what it has
//! skipped, or has only one time. That time is the same for all such jobs, and comes soon after the start.

use super::*;

/// These catch up on all their times: a name, the options, and what the command does at its end.
const FREQUENT: [(&str, &str, &str); 4] = [
    ("plain", "", "true"),
    ("restarted", "at_least_once = true", "sleep 1"),
    ("spread", r#"spread = "1s""#, "true"),
    // Three failures in a row would make the leader step down.
    (
        "retried",
        "retries = 1\nretry_delay = \"200ms\"",
        "[ $SIMBA_RETRY = 1 -o $((${SIMBA_RUN_ID#*@} / 3000 % 2)) = 0 ]",
    ),
];

/// A run waits for its lock under each of these policies.
const POLICIES: [&str; 3] = ["skip", "once", "younger=1s"];

const ALL_FREQUENT: [&str; 6] = ["plain", "restarted", "spread", "retried", "skipping", "default"];

fn frequent_jobs(fleet: &Fleet) -> String {
    let mut jobs = String::new();
    for (name, options, end) in FREQUENT {
        jobs += &fleet.frequent_job(name, &format!("missed = \"last=1000\"\n{options}"), end);
    }
    jobs += &fleet.frequent_job("skipping", r#"missed = "skip""#, "true");
    jobs + &fleet.frequent_job("default", "", "true")
}

fn single_jobs(fleet: &Fleet) -> String {
    let mut jobs = String::new();
    for (number, policy) in POLICIES.iter().enumerate() {
        let options = format!("missed = \"{policy}\"\nlock = \"gate\"");
        jobs += &fleet.single_job(&format!("waits-{number}"), &options, "true");
    }

    jobs += &fleet.single_job("marked", r#"lock = "gate""#, "true");
    jobs += &fleet.single_job("failed", "at_least_once = true", r#"[ "$SIMBA_BY_HAND" = 1 ]"#);
    jobs + &fleet.single_job("paused", "", "true")
}

pub(super) fn replace_three_nodes(url: &str) {
    let fleet = Fleet::new(url);
    let jobs = frequent_jobs(&fleet) + &single_jobs(&fleet);
    let gate = fleet.close_gate("gate");

    // No host leads this job at its time. The upgrade also changes its policy to one that would catch up.
    let edited = |missed| fleet.single_job("edited", &format!("missed = \"{missed}\""), "true");
    let alone = fleet.start("d", OLD, &edited("skip"));
    fleet.old.succeed("await simba history edited");
    fleet.stop(alone);

    let hosts = ["a", "b", "c"].map(|node| fleet.start(node, OLD, &jobs));
    fleet.old.succeed("await simba pause paused --reason audit");
    fleet.await_time();

    let waits = |job: &&Value| job["state"] == "waiting";
    until("the runs wait", || fleet.jobs().iter().filter(waits).count() == POLICIES.len() + 1);
    fleet.await_run("failed");

    let alone = fleet.start("d", OLD, &edited("skip"));
    fleet.old.succeed(&format!("simba trigger edited {} --wait --timeout 50s", at(fleet.time)));
    fleet.stop(alone);

    let mut upgraded = Vec::new();
    for host in hosts {
        fleet.await_runs(OLD, &ALL_FREQUENT);
        assert!(!fleet.has_run(NEW), "an old node still wants the jobs");
        assert_eq!(fleet.new.run("simba pause plain").code, Some(75));
        if upgraded.len() == 2 {
            fleet.old.succeed(&format!("simba mark-done marked {} --reason paid", at(fleet.time)));
        }

        let node = host.node;
        fleet.stop(host);
        upgraded.push(fleet.start(node, NEW, &jobs));
    }
    upgraded.push(fleet.start("d", NEW, &edited("once")));
    fleet.await_runs(NEW, &ALL_FREQUENT);

    fleet.open_gate("gate", gate);
    fleet.new.succeed("await simba resume paused");
    for job in ["failed", "paused"] {
        fleet.new.succeed(&format!("simba repair {job} {} --timeout 50s", at(fleet.time)));
    }
    for job in ["waits-0", "waits-1", "waits-2"] {
        fleet.await_run(job);
    }
    fleet.new.succeed("simba wait edited --held");
    fleet.flush("marked");
    fleet.flush("edited");
    upgraded.into_iter().for_each(|host| fleet.stop(host));

    for job in ALL_FREQUENT {
        fleet.assert_once_or_owed(NEW, job);
    }
    for (job, ..) in FREQUENT {
        let times = Vec::from_iter(fleet.runs()[job].iter().filter(|run| !run.is_retry).map(|run| run.time));
        assert!(times.is_sorted_by(|one, next| one + PERIOD == *next), "{job} has not caught up: {times:?}");
    }
    for job in ["waits-0", "waits-1", "waits-2"] {
        fleet.assert_runs(job, &[(NEW, false)]);
    }
    fleet.assert_runs("failed", &[(OLD, false), (NEW, true)]);
    fleet.assert_runs("paused", &[(NEW, true)]);
    fleet.assert_runs("marked", &[]);
    fleet.assert_runs("edited", &[(OLD, true)]);
}

pub(super) fn remove_a_canary(url: &str) {
    let fleet = Fleet::new(url);
    let names = ["first", "second"];
    let alerts = format!("on_alert = 'echo $SIMBA_ALERT >> {}'", fleet.old.path("alerts").display());
    let jobs = |priority: u32| {
        // Buckets have no priorities.
        let placement = format!("priority = {priority}\npreempt_delay = \"1s\"");
        let options = format!(
            "missed = \"last=1000\"\n{alerts}\n{}",
            if url.starts_with("s3:") { "" } else { &placement }
        );
        names.map(|name| fleet.frequent_job(name, &options, "true")).concat()
    };

    let first = fleet.start("a", OLD, &jobs(1));
    fleet.await_runs(OLD, &names);
    let second = fleet.start("b", OLD, &jobs(1));
    let canary = fleet.start("c", NEW, &jobs(9));

    thread::sleep(Duration::from_secs(LEASE + 2));
    fleet.stop(first);
    thread::sleep(Duration::from_secs(LEASE + 2));
    assert_eq!(fleet.jobs().len(), names.len());
    fleet.stop(canary);

    fleet.await_runs(OLD, &names);
    fleet.old.succeed("simba jobs --check && simba pause first && simba resume first");
    fleet.stop(second);

    assert!(!fleet.has_run(NEW));
    assert_eq!(fleet.text_of("alerts"), "");
    for job in names {
        fleet.assert_once_or_owed(OLD, job);
    }
}
