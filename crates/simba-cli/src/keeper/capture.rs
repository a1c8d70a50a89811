//! Passes a command's output on, and keeps its end for the history and the hooks.
//!
//! Each stream has a thread. A command that writes faster than this process's output is read waits, as it
//! would without simba, so a flood costs no memory.

use std::{
    io::{self, BufRead, BufReader, PipeReader, PipeWriter, Read, Write},
    sync::Arc,
    thread,
    time::Duration,
};

use nix::sys::signal::{SigSet, Signal};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::sync::oneshot;

use crate::{guard::Pipes, log};

/// More than the history keeps, so that it cuts at a line, and no more than a pipe holds on macOS. Longer
/// lines are split if they get a label.
const KEPT: usize = 16 * 1_024;
/// How long to wait for the rest after the command has exited. Only a blocked reader of this process's output
/// takes longer.
const DRAIN: Duration = Duration::from_millis(500);

/// Which streams pass through this process. The command inherits the others.
#[derive(Clone, Debug, Default)]
pub(crate) enum Streams {
    #[default]
    None,
    Stderr,
    Both,
    /// Both, with these names before each line.
    Labelled {
        job: String,
        hook: Option<&'static str>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Stream {
    Stdout,
    Stderr,
}

/// The end of a command's output.
#[derive(Default)]
pub(crate) struct Tails {
    pub(crate) stderr: Tail,
    pub(crate) both: Tail,
}

#[derive(Default)]
pub(crate) struct Tail(Vec<u8>);

impl Tail {
    fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
        if self.0.len() > 2 * KEPT {
            self.0.drain(..self.0.len() - KEPT);
        }
    }

    pub(crate) fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.0);
        text[text.ceil_char_boundary(text.len().saturating_sub(KEPT))..].to_owned()
    }
}

/// The output of one run.
#[derive(Default)]
pub(crate) struct Capture {
    streams: Streams,
    tails: Arc<Mutex<Tails>>,
    closed: Vec<oneshot::Receiver<()>>,
}

impl Capture {
    pub(crate) fn new(streams: Streams) -> Self {
        Self { streams, ..Self::default() }
    }

    /// Returns the pipes to give to the command.
    pub(crate) fn open(&mut self) -> io::Result<Pipes> {
        Ok(match self.streams {
            Streams::None => Pipes::default(),
            Streams::Stderr => Pipes { stdout: None, stderr: Some(self.follow(Stream::Stderr)?) },
            Streams::Both | Streams::Labelled { .. } => Pipes {
                stdout: Some(self.follow(Stream::Stdout)?),
                stderr: Some(self.follow(Stream::Stderr)?),
            },
        })
    }

    fn follow(&mut self, stream: Stream) -> io::Result<PipeWriter> {
        let ((reader, writer), (open, closed)) = (io::pipe()?, oneshot::channel());
        let (mut tap, streams) =
            (Tap { reader, stream, tails: Arc::clone(&self.tails) }, self.streams.clone());
        thread::Builder::new().name("simba-output".to_owned()).spawn(move || {
            // As for the log: a write from a background job must not stop this process.
            SigSet::from_iter([Signal::SIGTTOU]).thread_block().ok();
            let copied = match streams {
                Streams::Labelled { job, hook } => copy_lines(tap, &job, hook),
                _ => io::copy(&mut tap, &mut { stream }).map(drop),
            };
            if let Err(error) = copied {
                log::warn(format!("cannot read a command's output: {error}"));
            }
            drop(open);
        })?;
        self.closed.push(closed);
        Ok(writer)
    }

    /// Returns the end of the output, after the command has exited.
    pub(crate) async fn finish(self) -> Tails {
        for closed in self.closed {
            drop(tokio::time::timeout(DRAIN, closed).await);
        }
        std::mem::take(&mut self.tails.lock())
    }
}

/// Keeps the end of what is read from a pipe.
struct Tap {
    reader: PipeReader,
    stream: Stream,
    tails: Arc<Mutex<Tails>>,
}

impl Read for Tap {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.reader.read(buffer)?;
        let mut tails = self.tails.lock();
        tails.both.push(&buffer[..length]);
        if self.stream == Stream::Stderr {
            tails.stderr.push(&buffer[..length]);
        }
        Ok(length)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        /// Fair, unlike the locks of the streams: a job that floods its output takes turns with the others.
        static TURNS: [tokio::sync::Mutex<()>; 2] = [const { tokio::sync::Mutex::const_new(()) }; 2];
        let _turn = TURNS[*self as usize].blocking_lock();
        // The command continues if nobody reads any more.
        drop(match self {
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

fn copy_lines(tap: Tap, job: &str, hook: Option<&str>) -> io::Result<()> {
    let label = hook.map_or_else(|| format!("[{job}] "), |hook| format!("[{job} {hook}] "));
    let (mut stream, mut reader, mut read) = (tap.stream, BufReader::new(tap), Vec::new());
    while reader.by_ref().take(KEPT as u64).read_until(b'\n', &mut read)? > 0 {
        let line = read.strip_suffix(b"\n").unwrap_or(&read);
        let mut labelled = if log::style().json {
            serde_json::to_vec(&LineJson { v: 1, job, hook, stream, line: &String::from_utf8_lossy(line) })?
        } else {
            [label.as_bytes(), line].concat()
        };
        labelled.push(b'\n');
        stream.write_all(&labelled)?;
        read.clear();
    }
    Ok(())
}
