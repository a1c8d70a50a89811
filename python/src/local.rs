//! Values that belong to one process.

use forkguard::Guard;
use pyo3::prelude::*;

use crate::errors::raise;

/// A value that a forked child neither uses nor drops: the threads behind it are gone there, and may have
/// held its mutexes.
pub(crate) struct Local<T> {
    /// `None` only during the drop.
    value: Option<T>,
    forks: Guard,
}

impl<T> Local<T> {
    pub(crate) fn new(value: T) -> Self {
        Self { value: Some(value), forks: Guard::default() }
    }

    /// Returns `None` in a forked child.
    #[inline]
    pub(crate) fn here(&self) -> Option<&T> {
        // A guard reports a fork only once, so each question gets a copy.
        self.value.as_ref().filter(|_| !self.forks.clone().detected_fork())
    }

    pub(crate) fn get(&self) -> PyResult<&T> {
        let message =
            "this object belongs to the parent of this forked process; get a new one from the client";
        self.here().ok_or_else(|| raise("Closed", (message,)))
    }
}

impl<T> Drop for Local<T> {
    fn drop(&mut self) {
        if self.here().is_none() {
            std::mem::forget(self.value.take());
        }
    }
}
