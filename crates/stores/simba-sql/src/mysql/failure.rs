//! Translates errors of the server and the connection: what they prove, and what to do.

use mysql_async::{DriverError, Error, ServerError};
use simba_backend::{Cause, Effect, Failure, FailureKind};
use simba_connect::{CertificateCheck, Endpoint, tls_cause, tls_error};

use super::{config::MysqlConfig, throttle};
use crate::server::OWNER_IS_WORKING;

/// The URL may list the new primary, or lead to it through a proxy. The next login finds out.
pub(crate) const DEMOTED: &str =
    "the server has become read-only, as at a switchover; reconnecting to find the primary";

/// An error before the call was sent: nothing has changed.
pub(crate) fn before(config: &MysqlConfig, error: &Error) -> Failure {
    Failure { effect: Effect::None, ..during(config, error) }
}

/// An error of a call.
pub(crate) fn during(config: &MysqlConfig, error: &Error) -> Failure {
    let at = config.display_name();
    if let Error::Server(server) = error {
        let (kind, effect, advice) = of_server(server);
        let cause = (server.state == "45001").then_some(Cause::SessionExpired);
        return Failure::new(kind, effect, format!("{at}: {}; {advice}", server.message)).caused_by(cause);
    }
    if let Error::Driver(error) = error
        && let Some(why) = of_login(config, error)
    {
        return Failure::new(FailureKind::Denied, Effect::None, format!("{at}: {why}"));
    }
    // The driver says this once for each of its layers.
    let text = error.to_string().replace("Input/output error: ", "");
    let explained = config.tls.as_ref().and_then(|tls| tls.explain(error));

    // Simba never retries without TLS, because an attacker could cause such an error.
    let is_unverified = config.tls.as_ref().is_some_and(|tls| tls.check == CertificateCheck::Nothing);
    let why = if is_unverified && (tls_error(error).is_some() || text.contains("tls handshake")) {
        format!("{}; to connect without TLS, set ssl-mode=disabled in the URL", explained.unwrap_or(text))
    } else {
        explained.unwrap_or_else(|| format!("{text}; {}", advice(config, error)))
    };
    Failure::new(FailureKind::Unreachable, Effect::Unknown, format!("{at}: {why}"))
        .caused_by(tls_cause(error))
}

/// Whether the server has rejected only this call, and is still the right one to talk to.
pub(crate) fn is_ordinary(error: &Error) -> bool {
    let Error::Server(error) = error else { return false };
    match error.code {
        // It is read-only, offline, or out of its cluster. The last two: the password has expired.
        1290 | 1792 | 1836 | 3032 | 1047 | 1820 | 1862 => false,
        // A `kill query` or a statement timeout.
        1317 | 1969 | 3024 => true,
        _ => of_server(error).0 != FailureKind::Unreachable,
    }
}

/// Whether the call has found a lock of another transaction or lost a conflict, and has changed nothing.
pub(crate) fn is_blocked(error: &Error) -> bool {
    matches!(error, Error::Server(error) if matches!(error.code, 1205 | 3572) || is_conflict(error))
}

/// Whether the server has rolled the transaction back in favour of another one, usually on another server of
/// its cluster. Galera reports a deadlock, also as the engine's error 149 inside a failed commit (1180).
/// Group Replication has the code 3101, and MariaDB's snapshot isolation 1020.
fn is_conflict(error: &ServerError) -> bool {
    let mut numbers = error.message.split(|char: char| !char.is_ascii_digit());
    matches!(error.code, 1213 | 3101 | 1020) || error.code == 1180 && numbers.any(|number| number == "149")
}

/// What to do about an error of the connection.
fn advice(config: &MysqlConfig, error: &Error) -> &'static str {
    match (error, &config.server) {
        (Error::Driver(DriverError::NoClientSslFlagFromServer), _) => {
            "the server does not support TLS: remove ssl-mode from the URL"
        }
        (_, Endpoint::Socket(_)) => {
            "check that the server is running, and that this user can access its socket"
        }
        // Clients in C use the server's socket for this name.
        (Error::Io(_), Endpoint::Tcp(at)) if at.host.eq_ignore_ascii_case("localhost") => {
            "check that the server is running and listens on this port; to use its Unix socket, add ?socket=FILE, such as /run/mysqld/mysqld.sock"
        }
        _ => {
            "check that the server is running and reachable from this host, and that it accepts the ssl-mode of the URL"
        }
    }
}

