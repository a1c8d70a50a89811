//! When a failed watch starts again, and whether candidates can rely on it.
//!
//! A watch that begins makes the node's candidates try, because it may have missed a release. An overloaded
//! store ends the watches of all nodes at the same moment, so they must not return together.
//!
//! Candidates poll whenever no watch listens, so a pause here delays no handover.
//!
//! | the watch has ended because | the next one starts |
//! |---|---|
//! | its poll has failed | after a few renew intervals, at random |
//! | the store renews the session slowly, and had no time to begin the watch | after up to eleven renew intervals, at random |
//! | the store refuses it | after a pause that doubles up to minutes |
//! | its connection was lost | soon, and after up to one renew interval if that repeats |

use core::time::Duration;
use simba_backend::{FailureKind, Hint};

use crate::{engine::Engine, time::Instant, waiting::state::WatchEvent};

/// The first pause between two watches. It prevents a busy loop, and hardly delays a handover.
const FIRST_PAUSE: Duration = Duration::from_millis(100);

/// The longest pause after a refusal. Only an operator can end that, and each watch may cost a login.
const MAX_PAUSE_IF_REFUSED: Duration = Duration::from_secs(300);

/// Over how many renew intervals the nodes spread their return after a failed poll.
const SPREAD_AFTER_POLL: u32 = 3;

/// The same after a watch that could not begin, which costs the store more than a poll.
const SPREAD_AFTER_OVERLOAD: u32 = 10;

impl Engine {
    /// Takes an event of the watch that [`WaitAction::Watch`](crate::WaitAction::Watch) has asked for.
    pub fn handle_watch(&mut self, now: Instant, event: WatchEvent) {
        self.advance(now);

        match event {
            WatchEvent::Started => {
                let healthy = self.live().filter(|live| !live.suspended);
                self.waiting.watch.deadline_at_start = healthy.map(|live| live.deadline);
                self.waiting.watch.started_at = self.now;
                self.watch_went_down();
                self.waiting.watch.is_unreliable = false;
            }
            WatchEvent::Listening => {
                self.waiting.watch.deadline_at_start = None;
                self.waiting.watch.is_refused = false;
                self.waiting.watch.is_down = false;
            }
            WatchEvent::Unreliable => {
                self.wake_for_polling();
                self.waiting.watch.is_unreliable = true;
            }
        }

        self.settle();
    }

    /// Takes the end of the watch. Returns how long the driver waits before it starts the next one.
    pub fn handle_watch_failure(&mut self, now: Instant, kind: FailureKind) -> Duration {
        self.advance(now);

        let renew = self.timing.renew().max(FIRST_PAUSE);
        let doubled = self.waiting.watch.last_pause.saturating_mul(2).max(FIRST_PAUSE);
        let has_lasted = self.now.saturating_since(self.waiting.watch.started_at) > renew;

        let pause = if self.profile.polls_awaited {
            self.spread_pause(renew, SPREAD_AFTER_POLL)
        } else if kind == FailureKind::TimedOut && self.has_renewed_without_watch() && self.is_slow() {
            self.spread_pause(renew, SPREAD_AFTER_OVERLOAD)
        } else if matches!(kind, FailureKind::Denied | FailureKind::Unsuitable) {
            self.on_watch_refused(doubled)
        } else if has_lasted {
            FIRST_PAUSE
        } else {
            doubled.min(renew)
        };
        self.waiting.watch.last_pause = pause;
        self.watch_went_down();

        self.settle();
        pause
    }

    /// Whether candidates can expect to hear of a release while the watch is up.
    pub(crate) const fn is_notified(&self) -> bool {
        let watch = &self.waiting.watch;

        self.profile.broadcast && !watch.is_unreliable && !watch.is_refused
    }

    /// Returns the pause. The first refusal may be that of a password which is just being replaced.
    fn on_watch_refused(&mut self, doubled: Duration) -> Duration {
        if self.waiting.watch.is_refused {
            return doubled.min(MAX_PAUSE_IF_REFUSED);
        }

        self.wake_for_polling();
        self.waiting.watch.is_refused = true;
        FIRST_PAUSE
    }

    /// Candidates that expected a notification have planned only their normal retry, which is seconds away.
    fn wake_for_polling(&mut self) {
        if self.is_notified() {
            self.on_hint(&Hint::Missed);
        }
    }

    fn watch_went_down(&mut self) {
        if self.is_notified() && !self.waiting.watch.is_down {
            self.plan_first_polls();
        }
        self.waiting.watch.is_down = true;
    }

    /// Whether the last ordinary call showed an overload.
    fn is_slow(&self) -> bool {
        let latency = &self.flow.latency;

        latency.latest().is_some_and(|took| !latency.backoff_after(took).is_zero())
    }

    fn has_renewed_without_watch(&self) -> bool {
        let Some(deadline_at_start) = self.waiting.watch.deadline_at_start else { return false };

        self.live().is_some_and(|live| live.deadline > deadline_at_start)
    }

    fn spread_pause(&mut self, renew: Duration, intervals: u32) -> Duration {
        renew.saturating_add(self.rng.below(renew.saturating_mul(intervals)))
    }
}
