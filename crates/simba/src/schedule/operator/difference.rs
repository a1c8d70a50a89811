//! How a definition differs from the settings that the last leader has recorded.

use std::time::Duration;

use simba_backend::Exactly;
use simba_core::schedule::RecordedPlan;
use simba_parse::{ScheduleOptions, When};

use crate::schedule::plan::restarts;

/// A setting that a definition would change, as a [`Preview`](crate::schedule::Preview) lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Difference {
    /// `schedule`, or the name of an option, such as `missed`.
    pub setting: &'static str,
    /// The last leader's value. `None` if it was not set.
    pub from: Option<String>,
    /// The new value.
    pub to: Option<String>,
}

impl Difference {
    pub(super) fn list(plan: &RecordedPlan, when: &When, options: &ScheduleOptions) -> Vec<Self> {
        let mut list = Vec::new();
        let mut compare = |setting, from: Option<String>, to: Option<String>| {
            if from != to {
                list.push(Self { setting, from, to });
            }
        };

        // The store keeps whole milliseconds.
        let time = |duration: Option<Duration>| {
            duration
                .map(|duration| Exactly(Duration::from_millis(crate::clock::millis(duration))).to_string())
        };
        let count = |count: Option<u32>| count.map(|count| count.to_string());

        compare("schedule", Some(plan.pattern.clone()), Some(when.to_string()));
        compare("spread", time(plan.spread), time(options.jitter.filter(|jitter| !jitter.is_zero())));
        compare("initial_delay", time(plan.initial_delay), time(options.initial_delay));
        compare("timeout", time(plan.timeout), time(options.timeout));
        compare("max_restarts", count(plan.max_restarts), count(options.max_restarts));
        compare("latest_only", Some(plan.latest_only.to_string()), Some(options.latest_only.to_string()));

        // A plan stored before version 0.1.5 has none of these.
        if let Some((missed, did_restart)) = plan.missed.clone().zip(plan.restarts) {
            compare("missed", Some(missed), Some(options.missed.as_text()));
            compare(
                "at_least_once",
                Some(did_restart.to_string()),
                Some(restarts(options, when).to_string()),
            );
            compare("overdue_after", time(plan.overdue_after), time(options.overdue_after));
        }
        list
    }
}
