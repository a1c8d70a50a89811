//! The runtime of a command.

use std::{cell::RefCell, future::Future, sync::Weak, time::Duration};

use simba::backend::DynBackend;
use tokio::runtime::Builder;

use crate::exit::{Exit, INTERNAL};

/// Runs a future to its end, on this thread.
pub(crate) fn block_on<T>(act: impl Future<Output = Result<T, Exit>>) -> Result<T, Exit> {
    // Looking up a host's name takes a thread, without which the runtime panics.
    let trial = std::thread::Builder::new().spawn(|| ()).map_err(|error| Exit::no_thread(&error))?;
    drop(trial.join());

    // Such threads stay, because the system may refuse a new one later, while many commands run.
    let runtime = Builder::new_current_thread().enable_all().thread_keep_alive(Duration::MAX).build();
    let runtime = runtime.map_err(|error| Exit::new(INTERNAL, format!("cannot start a runtime: {error}")))?;

    let result = runtime.block_on(act);
    runtime.block_on(disconnect());
    result
}

thread_local! {
    /// The stores without a client, whose connections belong to this thread's runtime.
    pub(crate) static OPENED: RefCell<Vec<Weak<dyn DynBackend>>> = RefCell::default();
}

/// Closes their connections before that runtime stops. A server logs each one that just breaks.
async fn disconnect() {
    let stores: Vec<_> = OPENED.with_borrow(|opened| opened.iter().filter_map(Weak::upgrade).collect());
    for store in stores {
        store.disconnect(Duration::from_secs(1)).await.ok();
    }

    // The connections of the stores that were dropped are still closing.
    tokio::task::yield_now().await;
}
