//! The pause of a schedule.
//!
//! # The problem
//! An operator pauses a job on all hosts. Once that has returned, no scheduled run may be claimed, whoever
//! leads and whatever it has read.
//!
//! # Wrong answers
//! * *Read the pause, then claim.* The pause may be written between the two.
//! * *Delete the pause to resume.* A later leader would take the paused times for missed, and make up for
//!   them.
//!
//! # The idea
//! The pause is a record with a version. Each claim names the version that the leader has read, and the store
//! refuses it if the record has another. The record stays after the pause, and no time up to its end is due.
//!
//! # Limits
//! The end of a pause compares the clocks of the operator and the leader.

use alloc::{format, string::String};

use simba_backend::{PlannedInstant, RecordVersion};

use super::text::head;

/// The current or last pause of a schedule. Its times are by the operator's clock.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
pub struct Pause {
    /// When it began.
    #[cfg_attr(feature = "serde", serde(rename = "since_ms"))]
    pub since: PlannedInstant,
    /// When it expires, if it does.
    #[cfg_attr(feature = "serde", serde(rename = "until_ms"))]
    pub until: Option<PlannedInstant>,
    /// When an operator resumed the schedule.
    #[cfg_attr(feature = "serde", serde(rename = "resumed_ms"))]
    pub resumed: Option<PlannedInstant>,
    /// The operator's reason. Each further pause appends its own, after a semicolon.
    pub reason: Option<String>,
    /// Who paused the schedule.
    pub by: Option<String>,
}

impl Pause {
    /// A pause that does not expire.
    #[must_use]
    pub const fn new(since: PlannedInstant) -> Self {
        Self { since, until: None, resumed: None, reason: None, by: None }
    }

    /// Whether the schedule is paused at `now`. A pause begins and is resumed when that is written, whatever
    /// the clocks say.
    #[must_use]
    pub fn is_active(&self, now: PlannedInstant) -> bool {
        self.resumed.is_none() && self.until.is_none_or(|until| now < until)
    }

    /// Whether it expires later than another pause, which must therefore not replace it.
    #[must_use]
    pub fn outlasts(&self, other: &Self) -> bool {
        other.until.is_some_and(|end| self.is_active(end))
    }

    /// One pause for this one and a `new` one. It has both reasons, so that the end of one incident does not
    /// lift it.
    #[doc(hidden)]
    #[must_use]
    pub fn merged_with(&self, new: &Self) -> Self {
        let mut pause = if self.outlasts(new) { self.clone() } else { new.clone() };
        pause.since = self.since;

        if self.has_reason(new.reason_in_words()) {
            pause.reason.clone_from(&self.reason);
        } else if self.reason.is_some() || self.outlasts(new) {
            // The record has limited room, however often a script pauses the job.
            let earlier = head(self.reason_in_words());
            pause.reason = Some(format!("{earlier}; {}", new.reason_in_words()));
        }
        pause
    }

    /// Its reason for a message.
    #[doc(hidden)]
    #[must_use]
    pub fn reason_in_words(&self) -> &str {
        self.reason.as_deref().unwrap_or("no reason given")
    }

    /// Whether this is its reason, or one of them.
    #[doc(hidden)]
    #[must_use]
    pub fn has_reason(&self, reason: &str) -> bool {
        format!("; {}; ", self.reason_in_words()).contains(&format!("; {reason}; "))
    }

    /// When it ended or will expire. No scheduled time up to then is made up.
    #[must_use]
    pub fn end(&self) -> Option<PlannedInstant> {
        self.resumed.or(self.until)
    }
}

/// What a term knows of its schedule's pause.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct KnownPause {
    pub(crate) version: RecordVersion,
    /// The schedule was paused at the last read. Only another read changes that.
    pub(crate) is_active: bool,
    /// No time up to this one is due.
    pub(crate) skips_until: Option<PlannedInstant>,
}

impl KnownPause {
    pub(crate) fn read(
        &mut self,
        version: RecordVersion,
        pause: Option<&Pause>,
        (asked_at, now): (PlannedInstant, PlannedInstant),
    ) {
        self.version = version;
        self.is_active = pause.is_some_and(|pause| pause.is_active(asked_at));
        let end = if self.is_active { Some(asked_at) } else { pause.and_then(Pause::end) };
        // An operator's clock that is ahead must not prolong the pause.
        self.skips_until = self.skips_until.max(end.map(|end| end.min(now)));
    }
}
