//! Each stored job has the same views after its conversion to one record.

#[path = "../../../../simba-sim/tests/client/jobs/conversion/differences.rs"]
mod differences;

use simba::{Inspector, PlannedInstant, backend::RecordKind, schedule::conversion::SideRecords};

use super::Done;

pub(super) async fn keeps_every_job(inspector: &Inspector) -> Done {
    let routes = ["on_alert", "mail_to"].map(String::from);
    let mut faults = Vec::new();

    for job in inspector.schedules("").await? {
        let alert = inspector.record(RecordKind::new("alert"), &job.name).await?;
        let cancel = inspector.record(RecordKind::new("cancel"), &job.name).await?;
        let [alert, cancel] =
            [&alert, &cancel].map(|record| record.as_ref().map(|record| record.text.as_str()));

        // Just after its last run, and three days later.
        let starts = job.history.runs.iter().filter_map(|run| run.started);
        let planned = job.history.plan.iter().map(|plan| plan.since).chain(job.last.map(|last| last.at));
        let last = starts.chain(planned).max().unwrap_or_default().as_millis();
        for now in [5_000, 260_000_000].into_iter().filter_map(|by| PlannedInstant::from_millis(last + by)) {
            let found = differences::find(&job, SideRecords { alert, cancel }, &routes, now);
            let unexplained = found.iter().filter(|difference| difference.cause.is_none());
            faults.extend(
                unexplained.map(|difference| format!("{} at {now:?}: {}", job.name, difference.text)),
            );
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
    Ok(())
}
