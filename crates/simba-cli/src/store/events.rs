//! Which events of the client become messages, and how often. Most texts are the library's
//! [descriptions](Event::describe).

use std::{
    collections::HashMap,
    mem::{replace, take},
};

use simba::{
    Event, LeaseName, OutageCause, OutageCauses,
    backend::{Failure, FailureKind},
};

use crate::{duration::show, output::log, settings::note_store_id, systemd::sd_notify};

/// The events that the CLI reports itself: here, in `keeper`, or as the result of a command. The
/// library's warnings about them would be duplicates.
pub(crate) const REPORTED: &[&str] = &[
    "GroupHeldUp",
    "HistoryNotSaved",
    "LockedOut",
    "ManyMetrics",
    "NotAdvertised",
    "OpenFailed",
    "PatternCaution",
    "PatternsDiffer",
    "PlacementUnavailable",
    "ReleaseFailed",
    "RunAbandoned",
    "RunCutOff",
    "RunFinished",
    "ScheduleHeldUp",
    "ScheduleNotice",
    "SessionSuspended",
    "Stalled",
    "StoreChanged",
    "TermLost",
    "TokenNotRaised",
    "TokenRaised",
    "TokenRegressed",
    "Undrainable",
    "WatchEnded",
    "WorkFailed",
];

/// Reports the events of one client, and remembers what it need not repeat.
#[derive(Debug, Default)]
pub(crate) struct Reporter {
    /// A short run on a host without a directory for sockets is no reason for a mail by cron.
    is_service: bool,
    /// The process may exit at a failure, so its messages promise no retry.
    may_give_up: bool,
    /// Why the last lease was lost. A lost session takes all leases with it, and one message is enough for
    /// them.
    loss: String,
    /// The last reason why each schedule or address is held up.
    held_up: HashMap<LeaseName, String>,
    warned_of_watch: bool,
    /// The failures before the first session are reported by the wait for it.
    had_a_session: bool,
    no_session: OutageCauses,
    no_lease: OutageCauses,
}

impl Reporter {
    pub(crate) fn new(is_service: bool, may_give_up: bool) -> Self {
        Self { is_service, may_give_up, ..Self::default() }
    }

    pub(crate) fn report(&mut self, event: &Event) {
        if log::style().verbose {
            log::notice(format!("{event:?}"));
        }
        self.report_outage(event);
        if let Event::StoreChanged { id, .. } = event {
            note_store_id(*id);
        }

        match event {
            Event::StoreChanged { .. }
            | Event::TokenRegressed { .. }
            | Event::TokenRaised { .. }
            | Event::TokenNotRaised { .. }
            | Event::PatternsDiffer { .. }
            | Event::PatternCaution { .. }
            | Event::RunCutOff { .. }
            | Event::RunAbandoned { .. }
            | Event::HistoryNotSaved { .. }
            | Event::ScheduleNotice { .. }
            | Event::PlacementUnavailable { .. }
            | Event::ManyMetrics { .. }
            | Event::Lagged(_) => print(event, log::warn),
            Event::ReleaseFailed { failure, .. } => log::warn(self.failed(
                "the store did not confirm the release of a lease, which may stay held until it expires",
                failure,
            )),
            Event::Drained { .. } | Event::Moving { .. } | Event::RunWaits { .. } => print(event, log::info),
            Event::Undrainable { .. } if self.is_service => print(event, log::warn),
            Event::ScheduleHeldUp { name, why } | Event::NotAdvertised { name, why, .. }
                if self.held_up.get(name).is_none_or(|last| **last != **why) =>
            {
                self.held_up.insert(name.clone(), why.to_string());
                print(event, log::warn);
            }
            Event::GroupHeldUp { why, .. } => log::warn(why),
            Event::Elected { .. } => self.loss.clear(),
            Event::TermLost { loss, .. } if self.loss != loss.to_string() => {
                self.loss = loss.to_string();
                log::warn(format!("lost a lease: {loss}"));
            }
            Event::Stalled { name, idle, .. } => log::warn(format!(
                "no `simba progress` for \"{name}\" in {}; terminating the command and stepping down",
                show(*idle)
            )),
            Event::WatchEnded { failure, .. }
                if is_lasting(failure) && !replace(&mut self.warned_of_watch, true) =>
            {
                log::warn(format!(
                    "cannot subscribe to lease releases, so a handover may take up to one renew interval: {failure}"
                ));
            }
            _ => {}
        }
    }

    /// Reports why this process has no session or gets no leases, and when that is over.
    fn report_outage(&mut self, event: &Event) {
        match event {
            Event::SessionOpened { .. } | Event::SessionResumed { .. } => {
                self.had_a_session = true;
                if take(&mut self.no_session).has_begun() {
                    outage_ends("the store is reachable again");
                }
            }
            Event::SessionSuspended { failure, .. } => {
                report_cause(
                    self.no_session.observe(failure),
                    &self.failed("cannot renew the session", failure),
                );
            }
            Event::OpenFailed { failure, .. } if self.had_a_session => {
                report_cause(
                    self.no_session.observe(failure),
                    &self.failed("cannot open a session", failure),
                );
            }
            Event::AttemptFailed { failure, .. } if !self.no_session.has_begun() => {
                report_cause(
                    self.no_lease.observe(failure),
                    &self.failed("cannot acquire the lease", failure),
                );
            }
            Event::Elected { .. } | Event::Refused { .. } if take(&mut self.no_lease).has_begun() => {
                outage_ends("the store is granting leases again");
            }
            _ => {}
        }
    }

    fn failed(&self, what: &str, failure: &Failure) -> String {
        if self.may_give_up { format!("{what}: {failure}") } else { format!("{what}; retrying: {failure}") }
    }
}

/// Prints the description of an event, after the name of its lease.
fn print(event: &Event, log: fn(String)) {
    let description = event.describe();
    match &description.lease {
        Some(lease) => log(format!("{:?}: {description}", lease.as_str())),
        None => log(description.to_string()),
    }
}

/// The log gets each lasting cause once. The service's status always shows the current one.
pub(crate) fn report_cause(cause: OutageCause, text: &str) {
    if cause != OutageCause::Transient {
        sd_notify::set_problem(Some(text));
    }
    if cause == OutageCause::New {
        log::warn(text);
    }
}

fn outage_ends(text: &str) {
    sd_notify::set_problem(None);
    log::notice(text);
}

/// Whether a failure lasts until an operator changes something.
pub(crate) fn is_lasting(failure: &Failure) -> bool {
    matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable)
}
