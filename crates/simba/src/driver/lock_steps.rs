//! The driver's side of a lock: turns the callers' inputs into commands of the engine, and its outputs into
//! their mail.

use simba_backend::LeaseName;
use simba_core::{ElectionId, Engine, Instant, StartError, StartOptions, Term, TermId, Ticket, Wait};
use std::{
    collections::{BTreeSet, hash_map::Entry},
    sync::MutexGuard,
};

use super::{
    input::Input,
    lock_mailbox::{Demand, FailedAttempt, LockKind, Mailbox, Obstacle, RequestId},
    locks::{Queue, Request, State, Table},
    shared::Shared,
};
use crate::{clock::timer_now, error::Error, wait::lock};

/// The table of locks, while it is locked.
pub(super) struct LockSteps<'a> {
    table: MutexGuard<'a, Table>,
    shared: &'a Shared,
}

impl Shared {
    pub(super) fn lock_steps(&self) -> LockSteps<'_> {
        LockSteps { table: self.locks.table(), shared: self }
    }

    /// Gives the engine a command for the election of a lock, from any thread. The table keeps its ticket
    /// until that has finished.
    pub(super) fn command_lock(
        &self,
        id: RequestId,
        command: impl FnOnce(&mut Engine, Instant, ElectionId) -> Option<Ticket>,
    ) -> Option<Ticket> {
        let mut table = self.locks.table();
        let election = table.requests.get(&id)?.election?;
        let ticket = self.with_engine(|engine, now| command(engine, now, election));
        table.tickets.extend(ticket.map(|ticket| (ticket, None)));
        drop(table);
        self.send(Input::Nudge);
        ticket
    }
}

