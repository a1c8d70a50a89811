//! The recent runs of a schedule, and the limit on restarts that follows from them.
//!
//! Leaders write the history in the background, so a write may be late, lost or repeated. Each change can
//! therefore be applied twice, and [`History::settle`] completes the history from the lease and the last
//! claim.

use alloc::{string::String, vec::Vec};
use core::{fmt, time::Duration};

use simba_backend::{FencingToken, LeaseName, NodeLabel, PlannedInstant};

use super::{
    calendar::Calendar,
    last_run::{LastRun, RunEnd},
    moved::Moved,
};

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum RunOutcome {
    /// It is in progress.
    Running,
    /// It succeeded.
    Succeeded,
    /// It returned an error, panicked, or exited with a code other than 0.
    Failed,
    /// It was terminated because it took too long.
    TimedOut,
    /// Its term ended first, or its end was not recorded.
    Interrupted,
    /// Nothing ran for these scheduled times.
    Missed,
    /// It was interrupted, and has reached the limit on restarts.
    Abandoned,
    /// A pause skipped these scheduled times.
    // Programs may cast an outcome to its number, so `Ended` keeps its own. Serde needs it last.
    Paused = 8,
    /// An operator cancelled it. That is not a failure.
    Cancelled = 9,
    /// It is over, and its result is unknown.
    #[cfg_attr(feature = "serde", serde(other))]
    Ended = 7,
}

impl RunOutcome {
    /// The outcome's name in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::TimedOut => "timed_out",
            Self::Interrupted => "interrupted",
            Self::Missed => "missed",
            Self::Abandoned => "abandoned",
            Self::Paused => "paused",
            Self::Cancelled => "cancelled",
            Self::Ended => "ended",
        }
    }

    /// Whether the entry stands for scheduled times that did not run: they were missed, or a pause skipped
    /// them.
    #[must_use]
    pub const fn is_skipped(self) -> bool {
        matches!(self, Self::Missed | Self::Paused)
    }

    /// Whether the run failed, timed out, was interrupted or was abandoned.
    #[must_use]
    pub const fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::TimedOut | Self::Interrupted | Self::Abandoned)
    }
}

/// An entry of a [`History`]. Its times are by the leader's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Run {
    /// The scheduled time. For a schedule with a fixed delay it is about the start. So it is for a manual
    /// run, unless that was triggered for a past time.
    #[cfg_attr(feature = "serde", serde(rename = "scheduled_ms"))]
    pub scheduled: PlannedInstant,
    /// The start, if it was recorded.
    #[cfg_attr(feature = "serde", serde(rename = "started_ms"))]
    pub started: Option<PlannedInstant>,
    /// The duration, if the end was recorded.
    #[cfg_attr(feature = "serde", serde(rename = "duration_ms", default, with = "crate::data::millis"))]
    pub duration: Option<Duration>,
    /// The node that ran it, if that was recorded.
    pub node: Option<NodeLabel>,
    /// The token of the term.
    pub token: FencingToken,
    /// Whether it was triggered manually.
    pub manual: bool,
    /// Whether it was triggered manually for a past time. Its success counts only for that time.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub backfill: bool,
    /// 1 for the first attempt at this scheduled time, 2 for the first retry or restart, and so on.
    pub attempt: u32,
    /// How many of these attempts were retries. They do not count as restarts.
    #[cfg_attr(feature = "serde", serde(default))]
    retries: u32,
    /// Whether this attempt failed and a retry followed it.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub retried: bool,
    /// How it ended.
    pub outcome: RunOutcome,
    /// The exit code of a command that failed.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub exit_code: Option<u8>,
    /// The beginning of the error text, or of the reason for a pause.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub error: Option<String>,
    /// The end of a command's standard error, if the schedule stores it.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub stderr: Option<String>,
    /// How many scheduled times were [skipped](RunOutcome::is_skipped) from this one on, up to 1,000.
    pub missed: u32,
    /// What else an operator should know about the run, whatever its outcome.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub note: Option<String>,
}

