//! Opens the transport to one server. The driver could do that, but it accepts no TLS verifier.

use std::{io, net::IpAddr, pin::Pin, sync::Arc};

use redis::{
    AsyncConnectionConfig, RedisConnectionInfo,
    aio::{AsyncStream, MultiplexedConnection},
    io::tcp::socket2::{SockRef, TcpKeepalive},
};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Address, Endpoint, SIGNS_OF_LIFE, Tls, platform::connect_unix, tls_cause};
use tokio::{net::TcpStream, task::JoinSet};

use crate::{
    commands::Commands,
    config::{RedisConfig, Topology},
    failure::before,
};

/// A connection to one server. Dropping its last clone closes the socket, even while a request is unanswered.
#[derive(Clone)]
pub(crate) struct Dialed {
    pub(crate) commands: Commands,
    _driver: Arc<JoinSet<()>>,
}

impl Dialed {
    /// It never times out: the caller sets the limits.
    pub(crate) async fn open(config: &RedisConfig, at: &Endpoint) -> Result<Self, Failure> {
        let anonymous = RedisConnectionInfo::default().set_skip_set_lib_name();
        let settings = AsyncConnectionConfig::new().set_response_timeout(None);
        let opened =
            MultiplexedConnection::new_with_config(&anonymous, dial(config, at).await?, settings).await;
        let (connection, driver) = opened.map_err(|error| before(config, &error))?;
        let (commands, driver) = Commands::new(connection, driver);
        Ok(Self { commands, _driver: Arc::new(JoinSet::from_iter([driver])) })
    }
}

pub(crate) async fn dial(
    config: &RedisConfig,
    at: &Endpoint,
) -> Result<Pin<Box<dyn AsyncStream + Send>>, Failure> {
    let failed = |error: io::Error| match config.tls.as_ref().and_then(|tls| tls.explain(&error)) {
        Some(why) => {
            let advice = if is_announced_by_ip(config, at) { ANNOUNCE_HOSTNAMES } else { "" };
            Failure::new(
                FailureKind::Unreachable,
                Effect::None,
                format!("{}: {why}{advice}", config.display_name()),
            )
            .caused_by(tls_cause(&error))
        }
        None => before(config, &error.into()),
    };

    Ok(match (at, config.tls.as_ref().map(Tls::load).transpose()?) {
        (Endpoint::Socket(path), _) => Box::pin(connect_unix(path).await.map_err(failed)?),
        (Endpoint::Tcp(at), None) => Box::pin(tcp(at).await.map_err(failed)?),
        (Endpoint::Tcp(at), Some(tls)) => {
            let mut secured = tls.handshake(&at.host, tcp(at).await.map_err(failed)?).await;
            for name in other_names(config, at) {
                if secured.is_err() {
                    secured = tls.handshake(name, tcp(at).await.map_err(failed)?).await;
                }
            }
            Box::pin(secured.map_err(failed)?)
        }
    })
}

const ANNOUNCE_HOSTNAMES: &str = "; the Sentinels announce this IP address, so if the certificate has only host names, \
    monitor the master by its name, and set resolve-hostnames and announce-hostnames to yes on each Sentinel";

fn is_announced_by_ip(config: &RedisConfig, at: &Endpoint) -> bool {
    let is_ip = matches!(at, Endpoint::Tcp(at) if at.host.parse::<IpAddr>().is_ok());
    is_ip && matches!(config.topology, Topology::Sentinel(_)) && !config.servers.contains(at)
}

/// The names that a certificate may have instead of this address. A managed Cluster announces its nodes by IP
/// address, and gives all of them the certificate for the name in the URL.
fn other_names<'a>(config: &'a RedisConfig, at: &Address) -> Vec<&'a str> {
    let is_ip = |host: &str| host.parse::<IpAddr>().is_ok();
    if config.topology != Topology::Cluster || !is_ip(&at.host) {
        return Vec::new();
    }

    let name = |server: &'a Endpoint| match server {
        Endpoint::Tcp(listed) if !is_ip(&listed.host) => Some(listed.host.as_str()),
        Endpoint::Tcp(_) | Endpoint::Socket(_) => None,
    };
    config.servers.iter().filter_map(name).collect()
}

async fn tcp(at: &Address) -> io::Result<TcpStream> {
    let stream = at.connect().await?;
    let probes = TcpKeepalive::new().with_time(SIGNS_OF_LIFE).with_interval(SIGNS_OF_LIFE);
    SockRef::from(&stream).set_tcp_keepalive(&probes).map(|()| stream)
}
