//! Repairing owed times from the command line.

use std::fs;

use rustix::process::Signal;

use crate::{
    page::{address, request},
    sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, OFTEN, Ran, Running, until},
};

/// Its first two times fail until the file `fixed` exists. `tried` has all their attempts, which last
/// while the file `slow` exists.
const PAY: &str = r#"
    touch times
    [ $(wc -l <times) -ge 2 ] || echo $SIMBA_SCHEDULED_AT >>times
    grep -q $SIMBA_SCHEDULED_AT times || exit 0
    echo $SIMBA_SCHEDULED_AT >>tried
    while [ -e slow ]; do sleep 0.1; done
    [ -e fixed ] || exit 3
"#;

/// Starts a job, and pauses it once it owes two failed times and nothing else.
fn owing_job(sandbox: &CliSandbox) -> (Running, [String; 2]) {
    let flags = ["--every=1s", "--missed=last=100", "--node=web-1", "-c", PAY];
    let job = sandbox.spawn(&[&["every", "job", LONG_LEASE, OFTEN][..], &flags].concat());
    until("two failures", || sandbox.run(&["jobs"]).out.contains("owes 2 runs").then_some(()));

    says(&sandbox.run(&["pause", "job", "--for=10m"]), 0, "the pause skips");
    fs::write(sandbox.path("tried"), "").unwrap();
    (job, Vec::from_iter(sandbox.read("times").lines().map(String::from)).try_into().unwrap())
}

#[track_caller]
fn says(ran: &Ran, code: i32, part: &str) {
    assert!(ran.code == Some(code) && ran.err.contains(part), "{ran:?}");
}

#[test]
fn a_repair_reports_its_failure_and_never_repeats_a_success() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    let repair = |time: &str| sandbox.run(&["repair", "job", "--at", time, "--json"]);

    says(&repair(&first), 3, "failed with code 3");
    fs::write(sandbox.path("fixed"), "").unwrap();
    says(&repair("2020-01-01 01:00:00.5 +01:00"), 1, &format!("the nearest owed run is {first}"));
    says(&repair(&first.replace('T', " ").replace('Z', " UTC")), 0, "started");

    let again = repair(&first);
    says(&again, 0, "has already run on web-1");
    assert_eq!(again.json()["reason"], "succeeded");
    let by_trigger = sandbox.run(&["trigger", "job", "--at", &first, "--owed", "--wait", "--json"]);
    assert_eq!((by_trigger.code, by_trigger.json()), (again.code, again.json()));
    says(&sandbox.run(&["mark-done", "job", "--at", &first, "--reason=paid"]), 0, "has already run on web-1");
    assert_eq!(sandbox.read("tried"), format!("{first}\n").repeat(2));

    let plain = |time| sandbox.run(&["trigger", "job", "--at", time, "--wait"]);
    says(&plain(&first), 0, &format!("(succeeded); the nearest owed run is {second}"));
    says(&plain("2020-01-01T00:00:00.5Z"), 0, "not a scheduled time");
    assert_eq!(sandbox.read("tried"), format!("{first}\n").repeat(3));
    job.end();
}

#[test]
fn a_bulk_repair_asks_first_and_runs_the_oldest_until_one_fails() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    until("a paused time", || sandbox.run(&["jobs", "--owed"]).out.contains("paused").then_some(()));
    assert_eq!(sandbox.run(&["jobs", "--owed", "--json"]).json()["jobs"][0]["owed"][1]["scheduled"], *second);

    let unconfirmed = sandbox.run(&["repair", "job"]);
    says(&unconfirmed, 64, "--yes");
    assert_eq!(unconfirmed.out.matches("had started").count(), 2, "{unconfirmed:?}");

    let repair_all = || sandbox.run(&["repair", "job", "--yes"]);
    says(&repair_all(), 3, &format!("stopped at {first}, and did not try {second};"));
    fs::write(sandbox.path("fixed"), "").unwrap();
    says(&repair_all(), 0, "leaving out");
    says(&repair_all(), 0, "no failed or missed run");

    assert_eq!(sandbox.read("tried"), format!("{first}\n{first}\n{second}\n"));
    job.end();
}

#[test]
fn a_repair_by_prefix_runs_each_failed_run_once() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    fs::write(sandbox.path("fixed"), "").unwrap();
    let repair_all = || sandbox.run(&["repair", "--prefix=jo", "--yes", "--parallel=2", "--timeout=60s"]);

    says(&repair_all(), 0, "stays paused");
    sandbox.run(&["resume", "job"]);
    says(&repair_all(), 0, "succeeded");
    says(&repair_all(), 0, "no failed or missed run");

    assert_eq!(sandbox.read("tried"), format!("{first}\n{second}\n"));
    job.end();
}

