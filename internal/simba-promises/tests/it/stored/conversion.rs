//! A node converts each stored job into a record that shows what the views showed before.

use std::time::Duration;

use simba::{
    Simba, StoreOptions, Timing,
    backend::RecordKind,
    connecting::open_store,
    schedule::{History, Run, ScheduleRecord},
};

use super::{Done, LIMIT};

/// The node starts no run, and owes those that are due.
pub(super) async fn keeps_every_job(url: &str, jobs: &[ScheduleRecord]) -> Done {
    let timing = Timing::builder().lease(Duration::from_secs(8)).build()?;
    let node = Simba::builder_on(open_store(url, &StoreOptions::default())?).timing(timing).build()?;
    let inspector = node.inspect().limit(LIMIT);
    let now = inspector.wall_clock();

    for job in jobs {
        let mut schedule = node.schedule(job.name.as_str(), job.when.clone().ok_or("an expression")?)?;
        if job.history.plan.as_ref().is_some_and(|plan| plan.latest_only) {
            schedule = schedule.latest_only();
        }
        schedule.initial_delay(Duration::from_secs(3_600)).run_fn(async |_| {})?.detach();
    }

    for before in jobs {
        let name = &before.name;
        let is_converted = async {
            while !inspector
                .record(RecordKind::new("job"), name)
                .await?
                .is_some_and(|record| is_ready(&record.text))
            {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
            Ok::<_, simba::Error>(())
        };
        tokio::time::timeout(LIMIT, is_converted)
            .await
            .map_err(|_| format!("{name} was never converted"))??;

        let after = inspector.schedule(name.as_str()).await?.ok_or("the job is lost")?;
        assert_eq!((&after.pattern, &after.pause), (&before.pattern, &before.pause), "{name}");
        assert_eq!(after.history.last_success, before.history.last_success, "{name}");

        // The entries for the runs that were missed since the dump may have pushed out the oldest ones.
        let attempts = |job: &ScheduleRecord| -> Vec<Run> {
            job.history
                .runs
                .iter()
                .filter(|run| run.started.is_some() && run.duration.is_some())
                .cloned()
                .collect()
        };
        let (kept, stored) = (attempts(&after), attempts(before));
        let is_full = after.history.runs.len() >= History::KEPT;
        assert!(kept.first() == stored.first() && (is_full || kept == stored), "{name}: {kept:#?}");
        assert!(kept.iter().all(|run| stored.contains(run)), "{name}: {kept:#?}\n{stored:#?}");

        let (list, stored) = (after.owed_list(now), before.owed_list(now));
        assert_eq!(list.cleared.len(), stored.cleared.len(), "{name}");
        for time in stored.times.iter().filter(|time| time.had_started() || time.is_uncertain) {
            let found = list.get(time.scheduled).map(|kept| (kept.outcome, kept.is_uncertain));
            assert_eq!(found, Some((time.outcome, time.is_uncertain)), "{name}: {time:?}");
        }
        for time in stored.times.iter().filter(|time| Some(time.scheduled) > list.cut_until) {
            let is_hidden =
                after.history.plan.as_ref().is_some_and(|plan| plan.latest_only) && !time.is_final;
            assert!(is_hidden || list.get(time.scheduled).is_some(), "{name}: {time:?}");
        }
    }
    node.close().await;
    Ok(())
}

fn is_ready(record: &str) -> bool {
    serde_json::from_str::<serde_json::Value>(record)
        .is_ok_and(|stored| stored["job"]["is_converting"] == false)
}
