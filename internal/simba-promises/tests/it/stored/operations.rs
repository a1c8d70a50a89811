//! The records of alerts, cancellations, backfills, handovers, retries, resizes, moves and `--once`.
//!
//! A `simba resume` succeeds once its job is converted.
//!
//! The yearly jobs with alerts get `latest_only`. Otherwise they would rightly report lost days, once a dump
//! is old enough to have missed two runs.

use std::fs;

use serde_json::{Value, json};
use simba::{
    Inspector,
    clock::{BootClock, Clock},
};

use super::Done;
use crate::shell::{Shell, today};

const YEAR: u64 = 365 * 24 * 3_600_000;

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
pub(super) fn continues_the_alert_and_repeats_no_request(url: &str, _: &Value) -> Done {
    let shell = Shell::on(today(), url);
    shell.succeed(
        "simba every payroll --every 365d --latest-only --lease 8s --renew 1s \
           --on-alert 'echo $SIMBA_ALERT >> alerts' -c 'echo $SIMBA_SCHEDULED_AT >> runs' & \
         await simba resume payroll 2> waits \
           && simba trigger payroll --at 2020-02-29T03:00:00Z --wait --timeout 50s \
           && simba trigger payroll --wait --timeout 50s \
           && await grep -s recovered alerts && kill $! && wait",
    );

    assert_eq!(shell.succeed("cat alerts"), "recovered\n");
    assert_eq!(shell.succeed("grep -o '^2020-..-..' runs"), "2020-02-29\n");
    Ok(())
}

const OPEN_JOBS: &str = r#"
[jobs.audit]
every = "365d"
latest_only = true
command = "true"
on_alert = 'echo "$SIMBA_ALERT" >> alerts'

[jobs.ledger]
every = "365d"
offset = "{offset}s"
missed = "skip"
lock = "books"
command = 'echo "$SIMBA_RUN_ID" >> runs'

[jobs.seasonal]
every = "10s"
command = "true"
"#;

/// The failure of `audit` has reached nobody, so it is sent before the recovery. The run of `ledger` that was
/// `waiting` when its leader stopped starts now, against its policy. And `seasonal` was switched off, so it
/// has missed nothing.
pub(super) fn continues_what_was_left_open(url: &str, waiting: &Value) -> Done {
    let waiting = waiting.as_u64().ok_or("a time")?;
    let shell = Shell::on(today(), url);
    let jobs = OPEN_JOBS.replace("{offset}", &(waiting % YEAR / 1_000).to_string());
    fs::write(shell.path("jobs.toml"), jobs).expect("a directory of ours");

    shell.succeed(
        "chmod 600 jobs.toml; simba cron jobs.toml --node old-1 --lease 8s --renew 1s & \
         await simba resume audit 2> waits && simba trigger audit --wait --timeout 50s \
           && await grep -s recovered alerts && await test -s runs \
           && await sh -c 'simba history seasonal | grep -q \"switched off\"' && kill $! && wait",
    );
    assert_eq!(shell.succeed("cat alerts"), "failing\nrecovered\n");

    // The time of a later year displaces the run that waits.
    let latest = waiting + (BootClock.unix_millis() - waiting) / YEAR * YEAR;
    assert_eq!(shell.succeed("cat runs"), format!("ledger@{latest}\n"));
    Ok(())
}

/// The failure of `export` has reached its mailbox, so only the hook still gets it. Both get the recovery.
pub(super) fn continues_the_alert_of_each_route(url: &str, _: &Value) -> Done {
    let shell = Shell::on(today(), url);
    shell.succeed(
        "simba every export --every 365d --latest-only --lease 8s --renew 1s --mail-to ops@example.com \
           --on-alert 'echo $SIMBA_ALERT >> alerts; echo \"$SIMBA_SUBJECT\" > $SIMBA_ALERT' -- true & \
         await simba resume export 2> waits && simba trigger export --wait --timeout 50s \
           && await test -s recovered && await grep -sFf recovered mail && kill $! && wait",
    );

    assert_eq!(shell.succeed("cat alerts"), "failing\nrecovered\n");
    let mail = shell.succeed("cat mail");
    assert_eq!(mail.matches("\nSubject: ").count(), 1, "{mail}");
    Ok(())
}

/// The run of `payouts` has `failed`, and its leader stopped before the retry.
pub(super) fn starts_the_pending_retry(url: &str, failed: &Value) -> Done {
    let failed = failed.as_u64().ok_or("a time")?;
    let shell = Shell::on(today(), url);
    shell.succeed(&format!(
        "simba every payouts --every 365d --offset {}s --retries 2 --retry-delay 30s --lease 8s --renew 1s \
           -c 'echo $SIMBA_RUN_ID $SIMBA_RETRY >> runs' & await test -s runs && kill $! && wait",
        failed % YEAR / 1_000
    ));

    // No retry starts after the next scheduled time.
    let latest = failed + (BootClock.unix_millis() - failed) / YEAR * YEAR;
    assert_eq!(shell.succeed("cat runs"), format!("payouts@{latest} {}\n", u8::from(latest == failed)));
    Ok(())
}

/// The process of `receipts` crashed after `complete()`. A restart would come before any later run.
pub(super) fn does_not_restart_the_completed_run(url: &str, completed: &Value) -> Done {
    let completed = completed.as_u64().ok_or("a time")?;
    let first = Shell::on(today(), url).succeed(
        "simba every receipts --every 5s --missed skip --at-least-once --lease 8s --renew 1s \
           -c 'echo ${SIMBA_RUN_ID#*@} >> runs' & await test -s runs && kill $! && wait && head -1 runs",
    );
    assert!(first.trim().parse::<u64>().expect("a time") > completed, "{first}");
    Ok(())
}

/// `shards` has a token floor. A member works on each partition, with a token above its `last` one.
pub(super) fn continues_the_resized_group(url: &str, last: [u64; 2]) {
    let shell = Shell::on(today(), url);
    shell.succeed(
        "simba join shards --partitions 2 --lease 5m --renew 1s \
           -c 'echo $SIMBA_TOKEN > token-$SIMBA_PARTITION; sleep 60' & \
         await test -s token-0 && await test -s token-1 && kill $! && wait",
    );

    for (partition, last) in last.into_iter().enumerate() {
        let token: u64 = shell.succeed(&format!("cat token-{partition}")).trim().parse().expect("a token");
        assert!(token > last, "shards.{partition}: {token} after {last}");
    }
}

/// The leader of `moving` has released it for a candidate with a higher priority.
pub(super) async fn has_the_move(inspector: &Inspector) -> Done {
    let job = inspector.schedules("moving").await?.pop().ok_or("the job is lost")?;

    assert!(job.leader.is_none());

    let priorities: Vec<_> = job.candidates.iter().map(|candidate| candidate.priority).collect();
    assert_eq!(priorities, [Some(10)]);
    Ok(())
}

/// The key `v1` of `migrate` is done. The command of `v2` has failed, so it runs once more.
pub(super) fn runs_only_the_unfinished_key(url: &str) {
    let printed = Shell::on(today(), url).succeed(
        "for key in v1 v2 v2; do simba run migrate --once $key --wait 50s --lease 5m -- echo $key || exit; done",
    );
    assert_eq!(printed, "v2\n");
}
