//! What the reply to a keep-alive proves, if followers report the sessions to the leader.
//!
//! The leader renews sessions, but a client talks to a follower. The follower notes that it has heard the
//! client. It reports that when the leader asks, each half tick. So a reply to a ping, a read or even a write
//! does not prove that the leader has heard of that request. If the follower loses its connection just then,
//! the leader counts from an earlier request. Therefore a reply renews the session as of an earlier request,
//! by this rule:
//!
//! Let `j`, `m` and `k` be writes of the session. Each is sent after the reply to the one before, and `m` at
//! least one tick after the reply to `j`. When the reply to `k` arrives, the leader has renewed the session
//! at the instant of `j` or later.
//!
//! * Between `j` and `m` the leader has asked the follower, because it asks each half tick. The question uses
//!   the same connection as the replies to `j` and `m`, so the follower got it before the reply to `m`.
//!   Before it reads on, it reports what it has heard until then, including `j`.
//! * The follower passed on `k` after that, on the same connection as the report. So the leader had the
//!   report before `k`, and had renewed the session for a whole timeout. That it executed `k` proves that the
//!   session was alive.
//! * If the client has reconnected since, the leader itself renewed the session then, which is later than
//!   `j`.
//! * A deposed leader cannot execute `k`. A new one gives each session a whole timeout when it takes office.
//!
//! The leader itself opens a session, so an open counts from its own request.
//!
//! The writes `j` and `m` are beats, sent one tick apart between the keep-alives, and `k` is the keep-alive.
//! So the lag is one to two ticks. The client requests two ticks more than it promises.
//!
//! All this holds for one session. A server may give a returning client another session, and still execute
//! its writes. So after each new connection the client must check its session before a reply counts.

use alloc::collections::VecDeque;
use core::time::Duration;

/// How often the leader asks its followers about sessions.
#[derive(Clone, Copy, Debug)]
pub struct Relay {
    tick: Duration,
}

impl Relay {
    /// The leader asks twice in a `tick`.
    #[must_use]
    pub const fn new(tick: Duration) -> Self {
        Self { tick }
    }

    /// How much more time the client must request than it promises, because renewals are proved this late.
    #[must_use]
    pub const fn reserve(self) -> Duration {
        self.tick.saturating_mul(2)
    }

    /// The pause between the reply to a heartbeat and the next one; `None` if there are no heartbeats.
    #[must_use]
    pub const fn pause(self) -> Option<Duration> {
        Some(self.tick)
    }
}

/// When the client sent a beat, and when the reply arrived.
#[derive(Clone, Copy, Debug)]
struct Beat {
    sent: Duration,
    answered: Duration,
}

/// The proved renewals of a session. Instants are those of the node's clock, as the time since a fixed point.
#[derive(Clone, Debug)]
pub struct Renewals {
    relay: Relay,
    /// When the client requested the session.
    opened: Duration,
    /// How long the session lives after each renewal by the leader.
    timeout: Duration,
    beats: VecDeque<Beat>,
    /// The client has reconnected, and has not checked its session yet.
    doubtful: bool,
}

/// How many beats it remembers: more than are ever in flight beside a keep-alive.
const KEPT: usize = 4;

impl Renewals {
    /// A session that the client requested at `opened`.
    #[must_use]
    pub const fn new(relay: Relay, opened: Duration, timeout: Duration) -> Self {
        Self { relay, opened, timeout, beats: VecDeque::new(), doubtful: false }
    }

    /// Records the reply to a beat.
    pub fn beat(&mut self, sent: Duration, answered: Duration) {
        let early = self.beats.back().is_some_and(|last| sent < last.answered + self.relay.tick);
        if early {
            return;
        }
        if self.beats.len() == KEPT {
            self.beats.pop_front();
        }
        self.beats.push_back(Beat { sent, answered });
    }

    /// Records a new connection.
    pub const fn reconnected(&mut self) {
        self.doubtful = true;
    }

    /// Whether the client must check its session before a reply counts.
    #[must_use]
    pub const fn is_doubtful(&self) -> bool {
        self.doubtful
    }

    /// Records that the connection belongs to this session.
    pub const fn is_own(&mut self) {
        self.doubtful = false;
    }

    /// How long the session lives after a keep-alive that is sent at `sent`, if the reply arrives. Call it
    /// when you send the keep-alive: a few beats later the necessary ones are forgotten.
    #[must_use]
    pub fn promise(&self, sent: Duration) -> Duration {
        let lag = sent.saturating_sub(self.proved(sent));
        // This node's clock measured the lag. If it is slow by a tenth, a ninth more has passed on the
        // leader.
        self.timeout.saturating_sub(lag + lag / 8)
    }

    /// The latest renewal that the reply to a keep-alive sent at `sent` proves.
    fn proved(&self, sent: Duration) -> Duration {
        let mut before = self.beats.iter().rev().filter(|beat| beat.answered <= sent);
        before.nth(1).map_or(self.opened, |base| base.sent.max(self.opened))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn renewals(tick: u64) -> Renewals {
        Renewals::new(Relay::new(at(tick)), at(1_000), at(1_000))
    }

    #[test]
    fn a_keep_alive_counts_from_the_beat_before_the_last() {
        let mut renewals = renewals(200);
        assert_eq!(renewals.proved(at(1_100)), at(1_000), "the beginning");

        renewals.beat(at(1_200), at(1_210));
        assert_eq!(renewals.proved(at(1_300)), at(1_000), "one beat proves nothing of itself");

        renewals.beat(at(1_410), at(1_420));
        assert_eq!(
            renewals.proved(at(1_415)),
            at(1_000),
            "its reply had not arrived when the keep-alive was sent"
        );
        assert_eq!(renewals.proved(at(1_420)), at(1_200));

        renewals.beat(at(1_500), at(1_510));
        assert_eq!(
            renewals.proved(at(1_600)),
            at(1_200),
            "less than a tick after the other: it does not count"
        );

        for n in 2..20 {
            renewals.beat(at(1_000 + n * 300), at(1_010 + n * 300));
        }
        assert_eq!(renewals.proved(at(9_000)), at(1_000 + 18 * 300));
    }

    #[test]
    fn the_remaining_time_is_rounded_down() {
        assert_eq!(renewals(200).promise(at(1_160)), at(820));
        assert_eq!(renewals(200).promise(at(3_000)), Duration::ZERO);
    }

    /// The engine shortens the promise by the drift, but it does not know the lag.
    #[test]
    fn a_lag_that_a_slow_clock_has_measured_was_longer() {
        let timeout = at(19_000);
        let lag = at(3_600);
        let promise = Renewals::new(Relay::new(at(2_000)), at(0), timeout).promise(lag);
        // On a clock that is slow by a tenth.
        let passed = lag * 10 / 9;
        assert!(passed + promise <= timeout, "{promise:?} after {passed:?}");
    }

    #[test]
    fn a_new_connection_is_in_doubt_until_somebody_has_looked() {
        let mut renewals = renewals(200);
        assert!(!renewals.is_doubtful());
        renewals.reconnected();
        assert!(renewals.is_doubtful());
        assert!(renewals.is_doubtful(), "a question that was not answered leaves the doubt");
        renewals.is_own();
        assert!(!renewals.is_doubtful());
    }
}
