//! Who led a job when, with which settings, and which scheduled times follow from that.

use std::{cell::RefCell, collections::BTreeSet, iter::successors, ops::Deref};

use simba::{
    PlannedInstant,
    schedule::{Calendar, Missed, RunOutcome},
};

use super::{
    Judgement,
    evidence::{Attempt, Cause, Entry, Evidence, JobEvidence, Outcome, Settings, Span, Term, TermEnd, View},
    expectation::{self, Expectation},
    instant, millis,
    obstacles::Health,
    spans::Spans,
};

/// A part of a term in which one definition of the job is in force.
#[derive(Debug)]
pub(super) struct Reign<'a> {
    pub(super) term: &'a Term,
    pub(super) settings: &'a Settings,
    pub(super) expression: String,
    /// It includes the rest of a run that outlasts a handover.
    pub(super) span: Span,
    /// Whether the term ends with it. Otherwise a reload does.
    pub(super) ends_term: bool,
    /// When nothing outside the job kept its leader from starting a run. Pauses are not considered.
    pub(super) unhindered: Spans,
    /// How long its leader may then take to start a run, without the spread.
    pub(super) reaction: u64,
}

/// A scheduled time of the expression that was in force.
#[derive(Clone, Copy, Debug)]
pub(super) struct Time {
    pub(super) at: u64,
    /// The index of the last reign that had begun.
    pub(super) reign: usize,
}

/// A successful `trigger --at`, or a `mark-done`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Repair<'a> {
    pub(super) time: u64,
    pub(super) began: u64,
    pub(super) at: u64,
    pub(super) run: Option<&'a Attempt>,
}

/// A job's evidence, and what follows from it.
pub(super) struct Job<'a> {
    seen: &'a JobEvidence,
    pub(super) world: &'a Evidence,
    pub(super) health: &'a [Health],
    pub(super) judgement: &'a RefCell<Judgement>,
    pub(super) reigns: Vec<Reign<'a>>,
    pub(super) times: Vec<Time>,
    /// One for each time.
    pub(super) expectations: Vec<Expectation>,
    /// All that any view has shown.
    pub(super) entries: BTreeSet<Entry>,
    /// When an attempt was in progress, or a retry was pending.
    pub(super) busy: Spans,
    /// The most by which the clock of a host with this job was ever wrong.
    pub(super) skew: u64,
}

impl Deref for Job<'_> {
    type Target = JobEvidence;

    fn deref(&self) -> &JobEvidence {
        self.seen
    }
}

impl<'a> Job<'a> {
    pub(super) fn new(
        world: &'a Evidence,
        health: &'a [Health],
        index: usize,
        judgement: &'a RefCell<Judgement>,
    ) -> Self {
        let seen = &world.jobs[index];
        let clocks = seen.loads.iter().flat_map(|load| &world.nodes[load.node].clock);
        let retry_waits = seen.attempts.iter().filter_map(|attempt| {
            let clock = world.nodes[attempt.node].clock.iter().rfind(|(since, _)| *since <= attempt.end);
            seen.retry_wait_by_clock(attempt, clock.map_or(0, |(_, ahead)| ahead.min(&0).unsigned_abs()))
        });

        let mut job = Self {
            seen,
            world,
            health,
            judgement,
            reigns: seen.terms.iter().flat_map(|term| reigns_of(seen, term, world.end)).collect(),
            times: Vec::new(),
            expectations: Vec::new(),
            entries: seen.views.iter().flat_map(|view| view.history.iter().copied()).collect(),
            busy: seen.attempts.iter().map(Attempt::span).chain(retry_waits).collect(),
            skew: clocks.map(|(_, ahead)| ahead.unsigned_abs()).max().unwrap_or(0),
        };

        for index in 0..job.reigns.len() {
            (job.reigns[index].unhindered, job.reigns[index].reaction) = job.chances_in(&job.reigns[index]);
        }
        job.times = job.list_times();
        job.expectations = expectation::of_each_time(&job);
        job
    }

    /// The last leader's expression counts until another leader has a different one.
    fn list_times(&self) -> Vec<Time> {
        let mut times: Vec<Time> = Vec::new();

        for (index, reign) in self.reigns.iter().enumerate() {
            let from = self.clock_of(reign.term.node, reign.span.start);
            let until = match self.reigns.get(index + 1) {
                Some(next) => self.clock_of(next.term.node, next.span.start),
                None => self.world.end,
            };
            let mut until = until.max(self.clock_of(reign.term.node, reign.span.end));
            // A successor that still has the expression continues it.
            let is_continued =
                self.reigns.get(index + 1).is_none_or(|next| next.expression == reign.expression);
            if let Some(edit) = self.edit_during_run(reign).filter(|_| !is_continued) {
                until = until.min(self.clock_of(reign.term.node, edit));
            }

            let from = times.last().map_or(from, |last| last.at.max(from));
            let later = successors(reign.settings.next_after(from), |time| reign.settings.next_after(*time));
            times.extend(later.take_while(|at| *at <= until).map(|at| Time { at, reign: index }));
        }
        times
    }

