//! Which processes end with a command: all its descendants, politely first, and no others.

use std::fs;

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_WAIT, Running, like, send, side_by_side, until};

/// Outlives its command, and finishes once the test has made the file `go`.
pub(crate) const UPLOAD: &str = "(until [ -e go ]; do sleep 0.05; done; touch uploaded) &";

/// `simba run`, in the place of a shell that has run this line before. The command has begun.
fn behind(sandbox: &CliSandbox, line: &str) -> Running {
    let simba = sandbox.simba(&["run", "late", "-q", "-c", "touch begun; exec sleep 60"]);
    let mut shell = like(&simba, "sh");
    shell.args(["-c", &format!("{line} exec \"$0\" \"$@\"")]);
    let keeper = Running::of(shell.arg(simba.get_program()).args(simba.get_args()));
    // A guard that is killed before it has begun is one that could not be started.
    keeper.until("the command", || sandbox.path("begun").exists())
}

/// The pid that the shell has written into a file.
fn pid(sandbox: &CliSandbox, file: &str) -> u32 {
    until(file, || fs::read_to_string(sandbox.path(file)).ok()?.trim().parse().ok())
}

/// What `/proc` tells of a process; nothing, if it is gone.
fn stat(pid: u32) -> String {
    fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default()
}

fn is_child_of(pid: u32, parent: u32) -> bool {
    stat(pid).split_whitespace().nth(3) == Some(&parent.to_string())
}

// Guarantee: `simba` kills no process that ran before it.
/// A shell may start a logger and become `simba` by an `exec`. It needs the logger after a guard was killed
/// too, also one whose own parent has ended since.
#[cfg(not(simba_portable))]
#[test]
fn processes_from_before_the_command_are_not_terminated() {
    let sandbox = CliSandbox::new();
    let line = "sleep 60 & echo $! > child; \
                (sleep 60 & echo $! > orphan; until [ -e begun ]; do sleep 0.05; done) &";
    let keeper = behind(&sandbox, line);
    let loggers = ["child", "orphan"].map(|file| pid(&sandbox, file));
    for logger in loggers {
        until("it is the keeper's", || is_child_of(logger, keeper.pid()).then_some(()));
        until("it sleeps", || stat(logger).contains("(sleep) S").then_some(()));
    }
    send(sandbox.guard_of("late"), Signal::KILL);
    assert_eq!(keeper.wait().code, Some(79));
    let states = loggers.map(stat);
    loggers
        .iter()
        .zip(&states)
        .filter(|(_, state)| !state.is_empty())
        .for_each(|(pid, _)| send(*pid, Signal::KILL));
    assert!(states.iter().all(|state| state.contains("(sleep) S")), "{states:?}");
}

/// What others leave to the keeper, or to the first process of a container, does not stay in the table of
/// processes.
#[cfg(not(simba_portable))]
#[test]
fn an_inherited_orphan_is_reaped_when_it_exits() {
    let sandbox = CliSandbox::new();
    let line = "(sleep 60 & echo $! > orphan; until [ -e begun ]; do sleep 0.05; done) &";
    let keeper = behind(&sandbox, line);
    let orphan = pid(&sandbox, "orphan");
    until("it is the keeper's", || is_child_of(orphan, keeper.pid()).then_some(()));
    send(orphan, Signal::KILL);
    until("its end", || stat(orphan).is_empty().then_some(()));
}

// Guarantee: `simba` releases the lease of a stopped command only when nothing of it is left.
/// A child in a session of its own gets the polite signal too: otherwise the lease would be kept until it is
/// killed at the deadline.
#[cfg(not(simba_portable))]
#[test]
fn processes_that_a_stopped_command_leaves_get_the_stop_signal_too() {
    let sandbox = CliSandbox::new();
    let daemon = "trap 'touch heard; exit' TERM; touch ready; while :; do sleep 0.05; done";
    let line = format!(
        "setsid -f sh -c \"{daemon}\"; trap 'for n in $(seq 40); do test -e heard || sleep 0.05; done; exit' TERM; while :; do sleep 0.05; done"
    );
    // The daemon is asked when the command has ended. A short lease would leave it no time on a busy machine.
    let keeper = sandbox.spawn(&["lead", "job", "-c", &line]);
    keeper.until("the daemon", || sandbox.path("ready").exists()).end();
    assert!(sandbox.path("heard").exists());
}

