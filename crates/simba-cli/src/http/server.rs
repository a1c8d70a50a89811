//! The server: HTTP/1 for a few readers.

use std::{
    io::{self, ErrorKind},
    net::{SocketAddr, TcpListener},
    sync::Arc,
    thread,
    time::Duration,
};

use axum::{
    Router,
    http::{Request, StatusCode, header},
    response::IntoResponse,
};
use hyper::{
    body::Incoming,
    server::conn::http1,
    service::{Service, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use simba_axum::Access;
use tokio::{runtime::Builder, sync::Semaphore, time::sleep};

use super::auth::access;
use crate::{
    args::LoginArgs,
    exit::{DENIED, Exit, INTERNAL, USAGE},
    settings::Settings,
};

/// The most connections at a time. This process needs descriptors for its command and its store too.
const MAX_CONNECTIONS: usize = 256;

/// The last connections are for one short request each. So event streams and idle clients leave room for
/// probes and scrapes.
const RESERVED: usize = 64;

/// How long a connection may stay without a request. Connections are limited, so an idle one must make room.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The same for a reserved connection.
const IDLE_RESERVED: Duration = Duration::from_secs(2);

/// The pause after a connection that the operating system refused. Without it, a process that has run out of
/// descriptors would spin.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

/// An open address, and who may read there.
pub(crate) struct Server {
    listener: TcpListener,
    address: SocketAddr,
    pub(crate) access: Access,
}

impl Server {
    pub(crate) fn open(address: SocketAddr, login: &LoginArgs, settings: &Settings) -> Result<Self, Exit> {
        let access = access(address, login, settings)?;
        let open = || {
            let listener = TcpListener::bind(address)?;
            listener.set_nonblocking(true)?;
            Ok((listener.local_addr()?, listener))
        };
        let (address, listener) = open().map_err(|error: io::Error| {
            let (code, advice) = match error.kind() {
                ErrorKind::AddrInUse => {
                    (USAGE, "; choose another port, or stop the process that is using it")
                }
                ErrorKind::AddrNotAvailable => (USAGE, "; choose an address of this host"),
                ErrorKind::PermissionDenied => (DENIED, "; choose port 1024 or higher"),
                _ => (INTERNAL, ""),
            };
            Exit::new(code, format!("cannot listen on {address}: {error}{advice}"))
        })?;
        Ok(Self { listener, address, access })
    }

    /// Where a person on this host finds the page.
    pub(crate) fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// Answers on a thread of its own, until the process ends.
    pub(crate) fn run_alone(self, routes: Router) -> Result<(), Exit> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let run = move || {
            // Only an address that cannot be used any more ends it.
            runtime.block_on(self.run(routes)).ok();
        };
        let thread = thread::Builder::new().name("simba-http".to_owned()).spawn(run);
        thread.map(drop).map_err(|error| Exit::no_thread(&error))
    }

    /// Serves requests as long as the future is polled.
    pub(crate) async fn run(self, routes: Router) -> io::Result<()> {
        let listener = tokio::net::TcpListener::from_std(self.listener)?;
        let routes = TowerToHyperService::new(routes);
        let free = Arc::new(Semaphore::new(MAX_CONNECTIONS));

        loop {
            let Ok(permit) = Arc::clone(&free).acquire_owned().await else { return Ok(()) };
            let Ok((stream, peer)) = listener.accept().await else {
                sleep(ACCEPT_BACKOFF).await;
                continue;
            };

            let routes = routes.clone();
            let is_reserved = free.available_permits() < RESERVED;
            let service = service_fn(move |mut request: Request<Incoming>| {
                request.extensions_mut().insert(peer.ip());
                let is_refused = is_reserved && request.uri().path() == "/api/v1/events";
                let answer = (!is_refused).then(|| routes.call(request));
                async move {
                    let text = "too many open connections for an event stream; retry later\n";
                    let busy = (StatusCode::SERVICE_UNAVAILABLE, [(header::RETRY_AFTER, "15")], text);
                    match answer {
                        Some(answer) => answer.await,
                        None => Ok(busy.into_response()),
                    }
                }
            });

            tokio::spawn(async move {
                let mut server = http1::Builder::new();
                let idle = if is_reserved { IDLE_RESERVED } else { IDLE_TIMEOUT };
                server.timer(TokioTimer::new()).header_read_timeout(idle).keep_alive(!is_reserved);
                // A client that disconnects is not an error.
                server.serve_connection(TokioIo::new(stream), service).await.ok();
                drop(permit);
            });
        }
    }
}
