//! Rust futures that Python polls, and the pipe that wakes it.

use std::{
    io::{self, PipeReader, PipeWriter, Read, Write},
    os::fd::{AsRawFd, RawFd},
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use pyo3::{IntoPyObjectExt, prelude::*};

use crate::{errors::caught, local::Local};

/// Ignores poisoning: each mutex here guards a value that is only ever replaced whole.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The pipe holds one byte while `woken` is not empty, so neither a read nor a write can block.
struct Pipe {
    reader: PipeReader,
    writer: PipeWriter,
    woken: Mutex<Vec<u64>>,
}

/// A file descriptor that is readable while operations should be polled again.
#[pyclass(frozen, module = "simba_lease._native")]
pub(crate) struct Notifier(Local<Arc<Pipe>>);

#[pymethods]
impl Notifier {
    #[new]
    fn new() -> io::Result<Self> {
        let (reader, writer) = io::pipe()?;
        Ok(Self(Local::new(Arc::new(Pipe { reader, writer, woken: Mutex::default() }))))
    }

    #[getter]
    fn is_inherited(&self) -> bool {
        self.0.here().is_none()
    }

    fn fileno(&self) -> PyResult<RawFd> {
        Ok(self.0.get()?.reader.as_raw_fd())
    }

    /// Returns the IDs of the operations that were woken since the last call.
    fn take(&self) -> PyResult<Vec<u64>> {
        let pipe = self.0.get()?;
        let woken = std::mem::take(&mut *lock(&pipe.woken));
        if !woken.is_empty() {
            (&pipe.reader).read_exact(&mut [0])?;
        }
        Ok(woken)
    }
}

struct Wakeup {
    pipe: Arc<Pipe>,
    id: u64,
}

impl Wake for Wakeup {
    fn wake(self: Arc<Self>) {
        let mut woken = lock(&self.pipe.woken);
        woken.push(self.id);
        let is_first = woken.len() == 1;
        // The reader may run at once, and would find the mutex locked.
        drop(woken);
        if is_first {
            (&self.pipe.writer).write_all(&[0]).expect("the pipe has room, and its reader is open");
        }
    }
}

pub(crate) type Pending = Pin<Box<dyn Future<Output = PyResult<Py<PyAny>>> + Send>>;

/// The future, and its waker from the first poll on.
type Running = (Pending, Option<Waker>);

/// A future of the library. It runs only inside [`poll`](Self::poll).
#[pyclass(frozen, generic, module = "simba_lease._native")]
pub(crate) struct Operation {
    #[pyo3(get)]
    id: u64,
    state: Local<Mutex<Option<Running>>>,
}

impl Operation {
    pub(crate) fn new<T>(future: impl Future<Output = PyResult<T>> + Send + 'static) -> Self
    where
        T: for<'py> IntoPyObject<'py>,
    {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let future: Pending = Box::pin(async move {
            let value = future.await?;
            Python::attach(|py| value.into_py_any(py))
        });
        Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            state: Local::new(Mutex::new(Some((future, None)))),
        }
    }

    /// An operation without a result, which cannot fail.
    pub(crate) fn until(future: impl Future + Send + 'static) -> Self {
        Self::new(async move {
            future.await;
            Ok(None::<bool>)
        })
    }

    /// Replaces the future with one around it.
    pub(crate) fn wrap(&self, wrap: impl FnOnce(Pending) -> Pending) -> PyResult<()> {
        let mut state = lock(self.state.get()?);
        *state = state.take().map(|(future, waker)| (wrap(future), waker));
        Ok(())
    }
}

#[pymethods]
impl Operation {
    /// Returns the result in a tuple, or `None` if the notifier will report this operation. Every poll passes
    /// the same notifier.
    fn poll(&self, notifier: &Notifier) -> PyResult<Option<(Py<PyAny>,)>> {
        let state = self.state.get()?;
        let pipe = notifier.0.get()?;
        // Taken out, because building an exception runs Python code, which may switch threads.
        let Some((mut future, waker)) = lock(state).take() else { return Ok(None) };
        let waker = waker.unwrap_or_else(|| Arc::new(Wakeup { pipe: Arc::clone(pipe), id: self.id }).into());
        caught(|| match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(result) => Ok(Some((result?,))),
            Poll::Pending => {
                *lock(state) = Some((future, Some(waker)));
                Ok(None)
            }
        })
    }

    /// Drops the future now. A traceback may keep the operation itself for a long time.
    fn cancel(&self) {
        drop(self.state.here().and_then(|state| lock(state).take()));
    }
}
