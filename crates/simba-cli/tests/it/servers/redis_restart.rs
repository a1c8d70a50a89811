//! Time limits, while a Redis that has just started grants no lease.

use simba_services::Redis;

use crate::sandbox::{CliSandbox, LONG_LEASE, Running, side_by_side};

#[test]
fn a_run_with_once_announces_the_wait_only_if_it_waits() {
    let server = Redis::start();
    let sandbox = CliSandbox::new();
    let run = |url: String| {
        let mut simba = sandbox.simba(&["run", "job", "--once=v1", LONG_LEASE, "--wait=0s", "--", "true"]);
        let ran = Running::of(simba.env("SIMBA_URL", url)).wait();
        (ran.code, ran.err.contains("appendonly yes"), ran.err.matches("waiting").count())
    };
    assert_eq!(run(server.default_url()), (Some(69), true, 0), "refused");

    assert_eq!(server.cli(&["config", "set", "appendonly", "yes"]), "OK");
    assert_eq!(run(server.default_url()), (Some(69), false, 1), "timed out");

    assert_eq!(run(server.url()), (Some(0), false, 0));
    assert_eq!(run(server.default_url()), (Some(0), false, 0), "skipped");
}

/// Nobody holds the lease, so `--busy-ok` must not hide that nothing ran.
#[test]
fn a_wait_for_a_restarted_server_ends_at_its_limit() {
    let server = Redis::start();
    side_by_side(
        [&["--wait=5s"][..], &["--wait=0s"], &["--wait=5s", "--slots=2"], &["--wait=5s", "--busy-ok"]],
        |flags| {
            let sandbox = CliSandbox::new();
            let mut simba =
                sandbox.simba(&[&["run", "job", LONG_LEASE], flags, &["--", "touch", "ran"]].concat());
            let ran = Running::of(simba.env("SIMBA_URL", server.default_url())).wait();

            assert!(ran.code == Some(69) && ran.err.contains("timed out"), "{flags:?}: {ran:?}");
            assert!(!sandbox.path("ran").exists());
        },
    );
}
