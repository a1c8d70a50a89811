//! Programs that use the API that commit ce969460 added. cargo-semver-checks compares the remaining
//! signatures.

use std::{
    num::NonZeroU32,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba::{
    Event, Inspector, LeaseName, PlannedInstant, Simba,
    clock::{BootClock, Clock},
    schedule::{
        Missed, Refusal, Run, RunOutcome, Schedule, ScheduleOptions, ScheduleRecord, Tick, TriggerError, When,
    },
};

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

type Done<T = ()> = Result<T, Box<dyn std::error::Error>>;

fn now() -> PlannedInstant {
    PlannedInstant::from_millis(BootClock.unix_millis()).expect("the current time")
}

/// Only compiled.
async fn calls(inspector: &Inspector, options: &mut ScheduleOptions, event: Event) -> Done {
    options.latest_only = true;
    let _: Run = inspector.cancel_attempt("pay", Some(now()), Some(now()), "ada", LIMIT).await?;

    if let Event::RunWaits { name, planned, what } = event {
        let _: (LeaseName, Option<PlannedInstant>, Arc<str>) = (name, planned, what);
    }
    Ok(())
}

/// Starts a job whose first run fails, and which misses none.
fn fail_once(schedule: Schedule) -> Done {
    let work = |_: Tick, has_run: Arc<AtomicBool>| async move {
        if has_run.swap(true, Ordering::SeqCst) { Ok(()) } else { Err(std::io::Error::other("disk full")) }
    };

    schedule.missed(Missed::UpTo(NonZeroU32::try_from(100)?)).run(Arc::default(), work)?.detach();
    Ok(())
}

async fn job_when(simba: &Simba, name: &str, is_so: fn(&ScheduleRecord) -> bool) -> Done<ScheduleRecord> {
    let find = async {
        loop {
            if let Some(job) = simba.inspect().schedule(name).await?.filter(is_so) {
                return Ok(job);
            }
            tokio::time::sleep(POLL).await;
        }
    };
    tokio::time::timeout(LIMIT, find).await?
}

fn has_succeeded(job: &ScheduleRecord) -> bool {
    job.history.runs.iter().any(|run| run.outcome == RunOutcome::Succeeded)
}

#[tokio::test]
async fn only_the_latest_run_counts() -> Done {
    let simba = Simba::connect("memory:").await?;
    fail_once(simba.schedule("backup", When::every(Duration::from_secs(1))?)?.latest_only())?;

    let job = job_when(&simba, "backup", has_succeeded).await?;
    assert_eq!(job.owed_list(now()).to_repair().count(), 0);
    assert!(job.history.plan.is_some_and(|plan| plan.latest_only));

    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_cleared_run_is_not_repaired() -> Done {
    let simba = Simba::connect("memory:").await?;
    fail_once(simba.schedule("salaries", When::every(Duration::from_secs(1))?)?)?;

    let job = job_when(&simba, "salaries", has_succeeded).await?;
    let failed = job.owed_list(now()).to_repair().next().ok_or("an owed run")?.scheduled;

    assert!(simba.trigger("salaries")?.start(LIMIT).await?.end().await?.is_success());
    let job = job_when(&simba, "salaries", |job| !job.owed_list(now()).cleared.is_empty()).await?;

    let repair = simba.trigger("salaries")?.repair(&job, failed)?.unless_cleared().start(LIMIT).await;
    assert!(
        matches!(&repair, Err(TriggerError::Refused(why)) if why.reason == Refusal::Cleared),
        "{repair:?}"
    );
    simba.close().await;
    Ok(())
}
