//! What `simba_lease.testing` is made of.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use pyo3::prelude::*;
use simba::{
    Simba,
    backend::{Backend, Effect, Examination, Failure, FailureKind, HintSink},
    clock::{BootClock, Clock},
    memory::MemoryBackend,
};

use crate::{
    client::{Client, Settings},
    errors::caught,
    local::Local,
    term::Term,
};

/// A connection to a store in this process, which a test can cut.
#[derive(Clone, Debug)]
struct Connection {
    store: MemoryBackend,
    is_cut: Arc<AtomicBool>,
}

impl Connection {
    fn inner(&self) -> MemoryBackend {
        self.store.clone()
    }

    async fn around<T, F>(
        &self,
        limit: Duration,
        call: impl Fn(MemoryBackend, Duration) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        if self.is_cut.load(Ordering::SeqCst) {
            return Err(Failure::new(FailureKind::Unreachable, Effect::None, "the test simulates an outage"));
        }
        call(self.inner(), limit).await
    }
}

impl Backend for Connection {
    simba::backend::forward_calls!();

    async fn examine(&self, limit: Duration) -> Examination {
        self.store.examine(limit).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        self.store.watch(sink).await
    }
}

/// A store in this process, on the real clock, with one connection.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct MemoryStore(Local<Connection>);

#[pymethods]
impl MemoryStore {
    /// With `shared`, it is another connection to that store.
    #[new]
    #[pyo3(signature = (shared = None))]
    fn new(shared: Option<&Self>) -> PyResult<Self> {
        let store = match shared {
            Some(shared) => shared.0.get()?.inner(),
            None => MemoryBackend::new(|| BootClock.now().as_nanos()),
        };
        Ok(Self(Local::new(Connection { store, is_cut: Arc::default() })))
    }

    fn connect(&self, settings: &Settings) -> PyResult<Client> {
        settings.build(Simba::builder(self.0.get()?.clone()))
    }

    /// Cuts or restores the connection, and returns whether it was cut before.
    fn cut(&self, is_cut: bool) -> PyResult<bool> {
        Ok(self.0.get()?.is_cut.swap(is_cut, Ordering::SeqCst))
    }

    /// Frees the term's lease, and returns whether this store had given it to that term.
    fn force_release(&self, term: &Term) -> PyResult<bool> {
        let forced =
            self.0.get()?.store.with_store(|store, now| store.force_release(now, &term.name, term.token));
        Ok(matches!(forced, simba::Forced::Freed { .. }))
    }
}

#[pyfunction]
pub(crate) fn new_term() -> Term {
    (&simba::testing::term()).into()
}

#[pyfunction]
pub(crate) fn lose(term: &Term) -> PyResult<()> {
    caught(|| term.get().map(simba::testing::lose))
}
