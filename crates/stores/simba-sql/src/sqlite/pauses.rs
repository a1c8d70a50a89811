//! The pauses between attempts to get a lock that wakes nobody.

use std::{thread, time::Duration};

use super::clock::{Limit, wait_clock};

/// The first pause between two tries of a lock. Many transactions are over by then.
const FIRST_PAUSE: Duration = Duration::from_micros(200);
/// The pause while the machine keeps up. A longer one would leave a free lock unused.
const USUAL_PAUSE: Duration = Duration::from_millis(1);
/// The longest pause. A call still gets many tries within its limit.
const MAX_PAUSE: Duration = Duration::from_millis(100);
/// A sleep ends this late on an idle machine too.
const SLACK: Duration = Duration::from_micros(250);

pub(crate) struct Pauses {
    next: Duration,
}

impl Pauses {
    pub(crate) const fn new() -> Self {
        Self { next: FIRST_PAUSE }
    }

    pub(crate) fn sleep(&mut self, limit: Limit) {
        let begun: u64 = wait_clock();
        thread::sleep(self.next.min(limit.left()));
        self.slept(Duration::from_nanos(wait_clock().saturating_sub(begun)));
    }

    /// A thread that wakes late has waited for a processor. Then it pauses longer: hundreds of threads that
    /// try every millisecond would leave no processor to the one that has the lock.
    fn slept(&mut self, time: Duration) {
        let late: Duration = time.saturating_sub(self.next + SLACK);
        let toward_usual: Duration = USUAL_PAUSE.clamp(self.next * 3 / 4, self.next * 2);
        self.next = toward_usual.max(late * 8).min(MAX_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_long_only_while_the_machine_is_overloaded() {
        let mut pauses: Pauses = Pauses::new();
        for (late, settles_at) in
            [(SLACK, USUAL_PAUSE), (MAX_PAUSE / 4, MAX_PAUSE), (Duration::ZERO, USUAL_PAUSE)]
        {
            for _ in 0..20 {
                pauses.slept(pauses.next + late);
            }
            assert_eq!(pauses.next, settles_at);
        }
    }
}
