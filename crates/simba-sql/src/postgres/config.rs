//! The configuration of a store.

use std::{fmt, path::PathBuf};

use simba_backend::Namespace;
use simba_store::CertificateCheck;
use tokio_postgres::config::{Config, Host, SslMode};

use super::passfile::{self, Login};

/// The CAs to trust.
#[derive(Clone, Debug)]
pub(crate) enum Roots {
    /// Those of the system, and of a file.
    System {
        more: Option<PathBuf>,
    },
    File(PathBuf),
}

#[derive(Clone, Debug)]
pub(crate) struct Tls {
    /// Whether to encrypt after the server has refused a plain connection.
    pub(crate) if_refused: bool,
    pub(crate) check: CertificateCheck,
    pub(crate) roots: Roots,
    /// The client's certificate and its key.
    pub(crate) identity: Option<(PathBuf, PathBuf)>,
}

/// The configuration of a PostgreSQL store. Its `Debug` output shows no password.
///
/// ```
/// use simba_sql::postgres::PostgresConfig;
///
/// let config = PostgresConfig::from_url("postgres://app:secret@db.example/app")?.namespace("staging".parse()?);
/// assert!(!format!("{config:?}").contains("secret"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
#[must_use = "pass it to PostgresBackend::new"]
pub struct PostgresConfig {
    pub(crate) server: Config,
    pub(crate) tls: Tls,
    /// The password file.
    pub(crate) passwords: Option<PathBuf>,
    pub(crate) broadcast: bool,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) create: bool,
}

impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PostgresConfig")
            .field("server", &self.shown())
            .field("user", &self.server.get_user())
            .field("password", &self.server.get_password().map(|_| "hidden"))
            .field("encrypts", &self.encrypts())
            .field("tls", &self.tls)
            .field("broadcast", &self.broadcast)
            .field("namespace", &self.namespace)
            .field("create", &self.create)
            .finish()
    }
}

impl PostgresConfig {
    /// Separates the leases from those of other namespaces in the same tables.
    pub fn namespace(mut self, namespace: Namespace) -> Self {
        self.namespace = Some(namespace);
        self
    }

    /// Sets whether the first session creates missing tables. By default it does.
    pub const fn create(mut self, create: bool) -> Self {
        self.create = create;
        self
    }

    /// Sets whether waiting clients learn of a release at once.
    pub const fn broadcast(mut self, broadcast: bool) -> Self {
        self.broadcast = broadcast;
        self
    }

    pub(crate) fn encrypts(&self) -> bool {
        self.server.get_ssl_mode() != SslMode::Disable
    }

    /// The servers, as messages name them.
    pub(crate) fn shown(&self) -> String {
        format!("PostgreSQL at {}", self.place())
    }

    /// The port of one of the hosts. A single port counts for all of them.
    pub(crate) fn port(&self, index: usize) -> u16 {
        let ports = self.server.get_ports();
        ports.get(index).or(ports.first()).copied().unwrap_or(5432)
    }

    /// One of the hosts, with its port.
    pub(crate) fn address(&self, index: usize) -> String {
        format!("{}:{}", self.host(index), self.port(index))
    }

    /// The servers and the database.
    pub(crate) fn place(&self) -> String {
        let hosts = (0..self.server.get_hosts().len()).map(|index| self.address(index));
        format!("{}/{}", hosts.collect::<Vec<_>>().join(","), self.database())
    }

    /// The name of a host, or the folder of its socket.
    fn host(&self, index: usize) -> String {
        match self.server.get_hosts().get(index) {
            Some(Host::Tcp(name)) => name.clone(),
            Some(Host::Unix(path)) => path.display().to_string(),
            None => String::new(),
        }
    }

    fn database(&self) -> &str {
        self.server.get_dbname().or(self.server.get_user()).unwrap_or_default()
    }

    /// The password for a host from the password file, unless the URL has one.
    pub(crate) fn filed_password(&self, index: usize) -> Option<String> {
        if self.server.get_password().is_some() {
            return None;
        }
        let login = Login {
            host: &self.host(index),
            port: self.port(index),
            database: self.database(),
            user: self.server.get_user().unwrap_or_default(),
        };
        passfile::find(self.passwords.as_ref()?, &login)
    }
}
