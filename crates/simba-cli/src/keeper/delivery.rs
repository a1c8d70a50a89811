//! Writes the output of commands to the streams of this process, whose reader may be slow.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    sync::{
        LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use serde::Serialize;
use tokio::{sync::watch, time::timeout};

use crate::{output::log, process::signals::Signals};

/// Longer lines are split if they get a label.
const MAX_LINE: u64 = 16 * 1_024;

/// A pipe takes this much in one piece, so lines stay whole when both streams lead to the same reader.
const MAX_BATCH: usize = 4_096;

/// How long an exit waits for the reader even if no grace period is left.
const MIN_WAIT: Duration = Duration::from_secs(1);

/// Each stream has a receiver until the output of its run has been written.
static UNDELIVERED: LazyLock<watch::Sender<()>> = LazyLock::new(watch::Sender::default);

/// The exit has stopped waiting, and its warning needs the streams.
static IS_ABANDONED: AtomicBool = AtomicBool::new(false);

/// Delays the exit of this process until the result is dropped.
pub(super) fn delay_exit() -> watch::Receiver<()> {
    UNDELIVERED.subscribe()
}

/// Before the exit, waits for the reader to take the output of the last runs, until the grace period is over.
pub(crate) async fn deliver_output(grace: Duration, signals: &mut Signals) {
    if timeout(MIN_WAIT, UNDELIVERED.closed()).await.is_ok() {
        return;
    }

    log::info("waiting for the reader of the output");
    let rest = signals.rest_of(grace);
    tokio::select! {
        biased;
        () = UNDELIVERED.closed() => return,
        _ = timeout(rest, signals.ending()) => {}
    }

    IS_ABANDONED.store(true, Ordering::Relaxed);
    log::warn(
        "the end of a run's output is lost, because its reader is too slow; increase --grace to allow more time",
    );
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        /// Fair, unlike the locks of the streams: a job that floods its output takes turns with the others.
        static TURNS: [tokio::sync::Mutex<()>; 2] = [const { tokio::sync::Mutex::const_new(()) }; 2];
        let _turn = TURNS[*self as usize].blocking_lock();

        // The command continues if nobody reads any more.
        drop(match self {
            _ if IS_ABANDONED.load(Ordering::Relaxed) => Ok(()),
            Self::Stdout => io::stdout().write_all(bytes).and_then(|()| io::stdout().flush()),
            Self::Stderr => io::stderr().write_all(bytes),
        });
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Serialize)]
struct LineJson<'a> {
    v: u8,
    job: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    hook: Option<&'a str>,
    stream: Stream,
    line: &'a str,
}

/// Copies with a label before each line. Lines that have arrived together are written together.
pub(super) fn copy_lines(
    from: impl Read,
    mut stream: Stream,
    job: &str,
    hook: Option<&str>,
) -> io::Result<()> {
    let label = hook.map_or_else(|| format!("[{job}] "), |hook| format!("[{job} {hook}] "));
    let is_json = log::style().json;
    let mut reader = BufReader::new(from);
    let mut read = Vec::new();
    let mut batch = Vec::new();

    while reader.by_ref().take(MAX_LINE).read_until(b'\n', &mut read)? > 0 {
        let line = read.trim_suffix(b"\n");
        let earlier = batch.len();
        if is_json {
            let line = &String::from_utf8_lossy(line);
            serde_json::to_writer(&mut batch, &LineJson { v: 1, job, hook, stream, line })?;
        } else {
            batch.extend_from_slice(label.as_bytes());
            batch.extend_from_slice(line);
        }
        batch.push(b'\n');
        read.clear();

        if batch.len() > MAX_BATCH {
            stream.write_all(batch.drain(..earlier).as_slice())?;
        }
        // The next read may wait.
        if !reader.buffer().contains(&b'\n') {
            stream.write_all(batch.drain(..).as_slice())?;
        }
    }
    Ok(())
}
