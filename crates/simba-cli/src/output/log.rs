//! Messages on standard error, as text or as a JSON document per line.
//!
//! The pipe of standard error is full when its reader stalls, and a write then blocks: a keeper would miss
//! signals and the end of its lease, and a guard would end its command too late. So a thread writes the
//! lines. Messages that do not fit into its queue are counted and left out. Where the system refuses a
//! thread, a message is written at once, if standard error takes it.

use std::{
    fmt::Display,
    io::{self, Write},
    sync::{
        LazyLock, OnceLock,
        atomic::{AtomicU64, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
    time::Duration,
};

use nix::sys::signal::{SigSet, Signal};
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;
use simba::clock::{BootClock, wall_time};
use simba_axum::overview::is_hidden;

use crate::{
    duration::millis,
    output::{instant, secret::hide_in_text, shorten::shorten},
};

/// Messages that wait for the reader.
const QUEUE: usize = 1_024;

/// How long the end of this process waits for the reader. A full pipe must not prevent the exit.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// What this process prints on standard error, and how.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Style {
    pub(crate) json: bool,
    pub(crate) quiet: bool,
    pub(crate) verbose: bool,
}

static STYLE: OnceLock<Style> = OnceLock::new();

/// Sets the style, once and before the first message.
pub(crate) fn set(style: Style) {
    STYLE.get_or_init(|| style);
}

pub(crate) fn style() -> Style {
    STYLE.get().copied().unwrap_or_default()
}

/// The flags that give another process of this program the same format.
pub(crate) fn format_flags() -> &'static [&'static str] {
    if style().json { &["--log-format", "json"] } else { &[] }
}

/// Prints a message of this level, even with `--quiet`.
pub(crate) fn at(level: &'static str, text: impl Display) {
    write(render(level, &hide_in_text(&text.to_string()), None));
}

/// Prints that something is wrong. Operators alert on these messages.
pub(crate) fn warn(text: impl Display) {
    at("warning", text);
}

/// Prints a message that needs no alert, even with `--quiet`.
pub(crate) fn notice(text: impl Display) {
    at("info", text);
}

/// Prints a message unless `--quiet`.
pub(crate) fn info(text: impl Display) {
    if !style().quiet {
        notice(text);
    }
}

/// Prints a message for `--verbose` and for programs. cron sends all other output by mail.
pub(crate) fn detail(text: impl Display) {
    let Style { json, verbose, .. } = style();
    if verbose {
        notice(text);
    } else if json {
        info(text);
    }
}

/// Prints why this process ends, and with which code.
pub(crate) fn error(text: &str, code: u8) {
    write(render("error", &shorten(&hide_in_text(text)), Some(code)));
}

/// Prints that a command has failed under a lease. In JSON the message has fields for programs that watch for
/// it.
pub(crate) fn failed_run(text: &str, job: &str, exit_code: u8, lasted: Duration) {
    if !style().json {
        return warn(text);
    }
    let line = serde_json::to_string(&FailedRunJson {
        message: MessageJson { v: 1, level: "warning", message: &hide_in_text(text), exit: None },
        job,
        exit_code,
        duration_ms: millis(lasted),
        time: instant(wall_time(&BootClock)),
    });
    write(format!("{}{}\n", journal_priority("warning"), line.unwrap_or_default()));
}

/// Prints a JSON document, where messages are JSON.
pub(crate) fn document(document: &impl Serialize) {
    let Style { json, quiet, .. } = style();
    if json
        && !quiet
        && let Ok(text) = serde_json::to_string(document)
    {
        write(text + "\n");
    }
}

/// A message as a program reads it.
#[derive(Serialize)]
struct MessageJson<'a> {
    v: u8,
    level: &'static str,
    message: &'a str,
    /// The code with which this process ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    exit: Option<u8>,
}

#[derive(Serialize)]
struct FailedRunJson<'a> {
    #[serde(flatten)]
    message: MessageJson<'a>,
    /// The lease, schedule or group.
    job: &'a str,
    exit_code: u8,
    duration_ms: u64,
    /// When the run ended.
    time: String,
}

