//! The depth of a pipeline: how many calls may be in flight.
//!
//! A distant store is mostly idle while calls travel, and takes dozens at once without delaying any. A store
//! that commits each call to a slow disk has the same latency, and more calls only queue up there. The
//! replies tell the two apart. A prompt one shows that the store has kept up, so twice as many calls may be
//! in flight. After a late one, only as many may be as the store serves in the target time.

use core::time::Duration;

/// The depth before the first reply.
const INITIAL: usize = 4;

/// Limits the calls that one broken connection fails, and that a keep-alive can find ahead of it.
const DEEPEST: usize = 64;

#[derive(Debug)]
pub(crate) struct Depth(usize);

impl Default for Depth {
    fn default() -> Self {
        Self(INITIAL)
    }
}

impl Depth {
    pub(crate) const fn get(&self) -> usize {
        self.0
    }

    /// Takes the latency of a call that was sent while `ahead` others were in flight.
    pub(crate) fn replied(&mut self, ahead: usize, took: Duration, target: Duration) {
        let calls = if took <= target {
            self.0.max(2 * (ahead + 1))
        } else {
            let served = (target.as_nanos() * (ahead as u128 + 1)).div_ceil(took.as_nanos());
            usize::try_from(served).unwrap_or(DEEPEST)
        };

        self.0 = calls.min(DEEPEST);
    }

    pub(crate) const fn failed(&mut self) {
        self.0 = 1;
    }
}
