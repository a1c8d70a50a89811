//! Programs that use the API that commit 655664d8 added. cargo-semver-checks compares the remaining
//! signatures.

use std::{convert::Infallible, time::Duration};

use simba::{
    Builder, LeaseName, MetricSet, PlannedInstant, Simba,
    backend::{NodeLabel, Owner},
    clock::{BootClock, Clock},
    schedule::{
        Alert, AlertKind, DefinitionChange, Difference, MarkDoneError, MarkedDone, OwedTime, Preview, Run,
        RunOutcome, ScheduleEach, ScheduleOptions, ScheduleRecord, ScheduleSet, SetEntry, Span, Tick, When,
    },
    testing::Cluster,
};
use tokio::{sync::mpsc::unbounded_channel, time::timeout};

const LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);
const RARELY: &str = "0 3 29 2 *";

type Done = Result<(), Box<dyn std::error::Error>>;

fn now() -> PlannedInstant {
    PlannedInstant::from_millis(BootClock.unix_millis()).expect("the current time")
}

/// Only compiled.
fn options(simba: &Simba, builder: Builder, each: ScheduleEach<u32>, when: When) -> Done {
    let _: Cluster = Cluster::paused();
    let _: Builder = builder.metric_set(MetricSet::Alerts);
    let _: axum::Router = simba_axum::store_router_with(&simba.inspect(), "production", MetricSet::All);
    simba.on_alert_blocking(|alert: Alert| eprintln!("{alert}"))?;

    let mut options = ScheduleOptions::default();
    options.overdue_after = Some(LIMIT);
    let _: [SetEntry; 2] = [when.clone().into(), (when, options).into()];
    let _: ScheduleSet = each.run("state", |_: Tick, _: u32, _: &'static str| async {})?;

    // Work may return a count.
    simba.group("billing", 4)?.run_fn(|_| async { Ok::<u64, std::io::Error>(1) })?;
    Ok(())
}

/// Only compiled.
fn records(job: &ScheduleRecord, alert: Alert, preview: Preview, difference: Difference, marked: MarkedDone) {
    let _: Duration = job.status(now()).overdue_after;
    let _: Option<Preview> = Preview::of_unchanged(job, now());

    let _: (NodeLabel, String, String) = (alert.node, alert.subject, alert.details);
    let _: (Option<Run>, Vec<LeaseName>) = (alert.run, alert.affected);

    let _: (Vec<PlannedInstant>, Vec<Run>, Option<Span>) = (preview.runs, preview.skipped, preview.collapsed);
    let _: Vec<(PlannedInstant, String)> = preview.notices;
    let _: [Option<PlannedInstant>; 2] = [preview.cancelled_retry, preview.next];
    let _: (&str, Option<String>, Option<String>) = (difference.setting, difference.from, difference.to);

    let _: Option<bool> = marked.ignored_by.first().map(Owner::releases_silently);
}

#[tokio::test]
async fn a_set_runs_a_job_for_each_key_and_its_subtasks() -> Done {
    let simba = Simba::connect("memory:").await?;
    let (sender, mut runs) = unbounded_channel();

    let load = || async { Ok::<_, Infallible>([(7_u32, When::every(Duration::from_millis(100)))]) };
    let each = simba.schedule_each("invoice", load)?.refresh(LIMIT).load_timeout(LIMIT);
    let each = each.configure(|schedule| Ok(schedule.overdue_after(LIMIT)));
    let set = each.run_fn(move |tick: Tick, tenant: u32| {
        let sender = sender.clone();
        async move {
            let task = tick.spawn(async move { tenant }).expect("a runtime");
            let thread = tick.spawn_blocking(move || tenant).expect("a runtime");
            sender.send([task.await.expect("no panic"), thread.await.expect("no panic")]);
        }
    })?;

    assert_eq!(timeout(LIMIT, runs.recv()).await?, Some([Some(7), Some(7)]));
    assert_eq!(set.name().as_str(), "invoice");
    assert!(simba.inspect().is_schedule("invoice.7").await?);

    set.stop().await;
    set.ended().await;
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_failed_time_alerts_and_is_owed_until_it_is_marked() -> Done {
    let simba = Simba::connect("memory:").await?;
    let (sender, mut alerts) = unbounded_channel();
    simba.on_alert(move |alert: Alert| {
        sender.send(alert);
        async {}
    })?;
    let schedule = simba.schedule("report", When::every(Duration::from_secs(1))?)?;
    let task = schedule.run_fn(|_: Tick| async { Err::<(), _>(std::io::Error::other("disk full")) })?;

    let alert = timeout(LIMIT, alerts.recv()).await?.ok_or("no alert")?;
    assert_eq!((alert.kind, alert.job), (AlertKind::Failing, Some(LeaseName::new("report")?)));
    let failed = alert.run.ok_or("no run")?.scheduled;
    task.stop().await;

    let inspector = simba.inspect();
    let owed = async || -> Option<OwedTime> {
        let job = inspector.schedule("report").await.expect("a store").expect("a job");
        job.owed(now()).into_iter().find(|time| time.scheduled == failed)
    };
    let time = owed().await.ok_or("it is not owed")?;
    assert_eq!((time.outcome, time.is_final), (Some(RunOutcome::Failed), true));

    assert!(inspector.mark_done("report", failed, "sent manually", "ops").await?.was_owed);
    assert!(owed().await.is_none());

    let refused = inspector.mark_done("report", PlannedInstant::MAX, "too early", "ops").await;
    assert!(matches!(refused, Err(MarkDoneError::NotPast(_))), "{refused:?}");
    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn a_preview_compares_a_definition_with_the_stored_one() -> Done {
    let simba = Simba::connect("memory:").await?;
    let _task = simba.schedule("report", When::cron(RARELY, "UTC")?)?.run_fn(|_: Tick| async {})?;

    let inspector = simba.inspect();
    let is_recorded = async {
        while inspector.schedule("report").await?.is_none_or(|job| job.history.plan.is_none()) {
            tokio::time::sleep(POLL).await;
        }
        Done::Ok(())
    };
    timeout(LIMIT, is_recorded).await??;

    let job = inspector.schedule("report").await?;
    let edited = When::cron("0 4 29 2 *", "UTC")?;
    let preview = |job| Preview::of(job, &edited, &ScheduleOptions::default(), None, now());
    assert_eq!(preview(None).change, DefinitionChange::New);
    assert_eq!(preview(job.as_ref()).change, DefinitionChange::Changed);
    assert_eq!(preview(job.as_ref()).differences[0].setting, "schedule");

    simba.close().await;
    Ok(())
}

#[tokio::test]
async fn work_runs_under_several_locks() -> Done {
    let simba = Simba::connect("memory:").await?;
    let both = simba.lock_all(["ada", "bob"])?;
    assert!(both.with(LIMIT, |term| async move { term.is_valid() }).await?);

    let held = both.acquire().wait(LIMIT).await?;
    assert_eq!(held.while_held(async { 7 }).await?, 7);
    held.release().await?;

    simba.close().await;
    Ok(())
}
