//! The socket of a client.

use std::{
    fs, io,
    os::unix::net::{UnixListener, UnixStream},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    time::{interval, sleep, timeout},
};

use super::{
    ask::sockets,
    directory::{short, to_serve_in},
    handover::RequestHandler,
    location::Location,
    mark,
    wire::{MAX_MESSAGE_BYTES, Question, Received},
};
use crate::{
    clock::{BootClock, Clock},
    driver::{Event, Shared},
    runtime::{self, wait::lock},
};

const VARIABLE: &str = "SIMBA_DRAINABLE";

/// How often a client checks that its socket still exists: a cleaner of temporary files or a logout may
/// delete it.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A client that cannot accept a connection, for example for lack of descriptors, tries again after this
/// time.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(200);

/// The file of a socket. Dropping it removes the file.
struct SocketFile(PathBuf);

impl Drop for SocketFile {
    fn drop(&mut self) {
        // It may be gone already.
        drop(fs::remove_file(&self.0));
    }
}

/// Makes a socket for this client, in the first directory that this user can have.
fn open(client: u64) -> io::Result<(UnixListener, SocketFile)> {
    let directory = to_serve_in()?.path;
    let own = std::process::id();
    for (_, old) in sockets(&directory)?.into_iter().filter(|(process, _)| *process == own) {
        // A killed process with the same pid may have left it.
        let (short, _directory) = short(&old)?;
        if UnixStream::connect(short).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
            drop(fs::remove_file(&old));
        }
    }
    let path = directory.join(format!("{own}.{}.{client}", BootClock.now().as_nanos()));
    let (short, _directory) = short(&path)?;
    let listener = UnixListener::bind(short)?;
    listener.set_nonblocking(true)?;
    Ok((listener, SocketFile(path)))
}

/// Whether the environment enables the control socket, for a program that does not choose itself.
pub(crate) fn is_wanted(shared: &Shared) -> bool {
    let said = std::env::var_os(VARIABLE).unwrap_or_default();
    match said.to_str() {
        Some("true" | "1") => true,
        Some("false" | "0" | "") => false,
        _ => {
            let why = format!("{VARIABLE}={said:?} must be true or false");
            shared.events.publish(Event::Undrainable { why: why.into() });
            false
        }
    }
}

/// Serves the control socket on a thread of its own. From now on, a drain of this host applies to the client.
pub(crate) fn start(shared: &Arc<Shared>, location: Option<Location>) {
    let handler = RequestHandler::new(shared, location);
    let mut control = ControlSocket { handler, path: None, is_reported: false };
    let listener = control.open();
    // Read the mark after creating the socket, so that a later drain finds the socket.
    if let Some(left) = mark::drained() {
        shared.begin_drain(left);
    }
    if let Err(error) = runtime::spawn_with_own("simba-control", control.keep(listener)) {
        // Remove the socket, because no thread serves it.
        drop(lock(&shared.at_close).take());
        shared.events.publish(Event::Undrainable { why: error.to_string().into() });
    }
}

/// Keeps a socket for as long as the client is open.
struct ControlSocket {
    handler: RequestHandler,
    /// The path of the current socket, which no other socket ever has.
    path: Option<PathBuf>,
    is_reported: bool,
}

impl ControlSocket {
    /// Creates the socket. Reports a failure once.
    fn open(&mut self) -> Option<UnixListener> {
        let shared = &self.handler.client;
        let (listener, file) = match open(shared.id) {
            Ok(opened) => opened,
            Err(error) => {
                if !std::mem::replace(&mut self.is_reported, true) {
                    shared.events.publish(Event::Undrainable { why: error.to_string().into() });
                }
                return None;
            }
        };

        self.is_reported = false;
        self.path = Some(file.0.clone());
        {
            let mut at_close = lock(&shared.at_close);
            // Register the file only while the client is open: a closed client would never remove it.
            if lock(&shared.open).is_some() {
                *at_close = Some(Box::new(file));
            }
        }

        Some(listener)
    }

    fn is_there(&self) -> bool {
        self.path.as_ref().is_some_and(|path| fs::symlink_metadata(path).is_ok())
    }

    async fn keep(mut self, listener: Option<UnixListener>) {
        let closed = self.handler.client.closed.clone();
        let mut listener = listener.and_then(|listener| tokio::net::UnixListener::from_std(listener).ok());
        let mut check = interval(CHECK_INTERVAL);

        loop {
            tokio::select! {
                biased;
                () = closed.cancelled() => return,
                stream = accept(listener.as_ref()) => {
                    let handler = self.handler.clone();
                    tokio::spawn(async move { drop(serve(stream, &handler).await) });
                }
                _ = check.tick() => {
                    if !self.is_there() {
                        listener = self.open().and_then(|listener| tokio::net::UnixListener::from_std(listener).ok());
                        if let Some(left) = mark::drained().filter(|_| listener.is_some()) {
                            let handler = self.handler.clone();
                            tokio::spawn(async move { handler.catch_up(left).await });
                        }
                    }
                }
            }
        }
    }
}

async fn accept(listener: Option<&tokio::net::UnixListener>) -> tokio::net::UnixStream {
    let Some(listener) = listener else { return std::future::pending().await };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(_) => sleep(ACCEPT_BACKOFF).await,
        }
    }
}

async fn serve(stream: tokio::net::UnixStream, handler: &RequestHandler) -> io::Result<()> {
    let (from, mut to) = stream.into_split();
    let mut line = String::new();
    let mut from = BufReader::new(from.take(MAX_MESSAGE_BYTES));
    timeout(Duration::from_secs(1), from.read_line(&mut line)).await??;
    let request: Received = serde_json::from_str(&line)?;
    // Delay the client's close until the reply is sent, because the process may exit then.
    let _open = lock(&handler.client.open).clone();
    let reply = match request {
        Received::Question(Question::Health { for_ms, name }) => {
            serde_json::to_string(&handler.health(Duration::from_millis(for_ms), name.as_deref()).await)?
        }
        Received::Handover(request) => serde_json::to_string(&handler.act(request).await)?,
    };
    to.write_all((reply + "\n").as_bytes()).await
}
