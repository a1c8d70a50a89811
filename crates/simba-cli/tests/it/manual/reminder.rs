//! Runs the recipe that reminds until payroll is paid. Its days last seconds.

use std::fs;

use super::{pages::blocks_of, shell};
use crate::stage::{LONG_LEASE, OFTEN, Running, Stage, until};

/// Only its first run fails.
const PAYROLL: &str = r#"
[jobs.payroll]
every = "2s"
missed = "last=100"
command = "test -e unpaid || { echo $SIMBA_SCHEDULED_AT >unpaid; exit 3; }"
"#;

#[test]
fn the_check_reminds_until_payroll_is_marked_and_notices_that_it_is_dropped() {
    let mut blocks = blocks_of("docs/guides/job-alerts.md").into_iter();
    let recipe = blocks.find(|block| block.text.contains("[jobs.check-payroll]")).unwrap().text;
    let recipe = recipe.replace("cron = \"0 12 * * *\"", "every = \"2s\"").replace("24h", "1s");

    let stage = Stage::new();
    stage.sendmail();
    let serve = |jobs: &str| {
        fs::write(stage.path("jobs.toml"), jobs).unwrap();
        let line = format!(
            "PATH=$PWD:$PATH exec simba cron jobs.toml --url=sqlite:$PWD/simba.db {LONG_LEASE} {OFTEN}"
        );
        Running::of(shell(&stage, "sh").args(["-c", &line]))
    };
    let count = |part: &str| stage.read("mailbox").matches(part).count();
    let until_mailed = |part: &str, times| until(part, || (count(part) >= times).then_some(()));

    let host = serve(&format!("{recipe}{PAYROLL}"));
    until_mailed("to repair or mark", 1);
    assert_eq!(stage.run(&["trigger", "payroll", "--wait", "--timeout=60s"]).code, Some(0));
    until_mailed("cleared by a manual run", 1);
    until_mailed("check-payroll failed", count("check-payroll failed") + 2);

    let recoveries = count("check-payroll recovered");
    let marked = stage.run(&["mark-done", "payroll", "--at", stage.read("unpaid").trim(), "--reason=paid"]);
    assert_eq!(marked.code, Some(0), "{marked:?}");
    until_mailed("check-payroll recovered", recoveries + 1);
    host.end();

    let earlier = count("has no leader");
    let host = serve(&recipe);
    until_mailed("has no leader", earlier + 1);
    host.end();
}
