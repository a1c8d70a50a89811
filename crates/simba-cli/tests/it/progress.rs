//! `--progress-timeout` and `simba progress`.

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_GRACE, side_by_side, until};

const SIMBA: &str = env!("CARGO_BIN_EXE_simba");

#[test]
fn a_hung_command_is_terminated_before_another_host_takes_over() {
    let modes = [
        &["lead", "job"][..],
        &["every", "job", "--every", "1s", NO_GRACE],
        &["join", "job", "--partitions", "1"],
    ];
    side_by_side(modes, |mode| {
        let sandbox = CliSandbox::new();
        let hangs = "trap 'echo stopped >> log; exit' TERM; echo hung >> log; sleep 600 & wait";
        let hung = sandbox.spawn(&[mode, &["--progress-timeout", "2s", "-c", hangs]].concat());
        hung.until_it_says("no `simba progress` for");
        until("the command's end", || sandbox.read("log").contains("stopped").then_some(()));
        if mode[0] != "join" {
            let other = sandbox.spawn(&[mode, &["-c", "echo other >> log; exec sleep 600"]].concat());
            until("the other host", || sandbox.read("log").contains("other").then_some(()));
            assert!(sandbox.read("log").starts_with("hung\nstopped\n"), "{mode:?}");
            other.end();
        }
        hung.end();
    });
}

#[test]
fn progress_keeps_the_lease_beyond_the_timeout_and_a_check_does_not() {
    // Six seconds of work. Without a directory for the socket, the abstract one is used.
    let cases = [("progress", "", 0), ("progress", "/nonexistent", 0), ("check", "", 79)];
    side_by_side(cases, |(call, temporary, code)| {
        let sandbox = CliSandbox::new();
        let work =
            format!("sleep 6 & while kill -0 $! 2> /dev/null; do {SIMBA} {call} || exit; sleep 0.2; done");
        let mut run = sandbox.simba(&["run", "job", LONG_LEASE, "--progress-timeout", "4s", "-c", &work]);
        if !temporary.is_empty() {
            run.env("TMPDIR", temporary);
        }
        let ran = crate::sandbox::Running::of(&mut run).wait();
        assert_eq!(ran.code, Some(code), "{ran:?}");
        assert_eq!(ran.err.contains("did not call `simba progress`"), code == 79, "{ran:?}");
    });
}

#[test]
fn progress_works_without_a_timeout_but_not_without_a_lease() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["run", "job", "--", SIMBA, "progress"]).code, Some(0));
    assert_eq!(sandbox.run(&["progress"]).code, Some(64));
    assert_eq!(sandbox.run(&["run", "job", "--progress-timeout", "0s", "--", "true"]).code, Some(64));
}
