//! The last claim of a schedule: the ledger's, or one that the store has lost and the history proves.
//!
//! A store can lose the claim of a run in a failover, and then record that run's retry or end. Leaders, plans
//! and views all derive the claim again, until the next run replaces it. Nobody writes it: it would get the
//! token of a later term, and so stand for a second attempt.

use simba_backend::{Claim, PlannedInstant};
use simba_core::schedule::{History, Run, RunOutcome, TOLERATED_SKEW, has_time};
use simba_parse::When;
use std::cell::LazyCell;

/// The claim in the `ledger`, or that of the latest run in the history if that is newer.
pub(crate) fn last_claim(ledger: Option<Claim>, history: &History, now: PlannedInstant) -> Option<Claim> {
    let expressions = LazyCell::new(|| claiming_expressions(history));
    let is_lost = |run: &&Run| {
        let is_newer = ledger.is_none_or(|last| last.planned < run.scheduled);
        // A claim from a clock that was far ahead would hold up every run.
        let has_arrived = run.scheduled.saturating_since(now) <= TOLERATED_SKEW;
        is_newer && has_arrived && was_claimed(run, &expressions)
    };
    let latest = history.runs.iter().rev().filter(is_lost).max_by_key(|run| run.scheduled);
    let Some(run) = latest else { return ledger };

    let is_unfinished = run.retried || matches!(run.outcome, RunOutcome::Running | RunOutcome::Interrupted);
    Some(Claim { planned: run.scheduled, token: run.token, finished: !is_unfinished || run.given_up })
}

/// The expressions whose runs were claimed. A fixed delay has no scheduled times, and claims nothing.
fn claiming_expressions(history: &History) -> Vec<When> {
    let patterns = history.plan.iter().map(|plan| plan.pattern.as_str()).chain(history.former_patterns());
    patterns
        .filter_map(|pattern| pattern.parse::<When>().ok())
        .take_while(|when| when.delay().is_none())
        .collect()
}

/// Whether this is the run of a scheduled time.
fn was_claimed(run: &Run, expressions: &[When]) -> bool {
    if !run.is_scheduled_attempt() {
        return false;
    }

    expressions.iter().any(|when| has_time(when, run.scheduled))
}