#[test]
fn the_advice_for_a_cleared_run_is_accepted_and_a_bulk_repair_says_that_it_left_it_out() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    fs::write(sandbox.path("fixed"), "").unwrap();
    assert_eq!(sandbox.run(&["trigger", "job", "--wait"]).code, Some(0));
    until("the cleared runs", || sandbox.run(&["jobs", "--owed"]).out.contains("cleared by").then_some(()));
    sandbox.run(&["resume", "job"]);

    for target in ["job", "--prefix=jo"] {
        let bulk = sandbox.run(&["repair", target, "--yes"]);
        says(&bulk, 0, "runs that a manual run has cleared");
        says(&bulk, 0, "no other failed or missed run");
    }
    let server = sandbox.spawn(&["serve", "--listen=0"]);
    let page = request(&address(&server), "GET /?job=job", "Host: localhost\r\n");
    assert!(page.contains(&format!("simba repair job --at {first} --even-if-cleared")), "{page}");
    server.end();
    assert_eq!(sandbox.read("tried"), "");

    let views = [
        (&["history", "job", "--owed"][..], "if not: ", &first),
        (&["jobs", "--owed"], "if it is done: ", &second),
    ];
    for (view, choice, time) in views {
        let advice = sandbox.run(view).err;
        let (_, rest) = advice.split_once("check the work of a cleared run first").expect(&advice);
        let command = rest.split_once(choice).unwrap().1.split([';', '\n']).next().unwrap();
        let command = command.replace("JOB", "job").replace("TIME", time);
        assert_eq!(sandbox.run(&Vec::from_iter(command.split(' ').skip(1))).code, Some(0), "{command}");
    }
    assert_eq!(sandbox.read("tried"), format!("{first}\n"));
    job.end();
}

#[test]
fn only_the_repair_of_one_run_accepts_a_cleared_run() {
    let sandbox = CliSandbox::new();
    for (line, why) in [
        ("repair job --even-if-cleared", "--at"),
        ("repair --prefix=jo --even-if-cleared", "cannot be used"),
        ("repair --prefix=jo --at=2020-01-01T00:00Z", "cannot be used"),
        ("repair job --parallel=2", "cannot be used"),
    ] {
        says(&sandbox.run(&Vec::from_iter(line.split(' '))), 64, why);
    }
}

#[test]
fn the_help_shows_one_way_to_repair_and_one_name_of_the_startup_jitter() {
    let sandbox = CliSandbox::new();
    let short = sandbox.run(&["trigger", "-h"]).out;
    assert!(short.contains("--at") && !short.contains("--owed") && !short.contains("--prefix"), "{short}");
    assert!(sandbox.run(&["trigger", "--help"]).out.contains("--unless-cleared"));

    for command in ["run", "lead", "every", "cron", "join"] {
        let help = sandbox.run(&[command, "--help"]).out;
        assert!(help.contains("--startup-jitter") && !help.contains("--jitter"), "{help}");
        says(&sandbox.run(&[command, "--jitter=1s"]), 64, "unexpected argument '--jitter'");
    }
}

#[test]
fn an_interrupted_bulk_repair_names_the_untried_time_and_a_mark_names_its_failed_run() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    fs::write(sandbox.path("slow"), "").unwrap();

    let repair = sandbox.spawn(&["trigger", "job", "--owed", "--yes"]);
    repair.until_it_says("started for");
    let stopped = repair.end();
    assert!(stopped.err.contains(&format!("stopped at {first}, and did not try {second};")), "{stopped:?}");
    fs::remove_file(sandbox.path("slow")).unwrap();

    let marked = sandbox.run(&["mark-done", "job", "--at", &second, "--reason=paid"]);
    says(&marked, 0, "the mark makes up for the failed run that web-1 started at");
    job.end();
}

/// Follows "A store that loses writes" in `docs/edge-cases/jobs.md`.
#[test]
fn a_lost_result_of_a_repair_does_not_block_the_next() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    let repair = || sandbox.spawn(&["repair", "job", "--at", &first]);
    let shows_repair = |outcome: &str| {
        let entry = format!("{outcome} (repair");
        until(&entry, || sandbox.run(&["history", "job"]).out.contains(&entry).then_some(()));
    };

    // After a third failure in a row, the leader would step down by itself.
    fs::write(sandbox.path("fixed"), "").unwrap();
    says(&sandbox.run(&["repair", "job", "--at", &second]), 0, "succeeded");

    fs::rename(sandbox.path("fixed"), sandbox.path("slow")).unwrap();
    let failing = repair();
    shows_repair("running");
    let file = sandbox.open_database();
    file.execute_batch("create table backup as select * from simba_record where kind = 'job'").unwrap();

    fs::remove_file(sandbox.path("slow")).unwrap();
    says(&failing.wait(), 3, "failed with code 3");
    shows_repair("failed, code 3");
    file.execute_batch("replace into simba_record select * from backup").unwrap();

    fs::write(sandbox.path("fixed"), "").unwrap();
    says(&repair().wait(), 1, "check what it has done before you try again");
    assert_eq!(sandbox.read("tried"), format!("{second}\n{first}\n"));

    says(&repair().wait(), 0, "succeeded");
    assert_eq!(sandbox.read("tried"), format!("{second}\n{first}\n{first}\n"));
    job.end();
}

