//! Records the scheduled times that do not run, and reports final outcomes to callbacks and alerts.

use simba_core::schedule::{Calendar, Run, RunOutcome, Span, has_time};
use simba_parse::When;

use super::term_runner::TermRunner;
use crate::{
    driver::Event,
    redact::redact,
    schedule::{alerts::are_lost_days, work::OnOutcome},
};

impl TermRunner<'_> {
    pub(super) fn record_missed(&self, times: Option<Span>) {
        if let Some(times) = times {
            self.record_skipped(self.missed_entry(times));
        }
    }

    fn missed_entry(&self, times: Span) -> Run {
        let mut run = Run::skipped(times, self.term.token(), RunOutcome::Missed);
        run.lost_days = are_lost_days(&run, &self.plan.when, self.options, self.began_at);
        run
    }

    /// Writes lost days before a claim passes over them, since no later leader could find them after a crash.
    /// Other missed times are not worth delaying a run.
    pub(super) async fn save_lost_days(&self, missed: Option<Span>) {
        if let Some(entry) = missed.map(|times| self.missed_entry(times))
            && entry.lost_days
        {
            self.record_skipped(entry);
        }

        // The takeover may have found some too.
        if self.journal.has_unsaved_decision() && self.journal.history().runs.iter().any(|run| run.lost_days)
        {
            // The journal reports a failure.
            drop(self.journal.saved().await);
        }
    }

    pub(super) fn record_paused(&self, times: Span, reason: Option<String>) {
        let mut run = Run::skipped(times, self.term.token(), RunOutcome::Paused);
        run.error = reason;
        self.record_skipped(run);
    }

    /// Records and reports scheduled times that did not run, unless this leader or an earlier one has done
    /// that.
    fn record_skipped(&self, run: Run) {
        let history = self.journal.history();
        if history.covers_skipped(&run) {
            return;
        }
        self.record(run.clone());

        let first = run.scheduled;
        let is_continued =
            history.runs.iter().any(|known| known.outcome == run.outcome && known.scheduled == first);
        if run.outcome == RunOutcome::Missed && !history.was_blocked(&run) {
            self.report_missed(&run);
        } else if run.outcome == RunOutcome::Paused && !is_continued {
            self.notice(Some(first), "skipped by a pause, as are all later runs until the pause ends");
        }
    }

    /// Reports missed times, except those that an operator has repaired or marked as done.
    pub(super) fn report_missed(&self, run: &Run) {
        let history = self.journal.history();
        let mut done: Vec<_> = history.successes().filter(|time| run.covers(*time)).collect();
        done.sort_unstable();

        // The times may be those of an earlier expression.
        let former = history.former_patterns().filter_map(|pattern| pattern.parse::<When>().ok());
        let mut expressions = [self.plan.when.clone()].into_iter().chain(former);
        let has_these_times = |when: &When| {
            let times = Span::of(when, run.scheduled, run.last_time());
            has_time(when, run.scheduled) && times.is_some_and(|times| run.clone().with_times(times) == *run)
        };
        let when = if done.is_empty() { None } else { expressions.find(has_these_times) };
        let Some(when) = when else { return self.report(run) };

        let mut first = Some(run.scheduled);
        let mut missed = Vec::new();
        for time in done.into_iter().filter(|time| has_time(&when, *time)) {
            missed.extend(first.and_then(|first| Span::before(&when, first, time)));
            first = when.next_after(time);
        }
        missed.extend(first.and_then(|first| Span::of(&when, first, run.last_time())));

        for times in missed {
            self.report(&run.clone().with_times(times));
        }
    }

    fn listeners(&self) -> impl Iterator<Item = &OnOutcome> {
        self.plan.extras.on_outcome.iter().chain(self.context.for_alerts.get())
    }

    pub(super) fn has_listener(&self) -> bool {
        self.listeners().next().is_some()
    }

    /// Passes a final outcome to the user's callback, and to the alerts.
    pub(super) fn report(&self, run: &Run) {
        if !self.has_listener() {
            return;
        }

        let mut run = run.clone();
        if !run.manual {
            // Only the history knows the attempts of earlier terms.
            run.attempt = run.attempt.max(self.journal.history().attempts(run.scheduled));
        }

        for error in self.listeners().filter_map(|listener| listener.call(&run).err()) {
            self.publish(Event::ListenerPanicked {
                name: self.term.name().clone(),
                error: redact(&error).into(),
            });
        }
    }
}
