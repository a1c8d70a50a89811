//! Settings of jobs from a file, from variables and from the program, beside their attributes.

use simba_schedule::{
    settings::{Fault, PARTITIONED, SCHEDULED, fault_of, is_said_anew},
    text::{is_slip, line_numbers, nearest},
};
use std::{collections::BTreeSet, fmt};

use super::job::Attribute;
use crate::settings::{environment, toml_table};

/// The start of a variable's name.
const PREFIX: &str = "SIMBA_JOBS__";
/// The start of a name that may be a misspelled variable.
const ALMOST: &str = "SIMBA_JOB";

/// Whether a variable without the right prefix is a misspelled setting: it has two underscores, or ends with a key of a job. Others, such
/// as `SIMBA_JOB_ID`, belong to other programs.
fn is_misspelled(variable: &str) -> bool {
    let Some(rest) = variable.strip_prefix(ALMOST) else { return false };
    let words: Vec<&str> = rest.split('_').collect();
    let ends_with = |key: &str| {
        let end = words.len().saturating_sub(key.split('_').count());
        let end = words[end..].join("_").to_ascii_lowercase();
        end == key || key.len() > 3 && is_slip(&end, key)
    };
    !is_of_a_service(variable)
        && (rest.contains("__") || SCHEDULED.iter().chain(PARTITIONED).any(|key| ends_with(key)))
}

/// Settings that override the attributes of jobs. If a key is set twice, the last setting wins.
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
}

/// A job's name as part of a variable's.
fn variable(name: &str) -> String {
    let letter = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' };
    name.chars().map(letter).collect()
}

/// Whether Kubernetes sets a variable of this name for a service. A service called `simba-jobs` must not keep a program from
/// starting.
fn is_of_a_service(variable: &str) -> bool {
    let is_port =
        |(at, found): (usize, &str)| variable[at + found.len()..].starts_with(|c: char| c.is_ascii_digit());
    ["_SERVICE_HOST", "_SERVICE_PORT", "_PORT"].iter().any(|end| variable.ends_with(end))
        || variable.rsplit_once("_SERVICE_PORT_").is_some_and(|(_, port)| !port.contains("__"))
        || variable.match_indices("_PORT_").any(is_port)
}

/// A value of a file as text; `None` if it has the wrong type for this key.
fn text_of(key: &str, value: &toml::de::DeValue<'_>) -> Option<String> {
    match value {
        toml::de::DeValue::String(text) => Some(text.to_string()),
        toml::de::DeValue::Boolean(value) => Some(value.to_string()),
        toml::de::DeValue::Integer(number)
            if matches!(key, "partitions" | "moves_at_once" | "max_restarts") =>
        {
            Some(number.to_string())
        }
        _ => None,
    }
}

