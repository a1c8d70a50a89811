//! Reads from a job's record what has become of a request.

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    job::{Entry, Kind, Outcome, Progress, Queued, Wanted},
    schedule::{RunEnd, RunOutcome},
};

use super::{
    handle::{Runs, Trigger},
    request::Ticket,
};
use crate::schedule::{operator::repair::Refusal, record::Job};

/// The state of one run of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// It has not started.
    Waiting,
    /// The same, because another run of its range is in progress.
    Behind,
    /// It has started in this term, and may have ended.
    Started(Option<FencingToken>, Option<RunEnd>),
    Refused(Refusal),
    /// The leader's clock has not reached its time.
    NotPast,
    /// A pause has stopped its range.
    Stopped,
    /// It may have started, and its outcome is unknown.
    Lost,
}

impl Trigger {
    /// `job` is the viewed record, `ended` the highest token whose term is over, and `time` the past time of
    /// the run.
    pub(super) fn answer(
        &self,
        job: &Job,
        ended: Option<FencingToken>,
        ticket: Option<&Ticket>,
        time: Option<PlannedInstant>,
    ) -> Answer {
        let refusal = self.refusal(job, ended, time);
        let unless_refused = |answer| refusal.map_or(answer, Answer::Refused);
        let Some(ticket) = ticket else { return unless_refused(Answer::Waiting) };

        // The log also has a success that was reported after its term, or whose request was dropped since.
        let own = self.own_entry(job, ticket, time);
        let token = own.map(|entry| entry.token);
        let success = Answer::Started(token, Some(RunEnd::Succeeded));
        let has_succeeded = own.is_some_and(|entry| entry.outcome == RunOutcome::Succeeded);
        let end = |outcome, code: Option<u8>| match outcome {
            Outcome::Succeeded => success,
            Outcome::Interrupted | Outcome::Unstarted if has_succeeded => success,
            Outcome::Interrupted | Outcome::Unstarted => match refusal {
                Some(Refusal::Succeeded) => Answer::Refused(Refusal::Succeeded),
                _ => Answer::Lost,
            },
            _ => Answer::Started(token, Some(failure(code))),
        };

        let Some(queued) = ticket.find(job) else {
            let may_have_run = ticket.is_confirmed || ticket.is_forgotten;
            return if may_have_run {
                end(Outcome::Interrupted, None)
            } else {
                unless_refused(Answer::Waiting)
            };
        };
        if let Some(time) = time
            && let Some(answer) = passed_in_range(job, queued, time, refusal)
        {
            return if has_succeeded { success } else { answer };
        }

        match (queued.progress, &job.run) {
            // The retry of a manual run does not move to another leader.
            (Progress::Running, Some(run)) => match run.retry.filter(|_| Some(run.token) <= ended) {
                Some(retry) => end(retry.after, run.report.exit_code),
                None => Answer::Started(Some(run.token), None),
            },
            (Progress::Running, None) => Answer::Lost,
            (Progress::Finished(outcome, code), _) => end(outcome, code),
            (Progress::Refused, _) if matches!(self.runs, Runs::Backfill(_)) => Answer::NotPast,
            (Progress::Refused, _) => Answer::Refused(refusal.unwrap_or(Refusal::Attempted)),
            (Progress::Stopped, _) => Answer::Stopped,
            (Progress::Waiting | Progress::Withdrawn | Progress::Expired, _) => {
                unless_refused(Answer::Waiting)
            }
        }
    }

    /// The last attempt of the first run of this kind and time that has started since the request.
    fn own_entry<'a>(
        &self,
        job: &'a Job,
        ticket: &Ticket,
        time: Option<PlannedInstant>,
    ) -> Option<&'a Entry> {
        let kind = match self.runs {
            Runs::Now => Kind::Trigger,
            Runs::Backfill(_) => Kind::Backfill,
            Runs::Repair(..) => Kind::Repair,
        };
        let is_new =
            |entry: &Entry| entry.started.is_some_and(|start| !ticket.earlier_starts.contains(&start));
        let by = ticket.find(job).map_or(&self.by, |queued| &queued.request.by);
        let is_meant = |entry: &Entry| time.is_none_or(|time| entry.scheduled == time && entry.by == *by);

        job.log
            .0
            .iter()
            .rfind(|entry| entry.kind == kind && !entry.is_retried && is_new(entry) && is_meant(entry))
    }
}

/// The answer for one time of a range, unless the progress of the request is about that time.
fn passed_in_range(
    job: &Job,
    queued: &Queued,
    time: PlannedInstant,
    refusal: Option<Refusal>,
) -> Option<Answer> {
    let Wanted::RepairAll { first, last, .. } = queued.request.wanted else { return None };
    let running = job.run.as_ref().filter(|run| run.kind != Kind::Trigger).map(|run| run.scheduled);
    let is_own = queued.progress == Progress::Running;
    let has_passed = time < first
        || time > last
        || matches!(queued.progress, Progress::Finished(Outcome::Succeeded, _))
        || (is_own && running > Some(time));

    match refusal {
        // Short runs may have left the log already.
        Some(Refusal::Succeeded)
            if time < first && !job.log.0.iter().any(|entry| has_settled(entry, time)) =>
        {
            Some(Answer::Started(None, Some(RunEnd::Succeeded)))
        }
        _ if is_own && running == Some(time) => None,
        Some(Refusal::Succeeded) => Some(Answer::Refused(Refusal::Succeeded)),
        _ if has_passed => Some(Answer::Refused(refusal.unwrap_or(Refusal::Attempted))),
        _ if is_own => Some(Answer::Behind),
        Some(Refusal::Running) if queued.progress == Progress::Waiting => Some(Answer::Behind),
        _ => None,
    }
}

fn has_settled(entry: &Entry, time: PlannedInstant) -> bool {
    let times = entry.scheduled..=entry.until.unwrap_or(entry.scheduled);
    entry.outcome == RunOutcome::Succeeded && times.contains(&time)
}

/// A command that was cancelled may still exit with 0.
fn failure(code: Option<u8>) -> RunEnd {
    code.filter(|code| *code != 0).map_or(RunEnd::of_result(true), RunEnd::of_code)
}
