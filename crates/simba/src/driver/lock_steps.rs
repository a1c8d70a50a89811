//! The driver's side of a lock: turns the callers' inputs into commands of the engine, and its outputs into
//! their mail.

use simba_backend::{Grant, LeaseName};
use simba_core::{
    ElectionId, Engine, Instant, StartError, StartOptions, Term, TermId, Ticket, Wait, semaphore::OwnUse,
};
use std::{collections::BTreeSet, sync::MutexGuard};

use super::{
    events::Event,
    input::Input,
    lock_mailbox::{Demand, FailedAttempt, LockKind, Mailbox, Obstacle, RequestId},
    locks::{Queue, Request, State, Table},
    shared::Shared,
};
use crate::{clock::timer_now, error::Error, runtime::wait::lock};

/// The table of locks, while it is locked.
pub(super) struct LockSteps<'a> {
    table: MutexGuard<'a, Table>,
    shared: &'a Shared,
}

impl Shared {
    pub(super) fn lock_steps(&self) -> LockSteps<'_> {
        LockSteps { table: self.locks.table(), shared: self }
    }

    pub(crate) fn own_use(&self, name: &LeaseName) -> OwnUse {
        let steps = self.lock_steps();
        match steps.table.first(name) {
            None => OwnUse::Unused,
            Some(_) if steps.is_busy(name) => OwnUse::Busy,
            Some(first) if first.is_release_sent => OwnUse::ReleaseSent,
            Some(_) => OwnUse::ReleaseQueued,
        }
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
        let gives_up = demand.wait == Wait::Once && self.is_busy(&demand.name);

        let table = &mut *self.table;
        let new_queue = || {
            let streak = table.streaks.remove(&demand.name).unwrap_or_default();
            Queue { first: id, waiting: BTreeSet::new(), contended_at: None, streak }
        };
        let queue = table.queues.entry(demand.name.clone()).or_insert_with(new_queue);
        let first = queue.first;
        if first != id {
            queue.waiting.insert(id);
        }

        table.new_wait_limits.extend(demand.limit.map(|limit| (id, limit)));
        table.requests.insert(id, Request::new(demand, mailbox));

        if gives_up {
            self.fail(id, Ok(Obstacle::Queue));
            self.leave(id);
        }

        let next = if first == id { Some(id) } else { self.vacate(first) };
        self.start_first(next);
    }

    /// Refuses the requests after one that finds its lock busy in this client. Their caller could not keep
    /// them.
    pub(super) fn join_all(&mut self, requests: Vec<(RequestId, Demand, Mailbox)>) {
        let mut requests = requests.into_iter();
        for (id, demand, mailbox) in requests.by_ref() {
            let is_busy = self.is_busy(&demand.name);
            self.join(id, demand, mailbox);
            if is_busy {
                break;
            }
        }

        for (.., mailbox) in requests {
            let mut mail = lock(&mailbox);
            mail.failure = Some(Box::new(Ok(Obstacle::Queue)));
            self.table.woken.extend(mail.waker.take());
        }
    }

    /// Takes the first request out of its queue, if the next one may ask right behind its release. Returns
    /// the next one.
    fn vacate(&mut self, first: RequestId) -> Option<RequestId> {
        let table = &mut *self.table;
        let request = table.requests.get(&first).filter(|request| request.is_release_sent)?;
        let election = request.election?;
        let queue = table.queues.get_mut(&request.demand.name).filter(|queue| !queue.waiting.is_empty())?;

        let has_vacated =
            self.shared.with_engine(|engine, now| engine.vacate(now, election, &mut queue.streak));
        if !has_vacated {
            return None;
        }

        table.elections.remove(&election);
        queue.first = queue.waiting.pop_first()?;
        Some(queue.first)
    }

    /// Whether a task of this client uses the lock or waits for it.
    fn is_busy(&self, name: &LeaseName) -> bool {
        let Some(queue) = self.table.queues.get(name) else { return false };
        let is_in_use = |first: &Request| match first.state {
            State::Waiting | State::Holding(_) => true,
            // The release is one call away, unless it waits for work that was spawned under the term.
            State::Releasing(term) => self.shared.terms.has_work(term),
            // It says nothing about the lock, and its election ends in this turn.
            State::Withdrawn => false,
        };

        !queue.waiting.is_empty() || self.table.requests.get(&queue.first).is_some_and(is_in_use)
    }

    /// Starts the request that has become first in its queue, or else the next one that can start.
    fn start_first(&mut self, mut first: Option<RequestId>) {
        while let Some(id) = first {
            let Err(error) = self.start(id) else { return };

            self.fail(id, Err(error));
            first = self.table.remove(id, self.shared.clock.now());
        }
    }

    /// Starts the request that has waited for the end of an abandoned election.
    pub(super) fn name_freed(&mut self, name: &LeaseName) {
        if self.table.first(name).is_some_and(|first| first.election.is_none()) {
            self.start_first(self.table.queues.get(name).map(|queue| queue.first));
        }
    }

    /// Behind an abandoned election, the request stays first without an election of its own.
    fn start(&mut self, id: RequestId) -> Result<(), Error> {
        let shared = self.shared;
        let table = &mut *self.table;
        let request = table.requests.get_mut(&id).ok_or(Error::Closed)?;
        let Demand { name, kind, wait, rechecks, gives_up_at, .. } = &request.demand;
        if lock(&shared.names).contains_key(name) {
            // The caller of a cancelled `lead` has no handle with which to wait for its release.
            if shared.abandoned(name).is_some() {
                return Ok(());
            }

            // It may have ended meanwhile.
            if lock(&shared.names).contains_key(name) {
                return Err(Error::AlreadyStarted(name.clone()));
            }
        }

        // A drain begins before it reads the table. So either it finds this request, or this request finds
        // the drain.
        let pause = shared
            .drained()
            .filter(|_| *kind != LockKind::Note && !shared.has_running_task(table.running_tasks));

        let election = shared.with_engine(|engine, now| {
            let election = engine.start(now, name.clone(), StartOptions { work: true })?;
            if let Some(queue) = table.queues.get_mut(name) {
                let pause_ends = engine.give_way(election, &queue.streak, *gives_up_at);
                queue.contended_at = pause_ends.or(queue.contended_at);
            }

            engine.set_wait(election, *wait);
            if *kind == LockKind::Task {
                engine.set_urgent(election);
            }
            if !rechecks {
                engine.skip_rechecks(election);
            }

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
        let table = &mut *self.table;
        let Some(request) = table.requests.get_mut(&id) else { return };
        let term = match request.state {
            State::Waiting => None,
            State::Holding(term) => Some(term),
            State::Releasing(_) | State::Withdrawn => return,
        };
        request.state = term.map_or(State::Withdrawn, State::Releasing);

        if (term.is_some() || request.was_refused())
            && let Some(queue) =
                table.queues.get_mut(&request.demand.name).filter(|queue| !queue.waiting.is_empty())
        {
            queue.contended_at = Some(self.shared.clock.now());
        }

        match request.election {
            Some(election) => self.stop(id, election),
            None => _ = table.remove(id, self.shared.clock.now()),
        }

        // After the stop: otherwise the election of a lost term would compete again.
        if let Some(term) = term {
            self.exit_work(term);
        }
    }

    fn stop(&mut self, id: RequestId, election: ElectionId) {
        let ticket = self.shared.with_engine(|engine, now| engine.stop(now, election));
        self.table.tickets.insert(ticket, Some(id));
    }

    fn exit_work(&self, term: TermId) {
        if self.shared.terms.exit(term) {
            self.shared.with_engine(|engine, now| engine.handle_work_exited(now, term));
        }
    }

    /// Ends the waits whose time is over, and then starts the new limits. So a tiny limit allows for a
    /// reply that comes at once. Returns whether a wait has ended.
    pub(super) fn follow_wait_limits(&mut self) -> bool {
        let now = timer_now();
        let mut has_ended = false;
        while let Some(&(_, id)) = self.table.wait_limits.first().filter(|(at, _)| *at <= now) {
            self.table.wait_limits.pop_first();
            let Some(request) = self.table.requests.get_mut(&id) else { continue };

            request.is_overdue = true;
            if request.state == State::Waiting {
                self.give_up(id);
                has_ended = true;
            }
        }

        let table = &mut *self.table;
        for (id, limit) in table.new_wait_limits.drain(..) {
            let Some(request) = table.requests.get_mut(&id) else { continue };
            request.waits_until = now.checked_add(limit);
            table.wait_limits.extend(request.waits_until.map(|at| (at, id)));
        }

        has_ended
    }

    /// Stops the locks that have reached their hold limit. The holder still counts as work, so the engine
    /// keeps the lease until it drops the lock, or until the deadline.
    pub(super) fn revoke_overheld(&mut self, now: Instant) {
        while let Some(&(_, id)) = self.table.hold_limits.first().filter(|(at, _)| *at <= now) {
            let table = &mut *self.table;
            table.hold_limits.pop_first();
            let Some(Request { state: State::Holding(_), election: Some(election), term, .. }) =
                table.requests.get(&id)
            else {
                continue;
            };

            // A lost lock has no term, but still keeps this client's other tasks waiting.
            if let Some(term) = term {
                table.events.push(Event::HeldTooLong { name: term.name().clone(), token: term.token() });
            }
            let election = *election;
            self.stop(id, election);
        }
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
        table.running_tasks += usize::from(request.demand.kind == LockKind::Task);

        if let Some(queue) = table.queues.get_mut(term.name()) {
            queue.streak.begin_turn(self.shared.clock.now());
        }

        let has_entered = request.state == State::Waiting && self.shared.terms.enter(&term);
        if has_entered {
            request.state = State::Holding(term.id());
            table.woken.extend(request.post(|mail| mail.term = Some(term.clone())));
        }

        request.term = Some(term);
        request.failed = None;
        true
    }

    /// Returns the term that has ended, if the election is that of a lock.
    pub(super) fn ended(&mut self, election: ElectionId) -> Option<(Term, LockKind)> {
        let table = &mut *self.table;
        let id: RequestId = *table.elections.get(&election)?;
        let request = table.requests.get_mut(&id)?;
        let term = request.term.take()?;
        let kind = request.demand.kind;
        table.running_tasks -= usize::from(kind == LockKind::Task);

        if let Some(queue) = table.queues.get_mut(term.name()) {
            self.shared.with_engine(|engine, now| engine.end_turn(now, &mut queue.streak));
        }

        let is_offered = request.state == State::Holding(term.id());
        let unseen = if is_offered { lock(&request.mailbox).term.take() } else { None };
        if unseen.is_some() {
            // The caller has not seen the term, so it goes on waiting.
            request.state = State::Waiting;
            if request.is_overdue {
                self.give_up(id);
            }
            self.exit_work(term.id());
        } else if kind != LockKind::Note {
            request.ended_term = Some(term.clone());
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

    /// A release has left its batch, so that no acquire overtakes it there. Returns whether a request has
    /// started behind it.
    pub(super) fn release_sent(&mut self, grants: &[Grant]) -> bool {
        let mut has_started = false;
        for grant in grants {
            let Some(first) = self.table.queues.get(&grant.name).map(|queue| queue.first) else { continue };
            let Some(request) = self.table.requests.get_mut(&first) else { continue };
            request.is_release_sent = matches!(request.state, State::Releasing(_));

            let next = self.vacate(first);
            has_started |= next.is_some();
            self.start_first(next);
        }
        has_started
    }

    /// Completes the stop or step-down of a lock.
    pub(super) fn finished(&mut self, ticket: Ticket) {
        let stopped = self.table.tickets.remove(&ticket).flatten();
        let Some((&id, request)) = stopped.and_then(|id| self.table.requests.get_key_value(&id)) else {
            return;
        };

        // The hold limit has stopped it. When its holder drops it, the request will be gone.
        if let State::Holding(term) = request.state {
            self.exit_work(term);
        }

        let warning = request.ended_term.as_ref().and_then(|term| self.warning_after_release(term));
        self.table.events.extend(warning);

        let next = self.table.remove(id, self.shared.clock.now());
        self.start_first(next);
    }

    /// Says if the work under a lock may have overlapped with another owner. A caller that has dropped its
    /// lock has no other way to learn of it.
    fn warning_after_release(&self, term: &Term) -> Option<Event> {
        if let Some(reason) = term.loss_at_release() {
            return Some(self.shared.account_for_late_loss(term.name().clone(), term.token(), reason));
        }

        // A loss has had its own warning.
        let was_given_up = term.end_reason().is_some_and(|reason| !reason.is_loss());
        let is_outlived = was_given_up && self.shared.terms.has_work(term.id());
        is_outlived.then(|| Event::WorkOutlivedLock { name: term.name().clone(), token: term.token() })
    }
}
