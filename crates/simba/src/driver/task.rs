//! The loop of the engine.

use foldhash::HashMap;
use simba_backend::{DynBackend, Effect, Failure, FailureKind, LeaseName, Owner, StoreId};
use simba_core::{
    ElectionId, Engine, Instant, Notice, Output, Request, RevokeReason, SessionEnd, SessionStatus,
    StartOptions, TermId, Ticket, Timing,
    batch::{Answer, Batches, Call},
    call_queue::CallQueue,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, atomic::AtomicBool},
    task::Waker,
};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
    time::{Instant as TimerInstant, sleep_until},
};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{
    connections,
    events::{Event, Publisher, RoutinePublisher},
    identity::KnownStore,
    input::{DirectCall, ElectionObserver, Input, LateId},
    lock_mailbox::FailedAttempt,
    lockout::Lockout,
    locks::{Locks, TurnEnd},
    loss::EndedTerms,
    low_tokens::LowTokens,
    poll_backoff::PollBackoff,
    process::Process,
    registration::NameUsage,
    renewals::Renewals,
    shared::{Semaphores, Session, Shared, Shutdown},
    store_calls,
    terms::TermTable,
    waiting_command::WaitingCommand,
    waits::Waits,
    wake::{self, Precision},
};
use crate::{
    clock::ClientClock,
    driver::counters::Counters,
    runtime::{user_code::caught_sync, wait::lock},
};

/// The maximum number of inputs to handle before the outputs are executed.
const MAX_INPUTS: usize = 1_024;

/// The maximum number of outputs to take under one lock of the engine.
const MAX_OUTPUTS: usize = 256;

/// The arguments for creating a driver.
pub(crate) struct Parts {
    pub(crate) id: u64,
    pub(crate) owner: Owner,
    pub(crate) timing: Timing,
    pub(crate) clock: ClientClock,
    pub(crate) seed: u64,
    pub(crate) backend: Arc<dyn DynBackend>,
    /// The only store to use.
    pub(crate) store_id: Option<StoreId>,
}

/// Runs one engine: takes every input that waits, then the wake-up if it is due, and carries out every output
/// in order, then waits.
pub(crate) struct Driver {
    shared: Arc<Shared>,
    queue: mpsc::UnboundedReceiver<Input>,
    /// Inputs that follow from outputs; they come before those of the queue.
    backlog: Vec<Input>,
    backend: Arc<dyn DynBackend>,
    owner: Arc<Owner>,
    batches: Batches,
    direct_calls: CallQueue<DirectCall>,
    /// Buffers for the store's replies and the engine's outputs, kept to reuse their allocations.
    answers: Vec<Answer>,
    outputs: Vec<Output>,
    /// The elections that are not those of locks.
    elections: HashMap<ElectionId, Box<dyn ElectionObserver>>,
    held: HashMap<TermId, ElectionId>,
    tickets: HashMap<Ticket, TicketOperation>,
    /// Timers on the client's clock, ordered by deadline.
    sleepers: BTreeMap<Instant, Vec<oneshot::Sender<()>>>,
    /// When the next wait for a lock reaches its limit.
    wait_limit: Option<TimerInstant>,
    /// When the next held lock reaches its limit.
    hold_limit: Option<Instant>,
    /// Empty between turns, and kept for its capacity.
    wakers: Vec<Waker>,
    waits: Waits,
    /// Those that follow the store's connections.
    tasks: JoinSet<()>,
    gather: PollBackoff,
    low_tokens: LowTokens,
    lockout: Lockout,
    /// When the next turn begins at the latest, unless the process is paused.
    due: Instant,
    /// When the last call that closes a session times out.
    close_limit: Instant,
}

/// The operation that a ticket belongs to.
enum TicketOperation {
    Stop(ElectionId),
    StepDown(ElectionId, DropGuard),
    Close,
}

