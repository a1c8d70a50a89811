//! The arguments of `history`, `pause`, `resume` and `retire`.

use std::time::Duration;

use clap::Args;
use simba::LeaseName;

use crate::duration;

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// Name of the schedule.
    pub(crate) name: LeaseName,
}

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    /// Name of the schedule.
    pub(crate) name: LeaseName,
    /// Resume automatically after this long. [default: stay paused until `simba resume`]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) duration: Option<Duration>,
    /// Reason for the pause, shown in `simba jobs` and the web UI.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
}
