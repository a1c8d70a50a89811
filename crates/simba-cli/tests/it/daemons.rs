//! Which background processes a job waits for, and which it leaves running.

use std::fs;

use rustix::process::Signal;

use crate::{
    cron::{trigger, until_in, write},
    stage::{LONG_LEASE, OFTEN, Running, Stage, send, side_by_side, until},
};

const DAEMON: &str = "setsid -f sh helper >/dev/null 2>&1";

/// Runs the job `a`. Its `helper` lives until the file `pid` is removed.
fn start(stage: &Stage, wait_for_children: &str, command: &str) -> Running {
    fs::write(stage.path("helper"), "echo $$ > pid; while [ -e pid ]; do sleep 0.1; done").unwrap();
    let jobs = format!(
        "[defaults]\ncron = '@yearly'\nwait_for_children = {wait_for_children}\n\
         [jobs.a]\ncommand = '{command}'\n[jobs.other]\ncommand = 'touch began; sleep 600'"
    );
    write(stage, &jobs);
    stage.spawn(&["cron", "jobs.toml", LONG_LEASE, OFTEN])
}

fn begin(stage: &Stage, job: &str) {
    until("the run", || (stage.run(&["trigger", job]).code == Some(0)).then_some(()));
}

fn helper(stage: &Stage) -> u32 {
    until_in(stage, "pid", "\n");
    stage.read("pid").trim().parse().unwrap()
}

fn is_running(pid: u32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty())
}

#[test]
fn a_daemon_outlives_its_run_and_the_dead_guard_of_another() {
    let stage = Stage::new();
    let cron = start(&stage, "'except_daemons'", &format!("{DAEMON}; echo done; exit 3"));

    assert_eq!(trigger(&stage, "a"), 3);
    let daemon = helper(&stage);
    cron.until_it_says(&format!("(process {daemon})"));

    begin(&stage, "other");
    stage.until_there("began");
    send(stage.guard_of("other"), Signal::KILL);
    cron.until_it_says("guard process died");
    assert_eq!(stage.processes_of("other"), [0; 0]);

    assert_eq!(cron.end().out, "[a] done\n");
    assert!(is_running(daemon));
}

#[test]
fn a_run_waits_for_any_other_process_and_names_it() {
    let cases = [
        ("true", DAEMON),
        ("'except_daemons'", "sh helper >/dev/null 2>&1 &"),
        ("'except_daemons'", "setsid -f sh helper >/dev/null"),
    ];
    side_by_side(cases, |(wait_for_children, command)| {
        let stage = Stage::new();
        let cron = start(&stage, wait_for_children, command);
        let shows =
            |view, text: &str| until(text, || stage.run(&[view, "a"]).out.contains(text).then_some(()));
        begin(&stage, "a");

        let name = format!("sh (process {})", helper(&stage));
        cron.until_it_says(&format!("waits for {name}"));
        shows("jobs", &format!("waits for {name}"));

        fs::remove_file(stage.path("pid")).unwrap();
        shows("history", &format!("succeeded (triggered manually); waited for {name}"));
    });
}

#[test]
fn a_run_that_is_stopped_leaves_no_daemon() {
    let stage = Stage::new();
    let command = format!("(trap \"\" TERM; {DAEMON}); sleep 600");
    let cron = start(&stage, "'except_daemons'\nkill_after = '2s'", &command);
    begin(&stage, "a");
    let daemon = helper(&stage);

    assert_eq!(stage.run(&["cancel", "a"]).code, Some(0));
    assert!(!is_running(daemon), "{}", cron.err());
}
