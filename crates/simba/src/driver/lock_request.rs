//! The caller's side of a lock. It runs on the caller's thread, on any executor, and calls the engine directly.
//!
//! The engine's outputs stay in its queue. The caller only asks the driver for a turn, in which that executes them and calls the store.

use simba_backend::LeaseName;
use simba_core::{Engine, Instant, StartError, StartOptions, Term, Wait};
use std::{
    collections::{BTreeSet, hash_map::Entry},
    future::{Future, poll_fn},
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, Waker},
    time::Duration,
};

use super::{
    input::{FailedAttempt, Input},
    locks::{LockKind, Queue, Request, RequestId, State, Table},
    shared::Shared,
};
use crate::{error::Error, wait::lock};

/// A request for a lock, and later the lock. Dropping it leaves the queue, or releases the lock in the background.
pub(crate) struct LockRequest {
    shared: Arc<Shared>,
    id: RequestId,
}

/// The term, or why the request has given up.
type Outcome = Result<Term, Obstacle>;

/// Why a request does not have its lock.
pub(crate) enum Obstacle {
    /// Earlier requests of this client.
    Queue,
    Attempt(FailedAttempt),
    /// The store has not replied.
    Silence,
}

/// The table, while a caller has locked it.
pub(super) struct Access<'a> {
    pub(super) table: &'a mut Table,
    shared: &'a Shared,
    needs_turn: bool,
    /// To be dropped after the table is unlocked.
    old_waker: Option<Waker>,
}

impl Shared {
    /// Acts on the table of locks. Then asks for a turn of the driver if that is needed, and wakes the tasks that wait for that.
    pub(super) fn with_locks<T>(&self, act: impl FnOnce(&mut Access<'_>) -> T) -> T {
        let mut table = self.locks.table();
        let mut access = Access { table: &mut table, shared: self, needs_turn: false, old_waker: None };
        let result: T = act(&mut access);
        let Access { needs_turn, old_waker, .. } = access;
        let woken = table.take_woken();
        drop(table);
        drop(old_waker);
        if needs_turn && !self.locks.is_nudged.swap(true, Ordering::AcqRel) {
            self.send(Input::Nudge);
        }
        woken.into_iter().for_each(Waker::wake);
        result
    }

    /// Parks the task unless `look` is ready. The driver wakes it when the request changes. Fails if the request is gone.
    fn poll_request<T>(
        &self,
        id: RequestId,
        context: &Context<'_>,
        look: impl FnOnce(&mut Access<'_>) -> Poll<Result<T, Error>>,
    ) -> Poll<Result<T, Error>> {
        self.check_process()?;
        self.with_locks(|access| {
            let polled = look(access);
            if polled.is_pending() {
                access.needs_turn |= !access.table.new_limits.is_empty();
                let request = access.table.requests.get_mut(&id).ok_or(Error::Closed)?;
                if !request.waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                    access.old_waker = request.waker.replace(context.waker().clone());
                }
            }
            polled
        })
    }
}

impl Access<'_> {
    /// Gives the engine a command.
    pub(super) fn engine<T>(&mut self, act: impl FnOnce(&mut Engine, Instant) -> T) -> T {
        self.needs_turn = true;
        self.shared.with_engine(act)
    }

    /// Whether the request is first in its queue, and has no election.
    fn may_start(&self, id: RequestId) -> bool {
        let idle = self.table.requests.get(&id).filter(|request| request.election.is_none());
        idle.and_then(|request| self.table.queues.get(&request.name)).is_some_and(|queue| queue.first == id)
    }

    fn start(&mut self, id: RequestId) -> Result<(), Error> {
        let (shared, table) = (self.shared, &mut *self.table);
        let request = table.requests.get_mut(&id).ok_or(Error::Closed)?;
        if lock(&shared.names).contains_key(&request.name) {
            return Err(Error::AlreadyStarted(request.name.clone()));
        }
        // A drain begins before it reads the table. So either it finds this request, or this request finds the drain.
        let pause = shared
            .drained()
            .filter(|_| request.kind != LockKind::Note && !shared.has_task_at_work(table.tasks_at_work));
        self.needs_turn = true;
        let election = shared.with_engine(|engine, now| {
            let election = engine.start(now, request.name.clone(), StartOptions { work: true })?;
            engine.set_wait(election, request.wait);
            // Nobody waits for this step-down, because there is no term yet.
            let _ticket = pause.map(|left| engine.step_down(now, election, left));
            Ok(election)
        });
        let election = election.map_err(|error| match error {
            StartError::AlreadyStarted(name) => Error::AlreadyStarted(name),
            StartError::Closed => Error::Closed,
        })?;
        request.election = Some(election);
        table.elections.insert(election, id);
        Ok(())
    }

