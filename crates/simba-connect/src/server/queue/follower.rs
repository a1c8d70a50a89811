//! Follows a queue from one place, and decides when to notify its session. It has no I/O and no clock.
//!
//! # The problem
//! The store can report a release to every waiter. With forty waiters, each release would cause forty
//! attempts, and one of them succeeds. But the store cannot choose a waiter. The owner would have to, and an
//! owner that has crashed does nothing.
//!
//! # The idea
//! Each waiter watches two places ahead of its own. If there are fewer, it watches the lease too. So a
//! release reaches two waiters, however many there are: the first tries at once, and the second a little
//! later, in case the first is paused. Nobody joins a queue ahead of others, so those two never list the
//! queue again.
//!
//! A watch begins a moment after it was requested. So a store first opens the watches, and then reads what
//! they may have missed.
//!
//! # Limits
//! Events may be late or repeated, and a later release may replace an earlier one. A store that may have lost
//! any other event must send [`Event::Changed`], or start a new follower.

/// A place in a queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Place {
    /// Its key or path.
    pub key: String,
    /// The revision that created it, if a session that joins again gets the same key. Otherwise 0.
    pub created: i64,
}

/// The state of a queue, read after the watches were opened.
#[derive(Debug)]
pub struct View {
    /// The watched places that still exist.
    pub ahead: Vec<Place>,
    /// Whether the waiter's own place exists.
    pub has_place: bool,
    /// Whether the lease is free.
    pub is_free: bool,
    /// The version of the lease. Each term raises it, and other writes may.
    pub version: i64,
}

/// What a watch reports.
#[derive(Clone, Debug)]
pub enum Event {
    /// The place with this key was deleted.
    Left(String),
    /// The lease became free at this version.
    Freed(i64),
    /// Anything else may have happened, or the watches must be opened again.
    Changed,
}

/// What to do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// List the queue, for [`Follower::on_list`].
    List,
    /// Open the watches and read, for [`Follower::on_view`].
    Read,
    /// Wait for an event, for [`Follower::on_event`].
    Wait,
    /// Notify the session that the lease is free at this version, and then wait.
    Notify { version: i64, is_first: bool },
    /// The place is gone: the session is over, or has missed its turn. Its next attempt joins the queue
    /// again.
    Rejoin,
}

#[derive(Debug, Default)]
pub(super) struct Follower {
    /// Two places ahead, the nearer first. If there are fewer, all of them.
    ahead: Vec<Place>,
    /// The latest known version of the lease.
    version: i64,
    /// The last notification since the lease was seen held.
    notified: Option<Step>,
}

impl Follower {
    /// The places to watch.
    pub(super) fn ahead(&self) -> &[Place] {
        &self.ahead
    }

    /// Whether it is the first or the second, and so watches the lease.
    pub(super) const fn is_at_front(&self) -> bool {
        self.ahead.len() < 2
    }

    pub(super) fn on_list(&mut self, ahead: Vec<Place>) -> Step {
        self.ahead = ahead;
        Step::Read
    }

    pub(super) fn on_view(&mut self, view: View) -> Step {
        if !view.has_place {
            return Step::Rejoin;
        }
        if !self.is_at_front() {
            return if view.ahead == self.ahead { Step::Wait } else { Step::List };
        }
        self.ahead = view.ahead;
        if view.is_free {
            return self.notify(view.version);
        }
        self.version = view.version;
        self.notified = None;
        Step::Wait
    }

    pub(super) fn on_event(&mut self, event: Event) -> Step {
        match event {
            Event::Left(key) if self.ahead.iter().all(|place| place.key != key) => Step::Wait,
            Event::Left(_) if !self.is_at_front() => Step::List,
            // The event may be about an earlier place with the same key.
            Event::Left(_) | Event::Changed => Step::Read,
            Event::Freed(version) if version < self.version => Step::Wait,
            // Another session has had the lease in this one's turn, and may have removed its place.
            Event::Freed(version) if version > self.version && self.has_had_its_turn() => Step::Read,
            Event::Freed(version) => self.notify(version),
        }
    }

    const fn has_had_its_turn(&self) -> bool {
        matches!(self.notified, Some(Step::Notify { is_first: true, .. }))
    }

    fn notify(&mut self, version: i64) -> Step {
        self.version = version;
        let step = Step::Notify { version, is_first: self.ahead.is_empty() };
        if self.notified.replace(step) == Some(step) { Step::Wait } else { step }
    }
}

#[cfg(test)]
mod tests;