impl Driver {
    /// A driver that has not begun to run, and what the handles share with it.
    pub(crate) fn new(parts: Parts) -> (Arc<Shared>, Self) {
        let Parts { id, owner, timing, clock, seed, backend, store_id } = parts;
        let (inputs, queue) = mpsc::unbounded_channel();
        let closed = CancellationToken::new();

        let profile = backend.profile();
        let timing = timing.for_store(&profile);
        let engine =
            Engine::new(timing, seed, clock.now()).with_store(&profile, backend.turnstile().is_some());

        let shared = Arc::new(Shared {
            id,
            process: Process::new(owner.pid),
            node: owner.node.clone(),
            timing,
            engine: Mutex::new(engine),
            clock,
            terms: TermTable::default(),
            store: KnownStore::new(store_id, &*backend),
            events: Publisher::default(),
            open: Mutex::new(Some(Arc::new(closed.clone().drop_guard()))),
            closed,
            session: watch::Sender::new(Session { status: SessionStatus::Opening, last_failure: None }),
            names: Mutex::default(),
            drain: watch::Sender::new(None),
            at_close: Mutex::default(),
            locks: Locks::default(),
            semaphores: Semaphores::default(),
            extensions: Mutex::default(),
            waiting_reads: Arc::default(),
            seeds: seed.into(),
            drain_exemptions: Arc::default(),
            has_warned_of_long_step: AtomicBool::new(false),
            counters: Counters::default(),
            renewals: Renewals::default(),
            waiting_command: WaitingCommand::default(),
            ended: EndedTerms::default(),
            shutdown: Shutdown::default(),
            inputs,
        });

        if let ClientClock::Other(clock) = &shared.clock {
            let weak = Arc::downgrade(&shared);
            clock.on_move(Arc::new(move || {
                if let Some(shared) = weak.upgrade() {
                    shared.send(Input::Nudge);
                }
            }));
        }

        let driver = Self {
            shared: Arc::clone(&shared),
            queue,
            backlog: Vec::new(),
            waits: Waits::new(&backend),
            tasks: JoinSet::new(),
            backend,
            owner: Arc::new(owner),
            batches: Batches::new(&profile),
            direct_calls: CallQueue::new(timing.renew()),
            answers: Vec::new(),
            outputs: Vec::new(),
            elections: HashMap::default(),
            held: HashMap::default(),
            tickets: HashMap::default(),
            sleepers: BTreeMap::new(),
            wait_limit: None,
            hold_limit: None,
            wakers: Vec::new(),
            gather: PollBackoff::default(),
            low_tokens: LowTokens::default(),
            lockout: Lockout::new(&timing),
            due: shared.clock.now(),
            close_limit: shared.clock.now(),
        };
        (shared, driver)
    }

    /// Runs until the client has closed. Must be called on a runtime whose timers are enabled.
    pub(crate) async fn run(mut self) {
        let open = lock(&self.shared.open).clone();
        if self.shared.store.profile.max_renew_interval.is_some() {
            self.tasks.spawn(connections::report_losses(Arc::clone(&self.shared), Arc::clone(&self.backend)));
        }

        while !self.is_closed() {
            let woken: usize = self.turn();

            // Only once, because keep-alives are among the calls.
            let has_gathered = self.gather(woken).await;
            if has_gathered {
                self.turn();
            }
            self.make_calls();

            if self.backlog.is_empty() && !self.is_closed() {
                self.wait().await;
            }
        }

        let has_closed_session = self.shared.session.borrow().status == SessionStatus::Closed;
        self.mark_closed();
        self.tasks.abort_all();
        let until = self.shared.clock.now().saturating_add(self.shared.timing.renew());

        // The program may exit when its close resolves. The last writes share the time limit of the session's
        // close, so that a silent store delays that exit only once.
        if has_closed_session {
            self.settle(self.close_limit, Shared::has_unfinished_tasks).await;
        }
        connections::disconnect(&*self.backend).await;
        drop(open);

        // Replies may still come to calls that were given up: a session that was opened late is closed again.
        let is_busy =
            |shared: &Shared| lock(&shared.engine).calls_in_flight() > 0 || shared.has_unfinished_tasks();
        self.settle(until, is_busy).await;
    }

    #[cfg(test)]
    pub(crate) fn has_input(&mut self) -> bool {
        self.queue.try_recv().is_ok()
    }

    fn with_engine<T>(&self, act: impl FnOnce(&mut Engine, Instant) -> T) -> T {
        self.shared.with_engine(act)
    }

