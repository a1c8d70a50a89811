//! The jobs that a client has deliberately dropped. Their metrics vanish, as they do in a crash, so for a
//! while a gauge tells the two apart.

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use simba_backend::LeaseName;
use simba_core::Instant;

use super::shared::Shared;
use crate::wait::lock;

/// Long enough for a few scrapes.
const SHOWN_FOR: Duration = Duration::from_secs(600);

type Removals = Mutex<BTreeMap<LeaseName, Instant>>;

impl Shared {
    pub(crate) fn note_removal(&self, job: &LeaseName) {
        lock(&self.extension::<Removals>()).insert(job.clone(), self.clock.now());
    }

    pub(crate) fn recent_removals(&self) -> Vec<LeaseName> {
        let now = self.clock.now();
        let removals = self.extension::<Removals>();
        let mut removals = lock(&removals);

        removals.retain(|_, at| now.saturating_since(*at) < SHOWN_FOR);
        removals.keys().cloned().collect()
    }
}
