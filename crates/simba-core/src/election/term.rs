//! Terms, and the proofs that the engine may release a lease.

#[cfg(not(loom))]
use core::sync::atomic::AtomicU8;
#[cfg(not(loom))]
use core::sync::atomic::Ordering;
#[cfg(loom)]
use loom::sync::atomic::AtomicU8;
#[cfg(loom)]
use loom::sync::atomic::Ordering;

use alloc::sync::Arc;
use core::{fmt, time::Duration};
use simba_backend::{FencingToken, Grant, LeaseName};

use crate::{progress::cell::ProgressCell, session::validity::DeadlineCell, time::Instant};

/// Why a term ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RevokeReason {
    /// The election was stopped, the lock released, or the client closed.
    Stopped,
    /// The election stepped down.
    SteppedDown,
    /// The session's local deadline passed without a keep-alive that counted.
    DeadlinePassed,
    /// The store reported that the session is over.
    SessionExpired,
    /// The store's list of the session's leases no longer contains this lease with this token.
    TakenOver,
}

impl RevokeReason {
    /// The reason in snake case, as in JSON and metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Stopped => "stopped",
            Self::SteppedDown => "stepped_down",
            Self::DeadlinePassed => "deadline_passed",
            Self::SessionExpired => "session_expired",
            Self::TakenOver => "taken_over",
        }
    }

    /// Whether the term was lost. Otherwise this node gave it up.
    #[must_use]
    pub const fn is_loss(self) -> bool {
        match self {
            Self::Stopped | Self::SteppedDown => false,
            Self::DeadlinePassed | Self::SessionExpired | Self::TakenOver => true,
        }
    }

    const fn code(self) -> u8 {
        match self {
            Self::Stopped => 1,
            Self::SteppedDown => 2,
            Self::DeadlinePassed => 3,
            Self::SessionExpired => 4,
            Self::TakenOver => 5,
        }
    }

    const fn from_code(code: u8) -> Option<Self> {
        match code {
            1 => Some(Self::Stopped),
            2 => Some(Self::SteppedDown),
            3 => Some(Self::DeadlinePassed),
            4 => Some(Self::SessionExpired),
            5 => Some(Self::TakenOver),
            _ => None,
        }
    }
}

impl fmt::Display for RevokeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The id of a term, unique within its engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TermId {
    /// Rises with every term of the engine.
    pub(crate) serial: u64,
    /// The index of its election. Each use checks `serial` too.
    pub(crate) index: u32,
}

/// One period in which this node owns a lease. Any number of threads may hold and read it.
///
/// It has no clock: each reader passes one. Cloning copies two pointers.
#[derive(Clone)]
pub struct Term {
    name: LeaseName,
    core: Arc<TermCore>,
}

/// The state that the engine and all handles of a term share. Kept small: there is one for each lease.
pub(crate) struct TermCore {
    token: FencingToken,
    serial: u64,
    session: Arc<DeadlineCell>,
    progress: ProgressCell,
    index: u32,
    reason: AtomicU8,
    /// A loss that showed only after this node had given the term up.
    loss_at_release: AtomicU8,
}

impl Term {
    /// The lease.
    #[must_use]
    pub const fn name(&self) -> &LeaseName {
        &self.name
    }

    /// The fencing token: pass it with every write to the protected resource.
    #[must_use]
    pub fn token(&self) -> FencingToken {
        self.core.token
    }

    /// The id of this term within its engine.
    #[must_use]
    pub fn id(&self) -> TermId {
        self.core.id()
    }

    /// Whether both terms belong to the same session. Then they share one deadline, and the node had no other
    /// session between them.
    #[must_use]
    pub fn shares_session(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.core.session, &other.core.session)
    }

    /// Whether the term has not ended and its session's deadline lies ahead.
    ///
    /// The first read after any pause is correct, even if no task has run since. Once the result is false, it
    /// stays false.
    #[inline]
    pub fn is_valid(&self, clock: impl Fn() -> Instant) -> bool {
        self.core.valid_until(clock).is_some()
    }

    /// The time left until the deadline; zero after the term's end.
    #[inline]
    pub fn remaining(&self, clock: impl Fn() -> Instant) -> Duration {
        self.core.valid_until(clock).map_or(Duration::ZERO, |(now, deadline)| deadline.saturating_since(now))
    }

    /// The current deadline, for a helper process that must act without the engine; `None` after the term's
    /// end.
    pub fn deadline(&self, clock: impl Fn() -> Instant) -> Option<Instant> {
        self.core.valid_until(clock).map(|(_, deadline)| deadline)
    }

    /// Why the term ended. After its deadline a term is invalid before the engine notices it; until then this
    /// returns `None`.
    #[must_use]
    pub fn end_reason(&self) -> Option<RevokeReason> {
        self.core.reason()
    }

    /// How the lease was lost, if that showed only after this node had given the term up. It is final when
    /// the stop or step-down has finished, and does not change [`end_reason`](Self::end_reason).
    #[must_use]
    pub fn loss_at_release(&self) -> Option<RevokeReason> {
        RevokeReason::from_code(self.core.loss_at_release.load(Ordering::Acquire))
    }

    /// Reports that the work is not hung; see
    /// [`Engine::set_progress_timeout`](crate::Engine::set_progress_timeout). It never makes an ended term
    /// valid.
    #[inline]
    pub fn progress(&self, now: Instant) {
        self.core.progress.report(now);
    }

    /// If the progress timeout has ended this term, returns its last progress, or its start if it had none.
    #[must_use]
    pub fn stalled_since(&self) -> Option<Instant> {
        self.core.progress.stalled_since()
    }
}

