//! The runs that operators ask for, from the request to its answer.
//!
//! A command renews its request while it waits, and reads the answer from the record. An answered request
//! stays until a new one needs its place.

use alloc::{string::String, vec::Vec};

use serde::{Deserialize, Serialize};
use simba_backend::PlannedInstant;

use super::{
    Debt, Job, Kind, Outcome, Reason, Refusal, Reply, Run,
    format::{MAX_NAME, MAX_REQUESTS},
    time::{NEVER, Shift},
};
use crate::schedule::{Expression, text::clipped};

/// A random number that a command chooses for its request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestId(pub u64);

/// What a command asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// It stays the same when the command renews the request.
    pub id: RequestId,
    /// The runs.
    pub wanted: Wanted,
    /// The operator.
    pub by: Option<String>,
    /// It does not start after this time, because its command may have been killed.
    pub expires: PlannedInstant,
}

/// The runs of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wanted {
    /// One for the present. Concurrent triggers share it.
    Trigger,
    /// One for a past time, even if that has succeeded.
    Backfill(PlannedInstant),
    /// One for a time that is owed.
    Repair {
        /// That time.
        time: PlannedInstant,
        /// Whether it starts even if a trigger has cleared the time.
        if_cleared: bool,
    },
    /// One for each owed time in a range that needs no decision, oldest first, until a failure or a pause.
    RepairAll {
        /// The beginning of the range. It moves with each success.
        first: PlannedInstant,
        /// Its end.
        last: PlannedInstant,
        /// Whether the times that a pause has skipped are included.
        with_paused: bool,
    },
}

/// How far a request is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// Its next run has not started.
    Waiting,
    /// Its run is in progress, or waits for a retry.
    Running,
    /// Its last run has ended in this way, with this exit code.
    Finished(Outcome, Option<u8>),
    /// Its next run does not start: the time is not owed, lies in the future, or has had another attempt.
    Refused,
    /// Nothing has run, because the command has taken the request back.
    Withdrawn,
    /// Nothing has run, because the command has stopped renewing the request.
    Expired,
    /// A bulk repair was withdrawn or paused between two runs.
    Stopped,
}

/// A request in the record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queued {
    /// What was asked for.
    pub request: Request,
    /// Counts the requests of the job.
    pub number: u64,
    /// How far it is.
    pub progress: Progress,
    /// How many runs of a bulk repair have succeeded.
    pub repaired: u32,
    /// Whether a bulk repair stops before its next run.
    stops: bool,
    /// Whether it goes before a run that is due. A bulk repair takes turns with those, or it would create the
    /// debt that it repairs.
    has_turn: bool,
    /// That of its latest attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exit_code: Option<u8>,
}

/// The requests of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Requests {
    /// Oldest first.
    pub list: Vec<Queued>,
    /// The number of the latest request.
    pub asked: u64,
    /// The highest number of a request that has lost its place.
    evicted: u64,
}

/// The events of commands.
impl Requests {
    pub(super) fn ask<E>(&mut self, now: PlannedInstant, request: &Request, asked: u64) -> Reply<E> {
        if let Some(known) = self.find(request.id) {
            if known.progress == Progress::Waiting {
                known.request.expires = known.request.expires.max(request.expires);
            }
            return Reply::Request(known.progress);
        }

        if self.evicted > asked {
            return Reply::Refused(Refusal::Forgotten);
        }
        if self.list.len() >= MAX_REQUESTS && !self.evict(now) {
            return Reply::Refused(Refusal::Full);
        }

        self.asked += 1;
        self.list.push(Queued {
            request: Request { by: request.by.as_deref().map(|by| clipped(by, MAX_NAME)), ..*request },
            number: self.asked,
            progress: Progress::Waiting,
            repaired: 0,
            stops: false,
            has_turn: true,
            exit_code: None,
        });
        Reply::Request(Progress::Waiting)
    }

    pub(super) fn withdraw<E>(&mut self, id: RequestId, asked: u64) -> Reply<E> {
        let is_forgotten = self.evicted > asked;
        let Some(known) = self.find(id) else {
            return if is_forgotten {
                Reply::Refused(Refusal::Forgotten)
            } else {
                Reply::Request(Progress::Withdrawn)
            };
        };

        match known.progress {
            Progress::Running => known.stops = true,
            Progress::Waiting if known.repaired == 0 => known.progress = Progress::Withdrawn,
            Progress::Waiting => known.progress = Progress::Stopped,
            _ => {}
        }
        Reply::Request(known.progress)
    }

    fn find(&mut self, id: RequestId) -> Option<&mut Queued> {
        self.list.iter_mut().find(|queued| queued.request.id == id)
    }

    /// Drops the oldest request that is over, and returns whether there was one. Expired ones count, or those
    /// of killed commands would fill the list of a job that has no leader.
    fn evict(&mut self, now: PlannedInstant) -> bool {
        let is_over = |queued: &Queued| match queued.progress {
            Progress::Waiting => queued.request.expires < now,
            progress => progress != Progress::Running,
        };
        let Some(at) = self.list.iter().position(is_over) else { return false };

        self.evicted = self.evicted.max(self.list.remove(at).number);
        true
    }

