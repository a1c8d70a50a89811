//! The places of this process in the queues of leases: what its acquires and its watch tell each other.
//!
//! A place is a key `q/NAME/SESSION`. The memory may hold a place that etcd does not have, after an acquire without a
//! reply. The next acquire finds out.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use simba_backend::LeaseName;
use simba_store::{Deadline, MOST_PLACES};
use tokio::sync::watch;

#[derive(Debug, Default)]
pub(crate) struct QueueKeys {
    state: Mutex<State>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    sessions: HashMap<i64, BTreeMap<LeaseName, Memory>>,
    /// Whether a session of this process has ever waited in a queue.
    has_queued: bool,
    /// Whether one has ever waited without a place.
    has_none: bool,
}

#[derive(Debug, Default)]
struct Memory {
    /// The revision that created the key; 0 if it is not known.
    joined: i64,
    turn: Option<Reservation>,
    neighbour: Option<Neighbour>,
    /// A revision at which the lease was free, and kept for others.
    kept_at: Option<i64>,
}

/// A place before a session's own. While it exists, that session is not the first.
#[derive(Clone, Debug)]
pub(crate) struct Neighbour {
    pub(crate) key: String,
    pub(crate) joined: i64,
}

/// A place that etcd has.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Place {
    pub(crate) session: i64,
    pub(crate) name: LeaseName,
    /// The revision that created the key. Places have the order of their revisions.
    pub(crate) joined: i64,
}

/// The reservation of a released lease for one session.
#[derive(Clone, Debug)]
pub(crate) struct Reservation {
    /// The revision at which the lease was free. The right ends with the next term.
    pub(crate) free_at: i64,
    pub(crate) begins: Deadline,
    /// The place of the session whose turn has passed then.
    pub(crate) passes: Option<String>,
}

/// How an acquire treats the queue of a lease.
#[derive(Clone, Debug)]
pub(crate) struct Asking {
    /// Whether the session joins the queue if it is refused.
    pub(crate) joins: bool,
    /// Whether it may have a place already, which it gives up when it gets the lease.
    pub(crate) has_place: bool,
    pub(crate) right: Right,
}

/// When a session may take a free lease.
#[derive(Clone, Debug)]
pub(crate) enum Right {
    /// At once. The session waits for more leases than it may have places.
    Always,
    /// Nobody waits for it.
    IfNobodyWaits,
    /// Nobody has joined the queue before this session, which did so at this revision.
    IfFirst(i64, Option<Neighbour>),
    /// No term has begun since this revision. The lease is not kept any longer, or only for this session. The place is
    /// that of the session for which it was kept.
    Since(i64, Option<String>),
}

impl QueueKeys {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prepares an acquire. If the session waits, it may have a place from now on.
    pub(crate) fn ask(&self, session: i64, name: &LeaseName, waits: bool) -> Asking {
        let mut state = self.state();
        let places = state.sessions.entry(session).or_default();
        if let Some(place) = places.get(name) {
            let right = match &place.turn {
                Some(turn) if turn.begins.left().is_zero() => Right::Since(turn.free_at, turn.passes.clone()),
                Some(_) | None if place.joined > 0 => Right::IfFirst(place.joined, place.neighbour.clone()),
                Some(_) | None => Right::IfNobodyWaits,
            };
            return Asking { joins: waits, has_place: true, right };
        }
        let joins = waits && places.len() < MOST_PLACES;
        if joins {
            places.insert(name.clone(), Memory::default());
        } else if places.is_empty() {
            state.sessions.remove(&session);
        }
        if joins || !waits {
            return Asking { joins, has_place: false, right: Right::IfNobodyWaits };
        }
        if !std::mem::replace(&mut state.has_none, true) {
            self.changed.send_replace(());
        }
        Asking { joins: false, has_place: false, right: Right::Always }
    }