/// The callers' inputs.
impl LockSteps<'_> {
    pub(super) fn join(&mut self, id: RequestId, demand: Demand, mailbox: Mailbox) {
        let table = &mut *self.table;
        let (is_first, is_busy) = match table.queues.entry(demand.name.clone()) {
            Entry::Vacant(queue) => {
                queue.insert(Queue { first: id, waiting: BTreeSet::new(), contended_at: None });
                (true, false)
            }
            Entry::Occupied(queue) => {
                let queue: &mut Queue = queue.into_mut();
                // A request that has withdrawn says nothing about the lock, and its election ends in this
                // turn.
                let is_busy = !queue.waiting.is_empty()
                    || table.requests.get(&queue.first).is_some_and(|first| first.state != State::Withdrawn);
                queue.waiting.insert(id);
                (false, is_busy)
            }
        };
        let gives_up: bool = is_busy && demand.wait == Wait::Once;
        table.new_limits.extend(demand.limit.map(|limit| (id, limit)));
        let request = Request {
            demand,
            mailbox,
            state: State::Waiting,
            until: None,
            is_overdue: false,
            election: None,
            term: None,
            failed: None,
        };
        table.requests.insert(id, request);
        if gives_up {
            self.fail(id, Ok(Obstacle::Queue));
            self.leave(id);
        }
        self.start_first(is_first.then_some(id));
    }

    /// Starts the request that has become first in its queue, or else the next one that can start.
    fn start_first(&mut self, mut first: Option<RequestId>) {
        while let Some(id) = first
            && let Err(error) = self.start(id)
        {
            self.fail(id, Err(error));
            first = self.table.remove(id);
        }
    }

    fn start(&mut self, id: RequestId) -> Result<(), Error> {
        let (shared, table) = (self.shared, &mut *self.table);
        let request = table.requests.get_mut(&id).ok_or(Error::Closed)?;
        let Demand { name, kind, wait, .. } = &request.demand;
        if lock(&shared.names).contains_key(name) {
            return Err(Error::AlreadyStarted(name.clone()));
        }
        // A drain begins before it reads the table. So either it finds this request, or this request finds
        // the drain.
        let pause = shared
            .drained()
            .filter(|_| *kind != LockKind::Note && !shared.has_task_at_work(table.tasks_at_work));
        let election = shared.with_engine(|engine, now| {
            let election = engine.start(now, name.clone(), StartOptions { work: true })?;
            engine.set_wait(election, *wait);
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

    fn fail(&mut self, id: RequestId, failure: Result<Obstacle, Error>) {
        let request = self.table.requests.get(&id);
        let waker = request.and_then(|request| request.post(|mail| mail.failure = Some(Box::new(failure))));
        self.table.woken.extend(waker);
    }

    /// Ends a wait whose time is over, or whose only attempt did not win.
    fn give_up(&mut self, id: RequestId) {
        let obstacle = self.table.obstacle(id, self.shared.clock.now());
        self.fail(id, Ok(obstacle.unwrap_or(Obstacle::Silence)));
        self.leave(id);
    }

    pub(super) fn leave(&mut self, id: RequestId) {
        let (shared, table) = (self.shared, &mut *self.table);
        let Some(request) = table.requests.get_mut(&id) else { return };
        let (state, term) = match request.state {
            State::Waiting => (State::Withdrawn, None),
            State::Holding(term) => (State::Releasing, Some(term)),
            State::Releasing | State::Withdrawn => return,
        };
        request.state = state;
        if (term.is_some() || request.was_refused())
            && let Some(queue) =
                table.queues.get_mut(&request.demand.name).filter(|queue| !queue.waiting.is_empty())
        {
            queue.contended_at = Some(shared.clock.now());
        }
        match request.election {
            Some(election) => {
                let ticket = shared.with_engine(|engine, now| engine.stop(now, election));
                table.tickets.insert(ticket, Some(id));
            }
            None => _ = table.remove(id),
        }
        // After the stop: otherwise the election of a lost term would compete again.
        if let Some(term) = term {
            self.exit(term);
        }
    }

    fn exit(&self, term: TermId) {
        if self.shared.terms.exit(term) {
            self.shared.with_engine(|engine, now| engine.handle_work_exited(now, term));
        }
    }

    /// Ends the waits whose time is over, and then starts the new limits. So a limit of zero allows for a
    /// reply that comes at once. Returns whether a wait has ended.
    pub(super) fn follow_limits(&mut self) -> bool {
        let (now, mut has_ended) = (timer_now(), false);
        while let Some(&(_, id)) = self.table.limits.first().filter(|(at, _)| *at <= now) {
            self.table.limits.pop_first();
            let Some(request) = self.table.requests.get_mut(&id) else { continue };
            request.is_overdue = true;
            if request.state == State::Waiting {
                self.give_up(id);
                has_ended = true;
            }
        }
        let table = &mut *self.table;
        for (id, limit) in table.new_limits.drain(..) {
            if let (Some(request), Some(at)) = (table.requests.get_mut(&id), now.checked_add(limit)) {
                request.until = Some(at);
                table.limits.insert((at, id));
            }
        }
        has_ended
    }
}

/// The engine's outputs.
impl LockSteps<'_> {
    /// Offers a term to its caller. Returns `false` if the election is not that of a lock.
    pub(super) fn elected(&mut self, election: ElectionId, term: Term) -> bool {
        let table = &mut *self.table;
        let Some(request) = table.elections.get(&election).and_then(|id| table.requests.get_mut(id)) else {
            return false;
        };
        table.tasks_at_work += usize::from(request.demand.kind == LockKind::Task);
        if request.state == State::Waiting && self.shared.terms.enter(&term) {
            request.state = State::Holding(term.id());
            table.woken.extend(request.post(|mail| mail.term = Some(term.clone())));
        }
        (request.term, request.failed) = (Some(term), None);
        true
    }

    /// Returns the term that has ended, if the election is that of a lock.
    pub(super) fn ended(&mut self, election: ElectionId) -> Option<(Term, LockKind)> {
        let table = &mut *self.table;
        let id: RequestId = *table.elections.get(&election)?;
        let request = table.requests.get_mut(&id)?;
        let (term, kind) = (request.term.take()?, request.demand.kind);
        table.tasks_at_work -= usize::from(kind == LockKind::Task);
        if request.state == State::Holding(term.id()) && lock(&request.mailbox).term.take().is_some() {
            // The caller has not seen the term, so it goes on waiting.
            request.state = State::Waiting;
            if request.is_overdue {
                self.give_up(id);
            }
            self.exit(term.id());
        }
        Some((term, kind))
    }

    pub(super) fn not_elected(&mut self, name: &LeaseName, attempt: &dyn Fn() -> FailedAttempt) {
        let Some(id) = self.table.queues.get(name).map(|queue| queue.first) else { return };
        if let Some(request) = self.table.requests.get_mut(&id).filter(|first| first.state == State::Waiting)
        {
            request.failed = Some(Box::new(attempt()));
            if request.demand.wait == Wait::Once {
                self.give_up(id);
            }
        }
    }

    /// Completes the stop or step-down of a lock.
    pub(super) fn finished(&mut self, ticket: Ticket) {
        let next =
            self.table.tickets.remove(&ticket).flatten().and_then(|stopped| self.table.remove(stopped));
        self.start_first(next);
    }
}
