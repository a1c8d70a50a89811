//! The cell that holds a session's deadline: the engine writes it, and any thread reads it.
//!
//! # The problem
//! `is_valid` must be correct on the first read after any pause, even if no task has run. And a term that has
//! once read invalid must never read valid again. Each keep-alive moves the deadline, while readers run on
//! other threads:
//!
//! ```text
//! reader: loads deadline 100, reads the clock: 101, returns "invalid"
//! engine: (read the clock at 99, before the reader) stores deadline 200
//! reader: loads deadline 200, reads the clock: 102, returns "valid"     <- a dead term came back
//! ```
//!
//! # Wrong answers
//! * *A watchdog clears a flag.* The flag is late by as much as the watchdog.
//! * *Compare only.* See above.
//! * *A mutex around deadline and flag.* Correct, but a reader that is paused while it holds the mutex stops
//!   the engine and all other readers.
//!
//! # The idea: a latch
//! One 64-bit word holds the deadline in nanoseconds, or zero for "ended". A reader that finds the deadline
//! passed swaps that value for zero before it returns "invalid". An extension is a swap too, and fails on a
//! zero. Then the engine knows that readers have seen the session end, and ends it. If the reader's swap
//! fails, the word has changed, and the reader starts again; it has not returned yet.
//!
//! A reader loads the deadline *before* it reads the clock. In the other order, a pause between the two would
//! compare an old instant with a new deadline.
//!
//! # Limits
//! Nothing here can see a pause after the reader has returned. That is why the resource must check the token.

#[cfg(not(loom))]
use core::sync::atomic::AtomicU64;
#[cfg(not(loom))]
use core::sync::atomic::Ordering;
#[cfg(loom)]
use loom::sync::atomic::AtomicU64;
#[cfg(loom)]
use loom::sync::atomic::Ordering;

use alloc::sync::Arc;

use crate::time::Instant;

const ENDED: u64 = 0;

/// The shared word. All terms of a session share one.
#[derive(Debug)]
pub struct DeadlineCell(AtomicU64);

/// The only writer of a [`DeadlineCell`]. The end of the session consumes it, so nothing can extend the
/// session afterwards.
#[derive(Debug)]
pub struct DeadlineWriter(Arc<DeadlineCell>);

/// The extension failed, because a reader has seen the session end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Latched;

impl DeadlineCell {
    /// The current instant and the deadline, if the session is valid.
    ///
    /// Reads `clock` after it has loaded the deadline, and again if the deadline has moved since. A valid
    /// session costs one atomic load and one reading of the clock, without a lock or an allocation.
    #[inline]
    pub fn valid_until(&self, clock: impl Fn() -> Instant) -> Option<(Instant, Instant)> {
        loop {
            let deadline = self.0.load(Ordering::Acquire);
            if deadline == ENDED {
                return None;
            }
            let now = clock();
            if now.as_nanos() < deadline {
                return Some((now, Instant::from_nanos(deadline)));
            }
            match self.0.compare_exchange(deadline, ENDED, Ordering::AcqRel, Ordering::Acquire) {
                Ok(_) | Err(ENDED) => return None,
                // The engine extended it between the load and the swap: compare the new deadline with a new
                // instant.
                Err(_) => {}
            }
        }
    }

    /// Whether a reader or the writer has ended the session.
    #[must_use]
    #[inline]
    pub fn is_ended(&self) -> bool {
        self.0.load(Ordering::Acquire) == ENDED
    }
}

impl DeadlineWriter {
    /// Creates a cell with its first deadline.
    #[must_use]
    pub fn new(deadline: Instant) -> Self {
        Self(Arc::new(DeadlineCell(AtomicU64::new(deadline.as_nanos()))))
    }

    /// The cell, for terms to read.
    #[must_use]
    pub fn cell(&self) -> Arc<DeadlineCell> {
        Arc::clone(&self.0)
    }

    /// Moves the deadline, later or earlier.
    ///
    /// # Errors
    /// [`Latched`] if a reader has seen the current deadline pass. Nothing changes then.
    pub fn set(&mut self, to: Instant) -> Result<(), Latched> {
        let cell = &self.0.0;
        let current = cell.load(Ordering::Acquire);
        if current == ENDED {
            return Err(Latched);
        }
        // Only readers that see the end write besides, so a failed swap means that the session has ended.
        match cell.compare_exchange(current, to.as_nanos(), Ordering::AcqRel, Ordering::Acquire) {
            Ok(_) => Ok(()),
            Err(_) => Err(Latched),
        }
    }

    /// Ends the session for every reader.
    pub fn end(self) {
        self.0.0.store(ENDED, Ordering::Release);
    }
}
