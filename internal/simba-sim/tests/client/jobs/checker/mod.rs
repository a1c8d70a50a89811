//! The invariants of jobs. The checker reads the store's writes in their order, so it guesses no order of
//! events. It never calls `step`.
//!
//! | file | what must hold |
//! |---|---|
//! | `times` | each write keeps every time in one place, and gives one up only for a reason |
//! | `starts` | each written start is allowed, and comes as soon as it can |
//! | `effects` | the work, the hooks, the commands and the views agree with the writes |
//! | `alerts` | an alert is written with its cause, and reaches each route |
//! | `outside` | without any write: runs do not overlap or repeat, and each time has run, is listed or settled |
//!
//! A rule names the [regimes](Regime) in which it holds. Any violation fails its world. The only tolerance is
//! an [`Exception`], which each sweep counts.

mod alerts;
mod effects;
mod outside;
mod starts;
mod times;

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    iter::successors,
    time::Duration,
};

use simba::{
    PlannedInstant,
    schedule::{Calendar, When},
};
use simba_core::job::{Kind, Spans};

use super::evidence::{
    Attempt, Cause, Evidence, JobEvidence, NodeEvidence, Outcome, Record, RecordedRun, Regime, Span, Term,
    Write,
};

/// How long a few calls to the store take without a fault.
const LAG: u64 = 3_000;
/// How late a run may be before it is overdue.
const GRACE: u64 = 60_000;

/// What no design can prevent.
#[derive(Clone, Copy, Debug)]
struct Exception(&'static str);

impl Exception {
    const NO_WORK: Self = Self("exception: a term ended between the write of a start and its work");
    const NO_END: Self = Self("exception: a process ended before it could write the end of an attempt");
    const NO_HOOK: Self = Self("exception: a term ended between a write and its hook");
    const NO_RECEIPT: Self = Self("exception: a sender could not record its delivery in time");
    const NO_SENDER: Self = Self("exception: no node could reach a recipient");
    const ADMITTED: Self = Self("exception: a run had its place before max_running was lowered");
    const FROZEN: Self = Self("exception: a frozen process passed a time limit");
}

/// The first violation of a rule.
type Verdict = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($text:tt)*) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($text)*));
        }
    };
}
use ensure;

type Rule = (&'static str, &'static [Regime], fn(&Case<'_>) -> Verdict);

const ALL: &[Regime] = &[Regime::Exact, Regime::WrongClocks, Regime::LostWrites];
const DURABLE: &[Regime] = &[Regime::Exact, Regime::WrongClocks];
const EXACT: &[Regime] = &[Regime::Exact];

macro_rules! rules {
    ($($group:ident::$rule:ident in $regimes:ident,)*) => { &[$((stringify!($rule), $regimes, $group::$rule)),*] };
}

const RULES: &[Rule] = rules![
    times::times_have_one_place in ALL,
    times::no_time_vanishes in ALL,
    times::no_time_is_invented in DURABLE,
    times::only_leaders_move_the_cursor in DURABLE,
    times::times_are_given_up_for_a_reason in EXACT,
    times::late_times_follow_the_policy in EXACT,
    starts::times_start_once in DURABLE,
    starts::retries_and_restarts_are_allowed in DURABLE,
    starts::retries_and_restarts_happen in EXACT,
    starts::a_retry_keeps_its_position in EXACT,
    starts::manual_runs_are_asked_for in DURABLE,
    starts::pauses_hold in EXACT,
    starts::delays_are_kept in EXACT,
    starts::starts_are_prompt in EXACT,
    starts::jobs_settle_down in ALL,
    effects::work_follows_its_start in ALL,
    effects::starts_lead_to_work in DURABLE,
    effects::outcomes_are_true in ALL,
    effects::successes_are_recorded in DURABLE,
    effects::hooks_run_once in DURABLE,
    effects::commands_tell_the_truth in DURABLE,
    effects::views_show_the_record in EXACT,
    effects::advice_is_harmless in DURABLE,
    alerts::failures_have_alerts in DURABLE,
    alerts::alerts_have_causes in EXACT,
    alerts::late_runs_have_alerts in EXACT,
    alerts::hung_runs_have_alerts in EXACT,
    alerts::alerts_are_delivered in DURABLE,
    alerts::deliveries_have_alerts in DURABLE,
    alerts::outages_are_reported in ALL,
    outside::runs_exclude_each_other in ALL,
    outside::max_running_holds in ALL,
    outside::time_limits_hold in ALL,
    outside::no_time_runs_twice in DURABLE,
    outside::every_time_is_accounted_for in EXACT,
];

pub(super) fn rule_names() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|(name, ..)| *name)
}