impl Run {
    /// The first attempt at a scheduled time, without details.
    #[must_use]
    pub const fn new(scheduled: PlannedInstant, token: FencingToken, outcome: RunOutcome) -> Self {
        Self {
            scheduled,
            started: None,
            duration: None,
            node: None,
            token,
            manual: false,
            backfill: false,
            attempt: 1,
            retries: 0,
            retried: false,
            outcome,
            exit_code: None,
            error: None,
            stderr: None,
            missed: 0,
            note: None,
        }
    }

    /// What the last claim, made with `token`, says about its run.
    #[must_use]
    pub const fn of_claim(last: LastRun, token: FencingToken) -> Self {
        let (outcome, exit_code) = match last.end {
            Some(RunEnd::Succeeded) => (RunOutcome::Succeeded, None),
            Some(RunEnd::Failed { code }) => (RunOutcome::Failed, code),
            None if last.is_over => (RunOutcome::Ended, None),
            None => (RunOutcome::Running, None),
        };
        let mut run = Self::new(last.at, token, outcome);
        run.manual = last.by_hand;
        run.exit_code = exit_code;
        run
    }

    /// Whether it is a [failure](RunOutcome::is_failure) that no retry followed.
    #[must_use]
    pub const fn has_failed(&self) -> bool {
        self.outcome.is_failure() && !self.retried
    }

    /// Whether the attempt has failed, and its leader waits to retry. The run is still in progress.
    #[must_use]
    pub fn awaits_retry(&self) -> bool {
        self.outcome == RunOutcome::Running && self.error.is_some()
    }

    /// Whether it belongs to a later term. The token alone does not say that, because a store may lose
    /// tokens.
    fn follows(&self, other: &Self) -> bool {
        self.token > other.token && self.ended() >= other.scheduled
    }

    /// Whether both entries describe one run.
    fn is(&self, other: &Self) -> bool {
        if self.outcome.is_skipped() || other.outcome.is_skipped() {
            // Several leaders may report the same times.
            return self.outcome == other.outcome && self.scheduled == other.scheduled;
        }
        let is_same_time = match (self.started, other.started) {
            (Some(one), Some(other_start)) => one == other_start && self.scheduled == other.scheduled,
            // A claim has only the second of a manual run.
            _ if self.manual => self.scheduled.as_millis() / 1_000 == other.scheduled.as_millis() / 1_000,
            _ => self.scheduled == other.scheduled,
        };
        is_same_time && (self.token, self.manual) == (other.token, other.manual)
    }

    /// The end, or else the latest time that is known.
    fn ended(&self) -> PlannedInstant {
        let start = self.started.unwrap_or(self.scheduled);
        let millis = self.duration.and_then(|duration| u64::try_from(duration.as_millis()).ok());
        PlannedInstant::from_millis(start.as_millis().saturating_add(millis.unwrap_or(0))).unwrap_or(start)
    }
}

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
    /// When the schedule [was installed](History::installed). `None` is long ago.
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
    /// The node of that leader.
    pub node: Option<NodeLabel>,
    /// A short hash of the job's definition on that node, if it has given one.
    pub definition: Option<String>,
    /// Set when that leader hands the schedule over to a better node.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub moved: Option<Moved>,
    /// Set when that leader gives up its term for any reason, if a run waits or is about to be due.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub handed_over: Option<Moved>,
    /// The time of that leader's first run, if it continues a fixed delay after a move.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "first_run_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub first_run: Option<PlannedInstant>,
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
            node: None,
            definition: None,
            moved: None,
            handed_over: None,
            first_run: None,
        }
    }
}

/// A run that is due, but waits for its turn. It has not been claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Waiting {
    /// When the wait began.
    #[cfg_attr(feature = "serde", serde(rename = "since_ms"))]
    pub since: PlannedInstant,
    /// The lock or semaphore that it waits for. `None` if its node runs as many jobs as it may.
    pub lock: Option<LeaseName>,
    /// Its scheduled time. `None` for a manual run or a retry, and under a leader of version 0.1.3.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "scheduled_ms", default, skip_serializing_if = "Option::is_none")
    )]
    pub scheduled: Option<PlannedInstant>,
}

