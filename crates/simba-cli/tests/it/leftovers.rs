//! What ends the wait for the background processes of a command that has succeeded, and what they survive.

use std::fs;

use rustix::process::Signal;

use crate::{
    children::UPLOAD,
    cron::write,
    sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, send, side_by_side, until},
};

fn assert_upload_finishes(sandbox: &CliSandbox) {
    fs::write(sandbox.path("go"), "").unwrap();
    sandbox.until_there("uploaded");
}

/// Starts a job as `simba every` or `simba cron`. Its command leaves an upload behind, and may be repeated.
fn job(sandbox: &CliSandbox, verb: &str, max_run: &str, grace: &str) -> Running {
    let work = format!("echo run >> runs; {UPLOAD}");
    let keys = format!(
        "every = '1s'\nat_least_once = true\nretries = 1\nretry_delay = '1ms'\nmax_run = '{max_run}'"
    );
    write(sandbox, &format!("[jobs.job]\n{keys}\ncommand = '{work}'"));

    let flags = format!("job --every=1s --at-least-once --retries=1 --retry-delay=1ms --max-run={max_run}");
    let rest =
        if verb == "cron" { vec!["jobs.toml"] } else { flags.split(' ').chain(["-c", &work]).collect() };
    sandbox.spawn(&[&[verb, LONG_LEASE, OFTEN, grace][..], &rest].concat())
}

/// The attempts, oldest first.
fn attempts(sandbox: &CliSandbox) -> Vec<serde_json::Value> {
    let history = sandbox.run(&["history", "job", "--json"]).json();
    let mut runs = history["runs"].as_array().unwrap().clone();
    runs.retain(|run| run["outcome"] != "missed");
    runs.sort_by_key(|run| run["started_ms"].as_u64());
    runs
}

#[test]
fn at_its_time_limit_a_run_keeps_its_exit_code_and_names_what_it_leaves() {
    let sandbox = CliSandbox::new();
    let ran = sandbox.run(&["run", "job", LONG_LEASE, "--max-run=5s", "--progress-timeout=3s", "-c", UPLOAD]);

    assert_eq!(ran.code, Some(0), "{ran:?}");
    let name = if cfg!(simba_portable) { "process group" } else { "sh (process" };
    assert!(ran.err.contains("stopped waiting, and left") && ran.err.contains(name), "{ran:?}");
    assert_upload_finishes(&sandbox);
}

#[test]
fn at_its_time_limit_a_job_succeeds_and_its_history_names_what_it_leaves() {
    side_by_side(["every", "cron"], |verb| {
        let sandbox = CliSandbox::new();
        let job = job(&sandbox, verb, "5s", "--grace=1m");
        job.until_it_says("succeeded in");
        assert_upload_finishes(&sandbox);
        job.end();

        let first = &attempts(&sandbox)[0];
        assert_eq!((&first["outcome"], &first["attempt"]), (&"succeeded".into(), &1.into()), "{first}");
        assert!(first["note"].as_str().unwrap().contains("running without the lease"), "{first}");
    });
}

#[cfg(not(simba_portable))]
#[test]
fn work_in_a_session_that_somebody_has_waited_for_keeps_the_lease() {
    let sandbox = CliSandbox::new();
    let run = sandbox.spawn(&[
        "run",
        "job",
        LONG_LEASE,
        "--verbose",
        "-c",
        &format!("setsid -w sh -c '{UPLOAD}'; true"),
    ]);
    run.until_it_says("has exited; ");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(0));

    assert_upload_finishes(&sandbox);
    assert_eq!(run.wait().code, Some(0));
}

#[test]
fn a_stop_signal_ends_the_wait_of_a_run_and_kills_nothing() {
    let sandbox = CliSandbox::new();
    let stopped = sandbox.spawn(&["run", "job", LONG_LEASE, "--verbose", "-c", UPLOAD]);
    stopped.until_it_says("has exited; waiting for ");

    assert_eq!(stopped.end().code, Some(143));
    assert_upload_finishes(&sandbox);
}

#[test]
fn work_that_outlasts_the_grace_period_is_uncertain_and_stays_owed_without_a_repeat() {
    let cases =
        [("every", "--grace=0s"), ("every", "--grace=1s"), ("cron", "--grace=0s"), ("cron", "--grace=1s")];
    side_by_side(cases, |(verb, grace)| {
        let sandbox = CliSandbox::new();
        let first = job(&sandbox, verb, "1h", grace);
        first.until_it_says("the run waits for");
        let stopped = first.end();
        assert_eq!(stopped.code, Some(143), "{stopped:?}");
        assert!(!stopped.err.contains("terminating"), "{stopped:?}");
        assert_eq!(sandbox.read("runs"), "run\n");
        assert_upload_finishes(&sandbox);

        // A restart or a retry would come before any later run.
        let next = job(&sandbox, verb, "1h", "--grace=1m");
        next.until_it_says("succeeded in");
        next.end();

        let runs = attempts(&sandbox);
        assert_eq!(
            (&runs[0]["outcome"], &runs[0]["uncertain"]),
            (&"failed".into(), &true.into()),
            "{runs:?}"
        );
        assert!(runs[1..].iter().all(|run| run["scheduled"] != runs[0]["scheduled"]), "{runs:?}");

        let owed = sandbox.run(&["history", "job", "--owed", "--json"]).json();
        let is_first =
            |time: &serde_json::Value| time["scheduled"] == runs[0]["scheduled"] && time["uncertain"] == true;
        assert!(owed["owed"].as_array().unwrap().iter().any(is_first), "{owed}");
    });
}

