//! The state machine that decides when a node connects to one address. It has no clock, task or socket.
//!
//! # The problem
//! A client cannot tell a stalled server from a connection that a firewall has dropped. A new connection
//! cures the second, and makes the first worse: the server queues each login, also one that its client has
//! abandoned. A pooler runs out of places, and MySQL bans the host.
//!
//! # The idea
//! Whoever needs a connection files a request here, and gets a [`Step`]. A login belongs to the address and
//! not to a call, so it outlives the call's limit, and serves the best claim when it ends.
//!
//! ```text
//!               a request, and room for it
//!     Ready ---------------------------------> LoggingIn <--+ silent for too long:
//!       ^                                       |  |  ^     | abandon it, and wait
//!       +------ succeeded, or unreachable ------+  |  |-----+ longer for the next
//!                                          refused v  | a request after the pause
//!                                               BackingOff
//! ```
//!
//! # Limits
//! A proxy that accepts a login and never answers looks like a stalled server. It delays the recovery until
//! the login is abandoned. Only the engine knows when that would stop work, and then asks for a
//! [redial](Policy::redial).

use std::{any::TypeId, time::Duration};

use simba_backend::{Failure, FailureKind};
use tokio::time::Instant;

use super::demand::{Demand, Purpose};
use crate::server::hosts::is_final;

/// The connections of a node to one address, logins included: the usual one, a spare or a subscription, and
/// one for a late renewal.
const MAX_CONNECTIONS: usize = 3;

/// The first silent login gets three limits of the call that waits, which is the lease duration by default.
/// So the last renewal of a session, whose limit is shorter, can still try another login.
const FIRST_LOGIN_TIMEOUT_FACTOR: u32 = 3;

/// The least wait for the first silent login. A login on a slow link needs that, however short the lease is.
const MIN_LOGIN_TIMEOUT: Duration = Duration::from_secs(4);

/// The longest wait for the first silent login: the default lease duration.
const MAX_FIRST_LOGIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The waits for the second and third silent login.
const LATER_LOGIN_TIMEOUTS: [Duration; 2] = [Duration::from_secs(25), Duration::from_secs(50)];

/// The most logins in the [`FIRST_MINUTE`] of a silence.
const MAX_SILENT_LOGINS: usize = 4;
const FIRST_MINUTE: Duration = Duration::from_secs(60);

/// A redial spares a login that is younger than this, or than twice the last one. It is not silent yet.
const YOUNG_LOGIN: Duration = Duration::from_millis(100);

/// The longest wait on a server that bans no host, and spends little on an abandoned login.
pub(super) const MAX_CHEAP_LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

/// The wait for any further login, and so the longest delay of a recovery.
pub(super) const MAX_LOGIN_TIMEOUT: Duration = Duration::from_secs(90);

/// The pause after one refusal. It is short, because a full server often has room again at once.
const FIRST_BACKOFF: Duration = Duration::from_millis(100);

/// The longest pause after refusals: what the guarantee on recovery allows beyond the lease duration.
const MAX_BACKOFF: Duration = Duration::from_secs(3);

/// A lock delays no login. After one that took longer, overload explains a late renewal, and nobody asks.
const SLOW_LOGIN: Duration = Duration::from_secs(1);

/// A slow login shows an overloaded server. Optional connections then wait so many times as long as it took.
const LOGIN_PAUSE_FACTOR: u32 = 4;

/// The longest such rest: two default renew intervals. A login that outlasted a stall says little about now.
const MAX_LOGIN_PAUSE: Duration = Duration::from_secs(10);

/// How long a node's only connection waits for its first call. A candidate that has backed off returns by
/// then.
const ONLY_WAITS: Duration = Duration::from_secs(15);

/// How long any other waits. Its caller was served otherwise, unless it is just starting its search again.
const EXTRA_WAITS: Duration = Duration::from_secs(3);

/// Identifies a request or a login.
pub(super) type Id = u64;

