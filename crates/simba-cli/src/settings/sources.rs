//! Where settings come from: flags, environment variables and files.

use std::{
    env,
    fmt::Display,
    path::{Path, PathBuf},
};

use simba::jobs::{
    JobSettings,
    text::{distance, line_numbers},
};

use super::{
    environment::{foreign_value, misspelled, unless_foreign},
    keys::{KEYS, Key},
    paths::{SettingsFile, read_text},
};
use crate::{
    args::Global,
    duration,
    exit::{Exit, USAGE},
};

/// A value as it was written, and where.
#[derive(Clone, Debug)]
pub(super) struct SourcedText {
    pub(super) text: String,
    /// The flag, the variable, or the file and its line.
    pub(super) origin: String,
    pub(super) file: Option<SettingsFile>,
}

/// The most faults to print.
const MOST_FAULTS: usize = 100;

/// The faults of all settings.
#[derive(Default)]
pub(super) struct Faults(Vec<(u8, String)>);

impl Faults {
    pub(super) fn add(&mut self, code: u8, text: impl Into<String>) {
        self.0.push((code, text.into()));
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// All of them, with the code of the first one. Of a file that is none of settings, only the first ones.
    pub(super) fn into_exit(self) -> Option<Exit> {
        let code = self.0.first()?.0;
        let more = self.0.len().saturating_sub(MOST_FAULTS);
        let texts = self.0.into_iter().map(|(_, text)| text).take(MOST_FAULTS);
        let more = (more > 0).then(|| format!("and {more} more errors"));
        let texts: Vec<String> = texts.chain(more).collect();
        Some(Exit::new(code, texts.join("\n")))
    }
}

/// The most bytes of one value. The URL of a cluster names each of its servers.
const LONGEST_VALUE: usize = 16 * 1_024;

/// The settings of one source.
#[derive(Default)]
struct Source(Vec<(&'static str, SourcedText)>);

impl Source {
    fn get(&self, name: &str) -> Option<&SourcedText> {
        self.0.iter().find(|(key, _)| *key == name).map(|(_, found)| found)
    }
}

/// All sources, the strongest first.
pub(super) struct Sources(Vec<Source>);

impl Sources {
    pub(super) fn get(&self, name: &str) -> Option<&SourcedText> {
        self.0.iter().find_map(|source| source.get(name))
    }

    /// Parses a setting, or takes the default if no source has it. Returns `None` for a fault.
    pub(super) fn parse<T, E: Display>(
        &self,
        name: &str,
        faults: &mut Faults,
        parse: impl FnOnce(&str) -> Result<T, E>,
        default: impl FnOnce() -> T,
    ) -> Option<T> {
        let Some(found) = self.get(name) else { return Some(default()) };
        let parsed = match found.text.len() {
            0..=LONGEST_VALUE => parse(&found.text).map_err(|why| why.to_string()),
            length => Err(format!("the value has {length} bytes, and at most {LONGEST_VALUE} are allowed")),
        };
        let advice = foreign_value(&found.origin);
        parsed.map_err(|why| faults.add(USAGE, format!("{}: {why}{advice}", found.origin))).ok()
    }
}

/// Reads all sources. One that names the store hides whatever weaker sources say about the store.
pub(super) fn read(global: &Global, faults: &mut Faults) -> Sources {
    let mut sources = vec![flags(global), environment(global, faults)];
    let (paths, must_exist) = files(global);
    let faults_before = faults.count();
    for path in paths {
        match read_text(&path) {
            Ok(text) => {
                let is_shared = must_exist || path == Path::new(FOR_ALL_USERS);
                sources.push(file(&path, &text, is_shared, faults));
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound && !must_exist => {}
            // The home directory is hidden from this process, as by ProtectHome=yes of systemd.
            Err(_) if !must_exist && Some(&path) == of_this_user().as_ref() && is_hidden(&path) => {}
            Err(error) => {
                let advice = if must_exist {
                    ""
                } else {
                    "; to read a different file instead, use --config or SIMBA_CONFIG"
                };
                faults.add(USAGE, format!("cannot read {}: {error}{advice}", path.display()));
            }
        }
    }
    if must_exist && global.config.is_none() && faults.count() > faults_before {
        faults.add(USAGE, format!("SIMBA_CONFIG points to this file. {}", unless_foreign("SIMBA_CONFIG")));
    }
    let names_store = |source: &Source| source.get("url").is_some() || source.get("url_file").is_some();
    if let Some(first) = sources.iter().position(names_store) {
        for source in &mut sources[first + 1..] {
            source.0.retain(|(key, _)| *key != "url" && *key != "url_file");
        }
    }
    Sources(sources)
}

fn flags(global: &Global) -> Source {
    let given = |key: &Key| {
        let text = (key.given)(global)?.clone();
        Some((key.name, SourcedText { text, origin: key.flag.to_owned(), file: None }))
    };
    Source(KEYS.iter().filter_map(given).collect())
}

fn environment(global: &Global, faults: &mut Faults) -> Source {
    let has_flag = global.url.is_some() || global.url_file.is_some();
    let mut source = Source::default();
    for key in KEYS {
        match env::var(key.env) {
            // A missing secret must not give every host its own store.
            Ok(text) if text.is_empty() && key.env.starts_with("SIMBA_URL") && !has_flag => {
                let advice = if env::var_os("SIMBA_LEASE").is_some() {
                    "simba passes the store URL to its command only with --keep-url"
                } else {
                    "set it to the store's URL, or unset it"
                };
                faults.add(USAGE, format!("{} is empty; {advice}", key.env));
            }
            Ok(text) if text.is_empty() => {}
            Ok(text) => {
                source.0.push((key.name, SourcedText { text, origin: key.env.to_owned(), file: None }));
            }
            Err(env::VarError::NotPresent) => {}
            Err(env::VarError::NotUnicode(_)) => faults.add(USAGE, format!("{} is not valid UTF-8", key.env)),
        }
    }
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for stray in names.filter_map(|name| misspelled(&name)) {
        faults.add(USAGE, stray);
    }
    // A user who wants another lease time sets it. Simba sets it for a command too, and SIMBA_TOKEN with it.
    if let Ok(text) = env::var("SIMBA_LEASE")
        && duration::parse(&text).is_ok()
        && env::var_os("SIMBA_TOKEN").is_none()
    {
        let text = format!(
            "SIMBA_LEASE={text} does not set the lease duration: simba uses it to pass the lease name to a command; use SIMBA_SESSION__LEASE_DURATION"
        );
        faults.add(USAGE, text);
    }
    for fault in JobSettings::new().env().faults() {
        faults.add(USAGE, fault);
    }
    source
}

/// The file of the host.
const FOR_ALL_USERS: &str = "/etc/simba.toml";

/// The configuration files, and whether they must exist because the user named them.
fn files(global: &Global) -> (Vec<PathBuf>, bool) {
    let by_variable = || env::var_os("SIMBA_CONFIG").filter(|path| !path.is_empty()).map(PathBuf::from);
    if let Some(path) = global.config.clone().or_else(by_variable) {
        return (vec![path], true);
    }
    let mut files = vec![PathBuf::from("simba.toml")];
    files.extend(of_this_user());
    files.push(PathBuf::from(FOR_ALL_USERS));
    (files, false)
}

fn of_this_user() -> Option<PathBuf> {
    let home = || env::var_os("HOME").map(|home| Path::new(&home).join(".config"));
    Some(env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home)?.join("simba/config.toml"))
}

/// Whether this process may not enter the home directory that holds this file. A file that only has the wrong owner is an error.
fn is_hidden(path: &Path) -> bool {
    let home = env::var_os("HOME").map(PathBuf::from).filter(|home| path.starts_with(home));
    let entered = home.map(|home| home.join(".").metadata());
    entered.is_some_and(|entered| {
        entered.is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
    })
}

fn file(path: &Path, text: &str, is_shared: bool, faults: &mut Faults) -> Source {
    let mut source = Source::default();
    let shown = path.display();
    let within = SettingsFile::new(path, is_shared);
    let line = line_numbers(text);
    let table = match toml::de::DeTable::parse(text) {
        Ok(table) => table,
        Err(error) => {
            // The line itself may hold a password, so it is not shown.
            let at = error.span().map_or_else(String::new, |span| format!(":{}", line(span.start)));
            faults.add(USAGE, format!("{shown}{at} is not valid TOML: {}", error.message()));
            return source;
        }
    };
    // Services may keep the settings of their jobs in this file. Only a service knows its jobs, and checks their values.
    for fault in JobSettings::new().toml(text, &shown.to_string()).faults() {
        faults.add(USAGE, fault);
    }
    let mut entries = Vec::new();
    for (key, value) in table.get_ref() {
        match value.get_ref() {
            _ if key.get_ref() == "jobs" => {}
            toml::de::DeValue::Table(inner) => {
                for (name, value) in inner {
                    let full = format!("{}.{}", key.get_ref(), name.get_ref());
                    entries.push((full, value, line(name.span().start)));
                }
            }
            _ => entries.push((key.get_ref().to_string(), value, line(key.span().start))),
        }
    }
    for (name, value, line) in entries {
        let origin = format!("{shown}:{line}");
        let Some(key) = KEYS.iter().find(|key| key.name == name) else {
            let near = nearest(&name).map_or_else(String::new, |near| format!("; did you mean {near:?}?"));
            faults.add(USAGE, format!("{origin}: {name:?} is not a setting{near}"));
            continue;
        };
        let text = match value.get_ref() {
            toml::de::DeValue::String(text) => text.to_string(),
            toml::de::DeValue::Integer(number) => number.to_string(),
            toml::de::DeValue::Float(number) => number.to_string(),
            _ => {
                faults.add(USAGE, format!("{origin}: {name:?} must be a quoted string, like \"15s\""));
                continue;
            }
        };
        source.0.push((key.name, SourcedText { text, origin, file: Some(within.clone()) }));
    }
    source
}

/// The setting that has this name as a flag, or else the setting with the nearest name.
fn nearest(name: &str) -> Option<&'static str> {
    let flag = format!("--{}", name.to_ascii_lowercase().replace('_', "-"));
    if let Some(key) = KEYS.iter().find(|key| key.flag == flag) {
        return Some(key.name);
    }
    let last = |text: &str| text.rsplit('.').next().unwrap_or_default().to_owned();
    KEYS.iter()
        .map(|key| (distance(name, key.name).min(distance(&last(name), &last(key.name))), key.name))
        .min()
        .filter(|(distance, _)| *distance <= 3 && *distance < last(name).len())
        .map(|(_, name)| name)
}

#[cfg(test)]
impl Sources {
    /// A single file.
    pub(super) fn of_file(text: &str, faults: &mut Faults) -> Self {
        Self(vec![file(Path::new("simba.toml"), text, false, faults)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_flag_leads_to_its_setting() {
        assert_eq!(
            (nearest("lease"), nearest("renew")),
            (Some("session.lease_duration"), Some("session.renew_interval"))
        );
    }
}
