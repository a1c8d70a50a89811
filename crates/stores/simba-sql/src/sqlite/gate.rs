//! Lets the threads of one process wait in turn for a lock that wakes nobody.
//!
//! A thread [polls](super::pauses) for such a lock. Hundreds of them would leave no processor to the one that
//! has it. So only the thread inside the gate polls, and the others sleep until it leaves. A gate protects
//! nothing: the lock behind it does.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use super::clock::Limit;

#[derive(Debug, Default)]
pub(crate) struct Gate {
    is_taken: Mutex<bool>,
    left: Condvar,
}

/// Leaves the gate when it is dropped.
#[derive(Debug)]
pub(crate) struct GateGuard(Arc<Gate>);

impl Gate {
    /// Returns `None` if another thread is still inside at the limit.
    pub(crate) fn enter(self: &Arc<Self>, limit: Limit) -> Option<GateGuard> {
        let waited = self.left.wait_timeout_while(self.state(), limit.left(), |is_taken| *is_taken);
        let (mut is_taken, _) = waited.unwrap_or_else(PoisonError::into_inner);
        let was_taken: bool = std::mem::replace(&mut is_taken, true);
        (!was_taken).then(|| GateGuard(Arc::clone(self)))
    }

    fn state(&self) -> MutexGuard<'_, bool> {
        self.is_taken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for GateGuard {
    fn drop(&mut self) {
        *self.0.state() = false;
        self.0.left.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{thread, time::Duration};

    #[test]
    fn a_thread_that_gives_up_leaves_the_gate_taken() {
        let gate: Arc<Gate> = Arc::default();
        let enter = || gate.enter(Limit::after(Duration::ZERO));
        let first: Option<GateGuard> = enter();
        assert!(first.is_some() && enter().is_none() && enter().is_none());
        drop(first);
        assert!(enter().is_some());
    }

    #[test]
    fn a_thread_that_leaves_wakes_the_next_one() {
        let gate: Arc<Gate> = Arc::default();
        let limit: Limit = Limit::after(Duration::from_secs(300));
        let pass = || {
            for _ in 0..100 {
                let _inside: GateGuard = gate.enter(limit).unwrap();
                thread::yield_now();
            }
        };
        thread::scope(|scope| (0..8).for_each(|_| drop(scope.spawn(pass))));
        assert!(!limit.is_over());
    }
}
