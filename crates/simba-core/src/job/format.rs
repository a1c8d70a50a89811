//! How a record is stored, and what gives way when it is full.
//!
//! Each list has a bound, but with all of them full the state alone would not fit. The limit is therefore
//! enforced on the encoded bytes.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};

use serde::{Deserialize, Serialize};
use simba_backend::Record;

use super::{Job, Plan, Reason, Run, Span, Spans};
use crate::schedule::Expression;

/// The number of the format. A reader refuses any other.
pub const FORMAT: u32 = 1;

const MAX_OPEN: usize = 8;
const MAX_OWED: usize = 120;
/// The most ranges that were settled before they were entered.
pub const MAX_MARKS: usize = 8;
pub(super) const MAX_REQUESTS: usize = 12;
pub(super) const MAX_SWITCHES: usize = 32;
pub(super) const MAX_ALERTS: usize = 4;

/// The longest name of an operator, in encoded bytes.
pub(super) const MAX_NAME: usize = 100;
/// The same for the reasons of a pause.
pub(super) const MAX_REASONS: usize = 1_010;

/// A record as it is stored. Each expression is written once, and the job refers to it by its position.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stored {
    format: u32,
    expressions: Vec<String>,
    job: Job<usize>,
}

/// Why this program cannot use a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// A later release has written it in this format.
    Format(u32),
    /// This program cannot parse one of its expressions, for example without the feature `cron`.
    Expression(String),
    /// It refers to an expression that it lacks.
    Damaged,
}

impl Stored {
    fn of<E: Expression>(job: &Job<E>) -> Self {
        let mut known: Vec<E> = Vec::new();
        let job = job.clone().map_expressions(&mut |when| {
            let at = known.iter().position(|other| *other == when).unwrap_or_else(|| {
                known.push(when);
                known.len() - 1
            });
            Ok::<_, !>(at)
        });

        let Ok(job) = job;
        Self { format: FORMAT, expressions: known.iter().map(ToString::to_string).collect(), job }
    }

    /// Returns the job. `parse` reads an expression.
    ///
    /// # Errors
    /// [`Unreadable`].
    pub fn decode<E: Clone>(self, parse: impl Fn(&str) -> Option<E>) -> Result<Job<E>, Unreadable> {
        if self.format != FORMAT {
            return Err(Unreadable::Format(self.format));
        }

        let parsed =
            self.expressions.into_iter().map(|text| parse(&text).ok_or(Unreadable::Expression(text)));
        let parsed = parsed.collect::<Result<Vec<E>, _>>()?;
        self.job.map_expressions(&mut |at| parsed.get(at).cloned().ok_or(Unreadable::Damaged))
    }
}

impl<E: Expression> Job<E> {
    /// Returns the text of the record, after it has removed what does not fit into the store. `to_json`
    /// serializes it.
    pub fn encode(&mut self, to_json: impl Fn(&Stored) -> String) -> String {
        loop {
            let text = to_json(&Stored::of(self));
            if text.len() <= Record::MAX_SIZE || !self.shorten() {
                return text;
            }
        }
    }

    /// Gives up what is only displayed before any owed time. Returns whether anything was left to give up.
    fn shorten(&mut self) -> bool {
        let runs = self.run.iter_mut().chain(&mut self.restart).map(|run| &mut run.report);
        let alerts = self.outbox.alerts.iter_mut().filter_map(|alert| alert.attempt.as_mut());
        let mut reports = alerts.map(|attempt| &mut attempt.report).chain(runs);

        if self.log.shorten() || reports.any(|report| report.shorten()) {
            return true;
        }
        self.drop_oldest_debt()
    }

    pub(super) fn enforce_bounds(&mut self) {
        let excess = self.open.0.len().saturating_sub(MAX_OPEN);
        let oldest = self.open.0.drain(..excess).collect();
        self.skip(oldest, Reason::Missed);

        self.trim_marks();
        while self.owed.0.len() > MAX_OWED {
            self.drop_oldest_debt();
        }
        self.outbox.trim();
        self.log.trim();
    }

