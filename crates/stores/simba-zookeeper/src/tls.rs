//! Connections with TLS.

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Address, Tls, tls_cause};
use tokio::io::{AsyncRead, AsyncWrite};

/// Connects to one server, or says why not and what to do.
pub(crate) async fn dial(
    tls: &Tls,
    at: &Address,
) -> Result<impl AsyncRead + AsyncWrite + Unpin + use<>, Failure> {
    let loaded = tls.load().map_err(|failure| refused(failure.message))?;
    let unreachable = |error| {
        refused(format!("{at}: {error}; check that the server is running and reachable from this host"))
    };
    let stream = at.connect().await.map_err(unreachable)?;
    loaded.handshake(&at.host, stream).await.map_err(|error| {
        let port = "check that this port is its secureClientPort, or write zk:// for a port without TLS";
        let why = tls.explain(&error).unwrap_or_else(|| format!("{error}; {port}"));
        refused(format!("{at}: {why}")).caused_by(tls_cause(&error))
    })
}

/// The failure of a connection with TLS.
pub(crate) fn refused(why: String) -> Failure {
    Failure::new(FailureKind::Unreachable, Effect::None, why)
}
