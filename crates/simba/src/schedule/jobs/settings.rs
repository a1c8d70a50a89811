//! Settings of jobs from a file, from variables and from the program, beside their attributes.

use simba_parse::{
    Field, ScheduleOptions,
    settings::{Fault, PARTITIONED, SCHEDULED, fault_of, is_said_anew},
    text::{did_you_mean, is_slip, nearest},
};
use std::collections::BTreeSet;

use super::job::Attribute;
use crate::settings::{
    environment,
    toml_entry::{TomlEntry, Value},
};

/// The start of a variable's name.
const PREFIX: &str = "SIMBA_JOBS__";
/// The start of a name that may be a misspelled variable.
const ALMOST: &str = "SIMBA_JOB";

/// Whether a variable without the right prefix is a misspelled setting: it has two underscores, or ends with
/// a key of a job. Others, such as `SIMBA_JOB_ID`, belong to other programs.
fn is_misspelled(variable: &str) -> bool {
    let Some(rest) = variable.strip_prefix(ALMOST) else { return false };
    let words: Vec<&str> = rest.split('_').collect();
    let ends_with = |key: &str| {
        let end = words.len().saturating_sub(key.split('_').count());
        let end = words[end..].join("_").to_ascii_lowercase();
        end == key || key.len() > 3 && is_slip(&end, key)
    };

    // The later keys do not count, because programs may have a variable such as `SIMBA_JOB_TIMEOUT`.
    let keys = SCHEDULED.iter().take_while(|key| **key != "progress_timeout");
    !is_of_a_service(variable) && (rest.contains("__") || keys.chain(PARTITIONED).any(|key| ends_with(key)))
}

/// Settings that override the attributes of jobs. If a key is set twice, the last setting wins.
///
/// A `delay` also removes the `missed`, `at_least_once` and `max_restarts` of earlier sources, because a job
/// with a fixed delay has no scheduled times. Its interrupted runs are then not repeated.
///
/// ```
/// use simba::jobs::JobSettings;
///
/// let settings = JobSettings::new().set("clean-up", "enabled", "false");
/// assert!(settings.faults().is_empty());
/// let settings = settings.toml("[jobs.clean-up]\nevery = 5\nevry = \"5m\"\n", "simba.toml");
/// assert_eq!(settings.faults().len(), 2, "line 2 and line 3");
/// ```
#[derive(Clone, Debug, Default)]
pub struct JobSettings {
    entries: Vec<Setting>,
    /// All jobs, whichever list they are in.
    known: BTreeSet<String>,
    /// Faults of texts and variables that could not be read.
    unread: Vec<String>,
}

#[derive(Clone, Debug)]
struct Setting {
    /// As it was written: a variable has the name in capitals, and `_` for other characters.
    job: String,
    is_variable: bool,
    key: String,
    value: String,
    origin: String,
}

impl Setting {
    fn is_of(&self, name: &str) -> bool {
        if self.is_variable { self.job == variable(name) } else { self.job == name }
    }

    /// Tells one source from the next: an origin without its line.
    fn source(&self) -> (bool, Option<&str>) {
        (self.is_variable, self.origin.rsplit_once(':').map(|(source, _)| source))
    }
}

/// A job's name as part of a variable's.
fn variable(name: &str) -> String {
    let letter = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
    name.chars().map(letter).collect()
}

/// Whether Kubernetes sets a variable of this name for a service. A service called `simba-jobs` must not keep
/// a program from starting.
fn is_of_a_service(variable: &str) -> bool {
    let is_port =
        |(at, found): (usize, &str)| variable[at + found.len()..].starts_with(|c: char| c.is_ascii_digit());
    ["_SERVICE_HOST", "_SERVICE_PORT", "_PORT"].iter().any(|end| variable.ends_with(end))
        || variable.rsplit_once("_SERVICE_PORT_").is_some_and(|(_, port)| !port.contains("__"))
        || variable.match_indices("_PORT_").any(is_port)
}

/// A value of a file as text, or the type that this key needs.
fn text_of(key: &str, value: &Value) -> Result<String, &'static str> {
    let mut options = ScheduleOptions::default();
    let field = options.field(key);
    let is_number = matches!(field, Some(Field::Count(_))) || matches!(key, "partitions" | "moves_at_once");
    let is_flag = matches!(field, Some(Field::Flag(_))) || key == "enabled";

    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Boolean(value) => Ok(value.to_string()),
        Value::Integer(number) if is_number => Ok(number.clone()),
        _ if is_number => Err("a whole number"),
        _ if is_flag => Err("true or false"),
        _ => Err("a quoted string, like \"15s\""),
    }
}

