//! The rate limit for wrong passwords.
//!
//! A delayed answer limits nothing: a client sends its guesses in parallel, and takes the one that is
//! answered at once. So a guess over the limit is refused without a comparison, even if it is right. That
//! must not lock out Prometheus, so an address from which the right password has come has a limit of its own.
//! All other addresses share one.

use std::{collections::HashMap, net::IpAddr};

/// The time that one wrong password costs, in nanoseconds.
const COST: u64 = 1_000_000_000;

/// How many wrong passwords are compared in a row.
const BURST: u64 = 5;

/// The most addresses with a limit of their own.
const KNOWN: usize = 1_024;

/// Each limit is the instant at which its wrong passwords are paid for.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    known: HashMap<IpAddr, u64>,
    others: u64,
}

impl Throttle {
    /// Returns whether a password is right, or `None` if its sender must wait.
    pub(crate) fn attempt(
        &mut self,
        from: IpAddr,
        now: u64,
        is_right: impl FnOnce() -> bool,
    ) -> Option<bool> {
        let paid_at = self.known.get_mut(&from).unwrap_or(&mut self.others);
        if paid_at.saturating_sub(now) > (BURST - 1) * COST {
            return None;
        }

        if !is_right() {
            *paid_at = now.max(*paid_at) + COST;
            return Some(false);
        }

        if !self.known.contains_key(&from) {
            if self.known.len() >= KNOWN {
                self.known.clear();
            }
            self.known.insert(from, 0);
        }
        Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_from_many_addresses_share_one_limit_and_lock_out_no_known_client() {
        let mut throttle = Throttle::default();
        let address = |last: u8| IpAddr::from([192, 0, 2, last]);
        assert_eq!(throttle.attempt(address(0), COST, || true), Some(true));
        for (second, compared) in [(1, 5), (1, 0), (2, 1), (4, 2), (3_600, 5)] {
            let guesses =
                (1..=255).filter_map(|last| throttle.attempt(address(last), second * COST, || false));
            assert_eq!(guesses.count(), compared, "at second {second}");
            assert_eq!(throttle.attempt(address(1), second * COST, || true), None, "a hit must not show");
            assert_eq!(throttle.attempt(address(0), second * COST, || true), Some(true));
        }
        let known = (0..100).filter_map(|_| throttle.attempt(address(0), 3_600 * COST, || false));
        assert_eq!(known.count(), 5, "a known address is limited too");
    }
}
