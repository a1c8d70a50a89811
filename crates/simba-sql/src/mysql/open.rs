//! Opens one connection, with the encryption that the URL wants.

use mysql_async::{ClientIdentity, Conn, DriverError, Error, IoError, OptsBuilder, SslOpts};
use rustls::CertificateError;
use simba_store::{Address, CertificateCheck, Endpoint, SIGNS_OF_LIFE};

use super::{
    config::{MysqlConfig, Tls},
    failure::certificate_fault,
};

const ACCESS_DENIED: u16 = 1045;

/// Tries a refused login once more. The driver 0.37.1 cuts a final zero off the server's random challenge. So MariaDB refuses one of 256
/// right logins by `ed25519`.
pub(crate) async fn open(config: &MysqlConfig) -> Result<Conn, Error> {
    match open_once(config).await {
        Err(Error::Server(error)) if error.code == ACCESS_DENIED => open_once(config).await,
        opened => opened,
    }
}

async fn open_once(config: &MysqlConfig) -> Result<Conn, Error> {
    let error = match Conn::new(options(config, config.tls, None)).await {
        Err(error) => error,
        opened => return opened,
    };
    if config.tls == Tls::Preferred && matches!(error, Error::Driver(DriverError::NoClientSslFlagFromServer))
    {
        return Conn::new(options(config, Tls::Off, None)).await;
    }
    // The driver 0.37.1 checks the name even where it should not. So it gets one that the certificate has.
    match named_by_certificate(&error) {
        Some(name) if config.tls == Tls::On(CertificateCheck::Authority) => {
            Conn::new(options(config, config.tls, Some(name))).await
        }
        _ => Err(error),
    }
}

/// A name in the server's certificate, if only the name of the host is wrong.
fn named_by_certificate(error: &Error) -> Option<String> {
    let Error::Io(IoError::Io(error)) = error else { return None };
    match certificate_fault(error)? {
        CertificateError::NotValidForNameContext { presented, .. } => {
            presented.iter().find_map(|name| host_in(name))
        }
        _ => None,
    }
}

/// The host in a name as the library shows it, such as `DnsName("*.example")`.
fn host_in(shown: &str) -> Option<String> {
    let (kind, name) = shown.strip_suffix(')')?.split_once('(')?;
    matches!(kind, "DnsName" | "IpAddress").then(|| name.trim_matches('"').replace('*', "any"))
}

fn options(config: &MysqlConfig, tls: Tls, name: Option<String>) -> OptsBuilder {
    let options = OptsBuilder::default()
        .user(Some(config.user.clone()))
        .pass(config.password.clone())
        .db_name(Some(config.database.clone()))
        // A socket may belong to another server. The next two settings save the driver its first queries.
        .prefer_socket(false)
        .max_allowed_packet(Some(64 << 20))
        .wait_timeout(Some(28_800))
        .stmt_cache_size(0)
        .enable_cleartext_plugin(hides_a_password(config, tls))
        .ssl_opts(ssl(config, tls).map(|ssl| ssl.with_danger_tls_hostname_override(name)));
    match &config.server {
        Endpoint::Socket(path) => options.socket(Some(path.display().to_string())),
        Endpoint::Tcp(Address { host, port }) => options
            .ip_or_hostname(host.clone())
            .tcp_port(*port)
            .tcp_nodelay(true)
            .tcp_keepalive(Some(SIGNS_OF_LIFE)),
    }
}

/// Whether only the right server can read a password in clear text. Logins by PAM, by LDAP or by a cloud's tokens need that.
const fn hides_a_password(config: &MysqlConfig, tls: Tls) -> bool {
    matches!(config.server, Endpoint::Socket(_))
        || matches!(tls, Tls::On(CertificateCheck::Identity | CertificateCheck::Authority))
}

fn ssl(config: &MysqlConfig, tls: Tls) -> Option<SslOpts> {
    let check = match tls {
        Tls::Off => return None,
        Tls::Preferred => CertificateCheck::Nothing,
        Tls::On(check) => check,
    };
    let identity = config
        .files
        .identity
        .as_ref()
        .map(|(cert, key)| ClientIdentity::new(cert.clone().into(), key.clone().into()));
    let ssl = SslOpts::default()
        .with_client_identity(identity)
        .with_danger_accept_invalid_certs(check == CertificateCheck::Nothing)
        .with_danger_skip_domain_validation(check != CertificateCheck::Identity);
    Some(match &config.files.ca {
        Some(path) => ssl.with_root_certs(vec![path.clone().into()]).with_disable_built_in_roots(true),
        None => ssl,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_of_a_certificate_is_one_for_a_host() {
        assert_eq!(host_in("DnsName(\"*.db.example\")").as_deref(), Some("any.db.example"));
        assert_eq!(host_in("IpAddress(10.0.0.1)").as_deref(), Some("10.0.0.1"));
        assert_eq!(host_in("DirectoryName"), None);
    }
}