impl Waiting {
    /// A wait that began at this time.
    #[must_use]
    pub const fn new(since: PlannedInstant, lock: Option<LeaseName>) -> Self {
        Self { since, lock, scheduled: None }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.lock {
            Some(lock) => write!(f, "waiting for the lock \"{lock}\""),
            None => f.write_str("waiting for other jobs of its node (max_running)"),
        }
    }
}

/// The recent runs of a schedule, and a summary of the earlier ones.
///
/// ```
/// use simba_backend::{FencingToken, PlannedInstant};
/// use simba_core::schedule::{History, Run, RunOutcome};
///
/// let night = PlannedInstant::from_millis(86_400_000).unwrap();
/// let mut history = History::default();
/// history.record(Run::new(night, FencingToken::FIRST, RunOutcome::Running));
/// // The leader has died, and nobody leads.
/// history.settle(None, |_| false);
/// assert_eq!(history.runs[0].outcome, RunOutcome::Interrupted);
/// assert_eq!((history.failures, history.failing_since), (1, Some(night)));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct History {
    /// The settings of the last leader that has recorded them. Older versions of Simba record none.
    pub plan: Option<RecordedPlan>,
    /// The last [`KEPT`](Self::KEPT) entries, newest first. The last failure, the last success and the
    /// latest entries before a backfill follow if they are older.
    pub runs: Vec<Run>,
    /// The end of the last successful run.
    #[cfg_attr(feature = "serde", serde(rename = "last_success_ms"))]
    pub last_success: Option<PlannedInstant>,
    /// The first scheduled time since then whose run was missed or was a [failure](RunOutcome::is_failure).
    /// Manual runs do not set it.
    #[cfg_attr(feature = "serde", serde(rename = "failing_since_ms"))]
    pub failing_since: Option<PlannedInstant>,
    /// The number of failures since then.
    pub failures: u32,
    /// See [`served_until`](Self::served_until). It is set only if the last success was a backfill.
    #[cfg_attr(feature = "serde", serde(rename = "served_ms", skip_serializing_if = "Option::is_none"))]
    served: Option<PlannedInstant>,
    /// Set if an operator has retired the schedule: the last token of its lease at that time.
    pub retired: Option<FencingToken>,
    /// The expression that hosts last had beside or before that of the plan, and when it was installed.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    other_pattern: Option<(String, Option<PlannedInstant>)>,
    /// Missed times that begin up to this one were reported while a hung run blocked them.
    #[cfg_attr(feature = "serde", serde(rename = "blocked_ms", skip_serializing_if = "Option::is_none"))]
    pub blocked: Option<PlannedInstant>,
    /// The run that waits, and the token of its term.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    waiting: Option<(FencingToken, Waiting)>,
    /// The nodes on which an operator has switched the job off, newest first, and when each got it back.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    switched_off: Vec<(NodeLabel, Option<PlannedInstant>)>,
}

impl History {
    /// The number of entries that are kept.
    pub const KEPT: usize = 20;

    /// The number of nodes that are remembered as switched off. Their labels must leave room for the runs.
    const SWITCHES: usize = 32;

    /// The history of a schedule that is retired after the term with this token.
    #[must_use]
    pub fn retired_after(token: FencingToken) -> Self {
        Self { retired: Some(token), ..Self::default() }
    }

    /// Records that a term leads with this plan. The runs of all other terms are over.
    pub fn lead(&mut self, mut plan: RecordedPlan) {
        self.settle(None, |token| token == plan.token);
        match self.plan.take() {
            Some(before) if before.pattern == plan.pattern => plan.since = before.since,
            Some(before) => self.other_pattern = Some((before.pattern, before.installed)),
            None => {}
        }

        self.plan = Some(plan);
        self.retired = None;
    }