    /// When a reload has replaced the expression of this reign for good, while a run kept the reign going.
    pub(super) fn edit_during_run(&self, reign: &Reign<'_>) -> Option<u64> {
        let loads = self.loads.iter().filter(|load| load.node == reign.term.node);
        let during = loads
            .filter(|load| (reign.span.start..reign.span.end.min(reign.term.span.end)).contains(&load.at));
        let expressions = during.filter_map(|load| Some((load.at, load.settings.as_ref()?.when.to_string())));
        let edits = expressions.rev().take_while(|(_, expression)| *expression != reign.expression);
        edits.last().map(|(at, _)| at)
    }

    /// The most by which a clock had been wrong when this time came.
    pub(super) fn skew_at(&self, time: u64) -> u64 {
        let mut steps: Vec<_> =
            self.loads.iter().flat_map(|load| &self.world.nodes[load.node].clock).collect();
        steps.sort_unstable();

        let mut skew = 0;
        for (since, ahead) in steps {
            if *since <= time + skew + super::LAG {
                skew = skew.max(ahead.unsigned_abs());
            }
        }
        skew
    }

    /// What a node's clock showed at this time.
    pub(super) fn clock_of(&self, node: usize, at: u64) -> u64 {
        let clock = self.world.nodes[node].clock.iter().rfind(|(since, _)| *since <= at);
        at.saturating_add_signed(clock.map_or(0, |(_, ahead)| *ahead))
    }

    pub(super) fn reigns_between(&self, from: u64, to: u64) -> impl Iterator<Item = &Reign<'a>> {
        self.reigns.iter().filter(move |reign| reign.span.start <= to && from <= reign.span.end)
    }

    /// Whether a node had a fault while it led, or before it could record what it had done as the leader.
    pub(super) fn has_faulty_leader(&self, from: u64, to: u64) -> bool {
        self.reigns_between(from, to).any(|reign| {
            self.health[reign.term.node]
                .unrecorded
                .touches(from.max(reign.span.start), to.min(reign.span.end))
        })
    }

    pub(super) fn has_lost_write(&self, from: u64, to: u64) -> bool {
        self.lost_writes.iter().any(|lost| lost.start <= to && from <= lost.end)
    }

    pub(super) fn is_paused_between(&self, from: u64, to: u64) -> bool {
        self.pauses.iter().any(|pause| pause.command.start <= to && from <= pause.until + self.skew)
    }

    pub(super) fn is_retired_between(&self, from: u64, to: u64) -> bool {
        self.retirements.iter().any(|at| (from..=to).contains(at))
    }

    pub(super) fn has_new_expression(&self, from: u64, to: u64) -> bool {
        let is_new = |pair: &[Reign<'_>]| {
            pair[0].expression != pair[1].expression && (from..=to).contains(&pair[1].span.start)
        };
        self.reigns.windows(2).any(is_new)
    }

    /// The repairs that count for this time: its own, and its counterpart's if the job has moved since.
    pub(super) fn repairs_for(&self, time: u64) -> impl Iterator<Item = Repair<'_>> {
        self.repairs().filter(move |repair| repair.time == time || self.has_moved(time, repair.time))
    }

    /// The same, and those of later times.
    pub(super) fn repairs_from(&self, time: u64) -> impl Iterator<Item = Repair<'_>> {
        self.repairs().filter(move |repair| repair.time >= time || self.has_moved(time, repair.time))
    }

    /// Whether these times of two expressions are the same run, because each is the nearest to the other.
    pub(super) fn has_moved(&self, time: u64, other: u64) -> bool {
        let is_nearest = |own: u64, to: u64| {
            self.reigns.iter().any(|reign| {
                let neighbours = [reign.settings.last_until(to), reign.settings.next_after(to)];
                neighbours.contains(&Some(own))
                    && neighbours.into_iter().flatten().all(|it| it.abs_diff(to) >= own.abs_diff(to))
            })
        };

        // Later times always run. A fault may delay the record of the edit.
        let mut recorded = self.views.iter().filter_map(|view| view.expression.as_ref());
        is_nearest(time, other)
            && is_nearest(other, time)
            && (self.has_new_expression(time - self.skew - super::LAG, u64::MAX)
                || recorded.any(|(_, since)| time <= *since))
    }

    pub(super) fn is_cancelled(&self, time: u64) -> bool {
        // The command may lose its reply, and the leader its write to the history.
        let is_reported = self.reports.iter().flatten().any(|report| {
            (report.run.scheduled.as_millis(), report.run.outcome) == (time, RunOutcome::Cancelled)
        });
        is_reported
            || self.cancels.iter().any(|(scheduled, _)| *scheduled == time)
            || self.has_entry(time, "cancelled")
    }

    pub(super) fn has_entry(&self, time: u64, outcome: &str) -> bool {
        let retired = self.retired_views.iter().flat_map(|view| &view.history);
        self.entries.iter().chain(retired).any(|entry| entry.scheduled == time && entry.outcome == outcome)
    }

    /// Whether an entry for skipped times stands for this one. The entry does not name its expression, so
    /// there is one answer for each that the job has had.
    pub(super) fn readings(&self, entry: Entry, time: u64) -> impl Iterator<Item = bool> {
        let settings = self.reigns.iter().map(|reign| reign.settings);
        settings.filter(move |settings| settings.has_time(entry.scheduled)).map(move |settings| {
            let times = successors(Some(entry.scheduled), |time| settings.next_after(*time));
            times.take(entry.count).take_while(|other| *other <= time).last() == Some(time)
        })
    }
}

