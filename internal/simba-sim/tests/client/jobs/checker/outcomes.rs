//! The outcome of a run is true, and `on_outcome` gets it once.

use std::iter::successors;

use simba::schedule::RunOutcome;

use super::{
    Exemption, LAG, Skip, Verdict, ensure,
    evidence::{Attempt, Cause, Entry, Outcome, OutcomeReport},
    instant,
    timeline::Job,
};

/// Work that is cut short may return without an error. Only the work knows whether it did all its steps.
pub(super) fn successes_did_all_steps(job: &Job<'_>) -> Verdict {
    for entry in job.entries.iter().filter(|entry| entry.outcome == "succeeded") {
        let time = entry.scheduled;
        let attempts: Vec<_> = job.scheduled().filter(|run| run.scheduled == time).collect();

        // The claim of a repaired time is finished without a run.
        let is_done =
            attempts.iter().any(|run| run.outcome == Outcome::Succeeded) || job.repair_of(time).is_some();
        ensure!(
            is_done,
            "the history says that {time} has succeeded, but no attempt did all its steps: {attempts:?}"
        );
    }
    Ok(())
}

impl OutcomeReport {
    pub(super) fn is_about(&self, attempt: &Attempt) -> bool {
        let run = &self.run;
        (run.token.get(), run.scheduled.as_millis(), run.manual)
            == (attempt.token, attempt.scheduled, attempt.cause != Cause::Schedule)
            && !run.outcome.is_skipped()
    }
}

/// The node of a run reports its last attempt, if that has ended within the term.
pub(super) fn results_are_reported_once(job: &Job<'_>) -> Verdict {
    let Some(reports) = &job.reports else { return Ok(()) };

    for attempt in
        job.scheduled().filter(|run| job.retry_deadline(run).is_none() && !job.is_cancelled(run.scheduled))
    {
        let expected = match attempt.outcome {
            Outcome::Succeeded => RunOutcome::Succeeded,
            Outcome::Failed => RunOutcome::Failed,
            Outcome::TimedOut => RunOutcome::TimedOut,
            Outcome::Stopped => continue,
        };
        let is_late = attempt.end + LAG >= job.term_of(attempt).span.end.min(job.world.end);

        let own = reports.iter().filter(|report| report.node == attempt.node && report.is_about(attempt));
        let outcomes: Vec<_> = own.map(|report| report.run.outcome).collect();
        let exemptions = [
            (
                Exemption::UNRECORDED,
                job.health[attempt.node].unrecorded.touches(attempt.end, attempt.end + LAG),
            ),
            (Exemption::STORE_FORGOT, job.has_lost_write(attempt.start - LAG, attempt.end + LAG)),
        ];
        ensure!(
            outcomes == [expected]
                || job.skips(Skip::LATE_RESULT, is_late)
                || job.is_excused(attempt.end, &exemptions),
            "{attempt:?} is reported as {outcomes:?}"
        );
    }

    for report in reports.iter().filter(|report| report.run.outcome == RunOutcome::Succeeded) {
        let mut attempts = job.attempts.iter().filter(|run| report.is_about(run) && run.end <= report.at);
        ensure!(
            attempts.any(|run| run.outcome == Outcome::Succeeded),
            "nothing has succeeded for {report:?}"
        );
    }
    Ok(())
}

/// The report of a hung run stands for the times that it blocks, and for no later one.
pub(super) fn missed_times_are_reported(job: &Job<'_>) -> Verdict {
    let Some(reports) = &job.reports else { return Ok(()) };

    for entry in job.entries.iter().filter(|entry| entry.outcome == "missed") {
        let first = instant(entry.scheduled);
        let covers = |report: &OutcomeReport| {
            if report.run.scheduled == first && report.run.missed as usize >= entry.count {
                return true;
            }

            let hung = job.attempts.iter().rfind(|run| run.start < report.at && run.node == report.node);
            let Some(hung) = hung else { return false };
            let after =
                job.settings_of(hung).next_after(job.noticed_end(hung).min(job.world.end) + job.skew + LAG);
            let is_longer = after.is_some_and(|time| job.readings(*entry, time).all(|covers| covers));
            report.run.error.is_some() && first <= report.run.scheduled && !is_longer
        };

        let mut missed = reports.iter().filter(|report| report.run.outcome == RunOutcome::Missed);
        ensure!(missed.any(covers) || is_reported_in_parts(job, *entry, reports), "nobody reports {entry:?}");
    }
    Ok(())
}

/// Reports leave out the times that were done before they were recorded as missed. Each other time needs one.
fn is_reported_in_parts(job: &Job<'_>, entry: Entry, reports: &[OutcomeReport]) -> bool {
    let first_shown = job.views.iter().find(|view| view.history.contains(&entry)).map(|view| view.at);
    let was_done = |time| job.repairs_for(time).any(|repair| Some(repair.began) <= first_shown);
    let is_reported = |time| {
        reports
            .iter()
            .any(|report| report.run.outcome == RunOutcome::Missed && report.run.covers(instant(time)))
    };

    // The entry does not name its expression.
    let expressions = job.reigns.iter().map(|reign| reign.settings);
    expressions.filter(|settings| settings.has_time(entry.scheduled)).any(|settings| {
        let mut times =
            successors(Some(entry.scheduled), |time| settings.next_after(*time)).take(entry.count);
        times.clone().any(was_done) && times.all(|time| was_done(time) || is_reported(time))
    })
}
