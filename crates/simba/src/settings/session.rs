//! The timing of a client from the settings of the command: the table `[session]` of a file, and variables.

use simba_core::{Timing, TimingBuilder};

use super::{
    reader::{SESSION_PREFIX, SettingsError, SettingsReader, environment},
    values::{SESSION_KEYS, set_timing},
};
use crate::settings::toml_entry::TomlEntry;

/// Reads a [`Timing`] from the same settings that the `simba` command uses, so that services and commands can
/// share a file. If a key is set twice, the last setting wins.
///
/// ```
/// use simba::{Simba, connecting::SessionSettings};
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
pub struct SessionSettings(SettingsReader);

impl SessionSettings {
    /// The keys of the table `[session]`. `docs/reference/configuration.md` explains them.
    pub const KEYS: [&'static str; 6] = SESSION_KEYS;

    /// Returns empty settings, which stand for the default timing.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the table `[session]` of a TOML document, and ignores the rest of it. `source` is its name in
    /// error messages.
    #[must_use]
    pub fn toml(mut self, text: &str, source: &str) -> Self {
        let all =
            TomlEntry::parse(text, source).map_err(|fault| self.0.faults.push(fault)).unwrap_or_default();
        let Some(session) = all.iter().find(|entry| entry.key == "session") else { return self };
        let Some(settings) = session.table() else {
            self.0.faults.push(format!("{}: \"session\" must be a table: [session]", session.origin));
            return self;
        };
        for entry @ TomlEntry { key, origin, .. } in settings {
            match entry.text() {
                Some(text) => self.0.add_session(key, text, origin),
                None => {
                    self.0.faults.push(format!("{origin}: {key:?} must be a quoted string, like \"15s\""))
                }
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
    pub fn variables(self, all: impl IntoIterator<Item = (String, String)>) -> Self {
        Self(self.0.variables(all.into_iter().filter(|(name, _)| name.starts_with(SESSION_PREFIX))))
    }

    /// Returns the timing. Unset keys have their defaults.
    ///
    /// # Errors
    /// All errors in the settings, or else why the values conflict.
    pub fn timing(&self) -> Result<Timing, SettingsError> {
        self.0.read()?.timing.build().map_err(|error| SettingsError { faults: vec![error.to_string()] })
    }

    /// Sets one of the [`KEYS`](Self::KEYS) in a builder, from its value as text. For programs that load
    /// their own configuration.
    ///
    /// # Errors
    /// What is wrong with the key or the value, and what to write.
    pub fn set(timing: TimingBuilder, key: &str, text: &str) -> Result<TimingBuilder, String> {
        set_timing(timing, key, text)
    }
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
