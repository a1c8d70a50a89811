//! The configuration of a store.

use std::sync::{Arc, atomic::AtomicBool};

use simba_backend::Namespace;
use simba_connect::{Destination, Endpoint, Password, Tls, credentials::PasswordSource};

/// The configuration of a MySQL or MariaDB store. Its `Debug` output shows no password.
///
/// ```
/// use simba_sql::mysql::MysqlConfig;
///
/// let config = MysqlConfig::from_url("mysql://app:secret@db.example/app")?.namespace("staging".parse()?);
/// assert!(!format!("{config:?}").contains("secret"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to MysqlBackend::new"]
pub struct MysqlConfig {
    pub(crate) server: Endpoint,
    /// Further hosts, one of which may accept writes instead.
    pub(crate) others: Vec<Endpoint>,
    pub(crate) user: String,
    pub(crate) password: Option<Password>,
    pub(crate) password_source: PasswordSource,
    pub(crate) database: String,
    pub(crate) tls: Option<Tls>,
    /// Whether a server without TLS is accepted too.
    pub(crate) tls_is_optional: bool,
    /// Whether a login has found that `server` offers TLS.
    pub(crate) offers_tls: Arc<AtomicBool>,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) create: bool,
    pub(crate) terminate: bool,
    pub(crate) broadcast: bool,
}

impl MysqlConfig {
    /// Where this configuration leads.
    pub fn destination(&self) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            server,
            others,
            database,
            namespace,
            tls: _,
            user: _,
            password: _,
            password_source: _,
            tls_is_optional: _,
            offers_tls: _,
            create: _,
            terminate: _,
            broadcast: _,
        } = self;

        Destination::new("mysql", others.iter().chain([server]))
            .within(Some(database))
            .within(namespace.as_ref())
    }

    simba_connect::config_setters!(password_source, namespace, create, terminate);

    /// This configuration with a password from its source.
    pub(crate) fn with_password(&self, fetched: Option<String>) -> Self {
        Self { password: fetched.map(Password).or_else(|| self.password.clone()), ..self.clone() }
    }

    /// Sets whether a waiting client reads its leases five times a second, to learn of releases. By default
    /// it does. Otherwise a handover takes up to a renew interval.
    pub const fn broadcast(mut self, broadcast: bool) -> Self {
        self.broadcast = broadcast;
        self
    }

    /// The server, as messages name it.
    pub(crate) fn display_name(&self) -> String {
        match &self.server {
            Endpoint::Tcp(_) => format!("MySQL at {}/{}", self.hosts(), self.database),
            Endpoint::Socket(path) => format!("MySQL at {}, database {}", path.display(), self.database),
        }
    }

    /// The servers, with commas between them.
    pub(crate) fn hosts(&self) -> String {
        let others = self.others.iter().map(|server| format!(",{server}"));
        others.fold(self.server.to_string(), |all, other| all + &other)
    }
}
