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

/// The latency of one kind of calls without load.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Baseline(Option<Duration>);

impl Baseline {
    pub(crate) fn doubled(self) -> Self {
        Self(self.0.map(|known| known * 2))
    }

    /// Only a call that had no other one `ahead` raises it, so that a queue does not look like distance.
    pub(crate) fn update(&mut self, ahead: usize, took: Duration) -> Duration {
        let known = self.0.filter(|_| ahead > 0).unwrap_or(took);
        *self.0.insert(known.min(took))
    }
}
