//! Cron patterns in a time zone.
//!
//! # The problem
//! A pattern names local times. Once a year the local clock skips some times, and once it repeats some. A
//! nightly job must run on both nights, once each. An hourly job must not stop, nor run in a burst.
//!
//! # The idea
//! [`When::cron`](crate::When::cron) states the rule. The search for a pattern with given hours uses a
//! calendar without clock changes, and then maps each time to a real instant: a skipped time to the end of
//! the gap, and a repeated one to its first occurrence. This keeps the order of times, so the search finds
//! the next and the last one in that order. The search for an hourly pattern uses the real clock.

use croner::{
    errors::CronError,
    time::{CivilDate, CivilDateTime, CivilTime, CronDateTime, Resolution, Weekday},
};
use jiff::{
    SignedDuration, Timestamp, ZonedDateTime,
    civil::DateTime,
    tz::{AmbiguousOffset, TimeZone, TimeZoneDatabase},
};
use simba_backend::PlannedInstant;
use std::{cmp::Ordering, fmt, sync::LazyLock};

use crate::{
    ScheduleError,
    fields::Fields,
    text::{is_typo, nearest},
};

/// The rules of the time zones are built in. If two hosts used different rules of their own, they would plan
/// the same night at two instants, and run it twice.
static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

/// A pattern and its zone.
#[derive(Clone)]
pub(crate) struct Cron {
    pattern: croner::Cron,
    zone: TimeZone,
    zone_name: Box<str>,
    /// Its hour is `*` or a step of it.
    each_hour: bool,
    /// A day must fit both day fields, and each of them excludes some days.
    combines_days: bool,
}

impl Cron {
    /// See [`When::cron`](crate::When::cron).
    pub(crate) fn parse(pattern: &str, zone: &str) -> Result<Self, ScheduleError> {
        let wrong = |why: String| ScheduleError::Pattern { pattern: pattern.into(), why: why.into() };
        let fields = Fields::parse(pattern).map_err(wrong)?;
        let parsed = fields.cron().map_err(wrong)?;

        let found = ZONES
            .get(zone)
            .map_err(|_| ScheduleError::Zone { zone: zone.into(), near: similar_zone(zone) })?;
        // All nodes write the name of a zone in the same way.
        let zone_name = found.iana_name().unwrap_or(zone).into();

        let cron = Self {
            pattern: parsed,
            zone: found,
            zone_name,
            each_hour: fields.hour().starts_with('*'),
            combines_days: fields.combines_days(),
        };

        // Only a search finds an impossible date.
        let start_of_2026 = PlannedInstant::from_millis(1_767_225_600_000).unwrap_or(PlannedInstant::MAX);
        if cron.next_after(start_of_2026).is_none() {
            return Err(ScheduleError::NeverDue { pattern: pattern.into() });
        }
        Ok(cron)
    }
}

/// Corrects only a typo in the name of a place. Similar abbreviations and offsets are hours apart, as `PST`
/// and `EST` are.
fn similar_zone(given: &str) -> Option<Box<str>> {
    let (region, place) = given.rsplit_once('/')?;
    if given.contains(|c: char| c.is_ascii_digit()) {
        return None;
    }

    // A long region must not excuse a different place, such as Bali for Baku.
    let is_similar = |zone: &String| {
        zone.rsplit_once('/').is_some_and(|known| is_typo(region, known.0) && is_typo(place, known.1))
    };
    let similar = ZONES.available().map(|zone| zone.as_str().to_owned()).filter(is_similar);
    nearest(given, given.len(), similar).map(Into::into)
}

impl Cron {
    /// See [`When::caution`](crate::When::caution).
    pub(crate) fn caution(&self) -> Option<String> {
        self.combines_days.then(|| {
            format!(
                "{:?} runs only on days that match both the day of the month and the day of the week, because one of them begins with \
                 *, as in cron; to run it on days that match either, write a range such as 1-31 in place of the *",
                self.pattern.as_str()
            )
        })
    }

    /// The time in the pattern's zone, with its offset.
    pub(crate) fn local(&self, instant: PlannedInstant) -> Option<String> {
        let zoned = Timestamp::from_millisecond(instant.as_i64()).ok()?.to_zoned_datetime(self.zone.clone());
        Some(zoned.strftime("%Y-%m-%dT%H:%M:%S%:z").to_string())
    }

    pub(crate) fn next_after(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        let from = self.in_zone(instant)?;
        if self.each_hour {
            return planned(self.pattern.find_next_occurrence(&from, false).ok()?.0.timestamp());
        }

        let mut wall = Wall(from.0.datetime());
        loop {
            wall = self.pattern.find_next_occurrence(&wall, false).ok()?;
            // After it was set back, the clock repeats times that have already run.
            let at = self.instant_of(wall.0)?;
            if at > from.0.timestamp() {
                return planned(at);
            }
        }
    }

