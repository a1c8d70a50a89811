//! Why a term was lost, and the last terms that have ended.

use simba_backend::{Failure, FailureKind, FencingToken, LeaseName, Roughly};
use simba_core::{Instant, RevokeReason};
use std::{
    collections::VecDeque,
    fmt,
    sync::{Arc, Mutex},
    time::Duration,
};

use crate::runtime::wait::lock;

/// Why a term was lost: what happened since the last successful renewal. As text, it also says what to
/// change.
///
/// [`Event::TermLost`](crate::Event::TermLost) has it, and so has each lost term of
/// [`Simba::ended_terms`](crate::Simba::ended_terms).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loss {
    /// Why the term ended: `DeadlinePassed`, `SessionExpired` or `TakenOver`.
    pub reason: RevokeReason,
    /// The time since the last renewal succeeded, or since the session opened.
    pub unrenewed: Duration,
    /// How many renewals have failed since.
    pub attempts: u32,
    /// Why the last of them failed, or the one before if the last had no reply yet.
    pub failure: Option<Failure>,
    /// How long this process, or its machine, was paused since then.
    pub paused: Duration,
    /// Whether the last successful renewal left no time for another one. Its reply was late, or on ZooKeeper
    /// the heartbeats before it.
    pub was_renewal_short: bool,
}

impl Loss {
    /// What happened.
    #[must_use]
    pub fn cause(&self) -> String {
        let mut text = match self.reason {
            RevokeReason::TakenOver => {
                return "the store lists the lease under another owner or token".to_owned();
            }
            RevokeReason::SessionExpired => {
                format!("the store ended the session {} after its last renewal", Roughly(self.unrenewed))
            }
            _ if self.was_renewal_short => {
                format!(
                    "the last renewal was confirmed so late that it left only {}",
                    Roughly(self.unrenewed)
                )
            }
            _ => format!("no renewal succeeded for {}", Roughly(self.unrenewed)),
        };
        if self.paused * 10 >= self.unrenewed && !self.paused.is_zero() {
            text += &format!("; this process was paused for {}", Roughly(self.paused));
        }
        if let Some(failure) = &self.failure {
            let renewals = if self.attempts == 1 { "renewal" } else { "renewals" };
            text += &format!("; {} {renewals} failed: {failure}", self.attempts);
        }
        text
    }

    /// What to look for, and what to change.
    #[must_use]
    pub fn advice(&self) -> String {
        if self.reason == RevokeReason::TakenOver {
            return "find out who force-released it, or changed it in the store".to_owned();
        }

        // Without the pause, the term would have lasted.
        if self.paused * 2 >= self.unrenewed && !self.paused.is_zero() {
            return format!(
                "find out what stopped the process (a suspended machine, swapping, CPU starvation), or use a lease of at \
                 least {}",
                Roughly(lease_for(self.paused))
            );
        }

        let advice = match self.failure.as_ref().map(|failure| failure.kind) {
            None if self.reason == RevokeReason::SessionExpired => {
                "look for an eviction, an emptied or restored store, or a step of the server's clock"
            }
            None if !self.was_renewal_short => "give this process more CPU time, or use a longer lease",
            Some(FailureKind::Unreachable) => {
                "look for an outage of the store or the network, or use a longer lease to outlast it"
            }
            None | Some(FailureKind::TimedOut | FailureKind::Busy) => {
                "find out why the store is slow (`simba doctor` measures it), or use a longer lease"
            }
            Some(FailureKind::Denied) => "check this node's credentials and privileges",
            Some(FailureKind::Unsuitable) => "run `simba doctor`, which checks the store",
        };
        advice.to_owned()
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.cause(), self.advice())
    }
}

/// The lease duration that outlasts a pause. A pause may begin just before a renewal, when a third of the
/// lease has passed.
fn lease_for(pause: Duration) -> Duration {
    Duration::from_secs((pause * 8 / 5).as_secs() + 1)
}

/// A term of this client that has ended; see [`Simba::ended_terms`](crate::Simba::ended_terms).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct EndedTerm {
    /// The lease.
    pub name: LeaseName,
    /// The token of the term.
    pub token: FencingToken,
    /// Why it ended.
    pub reason: RevokeReason,
    /// When it ended, on the client's clock: compare it with [`Simba::now`](crate::Simba::now).
    pub at: Instant,
    /// What happened, if the term was lost. `None` if this node gave it up.
    pub loss: Option<Arc<Loss>>,
}

