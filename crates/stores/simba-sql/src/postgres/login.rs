//! Logs in to the host that accepts writes. A name may stand for several addresses, which are tried like
//! several hosts.
//!
//! # Poolers
//! Simba sets the isolation of its transactions with `options`, which many poolers refuse. Each has its own
//! words and its own code for that. So after any refusal that `options` may explain, the same address is
//! tried without them. Other poolers drop them in silence, and a `search_path` that is dropped leads to other
//! tables. So each login checks it.

use std::{
    any::Any,
    future::poll_fn,
    net::IpAddr,
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Counted, Deadline, Demand, Endpoint, Link, Purpose, TCP_CONNECT, no_answer};
use tokio::{
    sync::{
        mpsc::{self, UnboundedReceiver, UnboundedSender},
        oneshot,
    },
    time::{timeout, timeout_at},
};
use tokio_postgres::{
    AsyncMessage, Client, Config, Error, Socket, config::SslMode, error::DbError, tls::MakeTlsConnect,
};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::{
    calls::MarkedClient,
    config::{PostgresConfig, is_socket},
    failure::before,
    role,
};

/// Makes transactions read committed, whatever the role's default is. `role.rs` looks for the second setting.
const OPTIONS: &str = r"-c default_transaction_isolation=read\ committed -c simba.direct=on";

pub(crate) struct Logins {
    pub(crate) config: Arc<PostgresConfig>,
    pub(crate) link: Link,
    handshake: Arc<Handshake>,
    /// Whether this client has yet to look for overdue calls, or has given up a call since.
    pub(crate) may_be_overdue: AtomicBool,
    /// Whether the last check for a session has found the functions of 0.2.0 or later.
    pub(crate) is_upgraded: AtomicBool,
}

/// The state of a login, which continues after its caller has timed out.
struct Handshake {
    config: Arc<PostgresConfig>,
    /// For each host, whether it refuses `options`, as poolers do.
    is_pooled: Vec<AtomicBool>,
}

type Wire = tokio_postgres::Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>;

impl Logins {
    pub(crate) fn new(config: PostgresConfig) -> Result<Self, Failure> {
        config.tls.load()?;
        let is_pooled = config.hosts.iter().map(|_| AtomicBool::new(false)).collect();
        let config = Arc::new(config);
        let handshake = Arc::new(Handshake { config: Arc::clone(&config), is_pooled });
        Ok(Self {
            config,
            link: Link::default(),
            handshake,
            may_be_overdue: AtomicBool::new(true),
            is_upgraded: AtomicBool::new(false),
        })
    }

    /// For a new connection. The search reads the state of all server processes, so a client must not repeat
    /// it at each login.
    pub(crate) async fn cancel_overdue(&self, client: &MarkedClient) {
        let may_be_overdue = self.may_be_overdue.swap(false, Ordering::Relaxed);
        if may_be_overdue {
            client.cancel_overdue().await;
        }
    }

    /// A connection that belongs to no pool.
    pub(crate) async fn until(&self, deadline: Deadline) -> Result<Counted<OpenConnection>, Failure> {
        timeout_at(deadline.0, self.to_primary(Demand::new(Purpose::Call, deadline.left())))
            .await
            .map_err(|_| no_answer(self.config.display_name(), Effect::None))?
    }

    pub(crate) async fn to_primary(&self, demand: Demand) -> Result<Counted<OpenConnection>, Failure> {
        let names: Vec<_> = (0..self.config.hosts.len()).map(|host| self.config.address(host)).collect();
        self.link.hosts.dial_primary(&names, |host| self.to_host(host, demand)).await
    }

    /// Fails unless the host is a primary.
    pub(crate) async fn to_host(
        &self,
        host: usize,
        demand: Demand,
    ) -> Result<Counted<OpenConnection>, Failure> {
        let at = &self.config.hosts[host];
        let at =
            if is_socket(at) { Endpoint::Socket(at.to_string().into()) } else { Endpoint::Tcp(at.clone()) };

        let login = |address| Arc::clone(&self.handshake).log_in(host, address);
        self.link.dialer().log_in_by_ip(&at, demand, login).await
    }
}

