//! The executor on which a client runs callbacks and async work.

use std::{
    fmt,
    future::{Future, poll_fn},
    pin::Pin,
    task::{Context, Poll},
};
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::block_in_place,
};

/// Runs the callbacks and the async work of a client; see [`Builder::executor`](crate::Builder::executor).
///
/// A tokio [`Handle`] is an executor, and so is each function that spawns a [`Task`].
pub trait Executor: Send + Sync + 'static {
    /// Starts a task, and does not wait for it.
    ///
    /// An executor refuses a task by dropping it before the first poll. Then its election steps down for one
    /// lease duration, no callback or work runs, and Simba offers the task again, from another thread. If the
    /// executor drops a task later, its election stops. [`Event::TaskDropped`](crate::Event::TaskDropped)
    /// reports both.
    fn spawn(&self, task: Task);

    /// Whether it is worth offering a refused task again. If not, its election stops. The default is `true`.
    fn may_accept_again(&self) -> bool {
        true
    }
}

/// A future for an [`Executor`]: the callbacks of one election, its async work, or the membership in a group.
/// It lasts as long as those.
///
/// It needs no tokio runtime, unless your own code does.
#[must_use = "its election cannot lead if nobody runs it"]
pub struct Task {
    future: Pin<Box<dyn Future<Output = ()> + Send>>,
    is_callbacks: bool,
}

impl Task {
    /// The callbacks of an election, which may block.
    pub(crate) fn callbacks(future: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { future: Box::pin(future), is_callbacks: true }
    }

    /// Async work, which should not block: it is polled often, and leaving the runtime's thread costs some
    /// microseconds.
    pub(crate) fn work(future: impl Future<Output = ()> + Send + 'static) -> Self {
        Self { future: Box::pin(future), is_callbacks: false }
    }
}

impl Future for Task {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.future.as_mut().poll(cx)
    }
}

impl fmt::Debug for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_callbacks { "Task(callbacks)" } else { "Task(work)" })
    }
}

/// While a callback blocks a thread of a runtime with several threads, another thread takes over that one's
/// tasks.
impl Executor for Handle {
    fn spawn(&self, mut task: Task) {
        drop(if task.is_callbacks && self.runtime_flavor() == RuntimeFlavor::MultiThread {
            self.spawn(poll_fn(move |cx| block_in_place(|| Pin::new(&mut task).poll(cx))))
        } else {
            self.spawn(task)
        });
    }

    /// A runtime refuses tasks only when it has shut down.
    fn may_accept_again(&self) -> bool {
        false
    }
}

impl<F: Fn(Task) + Send + Sync + 'static> Executor for F {
    fn spawn(&self, task: Task) {
        self(task);
    }
}
