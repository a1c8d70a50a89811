//! The status of a schedule: one pure function of its record and the time. Every view and every metric shows
//! its result.

mod projection;

use std::{fmt, time::Duration};

use simba_backend::PlannedInstant;
use simba_core::schedule::Run;

pub(crate) use self::projection::is_moving;
use crate::clock::millis;

/// By default a run may start this late before the state is [`State::Overdue`]. That covers a failover, and
/// clocks that differ.
pub(crate) const GRACE: Duration = Duration::from_secs(60);

/// No shorter run counts as hung, however quick the job usually is: a busy host stalls for seconds.
pub(crate) const MIN_HANG: Duration = Duration::from_secs(15);

/// The state of a schedule. If several apply, it is the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// An operator has paused it.
    Paused,
    /// No node leads it, so nothing runs.
    NoLeader,
    /// Its last run failed, timed out or was interrupted. It stays failing during the next run.
    ///
    /// A first interruption does not count while its restart waits for its turn, or once that restart was
    /// cancelled, or is needless because of a mark. A job whose record is unreadable is also failing.
    Failing,
    /// A run is [too late](crate::schedule::Schedule::overdue_after), or [seems to hang](Status::is_hung).
    Overdue,
    /// Each of its last three runs took longer than the time to the next, so it misses runs or falls behind.
    // Programs may cast a state to its number, so the earlier ones keep theirs.
    Overrunning = 6,
    /// A run is in progress.
    Running = 4,
    /// It waits for its next run.
    Ok,
    /// A run is due, and [waits](crate::schedule::History::waiting) for its lock or for other jobs of its
    /// node. This takes precedence over `Ok` only.
    Waiting = 7,
}

impl State {
    /// All states.
    pub const ALL: &[Self] = &[
        Self::Paused,
        Self::NoLeader,
        Self::Failing,
        Self::Overdue,
        Self::Overrunning,
        Self::Running,
        Self::Ok,
        Self::Waiting,
    ];

    /// The state's name in JSON and in metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::NoLeader => "no_leader",
            Self::Failing => "failing",
            Self::Overdue => "overdue",
            Self::Overrunning => "overrunning",
            Self::Running => "running",
            Self::Ok => "ok",
            Self::Waiting => "waiting",
        }
    }

    /// Whether an operator should investigate the schedule.
    #[must_use]
    pub const fn is_problem(self) -> bool {
        matches!(self, Self::NoLeader | Self::Failing | Self::Overdue | Self::Overrunning)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.as_str().replace('_', " "))
    }
}

/// What the record of a schedule means at one time; see
/// [`ScheduleRecord::status`](crate::schedule::ScheduleRecord::status).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The summary.
    pub state: State,
    /// Whether a run is in progress, in any state.
    pub is_running: bool,
    /// Whether that run seems to hang, which makes the schedule [overdue](State::Overdue).
    ///
    /// A run hangs a minute after its time limit. Without one, it must have lasted twice as long as any
    /// recent success, and either over an hour, or 15 seconds in which it has blocked two scheduled times.
    pub is_hung: bool,
    /// How many runs in a row have failed, timed out or were interrupted. It is 0 if none of them makes the
    /// schedule [failing](State::Failing).
    pub failures: u32,
    /// How long a successful run is overdue, even if a run is in progress. Jitter and a pause do not count.
    pub overdue: Duration,
    /// How long that may be before the state is [`State::Overdue`]; see
    /// [`overdue_after`](crate::schedule::Schedule::overdue_after).
    pub overdue_after: Duration,
    /// The scheduled time of the next run. It is in the past while that run waits for its random delay.
    /// `None` without a leader, and during a pause that has no end.
    pub next: Option<PlannedInstant>,
    /// The end of the last success.
    pub last_success: Option<PlannedInstant>,
    /// The end of the last failure. An attempt that was retried is none.
    pub last_failure: Option<PlannedInstant>,
}

fn start(run: &Run) -> PlannedInstant {
    run.started.unwrap_or(run.scheduled)
}

pub(crate) fn end(run: &Run) -> PlannedInstant {
    later(start(run), run.duration.unwrap_or_default()).unwrap_or(PlannedInstant::MAX)
}

pub(crate) fn later(time: PlannedInstant, by: Duration) -> Option<PlannedInstant> {
    PlannedInstant::from_millis(time.as_millis().checked_add(millis(by))?)
}

pub(crate) fn earlier(time: PlannedInstant, by: Duration) -> PlannedInstant {
    PlannedInstant::from_millis(time.as_millis().saturating_sub(millis(by))).unwrap_or_default()
}

pub(crate) fn between(from: PlannedInstant, to: PlannedInstant) -> Duration {
    to.saturating_since(from)
}

#[cfg(test)]
mod tests;
