//! A job's record, and the one function that changes it.
//!
//! # The problem
//! A leader, its successor, operators, views and alerts must agree on whether February's payroll is due,
//! running, owed or done. They must agree after a crash, a lost reply, an edit and a repair.
//!
//! # Wrong answers
//! * *Store what has happened, and derive the state.* Every reader then repeats the leader's reasoning, from
//!   evidence that may be late, and with options that may have changed since.
//! * *Keep one record for each concern.* No write covers two records, so each pair needs a rule for the crash
//!   between them.
//!
//! # The idea
//! A job has one compare-and-set record, [`Job`], which holds decisions instead of evidence. Every writer
//! reads it, passes an [`Event`] to [`step`], and writes the result. After a conflict it begins again, with a
//! new reading of its clock. A view steps a copy, and writes nothing.
//!
//! A leader's clock moves the *cursor* over the scheduled times. Each time that it passes is *entered*:
//!
//! ```text
//!                          start           success
//!   cursor ---> open ---------------> run ---------> settled <--- mark
//!      |         |                   | ^ |              ^
//!      |         | displaced,        v | | failure      | repair
//!      |         | paused         restart v             |
//!      +---------+---------------------> owed ----------+
//!       missed, paused
//! ```
//!
//! # Invariants
//! 1. Every time up to the cursor is in exactly one of `open`, `run`, `restart` and `owed`, unless it is
//!    settled or cut. A time stays in `owed` during its repair.
//! 2. A success, `complete()` or a mark settles a time. Only a backfill starts it again.
//! 3. Work begins after its `Start` is written, and after the leader has checked its term again.
//! 4. The record refuses a leader with a lower token. The lease, not the record, keeps runs from overlapping.
//! 5. Only a leader's clock moves the cursor. No time up to the floor is entered again.
//! 6. An alert is written together with its cause.
//! 7. No decision reads the log.
//! 8. Every event can be repeated after a lost reply.
//! 9. Every [encoded](Job::encode) record fits into the store.
//!
//! # Where each rule is
//! | file | decides |
//! |---|---|
//! | `leader.rs` | what a takeover does, and which run starts next |
//! | `entering.rs` | whether a time that has arrived is open or owed, also after an edit |
//! | `ending.rs` | whether a run is retried, restarted, owed or settled |
//! | `operator.rs`, `requests.rs` | what a command changes, and when its request is answered |
//! | `switches.rs` | which times are skipped because the job was disabled |
//! | `health.rs`, `outbox.rs` | when an alert is written, and which route still needs it |
//! | `recovery.rs` | how a leader continues when the store has lost or damaged the record |
//! | `format.rs` | how the record is stored, and what gives way when it is full |
//! | `view.rs` | nothing: it projects the record onto the public types |
//!
//! # Limits
//! The lease, the lock, `max_running`, the spread and the time limit are outside the record. They only decide
//! when a leader sends an event.

mod ending;
mod entering;
mod event;
mod format;
mod health;
mod leader;
mod log;
mod operator;
mod outbox;
mod owed;
mod plan;
mod recovery;
mod requests;
mod run;
mod spans;
mod switches;
mod time;
mod view;

use alloc::vec::Vec;
use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

pub use self::{
    event::{Event, Refusal, Reply},
    format::{FORMAT, MAX_MARKS, Stored, Unreadable},
    health::{Health, Lateness, Problem},
    leader::HANDOVER,
    log::{Entry, Log},
    outbox::{Alert, AlertKind, Batch, Outbox, Route, SenderId},
    owed::{Debt, Reason},
    plan::{Options, Plan, Term},
    requests::{Progress, Queued, Request, RequestId, Requests, Wanted},
    run::{AttemptId, Ending, Kind, Outcome, Report, Retry, Run},
    spans::{Span, Spans},
    switches::Switches,
};
use crate::schedule::{Expression, Pause, Waiting};

