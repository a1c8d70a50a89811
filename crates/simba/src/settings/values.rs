//! What each setting of a client means.

use std::{fmt, time::Duration};

use simba_backend::{Namespace, NodeLabel, StoreId};
use simba_core::TimingBuilder;
use simba_parse::text::duration;

use crate::{client::Builder, operations::metrics::MetricSet, store::StoreOptions};

/// The keys of the table `[session]`.
pub(super) const SESSION_KEYS: [&str; 6] =
    ["lease_duration", "renew_interval", "margin", "retry_jitter", "min_backoff", "drift"];

/// The settings of a client apart from the store's URL, as a [`SettingsReader`](crate::SettingsReader)
/// returns them.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ClientSettings {
    /// See [`Builder::store_id`].
    pub store_id: Option<StoreId>,
    /// See [`Builder::node`].
    pub node: Option<NodeLabel>,
    /// See [`StoreOptions::namespace`].
    pub namespace: Option<Namespace>,
    /// See [`StoreOptions::password_command`].
    pub password_command: Option<String>,
    /// How long to wait for the first session, with [`Simba::ready`](crate::Simba::ready).
    pub connect_timeout: Option<Duration>,
    /// See [`Builder::metric_set`].
    pub metric_set: Option<MetricSet>,
    /// The table `[session]`. Building it finds the values that conflict.
    pub timing: TimingBuilder,
}

impl ClientSettings {
    /// Returns the keys as a file has them, such as `node` and `session.margin`.
    pub fn keys() -> impl Iterator<Item = String> {
        let plain = ["store_id", "node", "namespace", "password_command", "connect_timeout", "metric_set"];
        let session = SESSION_KEYS.map(|key| format!("session.{key}"));
        plain.into_iter().map(str::to_owned).chain(session)
    }

    /// Returns the environment variable of a key: `SIMBA_SESSION__MARGIN` for `session.margin`.
    #[must_use]
    pub fn variable(key: &str) -> String {
        format!("SIMBA_{}", key.replace('.', "__").to_ascii_uppercase())
    }

    /// Sets one of the [keys](Self::keys) from its value as text.
    ///
    /// # Errors
    /// What is wrong with the key or the value, and what to write.
    pub fn set(&mut self, key: &str, text: &str) -> Result<(), String> {
        match key {
            "store_id" => self.store_id = Some(text.parse().map_err(message)?),
            "node" => self.node = Some(NodeLabel::new(text).map_err(message)?),
            "namespace" => self.namespace = Some(Namespace::new(text).map_err(message)?),
            "password_command" => self.password_command = (!text.is_empty()).then(|| text.to_owned()),
            "connect_timeout" => self.connect_timeout = Some(duration(text)?),
            "metric_set" => self.metric_set = Some(text.parse()?),
            _ => {
                let key = key.strip_prefix("session.").ok_or_else(|| format!("{key:?} is not a setting"))?;
                self.timing = set_timing(self.timing, key, text)?;
            }
        }
        Ok(())
    }

    /// Returns the options with which to open the store: the namespace and the password command.
    pub fn store_options(&self) -> StoreOptions {
        let mut options = StoreOptions::default();
        if let Some(namespace) = &self.namespace {
            options = options.namespace(namespace.clone());
        }
        if let Some(command) = &self.password_command {
            options = options.password_command(command);
        }
        options
    }

    /// Gives a builder the node's label, the store's ID and the set of metrics.
    pub fn identify(&self, mut builder: Builder) -> Builder {
        if let Some(node) = &self.node {
            builder = builder.node(node.as_str());
        }
        if let Some(id) = self.store_id {
            builder = builder.store_id(id);
        }
        if let Some(set) = self.metric_set {
            builder = builder.metric_set(set);
        }
        builder
    }
}

/// Leaves out the password command, which may contain a secret.
impl fmt::Debug for ClientSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientSettings")
            .field("node", &self.node)
            .field("namespace", &self.namespace)
            .field("timing", &self.timing)
            .finish_non_exhaustive()
    }
}

pub(super) fn set_timing(timing: TimingBuilder, key: &str, text: &str) -> Result<TimingBuilder, String> {
    match key {
        "lease_duration" => Ok(timing.lease(duration(text)?)),
        "renew_interval" => Ok(timing.renew(duration(text)?)),
        "margin" => Ok(timing.margin(duration(text)?)),
        "retry_jitter" => Ok(timing.retry_jitter(duration(text)?)),
        "min_backoff" => Ok(timing.min_backoff(duration(text)?)),
        "drift" => Ok(timing.drift(text.parse().map_err(message)?)),
        _ => Err(format!("{key:?} is not a session setting; use one of {}", SESSION_KEYS.join(", "))),
    }
}

fn message(error: impl fmt::Display) -> String {
    error.to_string()
}
