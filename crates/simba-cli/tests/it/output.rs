//! The output of jobs, and a reader that is slow.

use std::{
    fs::{self, File},
    io::{PipeReader, read_to_string},
    process::Child,
};

use rustix::process::Signal;

use crate::{
    cron::{until_in, write},
    sandbox::{CliSandbox, LONG_LEASE, send, side_by_side, until},
};

/// More than the pipe to the reader holds, and little enough for the command to exit.
const LINES: usize = 15_000;

/// Starts a job whose output nobody reads yet, and stops it after its run.
fn stopped_job(sandbox: &CliSandbox, verb: &str, grace: &str) -> (Child, PipeReader) {
    let work = format!("seq {LINES}");
    write(sandbox, &format!("[jobs.job]\nafter = '1h'\ninitial_delay = '1ms'\ncommand = '{work}'"));
    let every = ["job", "--after=1h", "--initial-delay=1ms", "--on-failure=true", "-c", &work];
    let rest = if verb == "cron" { &["jobs.toml"][..] } else { &every };

    let (reader, writer) = std::io::pipe().unwrap();
    let mut simba = sandbox.simba(&[&[verb, LONG_LEASE, grace], rest].concat());
    let job = simba.stdout(writer).stderr(File::create(sandbox.path("log")).unwrap()).spawn().unwrap();
    until_in(sandbox, "log", "succeeded in");
    send(job.id(), Signal::TERM);
    (job, reader)
}

#[test]
fn a_stop_waits_for_a_slow_reader() {
    side_by_side([("cron", "[job] "), ("every", "")], |(verb, label)| {
        let sandbox = CliSandbox::new();
        let (mut job, reader) = stopped_job(&sandbox, verb, "--grace=10m");
        until_in(&sandbox, "log", "waiting for the reader");
        assert_eq!(sandbox.run(&["who", "job"]).code, Some(1), "the lease does not wait");

        let expected: String = (1..=LINES).map(|line| format!("{label}{line}\n")).collect();
        assert!(read_to_string(reader).unwrap() == expected, "{verb}");
        job.wait().unwrap();
        assert!(!sandbox.read("log").contains("is lost"));
    });
}

#[test]
fn output_that_is_left_after_the_grace_period_or_a_second_signal_is_reported() {
    side_by_side(["--grace=1s", "--grace=10m"], |grace| {
        let sandbox = CliSandbox::new();
        let (mut job, _reader) = stopped_job(&sandbox, "cron", grace);
        until_in(&sandbox, "log", "waiting for the reader");
        if grace == "--grace=10m" {
            send(job.id(), Signal::INT);
        }

        until("the exit", || job.try_wait().unwrap());
        assert!(sandbox.read("log").contains("output is lost"), "{}", sandbox.read("log"));
    });
}

#[cfg(not(simba_portable))]
#[test]
fn a_daemon_that_keeps_the_output_open_holds_back_neither_the_last_line_nor_the_exit() {
    let sandbox = CliSandbox::new();
    let daemon = "until [ -e go ]; do sleep 0.05; done; echo later; while [ -e go ]; do sleep 0.05; done";
    let command = format!("setsid sh -c \"{daemon}\" & printf done");
    write(&sandbox, &format!("[jobs.job]\nafter = '1h'\ninitial_delay = '1ms'\ncommand = '{command}'"));
    let cron = sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE, "--grace=10m"]);
    until("the line", || (cron.out() == "[job] done\n").then_some(()));

    fs::write(sandbox.path("go"), "").unwrap();
    until("the daemon's line", || cron.out().ends_with("[job] later\n").then_some(()));
    assert!(!cron.end().err.contains("reader"));
}

#[test]
fn lines_that_arrive_together_are_written_together() {
    let sandbox = CliSandbox::new();
    write(&sandbox, "[jobs.job]\nafter = '1h'\ninitial_delay = '1ms'\ncommand = 'seq 200000'");
    let cron = sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE]);
    until("the output", || cron.out().ends_with("[job] 200000\n").then_some(()));

    let counters = fs::read_to_string(format!("/proc/{}/io", cron.pid())).unwrap();
    let writes: u32 =
        counters.lines().find_map(|line| line.strip_prefix("syscw: ")).unwrap().parse().unwrap();
    assert!(writes < 20_000, "{writes}");
    assert_eq!(cron.end().out.lines().count(), 200_000);
}
