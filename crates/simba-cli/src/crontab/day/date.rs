//! What GNU's and BSD's `date` print. It knows only formats that are constant during a day.

use jiff::{
    Span, Timestamp,
    civil::{Date, DateTime},
    fmt::strtime,
    tz::{TimeZone, TimeZoneDatabase},
};

/// Week numbers are missing, because no cron expression follows them.
const CONVERSIONS: &str = "aAbBdeFmuwY";

/// A day with scheduled times.
pub(super) struct Day<'a> {
    pub(super) first: Timestamp,
    pub(super) last: Timestamp,
    /// The time zone of a `date` that is given none.
    pub(super) zone: &'a TimeZone,
    /// GNU's `date` takes a day for 24 hours. So near midnight, a change of the clocks makes `tomorrow` mean
    /// today, or the day after tomorrow. Without this flag it counts as the line's author expects.
    pub(super) miscounts: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct DateCall {
    pub(super) zone: Option<TimeZone>,
    /// BSD's `-v`.
    pub(super) adjustments: Vec<String>,
    pub(super) format: String,
}

/// The time zone for a value of `TZ`. `GMT-24` is a common way to get tomorrow's date.
pub(super) fn zone(name: &str) -> Option<TimeZone> {
    let name = name.trim_start_matches(':');
    let named = TimeZoneDatabase::bundled().get(name).ok();

    // The C library finds no file for a name in another case, and falls back to UTC.
    match named {
        Some(zone) if zone.iana_name() == Some(name) => Some(zone),
        _ => TimeZone::posix(name).ok(),
    }
}

impl DateCall {
    pub(super) fn has_known_format(&self) -> bool {
        let is_plain = self.format.chars().all(|c| c.is_ascii_alphanumeric() || "%-_/ ".contains(c));
        let is_known = self.conversions().all(|letter| letter.is_some_and(|it| CONVERSIONS.contains(it)));
        self.format.contains('%') && is_plain && is_known
    }

    fn conversions(&self) -> impl Iterator<Item = Option<char>> {
        self.format.split('%').skip(1).map(|rest| rest.trim_start_matches(['-', '_']).chars().next())
    }

    pub(super) fn prints_year(&self) -> bool {
        self.conversions().any(|letter| matches!(letter, Some('Y' | 'F')))
    }

    /// `relative` is the value of GNU's `-d`. Returns `None` also if the date changes between the day's
    /// scheduled times, as in another time zone.
    pub(super) fn output(&self, relative: Option<&str>, day: &Day<'_>) -> Option<String> {
        let date = self.date_at(day.first, relative, day)?;
        if day.last != day.first && self.date_at(day.last, relative, day)? != date {
            return None;
        }
        strtime::format(&self.format, date).ok()
    }

    fn date_at(&self, time: Timestamp, relative: Option<&str>, day: &Day<'_>) -> Option<Date> {
        let zone = self.zone.as_ref().unwrap_or(day.zone);
        let now = zone.to_datetime(time);

        let Some(relative) = relative else {
            return self.adjustments.iter().try_fold(now.date(), |date, text| adjusted(date, text));
        };

        let relative = Relative::parse(relative)?;
        let date = relative.added_to(relative.base.unwrap_or_else(|| now.date()))?;
        if !day.miscounts || relative.base.is_some() {
            return Some(date);
        }

        let then = zone.to_offset(time).to_timestamp(DateTime::from_parts(date, now.time())).ok()?;
        Some(zone.to_datetime(then).date())
    }
}

/// Applies a `-v` such as `+1d`, `-1m` or `1d`, which is the first of the month.
fn adjusted(date: Date, adjustment: &str) -> Option<Date> {
    let (number, unit) = adjustment.split_at_checked(adjustment.len().checked_sub(1)?)?;
    let count: i8 = number.parse().ok()?;

    let span = match (number.starts_with(['+', '-']), unit) {
        (true, "d") => Span::new().try_days(count),
        (true, "w") => Span::new().try_weeks(count),
        (true, "m") => Span::new().try_months(count),
        (false, "d") => return Date::new(date.year(), date.month(), count).ok(),
        _ => return None,
    };
    date.checked_add(span.ok()?).ok()
}

/// A `-d` such as `tomorrow`, `+7 days`, `1 week ago` or `2027-03-01 +1 month -1 day`.
#[derive(Default)]
struct Relative {
    base: Option<Date>,
    months: i32,
    days: i32,
}

impl Relative {
    fn parse(text: &str) -> Option<Self> {
        let text = text.to_lowercase();
        let mut words = text.split_whitespace().peekable();
        let mut relative = Self::default();

        // Without any word, GNU's `date` means midnight.
        words.peek()?;
        if let Some(base) = words.next_if(|word| word.len() == "2027-03-01".len() && word.starts_with('2')) {
            relative.base = Some(base.parse().ok()?);
        }

        while let Some(word) = words.next() {
            let (count, unit): (i16, &str) = match word {
                "now" | "today" => (0, "day"),
                "tomorrow" => (1, "day"),
                "yesterday" => (-1, "day"),
                "next" => (1, words.next()?),
                "last" => (-1, words.next()?),
                _ => match word.split_at(word.find(char::is_alphabetic).unwrap_or(word.len())) {
                    (number, "") => (number.parse().ok()?, words.next()?),
                    (number, unit) => (number.parse().ok()?, unit),
                },
            };

            let sign = if words.next_if_eq(&"ago").is_some() { -1 } else { 1 };
            let count = sign * i32::from(count);
            match unit.strip_suffix('s').unwrap_or(unit) {
                "day" => relative.days += count,
                "week" => relative.days += 7 * count,
                "month" => relative.months += count,
                _ => return None,
            }
        }
        Some(relative)
    }

    /// A day that its month lacks overflows into the next month.
    fn added_to(&self, date: Date) -> Option<Date> {
        let month = date.first_of_month().checked_add(Span::new().try_months(self.months).ok()?).ok()?;
        month.checked_add(Span::new().try_days(i32::from(date.day()) - 1 + self.days).ok()?).ok()
    }
}
