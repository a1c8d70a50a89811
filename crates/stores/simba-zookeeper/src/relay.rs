//! Encrypts the traffic of the client library.
//!
//! The library can speak TLS itself. But then it brings a second provider of cryptography into every program,
//! and libraries that take the only provider panic. It also hides why a handshake failed. So it speaks to a
//! port of this process on the loopback interface, and the relay behind that port speaks TLS with the server.
//!
//! Such a port needs two protections:
//!
//! * **Nobody else on this host may use it**, and with it the certificate that the relay shows. So the
//!   library begins each connection with a secret of this process, in a request of the scheme `ip`. Every
//!   server accepts that scheme, and it gives no right. The relay connects to no server before it has read
//!   the secret.
//! * **Nobody else may get the port while the library still uses it**, because the library would send its
//!   password there. So the relay keeps the port until the library has ended its session, and makes no more
//!   connections.

use std::{io, net::Ipv4Addr, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Address, Tls, random};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy, split},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use zookeeper_client::StateWatcher;

use crate::tls::{dial, refused};

/// The longest time for the beginning of a connection, on either side.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(4);
/// The longest request at the beginning of a connection.
const MAX_HANDSHAKE_BYTES: u32 = 1_024;

/// Why the last TLS connection failed; nothing if it succeeded.
#[derive(Clone, Debug, Default)]
pub(crate) struct LastRefusal(Arc<Mutex<Option<Failure>>>);

impl LastRefusal {
    pub(crate) fn why(&self) -> Option<Failure> {
        self.0.lock().clone()
    }

    fn set(&self, why: Option<Failure>) {
        *self.0.lock() = why;
    }
}

/// A port for each server. Dropping the relay closes them.
pub(crate) struct TlsRelay {
    ports: Vec<u16>,
    secret: [u8; 16],
    refusal: LastRefusal,
    routes: JoinSet<()>,
}

/// Forwards one local port to one server.
#[derive(Clone)]
struct Route {
    to: Address,
    tls: Tls,
    secret: [u8; 16],
    refusal: LastRefusal,
}

impl TlsRelay {
    pub(crate) async fn open(servers: &[Address], tls: &Tls) -> Result<Self, Failure> {
        let failed = |error: &dyn std::fmt::Display| {
            let text = format!("cannot open a local port for TLS: {error}");
            Failure::new(FailureKind::Unreachable, Effect::None, text)
        };
        tls.load()?;
        let secret = random()?;
        let refusal = LastRefusal::default();
        let mut relay = Self { ports: Vec::new(), secret, refusal, routes: JoinSet::new() };
        for to in servers {
            let listener =
                TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(|error| failed(&error))?;
            relay.ports.push(listener.local_addr().map_err(|error| failed(&error))?.port());
            let to = to.clone();
            let tls = tls.clone();
            let refusal = relay.refusal.clone();
            relay.routes.spawn(Route { to, tls, secret, refusal }.serve(listener));
        }
        Ok(relay)
    }

    /// The ports, in the form of the client library.
    pub(crate) fn hosts(&self) -> String {
        let hosts: Vec<_> = self.ports.iter().map(|port| format!("{}:{port}", Ipv4Addr::LOCALHOST)).collect();
        hosts.join(",")
    }

    /// The client library must send it first, in a request of the scheme `ip`.
    pub(crate) const fn secret(&self) -> &[u8] {
        &self.secret
    }

    pub(crate) fn last_refusal(&self) -> LastRefusal {
        self.refusal.clone()
    }

    /// Keeps the ports until the session is over.
    pub(crate) fn keep(self, mut session: StateWatcher) {
        tokio::spawn(async move {
            while !session.peek_state().is_terminated() {
                session.changed().await;
            }
            drop(self);
        });
    }
}

