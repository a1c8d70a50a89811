//! The invariants. They see the store and the callers, and nothing inside a client.
//!
//! | rule | what must hold | when |
//! |---|---|---|
//! | exclusion | the store grants no lease while a term of it is valid | always |
//! | tokens | the tokens of a lease rise, and no node reports a low one | always |
//! | permits | a new permit does not exceed the highest count since its slot was won | always |
//! | promptness | a free lease with a live waiter is taken within [`State::max_wait`] | after the faults |
//! | residue | a live node keeps no lease and no place in a queue without a caller | after the faults |
//! | refusal | a single attempt is refused only because of a live caller or an owner | after the faults |
//!
//! Callers are cancelled and nodes crash after the faults too. That is normal use, and a client may lose no
//! wake-up through it.
//!
//! Promptness is a rule because the normal retry hides every lost wake-up from a test that only waits. It
//! applies once the clients have had time to recover from the last network fault. The bound is seven round
//! trips, plus one reservation for each dead waiter, plus one poll on a store that polls. [`State::max_wait`]
//! gives the reason for each part, and adds the search for a semaphore's slot.
//!
//! There is one exception. A release notifies two waiters. If the first is dead and the second does not come
//! either, the others have only their normal retry. `docs/contributing/adr/0032-queues.md` explains why.

use std::{collections::BTreeMap, ops::Range};

use simba::Term;
use simba_backend::{FencingToken, LeaseName, Outcome, SessionId, Turn};
use simba_core::semaphore::{record_name, slot_name};

use crate::{
    link::{LOGIN, QUIET},
    site::{LEASE, RENEW, State, Wakes},
};

/// The leases, by their positions.
pub(crate) const LOCKS: Range<usize> = 0..2;
pub(crate) const KEYS: Range<usize> = 2..4;
pub(crate) const ELECTION: usize = 4;
pub(crate) const SCHEDULE: usize = 5;
pub(crate) const SLOTS: Range<usize> = 6..10;

/// The default spread, and a timer that is rounded up.
const SPREAD: u64 = 4 + 1;

pub(crate) struct Account {
    pub(crate) leases: Vec<Lease>,
    callers: BTreeMap<u64, Caller>,
    last_caller: u64,
    /// The semaphore's count in the store.
    pub(crate) count: usize,
    count_name: LeaseName,
}

pub(crate) struct Lease {
    pub(crate) name: LeaseName,
    owner: Option<(SessionId, FencingToken)>,
    granted_at: u64,
    /// When it was released, or when its owner's session expires.
    free_at: u64,
    /// When one of its callers last got something, or left.
    disturbed_at: u64,
    /// The last one that a caller has had.
    term: Option<Term>,
    /// The highest count since the grant.
    count: usize,
    /// When the queue was last notified since the grant, and its first two nodes.
    notified: Option<(u64, usize, Option<usize>)>,
    nodes: BTreeMap<usize, Interest>,
}

/// One node's dealings with a lease.
#[derive(Clone, Copy, Default)]
struct Interest {
    /// Since when it has had callers without a break.
    since: u64,
    /// When it got its place in the queue or at the turnstile. Zero once its turn has come.
    place: Option<u64>,
    /// Whether a late call got that place during the faults, after the last caller had left. The node cannot
    /// know of it.
    is_orphan: bool,
    /// When an owner or a live waiter was last in its way.
    refused_at: u64,
    /// Until when it may clean up after a caller.
    cleans_until: u64,
}

/// What a caller wants of its leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wants {
    One,
    All,
    Any,
    /// As a schedule, for as long as its node lives.
    Always,
}

#[derive(Debug)]
struct Caller {
    node: usize,
    leases: Range<usize>,
    wants: Wants,
    tries_once: bool,
    begun: u64,
    /// Whether nobody on its node was in its way at the start.
    was_alone: bool,
    /// `None` while it waits.
    holds: Option<Vec<usize>>,
}

impl Account {
    pub(crate) fn new() -> Self {
        let plain = |name: &str| LeaseName::new(name).unwrap();
        let key = |key| simba::keyed::name("key", key).unwrap();
        let names = [plain("a"), plain("b"), key("a"), key("b"), plain("leader"), plain("job")];
        let lease = |name| Lease {
            name,
            owner: None,
            granted_at: 0,
            free_at: 0,
            disturbed_at: 0,
            term: None,
            count: 0,
            notified: None,
            nodes: BTreeMap::new(),
        };
        let slots = (0..).take(SLOTS.len()).map(|slot| plain(&slot_name("api", slot)));
        let leases = names.into_iter().chain(slots).map(lease).collect();
        let count_name = plain(&record_name("api"));
        Self { leases, callers: BTreeMap::new(), last_caller: 0, count: 0, count_name }
    }