/// A new definition applies when the attempt in progress has ended.
fn reigns_of<'a>(job: &'a JobEvidence, term: &'a Term, end_of_world: u64) -> Vec<Reign<'a>> {
    let attempts = || job.attempts.iter().filter(|run| run.token == term.token);
    let end = attempts().map(|run| run.end).fold(term.span.end, u64::max).min(end_of_world);

    let mut reigns: Vec<Reign<'a>> = Vec::new();
    let loads = job.loads.iter().enumerate();
    for (index, load) in loads.filter(|(_, load)| load.node == term.node && load.at <= term.span.end) {
        let Some(settings) = &load.settings else { continue };
        let running = attempts().rfind(|run| run.load < index && run.end > load.at);
        let start = running.map_or(load.at, |run| run.end).max(term.span.start);
        if start >= term.span.end.min(end) && start > term.span.start {
            break;
        }

        reigns.pop_if(|last| last.span.start == start);
        if let Some(last) = reigns.last_mut() {
            last.span.end = start;
            last.ends_term = false;
        }
        reigns.push(Reign {
            term,
            settings,
            expression: settings.when.to_string(),
            span: start..end,
            ends_term: true,
            unhindered: Spans::default(),
            reaction: 0,
        });
    }
    reigns
}

impl JobEvidence {
    pub(super) fn scheduled(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.attempts.iter().filter(|attempt| attempt.cause == Cause::Schedule)
    }

    /// The first attempt at each scheduled time.
    pub(super) fn first_attempts(&self) -> impl Iterator<Item = &Attempt> {
        let mut seen = BTreeSet::new();
        self.scheduled().filter(move |attempt| seen.insert(attempt.scheduled))
    }

    /// The start of the first attempt in the same term. A retry does not claim its time again.
    pub(super) fn claimed_at(&self, attempt: &Attempt) -> u64 {
        let is_same_run = |run: &&Attempt| (run.token, run.scheduled) == (attempt.token, attempt.scheduled);
        self.scheduled().find(is_same_run).unwrap_or(attempt).start
    }

    pub(super) fn term_of(&self, attempt: &Attempt) -> &Term {
        self.terms.iter().find(|term| term.token == attempt.token).unwrap()
    }

    /// If a retry may follow this attempt, the time from which it certainly does not.
    pub(super) fn retry_deadline(&self, attempt: &Attempt) -> Option<u64> {
        let settings = self.settings_of(attempt);
        let due = if attempt.cause == Cause::Schedule { attempt.scheduled } else { attempt.start };
        let may_retry = attempt.has_failed() && attempt.retry < settings.options.retries.unwrap_or(0);
        let may_wait = match settings.options.missed {
            Missed::UpTo(max) if attempt.cause == Cause::Schedule => max.get() as usize - 1,
            _ => 0,
        };

        let mut later = successors(settings.next_after(due), |time| settings.next_after(*time));
        may_retry.then(|| later.nth(may_wait).unwrap_or(u64::MAX))
    }

    /// How long the run may have waited for its retry after this attempt.
    pub(super) fn retry_wait(&self, attempt: &Attempt) -> Option<Span> {
        self.retry_wait_by_clock(attempt, 0)
    }

