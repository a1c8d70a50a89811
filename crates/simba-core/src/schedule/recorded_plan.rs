//! What a leader records about itself, so that its successor and the views need not know its settings.

use alloc::string::String;
use core::time::Duration;

use simba_backend::{FencingToken, LeaseName, NodeLabel, PlannedInstant};

use super::moved::Moved;

/// The settings with which the last leader ran a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct RecordedPlan {
    /// The cron expression or interval.
    pub pattern: String,
    /// Since when leaders have used this schedule.
    #[cfg_attr(feature = "serde", serde(rename = "since_ms"))]
    pub since: PlannedInstant,
    /// When the schedule [was installed](super::History::installed). `None` is long ago.
    #[cfg_attr(feature = "serde", serde(rename = "installed_ms"))]
    pub installed: Option<PlannedInstant>,
    /// The token of that leader.
    pub token: FencingToken,
    /// The longest random delay of a run.
    #[cfg_attr(feature = "serde", serde(rename = "spread_ms", default, with = "crate::data::millis"))]
    pub spread: Option<Duration>,
    /// How long a new leader waits before its first run.
    #[cfg_attr(feature = "serde", serde(rename = "initial_delay_ms", default, with = "crate::data::millis"))]
    pub initial_delay: Option<Duration>,
    /// The longest duration of a run.
    #[cfg_attr(feature = "serde", serde(rename = "timeout_ms", default, with = "crate::data::millis"))]
    pub timeout: Option<Duration>,
    /// How often an interrupted run restarts at most.
    pub max_restarts: Option<u32>,
    /// Whether an interrupted run restarts. `None` in a plan stored before version 0.1.5.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub restarts: Option<bool>,
    /// The policy for missed runs, as a jobs file writes it. `None` in a plan stored before version 0.1.5.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub missed: Option<String>,
    /// Whether a success supersedes the earlier runs that are owed.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub latest_only: bool,
    /// How late a run may start, if the user has set that.
    #[cfg_attr(
        feature = "serde",
        serde(
            rename = "overdue_after_ms",
            default,
            with = "crate::data::millis",
            skip_serializing_if = "Option::is_none"
        )
    )]
    pub overdue_after: Option<Duration>,
    /// When that leader's term began, by its own clock.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "elected_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub elected: Option<PlannedInstant>,
    /// The node of that leader.
    pub node: Option<NodeLabel>,
    /// A short hash of the job's definition on that node, if it has given one.
    pub definition: Option<String>,
    /// The lock or semaphore that its runs hold.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub lock: Option<LeaseName>,
    /// Set when that leader hands the schedule over to a better node.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub moved: Option<Moved>,
    /// Set when that leader gives up its term for any reason, if a run waits or is about to be due.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub handed_over: Option<Moved>,
    /// Whether that leader's term has ended gracefully. Only a store that forgets writes in a crash gets this
    /// note, which shows there that it has all claims of that term.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    #[doc(hidden)]
    pub stopped: bool,
    /// The time of that leader's first run under a fixed delay, without the spread.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "first_run_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub first_run: Option<PlannedInstant>,
    /// The token of the last claim, if that leader or an earlier one has found its run interrupted, and has
    /// given it up.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub gave_up: Option<FencingToken>,
    /// A time of an earlier expression whose run was waiting when that leader began, or got this expression.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "inherited_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub inherited: Option<PlannedInstant>,
    /// The first scheduled time that has passed without a run because the last claim lies ahead of that
    /// leader's clock.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "held_up_since_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub held_up_since: Option<PlannedInstant>,
    /// When that leader's node got another expression. A run in progress can keep this plan for much longer.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "edited_ms", default, skip_serializing_if = "Option::is_none")
    )]
    #[doc(hidden)]
    pub edited: Option<PlannedInstant>,
    /// When an operator switched the job off on that leader's node.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "switched_off_ms", default, skip_serializing_if = "Option::is_none")
    )]
    #[doc(hidden)]
    pub switched_off: Option<PlannedInstant>,
    /// Which process did that.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    #[doc(hidden)]
    pub switched_off_by: Option<SwitchedOffBy>,
}

/// Which of the processes with the last leader's node label has switched a job off.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
pub enum SwitchedOffBy {
    /// That leader itself.
    Leader,
    /// Another one, while that leader still held the lease.
    Neighbour,
    /// Another one, perhaps the same service after a restart.
    #[cfg_attr(feature = "serde", serde(other))]
    Other,
}

impl RecordedPlan {
    /// A plan without options.
    #[must_use]
    pub const fn new(pattern: String, since: PlannedInstant, token: FencingToken) -> Self {
        Self {
            pattern,
            since,
            installed: None,
            token,
            spread: None,
            initial_delay: None,
            timeout: None,
            max_restarts: None,
            restarts: None,
            missed: None,
            latest_only: false,
            overdue_after: None,
            elected: None,
            node: None,
            definition: None,
            lock: None,
            moved: None,
            handed_over: None,
            stopped: false,
            first_run: None,
            gave_up: None,
            inherited: None,
            held_up_since: None,
            edited: None,
            switched_off: None,
            switched_off_by: None,
        }
    }
}
