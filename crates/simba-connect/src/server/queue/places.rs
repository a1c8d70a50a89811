//! The places of this process in the queues of leases, shared between its acquires and its watch.
//!
//! After a call without a reply, the store may have a place that is missing here, or the reverse. The next
//! acquire finds out, or the session misses its turn and so leaves the queue.

use std::{collections::HashMap, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use simba_backend::{LeaseName, Turn};
use tokio::sync::watch;

use super::Place;
use crate::Deadline;

/// The most places of a session in queues. Each of them needs a few watches on the server. A client that
/// waits for more leases is notified of all releases.
pub const MOST_PLACES: usize = 64;

/// A session with its place in the queue of a lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Waiter {
    /// The store's id of the session.
    pub session: i64,
    /// The lease.
    pub name: LeaseName,
    /// Its place.
    pub place: Place,
}

/// Where a session stands in a queue.
#[derive(Clone, Debug, Default)]
pub struct Position {
    /// `None` until the store has confirmed the place.
    pub place: Option<Place>,
    /// A place ahead of it. While that exists, the session is not the first.
    pub ahead: Option<Place>,
}

/// When a session may take a free lease, even if others wait for it.
#[derive(Clone, Copy, Debug)]
pub struct Reservation {
    /// The version at which the lease was free. The next term voids the reservation.
    pub version: i64,
    /// Whether the session is the first. Otherwise it removes the first place when it takes the lease.
    pub is_first: bool,
    begins: Deadline,
}

impl Reservation {
    /// Begins at once for the first of the queue, and after that one's turn for any other.
    #[must_use]
    pub fn new(version: i64, is_first: bool) -> Self {
        let begins = Deadline::after(if is_first { Duration::ZERO } else { Turn::LASTS });
        Self { version, is_first, begins }
    }

    /// Whether the session may use it now.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        self.begins.left().is_zero()
    }
}

/// The releases that a process needs to know of, besides its turns. It only moves down this list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Releases {
    /// No session has joined a queue yet: all but those of keyed locks.
    #[default]
    Named,
    /// Each waiter has had a place.
    None,
    /// A session has waited for more than [`MOST_PLACES`] leases: those of keyed locks too.
    All,
}

/// The places and the reservations of all sessions of a process.
#[derive(Debug, Default)]
pub struct Places {
    state: Mutex<State>,
    /// Reports changes of [`Self::to_watch`].
    pub(super) changed: watch::Sender<()>,
}

// Programs may rely on this, and a mutex without poisoning does not imply it.
impl std::panic::RefUnwindSafe for Places {}

#[derive(Debug, Default)]
struct State {
    sessions: HashMap<i64, HashMap<LeaseName, Position>>,
    reservations: HashMap<(i64, LeaseName), Reservation>,
    releases: Releases,
}

impl Places {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// `None` if the session has not joined this queue, and is not about to.
    pub fn position(&self, session: i64, name: &LeaseName) -> Option<Position> {
        self.state().sessions.get(&session)?.get(name).cloned()
    }

    /// Whether a session of this process has a place in this queue, and so is notified in its turn.
    pub fn is_queued(&self, name: &LeaseName) -> bool {
        self.state().sessions.values().any(|queues| queues.get(name).is_some_and(|own| own.place.is_some()))
    }

    /// Whether the session may join no more queues.
    pub fn is_full(&self, session: i64) -> bool {
        self.state().sessions.get(&session).is_some_and(|queues| queues.len() >= MOST_PLACES)
    }

    /// The session is about to join a queue. Returns `false` if it must wait without a place.
    pub fn begin_join(&self, session: i64, name: &LeaseName) -> bool {
        let mut state = self.state();
        let queues = state.sessions.entry(session).or_default();
        if queues.len() < MOST_PLACES || queues.contains_key(name) {
            queues.entry(name.clone()).or_default();
            return true;
        }
        if std::mem::replace(&mut state.releases, Releases::All) != Releases::All {
            self.changed.send_replace(());
        }
        false
    }

    /// The store has this place. If the session has given up meanwhile, it leaves when it is notified.
    pub fn joined(&self, Waiter { session, name, place }: Waiter) {
        let mut state = self.state();
        let position = state.sessions.entry(session).or_default().entry(name).or_default();
        if position.place.as_ref() != Some(&place) {
            *position = Position { place: Some(place), ahead: None };
            state.releases = state.releases.max(Releases::None);
            self.changed.send_replace(());
        }
    }

    /// The session has the lease, or no longer waits for it. Returns the place that it had.
    pub fn leave(&self, session: i64, name: &LeaseName) -> Option<Place> {
        self.remove(&mut self.state(), session, name)
    }

    fn remove(&self, state: &mut State, session: i64, name: &LeaseName) -> Option<Place> {
        state.reservations.remove(&(session, name.clone()));
        let queues = state.sessions.get_mut(&session)?;
        let position = queues.remove(name);
        if queues.is_empty() {
            state.sessions.remove(&session);
        }
        position?.place.inspect(|_| self.changed.send_replace(()))
    }

    /// The session is over.
    pub fn forget(&self, session: i64) {
        let mut state = self.state();
        state.reservations.retain(|(of, _), _| *of != session);
        if state.sessions.remove(&session).is_some() {
            self.changed.send_replace(());
        }
    }

    /// Reads or changes a session's reservation of a lease, in one step.
    pub fn reservation<T>(
        &self,
        session: i64,
        name: &LeaseName,
        change: impl FnOnce(&mut Option<Reservation>) -> T,
    ) -> T {
        let mut state = self.state();
        let key = (session, name.clone());
        let mut reservation = state.reservations.remove(&key);
        let result = change(&mut reservation);
        state.reservations.extend(reservation.map(|reservation| (key, reservation)));
        result
    }
}

/// For the watch. A follower runs until a moment after its session has left the place, and must change
/// nothing then.
impl Places {
    pub(super) fn to_watch(&self) -> (Releases, Vec<Waiter>) {
        let state = self.state();
        let mut waiters = Vec::new();
        for (&session, queues) in &state.sessions {
            for (name, position) in queues {
                waiters.extend(position.place.clone().map(|place| Waiter {
                    session,
                    name: name.clone(),
                    place,
                }));
            }
        }
        (state.releases, waiters)
    }

    pub(super) fn set_ahead(&self, waiter: &Waiter, ahead: Option<&Place>) {
        if let Some(position) = self.state().position_of(waiter) {
            position.ahead = ahead.cloned();
        }
    }

    /// Returns `false` if the session has left.
    pub(super) fn reserve(&self, waiter: &Waiter, reservation: Reservation) -> bool {
        let mut state = self.state();
        let is_waiting = state.position_of(waiter).is_some();
        if is_waiting {
            state.reservations.insert((waiter.session, waiter.name.clone()), reservation);
        }
        is_waiting
    }

    /// The store no longer has this place.
    pub(super) fn lost(&self, waiter: &Waiter) {
        let mut state = self.state();
        if state.position_of(waiter).is_some() {
            self.remove(&mut state, waiter.session, &waiter.name);
        }
    }
}

impl State {
    fn position_of(&mut self, waiter: &Waiter) -> Option<&mut Position> {
        let position = self.sessions.get_mut(&waiter.session)?.get_mut(&waiter.name)?;
        (position.place.as_ref() == Some(&waiter.place)).then_some(position)
    }
}