#[derive(Debug)]
enum State {
    /// A login may start.
    Ready,
    /// The one login is in progress, whether or not a request still waits for it.
    LoggingIn { id: Id, kind: TypeId, since: Instant },
    /// The server has refused the last login.
    BackingOff { until: Instant, refusal: Failure },
}

/// What the owner of a request does next.
pub(super) enum Step<T> {
    /// Uses this connection, and reports when it is [closed](Policy::closed).
    Take(Finished<T>),
    /// Abandons the login in progress, if any. Starts one with this id, and reports its end.
    LogIn(Id),
    Fail(Failure),
    /// Asks again after any change, or at this time.
    Wait(Option<Instant>),
}

/// A step before it has changed anything.
enum Plan {
    Take(usize),
    LogIn,
    Fail(Failure),
    Wait(Option<Instant>),
}

/// The result of a login that no request has taken yet.
pub(super) struct Finished<T> {
    pub(super) connection: T,
    pub(super) at: Instant,
    pub(super) took: Duration,
    id: Id,
    kind: TypeId,
}

struct Request {
    id: Id,
    /// The type of connection. A subscription cannot serve a call.
    kind: TypeId,
    demand: Demand,
    failure: Option<Failure>,
}

/// The logins that were abandoned since the server last answered one.
#[derive(Clone, Copy)]
struct UnansweredLogins {
    /// The start of the first.
    since: Instant,
    abandoned: usize,
    /// How many of them make the next wait longer.
    awaited: usize,
}

pub(super) struct Policy<T> {
    state: State,
    /// In the order of their claims.
    requests: Vec<Request>,
    finished: Vec<Finished<T>>,
    in_use: Vec<Purpose>,
    silence: Option<UnansweredLogins>,
    pub(super) max_login_timeout: Duration,
    /// The login that a renewal may replace at once.
    overdue: Option<Id>,
    /// The refusals since the last success.
    refusals: u32,
    /// When the last successful login ended, and how long it took.
    last_login: Option<(Instant, Duration)>,
    /// Whether a late connection answered before the last login ended. Then the server was slow, and hedges
    /// from all nodes would keep it so.
    was_needless: bool,
    last_id: Id,
}

/// Inputs from the callers that need a connection.
impl<T> Policy<T> {
    pub(super) const fn new(max_login_timeout: Duration) -> Self {
        Self {
            state: State::Ready,
            requests: Vec::new(),
            finished: Vec::new(),
            in_use: Vec::new(),
            silence: None,
            max_login_timeout,
            overdue: None,
            refusals: 0,
            last_login: None,
            was_needless: false,
            last_id: 0,
        }
    }

    pub(super) fn request(&mut self, kind: TypeId, demand: Demand) -> Id {
        self.last_id += 1;

        let place = self.requests.partition_point(|other| other.demand.purpose <= demand.purpose);
        self.requests.insert(place, Request { id: self.last_id, kind, demand, failure: None });
        self.last_id
    }

    /// Ends a request, served or not. Its login continues.
    pub(super) fn withdraw(&mut self, request: Id) {
        self.requests.retain(|other| other.id != request);
    }

    /// Lets a renewal replace the login in progress, because its work is about to be stopped.
    pub(super) fn redial(&mut self, now: Instant) {
        let State::LoggingIn { id, since, .. } = self.state else { return };
        let usual = self.last_login.map_or(Duration::ZERO, |(_, took)| took);

        if now - since >= (usual * 2).clamp(YOUNG_LOGIN, MIN_LOGIN_TIMEOUT) {
            self.overdue = Some(id);
        }
    }

    pub(super) fn closed(&mut self, purpose: Purpose) {
        if let Some(index) = self.in_use.iter().position(|other| *other == purpose) {
            self.in_use.swap_remove(index);
        }
    }
}

