//! Passes a command's output on, and keeps parts of it for the history, the hooks and mail.
//!
//! Each stream has a thread. A command that writes faster than this process's output is read waits, as it
//! would without simba, so a flood costs no memory.
//!
//! A process that outlives its run may keep a pipe open. The run's output ends with what is in the pipe when
//! the run finishes. Later output is passed on, but it is not retained, and does not delay an exit.

use std::{
    collections::VecDeque,
    io::{self, PipeReader, PipeWriter, Read},
    sync::{Arc, Weak},
    thread,
    time::Duration,
};

use nix::sys::signal::{SigSet, Signal};
use parking_lot::Mutex;
use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    io::{ioctl_fionread, retry_on_intr},
};
use tokio::sync::oneshot;

use super::delivery::{Stream, copy_lines, delay_exit};
use crate::{guard::Pipes, output::log};

/// How much of the end is kept. It is more than the history keeps, so that the history can cut at a line.
const TAIL_BYTES: usize = 16 * 1_024;

/// How much of the beginning is kept for a mail. Mail servers commonly refuse ten times as much.
const HEAD_BYTES: usize = 1_024 * 1_024;

/// How often a thread looks whether its run has finished, while the pipe is open and empty.
const LOOK_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 250_000_000 };

/// How long to wait for the rest to be passed on after the command has exited. Only a slow reader of this
/// process's output takes longer, or a process that has outlived the run.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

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

/// The retained part of a command's output.
#[derive(Default)]
pub(crate) struct Output {
    pub(crate) stderr: Tail,
    pub(crate) both: Tail,
    /// The beginning of both streams, if they are mailed.
    head: Option<Vec<u8>>,
    length: usize,
}

impl Output {
    fn push(&mut self, stream: Stream, bytes: &[u8]) {
        self.length = self.length.saturating_add(bytes.len());
        self.both.push(bytes);
        if stream == Stream::Stderr {
            self.stderr.push(bytes);
        }

        if let Some(head) = &mut self.head {
            let room = HEAD_BYTES - head.len();
            head.extend_from_slice(&bytes[..bytes.len().min(room)]);
        }
    }

    /// The body of a mail: the whole output, or its beginning and its end. It is empty unless the capture was
    /// [for mail](Capture::for_mail).
    pub(crate) fn mail_body(&self) -> Vec<u8> {
        let Some(head) = &self.head else { return Vec::new() };
        let after_head = self.length - head.len();
        let tail = &self.both.0[self.both.0.len() - after_head.min(TAIL_BYTES)..];

        let gap = match after_head - tail.len() {
            0 => String::new(),
            omitted => format!("\n[simba omitted {omitted} bytes here; see its log]\n"),
        };
        [head, gap.as_bytes(), tail].concat()
    }
}

#[derive(Default)]
pub(crate) struct Tail(Vec<u8>);

impl Tail {
    fn push(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
        if self.0.len() > 2 * TAIL_BYTES {
            self.0.drain(..self.0.len() - TAIL_BYTES);
        }
    }

    pub(crate) fn text(&self) -> String {
        let text = String::from_utf8_lossy(&self.0);
        text[text.ceil_char_boundary(text.len().saturating_sub(TAIL_BYTES))..].to_owned()
    }
}

/// The output of one run.
#[derive(Default)]
pub(crate) struct Capture {
    streams: Streams,
    /// Both streams share one pipe.
    is_merged: bool,
    output: Arc<Mutex<Output>>,
    /// Weak, so that a start which waits for descriptors keeps none open.
    taps: Vec<Weak<Tap>>,
    closed: Vec<oneshot::Receiver<()>>,
}

impl Capture {
    pub(crate) fn new(streams: Streams) -> Self {
        Self { streams, ..Self::default() }
    }

    /// Also keeps the beginning of the output. As in cron, both streams share a pipe so that their lines stay
    /// in order, unless standard error is needed separately.
    pub(crate) fn for_mail(self, needs_stderr: bool) -> Self {
        self.output.lock().head = Some(Vec::new());
        Self { is_merged: !needs_stderr, ..self }
    }

