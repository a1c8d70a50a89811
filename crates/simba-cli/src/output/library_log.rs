//! Passes the warnings and errors that Simba's crates write to `tracing` on to the log of this process.
//!
//! All of them pass, except for the events that the CLI reports in its own words. So a new warning needs no
//! change here. So do the actions in the web UI, and with `--verbose` the reasons why an alert was
//! withheld.

use std::{
    fmt::{self, Write},
    sync::mpsc::{Receiver, Sender, channel},
    time::Duration,
};

use parking_lot::Mutex;
use tracing::{
    Event, Level, Metadata, Subscriber,
    field::{Field, Visit},
    span, subscriber,
};

use crate::{output::log, store::events::REPORTED};

/// How long the exit waits for the last events of a client. One that was not closed has no last event.
const EXIT_WAIT: Duration = Duration::from_millis(200);

/// Each is disconnected when the events of its client have been logged.
static CLIENTS: Mutex<Vec<Receiver<()>>> = Mutex::new(Vec::new());

/// The warnings about the wait for a restarted store, while they are deferred.
static RESTART_WAITS: Mutex<Option<Vec<String>>> = Mutex::new(None);

/// For a command that may exit before it needs a lease, and then has not waited for anything.
pub(crate) fn defer_restart_wait() {
    *RESTART_WAITS.lock() = Some(Vec::new());
}

/// Logs the last deferred warning, and defers no more.
pub(crate) fn report_restart_wait() {
    let deferred = RESTART_WAITS.lock().take();
    deferred.and_then(|mut all| all.pop()).into_iter().for_each(log::warn);
}

/// Begins to pass the warnings on, unless the program that embeds the CLI has a subscriber.
pub(crate) fn begin() {
    subscriber::set_global_default(Forward { _in_use: None }).ok();
}

/// Builds a client for whose events [`finish`] waits. The threads that read them keep the subscriber of their
/// builder until they exit.
pub(crate) fn follow<T>(build: impl FnOnce() -> T) -> T {
    let (in_use, finished) = channel();
    CLIENTS.lock().push(finished);
    subscriber::with_default(Forward { _in_use: Some(in_use) }, build)
}

/// Waits until the events of closed clients have been logged. A short command would exit before its last
/// warning.
pub(crate) fn finish() {
    for finished in CLIENTS.lock().drain(..) {
        finished.recv_timeout(EXIT_WAIT).ok();
    }
}

struct Forward {
    _in_use: Option<Sender<()>>,
}

impl Subscriber for Forward {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // The drivers' own logs may show secrets.
        let is_ours = metadata.is_event() && metadata.target().starts_with("simba");
        let is_wanted =
            *metadata.level() <= Level::WARN || matches!(metadata.name(), "AlertWithheld" | "OperatorAction");
        is_ours && is_wanted && !REPORTED.contains(&metadata.name())
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = Text::default();
        event.record(&mut text);
        if event.metadata().name() == "RestartWait"
            && let Some(deferred) = &mut *RESTART_WAITS.lock()
        {
            return deferred.push(text.message);
        }

        let level = match *event.metadata().level() {
            Level::ERROR => "error",
            Level::WARN => "warning",
            Level::INFO => "info",
            _ if log::style().verbose => "debug",
            _ => return,
        };
        log::at(level, text.message + &text.fields);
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
            // This process has only one.
            "node" => Ok(()),
            name => write!(self.fields, "; {name} {value:?}"),
        }
        .unwrap_or_default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_warning_passes_without_its_password_and_waits_while_the_screen_is_up() {
        log::hold();
        subscriber::with_default(Forward { _in_use: None }, || {
            let url = "redis://ada:s3cret@cache/1";
            tracing::warn!(target: "simba_new_store", node = "a", %url, "probe: slow");
            tracing::error!(target: "simba::new", "probe: broken");
            tracing::info!(target: "simba::new", "probe: no warning");
            tracing::warn!(target: "driver", "probe: not ours");
            tracing::warn!(name: "TermLost", target: "simba::client::log", "probe: reported by the CLI");
        });
        let mut held = log::take_held();
        held.retain(|line| line.contains("probe: "));
        assert_eq!(held, ["simba: probe: slow; url redis://ada:***@cache/1\n", "simba: probe: broken\n"]);
    }
}