/// Inputs from the logins.
impl<T> Policy<T> {
    /// Returns after which time to [forget](Self::forget) the login.
    pub(super) fn succeeded(&mut self, login: Id, connection: T, now: Instant) -> Duration {
        let Some((kind, since)) = self.end_login(login) else { return Duration::ZERO };
        let took = now - since;

        self.silence = None;
        self.refusals = 0;
        self.last_login = Some((now, took));
        self.was_needless = self.requests.is_empty() && !self.in_use.is_empty();
        self.finished.push(Finished { connection, at: now, took, id: login, kind });

        if self.in_use.is_empty() { ONLY_WAITS } else { EXTRA_WAITS }
    }

    /// `jitter` is random, so that nodes do not return together.
    pub(super) fn failed(&mut self, login: Id, failure: Failure, jitter: u8, now: Instant) {
        let Some((kind, since)) = self.end_login(login) else { return };
        let is_refusal = failure.kind == FailureKind::Busy || is_final(&failure);

        // An unreachable server may be back, so a call that came later gets an attempt of its own.
        for request in &mut self.requests {
            if request.kind == kind && (is_refusal || request.demand.since <= since) {
                request.failure = Some(failure.clone());
            }
        }

        if is_refusal {
            let doubled = FIRST_BACKOFF.saturating_mul(2_u32.saturating_pow(self.refusals));
            let half = doubled.min(MAX_BACKOFF) / 2;
            let until = now + half + half * u32::from(jitter) / 256;

            self.silence = None;
            self.refusals = self.refusals.saturating_add(1);
            self.state = State::BackingOff { until, refusal: failure };
        }
    }

    /// The login is abandoned if it was still in progress. Its connection closes if nobody has taken it.
    pub(super) fn forget(&mut self, login: Id, now: Instant) {
        self.abandon(login, now);
        self.finished.retain(|finished| finished.id != login);
    }

    fn abandon(&mut self, login: Id, now: Instant) {
        let Some((_, since)) = self.end_login(login) else { return };
        let silence = self.silence.get_or_insert(UnansweredLogins { since, abandoned: 0, awaited: 0 });
        silence.abandoned += 1;

        // A redial cuts a wait short. It stands in for the first one, but must not delay the later logins.
        let ends_first_wait = silence.awaited == 0 && now - silence.since >= MIN_LOGIN_TIMEOUT;
        silence.awaited += usize::from(self.overdue != Some(login) || ends_first_wait);
    }

    /// Returns its kind and its start, if it was in progress.
    fn end_login(&mut self, login: Id) -> Option<(TypeId, Instant)> {
        let State::LoggingIn { id, kind, since } = self.state else { return None };
        if id != login {
            return None;
        }

        self.state = State::Ready;
        Some((kind, since))
    }
}

/// Decisions.
impl<T> Policy<T> {
    pub(super) const fn is_logging_in(&self) -> bool {
        matches!(self.state, State::LoggingIn { .. })
    }

    pub(super) fn step(&mut self, request: Id, now: Instant) -> Step<T> {
        let place = self.requests.iter().position(|other| other.id == request).expect("it is not withdrawn");
        let can_act = |other: &Request| !matches!(self.plan(other, now), Plan::Wait(_));
        if self.requests[..place].iter().any(can_act) {
            return Step::Wait(None);
        }

        let Request { kind, demand, .. } = self.requests[place];
        match self.plan(&self.requests[place], now) {
            Plan::Take(index) => {
                self.in_use.push(demand.purpose);
                Step::Take(self.finished.remove(index))
            }
            Plan::LogIn => Step::LogIn(self.start_login(kind, now)),
            Plan::Fail(failure) => Step::Fail(failure),
            Plan::Wait(until) => Step::Wait(until),
        }
    }