/// Why the driver cannot log in, if that is the reason of an error.
fn of_login(config: &MysqlConfig, error: &DriverError) -> Option<String> {
    const OTHER: &str = "ed25519 or mysql_native_password on MariaDB, caching_sha2_password on MySQL";
    let user = &config.user;

    let name = match error {
        DriverError::UnknownAuthPlugin { name } => name.as_str(),
        DriverError::MysqlOldPasswordDisabled => "mysql_old_password",
        DriverError::CleartextPluginDisabled => {
            return Some(format!(
                "the server requires the password of {user} in clear text, as for PAM, LDAP or cloud IAM tokens; add \
                 ?ssl-mode=verify_identity, so that nobody else can read it"
            ));
        }
        _ => return None,
    };

    let kind = match name {
        "dialog" => "PAM authentication (set pam_use_cleartext_plugin on the server to allow it)",
        "auth_gssapi_client" | "authentication_kerberos_client" => "Kerberos authentication",
        other => &format!("the authentication plugin {other}"),
    };

    // For an unknown user, MySQL chooses the kind of password at random, so that an attacker cannot find out
    // who is known.
    Some(format!(
        "the server requires {kind} for {user}, which is not supported; check the user in the URL, or switch the user to another \
         authentication plugin: {OTHER}"
    ))
}

/// Each call is a transaction, and an error rolls it back. But if somebody ends the connection, the call may
/// have committed just before.
fn of_server(error: &ServerError) -> (FailureKind, Effect, &'static str) {
    const NONE: Effect = Effect::None;

    match error.code {
        1146 | 1305 => (
            FailureKind::Unsuitable,
            NONE,
            "the tables or procedures are missing: run `simba schema apply`, or check the database in the URL",
        ),
        // MariaDB also reports 1698 and the first three below if it accepts encrypted connections only.
        1698 => (
            FailureKind::Denied,
            NONE,
            "check the user and password in the URL; a user with unix_socket authentication needs ?socket=FILE; if the server requires \
             TLS, add ?ssl-mode=verify_identity",
        ),
        // The others: this host may not connect, the password has expired, or the account is locked.
        1044 | 1045 | 1049 | 1130 | 1820 | 1862 | 3118 | 4151 => (
            FailureKind::Denied,
            NONE,
            "check the user, password and database in the URL; if the server requires TLS, add ?ssl-mode=verify_identity",
        ),
        1142 | 1143 | 1227 | 1370 => {
            (FailureKind::Denied, NONE, "grant the user the privileges that `simba schema grants` lists")
        }
        3159 => (
            FailureKind::Denied,
            NONE,
            "the server accepts encrypted connections only: add ?ssl-mode=verify_identity",
        ),
        1290 | 1792 | 1836 => (FailureKind::Busy, NONE, DEMOTED),
        1205 | 3572 => (FailureKind::Busy, NONE, "another transaction holds a lock; retrying"),
        _ if is_conflict(error) => {
            (FailureKind::Busy, NONE, "it conflicts with another transaction; retrying")
        }
        // The last one is ProxySQL's, which found no server in time.
        1040 | 1135 | 1203 | 1226 | 9001 => {
            (FailureKind::Busy, NONE, "the server has too many connections; retrying")
        }
        1129 => (FailureKind::Busy, NONE, "the server has blocked this host after errors: run `flush hosts`"),
        // A node of a Galera cluster that has just joined, out of memory, and the offline mode.
        1047 | 1037 | 1038 | 1041 | 3032 => {
            (FailureKind::Busy, NONE, "the server is not ready yet; retrying")
        }
        1021 | 1114 => (FailureKind::Busy, NONE, "its disk or table is full: free some space"),
        1318 => (FailureKind::Unsuitable, NONE, "compare the procedure with `simba schema print`"),
        1665 => (FailureKind::Unsuitable, NONE, "set binlog_format to ROW or MIXED"),
        1644 if error.state == "45001" || error.state == throttle::NO_SLOT => {
            (FailureKind::Busy, NONE, "retrying")
        }
        1644 if error.state == "45002" => (FailureKind::Busy, NONE, OWNER_IS_WORKING),
        // 1329 ("no data"): a `kill query` interrupted a fetch. The procedures handle all other cases.
        1053 | 1184 | 1317 | 1329 | 1927 | 1969 | 3024 | 4031 => (
            FailureKind::Unreachable,
            Effect::Unknown,
            "the query was killed or the server is shutting down; retrying",
        ),
        // An unknown error: a `kill query` interrupted the update of a batch.
        1105 if error.message.contains("multi-table update") => {
            (FailureKind::Unreachable, Effect::Unknown, "the query was killed; retrying")
        }
        _ => (FailureKind::Unsuitable, Effect::Unknown, "see the server's message"),
    }
}
