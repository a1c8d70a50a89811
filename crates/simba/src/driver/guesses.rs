//! Guesses when a lease becomes free, for stores that announce no releases.
//!
//! # The problem
//! A candidate asks such a store again after about half a renew interval. So it would wait seconds for a lock that its owner has held for a
//! millisecond.
//!
//! # The idea
//! A term that has lasted long will probably go on. So a candidate asks again after a quarter of the time for which it has known the present
//! term. After ten seconds of the same term, which is about 25 attempts, only the engine's own pace is left.
//!
//! All candidates know the same term, so those who have waited long have no disadvantage. A guess is a hint like those of other stores: it
//! only changes when the engine tries.

use simba_backend::{FencingToken, LeaseName};
use simba_core::{Instant, Timing};
use std::{collections::BTreeMap, time::Duration};

/// The first guess after a refusal. Many clients of one database may wait.
const LEAST: Duration = Duration::from_millis(25);

/// No guess takes longer. A database that sleeps when nobody uses it must not be woken for guesses.
const MOST: Duration = Duration::from_millis(2_500);

/// How much later a guess is for each lease that the client waits for, because a call for many takes longer.
const FOR_EACH: Duration = Duration::from_micros(250);

/// If an attempt takes longer, the guesses of a crowd may be overloading the store.
const SLOW: Duration = Duration::from_millis(50);

/// The next guess then waits so many times what the attempt took too long.
const RELIEF: u32 = 8;

#[derive(Debug)]
pub(super) struct Guesses {
    /// From here on the engine's own pace is quicker.
    most: Duration,
    /// [`SLOW`], and the time for which the engine may delay an attempt.
    slow: Duration,
    terms: BTreeMap<LeaseName, Known>,
    planned: BTreeMap<Instant, Vec<LeaseName>>,
}

/// Another client's term.
#[derive(Clone, Copy, Debug)]
struct Known {
    token: Option<FencingToken>,
    since: Instant,
    /// When a guess has caused the attempt that is under way.
    asked: Option<Instant>,
}

impl Guesses {
    pub(super) fn new(timing: &Timing) -> Self {
        Self {
            most: MOST.min(timing.renew() / 2),
            slow: SLOW.saturating_add(timing.spread()),
            terms: BTreeMap::new(),
            planned: BTreeMap::new(),
        }
    }

    /// Another client has the lease, under this token if the store knows it.
    pub(super) fn refused(&mut self, now: Instant, name: &LeaseName, token: Option<FencingToken>) {
        let known = self.terms.entry(name.clone()).or_insert(Known { token, since: now, asked: None });
        let took: Duration = known.asked.take().map_or(Duration::ZERO, |asked| now.saturating_since(asked));
        let relief: Duration = took.saturating_sub(self.slow).saturating_mul(RELIEF);
        if known.token != token {
            *known = Known { token, since: now, asked: None };
        }
        let age = now.saturating_since(known.since);
        let others = u32::try_from(self.terms.len()).unwrap_or(u32::MAX);
        let wait = (age / 4).max(LEAST).max(relief).max(FOR_EACH.saturating_mul(others));
        if wait < self.most {
            self.planned.entry(now.saturating_add(wait)).or_default().push(name.clone());
        }
    }

    /// The election waits no longer.
    pub(super) fn ends(&mut self, name: &LeaseName) {
        self.terms.remove(name);
    }

    /// The leases that may be free now.
    pub(super) fn due(&mut self, now: Instant) -> Vec<LeaseName> {
        let mut due = Vec::new();
        while let Some(first) = self.planned.first_entry().filter(|first| *first.key() <= now) {
            due.extend(first.remove());
        }
        for name in &due {
            if let Some(known) = self.terms.get_mut(name) {
                known.asked.get_or_insert(now);
            }
        }
        due
    }

    pub(super) fn next_wakeup(&self) -> Option<Instant> {
        self.planned.first_key_value().map(|(at, _)| *at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often a candidate asks within a minute, if the owner changes after each of these times.
    fn attempts(term: Duration) -> usize {
        let mut guesses = Guesses::new(&Timing::default());
        let name = LeaseName::new("job").unwrap();
        let begun = Instant::from_nanos(1_000_000_000);
        let mut now = begun;
        let mut attempts = 0;
        while now.saturating_since(begun) < Duration::from_secs(60) {
            let number = now.saturating_since(begun).as_millis() / term.as_millis();
            let token = FencingToken::new(u64::try_from(number).unwrap() + 1);
            guesses.refused(now, &name, token);
            let Some(at) = guesses.next_wakeup() else { break };
            assert_eq!(guesses.due(at), std::slice::from_ref(&name));
            now = at;
            attempts += 1;
        }
        attempts
    }

    #[test]
    fn a_candidate_asks_often_while_terms_are_short_and_soon_stops_in_a_long_one() {
        let short = attempts(Duration::from_millis(20));
        assert!((2_000..=2_400).contains(&short), "{short}");
        let long = attempts(Duration::from_secs(3_600));
        assert!((15..=35).contains(&long), "{long}");
    }

    #[test]
    fn a_slow_store_is_asked_less_often_until_it_is_quick_again() {
        let mut guesses: Guesses = Guesses::new(&Timing::default());
        let name: LeaseName = LeaseName::new("job").unwrap();
        guesses.refused(Instant::from_nanos(1), &name, None);
        for (token, took, wait) in [(1, 40, Some(25)), (2, 154, Some(800)), (3, 1, Some(25)), (4, 900, None)]
        {
            let asked: Instant = guesses.next_wakeup().unwrap();
            guesses.due(asked);
            let now: Instant = asked.saturating_add(Duration::from_millis(took));
            guesses.refused(now, &name, FencingToken::new(token));
            assert_eq!(guesses.next_wakeup().map(|at| at.saturating_since(now).as_millis()), wait);
        }
    }

    #[test]
    fn whoever_wants_many_leases_asks_less_often() {
        let mut guesses = Guesses::new(&Timing::default());
        let now = Instant::from_nanos(1_000_000_000);
        for number in 0..20_000 {
            guesses.refused(now, &LeaseName::new(&format!("job-{number}")).unwrap(), None);
        }
        let after = |at: Option<Instant>| at.map(|at| at.saturating_since(now));
        assert_eq!(after(guesses.next_wakeup()), Some(LEAST));
        guesses.due(now.saturating_add(MOST));
        guesses.refused(now, &LeaseName::new("job-0").unwrap(), None);
        assert_eq!(after(guesses.next_wakeup()), None);
    }
}