impl Handshake {
    async fn log_in(
        self: Arc<Self>,
        host: usize,
        address: Option<IpAddr>,
    ) -> Result<OpenConnection, Failure> {
        self.config.password_source.log_in(|password| self.to_address(host, address, password)).await
    }

    async fn to_address(
        &self,
        host: usize,
        address: Option<IpAddr>,
        password: Option<String>,
    ) -> Result<OpenConnection, Failure> {
        let config = &self.config;
        let mut server = driver_config(config, host, address);
        if let Some(password) = password.or_else(|| config.filed_password(host)) {
            server.password(password);
        }

        let connected = connect(&server, config.tls_connector()?, &self.is_pooled[host]).await;
        let (client, wire) = connected.map_err(|error| self.not_connected(error))?;

        let mut open = OpenConnection::new(MarkedClient::new(client, config)?, wire);
        open.server = role::of_primary(config, &open.client).await?;
        open.pipelines = config.broadcast && open.client.is_direct();
        Ok(open)
    }

    fn not_connected(&self, error: Error) -> Failure {
        let may_be_options = may_refuse_options(&error);
        let has_answered = error.as_db_error().is_some();
        let failure = before(&self.config, &error.into());

        if failure.kind != FailureKind::Denied && self.config.server.get_options().is_some() && may_be_options
        {
            let text = format!(
                "{}; poolers reject the options parameter: remove it, and add schema=SCHEMA to the URL, or run: alter role ROLE set search_path = SCHEMA",
                failure.message
            );
            return Failure::new(FailureKind::Unsuitable, Effect::None, text);
        }

        // A full PgBouncer reports a broken connection. It has answered, so the node backs off.
        if failure.kind == FailureKind::Unreachable && has_answered {
            return Failure { kind: FailureKind::Busy, ..failure };
        }
        failure
    }
}

/// A connection that closes when its last clone is dropped.
#[derive(Clone)]
pub(crate) struct OpenConnection {
    pub(crate) client: MarkedClient,
    /// Identifies the server behind the connection.
    pub(crate) server: String,
    /// Whether the version of the tables was checked, and if so, whether that check was for a session.
    pub(crate) checked: Option<bool>,
    /// A pooler in transaction mode may give the server's connection away after a reply, while the next
    /// request is half sent.
    pub(crate) pipelines: bool,
    _closing: Arc<Closing>,
    pub(crate) cancellation: OnClose,
    /// It ends with the driver.
    listeners: Weak<Listeners>,
}

/// Stops the connection's I/O task when it is dropped.
struct Closing {
    given_up: OnClose,
    /// Sends whether no call was given up. Such a call must not reach the server any more.
    dropped: Option<oneshot::Sender<bool>>,
}

impl Drop for Closing {
    fn drop(&mut self) {
        // The task may have ended.
        self.dropped.take().and_then(|dropped| dropped.send(self.given_up.get().is_none()).ok());
    }
}

/// The longest wait for the replies and the watch that keep a dropped connection from ending in order.
const GOODBYE: Duration = Duration::from_millis(100);

/// A value that is dropped when the connection closes. It is set once a call was given up.
pub(crate) type OnClose = Arc<OnceLock<Box<dyn Any + Send + Sync>>>;

/// Where the driver sends notifications.
type Listeners = Mutex<Vec<UnboundedSender<String>>>;

/// A connection's client, and its notifications until it ends.
pub(crate) type Listening = (MarkedClient, UnboundedReceiver<String>);

