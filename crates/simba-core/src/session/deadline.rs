//! The local deadline: until when nobody else can own this node's leases.
//!
//! # The problem
//! A node must know this without asking. But the store ends a session by the store's clock, and the node has
//! only its own.
//!
//! # Wrong answers
//! * *Compare the store's expiry time with the local wall clock.* Two wall clocks differ by seconds, and
//!   jump.
//! * *Start a timer when the reply arrives.* The store counted from an earlier instant. After a reply that
//!   took five seconds, the node believes five seconds too long.
//! * *Let a task clear a flag when the time is over.* After a pause the first reader still finds the flag
//!   set.
//!
//! # The idea
//! The store returns a *duration*: how long the session lives, counted from some instant within the call.
//! That instant was not before the node sent the call. So, on this node's clock:
//!
//! ```text
//! deadline = sent_at + remaining x (1 - drift) - margin
//! ```
//!
//! While the rates of the two clocks differ by at most `drift`, the deadline passes before the store can give
//! the leases to another node. The margin pays for rounding, and for the time between the check and the
//! action.
//!
//! # Limits
//! The formula covers clock rates, not jumps. A store whose clock jumps ahead may end a session before its
//! deadline; then only the fencing token protects the resource. The local clock must run on while the machine
//! is suspended.

use core::time::Duration;

use crate::{time::Instant, timing::Timing};

/// Returns how long this node may rely on a lease, counted from the instant at which it sent the call.
///
/// `remaining` is what the store returned. The result is rounded down, and zero if drift and margin leave
/// nothing.
///
/// ```
/// use core::time::Duration;
/// use simba_core::{Timing, local_validity};
///
/// // 15 s, less one percent, less 50 ms.
/// let validity = local_validity(Duration::from_secs(15), &Timing::default());
/// assert_eq!(validity, Duration::from_millis(14_800));
/// ```
#[must_use]
pub fn local_validity(remaining: Duration, timing: &Timing) -> Duration {
    timing.validity(remaining)
}

/// The deadline of a session, if a call sent at `sent_at` returned `remaining`.
pub(crate) fn local_deadline(sent_at: Instant, remaining: Duration, timing: &Timing) -> Instant {
    sent_at.saturating_add(local_validity(remaining, timing))
}
