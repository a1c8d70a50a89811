//! Asks Python to call `on_alert`, or the loader of a set. The library decides when, and for how long it
//! waits.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex},
};

use pyo3::prelude::*;
use simba::{
    Simba,
    schedule::{Alert, SetEntry},
};
use tokio::sync::{mpsc, oneshot, watch};

use crate::{
    client::Client,
    errors::of_client,
    jobs::AlertFields,
    local::Local,
    operation::{Operation, lock},
    work::{Member, Schedule},
};

/// One entry of a loader's result.
pub(crate) struct Row(pub(crate) Member, pub(crate) SetEntry);

/// From the key's text, its type, and a [`Schedule`] or the reason why there is none.
impl FromPyObject<'_, '_> for Row {
    type Error = PyErr;

    fn extract(row: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        let (key, key_type, entry): (String, u8, Bound<'_, PyAny>) = row.extract()?;
        let mut member = Member { key, key_type, timeout: None, lock: None };

        let Ok(schedule) = entry.cast::<Schedule>() else {
            return Ok(Self(member, Err::<SetEntry, String>(entry.extract()?).into()));
        };
        let Schedule { when, options, .. } = schedule.get();

        member.timeout = options.timeout.map(|timeout| timeout.as_secs_f64());
        member.lock = options.lock.as_ref().map(|lock| (lock.to_string(), options.slots));
        Ok(Self(member, (when.clone(), options.clone()).into()))
    }
}

type Reply = Result<Vec<Row>, String>;

/// Where the requests for one function go.
#[derive(Clone)]
pub(crate) struct Asker(mpsc::UnboundedSender<Request>);

impl Asker {
    pub(crate) async fn ask(self, alert: Option<Alert>) -> Reply {
        let (reply, answer) = oneshot::channel();
        let (_waiting, wanted) = watch::channel(());
        let reply = Local::new(Mutex::new(Some(reply)));

        // A refused request drops its sender.
        drop(self.0.send(Request { alert, reply, wanted: Local::new(wanted) }));
        answer.await.map_err(|_| "the thread that calls it has exited")?
    }
}

/// The requests for one function. They end with its [`Asker`], or with the client.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Requests(Local<(Simba, Arc<Mutex<mpsc::UnboundedReceiver<Request>>>)>);

impl Requests {
    pub(crate) fn new(simba: &Simba) -> (Asker, Self) {
        let (sender, received) = mpsc::unbounded_channel();
        (Asker(sender), Self(Local::new((simba.clone(), Arc::new(Mutex::new(received))))))
    }
}

#[pymethods]
impl Requests {
    #[staticmethod]
    fn alerts(client: &Client) -> PyResult<Self> {
        let simba = client.get()?;
        let (asker, requests) = Self::new(simba);

        let deliver = move |alert| {
            let delivery = asker.clone().ask(Some(alert));
            async { delivery.await.map(drop) }
        };
        simba.on_alert(deliver).map_err(of_client)?;
        Ok(requests)
    }

    fn next(&self) -> PyResult<Operation> {
        let (simba, requests) = self.0.get()?;
        let requests = Arc::clone(requests);
        let closed = simba.closed();

        Ok(Operation::new(async move {
            tokio::select! {
                biased;
                () = closed => Ok(None),
                request = poll_fn(|cx| lock(&requests).poll_recv(cx)) => Ok(request),
            }
        }))
    }
}

#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Request {
    alert: Option<Alert>,
    reply: Local<Mutex<Option<oneshot::Sender<Reply>>>>,
    /// Closed when the library no longer waits.
    wanted: Local<watch::Receiver<()>>,
}

impl Request {
    /// Only the first reply counts.
    fn send(&self, reply: Reply) {
        if let Some(sender) = self.reply.here().and_then(|sender| lock(sender).take()) {
            drop(sender.send(reply));
        }
    }
}

#[pymethods]
impl Request {
    #[getter]
    fn alert(&self) -> Option<AlertFields> {
        self.alert.clone().map(Into::into)
    }

    /// An alert has no rows.
    fn succeed(&self, rows: Vec<Row>) {
        self.send(Ok(rows));
    }

    fn fail(&self, why: String) {
        self.send(Err(why));
    }

    /// The operation returns when the library no longer waits for the reply.
    fn abandoned(&self) -> PyResult<Operation> {
        let mut wanted = self.wanted.get()?.clone();
        Ok(Operation::until(async move { wanted.changed().await }))
    }
}
