//! Liveness under load: nodes take locks on a store with latency and a limited service rate. Nothing fails but what the load breaks.
//!
//! As with the real stores, a node has one connection for its session and one for its leases, and each serves one call at a time. A call
//! that times out closes its connection, and the next one logs in again. The server serves one call at a time, also those that nobody
//! waits for any more.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use simba_backend::{
    Effect, Failure, FailureKind, Hint, LeaseName, NodeLabel, Owner, Profile, SessionId, Turn,
};
use simba_core::{
    CallId, ElectionId, Engine, Instant, Notice, Output, Reply, Request, StartOptions, Timing, Visit, Wait,
    WaitAction,
    batch::{Batches, Call},
};
use simba_memory::Store;

use crate::nanos;

/// The round trips of a login.
const LOGIN: u32 = 3;

/// When the first lock is requested. The sessions are open by then.
const BEGIN: Duration = Duration::from_secs(4);

/// How the store orders the waiters of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Waiters {
    /// It notifies the first one of a queue.
    Queued,
    /// Not at all.
    Polling,
    /// It has a turnstile.
    Turnstile,
}

/// A store, and the locks that its nodes want.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// The number of nodes.
    pub nodes: usize,
    /// Their timing.
    pub timing: Timing,
    /// The round trip of the network.
    pub round_trip: Duration,
    /// The server's time for a call.
    pub per_call: Duration,
    /// The server's further time for each lease of a call.
    pub per_lease: Duration,
    /// The round trips of an acquire. ZooKeeper reads before it writes.
    pub acquire_round_trips: u32,
    /// How the store orders waiters.
    pub waiters: Waiters,
    /// The locks of each node.
    pub locks: u32,
    /// The time from one request to the next, each for a name of its own. With `None` all nodes want one name, and each asks again after
    /// its release.
    pub interval: Option<Duration>,
    /// How long a lock is held.
    pub hold: Duration,
    /// How long a request waits for its lock.
    pub limit: Duration,
}

/// The result of a [`Load`].
#[derive(Clone, Debug, Default)]
pub struct Served {
    /// The requests that got their locks.
    pub served: usize,
    /// The requests that reached their limits.
    pub failed: usize,
    /// The median time until a request had its lock.
    pub median: Duration,
    /// The time from the first request until the last one was served.
    pub took: Duration,
    /// The names in all acquires that the server executed.
    pub attempts: usize,
    /// The calls that timed out.
    pub timeouts: usize,
    /// The sessions that expired.
    pub expired: usize,
}

enum Event {
    Wake,
    Request,
    GiveUp(ElectionId),
    Unlock(ElectionId),
    Arrive(Call),
    Execute(Call),
    Reply(CallId, Reply),
    Limit(CallId),
    Hint(Hint),
    Turn(Turn),
    Wait(WaitAction),
    Admitted(ElectionId, bool),
    VisitOver(ElectionId),
}

#[derive(Default)]
struct Connection {
    is_open: bool,
    running: Option<CallId>,
    waiting: VecDeque<Call>,
}

struct Node {
    engine: Engine,
    batches: Batches,
    /// For the session, and for leases.
    connections: [Connection; 2],
    wake: Option<Instant>,
    is_watching: bool,
    requested: u32,
    /// The requests that wait, and since when.
    waiting: BTreeMap<ElectionId, Instant>,
}

struct Run {
    load: Load,
    now: Instant,
    events: BTreeMap<(Instant, u64), (usize, Event)>,
    planned: u64,
    nodes: Vec<Node>,
    store: Store,
    /// Until when the server is busy.
    busy_until: Instant,
    /// The node of each session. A session's id is its index.
    sessions: Vec<usize>,
    /// The line at the turnstile. The first one is admitted.
    line: VecDeque<(usize, ElectionId)>,
    waits: Vec<Duration>,
    result: Served,
}

impl Load {
    /// Runs until each request is served or has failed. The seed determines the engines' jitter.
    #[must_use]
    pub fn run(self, seed: u64) -> Served {
        let mut profile = Profile::default();
        profile.capabilities.broadcast = self.waiters == Waiters::Queued;
        let (now, has_turnstile) = (Instant::default(), self.waiters == Waiters::Turnstile);
        let node = |number: usize| Node {
            engine: Engine::new(self.timing, seed << 32 | number as u64, now)
                .with_store(&profile, has_turnstile),
            batches: Batches::new(&profile),
            connections: Default::default(),
            wake: None,
            is_watching: false,
            requested: 0,
            waiting: BTreeMap::new(),
        };
        let mut run = Run {
            load: self,
            now,
            events: BTreeMap::new(),
            planned: 0,
            nodes: (0..self.nodes).map(node).collect(),
            store: Store::default(),
            busy_until: now,
            sessions: Vec::new(),
            line: VecDeque::new(),
            waits: Vec::new(),
            result: Served::default(),
        };
        for node in 0..self.nodes {
            run.plan(Duration::ZERO, node, Event::Wake);
            run.plan(BEGIN, node, Event::Request);
        }
        while run.waits.len() + run.result.failed < self.nodes * self.locks as usize
            && let Some(((at, _), (node, event))) = run.events.pop_first()
        {
            run.now = at;
            run.handle(node, event);
            run.turn(node);
        }
        run.waits.sort_unstable();
        let median = run.waits.get(run.waits.len() / 2).copied().unwrap_or_default();
        Served { served: run.waits.len(), median, took: run.now.saturating_since(now) - BEGIN, ..run.result }
    }
}

