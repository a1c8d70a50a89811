//! The store that the settings name.

pub(crate) mod client;
pub(crate) mod events;
pub(crate) mod identity;

use std::{fs, net::ToSocketAddrs, path::PathBuf, sync::Arc, thread};

use simba::{
    Builder, Inspector, Simba, StoreOptions,
    backend::{DynBackend, Owner},
    inspecting::{Identity, IdentityState},
};
use tokio::sync::oneshot;

use crate::{
    exit::{DENIED, Exit, UNAVAILABLE, USAGE},
    output::log,
    process::runtime::{OPENED, block_on},
    settings::{Settings, suggested_file},
};

/// How to open the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Open {
    /// Create it if it is missing.
    Create,
    /// Fail if it is missing.
    Existing,
    /// Find the faults that show without a connection.
    Check,
}

/// Fails if the store is not the one that `store_id` names. Clients and inspectors check that themselves, and
/// continually.
pub(crate) fn check_id(settings: &Settings, must_answer: bool) -> Result<(), Exit> {
    let Some(id) = settings.client.store_id else { return Ok(()) };
    let inspector = inspector(settings)?;
    match block_on(async { Ok(inspector.identity().await?) }) {
        Err(_) if !must_answer => Ok(()),
        found => found?.check(Some(id)).map_err(|failure| Exit::from(&failure)),
    }
}

/// Opens the store that the settings name, for direct calls. The caller compares `store_id`.
pub(crate) fn open_unchecked(settings: &Settings, how: Open) -> Result<Arc<dyn DynBackend>, Exit> {
    let options = options(settings, how)?;
    let store = simba::connecting::open_store(&settings.url, &options)?;

    OPENED.with_borrow_mut(|opened| opened.push(Arc::downgrade(&store)));
    Ok(store)
}

/// This process, as the owner of a session that it opens without a client.
pub(crate) fn owner(settings: &Settings) -> Owner {
    let node = settings.node.clone();
    Owner { host: node.clone(), node, pid: std::process::id(), version: env!("CARGO_PKG_VERSION").into() }
}

/// A client on the store that the settings name.
pub(crate) fn client(settings: &Settings) -> Result<Builder, Exit> {
    let options = options(settings, Open::Create)?;
    Simba::builder_with(&settings.url, &options).map_err(Exit::from)
}

fn options(settings: &Settings, how: Open) -> Result<StoreOptions, Exit> {
    if !settings.has_store() {
        return Err(Exit::new(USAGE, "no store is set"));
    }

    let missing = file_at(&settings.url).filter(|file| matches!(file.try_exists(), Ok(false)));
    if let Some(file) = missing.filter(|_| how != Open::Check) {
        let absent = Identity::new(format!("sqlite:{}", file.display()), IdentityState::Absent);
        absent.check(settings.client.store_id).map_err(|failure| Exit::from(&failure))?;
    }
    if how == Open::Create
        && let Some(file) = suggested_file().filter(|file| Some(file) == file_at(&settings.url).as_ref())
        && let Some(directory) = file.parent()
    {
        fs::create_dir_all(directory).map_err(|error| {
            let text =
                format!("cannot create {}: {error}; use --url sqlite:/path/to.db", directory.display());
            Exit::new(DENIED, text)
        })?;
    }
    Ok(settings.store_options().create(how != Open::Existing))
}

/// Opens the store to read its leases.
pub(crate) fn inspector(settings: &Settings) -> Result<Inspector, Exit> {
    let inspector = Inspector::new(open_unchecked(settings, Open::Existing)?).limit(settings.connect_timeout);
    let inspector = inspector.compare_hosts(settings.url.contains(','));
    Ok(match settings.client.store_id {
        Some(id) => inspector.store_id(id),
        None => inspector,
    })
}

/// The file that is the store, if this is the URL of one.
pub(crate) fn file_at(url: &str) -> Option<PathBuf> {
    simba::sqlite::SqliteConfig::from_url(url).ok().map(|config| config.path().to_owned())
}

/// Whether none of the URL's host names resolves. Waiting does not help then.
pub(crate) async fn has_unknown_servers(url: &str) -> bool {
    let names = simba::destination(url, None).map_or_default(|found| found.host_names());
    if names.is_empty() {
        return false;
    }

    let (found, answer) = oneshot::channel();
    let thread = thread::Builder::new().name("simba-names".to_owned()).spawn(move || {
        let is_unknown = |name: &String| (name.as_str(), 0).to_socket_addrs().is_err();
        // The caller may have gone.
        found.send(names.iter().all(is_unknown)).ok();
    });

    thread.is_ok() && answer.await.unwrap_or(false)
}

/// Tolerates failures of a store that is read again and again, once it has answered.
#[derive(Debug, Default)]
pub(crate) struct StoreRetries {
    answered: bool,
    failing: bool,
}

impl StoreRetries {
    /// Returns the answer; `None` for a failure that may pass.
    pub(crate) fn take<T>(&mut self, answer: Result<T, simba::Error>) -> Result<Option<T>, Exit> {
        let is_other = matches!(&answer, Err(simba::Error::Store(failure)) if failure.is_other_store());
        match answer.map_err(Exit::from) {
            Ok(answer) => {
                self.answered = true;
                if std::mem::take(&mut self.failing) {
                    log::info("the store is reachable again");
                }
                Ok(Some(answer))
            }
            Err(exit) if self.answered && !is_other && exit.code == UNAVAILABLE => {
                if !std::mem::replace(&mut self.failing, true) {
                    log::warn(format!("cannot read the store; retrying: {}", exit.message));
                }
                Ok(None)
            }
            Err(exit) => Err(exit),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_name_that_leads_nowhere_is_unknown() {
        for url in ["redis://no-such-host.invalid", "postgres://a:b@no-such-host.invalid:99/x"] {
            assert!(has_unknown_servers(url).await, "{url}");
        }
        for url in
            ["redis://no-such-host.invalid,localhost:7", "zk://127.0.0.1/x", "etcd://[::1]:5", "sqlite:a.db"]
        {
            assert!(!has_unknown_servers(url).await, "{url}");
        }
        assert!(!has_unknown_servers("postgres://%2Frun%2Fpostgresql/x").await);
    }
}