#[derive(Debug, Default)]
pub(super) struct Judgement {
    /// The first one of each rule in each job.
    pub(super) violations: Vec<String>,
    /// The judged writes, and the uses of each exception.
    pub(super) counts: BTreeMap<&'static str, u64>,
}

/// Applies the rules with these names.
pub(super) fn judge(world: &Evidence, names: &[&str]) -> Judgement {
    for name in names {
        assert!(rule_names().any(|known| known == *name), "there is no rule {name}");
    }

    let judgement = RefCell::<Judgement>::default();
    for job in &world.jobs {
        *judgement.borrow_mut().counts.entry("judged write").or_default() += job.writes.len() as u64;

        let case = Case { world, job, judgement: &judgement };
        for (name, _, rule) in
            RULES.iter().filter(|(name, regimes, _)| names.contains(name) && regimes.contains(&world.regime))
        {
            if let Err(text) = rule(&case) {
                judgement.borrow_mut().violations.push(format!("{name}: {text} ({})", job.name));
            }
        }
    }
    judgement.into_inner()
}

/// One job in its world.
struct Case<'a> {
    world: &'a Evidence,
    job: &'a JobEvidence,
    judgement: &'a RefCell<Judgement>,
}

/// A write of a job that is retired neither before nor after it.
#[derive(Clone, Copy)]
struct Change<'a> {
    write: &'a Write,
    old: &'a Record,
    new: &'a Record,
}

impl<'a> Case<'a> {
    /// Returns whether the exception applies, and counts it then.
    fn excepts(&self, Exception(name): Exception, applies: bool) -> bool {
        if applies {
            *self.judgement.borrow_mut().counts.entry(name).or_default() += 1;
        }
        applies
    }

    fn changes(&self) -> impl DoubleEndedIterator<Item = Change<'a>> + use<'a> {
        self.job.writes.iter().filter_map(|write| {
            let old = write.old.as_ref().filter(|old| !old.is_retired() && !write.new.is_retired())?;
            Some(Change { write, old, new: &write.new })
        })
    }

