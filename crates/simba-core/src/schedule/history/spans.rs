//! Joins consecutive failures in the archive into spans, and takes successes out of them.
//!
//! # The problem
//! A job that fails every five minutes fills the archive in one night, and pushes out runs that are owed.
//!
//! # Wrong answers
//! * *Join any neighbours.* A time between them may have succeeded, and a repair would run it again.
//! * *Leave a repaired time in its span.* The history would have to remember that repair for ever.
//!
//! # The idea
//! A span has the form of missed times. It has every time of one calendar between its ends, and only times
//! that nothing but an operator will start again.
//!
//! # Limits
//! A span has no starts. Its times are known while the history remembers its expression; after that the list
//! of owed times says that it is cut.

use alloc::vec::Vec;

use simba_backend::PlannedInstant;

use super::History;
use crate::schedule::{
    archive::ARCHIVED,
    calendar::{Calendar, Span, has_time, times_from},
    run::Run,
};

impl History {
    /// Joins and splits the archive's spans. `parse` reads an expression.
    #[doc(hidden)]
    pub fn compact<C: Calendar>(&mut self, parse: impl Fn(&str) -> Option<C>) {
        let Some((plan, archive)) = self.plan.as_ref().zip(self.archive.as_ref()) else { return };
        let Some(current) = parse(&plan.pattern) else { return };
        let former: Vec<C> = self.former_patterns().filter_map(parse).collect();

        // The last run may still restart, and the times after it stay settled only by their entries.
        let last_run = self.runs.iter().find(|run| run.is_scheduled_attempt()).map(|run| run.scheduled);
        let is_past = |run: &Run| !run.manual && Some(run.last_time()) < last_run;

        let mut runs: Vec<Run> = archive.runs().collect();
        for at in (0..runs.len()).rev() {
            // Scattered repairs must not fill the archive with pieces.
            if is_past(&runs[at])
                && let Some(parts) = self.split(&runs[at], &current, &former)
                && (parts.len() <= 1 || runs.len() + parts.len() <= ARCHIVED / 2)
            {
                runs.splice(at..=at, parts);
            }
        }

        let may_join = |run: &Run| is_past(run) && run.scheduled >= plan.since && self.may_join(run);
        runs.dedup_by(|older, newer| {
            let count = older.missed.max(1).saturating_add(newer.missed.max(1));
            let joins = (older.outcome, older.uncertain) == (newer.outcome, newer.uncertain)
                && count < Span::COUNTED
                && may_join(older)
                && may_join(newer)
                && has_time(&current, older.last_time())
                && current.next_after(older.last_time()) == Some(newer.scheduled);
            if joins {
                let span = Span { first: older.scheduled, last: newer.last_time(), count };
                *newer = newer.clone().with_times(span);
            }
            joins
        });

        let mut archive = archive.clone();
        archive.set_runs(&runs);
        self.set_archive(archive);
    }

    /// Whether this is a failure that can do without an entry of its own. Readers look for that entry while
    /// the log has the run too, and only its start shows that it has followed the last manual run.
    fn may_join(&self, run: &Run) -> bool {
        let is_in_log = self.runs.iter().any(|other| !other.manual && other.scheduled == run.scheduled);
        let cleared = self.cleared_until();
        run.has_failed() && !is_in_log && !(Some(run.scheduled) <= cleared && cleared < run.started)
    }

    /// What is left of a span without its successes, newest first. `None` if it stays as it is.
    fn split<C: Calendar>(&self, run: &Run, current: &C, former: &[C]) -> Option<Vec<Run>> {
        let successes: Vec<_> = self.successes().filter(|time| run.covers(*time)).collect();
        if successes.is_empty() || run.missed >= Span::COUNTED {
            return None;
        }

        let calendar = self.calendar_of(run, current, former)?;
        let times: Vec<_> = times_from(calendar, run.scheduled).take(run.missed as usize).collect();
        let part = |times: &[PlannedInstant]| {
            let span =
                Span { first: *times.first()?, last: *times.last()?, count: times.len().try_into().ok()? };
            Some(run.clone().with_times(span))
        };
        Some(times.rsplit(|time| successes.contains(time)).filter_map(part).collect())
    }

    /// The calendar that has the times of a span. An edit may keep their ends and their number, so failures
    /// from before the plan prefer a `former` one.
    pub(in crate::schedule) fn calendar_of<'a, C: Calendar>(
        &self,
        run: &Run,
        current: &'a C,
        former: &'a [C],
    ) -> Option<&'a C> {
        let span = Span { first: run.scheduled, last: run.last_time(), count: run.missed };
        let has_them = |calendar: &&C| {
            has_time(*calendar, span.first) && Span::of(*calendar, span.first, span.last) == Some(span)
        };

        let is_former = run.has_failed() && self.plan.as_ref().is_some_and(|plan| span.first < plan.since);
        former.iter().filter(|_| is_former).chain([current]).chain(former).find(has_them)
    }
}
