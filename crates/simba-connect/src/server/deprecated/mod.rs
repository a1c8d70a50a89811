//! Public items of earlier versions that no store uses any more.

#![expect(deprecated, reason = "they refer to each other")]

mod kept;

use std::{
    convert::Infallible,
    future::{Future, pending},
    time::Duration,
};

use tokio::{sync::watch, time::sleep};

pub use self::kept::{Kept, KeptGuard};
use super::{Pool, STALLED, ServerIdentity};

/// The former name of [`Pool`].
#[deprecated(since = "0.1.2", note = "use `Pool`")]
pub type Slot<C> = Pool<C>;

/// The former name of [`ServerIdentity`].
#[deprecated(since = "0.1.2", note = "use `ServerIdentity`")]
pub type Sighting = ServerIdentity;

/// The former name of [`KeptGuard`].
#[deprecated(since = "0.1.2", note = "use `KeptGuard`")]
pub type Turn<C> = KeptGuard<C>;

impl<C: Send + 'static> Kept<C> {
    /// The former name of [`lock`](Self::lock).
    #[deprecated(since = "0.1.2", note = "use `lock`")]
    pub async fn turn(&self) -> KeptGuard<C> {
        self.lock().await
    }

    /// The former name of [`try_lock`](Self::try_lock).
    #[deprecated(since = "0.1.2", note = "use `try_lock`")]
    #[must_use]
    pub fn try_turn(&self) -> Option<KeptGuard<C>> {
        self.try_lock()
    }
}

const fn millis(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// The pauses of an acquire that does not wait, before it asks again for a lease that is reserved for a
/// waiter.
#[deprecated(since = "0.1.1", note = "use `Retries`, which also passes silent waiters")]
pub const PAUSES: [Duration; 5] = [millis(5), millis(10), millis(20), millis(35), millis(35)];

/// Removes silent sessions from the front of a queue, for a session that waits behind them.
///
/// * `take_kept` returns the version at which the session has found the lease free and reserved, once. It
///   runs after each of the `changes`.
/// * `pass_first` removes the first place. It returns `false` if a term has begun after that version, the
///   session's own place is the first, or another client was quicker.
///
/// # Errors
/// The first one of `pass_first`.
#[deprecated(
    since = "0.1.1",
    note = "use `pass_silent_sessions`, which also finds a stall that nobody reports"
)]
pub async fn end_stalls<V: Copy, E, F: Future<Output = Result<bool, E>>>(
    mut changes: watch::Receiver<()>,
    take_kept: impl Fn() -> Option<V>,
    pass_first: impl Fn(V) -> F,
) -> Result<Infallible, E> {
    loop {
        while let Some(version) = take_kept() {
            sleep(STALLED).await;
            while pass_first(version).await? {}
        }
        if changes.changed().await.is_err() {
            return pending().await;
        }
    }
}