/// The type of a key's values in a file.
fn form_of(key: &str) -> &'static str {
    match key {
        "enabled" | "at_least_once" => "true or false",
        "partitions" | "moves_at_once" | "max_restarts" => "a whole number",
        _ => "a quoted string, like \"15s\"",
    }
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
        self.entries.push(Setting {
            job: job.to_owned(),
            is_variable: false,
            key: key.to_owned(),
            value: value.to_owned(),
            origin: format!("the program's setting of {job:?}"),
        });
        self
    }

    /// Names all jobs of the program, so that several lists can share these settings.
    ///
    /// Jobs with different types of state need separate lists. Without `known`, a setting for a job of another list is an error.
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

    /// Adds the environment variables `SIMBA_JOBS__NAME__KEY` of this process. For example, `SIMBA_JOBS__CLEAN_UP__EVERY` sets `every` of
    /// the job `clean-up`. Empty variables have no effect.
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
            self.entries.push(Setting {
                job: job.to_owned(),
                is_variable: true,
                key: key.to_ascii_lowercase(),
                value,
                origin: name.clone(),
            });
        }
        self
    }

    /// Adds the tables `[jobs.NAME]` of a TOML document, and ignores the rest of it. `source` is its name in error messages.
    ///
    /// An invalid document is an [error](Self::faults). [`Simba::register`](crate::Simba::register) reports it with all others.
    #[must_use]
    pub fn toml(mut self, text: &str, source: &str) -> Self {
        let line = line_numbers(text);
        let table = match toml_table(text, source) {
            Ok(table) => table,
            Err(fault) => {
                self.unread.push(fault);
                return self;
            }
        };
        if let Some(job) = table.get_ref().get("job") {
            let at = line(job.span().start);
            self.unread.push(format!("{source}:{at}: unknown table \"job\"; did you mean [jobs.NAME]?"));
        }
        let Some(jobs) = table.get_ref().get("jobs") else { return self };
        let Some(all) = jobs.get_ref().as_table() else {
            let at = line(jobs.span().start);
            self.unread.push(format!("{source}:{at}: \"jobs\" must be tables, like [jobs.clean-up]"));
            return self;
        };
        for (job, said) in all {
            let Some(said) = said.get_ref().as_table() else {
                let (at, job) = (line(job.span().start), job.get_ref());
                self.unread.push(format!("{source}:{at}: {job:?} must be a table, like [jobs.clean-up]"));
                continue;
            };
            for (key, value) in said {
                let origin = format!("{source}:{}", line(key.span().start));
                let key = key.get_ref().to_string();
                match text_of(&key, value.get_ref()) {
                    Some(value) => {
                        let job = job.get_ref().to_string();
                        self.entries.push(Setting { job, is_variable: false, key, value, origin });
                    }
                    None => self.unread.push(format!("{origin}: {key:?} must be {}", form_of(&key))),
                }
            }
        }
        self
    }

    /// Returns the errors that do not depend on the jobs: unparsable documents, unknown keys and invalid values.
    /// [`Simba::register`](crate::Simba::register) checks whether the settings fit their jobs.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        let known = || SCHEDULED.iter().chain(PARTITIONED).copied();
        let judged = self.entries.iter().filter_map(|Setting { key, value, origin, .. }| {
            if known().any(|known| known == key) {
                return fault_of(key, value).map(|fault| format!("{origin}: {fault}"));
            }
            let near = nearest(key, 3, known());
            let near = near.map_or_else(String::new, |near| format!("; did you mean {near:?}?"));
            Some(format!("{origin}: {key:?} is not a job setting{near}"))
        });
        self.unread.iter().cloned().chain(judged).collect()
    }

    /// The faults of unreadable texts, and of settings for unknown jobs.
    pub(super) fn faults_beside(&self, list: &[&'static str]) -> Vec<String> {
        let elsewhere = self.known.iter().map(String::as_str).filter(|name| !list.contains(name));
        let names: Vec<&str> = list.iter().copied().chain(elsewhere).collect();
        let strays = self.entries.iter().filter(|entry| !names.iter().any(|name| entry.is_of(name)));
        let mut faults: Vec<String> = strays
            .map(|entry| {
                let near = nearest(&entry.job, 3, names.iter().copied());
                let near = near.map_or_else(String::new, |near| format!("; did you mean {near:?}?"));
                format!("{}: there is no job {:?}, only {names:?}{near}", entry.origin, entry.job)
            })
            .collect();
        for entry in self.entries.iter().filter(|entry| entry.is_variable) {
            let meant: Vec<_> = names.iter().filter(|name| entry.is_of(name)).collect();
            if meant.len() > 1 {
                faults.push(format!(
                    "{}: ambiguous, it matches each of {meant:?}; set it in a file",
                    entry.origin
                ));
            }
        }
        faults.dedup();
        self.unread.iter().cloned().chain(faults).collect()
    }

    /// All settings of a job: a later source replaces those of earlier ones.
    pub(super) fn of(&self, name: &'static str, attribute: Attribute) -> SettingsOfJob {
        let mut settings = SettingsOfJob {
            pairs: attribute.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
            origins: vec![format!("job {name:?}"); attribute.len()],
            name,
        };
        let of_this: Vec<&Setting> = self.entries.iter().filter(|entry| entry.is_of(name)).collect();
        // Keys of one source come together; a source is what has one kind of origin.
        let mut rest = of_this.as_slice();
        while let Some(first) = rest.first() {
            let source = |entry: &Setting| entry.origin.rsplit_once(':').map(|(source, _)| source.to_owned());
            let here = rest
                .iter()
                .take_while(|entry| (entry.is_variable, source(entry)) == (first.is_variable, source(first)))
                .count();
            let (now, later) = rest.split_at(here);
            settings.replace(now);
            rest = later;
        }
        settings
    }
}

/// The settings of one job, each with its source.
pub(super) struct SettingsOfJob {
    pairs: Vec<(String, String)>,
    origins: Vec<String>,
    name: &'static str,
}

impl SettingsOfJob {
    fn replace(&mut self, anew: &[&Setting]) {
        let keys: Vec<&str> = anew.iter().map(|entry| entry.key.as_str()).collect();
        let kept: Vec<bool> = self.pairs.iter().map(|(key, _)| !is_said_anew(key, &keys)).collect();
        let mut keep = kept.iter();
        self.pairs.retain(|_| keep.next().is_some_and(|keep| *keep));
        let mut keep = kept.iter();
        self.origins.retain(|_| keep.next().is_some_and(|keep| *keep));
        for (place, entry) in anew.iter().enumerate() {
            // Of two for the same key in one source, the later one counts.
            if keys[place + 1..].contains(&entry.key.as_str()) {
                continue;
            }
            self.pairs.push((entry.key.clone(), entry.value.clone()));
            self.origins.push(entry.origin.clone());
        }
    }

    /// Reads them. Every fault has its source.
    pub(super) fn read<T>(
        &self,
        read: impl for<'s> FnOnce(&[(&'s str, &'s str)]) -> Result<T, Vec<Fault>>,
    ) -> Result<T, Vec<String>> {
        let pairs: Vec<(&str, &str)> =
            self.pairs.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        read(&pairs).map_err(|faults| {
            let origin = |at: Option<usize>| {
                let origin = at.and_then(|at| self.origins.get(at));
                origin.map_or_else(
                    || format!("job {:?}", self.name),
                    |origin| match at.map(|at| pairs[at].0) {
                        Some(key) if origin.starts_with("job ") => format!("{origin}, {key:?}"),
                        Some(_) | None => origin.clone(),
                    },
                )
            };
            faults.into_iter().map(|fault| format!("{}: {}", origin(fault.at), fault.text)).collect()
        })
    }
}

/// All errors in jobs and their settings, one per line.
#[derive(Clone, Debug, PartialEq, Eq)]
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

impl fmt::Display for JobsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.faults.join("\n"))
    }
}

impl std::error::Error for JobsError {}
