//! The log: writes the client's events to `tracing`, and calls the hooks of
//! [`Builder::on_event`](crate::Builder::on_event).
//!
//! A subscriber or a hook may block, for example on a full pipe. So none runs on the engine's thread, and
//! each reads its own stream of events, on a thread of its own where the engine has one. It delays and loses
//! only its own events.

use simba_backend::FailureKind;
use simba_core::Timing;
use std::{future::poll_fn, mem::replace, sync::Arc, task::Poll, thread, time::Duration};
use tracing::{Dispatch, debug, error, warn};

use super::{OutageCause, OutageCauses};
use crate::{
    blocking::block_on,
    driver::{Entry, Event, Events, Shared},
    runtime::user_code::{caught_sync, panic_text},
};

/// How long an observer's thread sleeps when it runs out of events. That batches them under load, without a
/// noticeable delay.
const BATCHING_PAUSE: Duration = Duration::from_micros(500);

pub(crate) type Hook = Box<dyn FnMut(&Event) + Send>;

/// One reader of the events.
pub(crate) struct Observer {
    events: Events,
    /// The subscriber of the code that built the client, if that was not the global one.
    subscriber: Dispatch,
    log: Log,
    /// `None` for the observer that writes the log.
    hook: Option<Hook>,
    timing: Timing,
}

impl Observer {
    /// One for the log, and one for each hook.
    pub(crate) fn all(shared: &Shared, hooks: Vec<Hook>) -> Vec<Self> {
        let subscriber = tracing::dispatcher::get_default(Clone::clone);
        let observer = |hook| Self {
            events: shared.events.subscribe(),
            subscriber: subscriber.clone(),
            log: Log {
                node: shared.node.as_str().into(),
                outage: OutageCauses::default(),
                warned_of_watch: false,
            },
            hook,
            timing: shared.timing,
        };
        std::iter::once(None).chain(hooks.into_iter().map(Some)).map(observer).collect()
    }

    /// Runs until the client has closed, on a thread of its own. With thousands of events a second, the
    /// engine would spend much of its time waking this thread for each. So the thread sleeps before it waits,
    /// and then finds many.
    pub(crate) fn run_alone(self) {
        block_on(self.run(|| thread::sleep(BATCHING_PAUSE)));
    }

    /// Runs until the client has closed. `on_idle` is called when no event is left.
    pub(crate) async fn run(mut self, on_idle: impl Fn()) {
        if self.hook.is_none() {
            self.warn_of_timing();
        }
        while let Some(entry) = self.next(&on_idle).await {
            let Self { subscriber, log, hook, .. } = &mut self;
            let Some(hook) = hook else {
                log_to(subscriber, || log.write(&entry));
                continue;
            };
            if let Err(panic) = caught_sync(|| hook(&entry.event)) {
                let node = &*log.node;
                let text = panic_text(&panic);
                log_to(subscriber, || error!(node, "an on_event callback panicked: {text}"));
            }
        }
    }

    fn warn_of_timing(&self) {
        let node = &*self.log.node;
        for warning in self.timing.warnings() {
            log_to(&self.subscriber, || warn!(node, "{warning}"));
        }
    }

    async fn next(&mut self, on_idle: &impl Fn()) -> Option<Entry> {
        match poll_fn(|cx| Poll::Ready(self.events.poll_entry(cx))).await {
            Poll::Ready(entry) => entry,
            Poll::Pending => {
                on_idle();
                poll_fn(|cx| self.events.poll_entry(cx)).await
            }
        }
    }
}

fn log_to(subscriber: &Dispatch, write: impl FnOnce()) {
    if subscriber.is::<tracing::subscriber::NoSubscriber>() {
        // A global subscriber may have been installed since the client was built.
        write();
    } else {
        tracing::dispatcher::with_default(subscriber, write);
    }
}

struct Log {
    node: Arc<str>,
    outage: OutageCauses,
    warned_of_watch: bool,
}

impl Log {
    /// Logs an event. Routine lock events and repeated warnings are lowered to `debug`.
    fn write(&mut self, Entry { event, is_routine }: &Entry) {
        let is_repeated = self.note_warning(event);
        let node = &*self.node;

        match event {
            Event::Elected { name, token } if *is_routine => debug!(node, lease = %name, %token, "elected"),
            Event::Revoked { name, token, reason } if *is_routine => {
                debug!(node, lease = %name, %token, %reason, "revoked");
            }
            Event::WatchEnded { failure, retry_in } if is_repeated => {
                debug!(node, %failure, ?retry_in, "still without release notifications; polling");
            }
            _ if is_repeated => debug!(node, "{}", event.describe()),
            _ => event.log(node),
        }
    }

    /// Remembers what the log warns of, and returns whether this event needs no warning.
    fn note_warning(&mut self, event: &Event) -> bool {
        match event {
            Event::OpenFailed { failure, .. } | Event::SessionSuspended { failure, .. } => {
                self.outage.observe(failure) != OutageCause::New
            }
            Event::WatchEnded { failure, .. }
                if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable) =>
            {
                replace(&mut self.warned_of_watch, true)
            }
            Event::SessionOpened { .. } | Event::SessionResumed { .. } => {
                self.outage = OutageCauses::default();
                false
            }
            _ => false,
        }
    }
}
