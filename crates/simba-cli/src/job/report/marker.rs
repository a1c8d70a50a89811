//! A file that tells the next process of a service about an outage that this one has reported. The store
//! cannot do that.

use std::{fs, io, path::PathBuf, time::Duration};

use simba::{PlannedInstant, control::run_directory, group::key_hash};

use crate::{job::now, log, secret::hide_in_url, settings::Settings};

/// It holds when the outage began, and when the last alert about it was sent.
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

    fn read(&self) -> Option<(PlannedInstant, PlannedInstant)> {
        let text = fs::read_to_string(self.path().ok()?).ok()?;
        let parse = |millis: &str| PlannedInstant::from_millis(millis.parse().ok()?);

        let (began, alerted) = text.split_once(' ')?;
        parse(began).zip(parse(alerted))
    }

    /// How long the reported outage has lasted.
    pub(super) fn outage(&self) -> Option<Duration> {
        self.read().map(|(began, _)| now().saturating_since(began))
    }

    pub(super) fn has_alert_within(&self, time: Duration) -> bool {
        // The clock may have been set back.
        self.read().is_some_and(|(_, alerted)| alerted <= now() && now().saturating_since(alerted) < time)
    }

    /// Records an alert about an outage that `began` then, unless it is known to be older.
    pub(super) fn set(&self, began: PlannedInstant) {
        let began = self.read().map_or(began, |(known, _)| known.min(began));
        let text = format!("{} {}", began.as_millis(), now().as_millis());

        if let Err(error) = self.path().and_then(|path| fs::write(path, text)) {
            log::warn(format!(
                "cannot record the alert, so a restart may repeat it: {error}; set SIMBA_RUN_DIR to a writable directory"
            ));
        }
    }

    pub(super) fn clear(&self) {
        // A file that stays only repeats `store_up`.
        self.path().and_then(fs::remove_file).ok();
    }
}