// Guarantee: A signal that was ignored at the start stays ignored, except TERM. A blocked signal is
// unblocked.
/// A thread that blocks signals for its own sake starts a process, which inherits that.
#[test]
fn a_signal_that_was_blocked_at_the_start_is_handled() {
    let sandbox = CliSandbox::new();
    let simba = sandbox.simba(&["run", "blocked", "-q", "-c", "touch begun; exec sleep 60"]);
    let mut blocked = like(&simba, simba.get_program());
    let keeper = Running::of(blocked.arg("--block-signal=TERM").args(simba.get_args()));
    sandbox.until_there("begun");
    assert_eq!(keeper.end().code, Some(143));
}

/// The shell of a string dies at the first signal, while the script behind it cleans up.
#[test]
fn each_process_gets_one_stop_signal_and_its_grace_period() {
    let script = "trap 'echo TERM >> heard' TERM; touch ready; until [ -e heard ]; do sleep 0.05; done; \
                  sleep 1 && echo clean >> heard";
    let mut cases = vec![
        ("sh script; true", vec!["--kill-after=300ms"]),
        // Longer than the lease.
        ("sh script; true", vec!["--max-run=4s", "--kill-after=20m"]),
    ];
    if cfg!(not(simba_portable)) {
        cases.push(("trap : TERM; setsid -w sh script; true", vec!["--max-run=4s", "--kill-after=4s"]));
    }

    side_by_side(cases, |(line, flags)| {
        let sandbox = CliSandbox::new();
        fs::write(sandbox.path("script"), script).unwrap();
        let keeper = Running::of(sandbox.simba(&["run", "job", LONG_LEASE, "-c", line]).args(&flags));
        sandbox.until_there("ready");

        let ran = if flags[0].starts_with("--max-run") { keeper.wait() } else { keeper.end() };
        assert_eq!(sandbox.read("heard"), "TERM\nclean\n", "{flags:?}: {ran:?}");
    });
}

#[test]
fn a_run_holds_its_lease_until_its_background_work_has_finished() {
    let sandbox = CliSandbox::new();
    let keeper = sandbox.spawn(&["run", "job", LONG_LEASE, "--verbose", "-c", UPLOAD]);
    keeper.until_it_says("has exited; waiting for ");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(0));

    fs::write(sandbox.path("go"), "").unwrap();
    assert_eq!(keeper.wait().code, Some(0));
    assert!(sandbox.path("uploaded").exists());
}

#[test]
fn a_job_waits_for_its_background_work_after_any_code_that_is_a_success() {
    let sandbox = CliSandbox::new();
    let work = format!("{UPLOAD} exit 24");
    let job = sandbox.spawn(&["every", "job", "--every=1s", "--success-codes=24", LONG_LEASE, "-c", &work]);
    job.until_it_says("the run waits for ");

    fs::write(sandbox.path("go"), "").unwrap();
    job.until_it_says("succeeded in");
    assert!(sandbox.path("uploaded").exists());
}

#[test]
fn background_work_that_is_cut_short_is_no_success() {
    let sandbox = CliSandbox::new();
    let work = "sleep 600 & echo $! > pid";
    let late = sandbox.run(&["run", "job", LONG_LEASE, "--wait-for-children", "--max-run=5s", "-c", work]);
    assert_eq!(late.code, Some(124), "{late:?}");
    if cfg!(not(simba_portable)) {
        assert!(
            late.err.contains(&format!("terminating sleep (process {})", pid(&sandbox, "pid"))),
            "{late:?}"
        );
    }
    assert_eq!(sandbox.processes_of("job"), [0_u32; 0]);
}

#[test]
fn nothing_waits_after_a_failure_under_a_leader_or_against_the_flag() {
    let cases = [
        (&["run", "job", "-c", "(sleep 600; true) & exit 3"][..], 3),
        (&["run", "job", NO_WAIT, "-c", "sleep 600 &"], 0),
        (&["lead", "job", "--on-exit=quit", "-c", "sleep 600 &"], 0),
    ];
    side_by_side(cases, |(args, code)| {
        let sandbox = CliSandbox::new();
        let ran = sandbox.run(&[args, &[LONG_LEASE]].concat());
        assert_eq!(ran.code, Some(code), "{ran:?}");
        assert_eq!(sandbox.processes_of("job"), [0_u32; 0]);
    });
}

#[cfg(not(simba_portable))]
#[test]
fn under_once_a_daemon_is_terminated_only_after_the_work_that_may_need_it() {
    let sandbox = CliSandbox::new();
    let work = "setsid sleep 600 & agent=$!; (sleep 1; kill -0 $agent && touch uploaded) &";
    let ran = sandbox.run(&["run", "job", "--once=v1", "-c", work]);

    assert_eq!(ran.code, Some(79), "{ran:?}");
    assert!(sandbox.path("uploaded").exists());
    assert_eq!(sandbox.processes_of("job"), [0_u32; 0]);
}