    /// The same on a node whose clock is so far `behind`. The deadline of the retries follows that clock.
    pub(super) fn retry_wait_by_clock(&self, attempt: &Attempt, behind: u64) -> Option<Span> {
        let deadline = self.retry_deadline(attempt)?.saturating_add(behind);
        let next =
            self.attempts.iter().find(|next| next.start >= attempt.end && !std::ptr::eq(*next, attempt));

        // A fixed delay has no ledger, so a view knows nothing of a run that the history lacks.
        let is_in_ledger =
            attempt.cause != Cause::Schedule || self.settings_of(attempt).when.delay().is_none();
        let knows_it =
            |view: &View| is_in_ledger || view.history.iter().any(|it| it.scheduled == attempt.scheduled);
        let mut views = self.views_between(attempt.end + super::LAG, u64::MAX);
        let idle = views.find(|view| !view.is_running && knows_it(view));

        let ends =
            [next.map(|next| next.start), idle.map(|view| view.at), Some(self.term_of(attempt).span.end)];
        let end = ends.into_iter().flatten().min()?;
        if end >= self.term_of(attempt).span.end && self.may_hand_over_retry(attempt) {
            return Some(attempt.end..self.end_of_handed_over_wait(attempt, deadline));
        }

        let is_retried = next.is_some_and(|next| next.retry > 0 && next.token == attempt.token);
        Some(attempt.end..if is_retried { next?.start } else { end.min(deadline) })
    }

    /// Whether the term of this failed attempt would pass a pending retry on.
    pub(super) fn may_hand_over_retry(&self, attempt: &Attempt) -> bool {
        let term = self.term_of(attempt);
        attempt.cause == Cause::Schedule
            && self.retry_deadline(attempt).is_some()
            && term.end != TermEnd::Lost
            && attempt.end <= term.span.end
    }

    /// The history shows such a run as running, although the job does not run while it has no leader.
    fn end_of_handed_over_wait(&self, attempt: &Attempt, deadline: u64) -> u64 {
        let left = self.term_of(attempt).span.end;
        let next = self.scheduled().find(|next| next.token > attempt.token);
        let is_pending = |entry: &Entry| entry.scheduled == attempt.scheduled && entry.outcome == "running";
        let settled =
            self.views_between(left + super::LAG, u64::MAX).find(|view| !view.history.iter().any(is_pending));

        match next {
            Some(next) if next.retry > 0 && next.scheduled == attempt.scheduled => next.start,
            _ => [next.map(|next| next.start), settled.map(|view| view.at)]
                .into_iter()
                .flatten()
                .fold(deadline, u64::min),
        }
    }

    pub(super) fn views_between(&self, from: u64, to: u64) -> impl Iterator<Item = &View> {
        self.views.iter().filter(move |view| (from..to).contains(&view.at))
    }

    /// The first success of exactly this time that is not the schedule's own.
    pub(super) fn repair_of(&self, time: u64) -> Option<Repair<'_>> {
        self.repairs().filter(|repair| repair.time == time).min_by_key(|repair| repair.at)
    }

    pub(super) fn repairs(&self) -> impl Iterator<Item = Repair<'_>> {
        let is_repair = |run: &&Attempt| run.cause == Cause::Backfill && run.outcome == Outcome::Succeeded;
        let runs = self.attempts.iter().filter(is_repair);
        let marks = self.marks.iter().filter(|mark| mark.is_done != Some(false));

        runs.map(|run| Repair { time: run.scheduled, began: run.start, at: run.end, run: Some(run) }).chain(
            marks.map(|mark| Repair {
                time: mark.time,
                began: mark.command.start,
                at: mark.command.end,
                run: None,
            }),
        )
    }

    /// When this node had the job enabled.
    pub(super) fn enabled_on(&self, node: usize, world: &Evidence) -> Spans {
        let loads: Vec<_> = self.loads.iter().filter(|load| load.node == node).collect();
        let ends = loads.iter().skip(1).map(|load| load.at).chain([u64::MAX]);

        let enabled = loads.iter().zip(ends).filter(|(load, _)| load.settings.is_some());
        enabled.map(|(load, end)| load.at..end.min(world.nodes[node].life.end).min(world.end)).collect()
    }
}

impl Attempt {
    pub(super) const fn span(&self) -> Span {
        self.start..self.end
    }

    pub(super) const fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Failed | Outcome::TimedOut)
    }
}

impl Settings {
    pub(super) fn next_after(&self, time: u64) -> Option<u64> {
        self.when.next_after(instant(time)).map(PlannedInstant::as_millis)
    }

    pub(super) fn last_until(&self, time: u64) -> Option<u64> {
        self.when.last_until(instant(time)).map(PlannedInstant::as_millis)
    }

    pub(super) fn has_time(&self, time: u64) -> bool {
        self.last_until(time) == Some(time)
    }

    pub(super) fn spread(&self) -> u64 {
        self.options.jitter.map_or(0, millis)
    }

    pub(super) fn initial_delay(&self) -> u64 {
        self.options.initial_delay.map_or(0, millis)
    }

    pub(super) fn retry_delay(&self) -> u64 {
        self.options.retry_delay.map_or(10_000, millis)
    }

    pub(super) const fn may_move(&self) -> bool {
        self.options.balance || self.options.priority.is_some()
    }

    pub(super) fn restarts(&self) -> bool {
        self.options.at_least_once && self.when.delay().is_none()
    }
}
