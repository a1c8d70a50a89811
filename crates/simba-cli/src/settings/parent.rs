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

use super::{
    keys::PARENT_MARKS,
    sources::{Kind, Sources},
};
use crate::{
    exit::{Exit, OTHER_STORE, USAGE},
    output::log,
};

const ADVICE: &str =
    "give the outer simba --keep-url, or choose this one's store with --url, --config or SIMBA_CONFIG";

/// Precedes the store's ID among the marks.
const ID_PREFIX: &str = "id=";

/// The ID of the store that this process uses, once it has learned it.
static STORE_ID: Mutex<Option<StoreId>> = Mutex::new(None);

/// Later commands and hooks get this ID.
pub(crate) fn note_store_id(id: StoreId) {
    *STORE_ID.lock() = Some(id);
}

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
    /// explicit choice. Two URLs may lead to one store, so `client` gets the parent's ID as its `store_id`.
    pub(super) fn compare(
        &self,
        url: &str,
        destination: Option<&Destination>,
        client: &mut ClientSettings,
        sources: &mut Sources,
    ) {
        let origin_if_found = |key| {
            let source = sources.source_of(key).filter(|source| source.kind == Kind::Found)?;
            Some(source.value(key)?.origin.clone())
        };
        let is_same_place = destination.map_or_default(keys).iter().any(|key| self.has(key));

        // A parent's namespace is in a variable, which overrides every file.
        let has_none = env::var_os("SIMBA_NAMESPACE").is_some_and(|name| name.is_empty());
        if let Some(origin) = origin_if_found("namespace").filter(|_| is_same_place && has_none) {
            return sources.refuse(format!(
                "{origin}: this sets a namespace, but the simba under which the command runs has none, so their leases \
                 would not exclude each other; if you mean that, pass --namespace, and otherwise set SIMBA_CONFIG to \
                 the settings file of the outer simba"
            ));
        }

        let Some(origin) = origin_if_found("url") else { return };
        let refusal = format!(
            "{origin}: this names another store than that of the simba under which the command runs, so their leases \
             would not exclude each other; {ADVICE}"
        );

        // Each namespace has its own ID.
        let keeps_namespace = self.has(&namespace(client)) || origin_if_found("namespace").is_some();
        match (self.store_id().filter(|_| keeps_namespace), client.store_id) {
            (Some(id), None) => {
                client.store_id = Some(id);
                OTHER_STORE.get_or_init(|| Exit::new(USAGE, refusal));
            }
            (Some(id), Some(own)) if own != id && origin_if_found("store_id").is_some() => {
                sources.refuse(refusal)
            }
            (Some(_), Some(_)) => {}
            // Without an ID, only a SQLite file in place of a server is surely another store.
            (None, _) if is_same_place => {}
            (None, _) if self.has(SHARED) && url.starts_with("sqlite:") => sources.refuse(refusal),
            (None, _) => log::warn(format!(
                "{origin}: this may name another store than that of the simba under which the command runs, and their \
                 IDs cannot be compared; {ADVICE}"
            )),
        }
    }

    fn store_id(&self) -> Option<StoreId> {
        self.marks.split(',').find_map(|mark| mark.strip_prefix(ID_PREFIX)?.parse().ok())
    }

    fn has(&self, fact: &str) -> bool {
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

fn namespace(client: &ClientSettings) -> String {
    format!("namespace={}", client.namespace.as_ref().map_or_default(ToString::to_string))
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
