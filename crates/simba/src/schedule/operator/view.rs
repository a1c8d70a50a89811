//! One schedule, as people look at it. Every method is a projection of the job's record.

use std::sync::Arc;

use simba_backend::{FencingToken, HeldRecord, LeaseName, PlannedInstant};
use simba_core::schedule::{Calendar, History, LastRun, OwedList, OwedTime, Pause, Run, RunOutcome};
use simba_parse::When;

use crate::{
    error::Error,
    placement::Candidate,
    schedule::{
        job_status::{Status, is_moving},
        record::Job,
        stored::warnings::Warning,
    },
};

/// A schedule, as the store knows it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ScheduleRecord {
    /// The schedule.
    pub name: LeaseName,
    /// When it runs: the cron expression or interval of the leader, or of the last one. `None` if its record
    /// is unreadable.
    pub pattern: Option<Box<str>>,
    /// The same, parsed.
    pub when: Option<When>,
    /// The run in progress, or else the latest attempt. [`history`](Self::history) has the details.
    pub last: Option<LastRun>,
    /// The process that leads it.
    pub leader: Option<HeldRecord>,
    /// Standbys with a different schedule. It has no effect until they lead.
    pub others: Vec<OtherPattern>,
    /// Standbys whose [definition](crate::schedule::Schedule::definition) differs from the leader's, 16 at
    /// most. After a change on the leader they take a renew interval to notice, or up to twelve with hundreds
    /// of jobs.
    pub other_definitions: Vec<HeldRecord>,
    /// The recent runs.
    pub history: History,
    /// The current or last pause.
    pub pause: Option<Pause>,
    /// What does not work on some nodes, such as a hook.
    pub warnings: Vec<Warning>,
    /// The processes that have a priority for it, or balance it. Only
    /// [`schedules`](crate::Inspector::schedules) reads them.
    pub candidates: Vec<Candidate>,
    /// The token of the leader.
    pub(crate) token: Option<FencingToken>,
    /// The highest token whose term was over before the record was read.
    pub(crate) ended: Option<FencingToken>,
    /// The record as it is stored, or as an earlier release's records convert. `None` if it is unreadable.
    pub(crate) job: Option<Arc<Job>>,
    /// Whether events apply to the record. Otherwise a node has yet to convert the job.
    pub(crate) is_converted: bool,
    pub(super) unreadable: Option<Error>,
}

/// The schedule of a standby, where it differs from the leader's.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct OtherPattern {
    /// The cron expression or interval.
    pub pattern: Box<str>,
    /// One of the processes that have it.
    pub held: HeldRecord,
}

impl ScheduleRecord {
    /// Returns what the record means at this time. Every view of Simba, and its metrics, show this.
    #[must_use]
    pub fn status(&self, now: PlannedInstant) -> Status {
        match self.viewed(now) {
            Some(job) => Status::of_record(&job, self.token, now),
            None => Status::unknown(self.token.is_some()),
        }
    }

    /// Returns the scheduled times up to `now` that lack a success, oldest first. A later run that has
    /// succeeded does not count for them, but a [trigger](crate::Simba::trigger) for the present does.
    #[must_use]
    pub fn owed(&self, now: PlannedInstant) -> Vec<OwedTime> {
        self.owed_list(now).times
    }

    /// Returns those times, the ones that a trigger has cleared, and whether the list is complete. It is
    /// empty if the [expression](Self::when) is unknown.
    #[must_use]
    pub fn owed_list(&self, now: PlannedInstant) -> OwedList {
        self.viewed(now).map_or_default(|job| job.owed_list())
    }

    /// Whether a run is in progress, or waits for its retry under a leader.
    #[must_use]
    pub fn is_running(&self) -> bool {
        let is_led = |run: &Run| run.outcome == RunOutcome::Running && self.token.is_some();
        self.history.runs.iter().any(|run| run.is_in_progress() || is_led(run))
    }

    /// The first scheduled time after `now`, if the schedule is known.
    #[must_use]
    pub fn next(&self, now: PlannedInstant) -> Option<PlannedInstant> {
        let job = self.job.as_ref()?;
        job.plan.when.next_after(now.max(job.floor))
    }

    /// Why this program cannot read the job's record. Only the leases of the job are known then.
    #[doc(hidden)]
    #[must_use]
    pub const fn unreadable(&self) -> Option<&Error> {
        self.unreadable.as_ref()
    }

    /// Whether the job has no leader because it moves to a better node.
    #[doc(hidden)]
    #[must_use]
    pub fn is_moving(&self, now: PlannedInstant) -> bool {
        self.token.is_none() && self.job.as_ref().is_some_and(|job| is_moving(job, now))
    }

    /// Whether this failure would mislead a reader, because the entry that has settled its time is gone.
    #[doc(hidden)]
    #[must_use]
    pub fn is_no_longer_owed(&self, run: &Run) -> bool {
        let Some(job) = &self.job else { return false };
        let time = run.scheduled;
        let mut recent = self.history.runs.iter().take(History::KEPT);

        run.has_failed()
            && !run.manual
            && !recent.any(|entry| entry.covers(time))
            && job.owed.within(time..=time).is_empty()
            && job.restart.as_ref().is_none_or(|restart| restart.scheduled != time)
            && Some(time) > job.cut
    }

    /// Whether no other scheduled time lies between two owed ones.
    #[doc(hidden)]
    #[must_use]
    pub fn are_consecutive(&self, time: PlannedInstant, next: PlannedInstant) -> bool {
        let Some(job) = &self.job else { return false };
        let owed = job.owed.iter().find(|span| (span.first..=span.last).contains(&time));
        let when = owed.map_or(&job.plan.when, |span| &span.when);
        when.delay().is_some() || when.next_after(time) == Some(next)
    }

    /// Whether the leader has written the record in its term. Otherwise it cannot write, or has only just
    /// begun.
    pub(crate) fn is_recorded_by_leader(&self) -> bool {
        self.job.as_ref().is_some_and(|job| Some(job.token) == self.token)
    }

    /// The record with what every leader would do `now`.
    pub(crate) fn viewed(&self, now: PlannedInstant) -> Option<Job> {
        Some(self.job.as_ref()?.viewed(now, self.ended))
    }
}