    /// Each write that has started an attempt.
    fn starts(&self) -> impl DoubleEndedIterator<Item = (&'a Write, &'a RecordedRun)> + use<'a> {
        self.job.writes.iter().filter_map(|write| {
            let run = write.new.run.as_ref().filter(|run| run.retry.is_none())?;
            let known = write.old.as_ref().and_then(|old| old.run.as_ref());
            known.is_none_or(|known| known.attempt != run.attempt).then_some((write, run))
        })
    }

    /// The work that has followed this start.
    fn work_of(&self, (write, run): (&Write, &RecordedRun)) -> Option<&'a Attempt> {
        let is_later_start = |(other, next): &(&Write, &RecordedRun)| {
            other.number > write.number && next.token == run.token && next.attempt != run.attempt
        };
        let until = self.starts().find(is_later_start).map_or(u64::MAX, |(next, _)| next.at);
        self.job.attempts.iter().find(|work| {
            (work.token, work.scheduled, work.retry)
                == (run.token.get(), run.scheduled.as_millis(), run.retries)
                && (work.cause == Cause::Schedule) == (run.kind == Kind::Scheduled)
                && (write.at..until).contains(&work.start)
        })
    }

    /// The work of an attempt that a record or its log names.
    fn work_by_start(&self, token: u64, started: Option<PlannedInstant>) -> Option<&'a Attempt> {
        let mut starts =
            self.starts().filter(|(_, run)| (run.token.get(), Some(run.started)) == (token, started));
        starts.find_map(|start| self.work_of(start))
    }

    fn node(&self, node: usize) -> &'a NodeEvidence {
        &self.world.nodes[node]
    }

    fn term(&self, node: usize, token: u64) -> Option<&'a Term> {
        self.job.terms.iter().rfind(|term| (term.node, term.token) == (node, token))
    }

    /// Whether the node has met a fault that can still delay it in this span.
    fn has_fault(&self, node: usize, span: &Span) -> bool {
        let known = self.node(node);
        let faults = [&known.store_faults, &known.freezes, &known.outages];
        let aftermath = self.world.renew + LAG;
        let mut faults = faults.into_iter().flatten();
        faults.any(|fault| fault.start <= span.end && span.start <= fault.end.saturating_add(aftermath))
    }

    /// Whether the node had no undisturbed moment between these two times.
    fn had_no_time(&self, node: usize, from: u64, until: u64) -> bool {
        let moments = (from..until.min(self.world.end)).step_by(500);
        until != u64::MAX
            && !moments.into_iter().any(|at| at + LAG <= until && !self.has_fault(node, &(at..at + LAG)))
    }

    /// Whether the work has succeeded for this time, or an operator has marked it, until then.
    fn is_settled(&self, time: u64, until: u64) -> bool {
        let is_success = |work: &Attempt| {
            (work.scheduled, work.outcome) == (time, Outcome::Succeeded)
                && work.cause != Cause::Trigger
                && work.end <= until
        };
        let mut marks = self.job.marks.iter().filter(|mark| mark.is_done != Some(false));
        self.job.attempts.iter().any(is_success)
            || marks.any(|mark| mark.time == time && mark.command.start <= until)
    }

    /// When the job was last retired before this time.
    fn born_before(&self, time: u64) -> u64 {
        let retirements = self.job.writes.iter().filter(|write| write.new.is_retired() && write.at <= time);
        retirements.map(|write| write.at).next_back().unwrap_or(0)
    }
}

impl Change<'_> {
    /// The scheduled times that the cursor has passed, under the expression of each.
    fn arrived(self) -> BTreeSet<u64> {
        let Self { old, new, .. } = self;
        let edited_at = if old.since == new.since { new.cursor } else { new.since.min(new.cursor) };
        let former = between(&old.plan.when, old.cursor, edited_at);
        former.into_iter().chain(between(&new.plan.when, edited_at.max(old.cursor), new.cursor)).collect()
    }

    fn is_edit(self) -> bool {
        self.old.since != self.new.since || self.old.plan.when != self.new.plan.when
    }
}

/// The times of an expression after one time and up to another.
fn between(when: &When, after: PlannedInstant, until: PlannedInstant) -> Vec<u64> {
    let times = successors(when.next_after(after), |time| when.next_after(*time));
    times.take_while(|time| *time <= until).map(PlannedInstant::as_millis).collect()
}

/// Each time of these spans, with its label.
fn listed<L: Copy>(spans: &Spans<When, L>) -> Vec<(u64, L)> {
    let mut all = Vec::new();
    for span in spans.iter() {
        let inner = between(&span.when, span.first, span.last);
        let times =
            BTreeSet::from_iter([span.first.as_millis(), span.last.as_millis()].into_iter().chain(inner));
        all.extend(times.into_iter().map(|time| (time, span.label)));
    }
    all
}

fn times_of<L: Copy>(spans: &Spans<When, L>) -> Vec<u64> {
    listed(spans).into_iter().map(|(time, _)| time).collect()
}

/// The scheduled run that is in progress, or waits for its retry or restart.
fn unfinished(record: &Record) -> impl Iterator<Item = &RecordedRun> {
    record.run.iter().chain(&record.restart).filter(|run| run.kind == Kind::Scheduled)
}

/// The times that lack a success, once for each place that has them.
fn tracked(record: &Record) -> Vec<u64> {
    let runs = unfinished(record).filter(|run| !run.is_moot).map(|run| run.scheduled.as_millis());
    [times_of(&record.open), runs.collect(), times_of(&record.owed)].concat()
}

fn is_after_job(record: &Record) -> bool {
    record.plan.when.delay().is_some()
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap()
}

fn instant(millis: u64) -> PlannedInstant {
    PlannedInstant::from_millis(millis).unwrap()
}
