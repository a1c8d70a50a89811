//! The server: HTTP/1 for a few readers.

use std::{
    io::{self, ErrorKind},
    net::{SocketAddr, TcpListener},
    sync::Arc,
    thread,
    time::Duration,
};

use axum::Router;
use hyper::server::conn::http1;
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    service::TowerToHyperService,
};
use tokio::{runtime::Builder, sync::Semaphore, time::sleep};

use super::auth::Auth;
use crate::{
    address::Address,
    args::LoginArgs,
    exit::{DENIED, Exit, INTERNAL, USAGE},
    settings::Settings,
};

/// The most connections at a time. This process needs descriptors for its command and its store too.
const MOST: usize = 256;

/// How long a connection may stay without a request.
const IDLE: Duration = Duration::from_secs(10);

/// The pause after a connection that the operating system refused.
const REFUSED: Duration = Duration::from_millis(100);

/// An open address, and who may read there.
pub(crate) struct Server {
    listener: TcpListener,
    address: SocketAddr,
    auth: Auth,
}

impl Server {
    pub(crate) fn open(address: Address, login: &LoginArgs, settings: &Settings) -> Result<Self, Exit> {
        let auth = Auth::new(address, login, settings)?;
        let open = || {
            let listener = TcpListener::bind(address.0)?;
            listener.set_nonblocking(true)?;
            Ok((listener.local_addr()?, listener))
        };
        let (address, listener) = open().map_err(|error: io::Error| {
            let (code, advice) = match error.kind() {
                ErrorKind::AddrInUse => (USAGE, "; choose another port, or end the process that has it"),
                ErrorKind::AddrNotAvailable => (USAGE, "; choose an address of this host"),
                ErrorKind::PermissionDenied => (DENIED, "; choose a port from 1024 on"),
                _ => (INTERNAL, ""),
            };
            Exit::new(code, format!("cannot listen on {address}: {error}{advice}"))
        })?;
        Ok(Self { listener, address, auth })
    }

    /// Where a person on this host finds the page.
    pub(crate) fn url(&self) -> String {
        format!("http://{}/", self.address)
    }

    /// Answers on a thread of its own, until the process ends.
    pub(crate) fn run_alone(self, routes: impl Fn() -> Router + Send + 'static) -> Result<(), Exit> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let run = move || {
            // Only an address that cannot be used any more ends it.
            runtime.block_on(self.run(routes)).ok();
        };
        let thread = thread::Builder::new().name("simba-http".to_owned()).spawn(run);
        thread.map(drop).map_err(|error| Exit::no_thread(&error))
    }

    /// Answers as long as the future is polled. Each connection gets the routes of its time.
    pub(crate) async fn run(self, routes: impl Fn() -> Router) -> io::Result<()> {
        let listener = tokio::net::TcpListener::from_std(self.listener)?;
        let free = Arc::new(Semaphore::new(MOST));
        loop {
            let Ok(place) = Arc::clone(&free).acquire_owned().await else { return Ok(()) };
            let Ok((stream, _)) = listener.accept().await else {
                sleep(REFUSED).await;
                continue;
            };
            let service = TowerToHyperService::new(self.auth.clone().protect(routes()));
            tokio::spawn(async move {
                let mut server = http1::Builder::new();
                let server = server.timer(TokioTimer::new()).header_read_timeout(IDLE);
                // A reader that leaves is no fault.
                server.serve_connection(TokioIo::new(stream), service).await.ok();
                drop(place);
            });
        }
    }
}
