//! What a `simba` tells a `simba` in its command about the store.
//!
//! The URL may hold a password, and the command may run as another user. So the parent passes only marks:
//! hashes of facts, which the command can compare with its own. The store's ID needs no hash.

use std::env;

use parking_lot::Mutex;
use simba::{
    Destination,
    connecting::{ClientSettings, StoreId},
    group::key_hash,
};

use super::keys::PARENT_MARKS;

/// Precedes the store's ID among the marks.
const ID_PREFIX: &str = "id=";

/// The ID of the store that this process uses, once it has learned it.
static STORE_ID: Mutex<Option<StoreId>> = Mutex::new(None);

/// Later commands and hooks get this ID.
pub(crate) fn note_store_id(id: StoreId) {
    *STORE_ID.lock() = Some(id);
}

/// The fact that the store is on a server.
pub(super) const SHARED: &str = "shared";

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

    pub(super) fn store_id(&self) -> Option<StoreId> {
        self.marks.split(',').find_map(|mark| mark.strip_prefix(ID_PREFIX)?.parse().ok())
    }

    pub(super) fn has(&self, fact: &str) -> bool {
        let wanted = mark(fact);
        self.marks.split(',').any(|mark| mark == wanted)
    }
}

/// The value of [`PARENT_MARKS`] for a command of this process.
pub(super) fn marks(
    destination: Option<&Destination>,
    client: &ClientSettings,
    is_sqlite: bool,
    passes_url: bool,
) -> String {
    let mut facts = destination.map_or_default(keys);
    facts.push(namespace(client));
    facts.extend(assignment("SIMBA_CONFIG"));
    if !is_sqlite {
        facts.push(SHARED.to_owned());
    }
    if passes_url {
        facts.push(URL.to_owned());
    } else {
        facts.extend(assignment("SIMBA_URL_FILE"));
    }

    let id = STORE_ID.lock().or(client.store_id).map(|id| format!("{ID_PREFIX}{id}"));
    facts.iter().map(|fact| mark(fact)).chain(id).collect::<Vec<_>>().join(",")
}

pub(super) fn namespace(client: &ClientSettings) -> String {
    format!("namespace={}", client.namespace.as_ref().map_or_default(ToString::to_string))
}

pub(super) fn keys(destination: &Destination) -> Vec<String> {
    let resolved: Vec<String> = destination.resolved_keys().collect();
    if resolved.is_empty() { destination.keys().collect() } else { resolved }
}

fn assignment(name: &str) -> Option<String> {
    env::var_os(name).map(|value| format!("{name}={}", value.display()))
}

fn mark(fact: &str) -> String {
    format!("{:016x}", key_hash(fact.as_bytes()))
}
