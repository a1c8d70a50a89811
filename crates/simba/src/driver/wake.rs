//! Waking in time.
//!
//! A timer of the runtime counts whole milliseconds and comes up to 1.1 ms late. For keep-alives and
//! deadlines that is nothing; for candidates that were just told of a release it is most of the handover. So
//! the last two milliseconds of a *short* wait are passed in yielding, which leaves replies and commands
//! their turn. And since those timers stand still while the machine is suspended, no sleep is longer than a
//! second: after a suspend the engine looks at the clock soon. Validity does not depend on any of this.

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

/// The instant at which [`until`] has ended that begins `now`, unless the process stands still.
pub(super) fn latest(clock: &ClientClock, now: Instant, at: Option<Instant>) -> Instant {
    let longest = if clock.is_manual() { Duration::MAX } else { MAX_SLEEP };
    let latest = now.saturating_add(longest);
    at.map_or(latest, |at| at.min(latest))
}

/// Waits until `at`, or for some time less. Never resolves without an instant to wait for.
pub(super) async fn until(clock: &ClientClock, at: Option<Instant>) {
    let Some(at) = at else { return pending().await };
    let wait = at.saturating_since(clock.now());
    if clock.is_manual() {
        // Moving the clock sends an input.
        return if wait.is_zero() { tokio::task::yield_now().await } else { pending().await };
    }
    if !clock.is_real() || wait > PRECISE_UP_TO {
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

    /// A short wait ends to within a fraction of a millisecond, though the runtime's timers count whole ones.
    #[tokio::test]
    async fn short_waits_are_precise() {
        let mut late: Vec<_> = Vec::new();
        for micros in [300, 1_500, 2_300, 3_700, 4_900].repeat(10) {
            let at = BootClock.now().saturating_add(Duration::from_micros(micros));
            until(&ClientClock::Boot, Some(at)).await;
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
