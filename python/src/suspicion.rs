//! Logs a wait that lasts behind a holder in its own process, because that may be a deadlock.

use std::{
    future::pending,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pyo3::prelude::*;
use tokio::sync::watch;

/// Most blocks are over by then.
const DEADLOCK_WARNING_AFTER: Duration = Duration::from_secs(3);

/// A holder, and the warning about it. It shares the flags with the held lock.
#[derive(Clone)]
pub(crate) struct Suspect {
    pub(crate) term: simba::Term,
    pub(crate) is_reported: Arc<AtomicBool>,
    pub(crate) is_limited: Arc<AtomicBool>,
    pub(crate) text: String,
}

impl Suspect {
    async fn warn_if_still_held(self) {
        let has_ended = self.term.sleep(DEADLOCK_WARNING_AFTER).await.is_err();
        if has_ended && !self.is_limited.load(Ordering::Relaxed) {
            return;
        }

        let was_reported = self.is_reported.swap(true, Ordering::Relaxed);
        if !was_reported {
            tracing::warn!("{}", self.text);
        }
    }
}

/// The suspect of one wait. It may appear or change during the wait.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Suspicion(watch::Sender<Option<Suspect>>);

#[pymethods]
impl Suspicion {
    #[new]
    fn new() -> Self {
        Self(watch::Sender::new(None))
    }
}

impl Suspicion {
    pub(crate) fn set(&self, suspect: Option<Suspect>) {
        self.0.send_replace(suspect);
    }

    pub(crate) fn warn_if_it_lasts(&self) -> impl Future<Output = !> + use<> {
        let mut suspects = self.0.subscribe();

        async move {
            loop {
                let suspect = suspects.borrow_and_update().clone();
                if let Some(suspect) = suspect {
                    suspect.warn_if_still_held().await;
                }

                if suspects.changed().await.is_err() {
                    return pending().await;
                }
            }
        }
    }
}