    /// Returns the pipes to give to the command. They replace those of a start that has failed.
    pub(crate) fn open(&mut self) -> io::Result<Pipes> {
        self.taps.clear();
        self.closed.clear();

        Ok(match self.streams {
            _ if self.is_merged => {
                let pipe = self.follow(Stream::Stdout)?;
                Pipes { stdout: Some(pipe.try_clone()?), stderr: Some(pipe) }
            }
            Streams::None => Pipes::default(),
            Streams::Stderr => Pipes { stdout: None, stderr: Some(self.follow(Stream::Stderr)?) },
            Streams::Both | Streams::Labelled { .. } => Pipes {
                stdout: Some(self.follow(Stream::Stdout)?),
                stderr: Some(self.follow(Stream::Stderr)?),
            },
        })
    }

    fn follow(&mut self, stream: Stream) -> io::Result<PipeWriter> {
        let (reader, writer) = io::pipe()?;
        let (open, closed) = oneshot::channel();
        let output = Arc::clone(&self.output);
        let tap = Arc::new(Tap { reader, rest: Mutex::default(), stream, output });
        self.taps.push(Arc::downgrade(&tap));
        let streams = self.streams.clone();
        let undelivered = delay_exit();

        thread::Builder::new().name("simba-output".to_owned()).spawn(move || {
            // As for the log: a write from a background job must not stop this process.
            SigSet::from_iter([Signal::SIGTTOU]).thread_block().ok();

            let copy = |from: &mut dyn Read| match &streams {
                Streams::Labelled { job, hook } => copy_lines(from, stream, job, *hook),
                _ => io::copy(from, &mut { stream }).map(drop),
            };
            let copied = copy(&mut tap.as_ref());
            drop(undelivered);

            if let Err(error) = copied.and_then(|()| copy(&mut &tap.reader)) {
                log::warn(format!("cannot read a command's output: {error}"));
            }
            drop(open);
        })?;

        self.closed.push(closed);
        Ok(writer)
    }

    /// The output that was retained so far.
    pub(crate) fn output(&self) -> Arc<Mutex<Output>> {
        Arc::clone(&self.output)
    }

    /// Waits until no process has the pipes open any more. The future may be dropped.
    pub(super) async fn closed(&mut self) {
        while let Some(closed) = self.closed.last_mut() {
            drop(closed.await);
            self.closed.pop();
        }
    }

    /// Retains the rest of the output, after the command has exited.
    pub(crate) async fn finish(mut self) {
        for tap in self.taps.iter().filter_map(Weak::upgrade) {
            if let Err(error) = tap.read_rest() {
                log::warn(format!("cannot read a command's output: {error}"));
            }
        }

        // The log should have the output before the result.
        drop(tokio::time::timeout(DRAIN_TIMEOUT, self.closed()).await);
    }
}

/// Reads the output of a run from a pipe, and keeps its end.
struct Tap {
    reader: PipeReader,
    /// Once the run has finished: what is not passed on yet. It is locked during each read.
    rest: Mutex<Option<VecDeque<u8>>>,
    stream: Stream,
    output: Arc<Mutex<Output>>,
}

impl Tap {
    /// Empties the pipe without waiting, while its thread may be blocked by the log.
    fn read_rest(&self) -> io::Result<()> {
        let mut rest = self.rest.lock();
        let mut bytes = Vec::new();
        (&self.reader).take(ioctl_fionread(&self.reader)?).read_to_end(&mut bytes)?;

        self.output.lock().push(self.stream, &bytes);
        *rest = Some(bytes.into());
        Ok(())
    }
}

impl Read for &Tap {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut is_readable = false;
        loop {
            let mut rest = self.rest.lock();
            if let Some(rest) = &mut *rest {
                return rest.read(buffer);
            }
            if is_readable {
                let length = (&self.reader).read(buffer)?;
                self.output.lock().push(self.stream, &buffer[..length]);
                return Ok(length);
            }

            // The wait must not hold the lock. Afterwards the pipe is readable, or `rest` has its content.
            drop(rest);
            let mut pipe = [PollFd::new(&self.reader, PollFlags::IN)];
            is_readable = retry_on_intr(|| poll(&mut pipe, Some(&LOOK_INTERVAL)))? > 0;
        }
    }
}