/// The nodes.
impl Run {
    fn plan(&mut self, after: Duration, node: usize, event: Event) {
        self.planned += 1;
        self.events.insert((self.now.saturating_add(after), self.planned), (node, event));
    }

    fn send(&mut self, node: usize, event: Event) {
        self.plan(self.load.round_trip / 2, node, event);
    }

    fn handle(&mut self, node: usize, event: Event) {
        let (now, state) = (self.now, &mut self.nodes[node]);
        match event {
            Event::Wake => drop(state.wake.take_if(|at| *at <= now)),
            Event::Request => self.request(node),
            Event::GiveUp(election) => {
                if state.waiting.remove(&election).is_some() {
                    state.engine.stop(now, election);
                    self.result.failed += 1;
                }
            }
            Event::Unlock(election) => drop(state.engine.stop(now, election)),
            Event::Arrive(call) => self.arrive(node, call),
            Event::Execute(call) => self.execute(node, &call),
            Event::Reply(id, reply) => self.finish(node, id, Ok(reply)),
            Event::Limit(id) => {
                self.finish(node, id, Err(Failure::new(FailureKind::TimedOut, Effect::Unknown, "")))
            }
            Event::Hint(hint) => state.engine.handle_hint(now, &hint),
            Event::Turn(turn) => {
                if !state.engine.handle_turn(now, &turn) {
                    self.send(
                        node,
                        Event::Wait(WaitAction::LeaveQueue { session: turn.session, name: turn.name }),
                    );
                }
            }
            Event::Wait(action) => self.serve_waiter(node, action),
            Event::Admitted(election, has_waited) => {
                state.engine.handle_admission(now, election, Visit::Admitted { has_waited });
            }
            Event::VisitOver(election) => {
                if self.line.iter().skip(1).any(|visitor| *visitor == (node, election)) {
                    state.engine.handle_admission(now, election, Visit::Missed);
                    self.leave_line(node, election);
                }
            }
        }
    }

    fn request(&mut self, node: usize) {
        let (load, state) = (self.load, &mut self.nodes[node]);
        if state.requested == load.locks {
            return;
        }
        state.requested += 1;
        let name = load.interval.map_or_else(|| "job".into(), |_| format!("job-{node}-{}", state.requested));
        let name = LeaseName::new(&name).expect("a valid name");
        let election = state.engine.start(self.now, name, StartOptions::default()).expect("an unused name");
        state.engine.set_wait(election, Wait::Lock { until: self.now.saturating_add(load.limit) });
        state.waiting.insert(election, self.now);
        self.plan(load.limit, node, Event::GiveUp(election));
        if let Some(interval) = load.interval {
            self.plan(interval, node, Event::Request);
        }
    }

    /// What a driver does after each input.
    fn turn(&mut self, node: usize) {
        let now = self.now;
        if self.nodes[node].engine.next_wakeup().is_some_and(|at| at <= now) {
            self.nodes[node].engine.handle_wakeup(now);
        }
        while let Some(output) = self.nodes[node].engine.poll_output() {
            self.carry_out(node, output);
        }
        while let Some(action) = self.nodes[node].engine.poll_wait() {
            self.send(node, Event::Wait(action));
        }
        while let Some(call) = self.nodes[node].batches.next_call(now) {
            self.plan(call.patience, node, Event::Limit(call.id));
            let is_for_leases = matches!(call.request, Request::Acquire { .. } | Request::Release(_));
            self.nodes[node].connections[usize::from(is_for_leases)].waiting.push_back(call);
        }
        for index in 0..2 {
            let connection = &mut self.nodes[node].connections[index];
            let Some(call) = connection.waiting.pop_front_if(|_| connection.running.is_none()) else {
                continue;
            };
            connection.running = Some(call.id);
            let login = if std::mem::replace(&mut connection.is_open, true) { 0 } else { LOGIN };
            let reads = if matches!(call.request, Request::Acquire { .. }) {
                self.load.acquire_round_trips - 1
            } else {
                0
            };
            self.plan(
                self.load.round_trip * (login + reads) + self.load.round_trip / 2,
                node,
                Event::Arrive(call),
            );
        }
        let state = &mut self.nodes[node];
        let wanted = state.engine.next_wakeup().into_iter().chain(state.batches.next_wakeup()).min();
        if let Some(at) = wanted.filter(|&at| state.wake.is_none_or(|planned| at < planned)) {
            state.wake = Some(at);
            self.plan(at.saturating_since(now), node, Event::Wake);
        }
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        let state = &mut self.nodes[node];
        match output {
            Output::Call { id, request, patience } => {
                state.batches.add(self.now, Call { id, request, patience })
            }
            Output::Elected { election, .. } => {
                self.waits
                    .extend(state.waiting.remove(&election).map(|since| self.now.saturating_since(since)));
                self.plan(self.load.hold, node, Event::Unlock(election));
            }
            Output::Finished { .. } if self.load.interval.is_none() => {
                self.plan(Duration::ZERO, node, Event::Request)
            }
            Output::Notice(Notice::SessionEnded { .. }) => self.result.expired += 1,
            _ => {}
        }
    }

