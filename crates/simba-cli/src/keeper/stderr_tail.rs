//! Passes a command's standard error on, and keeps its end for `--history-stderr`.

use std::{
    io::{self, PipeWriter, Read, Write},
    sync::{Arc, Mutex, PoisonError},
    thread,
    time::Duration,
};

use nix::sys::signal::{SigSet, Signal};
use tokio::sync::oneshot;

/// More than the history keeps, so that it cuts at a line.
const KEPT: usize = 4_096;
/// How long to wait for the rest after the command has exited. Only a blocked reader of this process's standard error takes longer.
const DRAIN: Duration = Duration::from_millis(500);

/// The end of what was written to a pipe.
pub(crate) struct StderrTail {
    bytes: Arc<Mutex<Vec<u8>>>,
    closed: oneshot::Receiver<()>,
}

impl StderrTail {
    /// Returns the pipe to give to the command.
    pub(crate) fn open() -> io::Result<(Self, PipeWriter)> {
        let (mut reader, writer) = io::pipe()?;
        let (bytes, (open, closed)) = (Arc::<Mutex<Vec<u8>>>::default(), oneshot::channel());
        let kept = Arc::clone(&bytes);
        thread::Builder::new().name("simba-stderr".to_owned()).spawn(move || {
            // As for the log: a write from a background job must not stop this process.
            SigSet::from_iter([Signal::SIGTTOU]).thread_block().ok();
            let mut chunk = [0; KEPT];
            loop {
                let read = match reader.read(&mut chunk) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    Ok(0) | Err(_) => return drop(open),
                    Ok(length) => &chunk[..length],
                };
                let mut kept = kept.lock().unwrap_or_else(PoisonError::into_inner);
                kept.extend_from_slice(read);
                let excess = kept.len().saturating_sub(KEPT);
                kept.drain(..excess);
                drop(kept);
                // The command continues if nobody reads any more.
                drop(io::stderr().write_all(read));
            }
        })?;
        Ok((Self { bytes, closed }, writer))
    }

    /// Returns the end of the output, after the command has exited.
    pub(crate) async fn text(self) -> String {
        drop(tokio::time::timeout(DRAIN, self.closed).await);
        String::from_utf8_lossy(&self.bytes.lock().unwrap_or_else(PoisonError::into_inner)).into_owned()
    }
}
