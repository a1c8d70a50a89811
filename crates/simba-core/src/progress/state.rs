//! When the engine next checks the [progress](crate::progress) of each term.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::{election::ElectionId, time::Instant};

/// The elections that have a progress timeout, ordered by their next check. An election that is over drops
/// out at its check.
#[derive(Debug, Default)]
pub(crate) struct ProgressChecks(pub(crate) BTreeMap<(Instant, ElectionId), Duration>);

impl ProgressChecks {
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.0.first_key_value().map(|((at, _), _)| *at)
    }
}