    /// Whether this node waits for something, and holds nothing.
    pub(crate) fn only_waits(&self, node: usize) -> bool {
        let callers = || self.callers.values().filter(|caller| caller.node == node);
        callers().any(|caller| caller.wants != Wants::Always)
            && callers().all(|caller| caller.holds.is_none())
    }

    fn lease(&mut self, name: &LeaseName) -> Option<&mut Lease> {
        self.leases.iter_mut().find(|lease| lease.name == *name)
    }

    fn callers(&self, node: usize, lease: usize) -> impl Iterator<Item = &Caller> {
        self.callers.values().filter(move |caller| caller.node == node && caller.leases.contains(&lease))
    }
}

/// What the store does.
impl State {
    pub(crate) fn follow_store(&mut self) {
        if self.setup.has_only_jobs {
            return;
        }

        let now = self.now;
        let account = &mut self.account;
        let mut shared = None;
        // The count is in the low bits of a claim.
        let count = self.store.last_claim(&account.count_name).map(|claim| claim.planned.as_millis() % 256);
        account.count = usize::try_from(count.unwrap_or(0)).unwrap();
        for lease in &mut account.leases {
            let owner = self.store.recorded(&lease.name).and_then(|(owner, token)| Some((owner?, token)));
            if std::mem::replace(&mut lease.owner, owner) != owner && owner.is_some() {
                lease.granted_at = now;
                lease.count = 0;
                lease.notified = None;
                shared = shared.or(lease.term.clone().filter(Term::is_valid));
            }
            let expires = owner.and_then(|(session, _)| self.store.expires_at(session));
            lease.free_at = expires.map_or(lease.free_at.min(now), |nanos| nanos / 1_000_000);
            lease.count = lease.count.max(account.count);
        }
        if let Some(term) = shared {
            self.violate(format!("exclusion: the store has granted the lease of {term:?}"));
        }
    }

    pub(crate) fn attempted(&mut self, node: usize, name: &LeaseName, waits: bool, outcome: &Outcome) {
        self.count("attempt");
        let reserved = self.store.kept_for(self.nanos(), name).map(|session| self.node_of(session));
        let now = self.now;
        let is_dead = reserved.is_some_and(|node| self.nodes[node].is_dead);
        let Some(at) = self.account.leases.iter().position(|lease| lease.name == *name) else { return };
        let is_orphan = now < self.calm_at && self.account.callers(node, at).next().is_none();
        let lease = &mut self.account.leases[at];
        let interest = lease.nodes.entry(node).or_default();
        interest.is_orphan = is_orphan;
        let event = match outcome {
            Outcome::Won { token } => {
                interest.place = None;
                if lease.owner.is_some_and(|(_, known)| known == *token) { "same token twice" } else { "win" }
            }
            Outcome::Held(held) => {
                interest.place = waits.then_some(now).or(interest.place);
                if held.remaining.is_some() || !is_dead {
                    interest.refused_at = now;
                    "refusal"
                } else if waits {
                    "wait behind a dead waiter"
                } else {
                    "single attempt behind a dead waiter"
                }
            }
        };
        self.count(event);
    }

    pub(crate) fn set_place(&mut self, node: usize, name: &LeaseName, place: Option<u64>) {
        if let Some(lease) = self.account.lease(name) {
            lease.nodes.entry(node).or_default().place = place;
        }
    }

    pub(crate) fn notified(&mut self, turn: &Turn) {
        let now = self.now;
        let node = self.node_of(turn.session);
        self.log(format_args!("the store notifies n{node} of {} after {:?}", turn.name, turn.after));
        let Some(lease) = self.account.lease(&turn.name) else { return };
        if turn.after.is_zero() {
            lease.notified = Some((now, node, None));
            self.set_place(node, &turn.name, Some(0));
        } else if let Some((_, _, next)) = &mut lease.notified {
            *next = Some(node);
        }
    }
}

/// What the callers do.
impl State {
    pub(crate) fn begin(&mut self, node: usize, leases: Range<usize>, wants: Wants, tries_once: bool) -> u64 {
        let now = self.now;
        let account = &mut self.account;
        let mut was_alone = true;
        for lease in leases.clone() {
            let is_first = account.callers(node, lease).next().is_none();
            let interest = account.leases[lease].nodes.entry(node).or_default();
            was_alone &= is_first && interest.cleans_until <= now;
            interest.since = if is_first { now } else { interest.since };
        }
        account.last_caller += 1;
        let id = account.last_caller;
        let caller = Caller { node, leases, wants, tries_once, begun: now, was_alone, holds: None };
        self.log(format_args!("c{id} begins: {caller:?}"));
        self.account.callers.insert(id, caller);
        id
    }

