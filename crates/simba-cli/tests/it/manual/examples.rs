//! The scripts in `examples/shell`, run as they stand. `verbs/run.rs` runs `lock.sh`.

use super::{pages::ROOT, shell};
use crate::sandbox::{CliSandbox, Running, side_by_side, until};

fn start(sandbox: &CliSandbox, script: &str) -> Running {
    let mut command = shell(sandbox, &format!("{ROOT}/examples/shell/{script}"));
    command.env("SIMBA_URL", format!("sqlite:{}", sandbox.path("example.db").display()));
    Running::of(
        command.env("SIMBA_SESSION__LEASE_DURATION", "10m").env("SIMBA_SESSION__RENEW_INTERVAL", "1s"),
    )
}

#[test]
fn a_second_copy_of_each_service_takes_over() {
    side_by_side(["leader.sh", "schedule.sh", "partitions.sh"], |script| {
        let sandbox = CliSandbox::new();
        let works = |copy: &Running, token| {
            until(script, || copy.out().contains(&format!("with token {token}\n")).then_some(()));
        };
        let first = start(&sandbox, script);
        works(&first, 1);
        let second = start(&sandbox, script);
        first.end();
        works(&second, 2);
        second.end();
    });
}

/// It needs `sqlite3`.
#[cfg(feature = "server-tests")]
#[test]
fn the_ledger_rejects_the_late_write() {
    let sandbox = CliSandbox::new();
    let ran = start(&sandbox, "fencing.sh").wait();
    assert_eq!(ran.out, "accepted the tokens 1 and 2\nrejected the late write with token 1\n", "{ran:?}");
}
