//! Watches the store for releases, and starts another watch when one ends.

use simba_backend::{DynBackend, Failure, FailureKind, Hint, HintSink};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::task::AbortHandle;

use super::{events::Event, input::Input, shared::Shared};
use crate::user_code::{caught, of_store};

const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The clients of an overloaded store spread their next watches over so many renew intervals. They poll
/// meanwhile.
const SPREAD: u32 = 10;

/// Keeps the store's notifications running for as long as the client lives. Some may be missed before each
/// start.
pub(super) fn watch(shared: &Arc<Shared>, backend: &Arc<dyn DynBackend>, seed: u64) -> AbortHandle {
    let (shared, backend) = (Arc::clone(shared), Arc::clone(backend));
    let mut pauses: Pauses = Pauses::new(shared.timing.renew(), seed);
    let begun = Arc::new(AtomicBool::new(false));
    let sink = {
        let shared = Arc::clone(&shared);
        let (hears, begun) = (Arc::clone(&shared), Arc::clone(&begun));
        HintSink::new(move |hint| {
            begun.fetch_or(hint == Hint::Missed, Ordering::Relaxed);
            hears.report(Input::Hint(hint));
        })
        .with_turns(move |turn| shared.report(Input::Turn(turn)))
    };
    tokio::spawn(async move {
        loop {
            let started = shared.clock.now();
            let was_in_reach: bool = !shared.renewals.are_failing();
            let failure = one_watch(&shared, &*backend, &sink, &begun).await;
            // The store was in reach before and meanwhile, and had no time to begin the watch.
            let is_overloaded: bool = failure.kind == FailureKind::TimedOut
                && !begun.load(Ordering::Relaxed)
                && was_in_reach
                && shared.renewals.has_counted_since(started);
            let lasted: Duration = shared.clock.now().saturating_since(started);
            let retry_in: Duration = if is_overloaded { pauses.overloaded } else { pauses.after(lasted) };
            shared.events.publish(Event::WatchEnded { failure, retry_in });
            tokio::time::sleep(retry_in).await;
        }
    })
    .abort_handle()
}

async fn one_watch(
    shared: &Shared,
    backend: &dyn DynBackend,
    sink: &HintSink,
    begun: &AtomicBool,
) -> Failure {
    begun.store(false, Ordering::Relaxed);
    let watch = async {
        let ended = caught(backend.watch(sink.clone())).await;
        ended.unwrap_or_else(|panic| of_store(&panic))
    };
    // What was freed before the watch began was not heard of. The stores say when that was. Others may not,
    // and get a second.
    let begins = async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        if !begun.load(Ordering::Relaxed) {
            shared.send(Input::Hint(Hint::Missed));
        }
        std::future::pending().await
    };
    tokio::select! {
        ended = watch => ended,
        never = begins => never,
    }
}

/// The pauses between watches.
struct Pauses {
    next: Duration,
    longest: Duration,
    overloaded: Duration,
}

impl Pauses {
    fn new(renew: Duration, seed: u64) -> Self {
        let longest: Duration = renew.max(FIRST_PAUSE);
        let share: Duration = longest / 256 * u32::from(seed.to_le_bytes()[0]);
        Self { next: FIRST_PAUSE, longest, overloaded: longest.saturating_add(share.saturating_mul(SPREAD)) }
    }

    /// The pause doubles while watches end soon.
    fn after(&mut self, lasted: Duration) -> Duration {
        let pause: Duration = if lasted > self.longest { FIRST_PAUSE } else { self.next };
        self.next = pause.saturating_mul(2).min(self.longest);
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_doubles_until_a_watch_lasts() {
        let mut pauses: Pauses = Pauses::new(Duration::from_millis(300), 0);
        let after = |seconds: u64| pauses.after(Duration::from_secs(seconds)).as_millis();
        assert_eq!([0, 0, 0, 0, 1, 0].map(after), [100, 200, 300, 300, 100, 200]);
    }

    #[test]
    fn the_clients_of_an_overloaded_store_return_at_different_times() {
        let pause = |seed: u64| Pauses::new(Duration::from_secs(5), seed).overloaded.as_secs();
        assert_eq!([0, 128, u64::MAX].map(pause), [5, 30, 54]);
    }
}
