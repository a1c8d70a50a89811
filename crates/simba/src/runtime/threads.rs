//! Where code runs: the caller's runtime, and runtimes and threads of the library's own.

use std::{future::Future, io, time::Duration};
use tokio::runtime::{Builder, Handle, Runtime};

use crate::error::Error;

/// The caller's runtime, on which `call` is to run user code.
pub(crate) fn of_the_caller(call: &'static str) -> Result<Handle, Error> {
    Handle::try_current().map_err(|_| Error::NoRuntime { call })
}

/// Starts a thread with a runtime of its own, and returns a handle to that. Both stop when `main` returns.
pub(crate) fn spawn_with_own(name: &str, main: impl Future + Send + 'static) -> Result<Handle, Error> {
    // The thread comes first. A runtime without one would be dropped here, and tokio panics if that happens
    // within another runtime.
    let (own, runtime) = std::sync::mpsc::sync_channel::<Runtime>(1);
    spawn(name, move || {
        if let Ok(runtime) = runtime.recv() {
            runtime.block_on(main);
            // Do not wait for the store's blocking tasks.
            runtime.shutdown_background();
        }
    })?;

    // Looking up a host's name takes a thread of the runtime, which panics if the system refuses the first
    // one. So that one starts now, after a trial that can fail, and stays.
    let trial = std::thread::Builder::new().spawn(|| ()).map_err(|error| refused(&error))?;
    drop(trial.join());

    let runtime = Builder::new_current_thread().enable_all().thread_keep_alive(Duration::MAX).build();
    let runtime =
        runtime.map_err(|error| Error::System { what: "a tokio runtime", why: error.to_string().into() })?;
    drop(runtime.spawn_blocking(|| ()));

    let handle = runtime.handle().clone();
    // This cannot fail, because the thread is waiting for the runtime.
    drop(own.send(runtime));
    Ok(handle)
}

/// Starts a thread.
pub(crate) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> Result<(), Error> {
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(run);
    thread.map(drop).map_err(|error| refused(&error))
}

/// Sleeps on the caller's runtime, or else on a thread that ends with the future.
pub(crate) async fn sleep_without_client(time: Duration) {
    if Handle::try_current().is_ok() {
        return tokio::time::sleep(time).await;
    }
    let (done, over) = tokio::sync::oneshot::channel::<()>();
    let (_waiting, dropped) = std::sync::mpsc::channel::<()>();
    std::thread::spawn(move || {
        let _ended = dropped.recv_timeout(time);
        drop(done);
    });
    drop(over.await);
}

fn refused(error: &io::Error) -> Error {
    let advice = if error.kind() == io::ErrorKind::WouldBlock {
        "; raise the process limit (ulimit -u, systemd's TasksMax=, or the container's pids limit)"
    } else {
        ""
    };
    Error::System { what: "a thread", why: format!("{error}{advice}").into() }
}
