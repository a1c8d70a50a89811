//! The records of alerts, cancellations, runs for past times, and moves.

use serde_json::{Value, json};
use simba::Inspector;

use super::Done;
use crate::shell::{Shell, today};

/// `payroll` ran for a past time, was cancelled, and then failed. The warning about its hook has expired.
pub(super) async fn has_the_runs(inspector: &Inspector, expected: &Value) -> Done {
    let job = inspector.schedule("payroll").await?.ok_or("the job is lost")?;

    let runs = job.history.runs.iter().map(|run| {
        json!({ "scheduled_ms": run.scheduled.as_millis(), "outcome": run.outcome.as_str(), "note": run.note })
    });
    assert_eq!(&runs.collect::<Value>(), expected);
    Ok(())
}

/// The failure of `payroll` was reported, so only its recovery is news. The old request for a past time has
/// been served, and the old cancellation is not meant for a new run.
pub(super) fn continues_the_alert_and_repeats_no_request(url: &str) {
    let shell = Shell::on(today(), url);
    shell.succeed(
        "simba every payroll --every 365d --lease 5m --renew 1s --on-alert 'echo $SIMBA_ALERT >> alerts' \
           -c 'echo $SIMBA_SCHEDULED_AT >> runs' & \
         simba wait payroll --held \
           && simba trigger payroll --at 2020-02-29T03:00:00Z --wait --timeout 50s \
           && simba trigger payroll --wait --timeout 50s \
           && await grep -s recovered alerts && kill $! && wait",
    );

    assert_eq!(shell.succeed("cat alerts"), "recovered\n");
    assert_eq!(shell.succeed("grep -o '^2020-..-..' runs"), "2020-02-29\n");
}

/// The leader of `moving` has released it for a candidate with a higher priority.
pub(super) async fn has_the_move(inspector: &Inspector, expected: &Value) -> Done {
    let job = inspector.schedules("moving").await?.pop().ok_or("the job is lost")?;

    let moved = job.history.moved().ok_or("the move is lost")?;
    assert_eq!(moved.at.as_millis(), expected["at_ms"]);
    assert_eq!(moved.next_run.as_millis(), expected["next_run_ms"]);

    let priorities: Vec<_> = job.candidates.iter().map(|candidate| candidate.priority).collect();
    assert_eq!(priorities, [Some(10)]);
    Ok(())
}
