//! Tells the next process of a service about an outage, and what each route has heard of it. The store cannot
//! do that.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
    time::Duration,
};

use serde::{Deserialize, Serialize};
use simba::{
    PlannedInstant,
    control::run_directory,
    group::key_hash,
    schedule::alerts::{Route, resend_delay},
};

use crate::{
    job::now,
    output::{log, secret::hide_in_url},
    settings::Settings,
};

const HOUR: Duration = Duration::from_secs(3_600);

/// Its times are Unix times, and its routes are [IDs](Route::id).
#[derive(Default, Serialize, Deserialize)]
struct Outage {
    began_ms: u64,
    /// When the first route delivered `store_up`.
    ended_ms: Option<u64>,
    /// The last `store_down` on each route.
    attempts: BTreeMap<u64, Attempt>,
    lacks_end: BTreeSet<u64>,
}

#[derive(Default, Serialize, Deserialize)]
struct Attempt {
    at_ms: u64,
    /// In a row. Zero after a delivery.
    failures: u32,
}

impl Attempt {
    /// A service manager may restart the process every few seconds, and a hook that fails may still have
    /// paged somebody. So a failed route waits too.
    fn may_repeat(&self, now_ms: u64) -> bool {
        let delay = if self.failures == 0 { HOUR } else { resend_delay(self.failures) };

        // The clock may have been set back.
        now_ms < self.at_ms || Duration::from_millis(now_ms - self.at_ms) >= delay
    }
}

/// A JSON file in the run directory.
pub(super) struct Marker {
    name: String,
}

impl Marker {
    /// `service` tells the processes of one host apart. The name survives a new password.
    pub(super) fn new(settings: &Settings, service: &str) -> Self {
        let mut key = format!("{} {} {service}", hide_in_url(&settings.url), settings.node);
        if let Some(namespace) = &settings.client.namespace {
            key += &format!(" {namespace}");
        }

        Self { name: format!("outage-{:016x}", key_hash(key.as_bytes())) }
    }

    fn path(&self) -> io::Result<PathBuf> {
        Ok(run_directory()?.join(&self.name))
    }

    fn read(&self) -> Option<Outage> {
        serde_json::from_slice(&fs::read(self.path().ok()?.with_extension("json")).ok()?).ok()
    }

    fn write(&self, outage: &Outage) {
        let written = self.path().and_then(|path| {
            fs::write(path.with_extension("json"), serde_json::to_vec(outage)?)?;
            // Without this second file, 0.2.0 would not send `store_up` after a downgrade.
            fs::write(path, format!("{} 0", outage.began_ms))
        });

        if let Err(error) = written {
            log::warn(format!(
                "cannot record the alert, so a restart may repeat it: {error}; set SIMBA_RUN_DIR to a writable directory"
            ));
        }
    }

    fn ongoing(&self) -> Option<Outage> {
        self.read().filter(|outage| outage.ended_ms.is_none())
    }

    /// How long the outage has lasted, if a route lacks its end. A route is given up an hour after another
    /// one has delivered that.
    pub(super) fn outage(&self) -> Option<Duration> {
        let outage = self.read()?;
        let now_ms = now().as_millis();
        let ended_ms = outage.ended_ms.unwrap_or(now_ms);

        let lasted = Duration::from_millis(ended_ms.saturating_sub(outage.began_ms));
        (Duration::from_millis(now_ms.saturating_sub(ended_ms)) < HOUR).then_some(lasted)
    }

    /// Records an outage, unless it continues a known one.
    pub(super) fn begin(&self, began: PlannedInstant) {
        if self.ongoing().is_none() {
            self.write(&Outage { began_ms: began.as_millis(), ..Outage::default() });
        }
    }

    /// Whether the route gets `store_down` from a process that exits.
    pub(super) fn is_due(&self, route: Route) -> bool {
        let attempts = self.ongoing().unwrap_or_default().attempts;
        attempts.get(&route.id()).is_none_or(|attempt| attempt.may_repeat(now().as_millis()))
    }

    pub(super) fn sent_beginning(&self, route: Route, is_delivered: bool) {
        let Some(mut outage) = self.ongoing() else { return };

        let attempt = outage.attempts.entry(route.id()).or_default();
        attempt.at_ms = now().as_millis();
        attempt.failures = if is_delivered { 0 } else { attempt.failures.saturating_add(1) };
        self.write(&outage);
    }

    pub(super) fn sending_end(&self, route: Route) {
        let Some(mut outage) = self.read() else { return };

        // A refusal from now on is news.
        outage.attempts.clear();
        outage.lacks_end.insert(route.id());
        self.write(&outage);
    }

    pub(super) fn delivered_end(&self, route: Route) {
        let Some(mut outage) = self.read() else { return };
        outage.ended_ms.get_or_insert(now().as_millis());
        outage.lacks_end.remove(&route.id());

        if !outage.lacks_end.is_empty() {
            self.write(&outage);
        } else if let Ok(path) = self.path() {
            // A file that stays only repeats `store_up`.
            fs::remove_file(&path).ok();
            fs::remove_file(path.with_extension("json")).ok();
        }
    }
}
