//! The source of scheduled times. The engine knows neither cron expressions nor time zones.

use core::{fmt, iter::successors, time::Duration};

use simba_backend::PlannedInstant;

/// The scheduled times of a schedule. All nodes must get the same results.
pub trait Calendar {
    /// The first scheduled time after this one, if there is one.
    fn next_after(&self, instant: PlannedInstant) -> Option<PlannedInstant>;

    /// The last scheduled time at or before this one, if there is one.
    fn last_until(&self, instant: PlannedInstant) -> Option<PlannedInstant>;
}

/// When a job runs: by a calendar, or with a fixed delay. Its text is what the store keeps.
pub trait Expression: Calendar + Clone + PartialEq + fmt::Display {
    /// The time from the end of a run to the next. An expression that has one has no scheduled times.
    fn delay(&self) -> Option<Duration>;
}

/// Scheduled times that follow each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Span {
    /// The first of them.
    pub first: PlannedInstant,
    /// The last of them.
    pub last: PlannedInstant,
    /// How many there are, up to [`COUNTED`](Self::COUNTED).
    pub count: u32,
}

impl Span {
    /// Scheduled times are counted up to this number.
    pub const COUNTED: u32 = 1_000;

    /// Only this time.
    #[must_use]
    pub const fn single(time: PlannedInstant) -> Self {
        Self { first: time, last: time, count: 1 }
    }

    /// The scheduled time `first`, and those after it up to `until`. `None` if `first` is later.
    pub fn of(calendar: &impl Calendar, first: PlannedInstant, until: PlannedInstant) -> Option<Self> {
        let numbered = (1..=Self::COUNTED).zip(times_from(calendar, first));
        let (count, _) = numbered.take_while(|(_, time)| *time <= until).last()?;
        let last = calendar.last_until(until).map_or(first, |last| last.max(first));

        Some(Self { first, last, count })
    }

    /// The scheduled time `first`, and those after it that are earlier than `end`.
    pub fn before(calendar: &impl Calendar, first: PlannedInstant, end: PlannedInstant) -> Option<Self> {
        Self::of(calendar, first, just_before(end)?)
    }
}

pub(super) fn just_before(time: PlannedInstant) -> Option<PlannedInstant> {
    PlannedInstant::from_millis(time.as_millis().checked_sub(1)?)
}

/// Whether this is one of its scheduled times.
pub fn has_time(calendar: &impl Calendar, time: PlannedInstant) -> bool {
    calendar.last_until(time) == Some(time)
}

/// Whether the times after this one are a day apart or more, on average.
pub fn is_at_most_daily(calendar: &impl Calendar, from: PlannedInstant) -> bool {
    /// Over how many runs the frequency is averaged.
    const SAMPLE: usize = 28;
    // Daylight saving time can shorten one of the days.
    let shortest = Duration::from_hours(24 * SAMPLE as u64 - 2);

    let mut times = times_from(calendar, from).skip(1);
    let ends = times.next().zip(times.nth(SAMPLE - 1));
    ends.is_none_or(|(first, last)| last.saturating_since(first) >= shortest)
}

pub(super) fn previous(calendar: &impl Calendar, time: PlannedInstant) -> Option<PlannedInstant> {
    calendar.last_until(just_before(time)?)
}

pub(super) fn times_from(
    calendar: &impl Calendar,
    first: PlannedInstant,
) -> impl Iterator<Item = PlannedInstant> {
    successors(Some(first), |time| calendar.next_after(*time))
}

pub(super) fn times_back_from(
    calendar: &impl Calendar,
    last: PlannedInstant,
) -> impl Iterator<Item = PlannedInstant> {
    successors(Some(last), |time| previous(calendar, *time))
}

pub(super) fn halfway(one: PlannedInstant, other: PlannedInstant) -> PlannedInstant {
    PlannedInstant::from_millis(one.as_millis().midpoint(other.as_millis())).unwrap_or(one)
}

/// What a time of one calendar has become when a job moved to another. A job whose frequency has changed has
/// no such pairs.
pub fn counterpart(time: PlannedInstant, from: &impl Calendar, to: &impl Calendar) -> Option<PlannedInstant> {
    let other = only_time_near(time, from, to)?;
    (only_time_near(other, to, from) == Some(time)).then_some(other)
}

/// The only time of `to` that is nearer to this time of `from` than to its neighbours.
fn only_time_near(time: PlannedInstant, from: &impl Calendar, to: &impl Calendar) -> Option<PlannedInstant> {
    if !has_time(from, time) {
        return None;
    }

    let earliest = halfway(previous(from, time)?, time);
    let latest = just_before(halfway(time, from.next_after(time)?))?;
    let candidate = to.last_until(latest)?;

    let is_only_one = candidate >= earliest && previous(to, candidate).is_none_or(|other| other < earliest);
    is_only_one.then_some(candidate)
}
