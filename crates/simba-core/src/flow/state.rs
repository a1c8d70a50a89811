//! The engine's measurements for [flow control](crate::flow).

use core::time::Duration;
use simba_backend::Latency;

/// The window before the first reply.
const INITIAL_WINDOW: usize = 256;

#[derive(Debug)]
pub(crate) struct Flow {
    pub(crate) window: usize,
    /// Of all calls of the engine.
    pub(crate) latency: Latency,
}

impl Flow {
    pub(crate) fn new() -> Self {
        Self { window: INITIAL_WINDOW, latency: Latency::default() }
    }

    /// Takes the latency of a successful call.
    pub(crate) fn replied(&mut self, took: Duration, is_keep_alive: bool) {
        if is_keep_alive {
            self.latency.record_periodic(took);
        } else {
            self.latency.record(took);
        }
    }

    /// A batch may wait for two other calls before its own round trip.
    pub(crate) fn target(&self, limit: Duration) -> Duration {
        (limit / 4).saturating_add(self.latency.baseline().saturating_mul(3)).min(limit / 2)
    }
}
