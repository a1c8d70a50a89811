//! What the engine has measured for [flow control](crate::flow).

use core::time::Duration;

/// The window before the first reply.
const INITIAL_WINDOW: usize = 256;

#[derive(Debug)]
pub(crate) struct Flow {
    pub(crate) window: usize,
    round_trip: Option<Duration>,
}

impl Flow {
    pub(crate) const fn new() -> Self {
        Self { window: INITIAL_WINDOW, round_trip: None }
    }

    /// The latency of the store without load: that of the quickest recent call.
    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip.unwrap_or_default()
    }

    /// Takes the latency of a successful call. Only keep-alives raise the estimate, and slowly, so that load
    /// does not look like distance.
    pub(crate) fn replied(&mut self, took: Duration, is_keep_alive: bool) {
        let known = self.round_trip.map_or(took, |known| known.min(took));
        self.round_trip = Some(if is_keep_alive { known + (took - known) / 16 } else { known });
    }

    /// A batch may wait for two other calls before its own round trip.
    pub(crate) fn target(&self, limit: Duration) -> Duration {
        (limit / 4).saturating_add(self.round_trip().saturating_mul(3)).min(limit / 2)
    }
}