    /// Records that a standby has had another expression than the leader since `started`.
    pub fn stand_by(&mut self, pattern: &str, started: PlannedInstant) {
        if self.other_pattern.as_ref().is_none_or(|(known, _)| known != pattern) {
            self.other_pattern = Some((pattern.into(), Some(started)));
        }
    }

    /// When the expression of a new leader was installed, if its node has had it since `started`. `None` is
    /// long ago.
    ///
    /// An expression that hosts had earlier is either a rollback, which is a change like any other, or that
    /// of a host which returns during a deploy. It keeps its first installation only if the recorded plan
    /// `has_missed` a time too, so that a run is owed under either.
    #[must_use]
    pub fn installed(
        &self,
        pattern: &str,
        started: PlannedInstant,
        has_missed: bool,
    ) -> Option<PlannedInstant> {
        match (&self.plan, &self.other_pattern) {
            (None, _) => self.retired.map(|_| started),
            (Some(plan), _) if plan.pattern == pattern => plan.installed,
            (_, Some((other, installed))) if other == pattern && has_missed => {
                (*installed).min(Some(started))
            }
            (Some(_), _) => Some(started),
        }
    }

    /// The time up to which successful runs have served the schedule: the end of the last one, or the
    /// scheduled time of a [backfill](Run::backfill).
    #[must_use]
    pub fn served_until(&self) -> Option<PlannedInstant> {
        self.served.or(self.last_success)
    }

    /// The run that waits for its turn.
    #[must_use]
    pub fn waiting(&self) -> Option<&Waiting> {
        self.waiting.as_ref().map(|(_, waiting)| waiting)
    }

    /// Records that a run of the term with this token waits, or waits no more. A former leader changes
    /// nothing.
    pub fn set_waiting(&mut self, token: FencingToken, waiting: Option<Waiting>) {
        if self.plan.as_ref().is_some_and(|plan| plan.token == token) {
            self.waiting = waiting.map(|waiting| (token, waiting));
        }
    }

    /// The move with which the last leader has left the schedule.
    #[must_use]
    pub fn moved(&self) -> Option<Moved> {
        self.plan.as_ref()?.moved
    }

    /// What the last leader has passed on, in a move or in any other graceful handover.
    #[must_use]
    pub fn handover(&self) -> Option<Moved> {
        self.plan.as_ref()?.handed_over.or(self.moved())
    }

    /// Records that the term with this token has ended gracefully.
    pub fn hand_over(&mut self, token: FencingToken, handover: Moved) {
        if let Some(plan) = self.plan.as_mut().filter(|plan| plan.token == token) {
            plan.handed_over = Some(handover);
        }
    }

    /// The scheduled time whose run waits for its turn, or for the next leader.
    #[must_use]
    pub fn waiting_time(&self) -> Option<PlannedInstant> {
        self.waiting().and_then(|waiting| waiting.scheduled).or_else(|| self.handover()?.waiting_run())
    }

    /// Records that the term with this token moves the schedule, or does not after all.
    pub fn set_moved(&mut self, token: FencingToken, moved: Option<Moved>) {
        if let Some(plan) = self.plan.as_mut().filter(|plan| plan.token == token) {
            plan.moved = moved;
        }
    }

    /// Records that the job is switched off on a node, or was `until` some time.
    pub fn switch_off(&mut self, node: &NodeLabel, until: Option<PlannedInstant>) {
        self.switched_off.retain(|(known, _)| known != node);
        self.switched_off.insert(0, (node.clone(), until));
        self.switched_off.truncate(Self::SWITCHES);
    }

    /// Whether the job is switched off on this node.
    #[must_use]
    pub fn is_switched_off(&self, node: &NodeLabel) -> bool {
        self.switched_off.iter().any(|(known, until)| known == node && until.is_none())
    }

