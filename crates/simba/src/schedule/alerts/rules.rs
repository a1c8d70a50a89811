//! What a node's settings say about the alerts of a job.

use std::time::Duration;

use simba_parse::ScheduleOptions;

/// The settings of a job on this node that its alerts depend on.
#[derive(Clone, Copy, Debug, Default)]
pub struct Rules {
    /// After how long the same problem is reported again.
    pub remind_after: Option<Duration>,
    /// How long a delivery may take.
    pub delivery_time: Option<Duration>,
    /// Whether only other hosts run the job. This node's own alerts do not concern it then.
    pub is_disabled: bool,
    /// Whether the job adds no route for this node's own alerts. It then reports its own problems.
    pub skips_store_alerts: bool,
}

impl Rules {
    /// The rules that follow from a job's options. The others have their defaults.
    #[must_use]
    pub fn of(options: &ScheduleOptions) -> Self {
        Self { remind_after: options.remind_after, ..Self::default() }
    }
}
