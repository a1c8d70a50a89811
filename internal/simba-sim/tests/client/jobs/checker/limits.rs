//! Runs keep to their locks, slots, `max_running` and time limits.

use super::{
    Exemption, LAG, Skip, Verdict, ensure,
    evidence::{Attempt, Cause, JobEvidence, Outcome},
    millis,
    obstacles::attempts_on,
    timeline::Job,
};

impl Job<'_> {
    /// The attempts of all jobs that have the same lock as this one.
    fn rivals_of(&self, attempt: &Attempt) -> impl Iterator<Item = (&JobEvidence, &Attempt)> {
        let lock = &self.settings_of(attempt).options.lock;
        let all = self.world.jobs.iter().flat_map(|job| job.attempts.iter().map(move |run| (job, run)));
        all.filter(move |(job, run)| lock.is_some() && job.settings_of(run).options.lock == *lock)
    }
}

pub(super) fn runs_exclude_each_other(job: &Job<'_>) -> Verdict {
    for attempt in &job.attempts {
        let is_running = |run: &Attempt| run.span().contains(&attempt.start);
        ensure!(
            job.attempts.iter().filter(|run| is_running(run)).count() <= 1,
            "{attempt:?} overlaps another run"
        );

        let holders = job.rivals_of(attempt).filter(|(_, run)| is_running(run)).count();
        let slots = job.settings_of(attempt).options.slots.unwrap_or(1) as usize;
        ensure!(holders <= slots, "{holders} runs hold the lock with {attempt:?}");
    }
    Ok(())
}

/// Lowering the limit interrupts no run.
pub(super) fn max_running_holds(job: &Job<'_>) -> Verdict {
    for attempt in &job.attempts {
        let limits = &job.world.nodes[attempt.node].limits;
        let Some(&(since, Some(limit))) = limits.iter().rfind(|(since, _)| *since <= attempt.start) else {
            continue;
        };

        let running = attempts_on(job.world, attempt.node).filter(|run| run.span().contains(&attempt.start));
        if running.count() <= limit as usize || job.skips(Skip::NEW_LIMIT, attempt.start < since + LAG) {
            continue;
        }

        let is_delayed = job.health[attempt.node].disturbed.covers(since + LAG, attempt.start);
        ensure!(
            job.is_excused(attempt.start, &[(Exemption::ADMITTED_BEFORE, is_delayed)]),
            "{attempt:?} exceeds max_running = {limit}"
        );
    }
    Ok(())
}

/// Under a lock without slots, an upload does not start between two attempts of its dump on the same node.
pub(super) fn a_retry_keeps_its_position(job: &Job<'_>) -> Verdict {
    for failed in job.scheduled().filter(|run| job.settings_of(run).options.slots.is_none()) {
        let Some(retry) = job.next_attempt(failed).filter(|next| next.token == failed.token) else {
            continue;
        };

        for (other, run) in job.rivals_of(failed).filter(|(other, _)| other.name != job.name) {
            // A run has the position of the first time that has collapsed into it.
            let last = other.scheduled().rfind(|last| last.start < run.start).map(|last| last.scheduled);
            let position = last.and_then(|last| other.settings_of(run).next_after(last));
            let is_later = run.cause == Cause::Schedule
                && run.retry == 0
                && position.min(Some(run.scheduled)) > Some(failed.scheduled);
            let is_between = (failed.end..retry.start).contains(&run.start);
            ensure!(!is_later || !is_between || run.node != failed.node, "{run:?} overtakes {retry:?}");
        }
    }
    Ok(())
}

pub(super) fn time_limits_hold(job: &Job<'_>) -> Verdict {
    for attempt in job.attempts.iter().filter(|attempt| attempt.end != Attempt::UNFINISHED) {
        let limit = job.settings_of(attempt).options.timeout.map_or(u64::MAX, millis);
        let lasted = attempt.end - attempt.start;
        let noticed = job.noticed_end(attempt) - attempt.start;
        let is_early = attempt.outcome == Outcome::TimedOut && noticed + job.world.precision < limit;
        ensure!(!is_early, "{attempt:?} is stopped before its time limit");

        let freezes = &job.world.nodes[attempt.node].freezes;
        let was_frozen = freezes.iter().any(|freeze| (freeze.start..=freeze.end).contains(&attempt.end));
        ensure!(
            lasted.saturating_sub(job.world.precision) <= limit || job.skips(Skip::FROZEN_LIMIT, was_frozen),
            "{attempt:?} exceeds its time limit"
        );
    }
    Ok(())
}
