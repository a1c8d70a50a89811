//! The settings of a client, and the client of one process.

use std::sync::Arc;

use pyo3::prelude::*;
use simba::{Builder, NodeLabel, Simba, StoreOptions, Task, Timing, memory::MemoryBackend};
use tokio::runtime::Runtime;

use crate::{
    errors::{caught, invalid, of_client, owner},
    local::Local,
    operation::Operation,
    seconds::Seconds,
};

/// Checked settings. They hold no connection and no thread, so they survive a fork.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Settings {
    url: String,
    options: StoreOptions,
    timing: Timing,
    node: Option<NodeLabel>,
    advertise: Option<String>,
}

#[pymethods]
impl Settings {
    #[new]
    fn new(
        url: String,
        lease: Seconds,
        renew: Option<Seconds>,
        node: Option<&str>,
        namespace: Option<&str>,
        advertise: Option<String>,
        share_sqlite_file: bool,
    ) -> PyResult<Self> {
        // It parses the URL, and opens nothing.
        simba::store_schema(&url).map_err(of_client)?;
        let mut timing = Timing::builder().lease(lease.0);
        if let Some(renew) = renew {
            timing = timing.renew(renew.0);
        }
        let mut options = store_options(share_sqlite_file);
        if let Some(namespace) = namespace {
            options = options.namespace(namespace.parse().map_err(invalid)?);
        }
        let node = node.map(NodeLabel::new).transpose().map_err(invalid)?;
        Ok(Self { url, options, timing: timing.build().map_err(invalid)?, node, advertise })
    }

    fn connect(&self) -> PyResult<Client> {
        caught(|| self.build(Simba::builder_with(&self.url, &self.options).map_err(of_client)?))
    }
}

impl Settings {
    pub(crate) fn connect_to(&self, store: MemoryBackend) -> PyResult<Client> {
        self.build(Simba::builder(store))
    }

    fn build(&self, mut builder: Builder) -> PyResult<Client> {
        if let Some(node) = &self.node {
            builder = builder.node(node.as_str());
        }
        if let Some(address) = &self.advertise {
            builder = builder.advertise(address);
        }
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).thread_name("simba-work").enable_time().build()?;
        let executor = Arc::new(Executor(Some(runtime)));
        let builder = builder.timing(self.timing).executor(move |task| executor.spawn(task));
        Ok(Client(Local::new(builder.build().map_err(of_client)?)))
    }
}

/// Python's `sqlite3` is a second copy of SQLite in this process.
#[cfg(feature = "sqlite")]
fn store_options(share_sqlite_file: bool) -> StoreOptions {
    use simba::sqlite::Sharing;
    StoreOptions::default().sqlite_sharing(if share_sqlite_file {
        Sharing::OtherProcesses
    } else {
        Sharing::Never
    })
}

#[cfg(not(feature = "sqlite"))]
fn store_options(_share_sqlite_file: bool) -> StoreOptions {
    StoreOptions::default()
}

/// Runs the library's side of elections, schedules and groups. The last of them may drop it on its own thread.
struct Executor(Option<Runtime>);

impl Executor {
    fn spawn(&self, task: Task) {
        drop(self.0.as_ref().map(|runtime| runtime.spawn(task)));
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Client(Local<Simba>);

impl Client {
    pub(crate) fn get(&self) -> PyResult<&Simba> {
        self.0.get()
    }
}

#[pymethods]
impl Client {
    fn ready(&self, timeout: Seconds) -> PyResult<Operation> {
        let simba = self.get()?.clone();
        Ok(Operation::new(async move { simba.ready(timeout.0).await.map_err(of_client) }))
    }

    fn leader(&self, name: String) -> PyResult<Operation> {
        let inspector = self.get()?.inspect();
        Ok(Operation::new(async move {
            let Some(lease) = inspector.who(&name).await.map_err(of_client)? else { return Ok(None) };
            let address = inspector.address(&lease).await.map_err(of_client)?;
            Ok(lease.held.map(|held| owner(&held.owner, Some(lease.token), address.as_deref())))
        }))
    }

    fn metrics(&self) -> PyResult<String> {
        caught(|| Ok(self.get()?.metrics()))
    }

    /// The close starts with the call.
    fn close(&self) -> PyResult<Operation> {
        Ok(Operation::until(self.get()?.close()))
    }

    fn closed(&self) -> PyResult<Operation> {
        Ok(Operation::until(self.get()?.closed()))
    }
}
