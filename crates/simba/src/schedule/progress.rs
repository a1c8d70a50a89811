//! The progress timeout of a schedule. The work reports progress during a run, and this module between runs.
//!
//! It does so from the schedule's own task. So a leader whose executor is blocked steps down too, instead of
//! missing every run.

use std::{
    future::{Future, pending},
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use crate::election::Term;

#[derive(Debug)]
pub(super) struct ProgressReporter {
    timeout: Option<Duration>,
    is_running: AtomicBool,
}

impl ProgressReporter {
    pub(super) const fn new(timeout: Option<Duration>) -> Self {
        Self { timeout, is_running: AtomicBool::new(false) }
    }

    /// Awaits one run. Its start and its end count as progress.
    pub(super) async fn run<T>(&self, term: &Term, run: impl Future<Output = T>) -> T {
        term.progress();
        self.is_running.store(true, Ordering::Relaxed);
        let outcome = run.await;
        self.is_running.store(false, Ordering::Relaxed);
        term.progress();
        outcome
    }

    /// Awaits the leader's work of one term, and reports progress while no run is in progress.
    pub(super) async fn between_runs<T>(&self, term: &Term, lead: impl Future<Output = T>) -> T {
        let report = async {
            while let Some(timeout) = self.timeout.filter(|_| term.is_valid()) {
                if !self.is_running.load(Ordering::Relaxed) {
                    term.progress();
                }
                term.shared().sleep_on_clock((timeout / 4).max(Duration::from_millis(1))).await;
            }
            pending().await
        };

        tokio::select! {
            biased;
            ended = lead => ended,
            never = report => never,
        }
    }
}
