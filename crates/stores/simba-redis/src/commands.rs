//! Sends commands over a connection, and fails them as soon as it is closed.
//!
//! The `redis` crate queues a command for its I/O task in a Tokio channel. A command that is queued at the
//! moment when that task ends is neither sent nor dropped, so its caller would wait until the timeout.

use std::{future::Future, io, pin::pin, sync::Arc};

use redis::{
    Cmd, Pipeline, RedisFuture, RedisResult, Value,
    aio::{ConnectionLike, MultiplexedConnection},
};
use tokio::sync::{Notify, watch};

/// A handle of a connection.
#[derive(Clone)]
pub(crate) struct Commands {
    connection: MultiplexedConnection,
    /// The I/O task holds the sender.
    io_task: watch::Receiver<()>,
    must_close: Arc<Notify>,
}

impl Commands {
    /// Returns the handle, and the I/O task to spawn.
    pub(crate) fn new(
        connection: MultiplexedConnection,
        driver: impl Future<Output = ()>,
    ) -> (Self, impl Future<Output = ()>) {
        let (running, io_task) = watch::channel(());
        let must_close = Arc::new(Notify::new());
        let commands = Self { connection, io_task, must_close: Arc::clone(&must_close) };

        let task = async move {
            tokio::select! {
                biased;
                () = must_close.notified() => {}
                () = driver => {}
            }
            // A task that is aborted only drops the sender.
            running.send_replace(());
        };

        (commands, task)
    }

    /// Resolves at the end of the connection, to whether it was lost and not just dropped.
    pub(crate) fn is_lost(&self) -> impl Future<Output = bool> + use<> {
        let mut io_task = self.io_task.clone();
        async move { io_task.changed().await.is_ok() }
    }

    /// Closes the connection for all its handles, and fails the commands in flight.
    pub(crate) fn close(&self) {
        self.must_close.notify_one();
    }
}

impl ConnectionLike for Commands {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        Box::pin(unless_closed(&mut self.io_task, self.connection.send_packed_command(command)))
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        commands: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        Box::pin(unless_closed(
            &mut self.io_task,
            self.connection.send_packed_commands(commands, offset, count),
        ))
    }

    fn get_db(&self) -> i64 {
        self.connection.get_db()
    }
}

async fn unless_closed<T>(
    io_task: &mut watch::Receiver<()>,
    reply: impl Future<Output = RedisResult<T>>,
) -> RedisResult<T> {
    let mut reply = pin!(reply);
    tokio::select! {
        biased;
        reply = &mut reply => return reply,
        _ = io_task.changed() => {}
    }
    // The reply may have been the last thing that the task read.
    tokio::select! {
        biased;
        reply = reply => reply,
        () = async {} => Err(io::Error::from(io::ErrorKind::BrokenPipe).into()),
    }
}