    pub(crate) fn last_until(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        let from = self.in_zone(instant)?;
        if self.each_hour {
            return planned(self.pattern.find_previous_occurrence(&from, true).ok()?.0.timestamp());
        }

        let mut wall = Wall(from.0.datetime());
        if let AmbiguousOffset::Fold { before, after } =
            self.zone.to_ambiguous_zoned_datetime(wall.0).offset()
            && from.0.offset() == after
        {
            // All repeated times have already run, including those that the clock will show again.
            wall = wall.checked_add_seconds(i64::from(before.seconds() - after.seconds()))?;
        }

        let mut inclusive = true;
        loop {
            wall = self.pattern.find_previous_occurrence(&wall, inclusive).ok()?;
            let at = self.instant_of(wall.0)?;
            if at <= from.0.timestamp() {
                return planned(at);
            }
            inclusive = false;
        }
    }

    /// The instant at which a local time runs, if the pattern names its hours.
    fn instant_of(&self, wall: DateTime) -> Option<Timestamp> {
        match self.zone.to_ambiguous_zoned_datetime(wall).offset() {
            AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
                offset.to_timestamp(wall).ok()
            }
            AmbiguousOffset::Gap { after, .. } => {
                // With the later offset it lies shortly before the gap.
                let before = after.to_timestamp(wall).ok()?;
                self.zone.following(before).next().map(|skip| skip.timestamp())
            }
        }
    }

    /// The instant in the time zone, in whole seconds as patterns need it.
    fn in_zone(&self, instant: PlannedInstant) -> Option<Zoned> {
        let seconds = i64::try_from(instant.as_millis() / 1_000).ok()?;
        Some(Zoned(Timestamp::from_second(seconds).ok()?.to_zoned_datetime(self.zone.clone())))
    }
}

fn planned(at: Timestamp) -> Option<PlannedInstant> {
    PlannedInstant::from_i64(at.as_millisecond())
}

/// Two are equal if the store keeps the same text for them.
impl PartialEq for Cron {
    fn eq(&self, other: &Self) -> bool {
        self.pattern.as_str() == other.pattern.as_str() && self.zone_name == other.zone_name
    }
}

impl Eq for Cron {}

impl fmt::Display for Cron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.pattern.as_str(), self.zone_name)
    }
}

impl fmt::Debug for Cron {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cron({self})")
    }
}

/// A time in a time zone, for the library that searches patterns.
#[derive(Clone)]
struct Zoned(ZonedDateTime);

impl CronDateTime for Zoned {
    fn to_civil(&self) -> CivilDateTime {
        civil(self.0.datetime())
    }

    fn civil_weekday(&self) -> Weekday {
        weekday(self.0.datetime())
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        let ambiguous = self.0.time_zone().to_ambiguous_zoned_datetime(datetime(civil)?);
        let resolved =
            |zoned: Result<ZonedDateTime, jiff::Error>| zoned.map(Self).map_err(|_| CronError::InvalidTime);
        Ok(match ambiguous.offset() {
            AmbiguousOffset::Unambiguous { .. } => Resolution::Single(resolved(ambiguous.unambiguous())?),
            AmbiguousOffset::Fold { .. } => {
                Resolution::Ambiguous(resolved(ambiguous.clone().earlier())?, resolved(ambiguous.later())?)
            }
            AmbiguousOffset::Gap { .. } => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(SignedDuration::from_secs(seconds)).ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}

/// A time on a calendar without clock changes.
#[derive(Clone)]
struct Wall(DateTime);

impl CronDateTime for Wall {
    fn to_civil(&self) -> CivilDateTime {
        civil(self.0)
    }

    fn civil_weekday(&self) -> Weekday {
        weekday(self.0)
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Self>, CronError> {
        Ok(Resolution::Single(Self(datetime(civil)?)))
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Self> {
        self.0.checked_add(SignedDuration::from_secs(seconds)).ok().map(Self)
    }

    fn cmp_instant(&self, other: &Self) -> Ordering {
        self.0.cmp(&other.0)
    }
}

fn civil(at: DateTime) -> CivilDateTime {
    let part = |part: i8| u32::from(part.unsigned_abs());
    CivilDateTime::new(
        CivilDate::from_parts_unchecked(i32::from(at.year()), part(at.month()), part(at.day())),
        CivilTime::from_parts_unchecked(part(at.hour()), part(at.minute()), part(at.second())),
    )
}

fn weekday(at: DateTime) -> Weekday {
    Weekday::from_days_from_sunday(u32::from(at.weekday().to_sunday_zero_offset().unsigned_abs()))
}

fn datetime(civil: CivilDateTime) -> Result<DateTime, CronError> {
    let part = |part: u32| i8::try_from(part).map_err(|_| CronError::InvalidDate);
    let year = i16::try_from(civil.year()).map_err(|_| CronError::InvalidDate)?;
    let hour = part(civil.hour())?;
    let minute = part(civil.minute())?;
    let second = part(civil.second())?;
    DateTime::new(year, part(civil.month())?, part(civil.day())?, hour, minute, second, 0)
        .map_err(|_| CronError::InvalidDate)
}