/// Everything that is known about a job. `E` is a cron expression, an interval or a fixed delay.
///
/// The fields are public for readers. Only [`step`] changes them, once the record exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound(serialize = "E: Clone + Serialize"))]
pub struct Job<E> {
    /// The last leader's definition.
    pub plan: Plan<E>,
    /// Since when leaders have used its expression.
    pub since: PlannedInstant,
    /// The last leader's token.
    pub token: FencingToken,
    /// The last leader's node.
    pub leader: NodeLabel,
    /// When that leader left gracefully.
    pub handed_over: Option<PlannedInstant>,
    /// Whether it did so for a better node, which continues without an initial delay.
    pub has_moved: bool,
    /// Set while a node converts the records of an earlier release into this one. No event applies then.
    pub is_converting: bool,
    /// The last token before the job was last retired.
    pub retired: Option<FencingToken>,
    /// The nodes that have disabled the job.
    pub switches: Switches,

    /// All times up to here are entered.
    pub cursor: PlannedInstant,
    /// The latest time that has started or was settled. The cursor never goes back beyond it.
    pub floor: PlannedInstant,
    /// The time that was entered last, with its expression.
    pub anchor: Option<Span<E>>,
    /// When the current delay of an `after` job ends.
    pub next_at: Option<PlannedInstant>,

    /// The times that are due, and have not started.
    pub open: Spans<E>,
    /// No later time displaces the open ones up to here, because only a move has delayed them.
    pub moved_until: PlannedInstant,
    /// What the leader waits for before it can start a run.
    pub waiting: Option<Waiting>,
    /// The run that is in progress, or waits for its retry.
    pub run: Option<Run<E>>,
    /// An interrupted run that `at_least_once` starts again. It is separate from `run`, because a repair can
    /// run while a pause holds it.
    pub restart: Option<Run<E>>,
    /// How many times were missed since the last scheduled run started, up to 1,000.
    pub missed: u32,

    /// The times that only an operator will start.
    pub owed: Spans<E, Debt>,
    /// Set if `owed` may lack times up to this one.
    pub cut: Option<PlannedInstant>,
    /// Set if the list is cut up to this time because an unreadable record was replaced.
    pub replaced: Option<PlannedInstant>,
    /// `latest_only` hides what is owed up to here.
    pub superseded: PlannedInstant,
    /// What was settled before it was entered. Each range holds under every expression.
    pub marked: Vec<RangeInclusive<PlannedInstant>>,

    /// The current or last pause.
    pub pause: Option<Pause>,
    /// The end of a pause, or of a time in which the job was disabled, that no leader has seen yet.
    pub skip_until: PlannedInstant,
    /// The runs that operators have asked for.
    pub requests: Requests,

    /// What makes the job failing, overdue or hung.
    pub health: Health,
    /// The alerts, and how far each route is.
    pub outbox: Outbox,
    /// The recent runs, for display.
    pub log: Log,
}

/// Applies an event that happens `now` by its sender's clock, and returns the next record with the reply.
///
/// There is no record until the first event of a leader. The reply holds only once that record is written. A
/// writer may skip an unchanged record if it has just read it, and none of its own writes is unanswered.
#[must_use]
pub fn step<E: Expression>(
    record: Option<&Job<E>>,
    now: PlannedInstant,
    event: &Event<E>,
) -> (Option<Job<E>>, Reply<E>) {
    let mut job = match (record, event.term()) {
        (Some(job), _) if job.is_converting => return (record.cloned(), Reply::NoJob),
        (Some(job), Some(term)) if job.refuses(term.token) => return (record.cloned(), Reply::Deposed),
        (Some(job), _) if !job.is_retired() => job.clone(),
        (_, Some(term)) => Job::begin(record, now, term),
        // A pause outlasts a retirement.
        (Some(job), None) if matches!(event, Event::Resume) => job.clone(),
        (_, None) => return (record.cloned(), Reply::NoJob),
    };

    let reply = job.apply(now, event);
    job.conclude(now);
    (Some(job), reply)
}

