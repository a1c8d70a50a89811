//! Metrics as text for Prometheus: those of the node that answers, or those of a store.

use std::fmt::{Display, Write};

use axum::{
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use simba::schedule::RunEnd;

use crate::{App, api::PATIENCE, scan::Scan, view::sessions};

pub(crate) async fn metrics(State(app): State<App>) -> Response {
    let text = match &app.node {
        Some(simba) => simba.metrics(),
        None => {
            let seen = app.store.seen(PATIENCE).await;
            of_store(seen.scan.as_deref().filter(|_| seen.failure.is_none()))
        }
    };
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}

/// The names in it need no escape: they have no quotes and no backslashes.
fn of_store(scan: Option<&Scan>) -> String {
    let mut text = String::new();
    let mut gauge = |name: &str, help: &str, values: Vec<(String, f64)>| {
        // A string takes everything.
        write!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n").ok();
        for (labels, value) in values {
            writeln!(text, "{name}{labels} {value}").ok();
        }
    };
    let name = |name: &dyn Display| format!("{{name=\"{name}\"}}");
    let one = |value: usize| vec![(String::new(), value as f64)];
    gauge("simba_store_up", "Whether the store answers.", one(scan.is_some().into()));
    // An absent value is no value. An old one would look like a new one.
    let Some(scan) = scan else { return text };
    gauge(
        "simba_store_sessions",
        "Processes that hold leases or stand by.",
        one(sessions(&scan.leases).len()),
    );
    let (held, omitted) = crate::lease_series::lease_series(scan);
    gauge("simba_store_leases_omitted", "Free leases that have no series.", one(omitted));
    let keys = scan.families.iter().map(|family| (name(&family.name), family.held as f64));
    gauge("simba_store_keyed_locks_held", "Keys of the family that are held.", keys.collect());
    let held =
        held.into_iter().map(|record| (name(&record.name), f64::from(u8::from(record.held.is_some()))));
    gauge("simba_store_lease_held", "Whether somebody holds the lease.", held.collect());
    let partitions = scan.groups.iter().map(|group| (name(&group.name), f64::from(group.partitions)));
    gauge("simba_store_group_partitions", "Partitions of the group.", partitions.collect());
    let owned = scan.groups.iter().map(|group| (name(&group.name), group.owners.len() as f64));
    gauge("simba_store_group_partitions_owned", "Partitions that have an owner.", owned.collect());
    let last = || scan.jobs.iter().filter_map(|job| Some((job, job.last.as_ref()?)));
    let planned = last().map(|(job, last)| (name(&job.name), last.at.as_millis() as f64 / 1_000.0));
    gauge(
        "simba_store_job_last_run_timestamp_seconds",
        "The planned instant of the last run.",
        planned.collect(),
    );
    let failed = last().filter_map(|(job, last)| Some((job, last.end?)));
    let failed = failed.map(|(job, end)| (name(&job.name), f64::from(u8::from(end != RunEnd::Succeeded))));
    gauge("simba_store_job_last_run_failed", "Whether the last run has failed.", failed.collect());
    text
}
