//! Programs that use the API that commit 0e20a8b9 added. cargo-semver-checks compares the remaining
//! signatures.

use std::time::Duration;

use simba::{
    PlannedInstant, Simba,
    schedule::{Missed, PauseOptions, ScheduleRecord, When},
};
use simba_axum::view::Job;

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

type Done<T = ()> = Result<T, Box<dyn std::error::Error>>;

/// Only compiled.
fn calls(job: &ScheduleRecord, view: &Job, when: &When, now: PlannedInstant) {
    let _: Option<PlannedInstant> = job.history.plan.as_ref().and_then(|plan| plan.held_up_since);
    let _: Option<u64> = view.held_up_since_ms;
    let _: Option<PlannedInstant> = Missed::Skip.retry_deadline(when, now, now, LIMIT);
}

#[tokio::test]
async fn a_second_pause_adds_its_reason() -> Done {
    let simba = Simba::connect("memory:").await?;
    let _job = simba.schedule("invoices", When::every(Duration::from_secs(3_600))?)?.run_fn(async |_| ())?;

    let inspector = simba.inspect();
    let has_begun = async {
        while !inspector.schedule("invoices").await.is_ok_and(|job| job.is_some()) {
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::time::timeout(LIMIT, has_begun).await?;

    for reason in ["audit", "migration"] {
        inspector.pause_schedule("invoices", PauseOptions::default().reason(reason)).await?;
    }

    let pause = inspector.schedule("invoices").await?.and_then(|job| job.pause).ok_or("a pause")?;
    assert!(pause.is_active(inspector.wall_clock()));
    assert!(pause.reason.is_some_and(|reason| reason.contains("audit") && reason.contains("migration")));

    simba.close().await;
    Ok(())
}
