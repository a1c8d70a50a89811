//! Wakes the tasks of a batch of locks with one signal between threads.
//!
//! # The problem
//! One reply may give locks to dozens of tasks. If the engine's thread wakes them one by one, the program's thread interrupts it, runs one
//! task, and sleeps again. These switches cost about as much as the locks.
//!
//! # The idea
//! The driver collects the wakers of a turn, and wakes only the first task. That task wakes the others from the program's own thread.
//!
//! # Limits
//! The first task may never run: its thread may be blocked, or the program may have dropped its future. So the driver wakes those that are
//! left after [`SWEEP`], and when it ends. Only acquires and releases wait like this. The end of a term wakes its readers directly.

use std::{
    collections::VecDeque,
    future::{Future, poll_fn},
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Wake, Waker},
    time::Duration,
};

use crate::wait::lock;

/// How long tasks depend on another one to wake them.
const SWEEP: Duration = Duration::from_millis(1);

#[derive(Default)]
pub(crate) struct Wakers(Mutex<State>);

#[derive(Default)]
struct State {
    collected: VecDeque<Waker>,
    is_collecting: bool,
    is_sweep_planned: bool,
}

impl Wakers {
    /// Awaits a future whose task may be woken together with others.
    pub(crate) fn join<F: Future>(
        self: &Arc<Self>,
        mut future: Pin<&mut F>,
    ) -> impl Future<Output = F::Output> {
        let mut member: Option<Arc<Member>> = None;
        poll_fn(move |context| {
            if member.is_some() {
                self.wake_all();
            }
            member.take_if(|member| !member.task.will_wake(context.waker()));
            let new = || Arc::new(Member { wakers: Arc::clone(self), task: context.waker().clone() });
            let waker: Waker = Arc::clone(member.get_or_insert_with(new)).into();
            future.as_mut().poll(&mut Context::from_waker(&waker))
        })
    }

    /// Collects wakers until [`wake_first`](Self::wake_first) or [`end`](Self::end).
    pub(super) fn collect(&self) {
        lock(&self.0).is_collecting = true;
    }

    /// Must be called on the engine's runtime.
    pub(super) fn wake_first(self: &Arc<Self>) {
        let mut state: MutexGuard<'_, State> = lock(&self.0);
        state.is_collecting = false;
        let Some(first) = state.collected.pop_front() else { return };
        let needs_sweep: bool = !state.collected.is_empty() && !state.is_sweep_planned;
        state.is_sweep_planned |= needs_sweep;
        // A waker is somebody else's code.
        drop(state);
        if needs_sweep {
            tokio::spawn(Arc::clone(self).sweep());
        }
        first.wake();
    }

    /// The driver ends, perhaps in the middle of a turn.
    pub(super) fn end(&self) {
        lock(&self.0).is_collecting = false;
        self.wake_all();
    }

    async fn sweep(self: Arc<Self>) {
        tokio::time::sleep(SWEEP).await;
        lock(&self.0).is_sweep_planned = false;
        self.wake_all();
    }

    fn wake_all(&self) {
        let collected: VecDeque<Waker> = std::mem::take(&mut lock(&self.0).collected);
        collected.into_iter().for_each(Waker::wake);
    }
}

/// The waker of one task that has joined.
struct Member {
    wakers: Arc<Wakers>,
    task: Waker,
}

impl Wake for Member {
    fn wake(self: Arc<Self>) {
        let task: Waker = self.task.clone();
        let mut state: MutexGuard<'_, State> = lock(&self.wakers.0);
        if state.is_collecting {
            state.collected.push_back(task);
        } else {
            drop(state);
            task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        pin::pin,
        sync::atomic::{AtomicBool, Ordering},
    };
    use tokio::sync::oneshot;

    #[derive(Default)]
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    struct Task {
        woken: Arc<Woken>,
        future: Pin<Box<dyn Future<Output = ()>>>,
    }

    impl Task {
        /// Each poll has a new waker.
        fn poll(&mut self) -> bool {
            self.woken = Arc::default();
            self.future.as_mut().poll(&mut Context::from_waker(&Arc::clone(&self.woken).into())).is_ready()
        }
    }

    /// Three tasks that get their replies in one turn.
    fn batch(wakers: &Arc<Wakers>) -> [Task; 3] {
        wakers.collect();
        [(); 3]
            .map(|()| {
                let ((reply, replied), wakers) = (oneshot::channel::<()>(), Arc::clone(wakers));
                let future = Box::pin(async move { drop(wakers.join(pin!(replied)).await) });
                let mut task: Task = Task { woken: Arc::default(), future };
                assert!(!task.poll() && !task.poll());
                (task, reply)
            })
            .map(|(task, _reply)| task)
    }

    fn woken(tasks: &[Task; 3]) -> [bool; 3] {
        tasks.each_ref().map(|task| task.woken.0.load(Ordering::Relaxed))
    }

    #[tokio::test]
    async fn the_first_task_wakes_the_others() {
        let wakers: Arc<Wakers> = Arc::default();
        let mut tasks: [Task; 3] = batch(&wakers);
        wakers.wake_first();
        assert_eq!(woken(&tasks), [true, false, false]);
        assert!(tasks[0].poll());
        assert_eq!(woken(&tasks), [false, true, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_first_task_that_never_runs_delays_the_others_for_a_moment() {
        let wakers: Arc<Wakers> = Arc::default();
        for _ in 0..2 {
            let tasks: [Task; 3] = batch(&wakers);
            wakers.wake_first();
            tokio::time::sleep(SWEEP * 3).await;
            assert_eq!(woken(&tasks), [true; 3]);
        }
    }

    #[test]
    fn a_driver_that_ends_within_a_turn_wakes_all() {
        let wakers: Arc<Wakers> = Arc::default();
        let tasks: [Task; 3] = batch(&wakers);
        wakers.end();
        assert_eq!(woken(&tasks), [true; 3]);
    }
}