    fn trim_marks(&mut self) {
        let floor = self.floor;
        self.marked.retain(|range| *range.end() > floor);
        self.marked.sort_by_key(|range| (*range.end(), *range.start()));
        self.marked.dedup();

        // The floor stands in for the oldest marks. Any other time that it passes is lost from the list.
        let excess = self.marked.len().saturating_sub(MAX_MARKS);
        let Some(dropped) = self.marked.drain(..excess).next_back() else { return };
        self.floor = *dropped.end();
        if self.floor > self.cursor {
            self.cursor = self.floor;
            self.cut = self.cut.max(Some(self.floor));
        }
    }

    /// Returns whether a time was owed.
    fn drop_oldest_debt(&mut self) -> bool {
        let owed = &mut self.owed.0;

        // Any later `after` run stands for an earlier one, so those never push out a period.
        let mut after_runs = (0..owed.len()).filter(|at| owed[*at].when.delay().is_some());
        if let (Some(oldest), Some(_)) = (after_runs.next(), after_runs.next()) {
            owed.remove(oldest);
        } else if owed.is_empty() {
            return false;
        } else {
            self.cut = self.cut.max(Some(owed.remove(0).last));
        }
        true
    }
}

/// Replaces an expression, or fails.
type Mapping<'a, E, F, X> = &'a mut dyn FnMut(E) -> Result<F, X>;

impl<E> Job<E> {
    fn map_expressions<F, X>(self, map: Mapping<'_, E, F, X>) -> Result<Job<F>, X> {
        Ok(Job {
            plan: Plan { when: map(self.plan.when)?, options: self.plan.options },
            anchor: self.anchor.map(|span| map_span(span, map)).transpose()?,
            open: map_spans(self.open, map)?,
            run: self.run.map(|run| map_run(run, map)).transpose()?,
            restart: self.restart.map(|run| map_run(run, map)).transpose()?,
            owed: map_spans(self.owed, map)?,

            since: self.since,
            token: self.token,
            leader: self.leader,
            handed_over: self.handed_over,
            has_moved: self.has_moved,
            is_converting: self.is_converting,
            retired: self.retired,
            switches: self.switches,
            cursor: self.cursor,
            floor: self.floor,
            next_at: self.next_at,
            moved_until: self.moved_until,
            waiting: self.waiting,
            missed: self.missed,
            cut: self.cut,
            replaced: self.replaced,
            superseded: self.superseded,
            marked: self.marked,
            pause: self.pause,
            skip_until: self.skip_until,
            requests: self.requests,
            health: self.health,
            outbox: self.outbox,
            log: self.log,
        })
    }
}

fn map_span<E, F, X, L>(span: Span<E, L>, map: Mapping<'_, E, F, X>) -> Result<Span<F, L>, X> {
    Ok(Span { first: span.first, last: span.last, when: map(span.when)?, label: span.label })
}

fn map_spans<E, F, X, L>(spans: Spans<E, L>, map: Mapping<'_, E, F, X>) -> Result<Spans<F, L>, X> {
    spans.into_iter().map(|span| map_span(span, map)).collect::<Result<_, _>>().map(Spans)
}

fn map_run<E, F, X>(run: Run<E>, map: Mapping<'_, E, F, X>) -> Result<Run<F>, X> {
    Ok(Run {
        when: map(run.when)?,

        scheduled: run.scheduled,
        kind: run.kind,
        by: run.by,
        missed: run.missed,
        began: run.began,
        deadline: run.deadline,
        retries: run.retries,
        restarts: run.restarts,
        attempt: run.attempt,
        number: run.number,
        token: run.token,
        node: run.node,
        started: run.started,
        report: run.report,
        retry: run.retry,
        is_cancelled: run.is_cancelled,
        is_completed: run.is_completed,
        is_uncertain: run.is_uncertain,
        is_moot: run.is_moot,
    })
}