    /// The reply or the time limit ends a call, whichever comes first.
    fn finish(&mut self, node: usize, id: CallId, result: Result<Reply, Failure>) {
        let state = &mut self.nodes[node];
        let has_call =
            |c: &&mut Connection| c.running == Some(id) || c.waiting.iter().any(|call| call.id == id);
        let Some(connection) = state.connections.iter_mut().find(has_call) else { return };
        connection.waiting.retain(|call| call.id != id);
        if connection.running.take_if(|running| *running == id).is_some() {
            connection.is_open = result.is_ok();
        }
        self.result.timeouts += usize::from(result.is_err());
        for (id, result) in state.batches.answer(self.now, id, result) {
            state.engine.handle_reply(self.now, id, result);
        }
    }
}

/// The server.
impl Run {
    fn arrive(&mut self, node: usize, call: Call) {
        let leases = match &call.request {
            Request::Acquire { names, .. } => names.len(),
            Request::Release(release) => release.grants().len(),
            Request::Open { .. } | Request::KeepAlive { .. } | Request::Close { .. } => 0,
        };
        let time =
            Duration::from_nanos(nanos(self.load.per_call) + nanos(self.load.per_lease) * leases as u64);
        self.busy_until = self.busy_until.max(self.now).saturating_add(time);
        self.plan(self.busy_until.saturating_since(self.now), node, Event::Execute(call));
    }

    fn execute(&mut self, node: usize, call: &Call) {
        let now = self.now.as_nanos();
        let reply = match &call.request {
            Request::Open { lease } => {
                let label = NodeLabel::sanitized("sim");
                let owner = Owner { node: label.clone(), host: label, pid: 1, version: "0".into() };
                let session = SessionId::new(self.sessions.len() as u128);
                self.sessions.push(node);
                Reply::Opened(self.store.open(now, session, *lease, Arc::new(owner)))
            }
            Request::KeepAlive { session, known } => {
                Reply::KeepAlive(self.store.keep_alive(now, *session, *known))
            }
            Request::Acquire { session, names } => {
                self.result.attempts += names.len();
                let is_watching = self.nodes[node].is_watching;
                Reply::Acquired(self.store.acquire_or_queue(now, *session, names, |_| is_watching))
            }
            Request::Release(release) => {
                Reply::Released(self.store.release(now, release.session(), release.grants()))
            }
            Request::Close { session } => {
                self.store.close(*session);
                Reply::Closed
            }
        };
        self.send(node, Event::Reply(call.id, reply));
        self.notify();
    }

    fn notify(&mut self) {
        for turn in self.store.take_turns() {
            let node = self.sessions[usize::try_from(turn.session.get()).expect("an index")];
            self.send(node, Event::Turn(turn));
        }
        for name in self.store.take_freed() {
            for node in 0..self.nodes.len() {
                if self.nodes[node].is_watching {
                    self.send(node, Event::Hint(Hint::Freed(name.clone())));
                }
            }
        }
    }

    fn serve_waiter(&mut self, node: usize, action: WaitAction) {
        match action {
            WaitAction::Watch => {
                self.nodes[node].is_watching = true;
                self.send(node, Event::Hint(Hint::Missed));
            }
            WaitAction::LeaveQueue { session, name } => {
                self.store.leave_queues(self.now.as_nanos(), session, &[name]);
                self.notify();
            }
            WaitAction::EnterTurnstile { election, wait, .. } => {
                self.leave_line(node, election);
                self.line.push_back((node, election));
                if self.line.len() == 1 {
                    self.send(node, Event::Admitted(election, false));
                }
                self.plan(wait, node, Event::VisitOver(election));
            }
            WaitAction::LeaveTurnstile { election } => self.leave_line(node, election),
            _ => {}
        }
    }

    fn leave_line(&mut self, node: usize, election: ElectionId) {
        let was_admitted = self.line.front() == Some(&(node, election));
        self.line.retain(|visitor| *visitor != (node, election));
        if let Some(&(next, election)) = self.line.front().filter(|_| was_admitted) {
            self.send(next, Event::Admitted(election, true));
        }
    }
}
