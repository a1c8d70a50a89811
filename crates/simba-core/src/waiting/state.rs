//! The state of [waiting](crate::waiting) candidates and of their visits to a
//! [turnstile](crate::waiting::turnstile).

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::time::Duration;
use simba_backend::{Admission, FencingToken, LeaseName, SessionId, Version};

use crate::{election::ElectionId, time::Instant};

/// How long a lock counts as contended after this client has encountered another one there. It bridges the
/// gap between the requests of a busy service, and soon spares a quiet lock the turnstile.
pub(crate) const CONTENDED: Duration = Duration::from_secs(2);

/// How an election waits for a lease that another client holds; see
/// [`Engine::set_wait`](crate::Engine::set_wait).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Wait {
    /// For as long as it takes. It joins the store's queue, or polls.
    #[default]
    Standby,
    /// As a standby, but only once [its gate](crate::Engine::set_gate) is open.
    Gated,
    /// Not at all: its caller stops it after the first attempt. It joins no queue.
    Once,
    /// As a lock that is held briefly. Under contention it also uses the store's turnstile.
    Lock {
        /// When its caller gives up, or [`Instant::MAX`].
        until: Instant,
    },
}

/// What the driver does for candidates and renewals that wait; see
/// [`Engine::poll_wait`](crate::Engine::poll_wait). Safety depends on none of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WaitAction {
    /// Watch the store from now on. Comes once, after the first refusal.
    Watch,
    /// Leave the queue of a lease, if the store keeps queues. Then call
    /// [`Engine::handle_left_queue`](crate::Engine::handle_left_queue).
    LeaveQueue {
        /// The session that may have a place.
        session: SessionId,
        /// The lease.
        name: LeaseName,
    },
    /// Wait at the turnstile, and report to [`Engine::handle_admission`](crate::Engine::handle_admission).
    /// Stay for at most [`Admission::LASTS`](simba_backend::Admission::LASTS).
    EnterTurnstile {
        /// The election. This replaces its earlier visit.
        election: ElectionId,
        /// The lease.
        name: LeaseName,
        /// The longest wait.
        wait: Duration,
    },
    /// Leave the turnstile, or stop waiting at it.
    LeaveTurnstile {
        /// The election.
        election: ElectionId,
    },
    /// Call [`Backend::owners_of`](simba_backend::Backend::owners_of) with a limit of one renew interval, and
    /// report to [`Engine::handle_owners`](crate::Engine::handle_owners).
    ReadOwners(Inquiry),
    /// Call [`Backend::redial`](simba_backend::Backend::redial).
    Redial,
}

/// One read of owners. Return it to [`Engine::handle_owners`](crate::Engine::handle_owners).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inquiry {
    pub(super) session: SessionId,
    pub(super) sent_at: Instant,
    /// When its candidates try if no reply comes.
    pub(super) until: Instant,
    pub(super) questions: Vec<Question>,
}

/// A name to read, and the candidates for which it stands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Question {
    pub(super) name: LeaseName,
    /// What the candidates know. Without it, the name is that of the only candidate.
    pub(super) known: Option<OwnerVersion>,
    pub(super) elections: Vec<ElectionId>,
}

impl Inquiry {
    /// The names to read.
    #[must_use]
    pub fn names(&self) -> Vec<LeaseName> {
        self.questions.iter().map(|question| question.name.clone()).collect()
    }

    /// The candidates that wait for the reply.
    pub fn elections(&self) -> impl Iterator<Item = ElectionId> {
        self.questions.iter().flat_map(|question| &question.elections).copied()
    }
}

/// What happens to a watch before it ends; see [`Engine::handle_watch`](crate::Engine::handle_watch).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WatchEvent {
    /// The driver has called the backend.
    Started,
    /// The backend reports releases from now on.
    Listening,
    /// The backend has [requested polling](simba_backend::HintSink::request_polling).
    Unreliable,
}

/// The state of the [watch](crate::waiting::watch).
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// Whether the driver was asked for one.
    pub(crate) is_requested: bool,
    pub(crate) started_at: Instant,
    /// Until it listens: the session's deadline at its start, if renewals were succeeding then.
    pub(crate) deadline_at_start: Option<Instant>,
    /// Whether it has failed or is starting, and so does not listen.
    pub(crate) is_down: bool,
    pub(crate) is_unreliable: bool,
    /// Whether the store has refused a watch, and none has listened since.
    pub(crate) is_refused: bool,
    pub(crate) last_pause: Duration,
}

