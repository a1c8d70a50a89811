//! Waiting for the end of an operation, on any executor.

use std::{
    fmt,
    future::Future,
    panic::{RefUnwindSafe, UnwindSafe},
    pin::Pin,
    sync::{Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use crate::runtime::user_code;

/// Locks a mutex, ignoring poison. Its data must be consistent wherever a panic can occur.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Resolves when an operation that was started is complete.
///
/// The operation continues whether or not you await this. To await it again, call the same method again.
///
/// Inside leader work, a sub-task of a term, or a callback of the same client it resolves at once, because it
/// would wait for itself there. Simba does not recognise tasks from plain `tokio::spawn` as inside; start
/// them with [`Term::spawn`](crate::Term::spawn).
///
/// # Cancel safety
/// You may drop it at any time. Dropping it undoes nothing.
#[must_use = "the operation has been started; await this to learn when it is complete"]
pub struct Completion {
    done: CancellationToken,
    client: u64,
    /// Made with the first poll.
    waiting: Option<Pin<Box<WaitForCancellationFutureOwned>>>,
}

impl Completion {
    /// `done` is cancelled when the operation is complete.
    pub(crate) const fn new(done: CancellationToken, client: u64) -> Self {
        Self { done, client, waiting: None }
    }

    /// Whether the operation is complete.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.done.is_cancelled()
    }
}

impl Future for Completion {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        if user_code::is_inside(self.client) {
            return Poll::Ready(());
        }
        let Self { done, waiting, .. } = &mut *self;
        waiting.get_or_insert_with(|| Box::pin(done.clone().cancelled_owned())).as_mut().poll(cx)
    }
}

impl UnwindSafe for Completion {}
impl RefUnwindSafe for Completion {}

impl fmt::Debug for Completion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Completion({})", if self.is_complete() { "complete" } else { "under way" })
    }
}
