//! Finds the days on which a line does its work, and a cron expression for exactly those days.

use std::{collections::BTreeSet, iter};

use jiff::{Timestamp, civil::Date, tz::TimeZone};
use simba::{
    PlannedInstant,
    schedule::{Calendar, When},
};

use super::{
    Setting,
    date::{self, Day},
    guard::Guard,
};

/// The start of 2027 in UTC. The 28 years from there have every kind of year, after every kind that can
/// precede it. So a rule that holds in them holds for as long as every fourth year is a leap year.
const START: PlannedInstant = PlannedInstant::from_millis(1_798_761_600_000).unwrap();
const LAST_YEAR: i16 = 2_055;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

pub(super) enum Verdict {
    /// The work runs on no day.
    Never,
    Same {
        expression: String,
        /// The first day on which the line errs because [`date` miscounts](Day::miscounts).
        miscount: Option<Date>,
    },
}

/// A day's first and last scheduled time.
#[derive(Clone, Copy, PartialEq)]
struct Scheduled {
    date: Date,
    first: Timestamp,
    last: Timestamp,
}

pub(super) fn judge(guard: &Guard, setting: &Setting<'_>) -> Option<Verdict> {
    let when = When::cron(setting.expression, setting.zone).ok()?;
    // It has the expression with five fields, and the zone under its proper name.
    let text = when.to_string();
    let (expression, zone_name) = text.rsplit_once(" in ")?;
    let zone = date::zone(zone_name)?;
    let local_zone = date::zone(setting.local_zone)?;

    let mut selected = Vec::new();
    let mut work = None;
    let mut miscount = None;

    for scheduled in days(&when, &zone) {
        let day = Day { first: scheduled.first, last: scheduled.last, zone: &local_zone, miscounts: false };
        let outcomes = guard.outcomes(&day)?;

        if miscount.is_none() && guard.outcomes(&Day { miscounts: true, ..day }).as_ref() != Some(&outcomes) {
            miscount = Some(scheduled.date);
        }
        if outcomes.iter().all(Option::is_none) {
            continue;
        }

        // A line that does other work on other days is more than one job.
        if *work.get_or_insert_with(|| outcomes.clone()) != outcomes {
            return None;
        }
        selected.push(scheduled);
    }

    if selected.is_empty() {
        return miscount.is_none().then_some(Verdict::Never);
    }

    let is_same = |candidate: &String| {
        When::cron(candidate, zone_name).is_ok_and(|when| days(&when, &zone).eq(selected.iter().copied()))
    };
    let expression = candidates(expression, &selected)?.into_iter().find(is_same)?;
    Some(Verdict::Same { expression, miscount })
}

fn days<'a>(when: &'a When, zone: &'a TimeZone) -> impl Iterator<Item = Scheduled> + 'a {
    let timestamp = |time: PlannedInstant| Timestamp::from_millisecond(time.as_i64()).ok();
    let planned = |time: Timestamp| PlannedInstant::from_i64(time.as_millisecond());

    // It spares half of the searches.
    let has_one_time = when.to_string().split(' ').take(2).all(|field| field.parse::<u8>().is_ok());

    let day_after = move |time: PlannedInstant| {
        let first = timestamp(when.next_after(time)?)?;
        let zoned = first.to_zoned_datetime(zone.clone());
        if has_one_time {
            return Some(Scheduled { date: zoned.date(), first, last: first });
        }

        let last = timestamp(when.last_until(planned(zoned.end_of_day().ok()?.timestamp())?)?)?;
        Some(Scheduled { date: zoned.date(), first, last: last.max(first) })
    };

    let days = iter::successors(day_after(START), move |day| day_after(planned(day.last)?));
    days.take_while(|day| day.date.year() <= LAST_YEAR)
}

/// The expressions that might select these days, the simplest first. They keep the minutes and the hours.
fn candidates(original: &str, selected: &[Scheduled]) -> Option<Vec<String>> {
    let values = |of: fn(Date) -> i8| -> BTreeSet<usize> {
        selected.iter().map(|day| usize::from(of(day.date).unsigned_abs())).collect()
    };
    let months = list(&values(Date::month), |month| MONTHS[month - 1].to_owned());
    let dates = values(Date::day);
    let weekdays = values(|date| date.weekday().to_monday_one_offset());
    let weeks = values(|date| (date.day() + 6) / 7);

    let date_list = list(&dates, |date| date.to_string());
    let weekday_list = list(&weekdays, |weekday| WEEKDAYS[weekday - 1].to_owned());
    let mut day_fields = vec![
        ("*".to_owned(), "*".to_owned()),
        ("*".to_owned(), weekday_list.clone()),
        (date_list.clone(), "*".to_owned()),
        ("L".to_owned(), "*".to_owned()),
        ("LW".to_owned(), "*".to_owned()),
    ];

    if let [weekday] = Vec::from_iter(weekdays)[..] {
        let name = WEEKDAYS[weekday - 1];
        let nth: Vec<String> = weeks.iter().map(|week| format!("{name}#{week}")).collect();
        day_fields.push(("*".to_owned(), nth.join(",")));
        day_fields.push(("*".to_owned(), format!("{name}L")));
    }
    if dates.len() == 3 {
        day_fields.extend(dates.iter().map(|date| (format!("{date}W"), "*".to_owned())));
    }
    day_fields.push((date_list, format!("+{weekday_list}")));
    day_fields.push(("L".to_owned(), format!("+{weekday_list}")));

    let [minute, hour, ..] = original.split(' ').collect::<Vec<_>>()[..] else { return None };
    let expressions = ["*", &months].into_iter().flat_map(|month| {
        day_fields.iter().map(move |(date, weekday)| format!("{minute} {hour} {date} {month} {weekday}"))
    });
    Some(expressions.collect())
}

/// A field such as `1-7,15`.
fn list(values: &BTreeSet<usize>, name: impl Fn(usize) -> String) -> String {
    let values = Vec::from_iter(values.iter().copied());
    let ranges = values.chunk_by(|one, next| one + 1 == *next).map(|range| match *range {
        [first, _, .., last] => format!("{}-{}", name(first), name(last)),
        _ => range.iter().copied().map(&name).collect::<Vec<_>>().join(","),
    });
    ranges.collect::<Vec<_>>().join(",")
}
