//! Repairs the runs that a pause has skipped, with the command of "Repairs".

use std::fs;

use super::pages::{Block, blocks_of};
use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, until};

const JOBS: &str = "
[defaults]
every = '3s'
command = 'echo $SIMBA_JOB --at $SIMBA_SCHEDULED_AT >> invoices'

[jobs.'invoices.a']
[jobs.invoices-old]
";

#[test]
fn each_paused_run_in_the_range_is_repaired_once() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("jobs.toml"), JOBS).unwrap();
    let host = sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE, OFTEN]);
    until("both jobs", || (sandbox.run(&["jobs"]).out.matches("every 3s").count() == 2).then_some(()));

    let skipped_runs = |job| sandbox.run(&["history", job, "--owed"]).out.matches("paused").count();
    sandbox.run(&["pause", "--prefix=invoices", "--reason=down", "--yes"]);
    until("two skipped runs", || (skipped_runs("invoices.a") >= 2).then_some(()));
    sandbox.run(&["resume", "invoices.a"]);

    let owed = sandbox.run(&["history", "invoices.a", "--owed"]).out;
    let skipped = owed.lines().filter(|row| row.contains("paused"));
    let skipped = Vec::from_iter(skipped.filter_map(|row| row.split_whitespace().next()));

    let blocks = blocks_of("docs/guides/repairs.md");
    let mut commands = blocks.iter().flat_map(Block::commands);
    let mut words = commands.find(|words| words.contains(&"--paused".into())).unwrap();
    // The range leaves out the first run.
    for (flag, time) in [("--from", skipped[1]), ("--until", skipped[skipped.len() - 1])] {
        let at = words.iter().position(|word| word == flag).unwrap();
        words[at + 1] = time.into();
    }

    for _ in 0..2 {
        let ran = Running::of(sandbox.simba(&[]).args(&words[1..]).arg("--yes")).wait();
        assert_eq!(ran.code, Some(0), "{ran:?}");
    }

    let invoices = sandbox.read("invoices");
    for (index, time) in skipped.iter().enumerate() {
        assert_eq!(invoices.matches(&format!("invoices.a --at {time}")).count(), index.min(1), "{time}");
        assert!(!invoices.contains(&format!("invoices-old --at {time}")), "{time}");
    }
    let history = sandbox.run(&["history", "invoices.a", "--json"]).json();
    let repair = history["runs"].as_array().unwrap().iter().find(|run| run["kind"] == "repair").unwrap();
    assert!(repair["by"].is_string(), "{repair}");
    host.end();
}
