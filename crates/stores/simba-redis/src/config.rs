//! The configuration of a store.

use simba_backend::Namespace;
use simba_connect::{Destination, Endpoint, Password, Tls, credentials::PasswordSource};

/// How the store chooses a new token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tokens {
    /// The last token plus one. Such tokens repeat after the server has lost writes.
    Counter,
    /// The server's time in microseconds, or the last token plus one if that is higher. Such tokens rise even
    /// if the server has lost writes, unless its clock is behind by more than the length of a term.
    #[default]
    Clock,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Topology {
    Alone,
    /// The name of the master.
    Sentinel(String),
    Cluster,
}

/// The configuration of a Redis store. Its `Debug` output shows no password.
///
/// ```
/// use simba_redis::{RedisConfig, Tokens};
///
/// let config = RedisConfig::from_url("redis://app:secret@leases.example:6380/2")?.tokens(Tokens::Counter);
/// assert!(!format!("{config:?}").contains("secret"));
/// # Ok::<(), simba_redis::UrlError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to RedisBackend::new"]
pub struct RedisConfig {
    pub(crate) topology: Topology,
    pub(crate) servers: Vec<Endpoint>,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<Password>,
    pub(crate) password_source: PasswordSource,
    pub(crate) db: i64,
    pub(crate) tls: Option<Tls>,
    pub(crate) prefix: String,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) tokens: Tokens,
    pub(crate) restart_wait: bool,
    pub(crate) broadcast: bool,
}

impl RedisConfig {
    /// Where this configuration leads.
    pub fn destination(&self) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            topology,
            servers,
            db,
            prefix,
            namespace,
            tls: _,
            user: _,
            password: _,
            password_source: _,
            tokens: _,
            restart_wait: _,
            broadcast: _,
        } = self;

        let kind = match topology {
            Topology::Alone => "redis",
            Topology::Sentinel(master) => &format!("redis+sentinel/{master}"),
            Topology::Cluster => "redis+cluster",
        };

        Destination::new(kind, servers).within(Some(db)).within(Some(prefix)).within(namespace.as_ref())
    }

    simba_connect::config_setters!(password_source, namespace, broadcast);

    /// Sets how the store chooses tokens.
    pub const fn tokens(mut self, tokens: Tokens) -> Self {
        self.tokens = tokens;
        self
    }

    /// Sets whether the store grants no lease for one lease duration after a restart, a failover or a flush
    /// of the server. It is on by default. Turn it off only for a test server, or one that syncs every write.
    pub const fn restart_wait(mut self, on: bool) -> Self {
        self.restart_wait = on;
        self
    }

    /// The prefix of all keys, with the namespace.
    #[must_use]
    pub fn prefix(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{}{namespace}/", self.prefix),
            None => self.prefix.clone(),
        }
    }

    /// This configuration with a password from its source.
    pub(crate) fn with_password(&self, fetched: Option<String>) -> Self {
        Self { password: fetched.map(Password).or_else(|| self.password.clone()), ..self.clone() }
    }

    /// The servers, as messages name them.
    pub(crate) fn display_name(&self) -> String {
        let hosts: Vec<_> = self.servers.iter().map(ToString::to_string).collect();
        match &self.topology {
            Topology::Alone => format!("Redis at {}", hosts.join(",")),
            Topology::Sentinel(master) => {
                format!("Redis master {master:?} of the Sentinels at {}", hosts.join(","))
            }
            Topology::Cluster => format!("Redis Cluster at {}", hosts.join(",")),
        }
    }

    /// The store in a message about its master, so that nobody looks for the fault in the hosts of the URL.
    pub(crate) fn display_name_with_master(&self, at: &Endpoint) -> String {
        if self.topology == Topology::Alone {
            return self.display_name();
        }
        format!("{}: the announced master {at}", self.display_name())
    }
}
