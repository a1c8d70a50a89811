//! What the stored jobs owe.
//!
//! The job `invoices` owes times that have failed, were interrupted or were missed. The history no longer has
//! an entry for the oldest. Of two further failures, one was repaired and one marked as done.

use serde_json::{Value, json};
use simba::{
    Inspector, PlannedInstant,
    backend::RecordKind,
    clock::{BootClock, Clock},
    schedule::{RunOutcome, ScheduleRecord},
};

use super::Done;
use crate::shell::{Shell, today};

/// It was marked as done although it was never owed, so it has no entry.
const MISTYPED: u64 = 1_580_439_600_000;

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
    assert!(history.repairs().any(|time| time.as_millis() == MISTYPED), "{history:?}");

    let repairs = history.runs.iter().filter(|run| run.backfill);
    let repairs = repairs.map(|run| {
        json!({ "scheduled_ms": run.scheduled.as_millis(), "outcome": run.outcome.as_str(), "note": run.note })
    });
    assert_eq!(repairs.collect::<Value>(), expected["repairs"]);

    owes(inspector, entries(&expected["owed"])).await
}

/// A leader that would restart and catch up runs only the settled time that an operator asks for. The other
/// ones are still owed after it has rewritten the history.
pub(super) async fn continues_the_account(inspector: &Inspector, url: &str, expected: &Value) -> Done {
    let mut owed = entries(&expected["owed"]).to_vec();
    let last = owed.last().map(time).ok_or("an owed time")?;
    let latest_failure = owed.iter().rposition(|entry| entry["outcome"] == "failed").ok_or("a failure")?;
    let repaired = time(&owed.remove(latest_failure));

    let shell = Shell::on(today(), url);
    shell.succeed(&format!(
        "simba every invoices --every 2s --at-least-once --lease 5m --renew 1s \
           -c 'echo ${{SIMBA_RUN_ID#*@}} >> runs' & \
         await test -s runs && simba trigger invoices --at $(date -u -d @{} +%FT%TZ) --wait --timeout 50s \
           && kill $! && wait",
        repaired / 1_000
    ));

    let mut runs: Vec<u64> = shell.succeed("cat runs").lines().map(str::parse).collect::<Result<_, _>>()?;
    runs.retain(|run| *run <= last);
    assert_eq!(runs, [repaired]);

    owes(inspector, &owed).await
}

/// A manual run of `refunds` has cleared uncertain runs and a failed one. They stay so under a new leader,
/// which serves neither the stored repair request nor a second one.
pub(super) fn keeps_what_was_cleared_or_repaired(url: &str, expected: &Value) -> Done {
    let repaired = expected["repaired"].as_str().ok_or("a scheduled time")?;
    let printed = Shell::on(today(), url).succeed(&format!(
        "simba every refunds --every 5s --lease 5m --renew 1s -c 'echo $SIMBA_SCHEDULED_AT >> runs' & \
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

/// A job as it was stored, and after today's command has rewritten its history for an unrelated mark.
async fn stored_and_rewritten(
    inspector: &Inspector,
    url: &str,
    name: &str,
) -> Result<[ScheduleRecord; 2], Box<dyn std::error::Error>> {
    let stored = inspector.schedule(name).await?.ok_or("the job is lost")?;

    let mark = format!("simba mark-done {name} --at @{} --reason typo", MISTYPED / 1_000);
    Shell::on(today(), url).succeed(&mark);

    let rewritten = inspector.schedule(name).await?.ok_or("the job is lost")?;
    assert!(rewritten.history.repairs().any(|time| time.as_millis() == MISTYPED), "{rewritten:?}");
    Ok([stored, rewritten])
}

/// `backup` has `latest_only`, and one success, which its archive has noted. The failure before that is not
/// owed, but the later ones are.
pub(super) async fn owes_only_the_latest_runs(inspector: &Inspector, url: &str, expected: &Value) -> Done {
    for job in stored_and_rewritten(inspector, url, "backup").await? {
        let failed = job.owed(now()).into_iter().filter(|owed| owed.outcome == Some(RunOutcome::Failed));
        assert_eq!(failed.map(|owed| owed.scheduled.as_millis()).collect::<Value>(), expected["failed_ms"]);
        assert_eq!(serde_json::to_value(&job.history)?["archive"]["succeeded_ms"], expected["succeeded_ms"]);
    }
    Ok(())
}

/// Two edits of `taxes` have skipped a yearly run. It is owed, and still flagged for an alert.
pub(super) async fn keeps_the_lost_day(inspector: &Inspector, url: &str, expected: u64) -> Done {
    for job in stored_and_rewritten(inspector, url, "taxes").await? {
        let flagged = job.history.runs.iter().filter(|run| run.lost_days);
        assert_eq!(flagged.map(|run| run.scheduled.as_millis()).collect::<Vec<_>>(), [expected]);

        let oldest = job.owed(now()).into_iter().next().ok_or("an owed run")?;
        assert_eq!(oldest.scheduled.as_millis(), expected);
        assert!(oldest.is_uncertain);
    }
    Ok(())
}

/// A run of `transfers` was repaired although the history lacked its end. A new leader does not serve that
/// request again, and keeps it whole when it adds the repair of a missed run to the list.
pub(super) async fn keeps_the_repair_of_an_unrecorded_run(
    inspector: &Inspector,
    url: &str,
    expected: &Value,
) -> Done {
    let repaired = expected["repaired"].as_str().ok_or("a scheduled time")?;
    let missed = expected["missed"].as_str().ok_or("a scheduled time")?;
    let name = "transfers".parse()?;
    let requests = async || -> Result<Value, Box<dyn std::error::Error>> {
        let record =
            inspector.record(RecordKind::new("repair"), &name).await?.ok_or("the requests are lost")?;
        Ok(serde_json::from_str(&record.text)?)
    };

    let stored = requests().await?;
    assert_eq!(stored[0][0]["repair"]["unrecorded"], true, "{stored}");

    Shell::on(today(), url).succeed(&format!(
        "simba every transfers --every 5s --missed skip --lease 5m --renew 1s -c 'echo $SIMBA_SCHEDULED_AT >> runs' & \
         simba wait transfers --held && simba trigger transfers --at {missed} --owed --wait --timeout 50s \
           && kill $! && wait && grep {missed} runs && ! grep {repaired} runs"
    ));
    assert_eq!(entries(&requests().await?)[1..], *entries(&stored));
    Ok(())
}

/// The last claim of `skewed` was ahead of its leader's clock, which has held it up since this time.
pub(super) async fn stays_held_up(inspector: &Inspector, url: &str, expected: u64) -> Done {
    for job in stored_and_rewritten(inspector, url, "skewed").await? {
        let since = job.history.plan.and_then(|plan| plan.held_up_since);
        assert_eq!(since.map(PlannedInstant::as_millis), Some(expected));
    }
    Ok(())
}
