//! The timing of a client from the settings of the command: the table `[session]` of a file, and variables.

use simba_core::{Drift, Timing, TimingBuilder};
use simba_schedule::text::{duration, nearest};
use std::collections::BTreeMap;

use crate::toml_entry::TomlEntry;

/// The start of a variable's name.
const PREFIX: &str = "SIMBA_SESSION__";

/// Reads a [`Timing`] from the same settings that the `simba` command uses, so that services and commands can
/// share a file. If a key is set twice, the last setting wins.
///
/// ```
/// use simba::{SessionSettings, Simba};
/// use std::time::Duration;
///
/// let file = "url = \"memory:\"\n\n[session]\nlease_duration = \"30s\"\n";
/// // SIMBA_SESSION__LEASE_DURATION=20s overrides the file.
/// let timing = SessionSettings::new().toml(file, "simba.toml").env().timing()?;
/// assert_eq!(timing.lease(), Duration::from_secs(30));
/// let simba = Simba::builder_from_url("memory:")?.timing(timing).build()?;
///
/// let error =
///     SessionSettings::new().toml("[session]\nlease = \"30s\"\n", "simba.toml").timing().unwrap_err();
/// assert_eq!(
///     error.to_string(),
///     "simba.toml:2: \"lease\" is not a session setting; did you mean \"lease_duration\"?"
/// );
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct SessionSettings {
    found: BTreeMap<&'static str, Found>,
    /// Faults of texts and variables that could not be read.
    unread: Vec<String>,
}

/// A value as it was written, and where.
#[derive(Clone, Debug)]
struct Found {
    text: String,
    origin: String,
}

/// All errors in the settings, one per line, each with its source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .faults.join("\n"))]
pub struct SettingsError {
    faults: Vec<String>,
}

impl SettingsError {
    /// Returns each error with its source.
    #[must_use]
    pub fn faults(&self) -> &[String] {
        &self.faults
    }
}

impl SessionSettings {
    /// The keys of the table `[session]`. `docs/reference/configuration.md` explains them.
    pub const KEYS: [&'static str; 6] =
        ["lease_duration", "renew_interval", "margin", "retry_jitter", "min_backoff", "drift"];

    /// Returns empty settings, which stand for the default timing.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the table `[session]` of a TOML document, and ignores the rest of it. `source` is its name in
    /// error messages.
    #[must_use]
    pub fn toml(mut self, text: &str, source: &str) -> Self {
        let all = TomlEntry::parse(text, source).map_err(|fault| self.unread.push(fault)).unwrap_or_default();
        let Some(session) = all.iter().find(|entry| entry.key == "session") else { return self };
        let Some(settings) = session.table() else {
            self.unread.push(format!("{}: \"session\" must be a table: [session]", session.origin));
            return self;
        };
        for entry @ TomlEntry { key, origin, .. } in settings {
            match entry.text() {
                Some(text) => self.add(key, text.to_owned(), origin.clone()),
                None => self.unread.push(format!("{origin}: {key:?} must be a quoted string, like \"15s\"")),
            }
        }
        self
    }

    /// Adds the environment variables `SIMBA_SESSION__KEY` of this process, such as
    /// `SIMBA_SESSION__LEASE_DURATION`. Empty variables have no effect.
    #[must_use]
    pub fn env(self) -> Self {
        self.variables(environment())
    }

    /// Like [`env`](Self::env), for the given environment variables.
    #[must_use]
    pub fn variables(mut self, all: impl IntoIterator<Item = (String, String)>) -> Self {
        for (name, value) in all {
            if let Some(key) = name.strip_prefix(PREFIX)
                && !value.is_empty()
            {
                self.add(&key.to_ascii_lowercase(), value, name.clone());
            }
        }
        self
    }

    fn add(&mut self, key: &str, text: String, origin: String) {
        if let Some(known) = Self::KEYS.into_iter().find(|known| *known == key) {
            self.found.insert(known, Found { text, origin });
            return;
        }
        // `lease` is the name of the flag.
        let begins = Self::KEYS.into_iter().find(|known| !key.is_empty() && known.starts_with(key));
        let advice = match begins.or_else(|| nearest(key, 3, Self::KEYS)) {
            Some(near) => format!("did you mean {near:?}?"),
            None => format!("use one of {}", Self::KEYS.join(", ")),
        };
        self.unread.push(format!("{origin}: {key:?} is not a session setting; {advice}"));
    }

    /// Returns the timing. Unset keys have their defaults.
    ///
    /// # Errors
    /// All errors in the settings, or else why the values conflict.
    pub fn timing(&self) -> Result<Timing, SettingsError> {
        let mut faults = self.unread.clone();
        let mut timing = Timing::builder();
        for (key, Found { text, origin }) in &self.found {
            match Self::set(timing, key, text) {
                Ok(set) => timing = set,
                Err(why) => faults.push(format!("{origin}: {why}")),
            }
        }
        if !faults.is_empty() {
            return Err(SettingsError { faults });
        }
        timing.build().map_err(|error| SettingsError { faults: vec![error.to_string()] })
    }

    /// Sets one of the [`KEYS`](Self::KEYS) in a builder, from its value as text. For programs that load
    /// their own configuration.
    ///
    /// # Errors
    /// What is wrong with the key or the value, and what to write.
    pub fn set(timing: TimingBuilder, key: &str, text: &str) -> Result<TimingBuilder, String> {
        match key {
            "lease_duration" => Ok(timing.lease(duration(text)?)),
            "renew_interval" => Ok(timing.renew(duration(text)?)),
            "margin" => Ok(timing.margin(duration(text)?)),
            "retry_jitter" => Ok(timing.retry_jitter(duration(text)?)),
            "min_backoff" => Ok(timing.min_backoff(duration(text)?)),
            "drift" => Ok(timing.drift(text.parse::<Drift>().map_err(|error| error.to_string())?)),
            _ => Err(format!("{key:?} is not a session setting; use one of {}", Self::KEYS.join(", "))),
        }
    }
}

/// The variables of this process. A name that is no text is no setting. A value that is none is a fault of
/// its setting.
pub(crate) fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn variable(name: &str, value: &str) -> [(String, String); 1] {
        [(name.to_owned(), value.to_owned())]
    }

