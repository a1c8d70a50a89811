//! Limits the writes for which no run waits: the first write of a term.
//!
//! A node that takes over ten thousand schedules has as many such writes. If all were queued together,
//! the start of a run that is due would wait behind them. So only a few take their turn at a time, and a
//! schedule stops waiting for its turn when it has something to run.
//!
//! Turns are given out in groups, so that the reads and acquires of one group share their calls.

use std::sync::{Arc, Mutex};

use tokio::sync::Semaphore;

use crate::{driver::Shared, runtime::wait::lock};

/// The size of a group. Two are in flight, so that the store is not idle between them.
const GROUP: usize = 50;

/// The turns of one client.
struct Throttle {
    turns: Semaphore,
    /// The turns that have ended, and are not given out again yet.
    ended: Mutex<usize>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { turns: Semaphore::new(2 * GROUP), ended: Mutex::default() }
    }
}

/// Ends when it is dropped.
pub(super) struct Turn(Arc<Throttle>);

/// Waits for a turn, behind all who have asked earlier.
pub(super) async fn turn(shared: &Shared) -> Turn {
    let throttle = shared.extension::<Throttle>();
    // Nobody closes the semaphore.
    if let Ok(permit) = throttle.turns.acquire().await {
        permit.forget();
    }
    Turn(throttle)
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut ended = lock(&self.0.ended);
        *ended = (*ended + 1) % GROUP;
        let is_group_over = *ended == 0;
        drop(ended);

        if is_group_over {
            self.0.turns.add_permits(GROUP);
        }
    }
}
