//! A thread with its own connection, which runs calls one after the other.
//!
//! If a caller gives up before its turn, the thread skips the call. It interrupts a running call at the
//! limit. So an abandoned call delays the next one only until then.

use std::{
    io, process,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure, FailureKind};
use tokio::sync::oneshot;

use super::{
    clock::Limit,
    config::SqliteConfig,
    connection::{LazyConnection, check_limit},
    failure::unsuitable,
};

/// How often an idle thread checks whether it must close its connection, so that others can open the file.
const IDLE_CHECK: Duration = Duration::from_secs(5);

type QueuedCall = Box<dyn FnOnce(&mut LazyConnection) + Send>;

/// The first call starts the thread. It ends with the last handle.
pub(crate) struct Worker {
    name: &'static str,
    config: Arc<SqliteConfig>,
    calls: Mutex<Option<mpsc::Sender<QueuedCall>>>,
    pid: u32,
}

impl Worker {
    pub(crate) fn new(name: &'static str, config: Arc<SqliteConfig>) -> Self {
        Self { name, config, calls: Mutex::default(), pid: process::id() }
    }

    /// Runs `act` on the thread, and waits for its result. If the future is dropped before its turn, `act`
    /// does not run.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        limit: Duration,
        act: impl FnOnce(&mut LazyConnection, Limit) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        if process::id() != self.pid {
            return Err(unsuitable(
                "this process was forked from the one that opened the store; call `exec` first",
            ));
        }

        let limit = Limit::after(limit);
        let (reply, answer) = oneshot::channel();
        let config = Arc::clone(&self.config);
        let call: QueuedCall = Box::new(move |connection| {
            if reply.is_closed() {
                return;
            }
            let result = check_limit(config.path(), limit).and_then(|()| act(connection, limit));
            // The caller may have timed out. A later call then finds the effect of this one.
            drop(reply.send(result));
        });

        self.send(call)?;
        answer.await.unwrap_or_else(|_| Err(ended()))
    }

    fn send(&self, call: QueuedCall) -> Result<(), Failure> {
        let mut calls = self.calls.lock();
        let sender = match calls.take() {
            Some(sender) => sender,
            // If the system refuses the thread, the next call tries again.
            None => self.start().map_err(|error| {
                unsuitable(format!("cannot start a thread for the store: {error}; raise the process limit"))
            })?,
        };
        calls.insert(sender).send(call).map_err(|_| ended())
    }

    fn start(&self) -> io::Result<mpsc::Sender<QueuedCall>> {
        let (sender, calls) = mpsc::channel::<QueuedCall>();
        let config = Arc::clone(&self.config);
        thread::Builder::new().name(self.name.to_owned()).spawn(move || {
            let mut connection = LazyConnection::new(config);
            loop {
                match calls.recv_timeout(IDLE_CHECK) {
                    Ok(call) => call(&mut connection),
                    Err(mpsc::RecvTimeoutError::Timeout) => connection.close_if_gone(),
                    Err(mpsc::RecvTimeoutError::Disconnected) => return,
                }
            }
        })?;
        Ok(sender)
    }
}

fn ended() -> Failure {
    let text = "the store's thread has exited; this is a bug in simba-sql, please report it";
    Failure::new(FailureKind::Unsuitable, Effect::Unknown, text)
}
