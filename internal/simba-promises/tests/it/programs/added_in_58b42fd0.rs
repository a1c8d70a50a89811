//! Programs that use the API that commit 58b42fd0 added. cargo-semver-checks compares the remaining
//! signatures.

use std::time::Duration;

use simba::{
    Inspector, LeaseName, PlannedInstant, Simba,
    clock::{BootClock, Clock},
    schedule::{
        MarkedDone, OwedList, OwedTime, Paused, Refusal, Refused, Run, ScheduleOptions, Tick, TriggerError,
        When,
    },
};

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

type Done = Result<(), Box<dyn std::error::Error>>;

fn now() -> PlannedInstant {
    PlannedInstant::from_millis(BootClock.unix_millis()).expect("the current time")
}

/// Only compiled.
async fn calls(inspector: &Inspector, options: &mut ScheduleOptions) -> Done {
    options.remind_after = Some(LIMIT);
    let run: Run = inspector.cancel_run_at("pay", Some(now()), "ada", LIMIT).await?;
    let _: bool = run.uncertain;
    Ok(())
}

/// Only compiled.
fn records(list: OwedList, time: OwedTime, marked: MarkedDone, paused: Paused, refused: Refused) {
    let _: (usize, Option<&OwedTime>) = (list.count(), list.get(now()));
    let _: ([Vec<OwedTime>; 2], Option<PlannedInstant>) = ([list.times, list.cleared], list.cut_until);
    let _: [bool; 3] = [time.needs_repair, time.is_manual, time.is_uncertain];
    let _: (&'static str, Option<PlannedInstant>) = (time.state(), time.started);
    let _: (Option<Run>, Option<String>) = (marked.earlier_run, marked.remark);
    let _: [Vec<PlannedInstant>; 2] = [paused.discarded_times, paused.covered_times];
    let _: (LeaseName, PlannedInstant) = (refused.schedule, refused.scheduled);
}

#[tokio::test]
async fn a_failed_run_is_repaired_once() -> Done {
    let simba = Simba::connect("memory:").await?;
    simba.set_grace(LIMIT);
    let schedule = simba.schedule("pay", When::every(Duration::from_secs(1))?)?.remind_after(LIMIT);
    schedule.run_fn(|tick: Tick| async move {
        if tick.is_by_hand() { Ok(()) } else { Err(std::io::Error::other("disk full")) }
    })?;

    let inspector = simba.inspect();
    let find = async {
        loop {
            if let Some(job) = inspector.schedule("pay").await.expect("a store")
                && let Some(run) =
                    job.owed_list(now()).given_up().find(|run| run.is_final && run.started.is_some())
            {
                break (job, run.scheduled);
            }
            tokio::time::sleep(POLL).await;
        }
    };
    let (job, failed) = tokio::time::timeout(LIMIT, find).await?;

    let repair = simba.trigger("pay")?.repair(&job, failed)?;
    assert!(repair.start(LIMIT).await?.end().await?.is_success());

    let again = inspector.repair_schedule("pay", failed, LIMIT).await;
    assert!(
        matches!(&again, Err(TriggerError::Refused(why)) if why.reason == Refusal::Succeeded),
        "{again:?}"
    );
    simba.close().await;
    Ok(())
}