    /// An acquire was refused. `joined` is the revision of the place, if there is one.
    pub(crate) fn refused(&self, session: i64, name: &LeaseName, asking: &Asking, joined: Option<i64>) {
        let mut state = self.state();
        if let Right::Since(spent, _) = asking.right
            && let Some(place) = state.sessions.get_mut(&session).and_then(|places| places.get_mut(name))
        {
            place.turn.take_if(|turn| turn.free_at == spent);
        }
        let Some(joined) = joined else { return };
        // The session may have given up meanwhile. Then it leaves when it is called.
        let place = state.sessions.entry(session).or_default().entry(name.clone()).or_default();
        if place.joined != joined {
            *place = Memory { joined, ..Memory::default() };
            state.has_queued = true;
            self.changed.send_replace(());
        }
    }

    /// The session has the lease, or does not wait for it any longer.
    pub(crate) fn leave(&self, session: i64, name: &LeaseName) {
        let mut state = self.state();
        let Some(places) = state.sessions.get_mut(&session) else { return };
        let left = places.remove(name);
        if places.is_empty() {
            state.sessions.remove(&session);
        }
        if left.is_some_and(|place| place.joined > 0) {
            self.changed.send_replace(());
        }
    }

    /// etcd does not have this place any more.
    pub(crate) fn lost(&self, place: &Place) {
        if self.all().contains(place) {
            self.leave(place.session, &place.name);
        }
    }

    /// The session is over.
    pub(crate) fn forget(&self, session: i64) {
        if self.state().sessions.remove(&session).is_some() {
            self.changed.send_replace(());
        }
    }

    /// The lease is free at this revision, and it is the turn of this place in a while.
    pub(crate) fn turn(&self, place: &Place, free_at: i64, wait: Duration, passes: Option<String>) {
        self.update(place, |memory| {
            memory.turn = Some(Reservation { free_at, begins: Deadline::after(wait), passes })
        });
    }

    /// The session of this place was refused a lease that was free at this revision.
    pub(crate) fn kept(&self, place: &Place, free_at: i64) {
        self.update(place, |memory| memory.kept_at = Some(free_at));
        self.changed.send_replace(());
    }

    /// Waits for such a refusal, and returns its revision.
    pub(crate) async fn next_kept(&self, place: &Place) -> i64 {
        let mut changes = self.changes();
        loop {
            let mut free_at: Option<i64> = None;
            self.update(place, |memory| free_at = memory.kept_at.take());
            if let Some(free_at) = free_at {
                return free_at;
            }
            // The sender is a field of `self`.
            changes.changed().await.ok();
        }
    }

    pub(crate) fn stands_behind(&self, place: &Place, neighbour: Option<Neighbour>) {
        self.update(place, |memory| memory.neighbour = neighbour);
    }

    fn update(&self, place: &Place, change: impl FnOnce(&mut Memory)) {
        let mut state = self.state();
        let memory = state.sessions.get_mut(&place.session).and_then(|places| places.get_mut(&place.name));
        if let Some(memory) = memory.filter(|memory| memory.joined == place.joined) {
            change(memory);
        }
    }

    /// Tells of each change of what the functions below return.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(crate) fn all(&self) -> Vec<Place> {
        let state = self.state();
        let of = |(session, places): (&i64, &BTreeMap<LeaseName, Memory>)| {
            let known = places.iter().filter(|(_, place)| place.joined > 0);
            let place = |(name, place): (&LeaseName, &Memory)| Place {
                session: *session,
                name: name.clone(),
                joined: place.joined,
            };
            known.map(place).collect::<Vec<_>>()
        };
        state.sessions.iter().flat_map(of).collect()
    }

    /// Whether this process wants to hear of every release. If all that it waits for is in queues, it does not.
    pub(crate) fn hear_all(&self) -> bool {
        let state = self.state();
        !state.has_queued || state.has_none
    }

    /// Whether a session has ever waited without a place. Only then does this process want to hear of every keyed lock.
    pub(crate) fn overflows(&self) -> bool {
        self.state().has_none
    }

    /// Whether a session of this process has a place in the queue of a lease.
    pub(crate) fn has(&self, name: &LeaseName) -> bool {
        self.state().sessions.values().any(|places| places.get(name).is_some_and(|place| place.joined > 0))
    }
}
