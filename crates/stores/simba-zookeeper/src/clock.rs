//! The clocks of this host.

use std::time::Duration;

use tokio::time::Instant;
use zookeeper_client::Stat;

/// Time since the host was started, including suspension. It measures what a keep-alive promises: a clock
/// that stops while the host sleeps would promise too much.
pub(crate) fn since_boot() -> Duration {
    Duration::from_nanos(simba_connect::platform::boot_nanos())
}

/// The runtime's clock, for timers and limits.
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// The servers' wall clock at an instant of this host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerTime {
    millis: i64,
    at: Instant,
}

impl ServerTime {
    /// The time of a write whose answer has just come.
    pub(crate) fn of(stat: &Stat) -> Self {
        Self { millis: stat.mtime, at: now() }
    }

    /// The time since a write, by the servers' clock, rounded down.
    pub(crate) fn since(self, mtime: i64) -> Duration {
        let passed = now().saturating_duration_since(self.at);
        let between = Duration::from_millis(self.millis.abs_diff(mtime));
        // The write may be later than this time.
        if mtime > self.millis { passed.saturating_sub(between) } else { passed + between }
    }
}
