//! What the reply to a keep-alive proves, if a leader replies without asking the others.
//!
//! A leader that has lost contact with the others, or whose disk hangs, goes on replying. Meanwhile the
//! others have elected a new one, and the session expires there. So a keep-alive counts only together with a
//! transaction. The client sends it after the reply, to the same member, and it must commit in the same term
//! of Raft. That proves that there was no other leader at the renewal, and every later leader starts with
//! whole sessions.
//!
//! Only the transaction can prove that a session is over, never the keep-alive itself: a member that does not
//! know the session may be behind.
//!
//! A reply counts only for its own request. A stream that is kept from one call to the next may still hold a
//! reply to an earlier call. So each keep-alive has its own stream.

use core::time::Duration;

/// The member that replied, and its term of Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seat {
    /// The id of the cluster.
    pub cluster: u64,
    /// The id of the member.
    pub member: u64,
    /// The current term, as this member knows it.
    pub term: u64,
}

/// The reply to a keep-alive. Alone it proves nothing.
#[derive(Clone, Copy, Debug)]
pub struct Answer {
    seconds: i64,
    by: Option<Seat>,
}

/// What a reply and a transaction prove together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// The session lives this long, counted from the sending of the keep-alive.
    Lives(Duration),
    /// The session is over, forever.
    Over,
    /// Nothing: the leader has changed, or one of the two was behind. Send the keep-alive again.
    Nothing,
}

impl Answer {
    /// The member `by` granted the session this many seconds.
    #[must_use]
    pub const fn new(seconds: i64, by: Option<Seat>) -> Self {
        Self { seconds, by }
    }

    /// The member that replied.
    #[must_use]
    pub const fn by(&self) -> Option<Seat> {
        self.by
    }

    /// Combines the reply with a transaction that `committed` there. `lives` says whether the transaction
    /// found the session.
    #[must_use]
    pub fn and(&self, committed: Option<Seat>, lives: bool) -> Proof {
        if self.by.is_none() || self.by != committed {
            Proof::Nothing
        } else if !lives {
            Proof::Over
        } else if self.seconds <= 0 {
            // The member did not know the session, but the transaction has found it: the member was behind.
            Proof::Nothing
        } else {
            Proof::Lives(self.time())
        }
    }

    fn time(&self) -> Duration {
        Duration::from_secs(self.seconds.max(0).unsigned_abs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seat(member: u64, term: u64) -> Option<Seat> {
        Some(Seat { cluster: 1, member, term })
    }

    #[test]
    fn a_keep_alive_counts_with_a_transaction_of_the_same_member_and_term() {
        let answer = Answer::new(10, seat(2, 5));
        assert_eq!(answer.and(seat(2, 5), true), Proof::Lives(Duration::from_secs(10)));
        assert_eq!(answer.and(seat(2, 5), false), Proof::Over);
        for other in [seat(2, 6), seat(3, 5), None] {
            assert_eq!(answer.and(other, true), Proof::Nothing, "{other:?}");
            assert_eq!(answer.and(other, false), Proof::Nothing, "{other:?}");
        }
        assert_eq!(Answer::new(10, None).and(None, true), Proof::Nothing, "an unknown member");
        assert_eq!(Answer::new(0, seat(2, 5)).and(seat(2, 5), true), Proof::Nothing, "it was behind");
    }
}