    /// Until when the job was switched off both on a new leader's node and on that of the last leader. No
    /// time up to then is caught up. If either of them had the job, its run is still owed.
    #[must_use]
    pub fn switched_off_until(&self, node: &NodeLabel) -> Option<PlannedInstant> {
        let until = |node: &NodeLabel| {
            let (_, until) = self.switched_off.iter().find(|(known, _)| known == node)?;
            Some(until.unwrap_or(PlannedInstant::MAX))
        };

        let last_leader = self.plan.as_ref().and_then(|plan| plan.node.as_ref());
        until(node).min(until(last_leader.unwrap_or(node)))
    }

    /// The latest scheduled time that has run, if it is a time of this calendar.
    #[must_use]
    pub fn last_run_of(&self, calendar: &impl Calendar) -> Option<PlannedInstant> {
        let scheduled = self.runs.iter().filter(|run| !run.manual && !run.outcome.is_skipped());
        let last = scheduled.map(|run| run.scheduled).max()?;
        calendar.last_until(last).filter(|time| *time == last)
    }

    /// Adds a run, or replaces what is known about it. Numbers its attempt.
    pub fn record(&mut self, mut run: Run) {
        let Some(at) = self.runs.iter().position(|known| known.is(&run)) else { return self.insert(run) };
        let known = &self.runs[at];
        run.attempt = known.attempt;
        run.retries = known.retries;
        let is_outdated = match run.outcome {
            RunOutcome::Running => known.outcome != RunOutcome::Running,
            RunOutcome::Interrupted => known.outcome == RunOutcome::Cancelled,
            _ => false,
        };
        if is_outdated {
            return;
        }

        // A leader may report the end after its successor has counted the run as interrupted.
        let was_miscounted =
            known.has_failed() && matches!(run.outcome, RunOutcome::Succeeded | RunOutcome::Cancelled);
        if was_miscounted && Some(known.ended()) > self.served_until() {
            self.failures = self.failures.saturating_sub(1);
        }
        if run.outcome != known.outcome && !(run.outcome.is_failure() && known.outcome.is_failure()) {
            self.summarize(&run, at);
        }

        self.runs[at] = run;
        self.trim();
    }

    fn insert(&mut self, mut run: Run) {
        if !run.manual
            && !run.outcome.is_skipped()
            && let Some(before) = self.last_attempt(run.scheduled)
        {
            run.attempt = before.attempt.saturating_add(u32::from(run.outcome != RunOutcome::Abandoned));
            run.retries = before.retries.saturating_add(u32::from(before.token == run.token));
        }
        // A node that has lost the store may report a run long after its successors have reported theirs.
        let at = self.runs.iter().take_while(|known| known.follows(&run)).count();
        self.summarize(&run, at);
        self.runs.insert(at, run);
        self.trim();
    }

    fn trim(&mut self) {
        let failure = self.runs.iter().position(Run::has_failed);
        let success = self.runs.iter().position(|run| run.outcome == RunOutcome::Succeeded);

        // Without their entries, the ledger would make these count again after a long backfill.
        let claimed = self.runs.iter().position(|run| !run.backfill && !run.outcome.is_skipped());
        let scheduled = self.runs.iter().position(|run| !run.manual);

        let kept = [failure, success, claimed, scheduled];
        for at in (Self::KEPT..self.runs.len()).rev().filter(|at| !kept.contains(&Some(*at))) {
            self.runs.remove(at);
        }
    }

    /// Counts the outcome of the entry at this index.
    fn summarize(&mut self, run: &Run, at: usize) {
        if run.outcome == RunOutcome::Succeeded && run.backfill {
            return self.summarize_backfill(run);
        }

        let later = || self.runs[..at].iter().map(|later| later.outcome);
        let is_latest = later().all(|later| matches!(later, RunOutcome::Running | RunOutcome::Paused));
        // A failure may be recorded after the times that were missed since, which make up for nothing.
        let is_last_result = later().all(|later| later == RunOutcome::Running || later.is_skipped());

        if run.outcome == RunOutcome::Succeeded && is_latest {
            self.served = None;
            self.last_success = Some(run.ended());
            self.failing_since = None;
            self.failures = 0;
        } else if run.outcome == RunOutcome::Succeeded {
            self.served = self.served.map(|served| served.max(run.ended()));
            self.last_success = self.last_success.max(Some(run.ended()));
        } else if is_last_result && (run.has_failed() || run.outcome == RunOutcome::Missed) {
            self.failures = self.failures.saturating_add(u32::from(run.outcome.is_failure()));
            let owed = (!run.manual).then_some(run.scheduled);
            self.failing_since = self.failing_since.into_iter().chain(owed).min();
        }
    }

