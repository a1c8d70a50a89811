//! The clocks and the random numbers of the host.

use std::{
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use simba_backend::Failure;
use tokio::time::Instant;

/// What the protocol needs from its host. Tests replace it to move time.
pub trait Host: fmt::Debug + Send + Sync + 'static {
    /// The time since a fixed instant. This clock decides on expiry: it must never jump ahead, but it may
    /// stop during a suspend.
    fn now(&self) -> Duration;

    /// The wall clock, in milliseconds since 1970. It only gives hints.
    fn unix_millis(&self) -> u64;

    /// A number that no host has used before.
    ///
    /// # Errors
    /// If the system has no random numbers.
    fn random(&self) -> Result<u128, Failure> {
        simba_connect::random().map(u128::from_le_bytes)
    }
}

/// The runtime's monotonic clock and the system's wall clock.
#[derive(Clone, Copy, Debug)]
pub struct SystemHost(Instant);

impl Default for SystemHost {
    fn default() -> Self {
        Self(Instant::now())
    }
}

impl Host for SystemHost {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    #[expect(clippy::disallowed_methods, reason = "exclusion does not depend on it")]
    fn unix_millis(&self) -> u64 {
        let since: Duration = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }
}

/// The runtime's clock, for the time limits of calls.
pub(crate) fn runtime_now() -> Instant {
    Instant::now()
}
