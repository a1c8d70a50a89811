//! The pause of a schedule.
//!
//! It stays after a resume, because a later leader would otherwise take the paused times for missed.
//!
//! # Limits
//! The end of a pause compares the clocks of the operator and the leader.

use alloc::{format, string::String};

use simba_backend::PlannedInstant;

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
