//! Connections with TLS.

use simba_connect::{Address, Tls};
use tokio::io::{AsyncRead, AsyncWrite};

/// Connects to one server, or says why not and what to do.
pub(crate) async fn dial(
    tls: &Tls,
    at: &Address,
) -> Result<impl AsyncRead + AsyncWrite + Unpin + use<>, String> {
    let loaded = tls.load().map_err(|failure| failure.message)?;
    let unreachable =
        |error| format!("{at}: {error}; check that the server is running and reachable from this host");
    let stream = at.connect().await.map_err(unreachable)?;
    loaded.handshake(&at.host, stream).await.map_err(|error| {
        let port = "check that this port is its secureClientPort, or write zk:// for a port without TLS";
        format!("{at}: {}", tls.explain(&error).unwrap_or_else(|| format!("{error}; {port}")))
    })
}
