//! Running user code: what becomes of its panics, and which client it runs for.
//!
//! A panic of a store, or of the driver that it uses, becomes the failure of the call.
//!
//! Code that the library has started knows its client by a task-local, so that it does not wait for itself.

use simba_backend::Failure;
pub(crate) use simba_connect::{Panic, driver_panicked, panic_text};
use std::{future::Future, future::poll_fn, panic::AssertUnwindSafe, pin::pin, sync::Arc};

tokio::task_local! {
    static INSIDE: Arc<ClientScope>;
}

/// The kind of user code that a client runs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Role {
    /// The work of a leader, a job or a partition, or a subtask of a term.
    Work,
    Callback,
}

struct ClientScope {
    client: u64,
    role: Role,
    outer: Option<Arc<Self>>,
}

fn inner(client: u64, role: Role) -> Arc<ClientScope> {
    Arc::new(ClientScope { client, role, outer: INSIDE.try_with(Arc::clone).ok() })
}

/// What the caller is to this client, if the client runs it. The innermost role counts.
pub(crate) fn role_of_caller(client: u64) -> Option<Role> {
    INSIDE
        .try_with(|inside| {
            let mut at = Some(inside);
            while let Some(inside) = at {
                if inside.client == client {
                    return Some(inside.role);
                }
                at = inside.outer.as_ref();
            }
            None
        })
        .unwrap_or(None)
}

/// Runs a user's future as part of this client.
pub(crate) fn within<F: Future>(client: u64, role: Role, future: F) -> impl Future<Output = F::Output> {
    INSIDE.scope(inner(client, role), future)
}

/// Runs a user's function as part of this client.
pub(crate) fn within_sync<T>(client: u64, role: Role, function: impl FnOnce() -> T) -> T {
    INSIDE.sync_scope(inner(client, role), function)
}

/// Awaits a future and returns its panic as an error.
pub(crate) async fn caught<T>(future: impl Future<Output = T>) -> Result<T, Panic> {
    let mut future = pin!(future);
    // After a panic the future is not polled again, only dropped.
    poll_fn(|cx| caught_sync(|| future.as_mut().poll(cx))?.map(Ok)).await
}

/// Awaits a call of a store and returns its panic as a failure.
pub(crate) async fn caught_call<T>(call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    caught(call).await.unwrap_or_else(|panic| Err(driver_panicked(&panic)))
}

/// Calls a function and returns its panic as an error.
pub(crate) fn caught_sync<T>(function: impl FnOnce() -> T) -> Result<T, Panic> {
    std::panic::catch_unwind(AssertUnwindSafe(function))
}