/// How many ended terms a client remembers.
const MAX_ENDED_TERMS: usize = 100;

/// The last terms that have ended, the latest one first.
#[derive(Debug, Default)]
pub(crate) struct EndedTerms(Mutex<VecDeque<EndedTerm>>);

impl EndedTerms {
    pub(crate) fn add(&self, term: EndedTerm) {
        let mut terms = lock(&self.0);
        terms.truncate(MAX_ENDED_TERMS - 1);
        terms.push_front(term);
    }

    pub(crate) fn all(&self) -> Vec<EndedTerm> {
        lock(&self.0).iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_backend::Effect;

    fn loss(reason: RevokeReason, attempts: u32, kind: FailureKind, paused_ms: u64) -> String {
        let failure = Failure::new(kind, Effect::Unknown, "no reply within 5s");
        Loss {
            reason,
            unrenewed: Duration::from_millis(14_840),
            attempts,
            failure: (attempts > 0).then_some(failure),
            paused: Duration::from_millis(paused_ms),
            was_renewal_short: false,
        }
        .to_string()
    }

    #[test]
    fn a_loss_says_what_happened_and_what_to_change() {
        use FailureKind::{Denied, TimedOut, Unreachable};
        use RevokeReason::{DeadlinePassed, SessionExpired, TakenOver};
        let cases = [
            (
                loss(DeadlinePassed, 3, TimedOut, 0),
                "no renewal succeeded for 14.8s; 3 renewals failed: no reply within 5s; find out why the store is slow \
                 (`simba doctor` measures it), or use a longer lease",
            ),
            (
                // A busy machine delays every process a little.
                loss(DeadlinePassed, 1, Unreachable, 300),
                "no renewal succeeded for 14.8s; 1 renewal failed: no reply within 5s; look for an outage of the store or the network, or \
                 use a longer lease to outlast it",
            ),
            (
                loss(DeadlinePassed, 0, TimedOut, 12_000),
                "no renewal succeeded for 14.8s; this process was paused for 12s; find out what stopped the process (a suspended machine, \
                 swapping, CPU starvation), or use a lease of at least 20s",
            ),
            (
                loss(DeadlinePassed, 2, Denied, 3_000),
                "no renewal succeeded for 14.8s; this process was paused for 3s; 2 renewals failed: no reply within 5s; \
                 check this node's credentials and privileges",
            ),
            (
                loss(SessionExpired, 0, TimedOut, 0),
                "the store ended the session 14.8s after its last renewal; look for an eviction, an emptied or restored store, or a step \
                 of the server's clock",
            ),
            (
                loss(TakenOver, 0, TimedOut, 0),
                "the store lists the lease under another owner or token; find out who force-released it, or changed it in the store",
            ),
        ];
        for (text, expected) in cases {
            assert_eq!(text, expected);
        }
    }

    #[test]
    fn a_renewal_that_left_no_time_is_not_blamed_on_the_processor() {
        let at = |millis: u64| Instant::from_nanos(millis * 1_000_000);
        let renewals = super::super::renewals::Renewals::default();
        renewals.counted(at(1_000), true);

        assert_eq!(
            renewals.loss(RevokeReason::DeadlinePassed, at(1_096)).to_string(),
            "the last renewal was confirmed so late that it left only 96ms; find out why the store is slow \
             (`simba doctor` measures it), or use a longer lease"
        );
    }

    #[test]
    fn the_advised_lease_outlasts_the_pause() {
        for pause in [1, 12, 100].map(Duration::from_secs) {
            let timing = simba_core::Timing::builder().lease(lease_for(pause)).build().expect("a timing");
            let left = simba_core::local_validity(timing.lease(), &timing) - timing.renew();
            assert!(left > pause, "{left:?} when the next renewal is due");
        }
    }

    #[test]
    fn only_the_latest_terms_are_remembered() {
        let terms = EndedTerms::default();
        for n in 0..MAX_ENDED_TERMS as u64 + 7 {
            terms.add(EndedTerm {
                name: "job".parse().expect("a name"),
                token: FencingToken::FIRST,
                reason: RevokeReason::Stopped,
                at: Instant::from_nanos(n),
                loss: None,
            });
        }
        let all = terms.all();
        assert_eq!(
            (all.len(), all[0].at, all[MAX_ENDED_TERMS - 1].at),
            (MAX_ENDED_TERMS, Instant::from_nanos(106), Instant::from_nanos(7))
        );
    }
}
