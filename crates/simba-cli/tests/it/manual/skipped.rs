//! Repairs the runs that a pause has skipped, with the two commands of "Repairs".

use std::fs;

use super::{pages::blocks_of, shell};
use crate::stage::{LONG_LEASE, OFTEN, Running, Stage, until};

const JOBS: &str = "
[defaults]
every = '3s'
command = 'echo $SIMBA_JOB --at $SIMBA_SCHEDULED_AT >> invoices'

[jobs.'invoices.a']
[jobs.invoices-old]
";

#[test]
fn each_run_that_jq_lists_is_repaired_once() {
    let stage = Stage::new();
    fs::write(stage.path("jobs.toml"), JOBS).unwrap();
    let host = stage.spawn(&["cron", "jobs.toml", LONG_LEASE, OFTEN]);
    until("both jobs", || (stage.run(&["jobs"]).out.matches("every 3s").count() == 2).then_some(()));

    let skipped_runs = |job| stage.run(&["history", job, "--owed"]).out.matches("paused").count();
    stage.run(&["pause", "--prefix=invoices", "--reason=down", "--yes"]);
    until("two skipped runs", || (skipped_runs("invoices.a") >= 2).then_some(()));
    stage.run(&["resume", "invoices.a"]);

    let blocks = blocks_of("docs/guides/repairs.md");
    for block in blocks.iter().filter(|block| block.text.ends_with(" skipped\n")) {
        let mut sh = shell(&stage, "sh");
        let ran = Running::of(sh.args(["-c", &block.text]).env("SIMBA_URL", "sqlite:simba.db")).wait();
        assert_eq!(ran.code, Some(0), "{block}: {ran:?}");
    }

    let listed = stage.read("skipped");
    assert!(listed.lines().count() >= 2 && !listed.contains("invoices-old"), "{listed}");
    for run in listed.lines() {
        assert_eq!(stage.read("invoices").matches(run).count(), 1, "{run}");
    }
    host.end();
}
