//! The table of event texts, for the journal and for the messages of the `simba` command.

use simba::{
    Event, PlannedInstant, RevokeReason, SessionEnd,
    backend::{Exactly, Roughly},
};

use crate::{
    journal::{Level, Note},
    view::{instant, is_idle, is_slot, pattern},
};

impl Note {
    /// Describes an event of a client. Returns `None` for one that happens all the time, or that another one
    /// reports too.
    #[must_use]
    pub fn from_event(event: &Event) -> Option<Self> {
        let [info, warning, error] = [Level::Info, Level::Warning, Level::Error]
            .map(|level| move |text: &str| Self::new(event.name(), level, text));
        Some(match event {
            Event::Elected { name, .. } | Event::Revoked { name, .. } | Event::TermLost { name, .. }
                if is_idle(name) || is_slot(name) =>
            {
                return None;
            }
            Event::Renewed { .. }
            | Event::Refused { .. }
            | Event::AttemptFailed { .. }
            | Event::WorkStarted { .. }
            | Event::WorkFinished { .. }
            | Event::WatchEnded { .. } => return None,
            Event::StoreCreated { place, .. } => info(&format!("created a new store at {place}")),
            Event::StoreChanged { place, before, id } => error(&format!(
                "the store at {place} was emptied or replaced: its ID changed from {before} to {id}; nodes that still use the old store may \
             hold the same leases; set store_id to reject any other store"
            )),
            Event::SessionOpened { granted, .. } => {
                info(&format!("opened a session with a lease duration of {}", Exactly(*granted)))
            }
            Event::OpenFailed { failure, .. } => {
                warning(&format!("cannot open a session; retrying: {failure}"))
            }
            Event::LockedOut { failure, .. } => error(&format!(
                "this node cannot lead because the store rejects its credentials or it lacks privileges: {failure}"
            )),
            Event::SessionLeaseShortened { requested, granted, .. } => {
                let (granted, requested) = (Exactly(*granted), Exactly(*requested));
                warning(&format!("the store granted a lease duration of {granted} instead of {requested}"))
            }
            Event::SessionSuspended { failure, .. } => {
                warning(&format!("a renewal failed; retrying: {failure}"))
            }
            Event::SessionResumed { .. } => info("renewals are succeeding again"),
            Event::SessionEnded { reason, .. } => match reason {
                SessionEnd::Closed => info("closed the session"),
                SessionEnd::DeadlinePassed => error("lost the session: no renewal succeeded in time"),
                SessionEnd::Expired => error("the store expired or revoked the session"),
            },
            Event::Elected { name, token } => info("acquired the lease").of(name).with(token),
            // The loss follows, and says more.
            Event::Revoked { reason, .. } if reason.is_loss() => return None,
            Event::Revoked { name, token, reason } => {
                let text = match reason {
                    RevokeReason::SteppedDown => "stepped down, so that another node can lead",
                    _ => "released the lease: the work finished, or the process shut down gracefully",
                };
                info(text).because(reason.as_str()).of(name).with(token)
            }
            Event::TermLost { name, token, loss } => {
                let note = Self::new("revoked", Level::Error, format!("lost the lease: {loss}"));
                note.because(loss.reason.as_str()).of(name).with(token)
            }
            Event::Stalled { name, token, idle } => {
                error(&format!("the work reported no progress for {}", Roughly(*idle))).of(name).with(token)
            }
            Event::NotAdvertised { name, why } => {
                warning(&format!("cannot publish the advertised address; retrying: {why}")).of(name)
            }
            Event::ReleaseFailed { failure } => warning(&format!(
                "the store did not confirm the release of a lease, which may stay held until it expires; retrying: {failure}"
            )),
            Event::TokenRegressed { name, seen, given } => {
                let text = format!(
                    "the store has lost data, or a token was raised manually: it issued token {given} after {seen}; the next owner gets a higher one"
                );
                error(&text).of(name).with(given)
            }
            Event::TokenRaised { name, token } => {
                warning(&format!("raised the token to {token}; the next owner gets a higher one"))
                    .of(name)
                    .with(token)
            }
            Event::TokenNotRaised { name, seen, failure } => {
                let text = format!(
                    "cannot raise the token; retrying; if that does not help, run `simba tokens raise {name} --above {seen}`: {failure}"
                );
                error(&text).of(name).with(seen)
            }
            Event::OrphanReleased { name, token } => {
                info("released a lease after the response to its acquire request was lost")
                    .of(name)
                    .with(token)
            }
            Event::Drained { left } => info(&format!(
                "this host is drained for {}: it hands over its leases and accepts no new work",
                Roughly(*left)
            )),
            Event::Undrainable { why } => {
                warning(&format!("`simba drain` and `simba step-down` cannot reach this process: {why}"))
            }
            Event::WorkFailed { name, token, error, .. } => {
                warning(&format!("the work failed: {error}")).of(name).with(token)
            }
            Event::RunStarted { name, token, planned, missed } => {
                let missed =
                    if *missed == 0 { String::new() } else { format!(", after {missed} missed runs") };
                info(&format!("started {}{missed}", run(*planned))).of(name).with(token)
            }
            Event::RunFinished { name, token, planned, error: None } => {
                info(&format!("{} succeeded", run(*planned))).of(name).with(token)
            }
            Event::RunFinished { name, token, planned, error: Some(error) } => {
                warning(&format!("{} did not succeed: {error}", run(*planned))).of(name).with(token)
            }
            Event::RunCutOff { name, planned } => {
                let end = "was interrupted, or its completion was not recorded; it will not be repeated";
                warning(&format!("{} {end}", run(*planned))).of(name)
            }
            Event::RunAbandoned { name, planned, restarts } => {
                let end =
                    format!("was interrupted and has reached the restart limit of {restarts}; abandoning it");
                warning(&format!("{} {end}", run(*planned))).of(name)
            }
            Event::HistoryNotSaved { name, why } => {
                warning(&format!("cannot write the run history; the runs continue: {why}")).of(name)
            }
            Event::PatternsDiffer { name, leader, theirs, ours } => {
                let leader =
                    leader.as_ref().map_or_else(|| "another process".to_owned(), ToString::to_string);
                let (theirs, ours) = (pattern(theirs), pattern(ours));
                let text = format!(
                    "the schedule differs between hosts: the leader, {leader}, uses {theirs:?}; {ours:?} has no effect until this process \
                 leads; start all hosts with the same schedule"
                );
                warning(&text).of(name)
            }
            Event::ScheduleHeldUp { name, why } => warning(why).of(name),
            Event::ScheduleNotice { name, planned: Some(planned), what } => {
                warning(&format!("{}: {what}", run(*planned))).of(name)
            }
            Event::PatternCaution { name, what } | Event::ScheduleNotice { name, what, .. } => {
                warning(what).of(name)
            }
            Event::GroupHeldUp { name, why } => warning(&format!("cannot continue: {why}")).of(name),
            Event::ListenerPanicked { name, error: why } => {
                error(&format!("a listener panicked: {why}")).of(name)
            }
            Event::DeliveryRefused { name, token } => {
                error("released the lease: the async runtime for its work has shut down").of(name).with(token)
            }
            Event::EngineFailed { error: why } => error(&format!("the engine failed: {why}")),
            Event::Lagged(lost) => {
                warning(&format!("{lost} events were dropped, which may include warnings"))
            }
            other => info(&format!("{other:?}")),
        })
    }
}

fn run(planned: PlannedInstant) -> String {
    format!("the run scheduled for {}", instant(planned))
}