    fn execute_outputs(&mut self) {
        let mut outputs: Vec<Output> = std::mem::take(&mut self.outputs);
        loop {
            // Another thread has panicked within a command.
            assert!(!self.shared.engine.is_poisoned(), "the engine has failed");
            let mut engine = lock(&self.shared.engine);
            outputs.extend(std::iter::from_fn(|| engine.poll_output()).take(MAX_OUTPUTS));
            drop(engine);
            if outputs.is_empty() {
                break;
            }

            let routine: RoutinePublisher = self.shared.events.routine();
            outputs.drain(..).for_each(|output| self.execute(output, &routine));
        }

        self.outputs = outputs;
    }

    fn is_closed(&self) -> bool {
        self.tickets.is_empty() && self.backlog.is_empty() && lock(&self.shared.engine).is_closed()
    }

    /// One turn of the loop, without its calls to the store. Returns the number of callers of locks that it
    /// has woken.
    fn turn(&mut self) -> usize {
        let mut backlog: Vec<Input> = std::mem::take(&mut self.backlog);
        backlog.drain(..).for_each(|input| self.handle_input(input));
        self.backlog = backlog;

        for _ in 0..MAX_INPUTS {
            let Ok(input) = self.queue.try_recv() else { break };
            self.handle_input(input);
        }

        let now: Instant = self.shared.clock.now();
        // Before the outputs, which may be the end of a term.
        self.shared.renewals.woke(self.due, now);
        self.shared.lock_steps().revoke_overheld(now);

        // A term without work is released in the same turn in which it ends.
        self.execute_outputs();
        self.with_engine(|engine, now| {
            if engine.next_wakeup().is_some_and(|at| at <= now) {
                engine.handle_wakeup(now);
            }
        });
        self.execute_outputs();

        self.waits.carry_out(&self.shared, &mut self.direct_calls);

        let now = self.shared.clock.now();
        let needs_turn = self.shared.lock_steps().follow_wait_limits();
        if needs_turn {
            self.shared.report(Input::Nudge);
        }

        let TurnEnd { woken, wait_limit, hold_limit } =
            self.shared.locks.end_turn(&mut self.wakers, &self.shared.events);
        self.wait_limit = wait_limit;
        self.hold_limit = hold_limit;

        while let Some(due) = self.sleepers.first_entry().filter(|first| *first.key() <= now) {
            drop(due.remove());
        }

        self.due = now;
        woken
    }

    fn make_calls(&mut self) {
        let now: Instant = self.shared.clock.now();

        // First, so that a new attempt follows the call that leaves the same queue.
        while let Some((call, in_flight)) = self.direct_calls.next_call(now) {
            let session = lock(&self.shared.engine).session().id;
            let task = call(Ok((Arc::clone(&self.backend), session)));
            let shared = Arc::clone(&self.shared);
            tokio::spawn(async move { shared.report(Input::Called(in_flight, task.await)) });
        }

        while let Some(call) = self.batches.next_call(now) {
            if let Request::Release(release) = &call.request {
                let needs_turn = self.shared.lock_steps().release_sent(release.grants());
                if needs_turn {
                    self.shared.report(Input::Nudge);
                }
            }

            let once: Vec<LeaseName> = lock(&self.shared.engine).once_in(&call.request);
            store_calls::make(&self.shared, &self.backend, &self.owner, call, once);
        }
    }

    /// Takes inputs until the callers that were woken have returned, for less than a millisecond. Returns
    /// `false` if it has not tried.
    async fn gather(&mut self, woken: usize) -> bool {
        // A test's clock may not advance, so the polling would never time out.
        let plan = self.gather.begin(woken).filter(|_| self.shared.clock.is_real());
        let Some((mut callers, limit)) = plan else { return false };
        let until: Instant = self.shared.clock.now().saturating_add(limit);

        // Callers on the same runtime need the thread.
        tokio::task::yield_now().await;
        while callers > 0 && self.shared.clock.now() < until {
            let Ok(input) = self.queue.try_recv() else {
                // The system may have woken the callers on this core.
                std::thread::yield_now();
                continue;
            };

            // A caller that does not await its release goes on, perhaps to its next lock.
            callers -= u32::from(matches!(
                input,
                Input::Lock { .. } | Input::LockAll(_) | Input::Unlock { is_awaited: true, .. }
            ));
            self.handle_input(input);
        }

        self.gather.end(callers == 0);
        true
    }