#[test]
fn work_that_finishes_within_the_grace_period_succeeds() {
    let sandbox = CliSandbox::new();
    let job = job(&sandbox, "every", "1h", "--grace=10m");
    job.until_it_says("the run waits for");
    job.signal(Signal::TERM);
    job.until_it_says("to finish");

    assert_upload_finishes(&sandbox);
    job.wait();
    assert_eq!(attempts(&sandbox)[0]["outcome"], "succeeded");
}

#[test]
fn a_loss_and_a_cancellation_during_the_wait_kill_everything() {
    side_by_side([true, false], |is_lost| {
        let sandbox = CliSandbox::new();
        let daemon = if cfg!(simba_portable) { "" } else { "setsid sleep 600 &" };
        let work = format!("{daemon} {UPLOAD}");
        let job = sandbox.spawn(&[
            "every",
            "job",
            "--after=1h",
            "--initial-delay=1ms",
            LONG_LEASE,
            OFTEN,
            "-c",
            &work,
        ]);
        job.until_it_says("the run waits for");

        if is_lost {
            job.signal(Signal::KILL);
        } else {
            assert_eq!(sandbox.run(&["cancel", "job"]).code, Some(0));
        }
        until("the end of all processes", || sandbox.processes_of("job").is_empty().then_some(()));
    });
}

/// Under cron, any message causes a mail.
#[test]
fn without_a_terminal_only_a_long_wait_is_reported() {
    let sandbox = CliSandbox::new();
    sandbox.run(&["run", "job", "--", "true"]);
    let short = sandbox.run(&["run", "job", LONG_LEASE, "-c", "(sleep 3; true) &"]);
    assert_eq!((short.code, short.err.as_str()), (Some(0), ""));

    let long = sandbox.spawn(&["run", "job", LONG_LEASE, "-c", UPLOAD]);
    long.until_it_says("start it with setsid");
    assert_upload_finishes(&sandbox);
    assert_eq!(long.wait().code, Some(0));
}

#[cfg(not(simba_portable))]
#[test]
fn the_later_orphans_of_a_finished_run_survive_the_dead_guard_of_another() {
    // The helper itself exits, and `timeout` makes a process group.
    let helper = "until [ -e began ]; do sleep 0.05; done; (sleep 600 & echo $! > $1); echo $$ > helper.pid";
    let cases = [
        ("setsid sh helper orphan &", helper),
        ("sh helper orphan &", helper),
        (
            "setsid sh helper orphan &",
            "until [ -e began ]; do sleep 0.05; done; (timeout 600 sleep 600 & echo $! > $1); echo $$ > helper.pid; exec sleep 600",
        ),
    ];
    side_by_side(cases, |(command, helper)| {
        let sandbox = CliSandbox::new();
        fs::write(sandbox.path("helper"), helper).unwrap();
        let other = "[jobs.other]\ncommand = 'setsid sleep 600 & sleep 600 & touch began; wait'";
        write(
            &sandbox,
            &format!(
                "[defaults]\ncron = '@yearly'\n{other}\n[jobs.a]\nmax_run = '3s'\ncommand = '{command}'"
            ),
        );
        let cron = sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE, OFTEN]);
        assert_eq!(crate::cron::trigger(&sandbox, "a"), 0);

        until("the run", || (sandbox.run(&["trigger", "other"]).code == Some(0)).then_some(()));
        sandbox.until_there("helper.pid");
        let orphan: u32 = sandbox.read("orphan").trim().parse().unwrap();
        send(sandbox.guard_of("other"), Signal::KILL);
        cron.until_it_says("guard process died");

        let survivors = sandbox.processes_of("a");
        survivors.iter().for_each(|pid| send(*pid, Signal::KILL));
        assert!(survivors.contains(&orphan), "{command}");
        assert_eq!(sandbox.processes_of("other"), [0; 0]);
    });
}

#[cfg(all(feature = "server-tests", not(simba_portable)))]
#[test]
fn as_root_a_process_that_hidepid_hides_is_work_and_is_named() {
    use std::os::unix::fs::PermissionsExt;

    let sandbox = CliSandbox::new();
    fs::set_permissions(sandbox.directory(), fs::Permissions::from_mode(0o777)).unwrap();
    // A process is hidden, like one of another user, if it may not be traced.
    sandbox.compile("hidden", "#include <sys/prctl.h>\n#include <unistd.h>\nint main() { prctl(PR_SET_DUMPABLE, 0); setsid(); sleep(30); }");
    let line = format!(
        "mount -t proc -o hidepid=2 proc /proc && exec setpriv --reuid 65534 --regid 65534 --clear-groups {} \
         run job {LONG_LEASE} --max-run=3s -c './hidden &'",
        sandbox.copy_of_simba().display()
    );
    let mut unshare = crate::sandbox::like(&sandbox.simba(&[]), "unshare");
    let ran = Running::of(unshare.args(["--mount", "--pid", "--kill-child", "sh", "-c", &line])).wait();

    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert!(ran.err.contains("stopped waiting, and left process "), "{ran:?}");
}