/// All that the engine remembers for waiting.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    /// By index. An uncontended election usually has no entry.
    pub(crate) waiters: BTreeMap<u32, Waiter>,
    /// The [urgent](crate::Engine::set_urgent) ones among them that have been refused.
    pub(crate) urgent: BTreeSet<u32>,
    pub(crate) actions: VecDeque<WaitAction>,
    /// `None` if the store has no turnstile.
    pub(crate) contention: Option<Contention>,
    /// Whether the driver has described its store. Otherwise the engine does not poll, and has no actions.
    pub(crate) knows_store: bool,
    /// Whether the client disconnects between its attempts.
    pub(crate) is_disconnected: bool,
    pub(crate) watch: Watch,
    /// When the last acquire call went out.
    pub(crate) last_attempt: Option<Instant>,
    /// When candidates try that have heard of a release.
    pub(crate) hinted_at: Option<Instant>,
    /// The candidates whose retry at this instant may become an inquiry. Some have another retry by now.
    pub(crate) inquiries: BTreeMap<Instant, Vec<u32>>,
}

#[derive(Debug, Default)]
pub(crate) struct Waiter {
    pub(crate) wait: Wait,
    pub(crate) term: Option<ForeignTerm>,
    /// Whether it was refused, and has had no notification since.
    pub(crate) has_place: bool,
    /// When the store has told it to try. An earlier attempt does not replace that one.
    pub(crate) turn_at: Option<Instant>,
    /// How often a single attempt has been repeated for a reserved lease.
    pub(crate) rechecks: u8,
    pub(crate) visits: TurnstileWaits,
}

impl Waiter {
    /// Whether a notification that any lease may be free is a reason to try.
    pub(crate) const fn reacts_to_missed(&self) -> bool {
        // A single attempt would spend its last repeat within the reservation.
        let waits_out_reservation = self.rechecks > 0 && self.term.is_none();

        !waits_out_reservation && !self.visits.is_waiting()
    }
}

/// The term in the last refusal.
#[derive(Debug)]
pub(crate) struct ForeignTerm {
    pub(crate) token: Option<FencingToken>,
    /// When the candidate first saw it.
    pub(crate) since: Instant,
    /// When the candidate first found it over, and the lease reserved.
    pub(crate) stalled: Option<Instant>,
    /// When the last refusal came.
    pub(crate) refused_at: Instant,
    /// Its owner, if an inquiry since then has found the term.
    pub(crate) owner: Option<OwnerVersion>,
}

/// A session, and a version at which it had a lease.
pub(crate) type OwnerVersion = (SessionId, Version);

/// The outcome of [`WaitAction::EnterTurnstile`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Visit {
    /// The client is admitted.
    Admitted {
        /// Whether another client was there first.
        has_waited: bool,
    },
    /// The wait is over without an admission.
    Missed,
    /// The store refused the call, or did not reply.
    Failed,
}

/// The locks that many clients want at the moment.
#[derive(Debug, Default)]
pub(crate) struct Contention {
    /// When this client last encountered another one there, and how long it waited for its last admission.
    pub(crate) locks: BTreeMap<LeaseName, (Instant, Duration)>,
    prune_at: Instant,
    pub(crate) avoided_until: Instant,
}

impl Contention {
    pub(crate) fn record(&mut self, now: Instant, name: &LeaseName, waited: Option<Duration>) {
        let waited = waited.or_else(|| Some(self.locks.get(name)?.1)).unwrap_or_default();

        if now >= self.prune_at {
            self.locks.retain(|_, (at, _)| now.saturating_since(*at) < CONTENDED);
            self.prune_at = now.saturating_add(CONTENDED);
        }

        self.locks.insert(name.clone(), (now, waited));
    }
}

/// The visits of one candidate.
#[derive(Debug, Default)]
pub(crate) struct TurnstileWaits {
    /// When the last one began or was admitted, and its outcome once it has one.
    pub(crate) last: Option<(Instant, Option<Visit>)>,
    pub(crate) missed: u32,
}

impl TurnstileWaits {
    pub(crate) const fn has_begun(&self) -> bool {
        self.last.is_some()
    }

    /// Whether the candidate waits for its admission.
    pub(crate) const fn is_waiting(&self) -> bool {
        matches!(self.last, Some((_, None)))
    }

    pub(crate) fn is_admitted(&self, now: Instant) -> bool {
        matches!(self.last, Some((_, Some(Visit::Admitted { .. })))) && self.is_recent(now)
    }

    /// Whether the last visit is still running, or too recent for another.
    pub(crate) fn is_recent(&self, now: Instant) -> bool {
        self.last
            .is_some_and(|(at, outcome)| outcome.is_none() || now.saturating_since(at) < Admission::LASTS)
    }
}