    /// A success for last week says nothing about today.
    fn summarize_backfill(&mut self, run: &Run) {
        self.served = self.served_until().max(Some(run.scheduled));
        self.last_success = self.last_success.max(Some(run.ended()));

        let failed =
            self.runs.iter().filter(|other| other.has_failed() && !other.manual).map(|other| other.scheduled);
        let last_owed = self.failing_since.and(failed.max()).max(self.failing_since);
        if last_owed <= Some(run.scheduled) {
            self.failing_since = None;
            self.failures = 0;
        }
    }

    /// Adds what no leader has written: the run of the [last claim](Run::of_claim), and the interruption of
    /// each run whose term is over. `lasts` says whether the term with a token may still be valid.
    pub fn settle(&mut self, claimed: Option<Run>, lasts: impl Fn(FencingToken) -> bool) {
        self.waiting.take_if(|(token, _)| !lasts(*token));

        let is_over = |run: &Run| run.outcome == RunOutcome::Running && !lasts(run.token);
        let mut claimed = claimed.filter(|claimed| !self.is_ahead_of(claimed));
        if let Some(claim) = &claimed
            && let Some(known) = self.runs.iter().find(|known| known.is(claim))
        {
            let run = Run { outcome: claim.outcome, exit_code: claim.exit_code, ..known.clone() };
            // A leader that still leads will write the result.
            let is_news =
                known.outcome == RunOutcome::Running && (is_over(known) || run.outcome != RunOutcome::Ended);
            if is_news {
                self.record(run);
            }
            claimed = None;
        }

        // Oldest first. The claim's run is newer than all of them.
        for run in self.runs.clone().into_iter().rev().filter(is_over) {
            self.record(Run { outcome: RunOutcome::Interrupted, ..run });
        }
        if let Some(run) = claimed {
            let outcome = if is_over(&run) { RunOutcome::Interrupted } else { run.outcome };
            self.record(Run { outcome, ..run });
        }
    }

    /// Whether a claim's run is too old to be added.
    fn is_ahead_of(&self, claimed: &Run) -> bool {
        let is_later = |run: &Run| {
            !run.outcome.is_skipped() && (run.token, run.scheduled) > (claimed.token, claimed.scheduled)
        };
        let is_known = self.runs.iter().any(|run| run.is(claimed));
        let is_superseded = self.retired.is_some_and(|token| claimed.token <= token)
            || self.plan.as_ref().is_some_and(|plan| claimed.token < plan.token);
        !is_known && (is_superseded || self.runs.iter().any(is_later))
    }

    /// How often a run for this scheduled time has started.
    #[must_use]
    pub fn attempts(&self, scheduled: PlannedInstant) -> u32 {
        self.last_attempt(scheduled).map_or(0, |run| run.attempt)
    }

    fn last_attempt(&self, scheduled: PlannedInstant) -> Option<&Run> {
        let is_attempt = |run: &&Run| run.scheduled == scheduled && !run.manual && !run.outcome.is_skipped();
        self.runs.iter().filter(is_attempt).max_by_key(|run| run.attempt)
    }

    /// Whether the interrupted run for this scheduled time may start again.
    #[must_use]
    pub fn may_restart(&self, scheduled: PlannedInstant, max_restarts: u32) -> bool {
        self.last_attempt(scheduled).map_or(1, |run| run.attempt.saturating_sub(run.retries)) <= max_restarts
    }
}
