//! Timers on the real clock, for callers on any executor.
//!
//! Most of them limit the wait for a lock that comes at once. A task for each would cost a sixth of the lock. So the timers of one turn
//! share a task at first, and only those that somebody still waits for get their own.

use std::time::Duration;
use tokio::{
    sync::oneshot,
    time::{Instant, Sleep, sleep},
};

/// How long timers share a task at most.
const TOGETHER: Duration = Duration::from_millis(10);

/// The timers that have not started.
#[derive(Default)]
pub(super) struct Timers(Vec<(Duration, oneshot::Sender<()>)>);

impl Timers {
    /// Drops `done` so long after the start, or soon after nobody waits for it any more.
    pub(super) fn add(&mut self, time: Duration, done: oneshot::Sender<()>) {
        self.0.push((time, done));
    }

    pub(super) fn start(&mut self) {
        if let Some(shortest) = self.0.iter().map(|(time, _)| *time).min() {
            tokio::spawn(std::mem::take(self).run(shortest.min(TOGETHER)));
        }
    }

    async fn run(self, together: Duration) {
        let shared: Sleep = sleep(together);
        let begun: Instant = shared.deadline() - together;
        shared.await;
        let passed: Duration = begun.elapsed();
        for (time, done) in self.0 {
            if time > passed && !done.is_closed() {
                tokio::spawn(after(time - passed, done));
            }
        }
    }
}

async fn after(time: Duration, mut done: oneshot::Sender<()>) {
    tokio::select! {
        () = sleep(time) => {}
        () = done.closed() => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started<const N: usize>(times: [Duration; N]) -> [oneshot::Receiver<()>; N] {
        let mut timers: Timers = Timers::default();
        let ends: [oneshot::Receiver<()>; N] = times.map(|time| {
            let (done, over) = oneshot::channel();
            timers.add(time, done);
            over
        });
        timers.start();
        ends
    }

    #[tokio::test(start_paused = true)]
    async fn each_timer_ends_at_its_own_time() {
        for millis in [[0, 3, 60_000], [3, 10, 11], [20, 20, 5_000]] {
            let (times, begun) = (millis.map(Duration::from_millis), sleep(Duration::ZERO).deadline());
            for (time, over) in times.into_iter().zip(started(times)) {
                drop(over.await);
                assert_eq!(begun.elapsed(), time);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_timer_that_nobody_waits_for_leaves_no_task() {
        for (over, tasks) in started([Duration::MAX; 2]).into_iter().zip([1, 0]) {
            drop(over);
            sleep(TOGETHER * 2).await;
            assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), tasks);
        }
    }
}
