//! Background work for the duration of a test scenario.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Runs a scenario, and `step` over and over beside it until the scenario is over, also by a panic: whoever
/// waits for a thread that is told to end only by the last line of a scenario waits for ever when that fails.
///
/// ```
/// let mut steps = 0;
/// let sum = simba_services::beside(|| steps += 1, || 1 + 1);
/// assert_eq!(sum, 2);
/// ```
///
/// # Panics
/// As either of the two.
pub fn beside<T>(mut step: impl FnMut() + Send, scenario: impl FnOnce() -> T) -> T {
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            // At least once, however late this thread begins.
            loop {
                step();
                if over.load(Ordering::Relaxed) {
                    break;
                }
            }
        });
        let _over = SetOnDrop(&over);
        scenario()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_background_loop_stops_when_its_scenario_panics() {
        let stepped = AtomicBool::new(false);
        let fails = || {
            beside(
                || stepped.store(true, Ordering::Relaxed),
                || {
                    while !stepped.load(Ordering::Relaxed) {
                        thread::yield_now();
                    }
                    panic!("on purpose");
                },
            )
        };
        assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(fails)).is_err());
        assert!(stepped.into_inner());
    }
}
