//! Rare events that a large run must have met at least once. A run that never met them proves little.

macro_rules! reach {
    ($($(#[$doc:meta])* $point:ident),* $(,)?) => {
        /// Something that a large run must have met.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Point {
            $($(#[$doc])* $point),*
        }

        impl Point {
            pub(crate) const ALL: &[Self] = &[$(Self::$point),*];
        }
    };
}

reach! {
    /// A keep-alive said "alive" within a hundredth of the validity after the deadline.
    ReplyJustAfterDeadline,
    /// A keep-alive brought the deadline nearer.
    ShorterPromise,
    /// Two answers brought the same token of one session.
    SameTokenTwice,
    /// A release reached the store after its name had a newer token.
    ReleaseAfterReelection,
    /// A keep-alive waited at a hanging store while its lease went to somebody else.
    TakeoverWhileKeepAliveWaits,
    /// A node slept over its deadline with an "alive" in its queue.
    SleptOverDeadlineWithReply,
    /// A node crashed between the store's commit and its own reading of the answer.
    CrashAfterCommit,
    /// A reader found the deadline passed before the engine did.
    ReaderLatched,
    /// The engine was handed an instant from before a pause.
    StaleInstant,
    /// A write of an ended term was rejected.
    ZombieRejected,
    /// A write of an ended term was accepted, because the new owner had not written yet.
    ZombieAccepted,
    /// An adopted token was not the one after the last adopted.
    TokenGap,
    /// The store carried a request out twice.
    CarriedOutTwice,
    /// A renewal on a silent connection was sent again on a new one.
    RenewedOnNewConnection,
    /// The first in the queue of a lease was called, and took it.
    TookItsTurn,
    /// A client was called that did not want the lease any more.
    TurnDeclined,
    /// The candidate of a contended lock waited at the turnstile.
    TurnstileEntered,
    /// A standby read the owner of one name in place of several.
    NameStoodForOthers,
    /// A lease was free or had another term when a standby read another name of its owner.
    ChangeBehindAnotherName,
    /// A read of owners had a wrong reply.
    WrongOwners,
    /// Several calls of an engine went out as one, and each got its answer.
    JointCall,
    /// A late answer came after the driver had reported a failure.
    AnswerAfterReport,
    /// A start was refused because the name was in use.
    StartRefused,
    /// An election with a cooldown that cannot be added to the clock.
    EndlessCooldown,
    /// A close ran while terms were handed over.
    CloseWithHandover,
    /// Two terms of a name were valid at once after the store's clock had stepped.
    OverlapAfterStep,
    /// ... because clocks ran too far apart.
    OverlapAfterDrift,
    /// ... because the store had lost writes.
    OverlapAfterLostWrites,
    /// ... because a record had been evicted.
    OverlapAfterEviction,
    /// ... because a person had changed a record.
    OverlapByManualEdit,
    /// ... because a clock stood still.
    OverlapAfterStop,
    /// A term was adopted after one with a greater token, because clocks or records were wrong.
    AdoptedOutOfOrder,
    /// A node that had seen a higher token had the store raise it.
    TokenRaised,
    /// A token came again after the store had lost writes.
    TokenCameAgain,
    /// An instant was granted to a term that had ended when the answer came.
    GrantedTooLate,
    /// The claim of an instant was refused: another term had it.
    InstantTaken,
    /// A claim was refused, because an operator had paused or resumed the schedule since the leader's last
    /// read.
    PauseMetAClaim,
    /// A run ended with its process, or with its term.
    RunCutShort,
    /// An instant was begun again in a later term, since its run had not been finished.
    RunAgain,
    /// A member had a view of its group in which it was not to be seen.
    UnseenInView,
    /// A partition was handed over to another member.
    PartitionMoved,
    /// A server that was cut off answered a client whose session the leader had ended.
    CutOffFollowerAnswersTheDead,
    /// A former leader renewed a lease that its successor had revoked.
    OldLeaderRenewsTheDead,
    /// A former leader woke and ended a session that its successor had renewed.
    OldLeaderEndsTheLiving,
    /// Several servers ended a session, and its last promise had run out before.
    PromiseRanOutFirst,
    /// A client came back, was given another session, and saw it.
    ReplacedSessionSeen,
    /// A member did not look at the partitions, since all were in their place.
    GroupRested,
    /// Work woke up after the progress timeout had ended its term.
    HungWorkWoke,
    /// In the second act a node stayed dead, cut off, deaf, mute or asleep, and the others went on.
    WentOnWithoutOne,
}

/// How often each point was met.
#[derive(Clone, Debug)]
pub(crate) struct Reach([u64; Point::ALL.len()]);

impl Default for Reach {
    fn default() -> Self {
        Self([0; Point::ALL.len()])
    }
}

impl Reach {
    pub(crate) const fn hit(&mut self, point: Point) {
        self.0[point as usize] += 1;
    }

    pub(crate) const fn get(&self, point: Point) -> u64 {
        self.0[point as usize]
    }

    pub(crate) fn add(&mut self, other: &Self) {
        for (mine, theirs) in self.0.iter_mut().zip(other.0) {
            *mine += theirs;
        }
    }
}