impl Route {
    async fn serve(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => match accepted {
                    Ok((client, _)) => drop(connections.spawn(self.clone().pass(client))),
                    // The process may have no free file descriptor now.
                    Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    /// Passes bytes on in both directions. If one side ends its connection, the relay ends the other.
    async fn pass(self, mut client: TcpStream) {
        let Ok(Ok(greeting)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, self.greeting(&mut client)).await
        else {
            return;
        };

        let dialled = tokio::time::timeout(HANDSHAKE_TIMEOUT, dial(&self.tls, &self.to)).await;
        let silent = |_| {
            let advice =
                "the server may be overloaded or unreachable, or this may not be its secureClientPort";
            Err(refused(format!(
                "{}: the TLS connection timed out after {HANDSHAKE_TIMEOUT:?}; {advice}",
                self.to
            )))
        };
        let server = match dialled.unwrap_or_else(silent) {
            Ok(server) => server,
            Err(why) => return self.refusal.set(Some(why)),
        };
        self.refusal.set(None);

        let (mut from_server, mut to_server) = split(server);
        let (mut from_client, mut to_client) = client.split();
        let upstream = async {
            to_server.write_all(&greeting).await?;
            copy(&mut from_client, &mut to_server).await
        };
        let ended = tokio::select! {
            ended = copy(&mut from_server, &mut to_client) => ended,
            ended = upstream => ended,
        };

        // A server may refuse our certificate only after the first request.
        if let Some(why) = ended.err().and_then(|error| self.tls.explain(&error)) {
            self.refusal.set(Some(refused(format!("{}: {why}", self.to))));
        }
    }

    /// Reads the first two requests: one for a session, and one with the secret.
    async fn greeting(&self, client: &mut TcpStream) -> io::Result<Vec<u8>> {
        client.set_nodelay(true)?;
        let mut greeting = Vec::new();
        for _ in 0..2 {
            let length = client.read_u32().await?;
            if length > MAX_HANDSHAKE_BYTES {
                return Err(io::ErrorKind::InvalidData.into());
            }
            greeting.extend(length.to_be_bytes());
            (&mut *client).take(length.into()).read_to_end(&mut greeting).await?;
        }
        if greeting.ends_with(&self.secret) {
            Ok(greeting)
        } else {
            Err(io::ErrorKind::PermissionDenied.into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_without_the_secret_reaches_no_server() {
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let to = Address { host: "127.0.0.1".into(), port: server.local_addr().unwrap().port() };
        let certificates = simba_services::Certificates::new();
        let url = format!("zks://{to}?ca={}", certificates.ca().display());
        let tls = crate::ZooKeeperConfig::from_url(&url).unwrap().tls.unwrap();
        let relay = TlsRelay::open(&[to], &tls).await.unwrap();

        let greet = async |secret: [u8; 16]| {
            let mut client = TcpStream::connect(relay.hosts()).await.unwrap();
            for _ in 0..2 {
                client.write_u32(16).await.unwrap();
                client.write_all(&secret).await.unwrap();
            }
            client
        };

        let mut stranger = greet([7; 16]).await;
        assert_eq!(stranger.read(&mut [0; 1]).await.unwrap_or(0), 0, "the connection is over");
        let called = tokio::time::timeout(Duration::from_millis(100), server.accept()).await;
        assert!(called.is_err(), "no server was called");

        let _known = greet(relay.secret).await;
        let called = tokio::time::timeout(HANDSHAKE_TIMEOUT, server.accept()).await;
        assert!(called.is_ok_and(|accepted| accepted.is_ok()), "with the secret one is");
    }

    /// The client library connects again and again until the servers know that its session is over.
    #[tokio::test(flavor = "multi_thread")]
    async fn the_ports_are_kept_until_the_session_is_over_on_zookeeper() {
        let certificates = simba_services::Certificates::new();
        let server = simba_services::ZooKeeper::start_with_tls(&certificates);
        let config = crate::ZooKeeperConfig::from_url(&server.url()).unwrap();
        let relay = TlsRelay::open(&config.addresses, &config.tls.unwrap()).await.unwrap();
        let at = relay.hosts();
        let connector = zookeeper_client::Client::connector().with_session_timeout(simba_tck::rig::LEASE);
        let client = connector.with_auth("ip", relay.secret()).connect(&at).await.unwrap();
        relay.keep(client.state_watcher());
        let is_free = || std::net::TcpListener::bind(&at).is_ok();
        assert!(!is_free());
        server.process().freeze();
        drop(client);
        tokio::time::sleep(Duration::from_millis(300)).await;
        assert!(!is_free(), "nobody has answered the end of the session");
        server.process().thaw();
        simba_services::wait_until("the port is free", is_free);
    }
}
