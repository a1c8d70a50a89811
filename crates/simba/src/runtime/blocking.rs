//! Using Simba without async code: [`wait`] blocks a plain thread on any future of this library.
//!
//! You need no runtime. The client runs on a dedicated thread, and so does an [`Inspector`](crate::Inspector)
//! without a client. There are two exceptions: direct calls to a [`Backend`](crate::backend::Backend), and
//! the cluster of `testing`. Both need a tokio runtime.
//!
//! ```
//! use simba::{Simba, blocking::wait};
//! use std::time::Duration;
//!
//! let simba = wait(Simba::connect("memory:"))??;
//! let held = wait(simba.lock("import")?.acquire().wait(Duration::from_secs(10)))??;
//! held.ensure_valid(Duration::from_secs(1))?;
//! assert_eq!(held.token().get(), 1);
//! wait(held.release())??;
//! wait(simba.close())?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! To run blocking work while this node leads, use
//! [`run_while_leader_blocking`](crate::ElectionBuilder::run_while_leader_blocking). It sleeps with
//! [`Term::sleep_blocking`](crate::Term::sleep_blocking), which wakes it when its term ends.

use std::{
    future::{Future, IntoFuture},
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
    thread::Thread,
    time::Duration,
};

use crate::error::Error;

/// Blocks this thread until a future completes.
///
/// It is meant for the futures of this library. Your own futures work too, unless they need tokio's timers,
/// sockets or tasks.
///
/// # Errors
/// [`Error::InAsyncContext`] on a thread of a tokio runtime, including its blocking thread pool: waiting
/// there could stall other tasks. Await the future instead, or use a dedicated thread. The future has not
/// been polled then.
///
/// # Panics
/// If the future panics.
pub fn wait<F: IntoFuture>(future: F) -> Result<F::Output, Error> {
    if tokio::runtime::Handle::try_current().is_ok() {
        return Err(Error::InAsyncContext);
    }
    Ok(block_on(future.into_future()))
}

/// Runs a future that needs neither timers nor sockets on this thread.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    block_on_while(future, || Some(Duration::MAX)).expect("the wait has no limit")
}

/// Like [`block_on`], but gives up when `time_left` returns `None`. Otherwise that is how long the thread may
/// sleep before it asks again.
pub(crate) fn block_on_while<T>(
    future: impl Future<Output = T>,
    time_left: impl Fn() -> Option<Duration>,
) -> Option<T> {
    struct Sleeper {
        thread: Thread,
        /// The thread's unpark token is not enough: code within the future may consume it, as
        /// `thread::scope`, a blocking receive and a nested wait do.
        woken: AtomicBool,
    }

    impl Wake for Sleeper {
        fn wake(self: Arc<Self>) {
            self.woken.store(true, Ordering::Release);
            self.thread.unpark();
        }
    }

    let sleeper = Arc::new(Sleeper { thread: std::thread::current(), woken: AtomicBool::new(false) });
    let waker = Waker::from(Arc::clone(&sleeper));
    let mut future = pin!(future);

    loop {
        if let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(value);
        }
        while !sleeper.woken.swap(false, Ordering::Acquire) {
            std::thread::park_timeout(time_left()?);
        }
    }
}
