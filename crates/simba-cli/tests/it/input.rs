//! The standard input of a scheduled command.

use std::io::Write;

use crate::sandbox::{CliSandbox, LONG_LEASE, Running, side_by_side};

fn every(sandbox: &CliSandbox, flags: &[&str]) -> (Running, std::process::ChildStdin) {
    let job = ["every", "job", "--after=1h", "--initial-delay=1ms", LONG_LEASE, "-c", "head -n 1 > heard"];
    Running::with_keyboard(&mut sandbox.simba(&[&job, flags].concat()))
}

/// Supervisors hand out such a pipe.
#[test]
fn a_run_does_not_wait_for_a_pipe_that_nobody_writes_to() {
    let sandbox = CliSandbox::new();
    let (job, _pipe) = every(&sandbox, &[]);
    job.until_it_says("succeeded in");
    assert!(!job.end().err.contains("standard input"));
}

#[test]
fn data_that_no_run_gets_is_reported_unless_a_flag_has_decided() {
    side_by_side([("--quiet", ""), ("--no-stdin", ""), ("--pass-stdin", "data\n")], |(flag, heard)| {
        let sandbox = CliSandbox::new();
        let (job, mut pipe) = every(&sandbox, &[flag]);
        pipe.write_all(b"data\n").unwrap();
        job.until_it_says(if flag == "--quiet" { "add --pass-stdin" } else { "succeeded in" });
        sandbox.until_there("heard");

        assert_eq!(job.end().err.contains("standard input has data"), flag == "--quiet");
        assert_eq!(sandbox.read("heard"), heard, "{flag}");
    });
}
