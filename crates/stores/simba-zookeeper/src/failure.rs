//! Classifies the errors of a server or a connection: their kind, and whether the call may have had an
//! effect.

use simba_backend::{Effect, Failure, FailureKind};
use zookeeper_client::Error;

use crate::config::ZooKeeperConfig;

/// An error code of the servers for which the driver has no name.
const EPHEMERAL_ON_LOCAL_SESSION: i32 = -120;

/// How often one call retries after a conflict with another client.
pub(crate) const ROUNDS: u32 = 50;

/// Why a request failed.
#[derive(Debug)]
pub(crate) enum Fault {
    /// The connection's session is over.
    Over,
    /// A node is missing, exists already, or has another version. `at` is the step of a transaction.
    Node { at: usize, error: Error },
    /// A znode has an unknown format, or a response does not match its request.
    Unreadable(&'static str),
    /// Anything else, which fails the call.
    Failed(Failure),
}

impl Fault {
    pub(crate) fn of(config: &ZooKeeperConfig, at: usize, error: Error) -> Self {
        match error {
            Error::SessionExpired | Error::ClientClosed => Self::Over,
            Error::NoNode | Error::NodeExists | Error::BadVersion | Error::NotEmpty => {
                Self::Node { at, error }
            }
            error => Self::Failed(failure(config, &error)),
        }
    }

    /// Converts a fault that the call cannot handle into its failure.
    pub(crate) fn failed(self, config: &ZooKeeperConfig) -> Failure {
        match self {
            Self::Failed(failure) => failure,
            Self::Unreadable(what) => unreadable(config, what),
            Self::Over => {
                let text = format!(
                    "{}: the connection's ZooKeeper session has ended; the next call reconnects",
                    config.display_name()
                );
                Failure::new(FailureKind::Unreachable, Effect::Unknown, text)
            }
            Self::Node { error: Error::NoNode, .. } => missing(config),
            Self::Node { error, .. } => {
                let text = format!(
                    "{}: {error}; other clients are changing this znode concurrently",
                    config.display_name()
                );
                Failure::new(FailureKind::Busy, Effect::None, text)
            }
        }
    }

    /// Others have changed a node each time that a call tried to.
    pub(crate) const fn contended() -> Self {
        Self::Node { at: 0, error: Error::BadVersion }
    }
}

/// An error of a request.
fn failure(config: &ZooKeeperConfig, error: &Error) -> Failure {
    let (kind, effect, advice) = match error {
        // The servers never refuse a password here, only at the nodes.
        Error::AuthFailed => (
            FailureKind::Denied,
            Effect::None,
            "the servers require different authentication: put a user and password, or a certificate, in the URL; if they require SASL, \
             allow digest or x509 too, because Simba does not support SASL",
        ),
        Error::NoAuth | Error::InvalidAcl => (
            FailureKind::Denied,
            Effect::None,
            "check the user and the password or the certificate in the URL, and the ACLs of the znodes below its path",
        ),
        Error::NotReadOnly => {
            (FailureKind::Denied, Effect::None, "the server has no quorum, and only serves reads")
        }
        Error::QuotaExceeded => (FailureKind::Busy, Effect::None, "raise the quota of the path"),
        Error::Throttled => (FailureKind::Busy, Effect::None, "this is temporary"),
        Error::MarshallingError | Error::Unimplemented => {
            (FailureKind::Unsuitable, Effect::None, "use ZooKeeper 3.6 or later")
        }
        Error::NoHosts => (
            FailureKind::Unreachable,
            Effect::None,
            "check that the servers are running and reachable from this host",
        ),
        Error::Timeout => {
            (FailureKind::TimedOut, Effect::Unknown, "the server may be overloaded or unreachable")
        }
        Error::BadArguments(_) => (FailureKind::Unsuitable, Effect::None, "check the URL"),
        Error::UnexpectedErrorCode(EPHEMERAL_ON_LOCAL_SESSION) => (
            FailureKind::Unsuitable,
            Effect::None,
            "the servers use local sessions, which cannot own the ephemeral znodes of leases: set localSessionsUpgradingEnabled=true or \
             localSessionsEnabled=false in each zoo.cfg",
        ),
        Error::UnexpectedErrorCode(_) | Error::UnexpectedError(_) => {
            (FailureKind::Unreachable, Effect::Unknown, "see the server's log for the reason")
        }
        _ => (
            FailureKind::Unreachable,
            Effect::Unknown,
            "check that the server is running and reachable from this host",
        ),
    };

    Failure::new(kind, effect, format!("{}: {error}; {advice}", config.display_name()))
}

/// The failure of a call that has timed out.
pub(crate) fn timed_out(config: &ZooKeeperConfig, effect: Effect) -> Failure {
    let text = format!(
        "{}: timed out; the server may be overloaded, unreachable or without a quorum, or the URL may have the wrong TLS setting",
        config.display_name()
    );
    Failure::new(FailureKind::TimedOut, effect, text)
}

/// The call found no connection in time.
pub(crate) fn disconnected(config: &ZooKeeperConfig) -> Failure {
    let text = format!(
        "{}: the connection was lost and not restored in time; check that ZooKeeper is running and reachable from this host",
        config.display_name()
    );
    Failure::new(FailureKind::Unreachable, Effect::None, text)
}

/// No connection with TLS succeeded.
pub(crate) fn tls_failed(config: &ZooKeeperConfig, why: &Failure) -> Failure {
    Failure { message: format!("{}: {why}", config.display_name()), ..*why }
}

/// The directories of the nodes do not exist.
pub(crate) fn missing(config: &ZooKeeperConfig) -> Failure {
    let text = format!(
        "{}: the znodes below {} are missing; let Simba create them with `simba schema apply`, or check the path in the URL",
        config.display_name(),
        config.base()
    );
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

/// The failure for a znode with an unknown format.
pub(crate) fn unreadable(config: &ZooKeeperConfig, what: &str) -> Failure {
    let text = format!(
        "{}: cannot read the znodes below {} ({what}); check that every node runs the same version of Simba",
        config.display_name(),
        config.base()
    );
    Failure::new(FailureKind::Unsuitable, Effect::Unknown, text)
}