    fn progress(&mut self, id: RequestId, begun: Instant) -> Poll<Result<Outcome, Error>> {
        self.shared.check()?;
        let request = self.table.requests.get_mut(&id).ok_or(Error::Closed)?;
        // A term that has ended already is skipped, and the engine competes again.
        if let Some(term) = request.term.as_ref().filter(|term| self.shared.terms.enter(term)) {
            request.state = State::Holding(term.id());
            return Poll::Ready(Ok(Ok(term.clone())));
        }
        if request.has_given_up {
            return Poll::Ready(Ok(Err(self.obstacle(id, begun))));
        }
        if self.may_start(id) {
            self.start(id)?;
        }
        Poll::Pending
    }

    /// Under overload each request becomes first just before its limit. So a queue that was contended in the second half of the wait is to
    /// blame, rather than the store.
    fn obstacle(&self, id: RequestId, begun: Instant) -> Obstacle {
        let Table { requests, queues, .. } = &*self.table;
        let queue = requests.get(&id).and_then(|request| queues.get(&request.name));
        let Some((queue, first)) = queue.and_then(|queue| Some((queue, requests.get(&queue.first)?))) else {
            return Obstacle::Silence;
        };
        let halfway: Instant = begun.saturating_add(self.shared.clock.now().saturating_since(begun) / 2);
        let is_held: bool = first.term.is_some() || matches!(first.state, State::Holding(_));
        match &first.failed {
            Some(FailedAttempt::Refused(_)) if queue.first != id => Obstacle::Queue,
            Some(attempt) => Obstacle::Attempt(attempt.clone()),
            None if (is_held && queue.first != id) || queue.contended_at >= Some(halfway) => Obstacle::Queue,
            None => Obstacle::Silence,
        }
    }

    fn leave(&mut self, id: RequestId) {
        let Some(request) = self.table.requests.get_mut(&id) else { return };
        self.old_waker = request.waker.take();
        let state: State = std::mem::replace(&mut request.state, State::Left);
        if (state != State::Waiting || matches!(request.failed, Some(FailedAttempt::Refused(_))))
            && let Some(queue) =
                self.table.queues.get_mut(&request.name).filter(|queue| !queue.waiting.is_empty())
        {
            queue.contended_at = Some(self.shared.clock.now());
        }
        match request.election {
            Some(election) => {
                let ticket = self.engine(|engine, now| engine.stop(now, election));
                self.table.tickets.insert(ticket, Some(id));
            }
            None => self.table.remove(id),
        }
        // After the stop: otherwise the election of a lost term would compete again.
        if let State::Holding(term) = state
            && self.shared.terms.exit(term)
        {
            self.engine(|engine, now| engine.handle_work_exited(now, term));
        }
    }
}

impl LockRequest {
    /// Joins the queue of this client's requests for a name. Returns `None` if the request tries once, and would not be first.
    pub(crate) fn join(
        shared: &Arc<Shared>,
        name: &LeaseName,
        kind: LockKind,
        limit: Option<Duration>,
        wait: Wait,
    ) -> Result<Option<Self>, Error> {
        shared.check()?;
        let table = &mut *shared.locks.table();
        if table.is_closed {
            return Err(Error::Closed);
        }
        table.last_id += 1;
        let id: RequestId = table.last_id;
        match table.queues.entry(name.clone()) {
            Entry::Occupied(_) if wait == Wait::Once => return Ok(None),
            Entry::Occupied(queue) => _ = queue.into_mut().waiting.insert(id),
            Entry::Vacant(queue) => {
                _ = queue.insert(Queue { first: id, waiting: BTreeSet::new(), contended_at: None })
            }
        }
        let request = Request {
            name: name.clone(),
            kind,
            wait,
            state: State::Waiting,
            waker: None,
            until: None,
            has_given_up: false,
            election: None,
            term: None,
            failed: None,
        };
        table.requests.insert(id, request);
        table.new_limits.extend(limit.map(|limit| (id, limit)));
        Ok(Some(Self { shared: Arc::clone(shared), id }))
    }

    /// Competes for the lease as soon as the request is first in its queue, until its time is over or its only attempt has not won.
    pub(crate) async fn outcome(&self, begun: Instant) -> Result<Outcome, Error> {
        poll_fn(|context| {
            self.shared.poll_request(self.id, context, |access| access.progress(self.id, begun))
        })
        .await
    }

    pub(crate) fn set_progress_timeout(&self, timeout: Duration) {
        self.shared.with_locks(|access| {
            if let Some(election) = access.table.requests.get(&self.id).and_then(|request| request.election) {
                access.engine(|engine, _| engine.set_progress_timeout(election, timeout));
            }
        });
    }

    /// Resolves when the request has been dropped, and its name can be used again.
    pub(crate) fn ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let (shared, id) = (Arc::clone(&self.shared), self.id);
        poll_fn(move |context| shared.poll_request::<()>(id, context, |_| Poll::Pending).map(drop))
    }
}

impl Drop for LockRequest {
    fn drop(&mut self) {
        // A child does nothing to its parent's session, and its copy of the table may be locked for ever.
        if self.shared.check_process().is_ok() {
            self.shared.with_locks(|access| access.leave(self.id));
        }
    }
}
