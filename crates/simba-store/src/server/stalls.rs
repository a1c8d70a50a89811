//! Moves a queue on whose first two sessions are paused or killed.
//!
//! Nobody else watches the lease. But each waiting client still asks for it now and then. One that finds it free and kept looks again after
//! [`STALLED`]. If no term has begun, it removes the first place, and repeats that until somebody takes the lease. The others keep their order.
//!
//! Several clients may do that at once. Each removes only a place that it saw first a whole wait ago.

use std::{
    convert::Infallible,
    future::{Future, pending},
    time::Duration,
};

use tokio::{sync::watch, time::sleep};

/// If a kept lease stays free for this long, the first two sessions of its queue have not come. It is a little longer than the second one
/// waits ([`Turn::NEXT_AFTER`](simba_backend::Turn)).
pub const STALLED: Duration = Duration::from_millis(150);

/// Removes silent sessions from the front of a queue, for a session that waits behind them.
///
/// * `take_kept` returns the version at which the session has found the lease free and kept, once. It runs after each of the `changes`.
/// * `pass_first` reads the first place, waits for [`STALLED`], and removes the place. It returns `false` if a term has begun after that
///   version, the session's own place is the first, or another client was quicker and goes on.
///
/// # Errors
/// The first one of `pass_first`.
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
