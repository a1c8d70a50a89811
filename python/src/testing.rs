//! What `simba_lease.testing` is made of.

use pyo3::prelude::*;
use simba::{
    clock::{BootClock, Clock},
    memory::MemoryBackend,
};

use crate::{
    client::{Client, Settings},
    errors::caught,
    local::Local,
    term::Term,
};

/// A store in this process, on the real clock, which several clients share.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct MemoryStore(Local<MemoryBackend>);

#[pymethods]
impl MemoryStore {
    #[new]
    fn new() -> Self {
        Self(Local::new(MemoryBackend::new(|| BootClock.now().as_nanos())))
    }

    fn connect(&self, settings: &Settings) -> PyResult<Client> {
        settings.connect_to(self.0.get()?.clone())
    }

    /// Frees the term's lease, and returns whether this store had given it to that term.
    fn force_release(&self, term: &Term) -> PyResult<bool> {
        let forced = self.0.get()?.with_store(|store, now| store.force_release(now, &term.name, term.token));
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
