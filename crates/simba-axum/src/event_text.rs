//! Describes a client's events for the journal.

use simba::{
    Event, RevokeReason, SessionEnd,
    backend::{Exactly, Roughly},
};

use crate::{
    journal::{Level, Note},
    view::{instant, is_idle, is_slot},
};

/// The event in words. `None` for one that happens all the time, or that another one reports too.
pub(crate) fn note(event: &Event) -> Option<Note> {
    use Level::{Error, Info, Warning};
    if let Event::Elected { name, .. } | Event::Revoked { name, .. } | Event::TermLost { name, .. } = event
        && (is_idle(name) || is_slot(name))
    {
        return None;
    }
    let note = |level, text: String| Some(Note::new(event.name(), level, text));
    match event {
        Event::Renewed { .. }
        | Event::Refused { .. }
        | Event::AttemptFailed { .. }
        | Event::WorkStarted { .. }
        | Event::WorkFinished { .. }
        | Event::WatchEnded { .. } => None,
        Event::StoreCreated { place, .. } => note(Info, format!("created a new store at {place}")),
        Event::StoreChanged { place, .. } => note(
            Error,
            format!(
                "the store at {place} was emptied or replaced; nodes that still use the old store may hold the same leases"
            ),
        ),
        Event::SessionOpened { granted, .. } => {
            note(Info, format!("opened a session with a lease duration of {}", Exactly(*granted)))
        }
        Event::OpenFailed { failure, .. } => {
            note(Warning, format!("cannot open a session; retrying: {failure}"))
        }
        Event::LockedOut { failure, .. } => note(
            Error,
            format!(
                "this node cannot lead because the store rejects its credentials or it lacks privileges: {failure}"
            ),
        ),
        Event::SessionLeaseShortened { requested, granted, .. } => note(
            Warning,
            format!(
                "the store granted a lease duration of {} instead of {}",
                Exactly(*granted),
                Exactly(*requested)
            ),
        ),
        Event::SessionSuspended { failure, .. } => {
            note(Warning, format!("a renewal failed; retrying: {failure}"))
        }
        Event::SessionResumed { .. } => note(Info, "renewals are succeeding again".into()),
        Event::SessionEnded { reason: SessionEnd::Closed, .. } => note(Info, "closed the session".into()),
        Event::SessionEnded { reason: SessionEnd::DeadlinePassed, .. } => {
            note(Error, "lost the session: no renewal succeeded in time".into())
        }
        Event::SessionEnded { reason: SessionEnd::Expired, .. } => {
            note(Error, "the store expired or revoked the session".into())
        }
        Event::Elected { name, token } => {
            Some(Note::new(event.name(), Info, "acquired the lease").of(name).with(token))
        }
        Event::Revoked { name, token, reason } => {
            let text = match reason {
                RevokeReason::Stopped => {
                    "released the lease: the work finished, or the process shut down gracefully"
                }
                RevokeReason::SteppedDown => "stepped down, so that another node can lead",
                // The loss follows, and says more.
                RevokeReason::DeadlinePassed | RevokeReason::SessionExpired | RevokeReason::TakenOver => {
                    return None;
                }
            };
            Some(Note::new(event.name(), Info, text).because(reason.as_str()).of(name).with(token))
        }
        Event::TermLost { name, token, loss } => {
            let note = Note::new("revoked", Error, format!("lost the lease: {loss}"));
            Some(note.because(loss.reason.as_str()).of(name).with(token))
        }
        Event::Stalled { name, token, idle } => {
            let text = format!("the work reported no progress for {}", Roughly(*idle));
            Some(Note::new(event.name(), Error, text).of(name).with(token))
        }
        Event::NotAdvertised { name, why } => {
            Some(Note::new(event.name(), Warning, format!("cannot publish its address: {why}")).of(name))
        }
        Event::ReleaseFailed { failure } => {
            note(Warning, format!("the store did not confirm the release of a lease; retrying: {failure}"))
        }
        Event::TokenRegressed { name, seen, given } => {
            let text = format!("the store has lost data: it issued token {given} after {seen}; raising it");
            Some(Note::new(event.name(), Error, text).of(name).with(given))
        }
        Event::TokenRaised { name, token } => {
            Some(Note::new(event.name(), Warning, "raised the token").of(name).with(token))
        }
        Event::TokenNotRaised { name, seen, failure } => {
            let text =
                format!("cannot raise the token; run `simba tokens raise {name} --above {seen}`: {failure}");
            Some(Note::new(event.name(), Error, text).of(name).with(seen))
        }
        Event::OrphanReleased { name, token } => {
            let text = "released a lease after the response to its acquire request was lost";
            Some(Note::new(event.name(), Info, text).of(name).with(token))
        }
        Event::Drained { left } => note(
            Info,
            format!(
                "this host is drained for {}: it hands over its leases and accepts no new work",
                Roughly(*left)
            ),
        ),
        Event::Undrainable { why } => {
            note(Warning, format!("`simba drain` and `simba step-down` cannot reach this process: {why}"))
        }
        Event::WorkFailed { name, token, error, .. } => {
            Some(Note::new(event.name(), Warning, format!("the work failed: {error}")).of(name).with(token))
        }
        Event::RunStarted { name, token, planned, missed } => {
            let missed = if *missed == 0 { String::new() } else { format!(", after {missed} missed runs") };
            let text = format!("started the run scheduled for {}{missed}", instant(*planned));
            Some(Note::new(event.name(), Info, text).of(name).with(token))
        }
        Event::RunFinished { name, token, planned, error } => {
            let (level, end) = match error {
                None => (Info, "succeeded".to_owned()),
                Some(error) => (Warning, format!("did not succeed: {error}")),
            };
            let text = format!("the run scheduled for {} {end}", instant(*planned));
            Some(Note::new(event.name(), level, text).of(name).with(token))
        }
        Event::RunCutOff { name, planned } => {
            let text = format!(
                "the run scheduled for {} was interrupted, or its completion was not recorded; it will not be repeated",
                instant(*planned)
            );
            Some(Note::new(event.name(), Warning, text).of(name))
        }
        Event::RunAbandoned { name, planned, restarts } => {
            let text = format!(
                "the run scheduled for {} has reached the limit of {restarts} restarts; it will not be repeated",
                instant(*planned)
            );
            Some(Note::new(event.name(), Warning, text).of(name))
        }
        Event::HistoryNotSaved { name, why } => {
            Some(Note::new(event.name(), Warning, format!("cannot write the run history: {why}")).of(name))
        }
        Event::ScheduleHeldUp { name, why } => Some(Note::new(event.name(), Warning, &**why).of(name)),
        Event::PatternsDiffer { name, theirs, ours, .. } => {
            let text = format!("the leader uses a different schedule: {theirs} is in effect, not {ours}");
            Some(Note::new(event.name(), Warning, text).of(name))
        }
        Event::PatternCaution { name, what } => Some(Note::new(event.name(), Warning, &**what).of(name)),
        Event::GroupHeldUp { name, why } => {
            Some(Note::new(event.name(), Warning, format!("cannot continue: {why}")).of(name))
        }
        Event::ListenerPanicked { name, error } => {
            Some(Note::new(event.name(), Error, format!("a listener panicked: {error}")).of(name))
        }
        Event::DeliveryRefused { name, token } => {
            let text = "released the lease: the async runtime for its work has shut down";
            Some(Note::new(event.name(), Error, text).of(name).with(token))
        }
        Event::EngineFailed { error } => note(Error, format!("the engine failed: {error}")),
        Event::Lagged(lost) => note(Warning, format!("{lost} events were dropped")),
        other => note(Info, format!("{other:?}")),
    }
}