    async fn wait(&mut self) {
        if !self.queue.is_empty() {
            // The calls of this turn start only when the driver pauses. The store would be idle while inputs
            // keep coming.
            tokio::task::yield_now().await;
        }

        let engine = lock(&self.shared.engine).next_wakeup();
        let sleeper = self.sleepers.first_key_value().map(|(at, _)| *at);
        let others = [sleeper, self.hold_limit, self.batches.next_wakeup()];
        let at = others.into_iter().chain([engine]).flatten().min();
        let precision = if at == sleeper { Precision::Milliseconds } else { Precision::Microseconds };

        self.due = wake::latest(&self.shared.clock, self.due, at);
        self.wait_until(at, precision).await;
    }

    async fn wait_until(&mut self, at: Option<Instant>, precision: Precision) {
        tokio::select! {
            biased;
            input = self.queue.recv() => self.backlog.extend(input),
            () = wake::until(&self.shared.clock, at, precision) => {}
            Some(()) = async { sleep_until(self.wait_limit?).await; Some(()) } => {}
        }
    }

    /// Continues to make calls after the engine has closed.
    async fn settle(&mut self, until: Instant, is_busy: fn(&Shared) -> bool) {
        while is_busy(&self.shared) && self.shared.clock.now() < until {
            self.wait_until(Some(until), Precision::Milliseconds).await;
            self.turn();
            self.make_calls();
        }
    }

    fn handle_input(&mut self, input: Input) {
        match input {
            Input::Start { name, id, observer } => self.start(name, &id, observer),
            Input::Stop(id) => {
                if let Some(&id) = id.get() {
                    let ticket = self.with_engine(|engine, now| engine.stop(now, id));
                    self.tickets.insert(ticket, TicketOperation::Stop(id));
                }
            }
            Input::StepDown { id, cooldown, done } => {
                if let Some(&id) = id.get() {
                    let ticket = self.with_engine(|engine, now| engine.step_down(now, id, cooldown));
                    self.tickets.insert(ticket, TicketOperation::StepDown(id, done));
                }
            }
            Input::Command(id, command) => {
                if let Some(&id) = id.get() {
                    self.with_engine(|engine, now| command(engine, now, id));
                }
            }
            Input::Lock { id, demand, mailbox } => self.shared.lock_steps().join(id, demand, mailbox),
            Input::LockAll(requests) => self.shared.lock_steps().join_all(requests),
            Input::Unlock { id, .. } => self.shared.lock_steps().leave(id),
            Input::HoldLimit { id, until } => self.shared.locks.table().set_hold_limit(id, until),
            Input::NameFreed(name) => self.shared.lock_steps().name_freed(&name),
            Input::LostGrants(lost) => self.with_engine(|engine, _| engine.handle_lost_grants(&lost)),
            Input::Close => {
                let ticket = self.with_engine(|engine, now| engine.close(now));
                self.tickets.insert(ticket, TicketOperation::Close);
                self.shared.locks.wake_waiting();
            }
            Input::Reply { id, result } => {
                self.batches.answer_into(self.shared.clock.now(), id, result, &mut self.answers);
                for (id, result) in self.answers.drain(..) {
                    self.shared.with_engine(|engine, now| engine.handle_reply(now, id, result));
                }
            }
            Input::StoreIdentity(id) => self.with_engine(|engine, now| engine.handle_store_identity(now, id)),
            Input::ConnectionLost => self.with_engine(Engine::handle_connection_lost),
            Input::SpareConnections => {
                self.tasks.spawn(connections::spare(Arc::clone(&self.shared), Arc::clone(&self.backend)));
            }
            Input::Hint(hint) => self.with_engine(|engine, now| engine.handle_hint(now, &hint)),
            Input::Watch(event) => self.with_engine(|engine, now| engine.handle_watch(now, event)),
            Input::WatchFailed(kind, reply) => {
                // The client may have stopped watching.
                reply.send(self.with_engine(|engine, now| engine.handle_watch_failure(now, kind))).ok();
            }
            Input::Turn(turn) => {
                let is_wanted = self.with_engine(|engine, now| engine.handle_turn(now, &turn));
                if !is_wanted {
                    self.waits.leave(turn.session, turn.name);
                }
            }
            Input::WorkExited(term) => self.with_engine(|engine, now| engine.handle_work_exited(now, term)),
            Input::Refused(term) => self.with_engine(|engine, now| engine.handle_delivery_refused(now, term)),
            Input::Nudge => {}
            Input::Timer { time, done } => {
                let at = self.shared.clock.now().saturating_add(time);
                self.sleepers.entry(at).or_default().push(done);
            }
            Input::LowToken { name, seen } => {
                self.low_tokens.met(&name, seen, &self.shared);
            }
            Input::Call(kind, call) => self.direct_calls.add(kind, call),
            Input::Called(in_flight, end) => {
                for call in self.direct_calls.finish(self.shared.clock.now(), in_flight, end) {
                    let text = "the store did not reply to the calls before this one";
                    tokio::spawn(call(Err(Failure::new(FailureKind::TimedOut, Effect::None, text))));
                }
            }
            Input::Spawn(task) => drop(tokio::spawn(task)),
        }
    }

