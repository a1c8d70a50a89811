//! The configuration of a store.

use std::path::PathBuf;

use simba_backend::{Failure, Namespace};
use simba_connect::{Address, Destination, Tls, credentials::PasswordSource};
use tokio_postgres::config::Config;
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{
    login_options::setting,
    passfile::{self, Login},
};
use crate::postgres_schema::SchemaName;

/// The configuration of a PostgreSQL store. Its `Debug` output shows no password.
///
/// ```
/// use simba_sql::postgres::PostgresConfig;
///
/// let config =
///     PostgresConfig::from_url("postgres://app:secret@db.example/app")?.namespace("staging".parse()?);
/// assert!(!format!("{config:?}").contains("secret"));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to PostgresBackend::new"]
pub struct PostgresConfig {
    /// The driver's settings, without a host.
    pub(crate) server: Config,
    /// A host that begins with a slash is the directory of a socket.
    pub(crate) hosts: Vec<Address>,
    pub(crate) tls: Tls,
    /// Whether the TLS handshake names the host (SNI).
    pub(crate) sends_host_name: bool,
    /// The password file.
    pub(crate) passwords: Option<PathBuf>,
    pub(crate) password_source: PasswordSource,
    pub(crate) broadcast: bool,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) create: bool,
    pub(crate) terminate: bool,
    pub(crate) schema: Option<SchemaName>,
}

impl PostgresConfig {
    simba_connect::config_setters!(password_source, namespace, create, terminate, broadcast);

    /// The schema that the URL names. Without one, the `search_path` finds Simba's tables.
    #[must_use]
    pub const fn schema(&self) -> Option<&SchemaName> {
        self.schema.as_ref()
    }

    /// Where this configuration leads.
    pub fn destination(&self) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            server,
            hosts,
            schema,
            namespace,
            tls: _,
            sends_host_name: _,
            passwords: _,
            password_source: _,
            broadcast: _,
            create: _,
            terminate: _,
        } = self;

        let servers = hosts.iter().map(|at| {
            if is_socket(at) { format!("{}/.s.PGSQL.{}", at.host, at.port) } else { at.to_string() }
        });

        // A URL that only repeats the default search path selects no other tables.
        let search_path = || setting(server.get_options()?, "search_path");
        let schemas = schema.as_ref().map(ToString::to_string).or_else(search_path).unwrap_or_default();
        let schemas = schemas.split(',').map(|name| name.trim_matches([' ', '"']));
        let schemas: Vec<_> = schemas.filter(|name| !["$user", "public"].contains(name)).collect();

        Destination::new("postgres", servers)
            .within(Some(self.database()))
            .within(Some(schemas.join(",")))
            .within(namespace.as_ref())
    }

    /// The driver's TLS, with the files as they are now.
    pub(crate) fn tls_connector(&self) -> Result<MakeRustlsConnect, Failure> {
        let mut client = (*self.tls.load()?.client).clone();
        client.enable_sni = self.sends_host_name;
        Ok(MakeRustlsConnect::new(client))
    }

    /// The servers, as messages name them.
    pub(crate) fn display_name(&self) -> String {
        format!("PostgreSQL at {}", self.place())
    }

    /// One of the hosts, with its port.
    pub(crate) fn address(&self, index: usize) -> String {
        format!("{}:{}", self.hosts[index].host, self.hosts[index].port)
    }

    /// The servers and the database.
    pub(crate) fn place(&self) -> String {
        let hosts = (0..self.hosts.len()).map(|index| self.address(index));
        format!("{}/{}", hosts.collect::<Vec<_>>().join(","), self.database())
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
            host: &self.hosts[index].host,
            port: self.hosts[index].port,
            database: self.database(),
            user: self.server.get_user().unwrap_or_default(),
        };
        passfile::find(self.passwords.as_ref()?, &login)
    }
}

pub(super) fn is_socket(at: &Address) -> bool {
    at.host.starts_with('/')
}
