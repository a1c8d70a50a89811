//! What the stored jobs owe.
//!
//! The job `invoices` owes times that have failed, were interrupted or were missed. The history no longer has
//! an entry for the oldest. Of two further failures, one was repaired and one marked as done.

use serde_json::{Value, json};
use simba::{
    Inspector, PlannedInstant,
    clock::{BootClock, Clock},
    schedule::RunOutcome,
};

use super::Done;
use crate::shell::{Shell, today};

fn now() -> PlannedInstant {
    PlannedInstant::from_millis(BootClock.unix_millis()).expect("the current time")
}

fn entries(list: &Value) -> &[Value] {
    list.as_array().expect("a list")
}

fn time(entry: &Value) -> u64 {
    entry["scheduled_ms"].as_u64().expect("a time")
}

/// Compares the list up to the last expected time. Later ones have become due since the dump.
async fn owes(inspector: &Inspector, expected: &[Value]) -> Done {
    let job = inspector.schedule("invoices").await?.ok_or("the job is lost")?;
    let last = expected.last().map(time).ok_or("an owed time")?;

    let stored = job.owed(now()).into_iter().filter(|owed| owed.scheduled.as_millis() <= last);
    let found = stored.map(|owed| {
        json!({
            "scheduled_ms": owed.scheduled.as_millis(),
            "outcome": owed.outcome.map(RunOutcome::as_str),
            "final": owed.is_final,
        })
    });
    assert_eq!(found.collect::<Vec<_>>(), expected);
    Ok(())
}

pub(super) async fn has_the_account(inspector: &Inspector, expected: &Value) -> Done {
    let history = inspector.history("invoices").await?;

    let repairs = history.runs.iter().filter(|run| run.backfill);
    let repairs = repairs.map(|run| {
        json!({ "scheduled_ms": run.scheduled.as_millis(), "outcome": run.outcome.as_str(), "note": run.note })
    });
    assert_eq!(repairs.collect::<Value>(), expected["repairs"]);

    owes(inspector, entries(&expected["owed"])).await
}

/// The time of the latest failure, and the other owed runs.
fn without_latest_failure(expected: &Value) -> (u64, Vec<Value>) {
    let mut owed = entries(&expected["owed"]).to_vec();
    let latest_failure = owed.iter().rposition(|entry| entry["outcome"] == "failed").expect("a failure");
    (time(&owed.remove(latest_failure)), owed)
}

/// A leader that would restart and catch up runs only the settled time that an operator asks for.
pub(super) fn continues_the_account(url: &str, expected: &Value) -> Done {
    let last = entries(&expected["owed"]).last().map(time).ok_or("an owed time")?;
    let (repaired, _) = without_latest_failure(expected);

    let shell = Shell::on(today(), url);
    shell.succeed(&format!(
        "simba every invoices --every 2s --at-least-once --lease 8s --renew 1s \
           -c 'echo ${{SIMBA_RUN_ID#*@}} >> runs' & \
         await test -s runs && simba trigger invoices --at $(date -u -d @{} +%FT%TZ) --wait --timeout 50s \
           && kill $! && wait",
        repaired / 1_000
    ));

    let mut runs: Vec<u64> = shell.succeed("cat runs").lines().map(str::parse).collect::<Result<_, _>>()?;
    runs.retain(|run| *run <= last);
    assert_eq!(runs, [repaired]);
    Ok(())
}

/// The other runs are still owed after that.
pub(super) async fn lacks_only_the_repaired_run(inspector: &Inspector, expected: &Value) -> Done {
    owes(inspector, &without_latest_failure(expected).1).await
}

/// A manual run of `refunds` has cleared uncertain runs and a failed one. They stay so under a new leader,
/// which serves neither the stored repair request nor a second one.
pub(super) fn keeps_what_was_cleared_or_repaired(url: &str, expected: &Value) -> Done {
    let repaired = expected["repaired"].as_str().ok_or("a scheduled time")?;
    let printed = Shell::on(today(), url).succeed(&format!(
        "simba every refunds --every 5s --lease 8s --renew 1s -c 'echo $SIMBA_SCHEDULED_AT >> runs' & \
         await test -s runs && simba trigger refunds --at {repaired} --owed --wait --timeout 50s \
           && kill $! && wait && ! grep {repaired} runs && simba history refunds --owed --json"
    ));

    let list: Value = serde_json::from_str(&printed)?;
    let last = entries(&expected["cleared"]).last().map(time).ok_or("a cleared time")?;

    // A later time joins the runs that were missed since the dump, whose list is cut once it is long.
    let cleared = entries(&list["cleared"]).iter().filter(|run| time(run) <= last).map(|run| {
        json!({ "scheduled_ms": run["scheduled_ms"], "outcome": run["outcome"], "uncertain": run["uncertain"] })
    });
    assert_eq!(cleared.collect::<Value>(), expected["cleared"]);
    Ok(())
}

/// A run of `transfers` was repaired although the history lacked its end. A new leader does not serve that
/// request again.
pub(super) fn keeps_the_repair_of_an_unrecorded_run(url: &str, expected: &Value) -> Done {
    let repaired = expected["repaired"].as_str().ok_or("a scheduled time")?;
    let missed = expected["missed"].as_str().ok_or("a scheduled time")?;

    Shell::on(today(), url).succeed(&format!(
        "simba every transfers --every 5s --missed skip --lease 8s --renew 1s -c 'echo $SIMBA_SCHEDULED_AT >> runs' & \
         await simba resume transfers 2> waits && simba trigger transfers --at {missed} --owed --wait --timeout 50s \
           && kill $! && wait && grep {missed} runs && ! grep {repaired} runs"
    ));
    Ok(())
}

/// These hold before and after the conversion.
pub(super) async fn has_the_special_cases(inspector: &Inspector, stored: &Value) -> Done {
    // `backup` has `latest_only`, and one success. Only the failures after that are owed.
    if let Some(expected) = stored.get("backup") {
        let job = inspector.schedule("backup").await?.ok_or("the job is lost")?;
        let failed = job.owed(now()).into_iter().filter(|owed| owed.outcome == Some(RunOutcome::Failed));
        assert_eq!(failed.map(|owed| owed.scheduled.as_millis()).collect::<Value>(), expected["failed_ms"]);
    }

    // Two edits of `taxes` have skipped a yearly run.
    if let Some(expected) = stored["lost_day_ms"].as_u64() {
        let job = inspector.schedule("taxes").await?.ok_or("the job is lost")?;
        let oldest = job.owed(now()).into_iter().next().ok_or("an owed run")?;
        assert_eq!((oldest.scheduled.as_millis(), oldest.is_uncertain), (expected, true));
    }
    Ok(())
}

/// The last claim of `skewed` was ahead of its leader's clock, which has held it up since this time.
pub(super) async fn is_held_up(inspector: &Inspector, expected: u64) -> Done {
    let job = inspector.schedule("skewed").await?.ok_or("the job is lost")?;
    let status = job.status(PlannedInstant::from_millis(expected + 70_000).ok_or("a time")?);
    assert_eq!(status.overdue.as_secs(), 70);
    Ok(())
}