impl OpenConnection {
    fn new(client: MarkedClient, mut wire: Wire) -> Self {
        let senders: Arc<Listeners> = Arc::default();
        let listeners: Weak<Listeners> = Arc::downgrade(&senders);

        let (dropped, is_dropped) = oneshot::channel();
        let cancellation = OnClose::default();
        let closing = Arc::new(Closing { given_up: Arc::clone(&cancellation), dropped: Some(dropped) });

        tokio::spawn(client.exchange.drive(async move {
            let may_say_goodbye = tokio::select! {
                biased;
                is_quiet = is_dropped => is_quiet.unwrap_or(false),
                () = pass_notifications(&mut wire, senders) => false,
            };

            // The driver ends the session and TLS once the last client is gone. The server logs any other
            // end.
            if may_say_goodbye {
                timeout(GOODBYE, wire).await.ok();
            }
        }));

        Self {
            client,
            server: String::new(),
            checked: None,
            pipelines: false,
            _closing: closing,
            cancellation,
            listeners,
        }
    }

    /// Returns `None` if the connection has ended.
    pub(crate) fn listen(&self, limit: Duration) -> Option<Listening> {
        let (sender, heard) = mpsc::unbounded_channel::<String>();
        let listeners: Arc<Listeners> = self.listeners.upgrade()?;

        let mut listeners = listeners.lock();
        listeners.retain(|earlier| !earlier.is_closed());
        listeners.push(sender);

        Some((self.client.within(limit), heard))
    }
}

/// Drives a connection until it ends. The running call gets the error that ends it.
async fn pass_notifications(wire: &mut Wire, senders: Arc<Listeners>) {
    while let Some(Ok(message)) = poll_fn(|context| wire.poll_message(context)).await {
        match message {
            AsyncMessage::Notification(notification) => {
                // Sending fails only after the watch was dropped.
                senders.lock().retain(|sender| sender.send(notification.payload().to_owned()).is_ok());
            }
            AsyncMessage::Notice(notice) if lacks_the_standby(&notice) => break,
            _ => {}
        }
    }
}

/// Whether somebody has cancelled the wait for a standby. The server then reports a success, although a
/// failover would lose it.
fn lacks_the_standby(notice: &DbError) -> bool {
    notice.routine() == Some("SyncRepWaitForLSN")
}

/// Connects with [`OPTIONS`], unless the host refuses them.
async fn connect(
    server: &Config,
    tls: MakeRustlsConnect,
    is_pooled: &AtomicBool,
) -> Result<(Client, Wire), Error> {
    if !is_pooled.load(Ordering::Relaxed) {
        let own = server.get_options().map_or_default(|own| format!("{own} "));
        match server.clone().options(format!("{own}{OPTIONS}")).connect(tls.clone()).await {
            Err(error) if may_refuse_options(&error) => {}
            connected => return connected,
        }
    }

    let connected = server.connect(tls).await?;
    is_pooled.store(true, Ordering::Relaxed);
    Ok(connected)
}

/// Whether a refusal may be one of `options`. It is not if the login, the database, the number of connections
/// or the state of the server explains it. A pooler may use the code of any other error.
fn may_refuse_options(error: &Error) -> bool {
    let class = error.code().and_then(|code| code.code().get(..2));
    class.is_some_and(|class| !matches!(class, "28" | "3D" | "53" | "57"))
}

/// The driver's settings for one of the hosts.
fn driver_config(config: &PostgresConfig, index: usize, address: Option<IpAddr>) -> Config {
    let at = &config.hosts[index];
    let mut one = config.server.clone();

    one.host(&at.host).port(at.port);
    if let Some(address) = address {
        one.hostaddr(address);
    }

    // The driver applies it to the TCP connect alone.
    if one.get_connect_timeout().is_none() {
        one.connect_timeout(TCP_CONNECT);
    }

    // A socket leads to this host, and knows no TLS.
    if is_socket(at) {
        one.ssl_mode(SslMode::Disable);
    }
    one
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_connect::SIGNS_OF_LIFE;

    #[test]
    fn a_quiet_connection_to_one_of_several_hosts_sends_signs_of_life() {
        let config = PostgresConfig::from_url("postgres://app@one,two/leases").unwrap();
        let alone = driver_config(&config, 1, None);
        assert_eq!((alone.get_hosts().len(), alone.get_keepalives_idle()), (1, SIGNS_OF_LIFE));
    }
}
