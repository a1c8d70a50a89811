//! `simba_lease._native`, the private module under the Python package. It holds no rules of its own.
//!
//! No Rust thread ever enters the interpreter, and no Rust value owns a Python object. Python threads poll
//! operations, and wait on a pipe in between. So the GIL cannot deadlock with the client, and the interpreter
//! can shut down at any time.

mod callbacks;
mod client;
mod errors;
mod fence;
mod jobs;
mod local;
mod lock;
mod log;
mod operation;
mod password;
mod seconds;
mod sets;
mod snapshot;
mod suspicion;
mod term;
mod testing;
mod work;

#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use crate::{
        callbacks::{Request, Requests},
        client::{Client, Settings, read_url},
        fence::Statements,
        jobs::Jobs,
        lock::{Held, Lock},
        log::Log,
        operation::{Notifier, Operation},
        password::{PasswordRequest, PasswordRequests},
        sets::ScheduleSet,
        suspicion::Suspicion,
        term::{Term, partition_of},
        testing::{MemoryStore, lose, new_term, raise_test_tokens},
        work::{Call, Schedule, Worker},
    };

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_init]
    fn init(_module: &pyo3::Bound<'_, pyo3::types::PyModule>) -> pyo3::PyResult<()> {
        simba_connect::platform::expect_forks();
        Ok(())
    }
}