fn render(level: &'static str, message: &str, exit: Option<u8>) -> String {
    let priority = journal_priority(level);
    if style().json {
        let line = serde_json::to_string(&MessageJson { v: 1, level, message, exit });
        return format!("{priority}{}\n", line.unwrap_or_default());
    }

    // Messages quote servers' replies and users' input, which must not send escape sequences to the terminal.
    let harmless = |line: &str| line.replace(|c| c != '\t' && is_hidden(c), "\u{fffd}");
    let lines = message.lines().map(harmless).enumerate();
    lines.map(|(n, line)| format!("{priority}{}{line}\n", if n == 0 { "simba: " } else { "  " })).collect()
}

/// The prefix by which systemd's journal learns the level of a line. The journal removes it.
fn journal_priority(level: &str) -> &'static str {
    // A process inherits the variable even if its standard error is redirected, so it names the stream.
    static IS_JOURNAL: LazyLock<bool> = LazyLock::new(|| {
        let Ok(journal) = std::env::var("JOURNAL_STREAM") else { return false };
        rustix::fs::fstat(io::stderr())
            .is_ok_and(|stream| journal == format!("{}:{}", stream.st_dev, stream.st_ino))
    });

    match level {
        "error" if *IS_JOURNAL => "<3>",
        "warning" if *IS_JOURNAL => "<4>",
        _ => "",
    }
}

enum Entry {
    Text(String),
    /// Reports that all entries before this one were written.
    Mark(SyncSender<()>),
}

static LOG: OnceLock<Option<SyncSender<Entry>>> = OnceLock::new();
static LOST: AtomicU64 = AtomicU64::new(0);
/// The messages since [`hold`].
static HELD: Mutex<Option<Vec<String>>> = Mutex::new(None);

/// Keeps messages back until [`resume`]. They would damage a screen on the same terminal, and vanish with it.
pub(crate) fn hold() {
    HELD.lock().get_or_insert_default();
}

/// Prints the messages that were kept back.
pub(crate) fn resume() {
    take_held().into_iter().for_each(write);
}

pub(crate) fn take_held() -> Vec<String> {
    HELD.lock().take().unwrap_or_default()
}

fn write(text: String) {
    if let Some(held) = &mut *HELD.lock() {
        if held.len() < QUEUE {
            held.push(text);
        } else {
            LOST.fetch_add(1, Ordering::Relaxed);
        }
        return;
    }

    let log = LOG.get_or_init(|| {
        let (sender, entries) = sync_channel(QUEUE);
        let thread = thread::Builder::new().name("simba-log".to_owned());
        thread.spawn(move || write_all(&entries)).ok().map(|_| sender)
    });

    let written = match log {
        Some(log) => log.try_send(Entry::Text(text)).is_ok(),
        None => write_if_ready(&text),
    };
    if !written {
        LOST.fetch_add(1, Ordering::Relaxed);
    }
}

/// Writes a message that standard error takes without waiting. A pipe that is ready has room for 4,096 bytes.
fn write_if_ready(text: &str) -> bool {
    let mut err = io::stderr();
    let ready = poll(&mut [PollFd::new(&err, PollFlags::OUT)], Some(&Timespec::default()));
    ready == Ok(1) && err.write_all(&text.as_bytes()[..text.len().min(4_096)]).is_ok()
}

fn write_all(entries: &Receiver<Entry>) {
    // After `stty tostop` a message from a background job would stop this process, and nobody would renew its
    // lease.
    SigSet::from_iter([Signal::SIGTTOU]).thread_block().ok();
    for entry in entries {
        // Write errors are ignored: if standard error is closed, there is nowhere to report them.
        match entry {
            Entry::Text(text) => drop(io::stderr().write_all(text.as_bytes())),
            Entry::Mark(written) => drop(written.try_send(())),
        }
        let lost = LOST.swap(0, Ordering::Relaxed);
        if lost > 0 {
            let text = format!("dropped {lost} log messages because standard error was blocked");
            drop(io::stderr().write_all(render("warning", &text, None).as_bytes()));
        }
    }
}

/// Waits until everything is written, but not for a stalled reader.
pub(crate) fn flush() {
    let Some(Some(log)) = LOG.get() else { return };
    let (written, done) = sync_channel(1);
    if log.try_send(Entry::Mark(written)).is_ok() {
        // Nobody reads if it takes this long.
        done.recv_timeout(FLUSH_TIMEOUT).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_commands_no_terminal() {
        let text = render("info", "cannot read \x1b]0;title\x07\r\n\tfile", None);
        assert_eq!(text, "simba: cannot read \u{fffd}]0;title\u{fffd}\n  \tfile\n");
    }
}
