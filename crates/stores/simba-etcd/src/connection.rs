//! Connections to a member of the cluster.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{
    Address, Connector, Counted, Deadline, Demand, Link, Pool, SIGNS_OF_LIFE, TCP_CONNECT, Tls, unreadable,
    with_sources,
};
use tokio::time::timeout_at;
use tonic::transport::{Channel, ClientTlsConfig, Endpoint, Identity};

use crate::{
    config::EtcdConfig,
    failure::{Fault, before, during, has_forgotten_user, is_answer, timed_out, unreached},
    rpc::{AuthenticateRequest, Client, RangeRequest},
};

/// The state that all connections of a store share.
#[derive(Debug)]
pub(crate) struct Members {
    pub(crate) link: Link,
    /// The cluster id; 0 until a member has reported it.
    ///
    /// A member whose disk was replaced may have formed an empty cluster of its own, and a host name may one
    /// day resolve to another cluster. So a store stays with its first cluster. Restoring a backup changes
    /// the id on all members, so the store accepts a new id from a majority.
    cluster: AtomicU64,
}

impl Default for Members {
    fn default() -> Self {
        Self { link: Link::with_cheap_logins(), cluster: AtomicU64::new(0) }
    }
}

impl Members {
    /// Whether `cluster` is the store's cluster. The first call adopts it.
    fn knows(&self, cluster: u64) -> bool {
        let known = self.cluster.compare_exchange(0, cluster, Ordering::Relaxed, Ordering::Relaxed);
        known.map_or_else(|known| known == cluster, |_| true)
    }
}

pub(crate) type Connection = Pool<EtcdConnector>;

pub(crate) struct EtcdConnector {
    pub(crate) config: Arc<EtcdConfig>,
    pub(crate) members: Arc<Members>,
}

impl EtcdConnector {
    /// Runs a login to one member when the dialer allows it.
    pub(crate) async fn log_in<T, F>(
        &self,
        at: &Address,
        demand: Demand,
        login: fn(Arc<EtcdConfig>, Address) -> F,
    ) -> Result<Counted<T>, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let endpoint = simba_connect::Endpoint::Tcp(at.clone());
        let login = || login(Arc::clone(&self.config), at.clone());
        self.link().dialer().log_in_by_name(&endpoint, demand, login).await
    }
}

impl Connector for EtcdConnector {
    /// A client, and the index of its member.
    type Connection = (Client, usize);
    type Error = Fault;

    fn link(&self) -> &Link {
        &self.members.link
    }

    fn shown(&self) -> String {
        self.config.display_name()
    }

    /// Connects to a member of the store's cluster that has a quorum.
    async fn dial(connector: &Arc<Self>, demand: Demand) -> Result<Counted<Self::Connection>, Failure> {
        let addresses = &connector.config.addresses;
        let clusters: &Mutex<Vec<u64>> = &Mutex::default();
        let attempt = |index: usize| async move {
            let client = connector.log_in(&addresses[index], demand, connect).await?;
            let cluster = client.cluster();
            let mut clusters = clusters.lock();
            clusters.push(cluster);
            if clusters.iter().filter(|other| **other == cluster).count() * 2 > addresses.len() {
                connector.members.cluster.store(cluster, Ordering::Relaxed);
            }
            if connector.members.knows(cluster) {
                Ok(client.map(|client| (client, index)))
            } else {
                Err(foreign(&addresses[index]))
            }
        };
        connector.link().hosts.dial(addresses.len(), attempt).await
    }

    fn failed(&self, fault: Fault) -> (Failure, bool) {
        match fault {
            Fault::Status(error) => (during(&self.config, &error), is_answer(&error)),
            Fault::Unreadable(what) => (unreadable(self.config.display_name(), what), true),
            Fault::Refused(failure) => (failure, true),
        }
    }

    fn timed_out(&self, effect: Effect) -> Failure {
        timed_out(&self.config, effect)
    }
}

