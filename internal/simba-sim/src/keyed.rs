//! Keyed locks: real engines take a few hot keys and ever new ones on the reference store, over a network that delays, reorders and
//! loses calls and replies. Nodes crash, and in some worlds the store loses all its data.
//!
//! | rule | what must hold |
//! |---|---|
//! | exclusive | a key has at most one valid term, unless the store has lost data |
//! | tokens | the tokens of a key rise, unless the store has lost data |
//! | healing | a node adopts no token below those that its earlier sessions had in the family |
//! | false alarm | no node reports a low token, unless the store has lost data |
//! | progress | every lock that is wanted after the faults is granted |
//! | residue | at the end neither the store nor an engine has a key |

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use simba_backend::{
    Effect, Failure, FailureKind, FencingToken, Hint, InspectQuery, LeaseName, NodeLabel, Owner, SessionId,
};
use simba_core::{
    CallId, ElectionId, Engine, Instant, Notice, Output, Reply, Request, StartOptions, Term, Timing,
};
use simba_memory::Store;

use crate::{nanos, rng::Rng, world::Violation};

const MILLI: u64 = 1_000_000;
const STEP: u64 = 10 * MILLI;
/// When the faults stop, when the last lock is wanted, and when the world ends.
const CALM: u64 = 30_000 * MILLI;
const LAST: u64 = 36_000 * MILLI;
const END: u64 = 50_000 * MILLI;

/// What happened in a world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// Terms that began.
    pub terms: u32,
    /// Nodes that crashed while they held a key.
    pub crashes: u32,
    /// Raises of the family's counter.
    pub raises: u32,
}

enum Message {
    /// `reply` is false if the caller has given up, or the reply will be lost.
    Call {
        id: CallId,
        request: Request,
        reply: bool,
    },
    Reply(CallId, Result<Reply, Failure>),
}

/// A task that waits for a lock, or holds it until a time.
struct Task {
    election: ElectionId,
    held: Option<(Term, u64)>,
}

struct Node {
    engine: Engine,
    /// Messages to and from this process, by their time of arrival.
    mail: Vec<(u64, Message)>,
    tasks: Vec<Task>,
    /// The highest token that the node had in each session.
    highest: BTreeMap<Option<SessionId>, FencingToken>,
}

struct World {
    rng: Rng,
    now: u64,
    store: Store,
    sessions: u128,
    /// The last term of each key.
    last: BTreeMap<LeaseName, Term>,
    has_lost_data: bool,
    seen: Keys,
}

/// Simulates one world. With `loses_data` the store is emptied twice.
///
/// # Errors
/// The first rule that is broken.
pub fn keyed_locks(seed: u64, loses_data: bool) -> Result<Keys, Violation> {
    let (rng, store, last, seen) = (Rng::new(seed), Store::default(), BTreeMap::new(), Keys::default());
    let mut world = World { rng, now: 0, store, sessions: 0, last, has_lost_data: false, seen };
    let mut nodes = [(); 3].map(|()| world.node());
    while world.now < END {
        world.now += STEP;
        if loses_data && [CALM / 3, CALM / 3 * 2].contains(&world.now) {
            (world.store, world.has_lost_data) = (Store::default(), true);
        }
        let freed = world.store.take_freed();
        for node in &mut nodes {
            if world.now < CALM && world.rng.below(1_500) == 0 {
                world.crash(node);
            }
            for name in &freed {
                node.engine.handle_hint(world.instant(), &Hint::Freed(name.clone()));
            }
            world.deliver(node);
            world.work(node);
            node.engine.handle_wakeup(world.instant());
            while let Some(output) = node.engine.poll_output() {
                world.carry_out(node, output)?;
            }
        }
    }
    if nodes.iter().any(|node| !node.tasks.is_empty()) {
        return Err(world.broken("progress", "a task still waits".into()));
    }
    let all = InspectQuery { prefix: LeaseName::KEYED.into(), after: None, limit: 10 };
    let left = world.store.inspect(world.now, &all).leases;
    if left.iter().any(|record| record.name.key().is_some())
        || nodes.iter().any(|node| node.engine.election_count() > 0)
    {
        return Err(world.broken("residue", format!("the store has {left:?}, or an engine has an election")));
    }
    Ok(world.seen)
}

impl World {
    const fn instant(&self) -> Instant {
        Instant::from_nanos(self.now)
    }

    const fn broken(&self, rule: &'static str, text: String) -> Violation {
        Violation { rule, at: self.now, text }
    }

    fn node(&mut self) -> Node {
        let timing =
            Timing::builder().lease(Duration::from_secs(2)).build().unwrap_or_else(|error| panic!("{error}"));
        let engine = Engine::new(timing, self.rng.next(), self.instant());
        Node { engine, mail: Vec::new(), tasks: Vec::new(), highest: BTreeMap::new() }
    }

    /// Its calls still arrive.
    fn crash(&mut self, node: &mut Node) {
        let dead = std::mem::replace(node, self.node());
        self.seen.crashes += u32::from(dead.tasks.iter().any(|task| task.held.is_some()));
        for (at, message) in dead.mail {
            if let Message::Call { id, request, .. } = message {
                node.mail.push((at, Message::Call { id, request, reply: false }));
            }
        }
    }

