//! Finds the host that accepts writes.
//!
//! A frozen host accepts a connection and never answers. If the time were divided among the hosts, a slow one could get too little of it.
//! So each next host is tried beside those that have not answered yet, and the first success counts. A name may stand for several
//! addresses, which are tried in the same way.
//!
//! # Poolers
//! Simba sets the isolation of its transactions with `options`, which many poolers refuse. Each has its own words and its own code for
//! that. So after any refusal that `options` may explain, the same address is tried without them. Other hosts may be frozen meanwhile.

use std::{
    future::Future,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::{net::lookup_host, task::JoinSet, time::timeout};
use tokio_postgres::{
    Client, Config, Error, Socket,
    config::{Host, SslMode},
    error::SqlState,
    tls::MakeTlsConnect,
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::config::{PostgresConfig, port};

pub(crate) type Wire =
    tokio_postgres::Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

/// Why no host has accepted a connection; `None` if no attempt has ended.
pub(crate) type NotConnected = Option<Error>;

/// The hosts of a URL.
#[derive(Debug, Default)]
pub(crate) struct Hosts {
    /// The one that has accepted writes last, and how. The next connection tries it first.
    last: Mutex<(usize, Manner)>,
}

/// What an address accepts.
#[derive(Clone, Copy, Debug, Default)]
struct Manner {
    /// It refuses `options`, as poolers do.
    pooled: bool,
    /// It refuses a plain connection.
    encrypted: bool,
}

type Found = (Client, Wire, Manner);

/// Makes transactions read committed, whatever the role's default is.
const OPTIONS: &str = r"-c default_transaction_isolation=read\ committed";

impl Hosts {
    fn last(&self) -> MutexGuard<'_, (usize, Manner)> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Spreads the attempts on the hosts over `limit`. It never times out.
    pub(crate) async fn connect(
        &self,
        config: &PostgresConfig,
        tls: &MakeRustlsConnect,
        limit: Duration,
    ) -> Result<(Client, Wire), NotConnected> {
        let server = &config.server;
        let count = server.get_hosts().len();
        let (first, manner) = *self.last();
        let patience = patience(server, limit, count);
        let attempts = (0..count).map(|offset| {
            let index = (first + offset) % count;
            let mut server = server.clone();
            if let Some(password) = config.filed_password(index) {
                server.password(password);
            }
            let manner = if index == first { manner } else { Manner::default() };
            let way = Way { manner, if_refused: config.tls.if_refused, tls: tls.clone() };
            async move { connect_host(&server, index, &way, patience).await.map(|new| (index, new)) }
        });
        let (index, (client, wire, manner)) = first_success(attempts, patience).await?;
        *self.last() = (index, manner);
        Ok((client, wire))
    }
}

/// How long one attempt runs alone.
fn patience(server: &Config, left: Duration, attempts: usize) -> Duration {
    let part = left / u32::try_from(attempts).unwrap_or(u32::MAX).max(1);
    server.get_connect_timeout().map_or(part, |wanted| part.min(*wanted))
}

async fn connect_host(
    server: &Config,
    index: usize,
    way: &Way,
    patience: Duration,
) -> Result<Found, NotConnected> {
    let addresses = match server.get_hosts().get(index) {
        Some(Host::Tcp(name)) => lookup_host((name.as_str(), port(server, index))).await.ok(),
        _ => None,
    };
    let mut addresses: Vec<Option<IpAddr>> =
        addresses.into_iter().flatten().map(|address| Some(address.ip())).collect();
    if addresses.is_empty() {
        // A socket. Or the name has no address, and the driver says why.
        addresses.push(None);
    }
    let patience = patience / u32::try_from(addresses.len()).unwrap_or(u32::MAX);
    let attempts = addresses.into_iter().map(|address| {
        let (one, way) = (only(server, index, address), way.clone());
        async move { way.connect(one).await.map_err(Some) }
    });
    first_success(attempts, patience).await
}

/// How to connect to an address.
#[derive(Clone)]
struct Way {
    /// What it accepted last.
    manner: Manner,
    /// Whether to encrypt after a refusal.
    if_refused: bool,
    tls: MakeRustlsConnect,
}

impl Way {
    async fn connect(&self, mut server: Config) -> Result<Found, Error> {
        if self.manner.encrypted {
            server.ssl_mode(SslMode::Require);
        }
        let refused = match self.connect_as_is(&server, self.manner).await {
            Err(error) if self.if_refused && may_refuse_plain(&error) => error,
            connected => return connected,
        };
        if self.manner.encrypted || matches!(server.get_hosts(), [Host::Unix(_)]) {
            return Err(refused);
        }
        let encrypted = Manner { encrypted: true, ..self.manner };
        // If the server has no TLS, its first answer says more.
        let better = |error: Error| if error.as_db_error().is_some() { error } else { refused };
        self.connect_as_is(server.ssl_mode(SslMode::Require), encrypted).await.map_err(better)
    }

    async fn connect_as_is(&self, server: &Config, manner: Manner) -> Result<Found, Error> {
        if !manner.pooled {
            let own = server.get_options().map(|own| format!("{own} ")).unwrap_or_default();
            match server.clone().options(format!("{own}{OPTIONS}")).connect(self.tls.clone()).await {
                Err(error) if may_refuse_options(&error) => {}
                connected => return connected.map(|(client, wire)| (client, wire, manner)),
            }
        }
        let (client, wire) = server.connect(self.tls.clone()).await?;
        Ok((client, wire, Manner { pooled: true, ..manner }))
    }
}

/// Whether a refusal may be one of `options`. It is not if the login, the database, the number of connections or the state of the server
/// explains it. A pooler may use the code of any other error.
pub(crate) fn may_refuse_options(error: &Error) -> bool {
    let class = error.code().and_then(|code| code.code().get(..2));
    class.is_some_and(|class| !matches!(class, "28" | "3D" | "53" | "57"))
}

/// Whether a refusal may be one of a connection without TLS. The server gives it before it asks for a password.
fn may_refuse_plain(error: &Error) -> bool {
    error.code() == Some(&SqlState::INVALID_AUTHORIZATION_SPECIFICATION) || may_refuse_options(error)
}

/// The same configuration with one of its hosts.
pub(crate) fn only(server: &Config, index: usize, address: Option<IpAddr>) -> Config {
    let mut one = Config::new();
    let is_socket = match server.get_hosts().get(index) {
        Some(Host::Unix(path)) => {
            one.host_path(path);
            true
        }
        Some(Host::Tcp(name)) => {
            one.host(name);
            false
        }
        None => false,
    };
    if let Some(address) = address {
        one.hostaddr(address);
    }
    one.port(port(server, index))
        // A socket leads to this host, and knows no TLS.
        .ssl_mode(if is_socket { SslMode::Disable } else { server.get_ssl_mode() })
        .channel_binding(server.get_channel_binding())
        .target_session_attrs(server.get_target_session_attrs())
        .keepalives_idle(server.get_keepalives_idle());
    if let Some(user) = server.get_user() {
        one.user(user);
    }
    if let Some(password) = server.get_password() {
        one.password(password);
    }
    if let Some(database) = server.get_dbname() {
        one.dbname(database);
    }
    if let Some(options) = server.get_options() {
        one.options(options);
    }
    if let Some(name) = server.get_application_name() {
        one.application_name(name);
    }
    if let Some(limit) = server.get_connect_timeout() {
        one.connect_timeout(*limit);
    }
    one
}

/// Starts the next attempt when the last one has failed, or beside it after `patience`. Of several errors, that of a server says more than
/// that of a connection.
async fn first_success<T, F>(
    mut waiting: impl ExactSizeIterator<Item = F>,
    patience: Duration,
) -> Result<T, NotConnected>
where
    T: Send + 'static,
    F: Future<Output = Result<T, NotConnected>> + Send + 'static,
{
    let mut running = JoinSet::new();
    let mut failed: NotConnected = None;
    loop {
        running.extend(waiting.next());
        let ended = if waiting.len() == 0 {
            running.join_next().await
        } else {
            let Ok(ended) = timeout(patience, running.join_next()).await else { continue };
            ended
        };
        match ended {
            Some(Ok(Ok(success))) => return Ok(success),
            Some(Ok(Err(error))) if failed.as_ref().is_none_or(|error| error.as_db_error().is_none()) => {
                failed = error;
            }
            Some(_) => {}
            None => return Err(failed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_store::SIGNS_OF_LIFE;

    #[test]
    fn a_quiet_connection_to_one_of_several_hosts_sends_signs_of_life() {
        let config = PostgresConfig::from_url("postgres://app@one,two/leases").unwrap();
        let alone = only(&config.server, 1, None);
        assert_eq!((alone.get_hosts().len(), alone.get_keepalives_idle()), (1, SIGNS_OF_LIFE));
    }
}