    fn start(&mut self, name: LeaseName, late: &LateId, observer: Box<dyn ElectionObserver>) {
        // Every election is registered as having work. If nothing runs under a term, the driver reports the
        // end of its work in the turn in which the term ends.
        let pause = self.shared.pause_of(&name);
        match self.with_engine(|engine, now| engine.start(now, name, StartOptions { work: true })) {
            Ok(id) => {
                self.with_engine(|engine, _| engine.set_wait(id, observer.wait()));
                let first = late.set(id);
                debug_assert!(first.is_ok(), "the driver starts each election once");
                self.elections.insert(id, observer);
                if let Some(left) = pause {
                    // Nobody waits for this: there is no term yet.
                    let _ticket = self.with_engine(|engine, now| engine.step_down(now, id, left));
                }
            }
            // Closed meanwhile; the handle learns that its election is over.
            Err(_) => observer.over(),
        }
    }

    fn execute(&mut self, output: Output, routine: &RoutinePublisher) {
        match output {
            Output::Call { id, request, patience } => {
                let now = self.shared.clock.now();
                if matches!(request, Request::Close { .. }) {
                    self.close_limit = now.saturating_add(patience);
                }
                self.batches.add(now, Call { id, request, patience });
            }
            Output::Elected { election, term } => {
                self.lockout.accepted();
                let id = term.id();
                self.low_tokens.over(term.name());
                self.held.insert(id, election);

                let is_delivered: bool = match self.elections.get_mut(&election) {
                    Some(observer) => observer.elected(term),
                    None => {
                        routine.publish(|| Event::Elected { name: term.name().clone(), token: term.token() });
                        self.shared.lock_steps().elected(election, term)
                    }
                };
                if !is_delivered {
                    self.backlog.push(Input::Refused(id));
                }
            }
            Output::Ended { term, reason } => {
                if let Some(election) = self.held.remove(&term) {
                    match self.elections.get_mut(&election) {
                        Some(observer) => observer.ended(term, reason),
                        None => self.lock_ended(election, reason, routine),
                    }
                }

                let has_no_work = self.shared.terms.ended(term);
                if has_no_work {
                    self.with_engine(|engine, now| engine.handle_work_exited(now, term));
                }
            }
            Output::Revoked { election, term, reason } => {
                if let Some(observer) = self.elections.get_mut(&election) {
                    observer.revoked(term, reason);
                }
            }
            Output::Finished { ticket } => self.finished(ticket),
            Output::Notice(notice) => self.notice(notice, routine),
        }
    }

    fn lock_ended(&self, election: ElectionId, reason: RevokeReason, routine: &RoutinePublisher) {
        let Some((term, kind)) = self.shared.lock_steps().ended(election) else { return };
        let name = term.name();
        let token = term.token();

        routine.publish(|| Event::Revoked { name: name.clone(), token, reason });
        self.shared.account_for(name, token, &NameUsage::of_lock(name, kind), reason);
    }

    fn finished(&mut self, ticket: Ticket) {
        match self.tickets.remove(&ticket) {
            Some(TicketOperation::Stop(id)) => {
                if let Some(observer) = self.elections.remove(&id) {
                    observer.over();
                }
            }
            Some(TicketOperation::StepDown(id, done)) => match self.elections.get(&id) {
                Some(observer) => observer.finish(done),
                // Stopped meanwhile: the end of the election completes it.
                None => drop(done.disarm()),
            },
            Some(TicketOperation::Close) => self.end_all(),
            None => self.shared.lock_steps().finished(ticket),
        }
    }

