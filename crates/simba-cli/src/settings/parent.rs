//! What a `simba` tells a `simba` in its command about the store.
//!
//! The URL may hold a password, and the command may run as another user. So the parent passes only marks:
//! hashes of facts, which the command can compare with its own.

use std::env;

use simba::{Destination, group::key_hash};

use super::{
    keys::PARENT_MARKS,
    sources::{Kind, Sources},
};
use crate::output::log;

/// The fact that the store is on a server.
const SHARED: &str = "shared";

/// The fact that `SIMBA_URL` holds the parent's URL. A hash of that URL would help to guess its password.
const URL: &str = "SIMBA_URL";

/// The `simba` under which this process runs. The default stands for none.
#[derive(Default)]
pub(super) struct Parent {
    /// The value of [`PARENT_MARKS`].
    marks: String,
}

impl Parent {
    pub(super) fn of_this_process() -> Self {
        Self { marks: env::var(PARENT_MARKS).unwrap_or_default() }
    }

    pub(super) const fn exists(&self) -> bool {
        !self.marks.is_empty()
    }

    /// Whether this variable still has the value with which the parent started its command.
    pub(super) fn has_passed(&self, name: &str) -> bool {
        match name {
            URL => self.has(URL),
            _ => assignment(name).is_some_and(|fact| self.has(&fact)),
        }
    }

    /// A nested command can find other files than its parent did, and must change the store only by an
    /// explicit choice. Two URLs may lead to one server, so only a SQLite file under a shared store is surely
    /// wrong.
    pub(super) fn compare(&self, url: &str, destination: Option<&Destination>, sources: &mut Sources) {
        let origin_if_found = |key| {
            let source = sources.source_of(key).filter(|source| source.kind == Kind::Found)?;
            Some(source.value(key)?.origin.clone())
        };
        let advice = "give the outer simba --keep-url, or choose this one's store with --url, --config or SIMBA_CONFIG";

        if destination.map(keys).unwrap_or_default().iter().any(|key| self.has(key)) {
            // A parent's namespace is in a variable, which overrides every file.
            let has_none = env::var_os("SIMBA_NAMESPACE").is_some_and(|name| name.is_empty());
            if let Some(origin) = origin_if_found("namespace").filter(|_| has_none) {
                sources.refuse(format!(
                    "{origin}: this sets a namespace, but the simba under which the command runs has none, so their leases \
                     would not exclude each other; if you mean that, pass --namespace, and otherwise set SIMBA_CONFIG to \
                     the settings file of the outer simba"
                ));
            }
        } else if let Some(origin) = origin_if_found("url") {
            if self.has(SHARED) && url.starts_with("sqlite:") {
                sources.refuse(format!(
                    "{origin}: this names a SQLite store, but the command runs under another simba with a shared store, whose \
                     nodes it would not exclude; {advice}"
                ));
            } else {
                log::warn(format!(
                    "{origin}: this seems to name another store than that of the simba under which the command runs, so their \
                     leases may not exclude each other; {advice}"
                ));
            }
        }
    }

    fn has(&self, fact: &str) -> bool {
        let wanted = mark(fact);
        self.marks.split(',').any(|mark| mark == wanted)
    }
}

/// The value of [`PARENT_MARKS`] for a command of this process.
pub(super) fn marks(destination: Option<&Destination>, is_sqlite: bool, passes_url: bool) -> String {
    let mut facts = destination.map(keys).unwrap_or_default();
    facts.extend(assignment("SIMBA_CONFIG"));
    if !is_sqlite {
        facts.push(SHARED.to_owned());
    }
    if passes_url {
        facts.push(URL.to_owned());
    } else {
        facts.extend(assignment("SIMBA_URL_FILE"));
    }

    facts.iter().map(|fact| mark(fact)).collect::<Vec<_>>().join(",")
}

fn keys(destination: &Destination) -> Vec<String> {
    let resolved: Vec<String> = destination.resolved_keys().collect();
    if resolved.is_empty() { destination.keys().collect() } else { resolved }
}

fn assignment(name: &str) -> Option<String> {
    env::var_os(name).map(|value| format!("{name}={}", value.display()))
}

fn mark(fact: &str) -> String {
    format!("{:016x}", key_hash(fact.as_bytes()))
}
