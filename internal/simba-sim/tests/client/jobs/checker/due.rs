//! Compares what each scheduled time did with what it [had to do](super::expectation).

use simba::schedule::Missed;

use super::{
    Exemption, GRACE, LAG, Verdict, ensure,
    evidence::{Attempt, TermEnd, View},
    expectation::Expectation,
    timeline::Job,
};

impl Job<'_> {
    fn expected(&self) -> impl Iterator<Item = (u64, Expectation)> + Clone {
        self.times.iter().map(|time| time.at).zip(self.expectations.iter().copied())
    }

    /// Whether a term has claimed this time or a later one, and ended or lost its lock before the start.
    fn was_only_claimed(&self, time: u64, by: u64) -> bool {
        let is_unstarted = |claimed: u64| {
            let first_end = self
                .terms
                .iter()
                .map(|term| term.span.end)
                .find(|end| end.saturating_add(self.skew) >= claimed);
            let is_shown =
                ["interrupted", "abandoned", "cancelled"].iter().any(|end| self.has_entry(claimed, end));
            let is_hidden =
                self.terms.iter().any(|term| term.end == TermEnd::Lost) && self.has_entry(claimed, "running");
            let has_started = self.scheduled().any(|run| run.scheduled == claimed && run.start <= by);
            (is_shown || is_hidden) && !has_started && first_end.is_some_and(|end| end <= by)
        };
        self.times.iter().any(|later| {
            later.at >= time && later.at <= by.saturating_add(self.skew) && is_unstarted(later.at)
        })
    }

    /// Whether this first attempt is a restart, because an earlier term has claimed its time in vain.
    pub(super) fn restarts_a_claim(&self, run: &Attempt) -> bool {
        let until = run.end.saturating_add(GRACE);
        let mut views = self.retired_views.iter().chain(&self.views).filter(|view| view.at < until);
        let shows_claim = |view: &View| {
            let entries = || view.history.iter().filter(|entry| entry.scheduled == run.scheduled);
            let is_before_term = view.at + LAG < self.term_of(run).span.start;
            entries().count() > 1 || (is_before_term && entries().any(|entry| entry.outcome == "interrupted"))
        };
        let has_ended_term =
            self.terms.iter().any(|term| (run.scheduled - self.skew..run.start).contains(&term.span.end));

        self.settings_of(run).restarts()
            && has_ended_term
            && self.has_entry(run.scheduled, "interrupted")
            && views.any(shows_claim)
    }

    /// A handover lasts until the new leader has read the records, which it does before its first run.
    fn end_of_handover(&self, run: &Attempt) -> u64 {
        let first = self.attempts.iter().find(|first| first.token == run.token).unwrap_or(run);
        self.first_chance_to_read(self.term_of(run)).min(first.start)
    }

    /// The first time that has come during a graceful handover to this run's term, within the last minute.
    fn delayed_by_handover(&self, run: &Attempt) -> Option<u64> {
        let term = self.term_of(run);
        let last = self.terms.iter().rfind(|last| last.token < term.token)?;
        let end = self.end_of_handover(run);
        let gap = last.span.end - self.skew..end + self.skew + self.world.precision;

        let is_recent = last.end != TermEnd::Lost && run.start < end + GRACE + LAG;
        self.times.iter().map(|time| time.at).find(|time| is_recent && gap.contains(time))
    }

    /// Whether this time has not run as it had to.
    fn is_dropped(&self, time: u64, by: u64) -> bool {
        let Some(run) = self.first_attempts().find(|run| run.scheduled >= time) else { return true };
        if run.start > by {
            return true;
        }

        // Under `last=N` a time collapses only once it is no longer among the last N, and not for a retry.
        let (overtime, _) = self.overtime_before(run);
        let now = self.clock_of(run.node, run.start) + self.skew - overtime;
        let backlog = self.times.iter().filter(|other| (time..=now).contains(&other.at)).count();
        let keeps_it = |missed| matches!(missed, Missed::UpTo(max) if backlog <= max.get() as usize);
        let mut leaders = self.reigns_between(time - self.skew, run.start);
        run.scheduled > time
            && !self.has_new_expression(time - self.skew, run.start)
            && !self.is_paused_between(time, run.start)
            && leaders.all(|reign| keeps_it(reign.settings.options.missed))
    }
}

/// Counts the times from before the calm, by their verdicts.
pub(super) fn count_times(job: &Job<'_>) {
    for (time, expectation) in job.expected().filter(|(time, _)| *time < job.world.calm_from) {
        let name = match expectation {
            Expectation::Runs { by, .. } if job.is_dropped(time, by) && job.was_only_claimed(time, by) => {
                Exemption::ONLY_CLAIMED.0
            }
            Expectation::Runs { was_missed: false, .. } => {
                "judged time: owed, because it arrived under a leader"
            }
            Expectation::Runs { was_missed: true, .. } => "judged time: owed, even if it was missed",
            Expectation::StandsIn => "judged time: missed, but it stands for an owed time",
            Expectation::Superseded => "judged time: a later time stands for it",
            Expectation::Skipped => "judged time: missed, and the policy skips it",
            Expectation::Off => "judged time: the job was paused or off",
            Expectation::Withdrawn => "judged time: a pause or a repair withdrew it",
            Expectation::Retired { .. } => "judged time: the job was retired",
            Expectation::Exempt(exemption) => exemption.0,
        };
        job.count(name, time);
    }
}