/// Runs `act` on a connection, within `limit`. If the member fails, the next connection tries another one
/// first.
pub(crate) async fn call<T, F>(
    slot: &Connection,
    limit: Duration,
    act: impl Fn(Client) -> F,
) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Fault>>,
{
    let connector = slot.connector();
    let deadline = Deadline::after(limit);
    let mut may_log_in_again = connector.config.user.is_some();

    loop {
        let mut open = slot.checkout(deadline).await?;
        open.pipeline();
        let outcome = timeout_at(deadline.0, act(open.0.clone())).await;

        match &outcome {
            // The member has rejected an expired authentication token, and done nothing. A new connection
            // gets a new token.
            Ok(Err(Fault::Status(error))) if has_forgotten_user(error) && may_log_in_again => {
                may_log_in_again = false;
                continue;
            }
            Ok(Err(Fault::Status(error))) if is_answer(error) => {}
            Ok(Err(Fault::Status(_))) | Err(_) => {
                connector.link().hosts.demote(open.1, connector.config.addresses.len());
            }
            Ok(_) => {}
        }

        return open.finish(outcome);
    }
}

fn foreign(at: &Address) -> Failure {
    let text = format!(
        "{at} belongs to a different cluster than the previous member, and does not know its leases; add it to that cluster, or remove \
         it from the URL"
    );
    Failure::new(FailureKind::Unreachable, Effect::None, text)
}

/// Connects to one member, and tests it with a quorum read. So a member that is stalled, is partitioned or
/// requires a password fails before a call is sent, and the call certainly had no effect.
async fn connect(config: Arc<EtcdConfig>, at: Address) -> Result<Client, Failure> {
    let mut client = reach(&config, &at, false).await?;
    let key = format!("{}w", config.prefix()).into();
    let test = RangeRequest { key, count_only: true, ..RangeRequest::default() };
    let tested = client.call(test).await.map_err(|error| before(&config, &error))?;
    Ok(client.tested(tested.header))
}

/// Connects to one member without testing it. A `lasting` connection carries watches, so it sends HTTP/2
/// pings: otherwise a dead member would look like an idle one.
pub(crate) async fn reach(config: &EtcdConfig, at: &Address, lasting: bool) -> Result<Client, Failure> {
    let unsuitable = |text: String| Failure::new(FailureKind::Unsuitable, Effect::None, text);

    let scheme = if config.tls.is_some() { "https" } else { "http" };
    let uri = format!("{scheme}://{at}");
    let endpoint = Endpoint::from_shared(uri).map_err(|error| unsuitable(format!("{at}: {error}")))?;
    let mut endpoint =
        endpoint.connect_timeout(TCP_CONNECT).tcp_nodelay(true).tcp_keepalive(Some(SIGNS_OF_LIFE));

    if lasting {
        // A member rejects clients that ping more often than every five seconds.
        endpoint = endpoint
            .http2_keep_alive_interval(Duration::from_secs(6))
            .keep_alive_timeout(Duration::from_secs(4));
    }
    if let Some(tls) = &config.tls {
        endpoint = encrypted(endpoint, tls)?;
    }

    let channel: Channel = endpoint.connect().await.map_err(|error| unreached(config, at, &error))?;
    let mut client = Client::new(channel);

    if let Some((name, password)) = &config.user {
        let attempt = |fetched: Option<String>| {
            let login = AuthenticateRequest {
                name: name.clone(),
                password: fetched.unwrap_or_else(|| password.0.clone()),
            };
            let mut client = client.clone();
            async move { client.call(login).await.map_err(|error| before(config, &error)) }
        };
        let session = config.password_source.log_in(attempt).await?;
        let token = session.token.parse();
        client = client.with_user(
            token.map_err(|_| unsuitable(format!("{at}: its authentication token is not valid text")))?,
        );
    }

    Ok(client)
}

fn encrypted(endpoint: Endpoint, tls: &Tls) -> Result<Endpoint, Failure> {
    let loaded = tls.load()?;
    let mut settings = ClientTlsConfig::new();
    if let Some((cert, key)) = &loaded.identity {
        settings = settings.identity(Identity::from_pem(cert, key));
    }
    endpoint.tls_config_with_verifier(settings, Arc::clone(&loaded.verifier)).map_err(|error| {
        let why = tls.explain(&error).unwrap_or_else(|| with_sources(format!("TLS: {error}"), &error));
        Failure::new(FailureKind::Unsuitable, Effect::None, why)
    })
}
