//! Marks: which subtle branches an engine has taken. A test that means to reach a branch checks its mark, and
//! the simulator lists the marks that no seed has reached.

macro_rules! marks {
    ($($(#[$doc:meta])* $mark:ident),* $(,)?) => {
        /// A subtle branch.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Mark {
            $($(#[$doc])* $mark),*
        }

        impl Mark {
            /// All marks.
            pub const ALL: &[Self] = &[$(Self::$mark),*];
        }
    };
}

marks! {
    /// A keep-alive succeeded in the last hundredth of the time before the deadline.
    RenewedAtLastMoment,
    /// A keep-alive returned "alive" after the deadline.
    LateRenewalRefused,
    /// A reader saw the deadline pass before the engine extended it.
    ExtensionLostToLatch,
    /// A keep-alive that had timed out returned that the session is over.
    LateExpiredCounted,
    /// A session was suspended and recovered.
    SuspensionRecovered,
    /// A session was suspended, and its deadline passed.
    SuspensionEnded,
    /// The time left was too short for another keep-alive.
    NoTimeForAnotherTry,
    /// The store granted less than requested, and the engine renews more often.
    LeaseShortened,
    /// A session opened so late that its deadline had passed.
    OpenedTooLate,
    /// A session ended before its first renewal.
    ExpiredBeforeRenewal,
    /// An open that had timed out succeeded after all.
    LateOpenClosed,
    /// An attempt that had timed out won after all.
    LateWinReleased,
    /// A late reply named the current term, or the one that is being released.
    LateWinIsCurrent,
    /// The engine refused a win because this session had released its token.
    WinBelowFloor,
    /// The store returned a token below an earlier one.
    TokenRegressed,
    /// The store returned a token that the session already owned.
    WonAgain,
    /// The store's list had a lease without a term here.
    OrphanFound,
    /// The engine compared only a part of the store's list, because calls were in flight.
    ListJudgedInPart,
    /// Another owner took over a term.
    TakenOver,
    /// A stop came while an attempt was in flight.
    StopDuringAttempt,
    /// A stop came during the handover of a step-down.
    StopDuringHandover,
    /// A stop or step-down came while the session was suspended.
    EndedWhileSuspended,
    /// The deadline as of the stop passed before the work returned.
    HandoverTimedOut,
    /// The session ended during a handover.
    SessionEndedInHandover,
    /// A step-down came while the election did not lead.
    StepDownWithoutTerm,
    /// A term was lost while its work was running.
    Draining,
    /// The driver could not deliver a term to its listener.
    DeliveryRefused,
    /// A release was announced while an attempt was in flight.
    HintDuringAttempt,
    /// Candidates aimed at the end of the owner's session.
    AimedAtExpiry,
    /// A candidate joined an attempt that another one had planned.
    JoinedRetry,
    /// A release call failed.
    ReleaseFailed,
    /// A reply came for an unknown call, or of the wrong kind.
    ForeignReply,
}

/// A set of marks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Marks(u64);

impl Marks {
    /// Whether the engine has taken this branch.
    #[must_use]
    pub const fn has(self, mark: Mark) -> bool {
        self.0 & (1 << mark as u64) != 0
    }

    /// Both sets together.
    #[must_use]
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) const fn set(&mut self, mark: Mark) {
        self.0 |= 1 << mark as u64;
    }
}
