//! Which open connection a call uses, or whether it asks for another. It has no clock, task or socket.
//!
//! Calls use the oldest connection whose replies are not late. So the others fall idle as soon as the store
//! is well, and close.

use std::time::Duration;

use tokio::time::Instant;

use crate::server::{
    dial::{Demand, Purpose},
    line::{MAX_IDLE, Stays},
};

/// How long a connection waits for the next call after one was too late for it. By default a candidate that
/// has backed off returns within this time.
const NEXT_CALL: Duration = Duration::from_secs(15);

/// A renewal takes its chance with little time until so many in a row have failed that way.
const HURRIED_RENEWALS: u32 = 3;

pub(super) type Id = u64;

/// What a call is for. An earlier variant goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    Renewal(Renewal),
    /// Stops an abandoned call, which may hold the row that the renewal needs.
    Cancel,
    /// Repeats a renewal on another connection.
    Hedge(Renewal),
    Diagnosis,
    /// Stays on the oldest connection.
    Urgent,
    Ordinary {
        may_use_spare: bool,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Renewal {
    pub(super) id: Id,
    pub(super) since: Instant,
}

impl Role {
    pub(super) const fn renewal(self) -> Option<Renewal> {
        match self {
            Self::Renewal(renewal) | Self::Hedge(renewal) => Some(renewal),
            Self::Cancel | Self::Diagnosis | Self::Urgent | Self::Ordinary { .. } => None,
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    pub(super) role: Role,
    pub(super) since: Instant,
    pub(super) deadline: Instant,
    /// After this time without a reply, the call takes a connection for blocked or half-open.
    pub(super) late_after: Duration,
    /// Whether it has failed to get another connection, and so waits for one that is open.
    pub(super) was_refused: bool,
}

impl Call {
    pub(super) const fn demand(&self, purpose: Purpose) -> Demand {
        let wants_fresh = matches!(self.role, Role::Hedge(_));
        Demand { purpose, since: self.since, deadline: self.deadline, wants_fresh }
    }

    /// Whether it has spent so many eighths of its limit.
    fn has_spent(&self, eighths: u32, now: Instant) -> bool {
        now - self.since > (self.deadline - self.since) / 8 * eighths
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The connection with this index.
    Use(usize),
    /// Ask the dialer.
    Dial(Purpose),
    /// Ask again after any change, or at this time.
    Wait(Option<Instant>),
}

/// A call on its connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sent {
    pub(super) slot: Id,
    /// How long the connection was idle before.
    pub(super) idle: Duration,
    call: Call,
    at: Instant,
}

/// How a call has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ending {
    Answered,
    /// It was answered, or has failed, in a way that rules its connection out.
    Broken,
    /// It has timed out or was dropped.
    Abandoned,
}

/// A connection that takes calls.
struct Slot<T> {
    id: Id,
    /// `None` while a call has it to itself.
    connection: Option<T>,
    epoch: u64,
    calls: usize,
    /// The renewals among them, and when each was sent.
    renewals: Vec<(Renewal, Instant)>,
    /// The last reply.
    heard_at: Instant,
    /// Since when the next reply is awaited, while there are calls.
    awaited_since: Instant,
}

impl<T> Slot<T> {
    /// When the other attempt of the same renewal was sent here.
    fn twin_sent_at(&self, call: &Call) -> Option<Instant> {
        let own = call.role.renewal()?;
        self.renewals.iter().find(|(renewal, _)| *renewal == own).map(|(_, at)| *at)
    }

    fn late_at(&self, call: &Call) -> Option<Instant> {
        (self.calls > 0).then(|| self.twin_sent_at(call).unwrap_or(self.awaited_since) + call.late_after)
    }

    fn takes(&self, call: &Call) -> bool {
        self.connection.is_some() && self.twin_sent_at(call).is_none()
    }
}

pub(super) struct Routing<T> {
    /// The oldest first.
    slots: Vec<Slot<T>>,
    waiting: Vec<(Id, Call)>,
    /// What the first connection is for.
    purpose: Purpose,
    stays: Stays,
    /// When the oldest connection closes if it is idle.
    first_closes_at: Option<Instant>,
    last_ended_at: Option<Instant>,
    /// How many renewals in a row, and how many other calls, were sent late and then ran out of time.
    hurried_renewals: u32,
    hurried_calls: u32,
    last_id: Id,
}

/// Calls.
impl<T> Routing<T> {
    pub(super) const fn new(purpose: Purpose, stays: Stays) -> Self {
        Self {
            slots: Vec::new(),
            waiting: Vec::new(),
            purpose,
            stays,
            first_closes_at: None,
            last_ended_at: None,
            hurried_renewals: 0,
            hurried_calls: 0,
            last_id: 0,
        }
    }

    pub(super) const fn next_id(&mut self) -> Id {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn join(&mut self, call: Call) -> Id {
        let id = self.next_id();
        self.waiting.push((id, call));
        id
    }

    pub(super) fn leave(&mut self, waiter: Id) {
        self.waiting.retain(|(id, _)| *id != waiter);
    }

    /// Only one of the calls that want a connection dials, because its connection may serve them all. That is
    /// the renewal, if there is one.
    pub(super) fn route(&self, waiter: Id, call: &Call, now: Instant) -> Route {
        let own = self.route_alone(call, now);
        let claim = |call: &Call, id: Id| (call.role.renewal().is_none(), call.role, id);

        let yields = self.waiting.iter().any(|(id, other)| match (own, self.route_alone(other, now)) {
            (Route::Use(own), Route::Use(theirs)) => own == theirs && (other.role, *id) < (call.role, waiter),
            (Route::Dial(_), Route::Dial(_)) => claim(other, *id) < claim(call, waiter),
            _ => false,
        });
        if yields { Route::Wait(None) } else { own }
    }

    fn route_alone(&self, call: &Call, now: Instant) -> Route {
        let route = match (call.role, self.slots.first()) {
            (Role::Renewal(_) | Role::Hedge(_), None) => return Route::Dial(Purpose::Renewal),
            (_, None) => return Route::Dial(self.purpose),
            (Role::Cancel, _) => self.to_idle(call, Purpose::Hedge, now),
            (Role::Diagnosis, _) => self.to_idle(call, Purpose::Diagnosis, now),
            (Role::Hedge(_), _) => self.to_prompt(call, now).unwrap_or(Route::Dial(Purpose::Hedge)),
            (Role::Renewal(_), _) => {
                // It queues behind a blocked call, in case that the server has no connection for the hedge.
                let behind = self.slots.iter().position(|slot| slot.takes(call)).map(Route::Use);
                self.to_prompt(call, now).or(behind).unwrap_or(Route::Dial(Purpose::Hedge))
            }
            (Role::Ordinary { may_use_spare: true }, _) => {
                self.to_prompt(call, now).unwrap_or(Route::Dial(Purpose::Spare))
            }
            (Role::Urgent | Role::Ordinary { .. }, Some(first)) if first.takes(call) => Route::Use(0),
            (Role::Urgent | Role::Ordinary { .. }, Some(_)) => Route::Wait(None),
        };

        if call.was_refused && matches!(route, Route::Dial(_)) { Route::Wait(None) } else { route }
    }

    /// The route to the oldest connection that is not late.
    fn to_prompt(&self, call: &Call, now: Instant) -> Option<Route> {
        let index = self.slots.iter().position(|slot| slot.late_at(call).is_none_or(|late| now < late))?;
        let slot = &self.slots[index];

        // The fault that broke the renewal's connection has probably broken all that were open then.
        let is_suspect = matches!(call.role, Role::Hedge(_)) && slot.calls > 0 && slot.heard_at < call.since;
        Some(if slot.takes(call) && !is_suspect {
            Route::Use(index)
        } else {
            Route::Wait(slot.late_at(call))
        })
    }

    /// The route for a question about blocked calls, which must not queue behind one.
    fn to_idle(&self, call: &Call, purpose: Purpose, now: Instant) -> Route {
        if let Some(index) = self.slots.iter().position(|slot| slot.calls == 0) {
            return Route::Use(index);
        }

        let all_late_at = self.slots.iter().filter_map(|slot| slot.late_at(call)).max().unwrap_or(now);
        let dials_at = all_late_at.min(call.since + call.late_after);
        if dials_at <= now { Route::Dial(purpose) } else { Route::Wait(Some(dials_at)) }
    }

    /// Takes the connection of [`Route::Use`], unless the call has too little time left: its timeout would
    /// close a healthy connection. On a slow link, where a call fits its limit only without a login, that
    /// would repeat forever. So after such a timeout only a call with nearly all of its time is sent.
    pub(super) fn send(&mut self, index: usize, call: Call, now: Instant) -> Option<(T, Sent)> {
        let is_too_late = match call.role.renewal() {
            Some(_) => self.hurried_renewals >= HURRIED_RENEWALS && call.has_spent(1, now),
            None if self.hurried_calls > 0 && call.role >= Role::Urgent => call.has_spent(1, now),
            None => call.has_spent(7, now),
        };
        if is_too_late {
            self.keep_first_until(now + NEXT_CALL);
            return None;
        }

        let slot = &mut self.slots[index];
        let connection = slot.connection.take()?;
        let mut idle = Duration::ZERO;
        if slot.calls == 0 {
            idle = now - slot.heard_at;
            slot.awaited_since = now;
        }

        slot.calls += 1;
        slot.renewals.extend(call.role.renewal().map(|renewal| (renewal, now)));
        Some((connection, Sent { slot: slot.id, idle, call, at: now }))
    }

    /// Lets other calls use the connection, unless it was retired meanwhile.
    pub(super) fn put_back(&mut self, slot: Id, connection: T) {
        if let Some(index) = self.index_of(slot) {
            self.slots[index].connection = Some(connection);
        }
    }

    pub(super) fn end(&mut self, sent: &Sent, ending: Ending, now: Instant) {
        self.count_hurried(sent, ending, now);

        let pause = self.last_ended_at.map_or(Duration::ZERO, |ended| sent.at - ended);
        self.last_ended_at = Some(now);
        self.keep_first_until(now + self.stays.after(pause));

        let Some(index) = self.index_of(sent.slot) else { return };
        if ending != Ending::Answered {
            self.slots.remove(index);
            return;
        }

        let slot = &mut self.slots[index];
        slot.calls -= 1;
        slot.renewals.retain(|(renewal, _)| Some(*renewal) != sent.call.role.renewal());
        slot.heard_at = now;
        slot.awaited_since = now;
    }

    fn count_hurried(&mut self, sent: &Sent, ending: Ending, now: Instant) {
        let count = match sent.call.role {
            Role::Renewal(_) | Role::Hedge(_) => &mut self.hurried_renewals,
            Role::Urgent | Role::Ordinary { .. } => &mut self.hurried_calls,
            Role::Cancel | Role::Diagnosis => return,
        };

        if ending != Ending::Abandoned {
            *count = 0;
        } else if sent.call.has_spent(7, now) {
            *count = if sent.call.has_spent(1, sent.at) { *count + 1 } else { 0 };
        }
    }
}

/// Connections. One that is retired takes no more calls, and closes with its last call.
impl<T> Routing<T> {
    pub(super) fn add(&mut self, connection: T, epoch: u64, heard_at: Instant, now: Instant) -> Id {
        let id = self.next_id();
        self.slots.push(Slot {
            id,
            connection: Some(connection),
            epoch,
            calls: 0,
            renewals: Vec::new(),
            heard_at,
            awaited_since: now,
        });

        self.keep_first_until(now + self.stays.least());
        id
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.slots.is_empty()
    }

    /// Retires those to an earlier primary, and those that a firewall may have forgotten.
    pub(super) fn retire_outdated(&mut self, epoch: u64, now: Instant) {
        self.slots.retain(|slot| slot.epoch >= epoch && (slot.calls > 0 || now - slot.heard_at < MAX_IDLE));
    }

    /// Retires the idle ones whose last reply came before this time.
    pub(super) fn retire_unheard(&mut self, since: Instant) {
        self.slots.retain(|slot| slot.calls > 0 || slot.heard_at >= since);
    }

    /// Closes a connection that has been idle for its time, or any idle one `immediately`. Otherwise returns
    /// when to ask again.
    pub(super) fn close_if_idle(&mut self, slot: Id, immediately: bool, now: Instant) -> Option<Instant> {
        let index = self.index_of(slot)?;
        let slot = &self.slots[index];
        let closes_at = match self.first_closes_at {
            _ if slot.calls > 0 => now + Stays::Briefly.least(),
            _ if immediately => now,
            Some(closes_at) if index == 0 => closes_at,
            _ => slot.awaited_since + Stays::Briefly.least(),
        };
        if now < closes_at {
            return Some(closes_at);
        }

        self.slots.remove(index);
        None
    }

    /// Returns the oldest connection if it is free, and keeps it for a call that comes within `expected`.
    pub(super) fn touch_first(&mut self, expected: Duration, now: Instant) -> Option<&T> {
        self.keep_first_until(now + self.stays.after(expected));

        let first = self.slots.first_mut().filter(|first| first.connection.is_some())?;
        first.heard_at = now;
        first.connection.as_ref()
    }

    fn keep_first_until(&mut self, until: Instant) {
        self.first_closes_at = self.first_closes_at.max(Some(until));
    }

    fn index_of(&self, slot: Id) -> Option<usize> {
        self.slots.iter().position(|other| other.id == slot)
    }
}
