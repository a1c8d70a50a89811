//! `simba history`, `pause`, `resume` and `retire`.

use serde_json::Value;

use crate::stage::{LONG_LEASE, OFTEN, Stage, until};

fn last_run(stage: &Stage, outcome: &str) -> Value {
    let newest = || stage.run(&["history", "job", "--json"]).json()["runs"][0].clone();
    until(outcome, || Some(newest()).filter(|run| run["outcome"] == outcome))
}

#[test]
fn the_history_has_standard_error_only_with_the_flag() {
    let stage = Stage::new();
    let trigger = |flags: &[&str], line: &str| {
        let every = ["every", "job", "--cron", "0 3 1 1 *", LONG_LEASE, OFTEN, "-c", line];
        let host = stage.spawn(&[&every[..], flags].concat());
        stage.until_held("job");
        stage.run(&["trigger", "job", "--wait", "--timeout", "60s"]);
        host.end().err
    };
    let fails = r"printf 'secret\033[2J\n' >&2; exit 3";
    trigger(&[], fails);
    let run = last_run(&stage, "failed");
    assert_eq!(
        (&run["exit_code"], &run["manual"], &run["stderr"]),
        (&3.into(), &true.into(), &Value::Null),
        "{run}"
    );

    assert!(trigger(&["--history-stderr"], fails).contains("secret"), "the output is passed on");
    assert_eq!(last_run(&stage, "failed")["stderr"], "secret\u{1b}[2J");
    let table = stage.run(&["history", "job"]).out;
    assert!(
        table.contains("failed, code 3 (triggered manually)") && table.contains("secret\u{fffd}[2J"),
        "{table}"
    );

    trigger(&["--max-run", "50ms"], "exec sleep 600");
    last_run(&stage, "timed_out");
}

#[test]
fn a_job_is_paused_resumed_and_retired() {
    let stage = Stage::new();
    let line = format!("echo $SIMBA_RUN_ID >> {}", stage.path("log").display());
    let every = || stage.spawn(&["every", "job", "--every", "100ms", LONG_LEASE, OFTEN, "-c", &line]);
    let host = every();
    stage.until_there("log");
    assert_eq!(stage.run(&["pause", "jbo"]).code, Some(64));
    let paused = stage.run(&["pause", "job", "--for", "2h", "--reason", "migration", "--json"]);
    assert_eq!(paused.json()["ignored_by"], Value::Array(Vec::new()), "{paused:?}");
    assert_eq!(stage.run(&["retire", "job"]).code, Some(75));
    assert!(stage.run(&["run", "job", "--", "true"]).err.contains("simba trigger job"));
    host.end();

    let before = stage.read("log").lines().count();
    let host = every();
    assert_eq!(stage.run(&["trigger", "job", "--wait", "--timeout", "60s"]).code, Some(0));
    assert_eq!(stage.read("log").lines().count(), before + 1, "only the manual run");
    assert_eq!(stage.run(&["resume", "job"]).out, "job: resumed\n");
    until("the next run", || (stage.read("log").lines().count() > before + 1).then_some(()));
    host.end();

    assert_eq!(stage.run(&["retire", "job"]).code, Some(0));
    assert_eq!(stage.run(&["jobs", "--json"]).json()["jobs"], Value::Array(Vec::new()));
}
