//! The table of a client's locks: one request for each acquire, from its first poll until its lease is released.
//!
//! A lock has no task, channel or timer of its own. Its caller locks this table, calls the engine, and parks a waker; see
//! [`super::lock_request`]. The driver records the engine's outputs here, and wakes the callers at the end of its turn.
//!
//! The engine has one election for a name. So the requests for a name form a queue, and only the first one competes. It stays first
//! until the name can be used again: not when its caller drops it, but when its election is over.
//!
//! Code that holds this table may lock the engine, the registry of names and the table of terms, but not the other way round. It must not
//! wake or drop a waker, which is foreign code.
//!
//! # Waking a batch
//! One reply may grant locks to dozens of tasks. If the driver woke them one by one, the program's thread would run one task and sleep
//! again each time. So the driver wakes only the first task, which wakes the others from the program's own thread. That task may never
//! run, so the driver wakes those that are left after [`SWEEP`].

use foldhash::HashMap;
use simba_backend::LeaseName;
use simba_core::{ElectionId, Instant, Term, TermId, Ticket, Wait};
use std::{
    collections::{BTreeSet, VecDeque},
    mem::take,
    sync::{Mutex, MutexGuard, atomic::AtomicBool},
    task::Waker,
    time::Duration,
};
use tokio::{sync::Notify, time::Instant as TimerInstant};

use super::input::FailedAttempt;
use crate::{clock::timer_now, wait::lock};

/// How long tasks depend on another task to wake them.
const SWEEP: Duration = Duration::from_millis(1);

/// Rises with each request, so it also orders a queue.
pub(super) type RequestId = u64;

/// Who works under a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockKind {
    /// A task, which a drain lets finish.
    Task,
    /// Work that does not finish by itself, so a drain revokes its term.
    Preemptible,
    /// Nobody. A drain ignores the lock.
    Note,
}

#[derive(Default)]
pub(crate) struct Locks {
    table: Mutex<Table>,
    /// Whether a caller has asked for a turn of the driver that has not begun yet.
    pub(super) is_nudged: AtomicBool,
    /// Notified at the end of each turn of the driver.
    pub(super) changed: Notify,
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) requests: HashMap<RequestId, Request>,
    pub(super) queues: HashMap<LeaseName, Queue>,
    pub(super) elections: HashMap<ElectionId, RequestId>,
    /// The commands that the engine has not completed. A stop has its request, and a step-down has none.
    pub(super) tickets: HashMap<Ticket, Option<RequestId>>,
    pub(super) last_id: RequestId,
    /// The number of terms under which tasks work.
    pub(super) tasks_at_work: usize,
    /// Time limits that have not started. Only the driver can read the clock of its timers, which a test may have paused.
    pub(super) new_limits: Vec<(RequestId, Duration)>,
    limits: BTreeSet<(TimerInstant, RequestId)>,
    pub(super) woken: VecDeque<Waker>,
    sweep_at: Option<TimerInstant>,
    pub(super) is_closed: bool,
}

pub(super) struct Queue {
    pub(super) first: RequestId,
    pub(super) waiting: BTreeSet<RequestId>,
    /// When a request last left that had held the lock, or had found it held.
    pub(super) contended_at: Option<Instant>,
}

pub(super) struct Request {
    pub(super) name: LeaseName,
    pub(super) kind: LockKind,
    pub(super) wait: Wait,
    pub(super) state: State,
    pub(super) waker: Option<Waker>,
    /// The end of its time limit, once that has started.
    pub(super) until: Option<TimerInstant>,
    /// Its time is over, or its only attempt did not win.
    pub(super) has_given_up: bool,
    pub(super) election: Option<ElectionId>,
    /// The term, until the engine ends it.
    pub(super) term: Option<Term>,
    /// The latest attempt, if it did not win.
    pub(super) failed: Option<FailedAttempt>,
}

/// What the caller does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Waiting,
    /// It has taken this term, and counts as its work.
    Holding(TermId),
    /// It has dropped the request.
    Left,
}

impl Table {
    /// Removes a request whose election is over or has not started, and wakes the next one in its queue.
    pub(super) fn remove(&mut self, id: RequestId) {
        let Some(request) = self.requests.remove(&id) else { return };
        if let Some(at) = request.until {
            self.limits.remove(&(at, id));
        }
        if let Some(election) = request.election {
            self.elections.remove(&election);
        }
        self.woken.extend(request.waker);
        let Some(queue) = self.queues.get_mut(&request.name) else { return };
        if queue.first != id {
            queue.waiting.remove(&id);
        } else if let Some(next) = queue.waiting.pop_first() {
            queue.first = next;
            self.woken.extend(self.requests.get_mut(&next).and_then(|next| next.waker.take()));
        } else {
            self.queues.remove(&request.name);
        }
    }

    /// Keeps the queue's memory if nobody is in it.
    pub(super) fn take_woken(&mut self) -> VecDeque<Waker> {
        if self.woken.is_empty() { VecDeque::new() } else { take(&mut self.woken) }
    }