/// The end of an error message that suggests a similar name, if there is one.
fn suggestion<'a>(given: &str, known: impl Iterator<Item = &'a str>) -> String {
    nearest(given, 3, known).map_or_default(|near| format!("; did you mean {near:?}?"))
}

impl JobSettings {
    /// Returns empty settings.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds one setting.
    #[must_use]
    pub fn set(mut self, job: &str, key: &str, value: &str) -> Self {
        self.add(job, key, value.to_owned(), format!("the program's setting of {job:?}"));
        self
    }

    fn add(&mut self, job: &str, key: &str, value: String, origin: String) {
        self.entries.push(Setting {
            job: job.to_owned(),
            is_variable: false,
            key: key.to_owned(),
            value,
            origin,
        });
    }

    /// Names all jobs of the program, so that several lists can share these settings.
    ///
    /// Jobs with different types of state need separate lists. Without `known`, a setting for a job of
    /// another list is an error.
    ///
    /// ```
    /// use simba::{Simba, jobs::{Job, JobSettings}};
    ///
    /// let mail = [Job::scheduled("mail", &[("every", "5m")], |_, _server: String| async {})];
    /// let bills = [Job::scheduled("bills", &[("every", "1h")], |_, _rate: u32| async {})];
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = Simba::connect("memory:").await?;
    /// let settings = JobSettings::new().set("bills", "every", "2h").known(["mail", "bills"]);
    /// simba.register("localhost".to_owned(), mail, &settings)?;
    /// simba.register(7, bills, &settings)?;
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    #[must_use]
    pub fn known<N: Into<String>>(mut self, names: impl IntoIterator<Item = N>) -> Self {
        self.known.extend(names.into_iter().map(Into::into));
        self
    }

    /// Adds the environment variables `SIMBA_JOBS__NAME__KEY` of this process. For example,
    /// `SIMBA_JOBS__CLEAN_UP__EVERY` sets `every` of the job `clean-up`. Empty variables have no effect.
    #[must_use]
    pub fn env(self) -> Self {
        self.variables(environment())
    }

    /// Like [`env`](Self::env), for the given environment variables.
    #[must_use]
    pub fn variables(mut self, all: impl IntoIterator<Item = (String, String)>) -> Self {
        for (name, value) in all {
            let Some(rest) = name.strip_prefix(PREFIX) else {
                if is_misspelled(&name) {
                    self.unread.push(format!(
                        "{name}: unknown environment variable; did you mean {PREFIX}NAME__KEY? If another program needs it, start this \
                         one without it, with env -u {name}"
                    ));
                }
                continue;
            };

            if value.is_empty() {
                continue;
            }

            // Keys have no two underscores in a row, and names may have.
            let Some((job, key)) = rest.rsplit_once("__") else {
                if is_of_a_service(&name) {
                    continue;
                }
                self.unread.push(format!(
                    "{name}: expected a job and a key; separate them with two underscores, as in {PREFIX}CLEAN_UP__EVERY"
                ));
                continue;
            };

            let job = job.to_owned();
            let key = key.to_ascii_lowercase();
            self.entries.push(Setting { job, is_variable: true, key, value, origin: name });
        }

        self
    }

    /// Adds the tables `[jobs.NAME]` of a TOML document, and ignores the rest of it. `source` is its name in
    /// error messages.
    ///
    /// An invalid document is an [error](Self::faults). [`Simba::register`](crate::Simba::register) reports
    /// it with all others.
    #[must_use]
    pub fn toml(mut self, text: &str, source: &str) -> Self {
        let all = TomlEntry::parse(text, source).map_err(|fault| self.unread.push(fault)).unwrap_or_default();
        for entry @ TomlEntry { key, origin, .. } in &all {
            match (key.as_str(), entry.table()) {
                ("job", _) => {
                    self.unread.push(format!("{origin}: unknown table \"job\"; did you mean [jobs.NAME]?"))
                }
                ("jobs", None) => {
                    self.unread.push(format!("{origin}: \"jobs\" must be tables, like [jobs.clean-up]"))
                }
                ("jobs", Some(jobs)) => jobs.iter().for_each(|job| self.add_table(job)),
                _ => {}
            }
        }
        self
    }

