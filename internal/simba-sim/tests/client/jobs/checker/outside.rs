//! What a user can check without any write: the runs, their limits, and the final list of owed times.

use super::{
    Attempt, Case, Cause, Exception, JobEvidence, LAG, Outcome, Verdict, between, ensure, instant, millis,
};

impl<'a> Case<'a> {
    /// The attempts of all jobs that are in progress when this one starts, including itself.
    fn running_with(&self, work: &Attempt) -> impl Iterator<Item = (&'a JobEvidence, &'a Attempt)> + use<'a> {
        let start = work.start;
        let all = self.world.jobs.iter().flat_map(|job| job.attempts.iter().map(move |other| (job, other)));
        all.filter(move |(_, other)| (other.start..other.end).contains(&start))
    }
}

pub(super) fn runs_exclude_each_other(case: &Case<'_>) -> Verdict {
    for work in &case.job.attempts {
        let own = case.running_with(work).filter(|(job, _)| job.name == case.job.name).count();
        ensure!(own <= 1, "{work:?} overlaps another run");

        let options = &case.job.settings_of(work).options;
        let has_its_lock = |(job, other): &(&JobEvidence, &Attempt)| {
            options.lock.is_some() && job.settings_of(other).options.lock == options.lock
        };
        let holders = case.running_with(work).filter(has_its_lock).count();
        ensure!(holders <= options.slots.unwrap_or(1) as usize, "{holders} runs hold the lock with {work:?}");
    }
    Ok(())
}

/// Lowering the limit interrupts no run.
pub(super) fn max_running_holds(case: &Case<'_>) -> Verdict {
    for work in &case.job.attempts {
        let limits = &case.node(work.node).limits;
        let Some(&(since, Some(limit))) = limits.iter().rfind(|(since, _)| *since <= work.start) else {
            continue;
        };

        let running = Vec::from_iter(case.running_with(work).filter(|(_, other)| other.node == work.node));
        let was_admitted = |(_, other): &(&JobEvidence, &Attempt)| {
            other.start >= since && case.had_no_time(other.node, since, other.start)
        };
        ensure!(
            running.len() <= limit as usize
                || case.excepts(Exception::ADMITTED, running.iter().any(was_admitted)),
            "{work:?} exceeds max_running = {limit}"
        );
    }
    Ok(())
}

pub(super) fn time_limits_hold(case: &Case<'_>) -> Verdict {
    for work in case.job.attempts.iter().filter(|work| work.end != Attempt::UNFINISHED) {
        let limit = case.job.settings_of(work).options.timeout.map_or(u64::MAX, millis);
        let node = case.node(work.node);
        let is_early =
            work.outcome == Outcome::TimedOut && node.noticed_at(work.end) - work.start + 1 < limit;
        ensure!(!is_early, "{work:?} is stopped before its time limit");

        let was_frozen = node.freezes.iter().any(|freeze| (freeze.start..=freeze.end).contains(&work.end));
        ensure!(
            (work.end - work.start).saturating_sub(1) <= limit || case.excepts(Exception::FROZEN, was_frozen),
            "{work:?} exceeds its time limit"
        );
    }
    Ok(())
}

/// A time starts again only for a retry, or for a restart that its definition asks for.
pub(super) fn no_time_runs_twice(case: &Case<'_>) -> Verdict {
    let scheduled = Vec::from_iter(case.job.attempts.iter().filter(|work| work.cause == Cause::Schedule));
    for (at, work) in scheduled.iter().enumerate() {
        let Some(last) = scheduled[..at].iter().rfind(|last| last.scheduled == work.scheduled) else {
            continue;
        };
        let is_retry = work.retry == last.retry + 1 && last.outcome != Outcome::Succeeded;

        // The work of a definition can start just after its node has loaded the next one.
        let mut loads =
            case.job.loads[work.load..].iter().filter(|load| load.node == work.node && load.at <= work.start);
        let restarts =
            loads.any(|load| load.settings.as_ref().is_some_and(|settings| settings.options.at_least_once));
        let has_ended_in_term = |term: &super::Term| {
            last.end + LAG < term.span.end && !case.has_fault(last.node, &(last.end..last.end + LAG))
        };
        let was_done = last.outcome == Outcome::Succeeded
            && case.term(last.node, last.token).is_some_and(has_ended_in_term);
        ensure!(is_retry || (restarts && work.retry == 0 && !was_done), "{work:?} repeats {last:?}");
    }
    Ok(())
}

/// For a job that has always had one expression: each time has succeeded, is marked, or is listed.
pub(super) fn every_time_is_accounted_for(case: &Case<'_>) -> Verdict {
    let job = case.job;
    let settings = Vec::from_iter(job.loads.iter().filter_map(|load| load.settings.as_ref()));
    let (Some(first), Some(last_view)) = (job.views.first(), job.views.last()) else { return Ok(()) };
    let when = &settings[0].when;
    if when.delay().is_some() || settings.iter().any(|other| other.when != *when || other.options.latest_only)
    {
        return Ok(());
    }

    for time in between(when, instant(first.at), instant(case.world.calm_from)) {
        let is_listed = last_view.owed.contains(&time) || last_view.cleared.contains(&time);
        ensure!(is_listed || case.is_settled(time, u64::MAX), "{time} has not succeeded, and is not listed");
    }
    Ok(())
}