pub(super) fn owed_times_run(job: &Job<'_>) -> Verdict {
    for (time, expectation) in job.expected() {
        let Expectation::Runs { by, was_missed } = expectation else { continue };
        let why = if was_missed { "had to be caught up" } else { "arrived under a leader" };
        ensure!(
            !job.is_dropped(time, by) || job.was_only_claimed(time, by),
            "{time} {why}, and has not started by {by}"
        );
    }
    Ok(())
}

pub(super) fn skipped_times_do_not_run(job: &Job<'_>) -> Verdict {
    for (time, expectation) in job.expected() {
        let Some(run) = job.first_attempts().find(|run| run.scheduled == time) else { continue };
        if job.restarts_a_claim(run) {
            continue;
        }

        ensure!(
            expectation != Expectation::Skipped || job.is_excused(time, &[job.has_come_again(run)]),
            "the policy skips {run:?}"
        );
        ensure!(expectation != Expectation::Superseded, "a later time stands for {run:?}");
        ensure!(
            expectation != Expectation::Off || job.is_excused(time, &[job.has_come_again(run)]),
            "the job was paused or off at the time of {run:?}"
        );
        if let Expectation::Retired { at } = expectation {
            ensure!(run.start <= at, "the job was retired before {run:?}");
        }
    }
    Ok(())
}

/// A leader runs only the latest time that is due, or the last N. And it runs none early.
pub(super) fn no_backlog_runs(job: &Job<'_>) -> Verdict {
    for run in job.first_attempts() {
        let settings = job.settings_of(run);
        let now = job.clock_of(run.node, run.start);
        let is_stepped = job.world.nodes[run.node].clock.len() > 1;

        // A restart does not wait for a time that a leader with a faster clock has claimed.
        let (_, has_come) = job.has_come_again(run);
        // Nor does a time of another expression that such a leader has handed over.
        let is_inherited = !settings.has_time(run.scheduled);
        let is_clock_wrong = is_stepped
            || (has_come && job.restarts_a_claim(run))
            || (is_inherited && run.scheduled <= run.start + job.skew);
        ensure!(
            run.scheduled <= now
                || job.is_excused(run.start, &[(Exemption::CLOCK_WAS_WRONG, is_clock_wrong)]),
            "{run:?} starts early"
        );

        let max = match settings.options.missed {
            Missed::UpTo(max) => max.get() as usize,
            _ => 1,
        };
        // A repair settles only its own time, and an expression counts once a leader has recorded it.
        let could_run = |(time, expectation): &(u64, Expectation)| {
            let is_repaired = job.repairs_for(*time).any(|repair| repair.began <= run.start);
            let is_unrecorded = *expectation == Expectation::Exempt(Exemption::FIRST_START);
            settings.has_time(*time) && !is_repaired && !is_unrecorded
        };
        let later =
            job.expected().filter(could_run).map(|(time, _)| time).filter(|time| *time > run.scheduled);
        let (_, overtime) = job.overtime_before(run);
        let is_backlog =
            |now: u64| later.clone().nth(max - 1).is_some_and(|time| time + LAG + overtime < now);
        if !is_backlog(now) {
            continue;
        }

        // The times that pass during a handover run one after the other. A restart keeps its time, even if
        // its first attempt was only claimed.
        let follows_handover =
            job.end_of_handover(run) + GRACE + LAG > run.start && now < run.scheduled + GRACE + LAG;
        let is_restart = job.restarts_a_claim(run);
        let is_delayed = job.health[run.node].unready.touches(run.start - LAG, run.start);
        let is_unrecorded = is_inherited && job.has_faulty_leader(run.scheduled, run.scheduled);
        // For a minute, the policy counts the times before one that a handover has delayed by themselves.
        let is_divided = job.delayed_by_handover(run).is_some_and(|delayed| {
            let earlier =
                job.expected().filter(could_run).filter(|(time, _)| (run.scheduled..delayed).contains(time));
            run.scheduled < delayed && earlier.count() <= max
        });
        // The leader has chosen the run before its spread, which does not follow the wall clock.
        let spread = run.start - settings.spread() - LAG..=run.start;
        let mut steps = job.world.nodes[run.node].clock.iter().skip(1).map(|(at, _)| *at);
        let has_jumped = steps.any(|at| spread.contains(&at) && !is_backlog(job.clock_of(run.node, at - 1)));
        let exemptions = [
            (Exemption::ADMITTED_BEFORE, is_delayed),
            (Exemption::JUMP_IN_SPREAD, has_jumped),
            (Exemption::UNRECORDED_EXPRESSION, is_unrecorded),
            (Exemption::DIVIDED_BACKLOG, is_divided),
        ];
        ensure!(
            follows_handover || is_restart || job.is_excused(run.start, &exemptions),
            "{run:?} starts although later times stand for it"
        );
    }
    Ok(())
}
