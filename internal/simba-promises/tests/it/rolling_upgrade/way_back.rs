//! The last release returns after a complete rollout.

use super::*;

const JOBS: [&str; 2] = ["payroll", "added"];

/// Old nodes have run `payroll`, and a new one has run it and `added`. Returns the file with both jobs.
fn roll_out(fleet: &Fleet) -> String {
    let alerts = fleet.old.path("alerts");
    let hook =
        format!("on_alert = 'echo $VERSION $SIMBA_ALERT $SIMBA_JOB $SIMBA_ERROR >> {}'", alerts.display());
    let [payroll, added] =
        JOBS.map(|job| fleet.frequent_job(job, &format!("missed = \"last=1000\"\n{hook}"), "true"));

    let old = fleet.start("a", OLD, &payroll);
    fleet.await_runs(OLD, &["payroll"]);
    fleet.stop(old);

    let jobs = payroll + &added;
    let new = fleet.start("a", NEW, &jobs);
    fleet.await_runs(NEW, &JOBS);
    fleet.stop(new);
    jobs
}

pub(super) fn return_an_old_node(url: &str) {
    let fleet = Fleet::new(url);
    let jobs = roll_out(&fleet);
    let count = || fleet.text_of("runs").lines().count();
    let before = count();

    let old = fleet.start("b", OLD, &jobs);
    let says_why = |job: &str, line: &str| {
        line.contains(job) && line.contains("a later release of Simba has taken this job")
    };
    for job in JOBS {
        let is_alert = |line: &str| line.starts_with("old failing") && says_why(job, line);
        until("the old node alerts", || fleet.text_of("alerts").lines().any(is_alert));
    }
    assert!(fleet.text_of("log").lines().any(|line| says_why("payroll", line)));

    let mark = format!("mark-done payroll {} --reason paid", at(LONG_AGO));
    for command in
        ["jobs --check", "jobs payroll --check", "pause payroll", "resume payroll", &mark, "trigger payroll"]
    {
        let printed = fleet.old.run(&format!("simba {command}"));
        assert_ne!(printed.code, Some(0), "{command}: {printed:?}");
    }
    thread::sleep(Duration::from_millis(2 * PERIOD));
    assert_eq!(count(), before);

    let new = fleet.start("a", NEW, &jobs);
    fleet.stop(old);
    fleet.await_runs(NEW, &JOBS);
    fleet.stop(new);
    for job in JOBS {
        fleet.assert_once_or_owed(NEW, job);
    }
}

pub(super) fn roll_back_and_upgrade_again(url: &str) {
    let fleet = Fleet::new(url);
    let jobs = roll_out(&fleet);

    // The steps of UPGRADING.md.
    fleet.old.succeed("simba retire payroll && simba retire added && simba retire upgrade-simba");
    let old = fleet.start("a", OLD, &jobs);
    fleet.old.succeed("await simba resume payroll && await simba resume added");
    fleet.await_runs(OLD, &JOBS);
    fleet.old.succeed("simba jobs --check");

    let new = fleet.start("b", NEW, &jobs);
    thread::sleep(Duration::from_secs(LEASE + 2));
    fleet.await_runs(OLD, &JOBS);
    assert_eq!(fleet.new.run("simba pause payroll").code, Some(75));

    fleet.stop(old);
    fleet.await_runs(NEW, &JOBS);
    fleet.stop(new);

    assert_ne!(fleet.old.run("simba jobs --check").code, Some(0));
    assert_eq!(fleet.text_of("alerts"), "");
    for job in JOBS {
        fleet.assert_once_or_owed(NEW, job);
    }
}