impl fmt::Debug for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Term({} {:?}", self.name, self.core.token)?;
        if let Some(reason) = self.end_reason() {
            write!(f, " ended: {reason}")?;
        }
        write!(f, ")")
    }
}

impl TermCore {
    fn id(&self) -> TermId {
        TermId { serial: self.serial, index: self.index }
    }

    fn reason(&self) -> Option<RevokeReason> {
        RevokeReason::from_code(self.reason.load(Ordering::Acquire))
    }

    /// The instant and the deadline, if the term is valid.
    ///
    /// It reads the clock first, then the reason and the cell. So a reader that is paused in between does not
    /// return the state from before the pause.
    #[inline]
    fn valid_until(&self, clock: impl Fn() -> Instant) -> Option<(Instant, Instant)> {
        let found = self.session.valid_until(clock)?;
        (self.reason.load(Ordering::Acquire) == 0 && !self.session.is_ended()).then_some(found)
    }
}

/// The engine's side of a valid term. Ending it consumes it, so a term ends once.
pub(crate) struct LiveTerm(Arc<TermCore>);

impl LiveTerm {
    pub(crate) fn new(
        serial: u64,
        index: u32,
        token: FencingToken,
        session: Arc<DeadlineCell>,
        now: Instant,
    ) -> Self {
        let progress = ProgressCell::new(now);
        Self(Arc::new(TermCore {
            token,
            serial,
            session,
            progress,
            index,
            reason: AtomicU8::new(0),
            loss_at_release: AtomicU8::new(0),
        }))
    }

    pub(crate) fn progress(&self) -> &ProgressCell {
        &self.0.progress
    }

    pub(crate) fn term(&self, name: LeaseName) -> Term {
        Term { name, core: Arc::clone(&self.0) }
    }

    pub(crate) fn id(&self) -> TermId {
        self.0.id()
    }

    pub(crate) fn token(&self) -> FencingToken {
        self.0.token
    }

    /// Ends the term for every reader, before it returns.
    pub(crate) fn end(self, reason: RevokeReason) -> EndedTerm {
        self.0.reason.store(reason.code(), Ordering::Release);
        EndedTerm { id: self.0.id(), token: self.0.token, reason, core: self.0 }
    }
}

/// Proof that a term has ended for every reader.
#[must_use = "the store may still hold this lease for us"]
pub(crate) struct EndedTerm {
    pub(crate) id: TermId,
    pub(crate) token: FencingToken,
    pub(crate) reason: RevokeReason,
    core: Arc<TermCore>,
}

impl EndedTerm {
    /// Tells the term's readers that the store had taken the lease away before its release.
    pub(crate) fn record_loss(&self, reason: RevokeReason) {
        self.core.loss_at_release.store(reason.code(), Ordering::Release);
    }
}

impl fmt::Debug for EndedTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "EndedTerm({:?} {:?} {})", self.id, self.token, self.reason)
    }
}

/// A lease that the engine may release, because no reader relies on it. It comes from an ended term, from a
/// win that never became a term, or from an entry of the store's list without a term. There is no other way
/// to create one, except to repeat its release.
#[derive(Debug)]
#[must_use = "the store may still hold this lease for us"]
pub(crate) struct Releasable(Grant);

impl Releasable {
    /// From a term that has ended.
    pub(crate) fn ended(name: LeaseName, term: &EndedTerm) -> Self {
        Self(Grant { name, token: term.token })
    }

    /// From a win that does not become a term, or from an entry of the store's list without a term. The
    /// caller has checked that no term of this engine has this name and token.
    pub(crate) fn unadopted(grant: Grant) -> Self {
        Self(grant)
    }

    /// From an earlier release of this session. The token floor keeps its token from becoming a term again.
    pub(crate) fn repeated(grant: Grant) -> Self {
        Self(grant)
    }

    pub(crate) fn grant(&self) -> &Grant {
        &self.0
    }

    pub(crate) fn into_grant(self) -> Grant {
        self.0
    }
}
