//! Sleeps until the engine's next timer is due.
//!
//! The runtime's timers count whole milliseconds, and fire up to 1.1 ms late. That does not matter for
//! keep-alives and deadlines, but it is most of the handover time for a candidate that was just notified of a
//! release. So the driver spends the last two milliseconds of a *short* wait yielding, and still handles
//! replies and commands. The timers of schedules are not precise: with thousands of them, every wait is
//! short, and the driver would never sleep.
//!
//! Those timers also stop while the machine is suspended. So no sleep is longer than a second, and the engine
//! reads the clock soon after a suspend. Validity does not depend on any of this.

use simba_core::Instant;
use std::{future::pending, time::Duration};

use crate::clock::ClientClock;

/// The longest sleep without a look at the clock. The runtime's timers do not count a suspend, so this bounds
/// the delay after one.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// Waits up to this long end to the microsecond. The runtime's timer rounds to milliseconds, which matters
/// little for longer ones.
const PRECISE_UP_TO: Duration = Duration::from_millis(20);
/// How much earlier the runtime's timer is set then. That covers its rounding.
const TIMER_LEAD: Duration = Duration::from_millis(2);

/// How late a wait may end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Precision {
    /// It may spin to end on time.
    Microseconds,
    Milliseconds,
}

/// The latest instant at which an [`until`] that begins `now` returns, unless the process is paused.
pub(super) fn latest(clock: &ClientClock, now: Instant, at: Option<Instant>) -> Instant {
    let longest = if clock.is_manual() { Duration::MAX } else { MAX_SLEEP };
    let latest = now.saturating_add(longest);
    at.map_or(latest, |at| at.min(latest))
}

/// Waits until `at`, but may return earlier. Never resolves if `at` is `None`.
pub(super) async fn until(clock: &ClientClock, at: Option<Instant>, precision: Precision) {
    let Some(at) = at else { return pending().await };
    let wait = at.saturating_since(clock.now());

    if clock.is_manual() {
        // Moving the clock sends an input.
        return if wait.is_zero() { tokio::task::yield_now().await } else { pending().await };
    }
    if !clock.is_real() || wait > PRECISE_UP_TO || precision == Precision::Milliseconds {
        return tokio::time::sleep(wait.min(MAX_SLEEP)).await;
    }

    if wait > TIMER_LEAD {
        tokio::time::sleep(wait - TIMER_LEAD).await;
    }
    while clock.now() < at {
        tokio::task::yield_now().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::{BootClock, Clock};

    #[tokio::test]
    async fn a_wait_without_precision_does_not_spin() {
        let at = BootClock.now().saturating_add(Duration::from_millis(2));
        let mut wait = std::pin::pin!(until(&ClientClock::Boot, Some(at), Precision::Milliseconds));

        let mut polls = 0;
        std::future::poll_fn(|context| {
            polls += 1;
            wait.as_mut().poll(context)
        })
        .await;

        assert!(polls <= 2, "{polls}");
    }

    /// A short wait ends to within a fraction of a millisecond, though the runtime's timers count whole ones.
    #[tokio::test]
    async fn short_waits_are_precise() {
        let mut late: Vec<_> = Vec::new();
        for micros in [300, 1_500, 2_300, 3_700, 4_900].repeat(10) {
            let at = BootClock.now().saturating_add(Duration::from_micros(micros));
            until(&ClientClock::Boot, Some(at), Precision::Microseconds).await;
            let now = BootClock.now();
            assert!(now >= at, "never early");
            late.push(now.saturating_since(at));
        }
        late.sort_unstable();
        // A busy machine delays some of them. The runtime's timers alone would delay a quarter by less than
        // 0.3 ms.
        assert!(late[late.len() / 4] < Duration::from_micros(100), "{late:?}");
    }
}
