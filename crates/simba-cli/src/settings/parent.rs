//! What a `simba` tells a `simba` in its command about the store.
//!
//! The URL may hold a password, and the command may run as another user. So the parent passes only marks:
//! hashes of facts, which the command can compare with its own.

use std::env;

use simba::{Destination, group::key_hash};

use super::{
    keys::{PARENT_MARKS, PARENT_STORE},
    rule::{Nesting, ParentStore},
};

/// The fact that the store is on a server.
const SHARED: &str = "shared";

/// The fact that `SIMBA_URL` holds the parent's URL. A hash of that URL would help to guess its password.
const URL: &str = "SIMBA_URL";

/// The `simba` under which this process runs. The default stands for none.
#[derive(Default)]
pub(super) struct Parent {
    /// The value of [`PARENT_STORE`].
    store: String,
    /// The value of [`PARENT_MARKS`]. A parent up to 0.1.4 passes none.
    marks: String,
    /// Whether this process may use another store than its parent.
    allows_any_store: bool,
}

impl Parent {
    pub(super) fn of_this_process() -> Self {
        let read = |name| env::var(name).unwrap_or_default();
        Self { store: read(PARENT_STORE), marks: read(PARENT_MARKS), allows_any_store: false }
    }

    pub(super) fn with_any_store(self) -> Self {
        Self { allows_any_store: true, ..self }
    }

    /// Whether this variable still has the value with which the parent started its command.
    pub(super) fn has_passed(&self, name: &str) -> bool {
        match name {
            URL => self.has(URL),
            _ => assignment(name).is_some_and(|fact| self.has(&fact)),
        }
    }

    /// Compares the parent's store with the one at this URL.
    pub(super) fn nesting(&self, url: &str, destination: Option<&Destination>) -> Nesting {
        let keys = destination.map(keys).unwrap_or_default();
        let store = if self.allows_any_store || url.is_empty() {
            ParentStore::Unknown
        } else if self.store == url || keys.iter().any(|key| self.has(key)) {
            ParentStore::Same
        } else if self.has(SHARED) {
            ParentStore::OtherShared
        } else if !self.marks.is_empty() {
            ParentStore::OtherSqlite
        } else {
            ParentStore::Unknown
        };

        Nesting {
            store,
            has_marks: !self.marks.is_empty(),
            has_url: !self.allows_any_store && !self.store.is_empty(),
            has_no_namespace: env::var_os("SIMBA_NAMESPACE").is_some_and(|name| name.is_empty()),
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