impl<E: Expression> Job<E> {
    fn apply(&mut self, now: PlannedInstant, event: &Event<E>) -> Reply<E> {
        match event {
            Event::Lead(term) => self.lead(now, term),
            Event::Wait { term, waiting } => self.wait(now, term, waiting.clone()),
            Event::Start { term, attempt, spread_is_over } => {
                return self.start(now, term, *attempt, *spread_is_over);
            }
            Event::HandOver(term) => self.hand_over(now, term, false),
            Event::Move(term) => self.hand_over(now, term, true),
            Event::Report(token) => return self.report(*token),

            Event::Status(attempt, note) => self.set_status(*attempt, note),
            Event::Complete(run) => self.complete(now, run),
            Event::End(run, ending) => self.end(now, run, ending),

            Event::Pause(pause) => return self.pause(now, pause),
            Event::Resume => self.resume(now),
            Event::Mark { times, by, note, is_failed_manual_run, ended } => {
                if let Some(refusal) = self.refuses_mark(times, *ended) {
                    return Reply::Refused(refusal);
                }
                self.mark(now, times, by.as_deref(), note.as_deref(), *is_failed_manual_run);
            }
            Event::Cancel { attempt, note } => return self.cancel(now, *attempt, note),
            Event::Ask { request, asked } => return self.requests.ask(now, request, *asked),
            Event::Withdraw { request, asked } => return self.requests.withdraw(*request, *asked),
            Event::Retire { ended } => return self.retire(*ended),

            Event::Switch { node, is_enabled } => self.switches.switch(now, node, *is_enabled),
            Event::Watch { ended, remind_after } => self.watch(now, *ended, *remind_after),
            Event::Behind { ended, grace } => self.note_behind(now, *ended, *grace),
            Event::CannotRun(attempt) => self.note_cannot_run(now, attempt),
            Event::Take { route, sender, stalled, in_summary } => {
                return Reply::Alerts(self.outbox.take(route, *sender, *stalled, *in_summary));
            }
            Event::Sent { route, sender, delivered } => self.outbox.sent(route, *sender, *delivered),
        }
        Reply::Done
    }

    /// Adds what follows from the new state, whichever event has caused it.
    fn conclude(&mut self, now: PlannedInstant) {
        if self.is_retired() {
            return;
        }

        self.begin_delay(now);
        self.announce_recovery(now);
        self.enforce_bounds();
    }

    /// Whether the record refuses the events of the leader with this token.
    fn refuses(&self, token: FencingToken) -> bool {
        token < self.token || Some(token) <= self.retired
    }

    /// Whether an operator has retired the job, and no leader has brought it back.
    #[must_use]
    pub fn is_retired(&self) -> bool {
        Some(self.token) <= self.retired
    }

    /// Whether a scheduled run has started and is not over. The times that arrive meanwhile are missed.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        self.restart.is_some() || self.run.as_ref().is_some_and(|run| run.kind == Kind::Scheduled)
    }

    /// The attempt in progress, unless its term is among those up to `ended`.
    #[must_use]
    pub fn live_attempt(&self, ended: Option<FencingToken>) -> Option<&Run<E>> {
        self.run.as_ref().filter(|run| run.retry.is_none() && Some(run.token) > ended)
    }

    /// Whether a pause is in force.
    #[must_use]
    pub fn is_paused(&self, now: PlannedInstant) -> bool {
        now < self.paused_until()
    }

    /// The end of a pause that nobody has resumed. It may have expired.
    fn paused_until(&self) -> PlannedInstant {
        let pause = self.pause.as_ref().filter(|pause| pause.resumed.is_none());
        pause.map_or(time::ALWAYS, |pause| pause.until.unwrap_or(time::NEVER))
    }
}
