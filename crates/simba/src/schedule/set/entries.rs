//! Turns the result of a loader into the definitions of jobs.

use std::{collections::BTreeMap, fmt};

use simba_backend::LeaseName;
use simba_core::semaphore::slot_of;
use simba_parse::{ScheduleOptions, When};

use crate::schedule::stored::{history, patterns::is_note};

/// What the loader of a [set](crate::Simba::schedule_each) returns for one key. It converts from:
///
/// * a [`When`],
/// * a `(When, ScheduleOptions)`, if the keys differ in their options,
/// * a `Result` of either. An error is a bad entry, which affects no other key.
#[derive(Clone, Debug)]
pub struct SetEntry(Result<(When, ScheduleOptions), String>);

impl From<When> for SetEntry {
    fn from(when: When) -> Self {
        (when, ScheduleOptions::default()).into()
    }
}

impl From<(When, ScheduleOptions)> for SetEntry {
    fn from(entry: (When, ScheduleOptions)) -> Self {
        Self(Ok(entry))
    }
}

impl<T: Into<Self>, E: fmt::Display> From<Result<T, E>> for SetEntry {
    fn from(result: Result<T, E>) -> Self {
        result.map_or_else(|error| Self(Err(format!("{error:#}"))), Into::into)
    }
}

/// The definition of one key's job.
#[derive(Clone)]
pub(super) struct Job<K> {
    pub(super) name: LeaseName,
    pub(super) key: K,
    pub(super) when: When,
    pub(super) options: ScheduleOptions,
}

impl<K> Job<K> {
    pub(super) fn is_same(&self, other: &Self) -> bool {
        self.options == other.options && self.when.to_string() == other.when.to_string()
    }
}

/// The result of one load.
pub(super) struct Entries<K> {
    pub(super) jobs: BTreeMap<LeaseName, Result<Job<K>, String>>,
    /// The keys that no job can be named after, with the reason.
    pub(super) bad_keys: Vec<(String, String)>,
}

pub(super) fn read<K: fmt::Display>(
    set: &LeaseName,
    rows: impl Iterator<Item = (K, SetEntry)>,
) -> Entries<K> {
    let mut entries = Entries { jobs: BTreeMap::new(), bad_keys: Vec::new() };

    for (key, SetEntry(entry)) in rows {
        let text = key.to_string();
        let name = match job_name(set, &text) {
            Ok(name) => name,
            Err(why) => {
                entries.bad_keys.push((history::head(&text), why));
                continue;
            }
        };

        // A join may return a row twice. If the two differ, their order must not decide.
        let job = entry.map(|(when, options)| Job { name: name.clone(), key, when, options });
        let job = match (entries.jobs.remove(&name), job) {
            (Some(Ok(first)), Ok(job)) if !first.is_same(&job) => {
                Err("the loader has returned it twice, with different entries".to_owned())
            }
            (Some(Err(why)), _) => Err(why),
            (_, job) => job,
        };
        entries.jobs.insert(name, job);
    }
    entries
}

fn job_name(set: &LeaseName, key: &str) -> Result<LeaseName, String> {
    if key.is_empty() {
        return Err("a key cannot be empty".to_owned());
    }

    let name = LeaseName::new(&format!("{set}.{key}")).map_err(|error| error.to_string())?;
    if is_note(&name) || slot_of(name.as_str()).is_some() {
        return Err(format!(
            "Simba uses names like \"{name}\" for its own leases; use a key without a colon"
        ));
    }
    Ok(name)
}
