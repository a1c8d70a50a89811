//! The log: writes the client's events to `tracing`, and calls the hooks of
//! [`Builder::on_event`](crate::Builder::on_event).
//!
//! A subscriber or a hook may block, for example on a full pipe. So none runs on the engine's thread, and
//! each reads its own stream of events, on a thread of its own where the engine has one. It delays and loses
//! only its own events.

use simba_backend::FailureKind;
use simba_core::{SessionEnd, Timing};
use std::{future::poll_fn, sync::Arc, task::Poll, thread, time::Duration};
use tracing::{Dispatch, debug, error, info, warn};

use crate::{
    blocking::block_on,
    driver::{Entry, Event, Events, Shared},
    user_code::{caught_sync, panic_text},
};

/// The rest of a thread that reads events.
const REST: Duration = Duration::from_micros(500);

pub(crate) type Hook = Box<dyn FnMut(&Event) + Send>;

/// One reader of the events.
pub(crate) struct Observer {
    events: Events,
    /// The subscriber of the code that built the client, if that was not the global one.
    subscriber: Dispatch,
    log: Log,
    /// Without one it writes the log.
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
            log: Log { node: shared.node.as_str().into(), warned: false, warned_of_watch: false },
            hook,
            timing: shared.timing,
        };
        std::iter::once(None).chain(hooks.into_iter().map(Some)).map(observer).collect()
    }

    /// Runs until the client has closed, on a thread of its own. With thousands of events a second, the
    /// engine would spend much of its time waking this thread for each. So the thread rests before it waits,
    /// and then finds many.
    pub(crate) fn run_alone(self) {
        block_on(self.run(|| thread::sleep(REST)));
    }

    /// Runs until the client has closed. `rest` is called when no event is left.
    pub(crate) async fn run(mut self, rest: impl Fn()) {
        if self.hook.is_none() {
            self.warn_of_timing();
        }
        while let Some(entry) = self.next(&rest).await {
            let Self { subscriber, log, hook, .. } = &mut self;
            let Some(hook) = hook else {
                to(subscriber, || log.write(&entry));
                continue;
            };
            if let Err(panic) = caught_sync(|| hook(&entry.event)) {
                let (node, text) = (&*log.node, panic_text(&panic));
                to(subscriber, || error!(node, "an on_event callback panicked: {text}"));
            }
        }
    }

    fn warn_of_timing(&self) {
        let node = &*self.log.node;
        for warning in self.timing.warnings() {
            to(&self.subscriber, || warn!(node, "{warning}"));
        }
    }

    async fn next(&mut self, rest: &impl Fn()) -> Option<Entry> {
        match poll_fn(|cx| Poll::Ready(self.events.poll_entry(cx))).await {
            Poll::Ready(entry) => entry,
            Poll::Pending => {
                rest();
                poll_fn(|cx| self.events.poll_entry(cx)).await
            }
        }
    }
}

fn to(subscriber: &Dispatch, write: impl FnOnce()) {
    if subscriber.is::<tracing::subscriber::NoSubscriber>() {
        // One may have been installed for the whole process since.
        write();
    } else {
        tracing::dispatcher::with_default(subscriber, write);
    }
}

struct Log {
    node: Arc<str>,
    /// An outage has been warned of.
    warned: bool,
    warned_of_watch: bool,
}

