//! The arguments of `history`, `pause`, `resume` and `retire`.

use std::time::Duration;

use clap::Args;
use simba::LeaseName;

use crate::duration;

#[derive(Debug, Args)]
pub(crate) struct ScheduleArgs {
    /// The schedule.
    pub(crate) name: LeaseName,
}

#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    /// The schedule.
    pub(crate) name: LeaseName,
    /// Resume after this time. [default: only `simba resume` does]
    #[arg(long = "for", value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) duration: Option<Duration>,
    /// Show this reason to other operators.
    #[arg(long, value_name = "TEXT")]
    pub(crate) reason: Option<String>,
}
