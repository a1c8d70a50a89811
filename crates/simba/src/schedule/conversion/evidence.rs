//! What version 0.2.0 makes of a job's records.

use std::{cell::LazyCell, iter::successors, time::Duration};

use simba_backend::{Claim, FencingToken, PlannedInstant};
use simba_core::schedule::{
    Account, Calendar, History, LastRun, Pause, Run, RunOutcome, TOLERATED_SKEW, has_time,
};
use simba_parse::When;

use super::{Circumstances, OldRecords};
use crate::schedule::job_status::{GRACE, between, earlier, end, later};

/// Without a time limit, a run may take this long, or twice as long as the longest recent success.
const USUAL_RUN: Duration = Duration::from_secs(3_600);

/// After this many long runs in a row, a job is overrunning.
const OVERRUNS: usize = 3;

pub(super) struct Old<'a> {
    /// With the run of the last claim, and with the interruption of each run whose term is over.
    pub(super) history: History,
    /// The claim in the ledger.
    pub(super) claim: Option<Claim>,
    pub(super) pause: Option<&'a Pause>,
    pub(super) account: Account<When>,
    /// The current expression, and then the earlier ones.
    pub(super) expressions: Vec<When>,
    /// The token of the term that leads the job. One may have begun after the lease was read.
    pub(super) leader: Option<FencingToken>,
    led_for: Duration,
    pub(super) now: PlannedInstant,
}

impl<'a> Old<'a> {
    /// `None` if the job's expression is unknown.
    pub(super) fn of(
        records: &OldRecords,
        pause: Option<&'a Pause>,
        Circumstances { lease, fallback, now, .. }: Circumstances<'_>,
    ) -> Option<Self> {
        let mut history = records.history.clone();
        history.replaced = history.replaced.min(Some(now));

        let planned = history.plan.as_ref().and_then(|plan| plan.pattern.parse().ok());
        let when: When = planned.or_else(|| records.announced.as_ref().or(fallback).cloned())?;

        let claim = records.claim;
        let claimed =
            claim.and_then(|claim| Some(Run::of_claim(LastRun::read(claim, Some(&when))?, claim.token)));
        let term = lease.filter(|lease| lease.held.is_some()).map(|lease| lease.token);
        history.settle(claimed, |run| Some(run) == term || lease.is_some_and(|lease| run > lease.token));

        let mut account =
            Account::of_records(when.clone(), last_claim(claim, &history, now), &history, pause, now);
        settle_counterparts(&mut account, &history, now);

        let former = history.former_patterns().filter_map(|text| text.parse().ok());
        Some(Self {
            expressions: std::iter::once(when).chain(former).collect(),
            leader: term.or(history.runs.iter().find(|run| run.is_in_progress()).map(|run| run.token)),
            led_for: lease.and_then(|lease| lease.held.as_ref()).map_or_default(|held| held.held_for),
            history,
            claim,
            pause,
            account,
            now,
        })
    }

    /// The ledger has no start, and the run may have waited for long. So it hangs only once its earliest
    /// possible start is too long ago for any run.
    pub(super) fn assumed_start(&self) -> PlannedInstant {
        let runs = || self.history.runs.iter();
        let earliest = runs().map(end).fold(earlier(self.now, self.led_for), Ord::max);

        let durations =
            runs().filter(|run| run.outcome == RunOutcome::Succeeded).filter_map(|run| run.duration);
        let usual = durations.max().unwrap_or_default().saturating_mul(2);
        let longest =
            self.history.plan.as_ref().and_then(|plan| plan.timeout).unwrap_or(usual).max(USUAL_RUN);

        let hangs = later(earliest, longest.saturating_add(GRACE)).is_some_and(|time| time <= self.now);
        if hangs { earliest } else { self.now }
    }

    /// How many of the last runs in a row took longer than the time to the next, up to three.
    pub(super) fn overruns(&self) -> usize {
        let since = self.history.plan.as_ref().map(|plan| plan.since);
        let is_long = |run: &&Run| {
            let next = self.account.calendar().next_after(run.scheduled);
            // Runs under an earlier expression say nothing about this one.
            run.started >= since && next.is_some_and(|next| run.duration > Some(between(run.scheduled, next)))
        };

        let runs = self.history.runs.iter().filter(|run| run.is_scheduled_success());
        runs.take(OVERRUNS).take_while(is_long).count()
    }

    /// A run that catches up on yesterday does not serve a later time that was due before it started.
    pub(super) fn served_until(&self) -> Option<PlannedInstant> {
        let when = self.account.calendar();
        let served = self.history.served_until()?;
        let is_its_run = |run: &&Run| run.is_scheduled_success() && end(run) == served;
        let was_behind =
            |run: &Run| when.next_after(run.scheduled).is_some_and(|next| Some(next) < run.started);

        let Some(run) = self.history.runs.iter().find(is_its_run) else { return Some(served) };
        if !was_behind(run) {
            // By a clock that was set back while it waited, a run may end before its own time.
            return Some(served.max(run.scheduled));
        }

        // An operator may have repaired the next times while that run waited.
        let next_repaired =
            |time: &PlannedInstant| when.next_after(*time).filter(|next| self.account.has_succeeded(*next));
        successors(Some(run.scheduled), next_repaired).last()
    }
}

/// The claim in the `ledger`, or that of the latest run in the history if a failover has lost it.
fn last_claim(ledger: Option<Claim>, history: &History, now: PlannedInstant) -> Option<Claim> {
    // A fixed delay has no scheduled times, and claims nothing.
    let expressions = LazyCell::new(|| {
        let patterns = history.plan.iter().map(|plan| plan.pattern.as_str()).chain(history.former_patterns());
        let parsed = patterns.filter_map(|pattern| pattern.parse::<When>().ok());
        Vec::from_iter(parsed.take_while(|when| when.delay().is_none()))
    });
    let is_lost = |run: &&Run| {
        let is_newer = ledger.is_none_or(|last| last.planned < run.scheduled);
        // A claim from a clock that was far ahead would hold up every run.
        let has_arrived = run.scheduled.saturating_since(now) <= TOLERATED_SKEW;
        let was_claimed = || expressions.iter().any(|when| has_time(when, run.scheduled));
        is_newer && has_arrived && run.is_scheduled_attempt() && was_claimed()
    };

    let latest = history.runs.iter().rev().filter(is_lost).max_by_key(|run| run.scheduled);
    let Some(run) = latest else { return ledger };

    let is_unfinished = run.retried || matches!(run.outcome, RunOutcome::Running | RunOutcome::Interrupted);
    Some(Claim { planned: run.scheduled, token: run.token, finished: !is_unfinished || run.given_up })
}

/// A repair also counts for its time under the other expression that the job has had.
fn settle_counterparts(account: &mut Account<When>, history: &History, now: PlannedInstant) {
    let Some(plan) = history.plan.as_ref().filter(|_| history.repairs().next().is_some()) else { return };
    let (other, changed) = if plan.pattern == account.calendar().to_string() {
        (history.other_pattern(), plan.since)
    } else {
        (Some(plan.pattern.as_str()), now)
    };

    if let Some(other) = other.and_then(|text| text.parse().ok()) {
        account.read_move(history, &other, changed);
    }
}