    /// A pause withdraws no request, so a bulk repair stops after its first run at the earliest. One that is
    /// asked for during the pause runs.
    pub(super) fn stop_bulk_repairs(&mut self) {
        for queued in &mut self.list {
            queued.stops |= matches!(queued.request.wanted, Wanted::RepairAll { .. });
        }
    }

    pub(super) fn waiting_backfills(&self) -> impl Iterator<Item = PlannedInstant> {
        self.list.iter().filter_map(|queued| match (queued.progress, queued.request.wanted) {
            (Progress::Waiting, Wanted::Backfill(time)) => Some(time),
            _ => None,
        })
    }

    /// The list of a retired job.
    pub(super) const fn emptied(&self) -> Self {
        Self { list: Vec::new(), asked: self.asked, evicted: self.asked }
    }
}

/// The leader's side.
impl Requests {
    /// The request that starts next. `is_due` says whether a scheduled run is ready too.
    pub(super) fn next(&self, is_due: bool) -> Option<&Request> {
        let may_start =
            |queued: &&Queued| queued.progress == Progress::Waiting && (queued.has_turn || !is_due);
        self.list.iter().find(may_start).map(|queued| &queued.request)
    }

    /// Refuses the other repairs of its time, which must not follow an attempt that nobody has looked at.
    pub(super) fn start(&mut self, request: &Request, scheduled: PlannedInstant) {
        for queued in self.with_progress(Progress::Waiting) {
            let shares_run = request.wanted == Wanted::Trigger && queued.request.wanted == Wanted::Trigger;
            if queued.request.id == request.id || shares_run {
                queued.progress = Progress::Running;
                queued.has_turn = false;
            } else if matches!(queued.request.wanted, Wanted::Repair { time, .. } if time == scheduled) {
                queued.progress = Progress::Refused;
            }
        }
    }

    pub(super) fn note_exit_code(&mut self, code: Option<u8>) {
        self.with_progress(Progress::Running).for_each(|queued| queued.exit_code = code);
    }

    /// A scheduled run has had its turn.
    pub(super) fn give_turns(&mut self) {
        self.list.iter_mut().for_each(|queued| queued.has_turn = true);
    }

    pub(super) fn finish<E>(&mut self, run: &Run<E>, outcome: Outcome) {
        // Nor does a bulk repair follow a failed repair of one of its times.
        if outcome != Outcome::Succeeded && matches!(run.kind, Kind::Repair | Kind::Backfill) {
            for queued in self.with_progress(Progress::Waiting) {
                if let Wanted::RepairAll { first, last, .. } = queued.request.wanted
                    && (first..=last).contains(&run.scheduled)
                {
                    queued.progress = Progress::Refused;
                }
            }
        }

        for queued in self.with_progress(Progress::Running) {
            queued.progress = Progress::Finished(outcome, queued.exit_code.take().or(run.report.exit_code));

            // A bulk repair goes on, whether or not its command still waits.
            if let (Wanted::RepairAll { first, .. }, Outcome::Succeeded) =
                (&mut queued.request.wanted, outcome)
            {
                *first = run.scheduled.just_after();
                queued.request.expires = NEVER;
                queued.progress = Progress::Waiting;
                queued.repaired += 1;
            }
        }
    }

    fn with_progress(&mut self, progress: Progress) -> impl Iterator<Item = &mut Queued> {
        self.list.iter_mut().filter(move |queued| queued.progress == progress)
    }
}

impl<E: Expression> Job<E> {
    /// Answers the requests that wait, and will not start.
    pub(super) fn expire_requests(&mut self, now: PlannedInstant) {
        let mut requests = core::mem::take(&mut self.requests);
        for queued in requests.with_progress(Progress::Waiting) {
            let has_work = match queued.request.wanted {
                Wanted::Trigger => true,
                Wanted::Backfill(time) => time <= now,
                repair => self.repairable(repair).is_some(),
            };

            if queued.request.expires < now {
                queued.progress = Progress::Expired;
            } else if !has_work && queued.repaired == 0 {
                queued.progress = Progress::Refused;
            } else if !has_work {
                queued.progress = Progress::Finished(Outcome::Succeeded, None);
            } else if queued.stops && queued.repaired > 0 {
                queued.progress = Progress::Stopped;
            }
        }
        self.requests = requests;
    }

    /// The oldest time that a request may repair.
    #[must_use]
    pub fn repairable(&self, wanted: Wanted) -> Option<PlannedInstant> {
        let oldest = |range, may_start: &dyn Fn(Debt) -> bool| {
            self.listed(range).iter().find(|span| may_start(span.label)).map(|span| span.first)
        };

        match wanted {
            Wanted::Trigger | Wanted::Backfill(_) => None,
            Wanted::Repair { time, if_cleared } => {
                oldest(time..=time, &|debt| if_cleared || !debt.is_cleared)
            }
            Wanted::RepairAll { first, last, with_paused } => {
                oldest(first..=last, &|debt| match debt.reason {
                    _ if debt.is_cleared || debt.is_uncertain => false,
                    Reason::Cancelled => false,
                    Reason::Paused => with_paused,
                    _ => true,
                })
            }
        }
    }
}
