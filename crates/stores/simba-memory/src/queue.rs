//! The waiters for each lease, first in, first out.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use simba_backend::{LeaseName, SessionId, Turn};

/// The queues that are not empty.
#[derive(Clone, Debug, Default)]
pub(crate) struct Queues {
    queues: BTreeMap<LeaseName, Queue>,
    /// Notifications that nobody has taken.
    notifications: Vec<Turn>,
}

#[derive(Clone, Debug, Default)]
struct Queue {
    waiting: VecDeque<SessionId>,
    /// The session that was notified last, and until when the lease is kept for it.
    notified: Option<(SessionId, u64)>,
}

impl Queues {
    /// Joins the end of a queue, unless the session is in it.
    pub(crate) fn join(&mut self, name: &LeaseName, session: SessionId) {
        let queue = self.queues.entry(name.clone()).or_default();
        if !queue.waiting.contains(&session) {
            queue.waiting.push_back(session);
        }
    }

    /// Leaves a queue. Returns whether it was this session's turn.
    pub(crate) fn leave(&mut self, name: &LeaseName, session: SessionId) -> bool {
        let Some(queue) = self.queues.get_mut(name) else { return false };
        queue.waiting.retain(|waiting| *waiting != session);
        let was_notified = queue.notified.take_if(|(notified, _)| *notified == session).is_some();
        if queue.waiting.is_empty() && queue.notified.is_none() {
            self.queues.remove(name);
        }
        was_notified
    }

    /// For whom the lease is kept at `now`. If more is left than a turn lasts, the clock has stepped back,
    /// and the turn is over.
    pub(crate) fn kept_for(&self, now: u64, name: &LeaseName) -> Option<SessionId> {
        let (session, until) = self.queues.get(name)?.notified?;
        let left = Duration::from_nanos(until.saturating_sub(now));
        (!left.is_zero() && left <= Turn::LASTS).then_some(session)
    }

    /// Notifies the first live session of a queue, and the one behind it. Returns whether there is a waiter.
    pub(crate) fn notify(&mut self, name: &LeaseName, until: u64, lives: impl Fn(SessionId) -> bool) -> bool {
        let Some(queue) = self.queues.get_mut(name) else { return false };
        queue.waiting.retain(|session| lives(*session));
        let Some(first) = queue.waiting.pop_front() else {
            self.queues.remove(name);
            return false;
        };
        queue.notified = Some((first, until));
        let turn = |session, after| Turn { session, name: name.clone(), after };
        self.notifications.push(turn(first, Duration::ZERO));
        self.notifications.extend(queue.waiting.front().map(|next| turn(*next, Turn::NEXT_AFTER)));
        true
    }

    pub(crate) fn take_notifications(&mut self) -> Vec<Turn> {
        std::mem::take(&mut self.notifications)
    }
}
