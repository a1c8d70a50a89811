//! The order in which a client and its running work stop.

use pyo3::prelude::*;

use crate::{client::Client, operation::Operation, work::Worker};

/// The close starts with the call. Until the workers have stopped, it only hands over, so that their work
/// keeps its locks.
#[pyfunction]
pub(crate) fn close_after(client: &Client, workers: Vec<PyRef<'_, Worker>>) -> PyResult<Operation> {
    if workers.is_empty() {
        return client.close();
    }

    let simba = client.get()?.clone();
    let closed = simba.closed();

    drop(simba.begin_shutdown());
    let stops = workers.into_iter().map(|worker| worker.begin_stop()).collect::<PyResult<Vec<_>>>()?;

    client.spawn(async move {
        for stop in stops {
            stop.await;
        }
        drop(simba.close());
    })?;

    Ok(Operation::until(closed))
}
