//! Where settings come from: flags, environment variables and files.

use std::{
    collections::BTreeMap,
    env,
    fmt::Display,
    fs::File,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use simba::{
    TomlEntry,
    jobs::{JobSettings, text::distance},
};

use super::{
    environment::{foreign_value, misspelled, unless_foreign},
    keys::KEYS,
    local_file::{self, LocalFile},
    paths::{SettingsFile, read_opened, read_trusted},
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

/// The most faults to print. A file that is none of settings has one in each line.
const MOST_FAULTS: usize = 100;

/// The most bytes of one value. The URL of a cluster names each of its servers.
const LONGEST_VALUE: usize = 16 * 1_024;

/// The settings that name the store. A source that has one of them overrides both in weaker sources.
const STORE: [&str; 2] = ["url", "url_file"];

/// Settings by their keys.
type Source = BTreeMap<&'static str, SourcedText>;

/// The strongest value of each setting, and the faults of all sources.
#[derive(Default)]
pub(super) struct Sources {
    found: Source,
    faults: Vec<Exit>,
    /// `./simba.toml`, if the store comes from there.
    pub(super) local_file: Option<LocalFile>,
    /// The `url` or `url_file` in the source of the password command, even if another source overrides it.
    pub(super) store_of_password: Option<(&'static str, SourcedText)>,
}

impl Sources {
    /// Reads all sources, the strongest first.
    pub(super) fn read(global: &Global) -> Self {
        let mut sources = Self::default();
        sources.add_flags(global);
        sources.add_environment();
        sources.add_files(global);
        sources
    }

    pub(super) fn get(&self, name: &str) -> Option<&SourcedText> {
        self.found.get(name)
    }

    pub(super) fn remove(&mut self, name: &str) {
        self.found.remove(name);
    }

    /// Parses a setting. Returns `None` if no source has it, or for a fault.
    pub(super) fn parse<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let SourcedText { text, origin, .. } = self.get(name)?;
        let parsed = match text.len() {
            0..=LONGEST_VALUE => parse(text).map_err(|why| why.to_string()),
            length => Err(format!("the value has {length} bytes, and at most {LONGEST_VALUE} are allowed")),
        };
        let parsed = parsed.map_err(|why| format!("{origin}: {why}{}", foreign_value(origin)));
        parsed.map_err(|fault| self.refuse(fault)).ok()
    }

    /// Records a wrong value or name.
    pub(super) fn refuse(&mut self, text: impl Into<String>) {
        self.fail(Exit::new(USAGE, text));
    }

    pub(super) fn fail(&mut self, fault: Exit) {
        self.faults.push(fault);
    }

    /// Fails with all faults, and the code of the first one.
    pub(super) fn finish(self) -> Result<(), Exit> {
        let Some(first) = self.faults.first() else { return Ok(()) };
        let more = self.faults.len().saturating_sub(MOST_FAULTS);
        let more = (more > 0).then(|| format!("and {more} more errors"));
        let texts = self.faults.iter().take(MOST_FAULTS).map(|fault| fault.message.as_str());
        Err(Exit::new(first.code, texts.chain(more.as_deref()).collect::<Vec<_>>().join("\n")))
    }

    fn names_store(&self) -> bool {
        STORE.iter().any(|key| self.found.contains_key(key))
    }

    /// Adds a source that is weaker than the earlier ones.
    fn add(&mut self, mut source: Source) {
        if source.contains_key("password_command") && self.get("password_command").is_none() {
            self.store_of_password = STORE.into_iter().find_map(|key| Some((key, source.get(key)?.clone())));
        }

        let has_store = self.names_store();
        source.retain(|key, _| !(self.found.contains_key(key) || has_store && STORE.contains(key)));
        self.found.extend(source);
    }

    fn add_flags(&mut self, global: &Global) {
        for key in KEYS {
            if let Some(text) = (key.given)(global).clone() {
                self.found.insert(key.name, SourcedText { text, origin: key.flag.to_owned(), file: None });
            }
        }
    }

    fn add_environment(&mut self) {
        let mut source = Source::new();
        for key in KEYS {
            match env::var(key.env) {
                // A missing secret must not give every host its own store.
                Ok(text) if text.is_empty() && STORE.contains(&key.name) && !self.names_store() => {
                    let advice = if env::var_os("SIMBA_LEASE").is_some() {
                        "simba passes the store URL to its command only with --keep-url"
                    } else {
                        "set it to the store's URL, or unset it"
                    };
                    self.refuse(format!("{} is empty; {advice}", key.env));
                }
                Ok(text) if !text.is_empty() => {
                    source.insert(key.name, SourcedText { text, origin: key.env.to_owned(), file: None });
                }
                Ok(_) | Err(env::VarError::NotPresent) => {}
                Err(env::VarError::NotUnicode(_)) => self.refuse(format!("{} is not valid UTF-8", key.env)),
            }
        }
        self.add(source);

        let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
        names.filter_map(|name| misspelled(&name)).for_each(|stray| self.refuse(stray));

        // A user who wants another lease duration sets it. Simba sets it for a command too, and SIMBA_TOKEN
        // with it.
        if let Ok(text) = env::var("SIMBA_LEASE")
            && duration::parse(&text).is_ok()
            && env::var_os("SIMBA_TOKEN").is_none()
        {
            self.refuse(format!(
                "SIMBA_LEASE={text} does not set the lease duration: simba uses it to pass the lease name to a command; use SIMBA_SESSION__LEASE_DURATION"
            ));
        }

        JobSettings::new().env().faults().into_iter().for_each(|fault| self.refuse(fault));
    }

    /// Adds the file that the user has named, which must exist, or else the usual ones.
    fn add_files(&mut self, global: &Global) {
        let by_variable = || env::var_os("SIMBA_CONFIG").filter(|path| !path.is_empty()).map(PathBuf::from);
        let Some(path) = global.config.clone().or_else(by_variable) else { return self.add_usual_files() };
        let faults_before = self.faults.len();
        match read_trusted(&path) {
            Ok((text, is_trusted)) => self.add_file(&path, &text, true, is_trusted),
            Err(error) => self.refuse(format!("cannot read {}: {error}", path.display())),
        }
        if global.config.is_none() && self.faults.len() > faults_before {
            self.refuse(format!("SIMBA_CONFIG points to this file. {}", unless_foreign("SIMBA_CONFIG")));
        }
    }

    fn add_usual_files(&mut self) {
        if let Err(error) = self.add_local_file() {
            self.refuse_unless_missing(Path::new(local_file::NAME), &error);
        }

        for path in of_this_user().into_iter().chain([FOR_ALL_USERS.into()]) {
            let is_shared = path == Path::new(FOR_ALL_USERS);
            match read_trusted(&path) {
                Ok((text, is_trusted)) => {
                    self.add_file(&path, &text, is_shared, is_trusted && path.is_absolute())
                }
                // The home directory is hidden from this process, as by ProtectHome=yes of systemd.
                Err(_) if !is_shared && is_hidden(&path) => {}
                Err(error) => self.refuse_unless_missing(&path, &error),
            }
        }
    }

    fn add_local_file(&mut self) -> io::Result<()> {
        let path = Path::new(local_file::NAME);
        let file = File::open(path)?;
        let local_file = LocalFile::of(&file)?;

        let had_store = self.names_store();
        self.add_file(path, &read_opened(file)?, false, false);

        let is_of_host = std::path::absolute(path)? == Path::new(FOR_ALL_USERS);
        if self.names_store() && !had_store && !is_of_host {
            self.local_file = Some(local_file);
        }
        Ok(())
    }

    fn refuse_unless_missing(&mut self, path: &Path, error: &io::Error) {
        if error.kind() != ErrorKind::NotFound {
            self.refuse(format!(
                "cannot read {}: {error}; to read a different file instead, use --config or SIMBA_CONFIG",
                path.display()
            ));
        }
    }

    pub(super) fn add_file(&mut self, path: &Path, text: &str, is_shared: bool, is_trusted: bool) {
        let shown = path.display().to_string();
        let all = TomlEntry::parse(text, &shown).unwrap_or_default();
        if let Some(command) = job_command(&all) {
            return self.refuse(format!(
                "{}: a job with a \"command\" belongs in a jobs file; here, [jobs.NAME] only configures the jobs \
                 of Rust programs: move the jobs to jobs.toml, and run `simba cron jobs.toml`",
                command.origin
            ));
        }

        // Services may keep the settings of their jobs in this file. Only a service knows its jobs, and
        // checks their values. This also reports a file that is not valid TOML.
        JobSettings::new().toml(text, &shown).faults().into_iter().for_each(|fault| self.refuse(fault));
        let entries = all.iter().filter(|entry| entry.key != "jobs").flat_map(|entry| match entry.table() {
            Some(table) => {
                table.iter().map(|inner| (format!("{}.{}", entry.key, inner.key), inner)).collect()
            }
            None => vec![(entry.key.clone(), entry)],
        });

        let mut source = Source::new();
        for (name, entry) in entries {
            let origin = entry.origin.clone();
            match (KEYS.iter().find(|key| key.name == name), entry.text()) {
                (Some(_), _) if name == "password_command" && !is_trusted => self.refuse(format!(
                    "{origin}: password_command is not accepted from this file; the file must belong to you or root, nobody else may \
                     write it (chmod go-w), and one in the working directory must be named with --config"
                )),
                (Some(key), Some(text)) => {
                    let file = Some(SettingsFile::new(path, is_shared));
                    source.entry(key.name).or_insert(SourcedText { text: text.to_owned(), origin, file });
                }
                (Some(_), None) => {
                    self.refuse(format!("{origin}: {name:?} must be a quoted string, like \"15s\""))
                }
                (None, _) => {
                    let near =
                        nearest(&name).map_or_else(String::new, |near| format!("; did you mean {near:?}?"));
                    self.refuse(format!("{origin}: {name:?} is not a setting{near}"));
                }
            }
        }

        self.add(source);
    }
}

/// The file of the host.
pub(super) const FOR_ALL_USERS: &str = "/etc/simba.toml";

fn of_this_user() -> Option<PathBuf> {
    let home = || env::var_os("HOME").map(|home| Path::new(&home).join(".config"));
    Some(env::var_os("XDG_CONFIG_HOME").map(PathBuf::from).or_else(home)?.join("simba/config.toml"))
}

/// Whether this process may not enter the home directory that holds this file. A file that only has the wrong
/// owner is an error.
fn is_hidden(path: &Path) -> bool {
    let home = env::var_os("HOME").map(PathBuf::from).filter(|home| path.starts_with(home));
    let denied = home.and_then(|home| home.join(".").metadata().err());
    denied.is_some_and(|error| error.kind() == ErrorKind::PermissionDenied)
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

/// The first `command` in the `[jobs.NAME]` tables of a file.
fn job_command(file: &[TomlEntry]) -> Option<&TomlEntry> {
    let jobs = file.iter().find(|entry| entry.key == "jobs")?.table()?;
    jobs.iter().filter_map(TomlEntry::table).flatten().find(|entry| entry.key == "command")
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