    /// The caller has these terms from now on. An empty list says that it releases them.
    pub(crate) fn hold(&mut self, id: u64, terms: &[Term]) {
        self.log(format_args!("c{id} holds {terms:?}"));
        let position = |term: &Term| self.account.leases.iter().position(|lease| lease.name == *term.name());
        let held: Vec<usize> = terms.iter().filter_map(position).collect();
        let slots = self.account.callers[&id].leases.len();
        for (&at, term) in held.iter().zip(terms).filter(|(_, term)| term.is_valid()) {
            let last = self.account.leases[at].term.replace(term.clone());
            if last.as_ref().is_some_and(|last| last.is_valid() || last.token() >= term.token()) {
                self.violate(format!("tokens: {term:?} follows {last:?}"));
            }
            let holds = self.account.callers.values().flat_map(|caller| caller.holds.iter().flatten());
            let is_valid = |slot: usize| self.account.leases[slot].term.as_ref().is_some_and(Term::is_valid);
            let others = holds.filter(|&&slot| slot != at && SLOTS.contains(&slot) && is_valid(slot)).count();
            let count = self.account.leases[at].count;
            if SLOTS.contains(&at) && (others >= count || slots > count) {
                self.violate(format!(
                    "permits: c{id} with {slots} slots joins {others} others under a count of {count}"
                ));
            }
        }
        let caller = self.account.callers.get_mut(&id).unwrap();
        caller.holds = Some(held);
        self.account.leases[caller.leases.clone()].iter_mut().for_each(|lease| lease.disturbed_at = self.now);
    }

    pub(crate) fn refused(&mut self, id: u64) {
        let Caller { node, ref leases, wants, begun, was_alone, .. } = self.account.callers[&id];
        let lease = &self.account.leases[leases.start];
        let has_reason =
            lease.nodes[&node].refused_at >= begun || lease.notified.is_some_and(|(at, ..)| at > begun);
        if wants == Wants::One && was_alone && !has_reason && begun >= self.calm_at {
            self.violate(format!("refusal: c{id} has found {} busy", lease.name));
        }
    }

    /// `is_clean`: the name can be used again at once.
    pub(crate) fn end(&mut self, id: u64, is_clean: bool) {
        self.log(format_args!("c{id} ends"));
        let caller = self.account.callers.remove(&id).unwrap();
        let cleans_until = self.now + self.round_trips(0);
        for lease in &mut self.account.leases[caller.leases] {
            lease.disturbed_at = self.now;
            lease.nodes.entry(caller.node).and_modify(|interest| {
                interest.cleans_until = if is_clean { interest.cleans_until } else { cleans_until };
            });
        }
    }
}

/// The rules that depend on time.
impl State {
    /// The longest chain of messages that ends in an attempt, or in the release of a lease that nobody uses.
    fn round_trips(&self, more: u64) -> u64 {
        // A new node opens its session, is refused, logs in to watch, hears that the watch has begun, and
        // tries again.
        let chain = 1 + 1 + LOGIN + 1;
        // The last attempt waits in its batch for one acquire and one release.
        let batches = 2;
        // An attempt after a notification is a spread after the one before, and a batch takes a timer.
        (chain + batches + more) * self.setup.round_trip() + 2 * SPREAD
    }

