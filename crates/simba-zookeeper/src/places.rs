//! The places of this process in the queues of leases: what its acquires and its watch tell each other.
//!
//! A place is a node `lease/<name>/<session>-<number>`. The memory may lack one that the servers have, after a join
//! without an answer. Then the session lets its turn pass, and so leaves the queue.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use simba_backend::{LeaseName, Turn};
use simba_store::{Deadline, MOST_PLACES};
use tokio::sync::watch;

/// A place that the servers have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Place {
    pub(crate) session: i64,
    pub(crate) name: LeaseName,
    pub(crate) path: String,
}

/// When a session may take a free lease for which others wait.
#[derive(Clone, Copy, Debug)]
struct Right {
    /// The version of the lease's node. Each term raises it, and so ends the right.
    version: i32,
    begins: Deadline,
    /// Whether it is the turn of another session until then.
    passes: bool,
}

/// Whether a session may take a free lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Leave {
    Granted,
    /// The first one in the queue has let its turn pass.
    Passed,
    /// The lease is kept for others.
    Kept,
}

#[derive(Debug, Default)]
pub(crate) struct QueueNodes {
    state: Mutex<State>,
    changed: watch::Sender<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The paths of the places.
    places: HashMap<i64, HashMap<LeaseName, String>>,
    rights: HashMap<(i64, LeaseName), Right>,
    /// Whether a session of this process has ever waited in a queue.
    has_queued: bool,
    /// Whether one has ever waited without a place.
    has_none: bool,
}

impl QueueNodes {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The path of a session's place.
    pub(crate) fn path(&self, session: i64, name: &LeaseName) -> Option<String> {
        self.state().places.get(&session)?.get(name).cloned()
    }

    /// Those of the names whose queues the session joins: it has no place there, and may have more of them.
    pub(crate) fn to_join<'a>(
        &self,
        session: i64,
        refused: impl Iterator<Item = &'a LeaseName>,
    ) -> Vec<LeaseName> {
        let mut state = self.state();
        let places = state.places.get(&session);
        let new = refused.filter(|name| places.is_none_or(|places| !places.contains_key(*name)));
        let mut new: Vec<LeaseName> = new.cloned().collect();
        let room = MOST_PLACES.saturating_sub(places.map_or(0, HashMap::len));
        if new.len() > room {
            new.truncate(room);
            if !std::mem::replace(&mut state.has_none, true) {
                self.changed.send_replace(());
            }
        }
        new
    }

    pub(crate) fn joined(&self, places: Vec<Place>) {
        let mut state = self.state();
        for Place { session, name, path } in places {
            state.has_queued = true;
            state.places.entry(session).or_default().insert(name, path);
        }
        self.changed.send_replace(());
    }

    /// The session has no place in this queue any more.
    pub(crate) fn leave(&self, session: i64, name: &LeaseName) -> Option<String> {
        let mut state = self.state();
        state.rights.remove(&(session, name.clone()));
        let places = state.places.get_mut(&session)?;
        let left = places.remove(name);
        if places.is_empty() {
            state.places.remove(&session);
        }
        if left.is_some() {
            self.changed.send_replace(());
        }
        left
    }

    /// The session is over.
    pub(crate) fn forget(&self, session: i64) {
        let mut state = self.state();
        state.rights.retain(|(of, _), _| *of != session);
        if state.places.remove(&session).is_some() {
            self.changed.send_replace(());
        }
    }

    /// Whether the session may take a lease that is free at this version, and for which so many wait. If not, it may after a
    /// while, unless another term begins.
    pub(crate) fn may_take(&self, session: i64, name: &LeaseName, version: i32, waiting: usize) -> Leave {
        let mut state = self.state();
        let places = state.places.get(&session);
        let has_place = places.is_some_and(|places| places.contains_key(name));
        let has_no_room = !has_place && places.is_some_and(|places| places.len() >= MOST_PLACES);
        if waiting <= usize::from(has_place) || has_no_room {
            return Leave::Granted;
        }
        let kept = Right { version, begins: Deadline::after(Turn::LASTS), passes: true };
        let right = state.rights.entry((session, name.clone())).or_insert(kept);
        if right.version != version {
            *right = kept;
        }
        match (right.begins.left().is_zero(), right.passes) {
            (false, _) => Leave::Kept,
            (true, false) => Leave::Granted,
            (true, true) => Leave::Passed,
        }
    }

    /// Forgets that the session was refused these free leases, so that they are kept from it again. Returns the version of the first.
    pub(crate) fn forget_refusals(&self, session: i64, tried: &[LeaseName]) -> Option<i32> {
        let mut state = self.state();
        let rights: Vec<_> = tried.iter().map(|name| state.rights.remove(&(session, name.clone()))).collect();
        rights.first()?.map(|right| right.version)
    }

    /// The lease is free at this version, and it is the turn of this place: at once, or after that of another session.
    pub(crate) fn turn(&self, place: &Place, version: i32, after: Duration) {
        let right = Right { version, begins: Deadline::after(after), passes: !after.is_zero() };
        self.state().rights.insert((place.session, place.name.clone()), right);
    }

    /// Tells of each change of what the functions below return.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changed.subscribe()
    }

    pub(crate) fn all(&self) -> Vec<Place> {
        let state = self.state();
        let of = |(session, places): (&i64, &HashMap<LeaseName, String>)| {
            let place = |(name, path): (&LeaseName, &String)| Place {
                session: *session,
                name: name.clone(),
                path: path.clone(),
            };
            places.iter().map(place).collect::<Vec<_>>()
        };
        state.places.iter().flat_map(of).collect()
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
        self.state().places.values().any(|places| places.contains_key(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_free_lease_is_kept_for_those_who_wait() {
        let (places, name) = (QueueNodes::default(), LeaseName::new("a").unwrap());
        let place = |session| Place { session, name: name.clone(), path: String::new() };
        let may_take = |session, version, waiting| places.may_take(session, &name, version, waiting);
        assert_eq!(may_take(1, 7, 0), Leave::Granted, "nobody waits");
        assert_eq!(may_take(1, 7, 1), Leave::Kept);
        places.joined(vec![place(2)]);
        assert_eq!(may_take(2, 7, 1), Leave::Granted, "nobody else waits");
        assert_eq!(may_take(2, 7, 2), Leave::Kept);
        places.turn(&place(2), 7, Duration::ZERO);
        assert_eq!(may_take(2, 7, 2), Leave::Granted, "it was called");
        assert_eq!(may_take(2, 8, 2), Leave::Kept, "another term has begun since");
        places.turn(&place(2), 8, Turn::LASTS);
        assert_eq!(may_take(2, 8, 2), Leave::Kept, "it is the turn of another one");
    }
}
