//! The one description of each event, for the log, the CLI and the web UI.
//!
//! An entry has the event's variant and name, and one or more cases. A case has a pattern, the level and the
//! fields of its log record, and its description. The log's message is the summary of that description,
//! unless the case has a keyword for it, such as "elected".

use jiff::Timestamp;
use simba_backend::{Exactly, FailureKind, PlannedInstant, Roughly};
use simba_core::{RevokeReason, SessionEnd};
use simba_parse::When;

use super::{
    event_description::{
        EventDescription,
        Severity::{Error, Info, Routine, Warning},
    },
    events::Event,
};

/// A macro, because `tracing` needs the name, the level and the field names of a record at compile time.
macro_rules! events {
    ($($variant:ident = $name:literal {
        $($pattern:tt $(if $guard:expr)? => $level:ident($($field:tt)+) $($keyword:literal)?, $text:expr;)+
    })+) => {
        impl Event {
            /// Returns the name of this kind of event in snake case, such as `"elected"`: to count events, to
            /// filter them, or as a code in JSON. A name never changes.
            ///
            /// ```
            /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
            /// let simba = simba::Simba::connect("memory:").await?;
            /// let mut events = simba.events();
            /// let _election = simba.election("report")?.start()?;
            /// while let Some(event) = events.next().await {
            ///     println!("{}", event.name());
            ///     if event.name() == "elected" {
            ///         break;
            ///     }
            /// }
            /// # simba.close().await;
            /// # Ok::<(), simba::Error>(())
            /// # })?;
            /// # Ok::<(), Box<dyn std::error::Error>>(())
            /// ```
            #[must_use]
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $name,)+
                }
            }

            /// Describes this event for people. Unlike its [name](Self::name), the wording may change.
            #[must_use]
            #[expect(unused_variables, reason = "some fields are only for the log")]
            pub fn describe(&self) -> EventDescription {
                match self {
                    $($(Self::$variant $pattern $(if $guard)? => $text,)+)+
                }
            }

            /// The record has the name of the variant, so that a program that reports the event itself can
            /// leave it out.
            #[expect(unused_variables, reason = "some fields are only for the description")]
            pub(crate) fn log(&self, node: &str) {
                match self {
                    $($(Self::$variant $pattern $(if $guard)? => tracing::event!(
                        name: stringify!($variant),
                        target: "simba::client::log",
                        tracing::Level::$level,
                        { node, $($field)+ },
                        "{}",
                        events!(@message self $($keyword)?)
                    ),)+)+
                }
            }
        }
    };
    (@message $event:ident) => { $event.describe().summary };
    (@message $event:ident $keyword:literal) => { $keyword };
}