    /// Adds one table `[jobs.NAME]`.
    fn add_table(&mut self, job: &TomlEntry) {
        let Some(settings) = job.table() else {
            self.unread.push(format!("{}: {:?} must be a table, like [jobs.clean-up]", job.origin, job.key));
            return;
        };
        for TomlEntry { key, origin, value } in settings {
            match text_of(key, value) {
                Ok(value) => self.add(&job.key, key, value, origin.clone()),
                Err(form) => self.unread.push(format!("{origin}: {key:?} must be {form}")),
            }
        }
    }

    /// Returns the errors that do not depend on the jobs: unparsable documents, unknown keys and invalid
    /// values. [`Simba::register`](crate::Simba::register) checks whether the settings fit their jobs.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        let known = || SCHEDULED.iter().chain(PARTITIONED).copied();
        let judged = self.entries.iter().filter_map(|Setting { key, value, origin, .. }| {
            if known().any(|known| known == key) {
                return fault_of(key, value).map(|fault| format!("{origin}: {fault}"));
            }
            let advice = did_you_mean(key, known()).map_or_default(|question| format!("; {question}"));
            Some(format!("{origin}: {key:?} is not a job setting{advice}"))
        });
        self.unread.iter().cloned().chain(judged).collect()
    }

    /// The faults of unreadable texts, and of settings for unknown jobs.
    pub(super) fn faults_beside(&self, list: &[&'static str]) -> Vec<String> {
        let elsewhere = self.known.iter().map(String::as_str).filter(|name| !list.contains(name));
        let names: Vec<&str> = list.iter().copied().chain(elsewhere).collect();
        let strays = self.entries.iter().filter(|entry| !names.iter().any(|name| entry.is_of(name)));
        let mut faults = Vec::new();
        for Setting { job, origin, .. } in strays {
            let near = suggestion(job, names.iter().copied());
            faults.push(format!("{origin}: there is no job {job:?}, only {names:?}{near}"));
        }
        for entry in self.entries.iter().filter(|entry| entry.is_variable) {
            let meant: Vec<_> = names.iter().filter(|name| entry.is_of(name)).collect();
            if meant.len() > 1 {
                let origin = &entry.origin;
                faults.push(format!("{origin}: ambiguous, it matches each of {meant:?}; set it in a file"));
            }
        }
        faults.dedup();
        self.unread.iter().cloned().chain(faults).collect()
    }

    /// All settings of a job: a later source replaces those of earlier ones.
    pub(super) fn of(&self, name: &'static str, attribute: Attribute) -> SettingsOfJob<'_> {
        let by_attribute =
            attribute.iter().map(|&(key, value)| ((key, value), format!("job {name:?}, {key:?}")));
        let mut settings: Vec<(Pair<'_>, String)> = by_attribute.collect();
        let of_this: Vec<&Setting> = self.entries.iter().filter(|entry| entry.is_of(name)).collect();
        for source in of_this.chunk_by(|one, next| one.source() == next.source()) {
            let keys: Vec<&str> = source.iter().map(|entry| entry.key.as_str()).collect();
            settings.retain(|((key, _), _)| !is_said_anew(key, &keys));
            for Setting { key, value, origin, .. } in source {
                // Of two for the same key in one source, the later one counts.
                settings.retain(|((earlier, _), _)| earlier != key);
                settings.push(((key, value), origin.clone()));
            }
        }
        let (pairs, origins) = settings.into_iter().unzip();
        SettingsOfJob { pairs, origins, name }
    }
}

/// A key and its value.
type Pair<'a> = (&'a str, &'a str);

/// The settings of one job, each with its source.
pub(super) struct SettingsOfJob<'a> {
    pairs: Vec<Pair<'a>>,
    origins: Vec<String>,
    name: &'static str,
}

impl SettingsOfJob<'_> {
    /// Reads them. Every fault has its source.
    pub(super) fn read<T>(
        &self,
        read: impl FnOnce(&[Pair<'_>]) -> Result<T, Vec<Fault>>,
    ) -> Result<T, Vec<String>> {
        let with_origin = |Fault { at, text, .. }| match at.and_then(|at| self.origins.get(at)) {
            Some(origin) => format!("{origin}: {text}"),
            None => format!("job {:?}: {text}", self.name),
        };
        read(&self.pairs).map_err(|faults| faults.into_iter().map(with_origin).collect())
    }
}

/// All errors in jobs and their settings, one per line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .faults.join("\n"))]
pub struct JobsError {
    faults: Vec<String>,
}

impl JobsError {
    pub(super) const fn new(faults: Vec<String>) -> Self {
        Self { faults }
    }

    /// Returns each error with its source.
    #[must_use]
    pub fn faults(&self) -> &[String] {
        &self.faults
    }
}
