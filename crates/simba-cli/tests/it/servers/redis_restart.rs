//! Time limits, while a Redis that has just started grants no lease.

use simba_services::Redis;

use crate::sandbox::{CliSandbox, LONG_LEASE, Running, side_by_side};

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
