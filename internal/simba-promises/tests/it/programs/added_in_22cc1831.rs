//! Programs that use the API that commit 22cc1831 added. cargo-semver-checks compares the remaining
//! signatures.

use std::time::Duration;

use simba::{
    Destination, GracePeriod, PlannedInstant, Simba, StoreOptions,
    backend::Profile,
    schedule::{History, PauseOptions, Tick, When},
};

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

type Done = Result<(), Box<dyn std::error::Error>>;

/// Only compiled.
fn options_and_records(simba: &Simba, profile: Profile, history: &History) {
    let _: GracePeriod = simba.grace_period(LIMIT);
    let _: StoreOptions = StoreOptions::default().refuse_named_plugin(true);

    let profile = profile.batching_reads(500);
    let _: (bool, Option<usize>) = (profile.has_unqueued_waiters, profile.verifies_leases_above);

    let _: Option<PlannedInstant> = history.served_until();
    let _: Option<PlannedInstant> = history.handover().and_then(|handover| handover.waiting_run());
    let _: bool = history.runs[0].backfill;
}

#[test]
fn two_urls_lead_to_the_same_store() -> Done {
    let at = |url: &str| simba::destination(url, None).ok_or("no destination");
    let store: Destination = at("postgres://app@db.example/app")?;

    assert!(store.is_same_store(&at("postgresql://ops@db.example:5432?dbname=app")?));
    assert!(!store.is_same_store(&at("postgres://app@db.example/app?schema=leases")?));
    Ok(())
}

#[tokio::test]
async fn a_run_shows_its_status() -> Done {
    let simba = Simba::connect("memory:").await?;
    let schedule = simba.schedule("report", When::cron("0 3 29 2 *", "UTC")?)?;
    let task = schedule.run_fn(|tick: Tick| async move {
        tick.set_status("uploading");
        tick.stopped().await;
    })?;
    task.elected().await.ok_or("no term")?;
    let _run = simba.trigger("report")?.start(LIMIT).await?;

    let inspector = simba.inspect();
    let is_shown = async {
        while !inspector
            .history("report")
            .await?
            .runs
            .iter()
            .any(|run| run.note.as_deref() == Some("uploading"))
        {
            tokio::time::sleep(POLL).await;
        }
        Done::Ok(())
    };
    tokio::time::timeout(LIMIT, is_shown).await??;

    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_pause_names_the_run_that_it_discards() -> Done {
    let simba = Simba::connect("memory:").await?;
    let _held = simba.lock("database")?.acquire().wait(LIMIT).await?;
    let schedule = simba.schedule("report", When::every(Duration::from_millis(100))?)?;
    let _task = schedule.lock("database")?.run_fn(|_: Tick| async {})?;

    let inspector = simba.inspect();
    let waits = async {
        while inspector.schedule("report").await?.is_none() {
            tokio::time::sleep(POLL).await;
        }
        while inspector.history("report").await?.waiting_time().is_none() {
            tokio::time::sleep(POLL).await;
        }
        Done::Ok(())
    };
    tokio::time::timeout(LIMIT, waits).await??;

    let paused = inspector.pause_schedule("report", PauseOptions::default()).await?;
    assert!(paused.discarded.is_some());
    simba.close().await;
    Ok(())
}