events! {
    // The store and the host

    StoreCreated = "store_created" {
        { place, id } => INFO(%place, %id), Info.says(format!("created a new store at {place}"));
    }
    StoreChanged = "store_changed" {
        { place, before, id } => WARN(%place, %before, %id), Error.says(format!(
            "the store at {place} was emptied or replaced: its ID changed from {before} to {id}; nodes that \
             still use the old store may hold the same leases, so this node waits for a lease duration; \
             set store_id to reject any other store"
        ));
    }
    Drained = "drained" {
        { left } => INFO(?left), Info.says(format!(
            "this host is drained for {}: it hands over its leases and accepts no new work",
            Roughly(*left)
        ));
    }
    Undrainable = "undrainable" {
        { why } => WARN(%why),
            Warning.says("`simba drain` and `simba step-down` cannot reach this process").cause(why);
    }

    // The session

    SessionOpened = "session_opened" {
        { session, granted, period } => INFO(%session, ?granted, ?period) "session opened",
            Info.says(format!("opened a session with a lease duration of {}", Exactly(*granted)));
    }
    OpenFailed = "open_failed" {
        { failure, retry_in } => WARN(%failure, ?retry_in),
            Warning.says("cannot open a session; retrying").cause(failure);
    }
    LockedOut = "locked_out" {
        { failure, lasted } => ERROR(%failure, ?lasted), Error
            .says("this node cannot lead because the store rejects its credentials or it lacks privileges")
            .cause(failure);
    }
    SessionLeaseShortened = "lease_shortened" {
        { session, requested, granted, period } => WARN(%session, ?requested, ?granted, ?period), Warning
            .says("the store grants a shorter lease duration than requested; renewing more often")
            .cause(format!("{} instead of {}", Exactly(*granted), Exactly(*requested)));
    }
    SessionSuspended = "session_suspended" {
        { session, failure } => WARN(%session, %failure),
            Warning.says("a keep-alive failed; terms stay valid until the deadline").cause(failure);
    }
    SessionResumed = "session_resumed" {
        { session } => INFO(%session), Info.says("keep-alives succeed again");
    }
    Renewed = "renewed" {
        { session, remaining } => DEBUG(%session, ?remaining), Routine.says("renewed");
    }
    SessionEnded = "session_ended" {
        { session, reason: SessionEnd::Closed } => INFO(%session) "session closed",
            Info.says("closed the session");
        { session, reason: SessionEnd::DeadlinePassed } => WARN(%session),
            Error.says("no renewal succeeded in time; opening a new session");
        { session, reason: SessionEnd::Expired } => WARN(%session),
            Error.says("the store ended the session (expiry or eviction); opening a new session");
    }

    // Leases and terms

    Elected = "elected" {
        { name, token } => INFO(lease = %name, %token) "elected",
            Info.says("acquired the lease").term(name, token);
    }
    Revoked = "revoked" {
        // `TermLost` follows, and says more.
        { name, token, reason } if reason.is_loss() => DEBUG(lease = %name, %token),
            Routine.says("revoked").term(name, token).reason(*reason);
        { name, token, reason } => INFO(lease = %name, %token, %reason) "revoked", {
            let text = match reason {
                RevokeReason::SteppedDown => "stepped down, so that another node can lead",
                _ => "released the lease: the work finished, or the process shut down gracefully",
            };
            Info.says(text).term(name, token).reason(*reason)
        };
    }
    TermLost = "term_lost" {
        { name, token, loss } => WARN(lease = %name, %token, reason = %loss.reason),
            Error.says(format!("lost the lease: {loss}")).term(name, token).reason(loss.reason);
    }
    Stalled = "stalled" {
        { name, token, idle } => WARN(lease = %name, %token, ?idle), Error
            .says(format!("the work reported no progress for {}; stepping down", Roughly(*idle)))
            .term(name, token);
    }
    Moving = "moving" {
        { name, to } => INFO(lease = %name, %to), Info.says(format!("handing over to {to}")).lease(name);
    }
    PlacementUnavailable = "placement_unavailable" {
        { why } => WARN(%why),
            Warning.says("priority and balance have no effect without the store's records").cause(why);
    }
    NotAdvertised = "not_advertised" {
        { name, why } => WARN(lease = %name, %why),
            Warning.says("cannot publish the advertised address; retrying").cause(why).lease(name);
    }
    Refused = "refused" {
        { name, held } =>
            DEBUG(lease = %name, holder = held.holder.as_ref().map(display), remaining = ?held.remaining),
            Routine.says("another session holds the lease").lease(name);
    }
    AttemptFailed = "attempt_failed" {
        { names, failure } => DEBUG(names = names.len(), %failure),
            Routine.says("could not acquire the leases; retrying").cause(failure);
    }
    ReleaseFailed = "release_failed" {
        { failure } => WARN(%failure), Warning.says(
            "the store did not confirm the release of a lease, which may stay held until it expires; retrying"
        ).cause(failure);
    }
    OrphanReleased = "orphan_released" {
        { name, token } => INFO(lease = %name, %token), Info
            .says("released a lease after the response to its acquire request was lost")
            .term(name, token);
    }
    WatchEnded = "watch_ended" {
        { failure, .. } if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable) =>
            WARN(%failure), Routine
            .says("cannot listen for releases, so a handover may take up to one renew interval")
            .cause(failure);
        { failure, retry_in } => DEBUG(%failure, ?retry_in),
            Routine.says("release notifications stopped; polling until they resume").cause(failure);
    }

    // Tokens

    TokenRegressed = "token_regressed" {
        { name, seen, given } => ERROR(lease = %name, %seen, %given), Error.says(format!(
            "the store has lost data, or a token was raised manually or by a resize: it issued token {given} after {seen}; \
             the next owner gets a higher one"
        )).term(name, given);
    }
    TokenRaised = "token_raised" {
        { name, token } => WARN(lease = %name, %token), Warning
            .says(format!("raised the token to {token}; the next owner gets a higher one"))
            .term(name, token);
    }
    TokenNotRaised = "token_not_raised" {
        { name, seen, failure } => ERROR(lease = %name, %seen, %failure), Error.says(format!(
            "cannot raise the token; retrying; if that does not help, run \
             `simba tokens raise {name} --above {seen}`"
        )).cause(failure).term(name, seen);
    }

    // The user's work

    WorkStarted = "work_started" {
        { name, token } => DEBUG(lease = %name, %token), Routine.says("work started").term(name, token);
    }
    WorkFinished = "work_finished" {
        { name, token, interrupted } => DEBUG(lease = %name, %token, interrupted),
            Routine.says("work finished").term(name, token);
    }
    WorkFailed = "work_failed" {
        { name, token, error, failures } => WARN(lease = %name, %token, %error, failures),
            Warning.says("the work failed").cause(error).term(name, token);
    }
    ListenerPanicked = "listener_panicked" {
        { name, error } => ERROR(lease = %name, %error),
            Error.says("a listener panicked").cause(error).lease(name);
    }
    DeliveryRefused = "delivery_refused" {
        { name, token } => WARN(lease = %name, %token),
            Error.says("released the lease: the async runtime for its work has shut down").term(name, token);
    }
    TaskDropped = "task_dropped" {
        { name, retry_in: Some(retry_in) } => WARN(lease = %name, ?retry_in), Warning
            .says(format!("the executor refused a task; offering it again in {}", Exactly(*retry_in)))
            .lease(name);
        { name, retry_in: None } => ERROR(lease = %name), Error
            .says(
                "stopped because its runtime has shut down, or its executor dropped its task; \
                 start it on a runtime that lasts, and close the client before that runtime ends"
            )
            .lease(name);
    }

    // Schedules and groups

    RunStarted = "run_started" {
        { name, token, planned, missed } =>
            DEBUG(lease = %name, %token, planned = %date(planned), missed) "run started", {
            let missed = if *missed == 0 { String::new() } else { format!(", after {missed} missed runs") };
            Info.says(format!("started {}{missed}", run(planned))).term(name, token)
        };
    }
    RunFinished = "run_finished" {
        { name, token, planned, error: None } =>
            DEBUG(lease = %name, %token, planned = %date(planned)) "run finished",
            Info.says(format!("{} succeeded", run(planned))).term(name, token);
        { name, token, planned, error: Some(error) } =>
            WARN(lease = %name, %token, planned = %date(planned), %error),
            Warning.says(format!("{} did not succeed", run(planned))).cause(error).term(name, token);
    }
    RunCutOff = "run_cut_off" {
        { name, planned } => WARN(lease = %name, planned = %date(planned)), Warning.says(format!(
            "{} was interrupted, or its completion was not recorded; it will not be restarted",
            run(planned)
        )).lease(name);
    }
    RunAbandoned = "run_abandoned" {
        { name, planned, restarts } => WARN(lease = %name, planned = %date(planned), restarts),
            Warning.says(format!(
                "{} was interrupted and has reached the restart limit of {restarts}; abandoning it",
                run(planned)
            )).lease(name);
    }
    HistoryNotSaved = "history_not_saved" {
        { name, why } => WARN(lease = %name, %why),
            Warning.says("cannot write the job's record, so no run starts; retrying").cause(why).lease(name);
    }
    ScheduleNotice = "schedule_notice" {
        { name, planned: Some(planned), what } => WARN(lease = %name, planned = %date(planned)),
            Warning.says(format!("{}: {what}", run(planned))).lease(name);
        { name, planned: None, what } => WARN(lease = %name), Warning.says(what).lease(name);
    }
    RunWaits = "run_waits" {
        { name, planned: Some(planned), what } => INFO(lease = %name, planned = %date(planned)),
            Info.says(format!("{}: {what}", run(planned))).lease(name);
        { name, planned: None, what } => INFO(lease = %name), Info.says(what).lease(name);
    }
    ScheduleHeldUp = "schedule_held_up" {
        { name, why } => WARN(lease = %name, %why) "the schedule cannot continue for now",
            Warning.says(why).lease(name);
    }
    PatternsDiffer = "patterns_differ" {
        { name, leader, theirs, ours } =>
            WARN(lease = %name, leader = leader.as_ref().map(display), %theirs, %ours),
            Warning.says(format!(
                "the schedule differs between hosts: the leader, {}, uses {:?}; {:?} has no effect until \
                 this process leads; start all hosts with the same schedule",
                leader.as_ref().map_or_else(|| "another process".to_owned(), ToString::to_string),
                expression(theirs),
                expression(ours),
            )).lease(name);
    }
    PatternCaution = "pattern_caution" {
        { name, what } => WARN(lease = %name), Warning.says(what).lease(name);
    }
    GroupHeldUp = "group_held_up" {
        { name, why } => WARN(group = %name, %why),
            Warning.says("the group member cannot continue for now").cause(why).lease(name);
    }

    // The client itself

    EngineFailed = "engine_failed" {
        { error } => ERROR(%error), Error.says("the engine failed").cause(error);
    }
    HeldTooLong = "held_too_long" {
        { name, token } => WARN(lease = %name, %token), Warning.says(
            "revoked a lock at its hold limit; find out why its holder kept it, or raise `hold_at_most` \
             (`idle_timeout` if a Python transaction kept it)"
        ).term(name, token);
    }
    WorkOutlivedLock = "work_outlived_lock" {
        { name, token } => WARN(lease = %name, %token), Warning.says(
            "released a lock although its blocking work still runs, and may overlap with the next owner; \
             check the term in that work, or move the lock into it"
        ).term(name, token);
    }
    ManyMetrics = "many_metrics" {
        { schedules } => WARN(schedules), Warning.says(format!(
            "each scrape exports 56 time series for each of {schedules} schedules; set metric_set to \"alerts\" \
             to keep the 10 that the alert rules need, or to \"all\" to silence this warning"
        ));
    }
    SubtasksOutlivedWork = "subtasks_outlived_work" {
        { name, token, count } => WARN(lease = %name, %token, count), Warning.says(
            "the work starts again although subtasks of a failed attempt still run, because `term.spawn` lasts \
             until the term ends; in a job use `tick.spawn`, and in other work abort them when it fails"
        ).term(name, token);
    }
    Lagged = "lagged" {
        (lost) => WARN(lost), Warning.says(format!("{lost} events were dropped, which may include warnings"));
    }
}

/// A scheduled time as ISO 8601 in UTC.
fn date(planned: &PlannedInstant) -> String {
    Timestamp::from_millisecond(planned.as_i64())
        .map_or_else(|_| format!("{planned:?}"), |time| time.to_string())
}

fn run(planned: &PlannedInstant) -> String {
    format!("the run scheduled for {}", date(planned))
}

/// A stored interval or cron expression in the notation of `simba every`.
fn expression(stored: &str) -> String {
    stored.parse::<When>().map_or_else(|_| stored.to_owned(), |when| format!("{when:#}"))
}