impl Log {
    /// A warning has the name of its event, so that a program that reports the event itself can leave it out.
    fn write(&mut self, Entry { event, is_routine }: &Entry) {
        let node = &*self.node;
        match event {
            Event::StoreCreated { place, id } => {
                info!(node, %place, %id, "created a new store; no other process uses it yet");
            }
            Event::StoreChanged { place, before, id } => {
                warn!(
                    name: "StoreChanged", node, %place, %before, %id,
                    "the store's identity changed, so it was emptied or replaced; nodes that still use the old store may own the same leases"
                );
            }
            Event::SessionOpened { session, granted, period } => {
                self.warned = false;
                info!(node, %session, ?granted, ?period, "session opened");
            }
            Event::OpenFailed { failure, .. } if self.warned => {
                debug!(node, %failure, "still cannot open a session; retrying");
            }
            Event::OpenFailed { failure, retry_in } => {
                self.warned = true;
                warn!(name: "OpenFailed", node, %failure, ?retry_in, "cannot open a session; retrying");
            }
            Event::LockedOut { failure, lasted } => {
                error!(
                    name: "LockedOut", node, %failure, ?lasted,
                    "the store denies this node access; it cannot lead until its credentials or privileges are fixed"
                );
            }
            Event::SessionLeaseShortened { session, requested, granted, period } => {
                warn!(
                    name: "SessionLeaseShortened", node, %session, ?requested, ?granted, ?period,
                    "the store grants a shorter lease duration than requested; renewing more often"
                );
            }
            Event::SessionSuspended { session, failure } => {
                if !std::mem::replace(&mut self.warned, true) {
                    warn!(name: "SessionSuspended", node, %session, %failure, "a keep-alive failed; terms stay valid until the deadline");
                }
            }
            Event::SessionResumed { session } => {
                self.warned = false;
                info!(node, %session, "keep-alives succeed again");
            }
            Event::Renewed { session, remaining } => debug!(node, %session, ?remaining, "renewed"),
            Event::SessionEnded { session, reason: SessionEnd::Closed } => {
                info!(node, %session, "session closed");
            }
            Event::SessionEnded { session, reason } => {
                self.warned = true;
                let why = match reason {
                    SessionEnd::Expired => "the store ended the session (expiry or eviction)",
                    SessionEnd::DeadlinePassed | SessionEnd::Closed => "no renewal succeeded in time",
                };
                warn!(name: "SessionEnded", node, %session, "{why}; opening a new session");
            }
            Event::Elected { name, token } if *is_routine => {
                debug!(node, lease = %name, %token, "elected");
            }
            Event::Elected { name, token } => info!(node, lease = %name, %token, "elected"),
            Event::Revoked { name, token, reason } if reason.is_loss() => {
                // The reason follows with all that is known of it.
                debug!(node, lease = %name, %token, "revoked");
            }
            Event::Revoked { name, token, reason } if *is_routine => {
                debug!(node, lease = %name, %token, %reason, "revoked");
            }
            Event::Revoked { name, token, reason } => info!(node, lease = %name, %token, %reason, "revoked"),
            Event::TermLost { name, token, loss } => {
                warn!(name: "TermLost", node, lease = %name, %token, reason = %loss.reason, "lost the lease: {loss}");
            }
            Event::Stalled { name, token, idle } => {
                warn!(
                    name: "Stalled", node, lease = %name, %token, ?idle,
                    "the work reported no progress within its timeout; stepping down"
                );
            }
            Event::NotAdvertised { name, why } => {
                warn!(name: "NotAdvertised", node, lease = %name, %why, "cannot publish this node's address; retrying");
            }
            Event::Refused { name, held } => {
                let holder = held.holder.as_ref().map(tracing::field::display);
                debug!(node, lease = %name, holder, remaining = ?held.remaining, "another session holds the lease");
            }
            Event::AttemptFailed { names, failure } => {
                debug!(node, names = names.len(), %failure, "could not acquire the leases; retrying");
            }
            Event::ReleaseFailed { failure } => {
                warn!(name: "ReleaseFailed", node, %failure, "could not release a lease; retrying until the session ends");
            }
            Event::TokenRegressed { name, seen, given } => {
                error!(
                    name: "TokenRegressed", node, lease = %name, %seen, %given,
                    "the store issued a lower token than this node has already seen, so it has lost data; raising the token"
                );
            }
            Event::TokenRaised { name, token } => {
                warn!(name: "TokenRaised", node, lease = %name, %token, "raised the token of the lease; the next term gets a higher one");
            }
            Event::TokenNotRaised { name, seen, failure } => {
                error!(
                    name: "TokenNotRaised", node, lease = %name, %seen, %failure,
                    "could not raise the token of the lease; retrying; to raise it manually, run: simba tokens raise {name} --above {seen}"
                );
            }
            Event::OrphanReleased { name, token } => {
                info!(node, lease = %name, %token, "released a lease that this node had acquired without receiving the reply");
            }
            Event::Drained { left } => {
                info!(node, ?left, "this host is drained; handing over all leases and acquiring no new ones")
            }
            Event::Undrainable { why } => {
                warn!(name: "Undrainable", node, %why, "`simba drain` and `simba step-down` cannot reach this process; retrying");
            }
            Event::WorkStarted { name, token } => debug!(node, lease = %name, %token, "work started"),
            Event::WorkFinished { name, token, interrupted } => {
                debug!(node, lease = %name, %token, interrupted, "work finished");
            }
            Event::WorkFailed { name, token, error, failures } => {
                warn!(name: "WorkFailed", node, lease = %name, %token, %error, failures, "work failed");
            }
            Event::RunStarted { name, token, planned, missed } => {
                debug!(node, lease = %name, %token, ?planned, missed, "run started");
            }
            Event::RunFinished { name, token, planned, error: None } => {
                debug!(node, lease = %name, %token, ?planned, "run finished");
            }
            Event::RunFinished { name, token, planned, error: Some(error) } => {
                warn!(name: "RunFinished", node, lease = %name, %token, ?planned, %error, "run did not succeed; the schedule continues");
            }
            Event::RunCutOff { name, planned } => {
                warn!(
                    name: "RunCutOff", node, lease = %name, ?planned,
                    "an earlier run did not finish, or could not record its result; it will not run again"
                );
            }
            Event::RunAbandoned { name, planned, restarts } => {
                warn!(
                    name: "RunAbandoned", node, lease = %name, ?planned, restarts,
                    "an interrupted run has reached the restart limit; it will not run again"
                );
            }
            Event::HistoryNotSaved { name, why } => {
                warn!(name: "HistoryNotSaved", node, lease = %name, %why, "cannot write the run history; retrying");
            }
            Event::ScheduleNotice { name, planned, what } => {
                warn!(name: "ScheduleNotice", node, lease = %name, planned = planned.map(tracing::field::debug), "{what}");
            }
            Event::ScheduleHeldUp { name, why } => {
                warn!(name: "ScheduleHeldUp", node, lease = %name, %why, "the schedule cannot continue for now")
            }
            Event::PatternsDiffer { name, leader, theirs, ours } => {
                let leader = leader.as_ref().map(tracing::field::display);
                warn!(
                    name: "PatternsDiffer", node, lease = %name, leader, %theirs, %ours,
                    "the leader uses a different schedule for this job, and the leader's applies; configure the same schedule on all nodes"
                );
            }
            Event::PatternCaution { name, what } => {
                warn!(name: "PatternCaution", node, lease = %name, "{what}")
            }
            Event::GroupHeldUp { name, why } => {
                warn!(name: "GroupHeldUp", node, group = %name, %why, "the group member cannot continue for now")
            }
            Event::ListenerPanicked { name, error } => {
                error!(name: "ListenerPanicked", node, lease = %name, %error, "a listener panicked");
            }
            Event::DeliveryRefused { name, token } => {
                warn!(
                    name: "DeliveryRefused", node, lease = %name, %token,
                    "gave up a term: the runtime of its listener or work has shut down"
                );
            }
            Event::WatchEnded { failure, .. }
                if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable)
                    && !std::mem::replace(&mut self.warned_of_watch, true) =>
            {
                warn!(name: "WatchEnded", node, %failure, "cannot listen for releases, so a handover may take up to one renew interval");
            }
            Event::WatchEnded { failure, retry_in } => {
                debug!(node, %failure, ?retry_in, "release notifications stopped; polling until they resume");
            }
            Event::EngineFailed { error } => error!(name: "EngineFailed", node, %error, "the engine failed"),
            Event::Lagged(lost) => {
                warn!(name: "Lagged", node, lost, "dropped events because logging cannot keep up")
            }
        }
    }
}