    fn plan(&self, request: &Request, now: Instant) -> Plan {
        let demand = &request.demand;
        if let Some(failure) = &request.failure {
            return Plan::Fail(failure.clone());
        }
        if !self.has_room(demand.purpose) {
            return Plan::Wait(None);
        }

        let fits = |finished: &Finished<T>| {
            finished.kind == request.kind && (!demand.wants_fresh || finished.at >= demand.since)
        };
        if let Some(index) = self.finished.iter().position(fits) {
            return Plan::Take(index);
        }

        let start = match &self.state {
            State::Ready => now,
            State::LoggingIn { id, .. } if self.overdue == Some(*id) && demand.purpose <= Purpose::Hedge => {
                now
            }
            State::LoggingIn { since, .. } => *since + self.login_timeout(demand),
            State::BackingOff { .. }
                if matches!(demand.purpose, Purpose::Renewal | Purpose::Hedge | Purpose::Survey) =>
            {
                now
            }
            // The refusal says more than the timeout that would probably follow.
            State::BackingOff { until, refusal } if *until > now.max(demand.since + demand.limit() / 2) => {
                return Plan::Fail(refusal.clone());
            }
            State::BackingOff { until, .. } => *until,
        };

        let start = match self.exhausted_silence() {
            Some(silence) => start.max(silence.since + FIRST_MINUTE),
            None => start,
        };

        let (ended, took) = self.last_login.unwrap_or((now, Duration::ZERO));
        let pause_end = ended + (took * LOGIN_PAUSE_FACTOR).min(MAX_LOGIN_PAUSE);
        let start = match demand.purpose {
            Purpose::Diagnosis if took > SLOW_LOGIN => return Plan::Wait(None),
            Purpose::Hedge if self.was_needless => start.max(pause_end),
            Purpose::Spare => start.max(pause_end),
            _ => start,
        };

        if start <= now { Plan::LogIn } else { Plan::Wait(Some(start)) }
    }

    fn start_login(&mut self, kind: TypeId, now: Instant) -> Id {
        // An unused connection of this kind was too old. Those of other kinds stay if there is room.
        self.finished.retain(|finished| finished.kind != kind);
        self.finished.truncate((MAX_CONNECTIONS - 1).saturating_sub(self.counted()));

        if let State::LoggingIn { id, .. } = self.state {
            self.abandon(id, now);
        }

        self.last_id += 1;
        self.state = State::LoggingIn { id: self.last_id, kind, since: now };
        self.last_id
    }

    /// How long the login in progress is awaited.
    fn login_timeout(&self, demand: &Demand) -> Duration {
        let login_timeout = match self.silence.map_or(0, |silence| silence.awaited) {
            _ if self.exhausted_silence().is_some() => MAX_LOGIN_TIMEOUT,
            0 => demand
                .limit()
                .saturating_mul(FIRST_LOGIN_TIMEOUT_FACTOR)
                .clamp(MIN_LOGIN_TIMEOUT, MAX_FIRST_LOGIN_TIMEOUT),
            awaited => LATER_LOGIN_TIMEOUTS.get(awaited - 1).copied().unwrap_or(MAX_LOGIN_TIMEOUT),
        };
        login_timeout.min(self.max_login_timeout)
    }

    /// The silence, if it has had all the logins that its first minute allows.
    fn exhausted_silence(&self) -> Option<UnansweredLogins> {
        let in_progress = usize::from(self.is_logging_in());

        self.silence.filter(|silence| silence.abandoned + in_progress >= MAX_SILENT_LOGINS)
    }

    fn has_room(&self, purpose: Purpose) -> bool {
        match purpose {
            Purpose::Turnstile => true,
            Purpose::Spare => self.counted() + 1 < MAX_CONNECTIONS,
            Purpose::Renewal
            | Purpose::Hedge
            | Purpose::Survey
            | Purpose::Call
            | Purpose::Watch
            | Purpose::Diagnosis => self.counted() < MAX_CONNECTIONS,
        }
    }

    fn counted(&self) -> usize {
        let for_calls = |purpose: &&Purpose| !matches!(purpose, Purpose::Watch | Purpose::Turnstile);
        self.in_use.iter().filter(for_calls).count() + usize::from(self.in_use.contains(&Purpose::Watch))
    }
}
