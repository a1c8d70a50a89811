//! Collects settings as text, and remembers the source of each for its error message.

use std::{collections::BTreeMap, fmt};

use simba_parse::text::nearest;

use super::values::{ClientSettings, SESSION_KEYS};

/// The start of the environment variables of the table `[session]`.
pub(super) const SESSION_PREFIX: &str = "SIMBA_SESSION__";

/// Reads [`ClientSettings`] from pairs of strings and from the environment variables of the `simba` command.
/// If a key is set twice, the last value wins, and the earlier one is not checked.
///
/// ```
/// use simba::{SettingsReader, Simba};
///
/// // SIMBA_NODE overrides the label.
/// let settings = SettingsReader::default().value("node", "web-1", "app.ini").env().read()?;
///
/// let builder = Simba::builder_with("memory:", &settings.store_options())?;
/// let simba = settings.identify(builder).timing(settings.timing.build()?).build()?;
///
/// let error = SettingsReader::default().value("session.margin", "5", "app.ini").read().unwrap_err();
/// assert!(error.to_string().starts_with("app.ini: \"5\" is not a duration"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Default)]
#[must_use = "call `read` to get the settings"]
pub struct SettingsReader {
    found: BTreeMap<String, Found>,
    /// The errors of sources and keys. Those of values are found by `read`.
    pub(super) faults: Vec<String>,
}

/// A value as it was written, and where.
#[derive(Clone)]
struct Found {
    text: String,
    origin: String,
}

impl SettingsReader {
    /// Adds the value of one of the [keys](ClientSettings::keys). `origin` names its source in errors.
    pub fn value(mut self, key: &str, text: &str, origin: &str) -> Self {
        self.add(key.to_owned(), text, origin);
        self
    }

    /// Forgets the value of a key, for a program that sets it in another way.
    #[doc(hidden)]
    pub fn without(mut self, key: &str) -> Self {
        self.found.remove(key);
        self
    }

    /// Adds the [environment variables](ClientSettings::variable) of this process. Empty ones have no effect.
    pub fn env(self) -> Self {
        self.variables(environment())
    }

    /// Like [`env`](Self::env), for the given environment variables.
    pub fn variables(mut self, all: impl IntoIterator<Item = (String, String)>) -> Self {
        let ours = all.into_iter().filter(|(name, text)| name.starts_with("SIMBA_") && !text.is_empty());
        for (name, text) in ours {
            if let Some(key) = name.strip_prefix(SESSION_PREFIX) {
                self.add_session(&key.to_ascii_lowercase(), &text, &name);
            } else if let Some(key) = ClientSettings::keys().find(|key| ClientSettings::variable(key) == name)
            {
                self.add(key, &text, &name);
            }
        }
        self
    }

    /// Parses the values. Unset keys have their defaults.
    ///
    /// # Errors
    /// All wrong keys and values.
    pub fn read(&self) -> Result<ClientSettings, SettingsError> {
        let mut settings = ClientSettings::default();
        let mut faults = self.faults.clone();

        for (key, Found { text, origin }) in &self.found {
            let result = settings.set(key, text);
            faults.extend(result.err().map(|why| format!("{origin}: {why}")));
        }

        if faults.is_empty() { Ok(settings) } else { Err(SettingsError { faults }) }
    }

    fn add(&mut self, key: String, text: &str, origin: &str) {
        self.found.insert(key, Found { text: text.to_owned(), origin: origin.to_owned() });
    }

    /// Adds a key of the table `[session]`.
    pub(super) fn add_session(&mut self, key: &str, text: &str, origin: &str) {
        if SESSION_KEYS.contains(&key) {
            return self.add(format!("session.{key}"), text, origin);
        }

        // `lease` is the name of the flag.
        let completed = SESSION_KEYS.into_iter().find(|known| !key.is_empty() && known.starts_with(key));
        let advice = match completed.or_else(|| nearest(key, 3, SESSION_KEYS)) {
            Some(near) => format!("did you mean {near:?}?"),
            None => format!("use one of {}", SESSION_KEYS.join(", ")),
        };
        self.faults.push(format!("{origin}: {key:?} is not a session setting; {advice}"));
    }
}

/// Leaves out the values, because a password command may contain a secret.
impl fmt::Debug for SettingsReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.found.iter().map(|(key, found)| (key, &found.origin))).finish()
    }
}

/// All errors in the settings, one per line, each with its source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .faults.join("\n"))]
pub struct SettingsError {
    pub(super) faults: Vec<String>,
}

impl SettingsError {
    /// Returns each error with its source.
    #[must_use]
    pub fn faults(&self) -> &[String] {
        &self.faults
    }
}

/// The variables of this process. A name that is no text is no setting. A value that is none is a fault of
/// its setting.
pub(crate) fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into_owned())))
}