#[test]
fn a_bulk_repair_stops_at_a_new_pause_or_a_new_reason() {
    for is_resumed in [true, false] {
        let sandbox = CliSandbox::new();
        let (job, [first, second]) = owing_job(&sandbox);
        fs::write(sandbox.path("fixed"), "").unwrap();
        fs::write(sandbox.path("slow"), "").unwrap();
        if is_resumed {
            sandbox.run(&["resume", "job"]);
        }

        let repair = sandbox.spawn(&["trigger", "job", "--owed", "--yes"]);
        repair.until_it_says("started for");
        sandbox.run(&["pause", "job", "--for=5m", "--reason=wrong amounts"]);
        fs::remove_file(sandbox.path("slow")).unwrap();
        says(&repair.wait(), 1, "wrong amounts), so its other runs stay owed");
        assert_eq!(sandbox.read("tried"), format!("{first}\n"));

        says(&sandbox.run(&["trigger", "job", "--owed", "--yes"]), 0, "a pause does not stop a manual run");
        assert_eq!(sandbox.read("tried"), format!("{first}\n{second}\n"));
        job.end();
    }
}

#[test]
fn the_log_has_each_success_but_no_failure_and_no_stopped_command() {
    let sandbox = CliSandbox::new();
    let script = r#"
        echo $SIMBA_SCHEDULED_AT >>times
        case $(wc -l <times) in *1) exit 3 ;; *2) exit 0 ;; esac
        trap 'exit 0' TERM; touch third
        while :; do sleep 0.1; done
    "#;
    let job = sandbox.spawn(&["every", "job", "--every=1s", LONG_LEASE, NO_GRACE, "-c", script]);
    sandbox.until_there("third");
    let log = job.end().err;

    let times = sandbox.read("times");
    let second = times.lines().nth(1).unwrap();
    assert!(log.contains(&format!("the run of \"job\" scheduled for {second} succeeded in ")), "{log}");
    assert_eq!(log.matches("succeeded").count(), 1, "{log}");
    assert_eq!(sandbox.run(&["run", "other", "--", "true"]).err, "");
}

#[test]
fn the_web_ui_logs_who_has_repaired_or_triggered_a_run() {
    let sandbox = CliSandbox::new();
    let (job, [first, _]) = owing_job(&sandbox);
    fs::write(sandbox.path("fixed"), "").unwrap();
    let mut serve = sandbox.simba(&["serve", "--listen=0", "--allow-actions"]);
    let server = Running::of(serve.env("SIMBA_LISTEN__PASSWORD", "open sesame"));

    for (action, body, line) in [
        (
            "repair",
            format!(r#"{{"at": "{first}"}}"#),
            format!(r#"repair of "job" for {first} by "ada": triggered"#),
        ),
        ("run", "{}".to_owned(), r#"run of "job" by "ada": triggered"#.to_owned()),
    ] {
        // The login is `ada:open sesame`. The line break that ends the request belongs to the body.
        let rest = format!(
            "Host: localhost\r\nAuthorization: Basic YWRhOm9wZW4gc2VzYW1l\r\nContent-Type: application/json\r\n\
             Content-Length: {}\r\n\r\n{body}",
            body.len() + 2
        );
        let reply = request(&address(&server), &format!("POST /api/v1/jobs/job/{action}"), &rest);
        assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
        server.until_it_says(&line);
    }
    server.end();
    job.end();
}

#[test]
fn a_bulk_repair_outlives_its_killed_command() {
    let sandbox = CliSandbox::new();
    let (job, [first, second]) = owing_job(&sandbox);
    for file in ["fixed", "slow"] {
        fs::write(sandbox.path(file), "").unwrap();
    }

    let repair = sandbox.spawn(&["repair", "job", "--yes"]);
    repair.until_it_says("started for");
    repair.signal(Signal::KILL);
    repair.wait();
    fs::remove_file(sandbox.path("slow")).unwrap();

    until("both repairs", || (sandbox.read("tried") == format!("{first}\n{second}\n")).then_some(()));
    job.end();
}