    /// Ends every election that is left, and with the last of them the client.
    fn end_all(&mut self) {
        self.shared.locks.close(&self.shared.events);
        for (_, observer) in self.elections.drain() {
            observer.over();
        }

        let open = {
            let mut at_close = lock(&self.shared.at_close);
            drop(at_close.take());
            lock(&self.shared.open).take()
        };
        // Outside the lock, because wakers run user code.
        drop(open);
    }

    fn notice(&mut self, notice: Notice, routine: &RoutinePublisher) {
        let locked_out = self.lockout.after(&notice, self.shared.clock.now());
        self.shared.renewals.follow(&notice, self.shared.clock.now(), self.shared.timing.renew());

        self.shared.waiting_command.follow(&notice);

        let session = &self.shared.session;
        let status = |status| session.send_modify(|now| now.status = status);
        match &notice {
            Notice::SessionOpened { .. } | Notice::SessionResumed { .. } => {
                session.send_replace(Session { status: SessionStatus::Live, last_failure: None });
            }
            Notice::SessionSuspended { failure, .. } => {
                session.send_replace(Session {
                    status: SessionStatus::Suspended,
                    last_failure: Some(failure.clone()),
                });
            }
            Notice::SessionEnded { reason, .. } => status(match reason {
                SessionEnd::Closed => SessionStatus::Closed,
                SessionEnd::DeadlinePassed | SessionEnd::Expired => SessionStatus::Opening,
            }),
            Notice::OpenFailed { failure, .. } => {
                session.send_modify(|now| now.last_failure = Some(failure.clone()));
            }
            Notice::Refused { name, held } => {
                let left = self.shared.store.profile.expiry.awaits(held);
                let limit = left.map(|left| left.saturating_add(self.shared.timing.lease()));
                let awaits_expiry = limit.is_some_and(|limit| self.shared.locks.observes(name, limit));
                if !awaits_expiry {
                    self.report_failed(name, &|| FailedAttempt::Refused(held.clone()));
                }
            }
            Notice::AttemptFailed { names, failure } => {
                for name in names.iter() {
                    self.report_failed(name, &|| FailedAttempt::Failed(failure.clone()));
                }
            }
            Notice::LeaseShortened { .. }
            | Notice::Renewed { .. }
            | Notice::ReleaseFailed { .. }
            | Notice::OrphanReleased { .. } => {}
            Notice::TokenRegressed { name, seen, .. } => {
                let is_new = self.low_tokens.met(name, *seen, &self.shared);
                if !is_new {
                    return;
                }
            }
        }

        match notice {
            Notice::Refused { .. } => routine.publish(|| notice.into()),
            _ => self.shared.events.publish(notice),
        }
        if let Some(event) = locked_out {
            self.shared.events.publish(event);
        }
    }

    fn report_failed(&self, name: &LeaseName, attempt: &dyn Fn() -> FailedAttempt) {
        let id = self.with_engine(|engine, _| engine.election(name));
        match id.and_then(|id| self.elections.get(&id)) {
            Some(observer) => observer.not_elected(attempt),
            None => self.shared.lock_steps().not_elected(name, attempt),
        }
    }

    fn mark_closed(&mut self) {
        self.waits.close();
        self.shared.mark_closing();
        self.shared.session.send_modify(|now| now.status = SessionStatus::Closed);
        self.shared.events.end();
    }
}

/// However the driver ends (after a close, by a panic, or with the runtime it ran on), nobody waits for it in
/// vain and no term reads valid.
impl Drop for Driver {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let error = "the engine panicked; this is a bug in Simba, please report it";
            self.shared.events.publish(Event::EngineFailed { error: error.into() });
        }

        // An engine that failed half-way may fail again.
        drop(caught_sync(|| {
            self.with_engine(|engine, now| {
                engine.close(now);
                while let Some(output) = engine.poll_output() {
                    if let Output::Ended { term, .. } = output {
                        self.shared.terms.ended(term);
                    }
                }
            });
        }));

        self.shared.terms.gone();
        self.mark_closed();

        self.queue.close();
        while let Ok(input) = self.queue.try_recv() {
            let waker = match input {
                Input::Lock { mailbox, .. } => lock(&mailbox).waker.take(),
                Input::LockAll(requests) => {
                    requests.first().and_then(|(.., mailbox)| lock(mailbox).waker.take())
                }
                _ => None,
            };
            waker.into_iter().for_each(Waker::wake);
        }

        self.tickets.clear();
        self.end_all();
    }
}