    #[test]
    fn a_variable_overrides_the_file_and_the_rest_is_ignored() {
        let file = "node = 7\n[session]\nlease_duration = \"30s\"\ndrift = 0.02\n[jobs.a]\nevery = \"5m\"\n";
        let settings = SessionSettings::new().toml(file, "simba.toml");
        let timing = settings.timing().unwrap();
        assert_eq!((timing.lease(), timing.drift()), (Duration::from_secs(30), "0.02".parse().unwrap()));
        let settings = settings.variables(variable("SIMBA_SESSION__LEASE_DURATION", "20s"));
        let settings = settings.variables(variable("SIMBA_SESSION__LEASE_DURATION", ""));
        let settings = settings.variables(variable("SIMBA_URL", "x"));
        assert_eq!(settings.timing().unwrap().lease(), Duration::from_secs(20));
        assert_eq!(SessionSettings::new().timing(), Ok(Timing::default()));
    }

    #[test]
    fn all_faults_come_together_each_with_its_source() {
        let file = "[session]\nlease_duration = 5\nmargn = \"1s\"\nmargin = [1]\n";
        let settings =
            SessionSettings::new().toml(file, "a.toml").toml("session = 1", "b.toml").toml("=", "c.toml");
        let error = settings.variables(variable("SIMBA_SESSION__DRIFT", "1")).timing().unwrap_err();
        let expected = [
            "a.toml:2: \"5\" is not a duration",
            "a.toml:3: \"margn\" is not a session setting; did you mean \"margin\"?",
            "a.toml:4: \"margin\" must be a quoted string",
            "b.toml:1: \"session\" must be a table",
            "c.toml:1 is not valid TOML",
            "SIMBA_SESSION__DRIFT: \"1\" cannot be a drift",
        ];
        assert_eq!(error.faults().len(), expected.len(), "{error}");
        for part in expected {
            assert!(error.to_string().contains(part), "{part} in {error}");
        }
        let file = "[session]\nlease_duration = \"5s\"\nrenew_interval = \"4s\"\n";
        let error = SessionSettings::new().toml(file, "a.toml").timing().unwrap_err();
        assert!(error.to_string().contains("2 x 4s > 5s"), "{error}");
    }

    #[test]
    fn each_key_can_be_set() {
        for key in SessionSettings::KEYS {
            let text = if key == "drift" { "0.1" } else { "1s" };
            assert!(SessionSettings::set(Timing::builder(), key, text).is_ok(), "{key}");
        }
    }
}
