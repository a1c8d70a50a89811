//! The gate of the conversion to a job's record: in each view of each world, the converted job agrees with
//! the old records.

mod differences;

use std::ops::Range;

use simba::{
    PlannedInstant,
    backend::RecordKind,
    schedule::{ScheduleRecord, conversion::SideRecords},
};

use super::{definition::RECIPIENTS, scene::Scene, world};
use crate::{Sweep, chosen_seeds, fresh_seeds, site::Report};

const UNEXPLAINED: &str = "conversion: unexplained difference";

fn compare(scene: &Scene, job: &ScheduleRecord) {
    let text = |kind| {
        scene
            .site
            .state()
            .store
            .records()
            .get(RecordKind::new(kind), &job.name)
            .map(|record| record.text.clone())
    };
    let (alert, cancel) = (text("alert"), text("cancel"));
    let side = SideRecords { alert: alert.as_deref(), cancel: cancel.as_deref() };
    let routes = RECIPIENTS.map(String::from);

    scene.note("conversion: views", format_args!(""));
    for difference in differences::find(job, side, &routes, PlannedInstant::from_millis(scene.now()).unwrap())
    {
        scene.note(difference.cause.unwrap_or(UNEXPLAINED), format_args!("{}", difference.text));
        if difference.cause.is_none() {
            scene.note("old records", format_args!("{job:?}"));
            scene.site.state().violate(format!(
                "{UNEXPLAINED}: {} at {}: {}",
                job.name,
                scene.now(),
                difference.text
            ));
        }
    }
}

/// The other sweeps judge the worlds themselves.
fn simulate(seed: u64, traces: bool) -> Report {
    let mut report = world::simulate_with(seed, traces, compare);
    report.violation.take_if(|_| !report.counts.contains_key(UNEXPLAINED));
    report
}

fn sweep(seeds: Range<u64>) {
    let sweep = Sweep::run(chosen_seeds().unwrap_or(seeds), simulate);
    for (what, count) in sweep.counts.iter().filter(|(what, _)| what.starts_with("conversion: ")) {
        eprintln!("{count:8} {what}");
    }
    sweep.assert_no_violation("conversion");
}

#[test]
fn more_worlds_convert_whole() {
    sweep(0..30);
}

#[test]
fn a_restart_stays_uncertain_after_an_uncertain_attempt() {
    assert_eq!(simulate(106_769_676_619, false).violation, None);
}

#[test]
fn a_manual_failure_that_seems_older_than_the_last_success_keeps_the_job_failing() {
    for seed in [106_769_676_374, 106_769_677_531] {
        assert_eq!(simulate(seed, false).violation, None);
    }
}

#[test]
#[ignore = "the sweep of a release, which needs an optimized build; `cargo xtask all` runs it"]
fn thorough_fresh_conversions_are_whole() {
    sweep(fresh_seeds(3_000));
}