    /// Ends the waits whose time is over, and then starts the new limits. So a limit of zero allows for a reply that comes at once.
    fn follow_limits(&mut self, now: TimerInstant) {
        while let Some(&(_, id)) = self.limits.first().filter(|(at, _)| *at <= now) {
            self.limits.pop_first();
            if let Some(request) =
                self.requests.get_mut(&id).filter(|request| request.state == State::Waiting)
            {
                request.has_given_up = true;
                self.woken.extend(request.waker.take());
            }
        }
        for (id, limit) in self.new_limits.drain(..) {
            if let (Some(request), Some(at)) = (self.requests.get_mut(&id), now.checked_add(limit)) {
                request.until = Some(at);
                self.limits.insert((at, id));
            }
        }
    }
}

/// The driver's side.
impl Locks {
    pub(super) fn table(&self) -> MutexGuard<'_, Table> {
        lock(&self.table)
    }

    /// Offers a term to its caller. Returns `false` if the election is not that of a lock.
    pub(super) fn elected(&self, election: ElectionId, term: Term) -> bool {
        let table = &mut *self.table();
        let Some(request) = table.elections.get(&election).and_then(|id| table.requests.get_mut(id)) else {
            return false;
        };
        table.tasks_at_work += usize::from(request.kind == LockKind::Task);
        (request.term, request.failed) = (Some(term), None);
        if request.state == State::Waiting {
            table.woken.extend(request.waker.take());
        }
        true
    }

    /// Returns the term that has ended, if the election is that of a lock.
    pub(super) fn ended(&self, election: ElectionId) -> Option<(Term, LockKind)> {
        let table = &mut *self.table();
        let request = table.requests.get_mut(table.elections.get(&election)?)?;
        let term = request.term.take()?;
        table.tasks_at_work -= usize::from(request.kind == LockKind::Task);
        Some((term, request.kind))
    }

    /// The owner looks dead, and only an observation can confirm that. A request that tries once waits for it, with a new time limit.
    /// Returns whether there is such a request.
    pub(super) fn observes(&self, name: &LeaseName, limit: Duration) -> bool {
        let table = &mut *self.table();
        let Some(id) = table.queues.get(name).map(|queue| queue.first) else { return false };
        let is_once = |request: &&mut Request| request.state == State::Waiting && request.wait == Wait::Once;
        let Some(request) = table.requests.get_mut(&id).filter(is_once) else { return false };
        if let Some(at) = request.until.take() {
            table.limits.remove(&(at, id));
        }
        table.new_limits.retain(|(other, _)| *other != id);
        table.new_limits.push((id, limit));
        true
    }

    pub(super) fn not_elected(&self, name: &LeaseName, attempt: &dyn Fn() -> FailedAttempt) {
        let table = &mut *self.table();
        let first = table.queues.get(name).and_then(|queue| table.requests.get_mut(&queue.first));
        if let Some(request) = first.filter(|request| request.state == State::Waiting) {
            request.failed = Some(attempt());
            if request.wait == Wait::Once {
                request.has_given_up = true;
                table.woken.extend(request.waker.take());
            }
        }
    }

    /// Completes the stop or step-down of a lock.
    pub(super) fn finished(&self, ticket: Ticket) {
        let mut table = self.table();
        if let Some(Some(stopped)) = table.tickets.remove(&ticket) {
            table.remove(stopped);
        }
    }

    /// Ends a turn of the driver: follows the time limits, and wakes the callers. Returns when the next turn is due.
    pub(super) fn end_turn(&self, wakes_all: bool) -> Option<TimerInstant> {
        let (now, mut table) = (timer_now(), self.table());
        table.follow_limits(now);
        let first: Option<Waker> = table.woken.pop_front();
        let is_sweep: bool = table.sweep_at.take_if(|at| *at <= now).is_some();
        let others = if wakes_all || is_sweep { table.take_woken() } else { VecDeque::new() };
        if !table.woken.is_empty() {
            table.sweep_at.get_or_insert(now + SWEEP);
        }
        let next = table.limits.first().map(|&(at, _)| at).into_iter().chain(table.sweep_at).min();
        drop(table);
        first.into_iter().chain(others).for_each(Waker::wake);
        self.changed.notify_waiters();
        next
    }

    /// Lets the callers that wait for a lock see that the client is closing. The close may be waiting for their work.
    pub(super) fn wake_waiting(&self) {
        let table = &mut *self.table();
        let waiting = table.requests.values_mut().filter(|request| request.state == State::Waiting);
        table.woken.extend(waiting.filter_map(|request| request.waker.take()));
    }

    /// Ends all requests, because the client has closed.
    pub(super) fn close(&self) {
        let closed = Table { is_closed: true, ..Table::default() };
        let table: Table = std::mem::replace(&mut self.table(), closed);
        let parked = table.requests.into_values().filter_map(|request| request.waker);
        table.woken.into_iter().chain(parked).for_each(Waker::wake);
        self.changed.notify_waiters();
    }
}

#[cfg(test)]
impl Locks {
    /// The number of entries in all maps.
    pub(crate) fn len(&self) -> usize {
        let table = self.table();
        let maps = [table.requests.len(), table.queues.len(), table.elections.len(), table.tickets.len()];
        maps.iter().sum::<usize>() + table.limits.len() + table.tasks_at_work
    }
}
