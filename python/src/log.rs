//! Queues the library's log for a Python thread, which hands it to `logging`.

use std::{
    fmt::{self, Write},
    future::poll_fn,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use pyo3::prelude::*;
use tokio::sync::mpsc;
use tracing::{
    Event, Level, Metadata, Subscriber,
    field::{Field, Visit},
    span,
    subscriber::Interest,
};

use crate::{
    local::Local,
    operation::{Operation, lock},
};

/// How many records wait while Python is busy. Later ones are dropped.
const CAPACITY: usize = 4096;

/// A level of `logging`, and the message.
type Record = (u8, String);

/// The queue of one process, and a link to that of its forked child. It has no mutex that a fork could leave
/// locked.
struct Queue {
    records: Local<mpsc::Sender<Record>>,
    child: OnceLock<Box<Self>>,
}

static FIRST: OnceLock<Box<Queue>> = OnceLock::new();
static DEBUG: AtomicBool = AtomicBool::new(false);

fn last() -> Option<&'static Queue> {
    std::iter::successors(FIRST.get(), |queue| queue.child.get()).last().map(|queue| &**queue)
}

/// The reading end. Python creates one in each process.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Log(Local<Arc<Mutex<mpsc::Receiver<Record>>>>);

#[pymethods]
impl Log {
    #[new]
    fn new() -> Self {
        let (records, received) = mpsc::channel(CAPACITY);
        let queue = Box::new(Queue { records: Local::new(records), child: OnceLock::new() });
        last().map_or(&FIRST, |queue| &queue.child).get_or_init(|| queue);
        // A child inherits the subscriber.
        drop(tracing::subscriber::set_global_default(Forward));
        Self(Local::new(Arc::new(Mutex::new(received))))
    }

    /// Each lock logs twice at this level, so it is off unless somebody reads it.
    #[staticmethod]
    fn set_debug(enabled: bool) {
        DEBUG.store(enabled, Ordering::Relaxed);
    }

    fn next(&self) -> PyResult<Operation> {
        let records = Arc::clone(self.0.get()?);
        Ok(Operation::new(poll_fn(move |cx| lock(&records).poll_recv(cx).map(Ok))))
    }

    fn take(&self) -> PyResult<Option<Record>> {
        Ok(lock(self.0.get()?).try_recv().ok())
    }
}

struct Forward;

impl Subscriber for Forward {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        // The drivers' own logs may show secrets.
        let is_ours = metadata.is_event() && metadata.target().starts_with("simba");
        if is_ours { Interest::sometimes() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::INFO || DEBUG.load(Ordering::Relaxed)
    }

    fn event(&self, event: &Event<'_>) {
        let Some(records) = last().and_then(|queue| queue.records.here()) else { return };
        let mut text = Text::default();
        event.record(&mut text);
        let level = match *event.metadata().level() {
            Level::ERROR => 40,
            Level::WARN => 30,
            Level::INFO => 20,
            _ => 10,
        };
        drop(records.try_send((level, text.message + &text.fields)));
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }
    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}
    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}
    fn enter(&self, _: &span::Id) {}
    fn exit(&self, _: &span::Id) {}
}

#[derive(Default)]
struct Text {
    message: String,
    fields: String,
}

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        match field.name() {
            "message" => write!(self.message, "{value:?}"),
            name => write!(self.fields, " {name}={value:?}"),
        }
        .unwrap_or_default();
    }
}
