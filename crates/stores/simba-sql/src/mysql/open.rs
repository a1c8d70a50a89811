//! Opens one connection, with the encryption that the URL wants.

use std::{
    io,
    net::IpAddr,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll, Wake, Waker},
};

use mysql_async::{ClientIdentity, Conn, DriverError, Error, OptsBuilder, SslOpts};
use simba_connect::{
    Address, CertificateCheck, Endpoint, SIGNS_OF_LIFE, TCP_CONNECT, Tls, cryptography, tls_error,
};
use tokio::{sync::Notify, time::timeout};

use super::{config::MysqlConfig, greeting};

/// The driver 0.37.1 should skip the check of the host name for `verify_ca`. It forgives only an error whose
/// text contains this word, which rustls no longer writes. But that error quotes the expected name, and comes
/// only after the CA has been verified.
const ANY_HOST: &str = "NotValidForName";

const ACCESS_DENIED: u16 = 1045;

/// Tries a refused login once more. The driver 0.37.1 cuts a final zero off the server's random challenge. So
/// MariaDB refuses one of 256 right logins by `ed25519`.
pub(crate) async fn open(config: &MysqlConfig, ip: Option<IpAddr>) -> Result<Conn, Error> {
    match open_once(config, ip).await {
        Err(Error::Server(error)) if error.code == ACCESS_DENIED => open_once(config, ip).await,
        opened => opened,
    }
}

/// Encrypts if the URL requires that, or if it prefers that and the server offers it.
async fn open_once(config: &MysqlConfig, ip: Option<IpAddr>) -> Result<Conn, Error> {
    let Some(tls) = &config.tls else { return connect(options(config, None), ip).await };

    // Only an offer is remembered. A server that had none may have been replaced by one that has.
    let must_ask = config.tls_is_optional && !config.offers_tls.load(Relaxed);
    if must_ask && let Endpoint::Tcp(at) = &config.server {
        let options = |offers_tls: bool| Ok(options(config, offers_tls.then(|| ssl(tls)).transpose()?));
        if !greeting::offers_tls(at, ip, options).await? {
            return connect(options(false)?, ip).await;
        }
    }

    let opened = open_encrypted(config, tls, ip).await;
    let has_no_tls = matches!(opened, Err(Error::Driver(DriverError::NoClientSslFlagFromServer)));
    config.offers_tls.store(!has_no_tls, Relaxed);

    if has_no_tls && config.tls_is_optional { connect(options(config, None), ip).await } else { opened }
}

/// A handshake that fails counts towards the ban of this host, so `verify_ca` does not try the host's name
/// first. A proxy that chooses its certificate by that name gets it in a second attempt.
async fn open_encrypted(config: &MysqlConfig, tls: &Tls, ip: Option<IpAddr>) -> Result<Conn, Error> {
    let ssl = ssl(tls)?;
    if tls.check == CertificateCheck::Authority {
        let any_host = ssl.clone().with_danger_tls_hostname_override(Some(ANY_HOST));
        match connect(options(config, Some(any_host)), ip).await {
            Err(error) if tls_error(&error).is_some() => {}
            opened => return opened,
        }
    }

    connect(options(config, Some(ssl)), ip).await
}

/// Limits the TCP connect, but not the login after it. The driver has no such setting, and accepts no socket.
/// But with an IP address the connect is the first thing that it waits for, so its first wake-up shows the
/// end.
async fn connect(options: OptsBuilder, ip: Option<IpAddr>) -> Result<Conn, Error> {
    let Some(ip) = ip else { return Conn::new(options).await };
    let mut login = Conn::new(options.resolved_ips(Some([ip])));

    let connected = Arc::new(WakeUp::default());
    let waker = Waker::from(Arc::clone(&connected));
    let started = login.as_mut().poll(&mut Context::from_waker(&waker));
    if let Poll::Ready(result) = started {
        return result;
    }

    timeout(TCP_CONNECT, connected.0.notified()).await.map_err(io::Error::from)?;
    login.await
}

#[derive(Default)]
struct WakeUp(Notify);

impl Wake for WakeUp {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}

fn options(config: &MysqlConfig, ssl: Option<SslOpts>) -> OptsBuilder {
    let options = OptsBuilder::default()
        .user(Some(config.user.clone()))
        .pass(config.password.clone().map(|password| password.0))
        .db_name(Some(config.database.clone()))
        // A socket may belong to another server. The next two settings save the driver its first queries.
        .prefer_socket(false)
        .max_allowed_packet(Some(64 << 20))
        .wait_timeout(Some(28_800))
        .stmt_cache_size(0)
        .enable_cleartext_plugin(hides_a_password(config))
        .ssl_opts(ssl);

    match &config.server {
        Endpoint::Socket(path) => options.socket(Some(path.display().to_string())),
        Endpoint::Tcp(Address { host, port }) => options
            .ip_or_hostname(host.clone())
            .tcp_port(*port)
            .tcp_nodelay(true)
            .tcp_keepalive(Some(SIGNS_OF_LIFE)),
    }
}

/// Whether only the right server can read a password in clear text. Logins by PAM, by LDAP or by a cloud's
/// tokens need that.
fn hides_a_password(config: &MysqlConfig) -> bool {
    matches!(config.server, Endpoint::Socket(_))
        || config.tls.as_ref().is_some_and(|tls| tls.check != CertificateCheck::Nothing)
}

/// The driver accepts no verifier, only the contents of the files.
fn ssl(tls: &Tls) -> Result<SslOpts, Error> {
    // The driver panics in a program with two providers and no default. An existing default stays.
    drop(cryptography().install_default());
    let loaded = tls.load().map_err(|failure| Error::Other(failure.message.into()))?;
    let identity = loaded.identity.clone().map(|(cert, key)| ClientIdentity::new(cert.into(), key.into()));
    Ok(SslOpts::default()
        .with_client_identity(identity)
        .with_root_certs(loaded.cas.iter().map(|ca| ca.to_vec().into()).collect())
        // The driver's list of public CAs serves a system that has none.
        .with_disable_built_in_roots(!loaded.cas.is_empty())
        .with_danger_accept_invalid_certs(tls.check == CertificateCheck::Nothing)
        .with_danger_skip_domain_validation(tls.check != CertificateCheck::Identity))
}
