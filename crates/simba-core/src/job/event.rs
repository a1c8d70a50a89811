//! Everything that can happen to a job, and the replies.

use alloc::{string::String, vec::Vec};
use core::{ops::RangeInclusive, time::Duration};

use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{AttemptId, Batch, Ending, Entry, Progress, Request, RequestId, Run, SenderId, Term};
use crate::schedule::{Pause, Waiting};

/// An input of [`step`](super::step).
///
/// Some events have `ended`, the highest token whose term is over. Read it from the lease before the record,
/// so that the record has everything that those terms have written.
#[derive(Clone, Debug)]
pub enum Event<E> {
    /// A leader begins its term or installs a definition, and enters the times that have arrived. Each of its
    /// other events includes this one, so no run waits for a separate write at a takeover.
    Lead(Term<E>),
    /// A leader that has no attempt cannot start one yet, or nothing is due.
    Wait {
        /// The leader.
        term: Term<E>,
        /// What it waits for, if a run is ready.
        waiting: Option<Waiting>,
    },
    /// A leader that holds the job's lock asks for an attempt. Without the lock it must send `Wait`, because
    /// a conflict can turn any `Start` into a run.
    Start {
        /// The leader.
        term: Term<E>,
        /// A new ID, which stays the same if the event is repeated.
        attempt: AttemptId,
        /// Whether the oldest open time has waited for its random delay.
        spread_is_over: bool,
    },
    /// A leader leaves gracefully, so the runs that wait are not left to the policy for missed runs.
    HandOver(Term<E>),
    /// The same for a leader that makes way for a better node.
    Move(Term<E>),
    /// The leader with this token takes the entries of the log for which no hook has run.
    Report(FencingToken),

    /// The work of an attempt says what it is doing.
    Status(AttemptId, String),
    /// The work of an attempt has declared its success, and may go on. It counts even after the term.
    Complete(Run<E>),
    /// An attempt is over. A success counts even after the term.
    End(Run<E>, Ending),

    /// An operator pauses the job, or extends its pause.
    Pause(Pause),
    /// An operator lifts the pause.
    Resume,
    /// An operator settles one time or a range.
    Mark {
        /// A range from the epoch also covers what the list has [lost](super::Job::cut).
        times: RangeInclusive<PlannedInstant>,
        /// The operator.
        by: Option<String>,
        /// What the log says about the mark.
        note: Option<String>,
        /// Whether the time is that of a manual run that has failed. It is not owed, but its mark ends that
        /// failure.
        is_failed_manual_run: bool,
        /// The highest token whose term is over.
        ended: Option<FencingToken>,
    },
    /// An operator cancels an attempt, or the retry or restart that would follow it.
    Cancel {
        /// That attempt.
        attempt: AttemptId,
        /// What the log says about the cancellation.
        note: String,
    },
    /// An operator asks for a run, or renews that request.
    Ask {
        /// The request.
        request: Request,
        /// [`Requests::asked`](super::Requests::asked), as the command first read it.
        asked: u64,
    },
    /// An operator takes a request back. An attempt that has started goes on.
    Withdraw {
        /// The request.
        request: RequestId,
        /// As for `Ask`.
        asked: u64,
    },
    /// An operator deletes the history of a job that nobody leads.
    Retire {
        /// The highest token whose term is over.
        ended: FencingToken,
    },

    /// A node has disabled or dropped the job, or has it again. A leader sends it after its `HandOver`.
    Switch {
        /// That node.
        node: NodeLabel,
        /// Whether it has the job now.
        is_enabled: bool,
    },
    /// A node adds the alerts that only the passing of time causes: overdue, hung, and reminders.
    Watch {
        /// The highest token whose term is over.
        ended: Option<FencingToken>,
        /// That node's interval for reminders.
        remind_after: Option<Duration>,
    },
    /// The same for the summary of an outage, which also lists a job that is not overdue yet.
    Behind {
        /// The highest token whose term is over.
        ended: Option<FencingToken>,
        /// How late a run may be, in place of the default minute.
        grace: Duration,
    },
    /// A leader has stepped down because its host cannot start the run of this entry.
    CannotRun(Entry),
    /// A node reserves the alerts that a route lacks.
    Take {
        /// The route's name.
        route: String,
        /// A new ID for this delivery.
        sender: SenderId,
        /// A sender for which this node has waited long enough.
        stalled: Option<SenderId>,
        /// Whether the alerts become lines of a summary, which needs no recovery.
        in_summary: bool,
    },
    /// A node ends its reservation.
    Sent {
        /// The route's name.
        route: String,
        /// As in `Take`.
        sender: SenderId,
        /// [`Batch::until`], unless the delivery has failed.
        delivered: Option<u64>,
    },
}

impl<E> Event<E> {
    /// The sender's term, if this is an event of a leader.
    #[must_use]
    pub const fn term(&self) -> Option<&Term<E>> {
        match self {
            Self::Lead(term)
            | Self::Wait { term, .. }
            | Self::Start { term, .. }
            | Self::HandOver(term)
            | Self::Move(term) => Some(term),
            _ => None,
        }
    }
}

/// An output of [`step`](super::step).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply<E> {
    /// The event was applied.
    Done,
    /// No leader has written the record yet, its conversion is not complete, or the job is retired.
    NoJob,
    /// The record has a later term, or was retired after this one.
    Deposed,
    /// To `Start`: the attempt whose work may begin, if one is ready.
    Started(Option<Run<E>>),
    /// To `Report`, oldest first.
    News(Vec<Entry>),
    /// To `Pause`: the attempt in progress. No other attempt of a scheduled run begins.
    Paused(Option<AttemptId>),
    /// To `Ask` and `Withdraw`.
    Request(Progress),
    /// To `Take`: `None` if the route lacks nothing, or another node is sending.
    Alerts(Option<Batch>),
    /// Nothing has changed, for this reason.
    Refused(Refusal),
}

/// Why an operator's event has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// An attempt for a time of the mark is in progress.
    Running,
    /// A backfill for a time of the mark is about to start.
    BackfillWaits,
    /// The job to retire has a leader.
    HasLeader,
    /// The record has no room for another request, or for another mark of times that no leader has entered.
    Full,
    /// The attempt to cancel is over, and no retry or restart waits for it.
    NoSuchAttempt,
    /// The record has dropped a request that may have been this one, so it may have run.
    Forgotten,
}
