//! Turnstiles order the clients that wait for a lock, on a store that cannot call them.

use core::{fmt, time::Duration};

use crate::{BoxFuture, Failure, LeaseName};

/// Admits one client at a time for each name, in the order in which they came.
///
/// A turnstile grants no lease, and the store judges an acquire without looking at it. Like a
/// [hint](crate::Hint), it only changes when a client tries.
pub trait Turnstile: fmt::Debug + Send + Sync + 'static {
    /// Waits until the earlier clients have left. Returns `None` if that takes longer than `wait`, or if this
    /// client cannot wait now.
    ///
    /// # Errors
    /// A [`Failure`] if the store refuses the call or does not reply.
    fn enter<'a>(
        &'a self,
        name: &'a LeaseName,
        wait: Duration,
    ) -> BoxFuture<'a, Result<Option<Admission>, Failure>>;
}

/// The stay of a client in a [`Turnstile`].
pub struct Admission {
    /// Whether another client was there first.
    pub has_waited: bool,
    /// Admits the next client. Dropping it does the same, and may cost a connection.
    pub leave: BoxFuture<'static, ()>,
}

impl Admission {
    /// How long a client may stay. The store removes a paused client soon after that.
    pub const LASTS: Duration = Duration::from_millis(800);
}

impl fmt::Debug for Admission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Admission").field("has_waited", &self.has_waited).finish_non_exhaustive()
    }
}

/// A turnstile, as a backend returns it.
pub type SharedTurnstile = alloc::sync::Arc<dyn Turnstile>;