    /// How long a lease may be free after `since` although this caller waits for it.
    fn max_wait(&self, caller: &Caller, at: usize, since: u64) -> u64 {
        let setup = &self.setup;
        let lease = &self.account.leases[at];
        // A search reads the count, then lists and tries for each slot.
        let search = if caller.wants == Wants::Any { 1 + 2 * caller.leases.len() as u64 } else { 0 };

        // A dead waiter keeps its place until its session expires. One that has just closed may have been
        // notified.
        let is_dead = |node: usize| {
            self.nodes[node].gone_at.is_some_and(|at| at + LEASE + self.round_trips(0) >= since)
        };
        let queued = lease.nodes.iter().filter(|(_, interest)| interest.place.is_some());
        let dead = queued.filter(|&(&node, interest)| interest.is_orphan || is_dead(node)).count() as u64;
        let reservations = match setup.wakes {
            Wakes::Polling | Wakes::Broadcast => 0,
            Wakes::Turnstile => dead * (QUIET + setup.round_trip()),
            // A single attempt has no place, so nobody tells it that a reservation is over. It asks again
            // after 10 and 140 ms, and the other callers of its node wait behind it.
            Wakes::Queues | Wakes::QueuesAlone => {
                dead * (110 + SPREAD)
                    + if self.account.callers(caller.node, at).any(|c| c.tries_once || c.wants == Wants::Any)
                    {
                        150 * caller.leases.len() as u64
                    } else {
                        0
                    }
            }
        };

        // The interval is a quarter of the wait so far, with an eighth of jitter. From 2.5 s on only the
        // normal retry is left.
        let min = u64::try_from(setup.profile.min_poll_interval.as_millis()).unwrap();
        let poll = (since.saturating_sub(lease.nodes[&caller.node].since) / 4).max(25).max(min);
        let poll = if poll < RENEW / 2 { poll + poll / 8 } else { RENEW };

        // The limit of queues: a release notifies two waiters. If the first is dead and the second does not
        // come, only the normal retry is left for those behind them.
        let waits = |node: usize| {
            self.account.callers(node, at).any(|caller| caller.holds.is_none() && !caller.tries_once)
        };
        let is_silent = |(_, first, next): (u64, usize, Option<usize>)| {
            is_dead(first) && next.is_some_and(|next| !waits(next))
        };
        let retry = if lease.notified.is_some_and(is_silent) { RENEW } else { 0 };

        self.round_trips(search) + reservations + if setup.polls() { poll } else { retry }
    }

    pub(crate) fn check(&mut self) {
        if self.setup.has_only_jobs {
            return;
        }

        // A caller that has lost its first lock keeps the name while it waits for the second.
        let is_from_faults = |caller: &Caller| caller.wants == Wants::All && caller.begun < self.calm_at;
        if self.now > self.calm_at
            && !self.account.callers.values().any(is_from_faults)
            && let Some(text) = self.find_late_waiter().or_else(|| self.find_residue())
        {
            self.violate(text);
        }
    }

    fn find_late_waiter(&self) -> Option<String> {
        let leases = &self.account.leases;
        for (id, caller) in self.account.callers.iter().filter(|(_, caller)| caller.holds.is_none()) {
            let mut begun = caller.begun.max(self.calm_at);
            for (at, lease) in caller.leases.clone().zip(&leases[caller.leases.clone()]) {
                let since = begun.max(lease.free_at).max(lease.disturbed_at);
                if self.now > since + self.round_trips(0)
                    && self.now > since + self.max_wait(caller, at, since)
                {
                    let name = &lease.name;
                    let max = self.max_wait(caller, at, since);
                    return Some(format!(
                        "promptness: {name} is free since {since} ms, and c{id} may wait {max} ms"
                    ));
                }
                // It waits for its next lock only when it has this one.
                if caller.wants == Wants::All {
                    let is_ours =
                        lease.owner.is_some_and(|(session, _)| self.node_of(session) == caller.node);
                    if !is_ours || self.account.callers(caller.node, at).count() > 1 {
                        break;
                    }
                    begun = begun.max(lease.granted_at).max(lease.disturbed_at);
                }
            }
        }
        None
    }

    fn find_residue(&self) -> Option<String> {
        for (at, lease) in self.account.leases.iter().enumerate() {
            // A task reads the count and lists the slots before it takes its permit.
            let limit = self.round_trips(if SLOTS.contains(&at) { 2 } else { 0 });
            let is_over = |since: u64| self.now > since.max(self.calm_at).max(lease.disturbed_at) + limit;
            if !is_over(lease.granted_at) {
                continue;
            }
            let uses = |caller: &Caller| match &caller.holds {
                Some(held) => held.contains(&at),
                None => matches!(caller.wants, Wants::All | Wants::Always),
            };
            if let Some(node) = lease.owner.map(|(session, _)| self.node_of(session))
                && lease.free_at > self.now
                && !self.nodes[node].is_dead
                && !self.account.callers(node, at).any(uses)
            {
                return Some(format!("residue: n{node} owns {} without a caller", lease.name));
            }
            for (&node, interest) in lease.nodes.iter().filter(|_| self.setup.keeps_queues()) {
                // A place stays if the call that gives it up is lost.
                if interest.place.is_some_and(|since| since > self.calm_at && is_over(since))
                    && self.nodes[node].gone_at.is_none()
                    && self.account.callers(node, at).all(|caller| caller.holds.is_some())
                {
                    return Some(format!(
                        "residue: n{node} is in the queue of {} without a caller",
                        lease.name
                    ));
                }
            }
        }
        None
    }
}