    fn delay(&mut self) -> u64 {
        let most = if self.now < CALM && self.rng.chance(30) { 1_500 } else { 20 };
        self.now + self.rng.below(most * MILLI)
    }

    /// Starts and ends tasks. During the faults some give up before they have the lock.
    fn work(&mut self, node: &mut Node) {
        let now = self.instant();
        node.tasks.retain(|task| {
            let is_over = task
                .held
                .as_ref()
                .map_or_else(|| self.now < CALM && self.rng.chance(30), |(_, until)| *until <= self.now);
            if is_over {
                let _ticket = node.engine.stop(now, task.election);
            }
            !is_over
        });
        if self.now < LAST && node.tasks.len() < 6 && self.rng.chance(300) {
            let key = if self.rng.chance(500) { self.rng.below(3) } else { self.rng.next() };
            let name = LeaseName::keyed("account", &key.to_le_bytes(), |_| [0; 32])
                .unwrap_or_else(|error| panic!("{error}"));
            // Another task of this node may have the key.
            if let Ok(election) = node.engine.start(now, name, StartOptions::default()) {
                node.tasks.push(Task { election, held: None });
            }
        }
    }

    fn deliver(&mut self, node: &mut Node) {
        node.mail.sort_by_key(|(at, _)| *at);
        let due = node.mail.partition_point(|(at, _)| *at <= self.now);
        for (_, message) in node.mail.drain(..due).collect::<Vec<_>>() {
            match message {
                Message::Reply(id, result) => node.engine.handle_reply(self.instant(), id, result),
                Message::Call { id, request, reply } => {
                    let result = self.execute(request);
                    node.mail.extend(reply.then(|| (self.delay(), Message::Reply(id, Ok(result)))));
                }
            }
        }
    }

    fn execute(&mut self, request: Request) -> Reply {
        let (store, now) = (&mut self.store, self.now);
        match request {
            Request::Open { lease } => {
                self.sessions += 1;
                let label = NodeLabel::sanitized("sim");
                let owner = Arc::new(Owner { node: label.clone(), host: label, pid: 1, version: "0".into() });
                Reply::Opened(store.open(now, SessionId::new(self.sessions), lease, owner))
            }
            Request::KeepAlive { session, known } => Reply::KeepAlive(store.keep_alive(now, session, known)),
            Request::Acquire { session, names } => Reply::Acquired(store.acquire(now, session, &names)),
            Request::Release(release) => {
                Reply::Released(store.release(now, release.session(), release.grants()))
            }
            Request::Close { session } => {
                store.close(session);
                Reply::Closed
            }
        }
    }

    fn carry_out(&mut self, node: &mut Node, output: Output) -> Result<(), Violation> {
        match output {
            Output::Call { id, request, patience } => {
                let reply = self.now >= CALM || !self.rng.chance(40);
                if !reply {
                    let failure = Failure::new(FailureKind::TimedOut, Effect::Unknown, "lost");
                    node.mail
                        .push((self.now + self.rng.below(nanos(patience)), Message::Reply(id, Err(failure))));
                }
                if reply || self.rng.chance(700) {
                    node.mail.push((self.delay(), Message::Call { id, request, reply }));
                }
            }
            Output::Elected { election, term } => {
                self.check(node, &term)?;
                if let Some(task) = node.tasks.iter_mut().find(|task| task.election == election) {
                    task.held = Some((term, self.now + self.rng.below(200 * MILLI)));
                }
            }
            Output::Notice(Notice::TokenRegressed { name, seen, given }) => {
                let Some((family, next)) =
                    name.family_record().zip(seen.next()).filter(|_| self.has_lost_data)
                else {
                    return Err(self.broken("false alarm", format!("{name} got {given:?} after {seen:?}")));
                };
                self.store.raise_token(self.now, &family, seen, next);
                self.seen.raises += 1;
            }
            Output::Ended { .. } | Output::Revoked { .. } | Output::Finished { .. } | Output::Notice(_) => {}
        }
        Ok(())
    }

    fn check(&mut self, node: &mut Node, term: &Term) -> Result<(), Violation> {
        self.seen.terms += 1;
        let (name, token, session) = (term.name(), term.token(), node.engine.session().id);
        if let Some(before) = self.last.insert(name.clone(), term.clone()).filter(|_| !self.has_lost_data) {
            if before.is_valid(|| self.instant()) {
                return Err(
                    self.broken("exclusive", format!("{name} has {:?} and {token:?}", before.token()))
                );
            }
            if token <= before.token() {
                return Err(self.broken("tokens", format!("{name} has {token:?} after {:?}", before.token())));
            }
        }
        // A term whose session has ended in the same step was never valid.
        if !term.is_valid(|| self.instant()) {
            return Ok(());
        }
        if let Some((_, earlier)) =
            node.highest.iter().find(|(of, highest)| **of != session && **highest >= token)
        {
            return Err(self
                .broken("healing", format!("{name} has {token:?}, and an earlier session had {earlier:?}")));
        }
        node.highest.entry(session).and_modify(|highest| *highest = token.max(*highest)).or_insert(token);
        Ok(())
    }
}
