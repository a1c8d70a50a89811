//! Cron patterns: the days on which a clock is set, and what is refused.

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use simba::backend::PlannedInstant;
use simba::schedule::{Calendar, When};
use std::collections::BTreeSet;

/// The instants of a pattern on the days from one to another, as the zone's wall clocks show them.
fn runs(pattern: &str, zone: &str, from: &str, to: &str) -> Vec<String> {
    let when = When::cron(pattern, zone).unwrap();
    let millis = |text: &str| {
        let at: Timestamp = text.parse().unwrap();
        PlannedInstant::from_i64(at.as_millisecond()).unwrap()
    };
    let mut at = millis(from);
    let end = millis(to);
    let mut all = Vec::new();
    while let Some(next) = when.next_after(at).filter(|next| *next < end) {
        assert_eq!(when.last_until(next), Some(next), "{pattern} in {zone}: both ways are the same");
        let shown = Timestamp::from_millisecond(next.as_i64()).unwrap();
        let shown = shown.to_zoned_datetime(TimeZone::get(zone).unwrap());
        all.push(shown.strftime("%d %H:%M%:z").to_string());
        at = next;
    }
    all
}

#[test]
fn days_on_which_a_clock_is_set_follow_the_written_rule() {
    // Berlin: forward at 02:00, back at 03:00.
    let spring = |pattern| runs(pattern, "Europe/Berlin", "2026-03-28T12:00:00Z", "2026-03-30T12:00:00Z");
    assert_eq!(spring("30 2 * * *"), ["29 03:00+02:00", "30 02:30+02:00"]);
    assert_eq!(spring("0 3 * * *"), ["29 03:00+02:00", "30 03:00+02:00"]);
    let autumn = |pattern| runs(pattern, "Europe/Berlin", "2026-10-24T12:00:00Z", "2026-10-25T12:00:00Z");
    assert_eq!(autumn("30 2 * * *"), ["25 02:30+02:00"], "the first of two");
    assert_eq!(
        runs("30 * * * *", "Europe/Berlin", "2026-10-24T23:50:00Z", "2026-10-25T02:00:00Z"),
        ["25 02:30+02:00", "25 02:30+01:00"],
        "every hour that passes"
    );

    // New York: forward at 02:00, back at 02:00.
    let york = |pattern, from, to| runs(pattern, "America/New_York", from, to);
    assert_eq!(
        york("30 2 * * *", "2026-03-08T00:00:00Z", "2026-03-09T12:00:00Z"),
        ["08 03:00-04:00", "09 02:30-04:00"]
    );
    assert_eq!(york("30 1 * * *", "2026-11-01T00:00:00Z", "2026-11-01T12:00:00Z"), ["01 01:30-04:00"]);

    // Lord Howe moves by half an hour: forward at 02:00, back at 02:00.
    let howe = |pattern, from, to| runs(pattern, "Australia/Lord_Howe", from, to);
    assert_eq!(
        howe("15 2 * * *", "2026-10-03T00:00:00Z", "2026-10-04T23:00:00Z"),
        ["04 02:30+11:00", "05 02:15+11:00"]
    );
    assert_eq!(howe("45 1 * * *", "2026-04-04T00:00:00Z", "2026-04-04T20:00:00Z"), ["05 01:45+11:00"]);

    // Cairo moves at midnight: that of this day never comes.
    assert_eq!(
        runs("0 0 * * *", "Africa/Cairo", "2026-04-23T00:00:00Z", "2026-04-25T12:00:00Z"),
        ["24 01:00+03:00", "25 00:00+03:00"]
    );
}

/// The rule by a plain search through the minutes, on the real line and as the wall clock shows them.
fn by_the_rule(minutes: &[i64], hours: Option<&[i64]>, shows: &[(i64, DateTime)]) -> BTreeSet<i64> {
    let fits = |at: DateTime| {
        minutes.contains(&at.minute().into()) && hours.is_none_or(|hours| hours.contains(&at.hour().into()))
    };
    let mut all = BTreeSet::new();
    let mut shown = BTreeSet::new();
    let mut last = shows[0].1;
    for &(at, now) in shows {
        let mut skipped = last;
        while hours.is_some() && skipped < now {
            if skipped > last && fits(skipped) && shown.insert(skipped) {
                all.insert(at);
            }
            skipped = skipped.checked_add(jiff::SignedDuration::from_mins(1)).unwrap();
        }
        if fits(now) && (hours.is_none() || shown.insert(now)) {
            all.insert(at);
        }
        last = last.max(now);
    }
    all
}

/// A pattern, its minutes, and its hours if it names them.
type Pattern<'a> = (&'a str, &'a [i64], Option<&'a [i64]>);

// Guarantee: Cron expressions follow the documented rules at DST changes.
/// Every kind of pattern on every kind of such a day, minute by minute, forwards and backwards.
#[test]
fn every_pattern_follows_the_rule_when_a_clock_is_set() {
    let days = [
        ("Europe/Berlin", "2026-03-29T00:00:00Z"),
        ("Europe/Berlin", "2026-10-25T00:00:00Z"),
        ("America/New_York", "2026-03-08T06:00:00Z"),
        ("America/New_York", "2026-11-01T05:00:00Z"),
        ("Australia/Lord_Howe", "2026-10-03T15:00:00Z"),
        ("Australia/Lord_Howe", "2026-04-04T14:00:00Z"),
        ("Africa/Cairo", "2026-04-23T21:00:00Z"),
        ("Africa/Cairo", "2026-10-29T20:00:00Z"),
        ("UTC", "2026-03-29T00:00:00Z"),
    ];
    let patterns: [Pattern<'_>; 10] = [
        ("30 2 * * *", &[30], Some(&[2])),
        ("0 0 * * *", &[0], Some(&[0])),
        ("15 1 * * *", &[15], Some(&[1])),
        ("30 2,14 * * *", &[30], Some(&[2, 14])),
        ("0,20,40 1-3 * * *", &[0, 20, 40], Some(&[1, 2, 3])),
        ("*/15 2 * * *", &[0, 15, 30, 45], Some(&[2])),
        ("59 23,0 * * *", &[59], Some(&[0, 23])),
        ("30 * * * *", &[30], None),
        ("*/20 * * * *", &[0, 20, 40], None),
        ("@hourly", &[0], None),
    ];

    for (zone, middle) in days {
        let middle = middle.parse::<Timestamp>().unwrap().as_second();
        let from = middle - 9 * 3_600;
        let to = middle + 30 * 3_600;
        let tz = TimeZone::get(zone).unwrap();
        let wall = |at: i64| Timestamp::from_second(at).unwrap().to_zoned_datetime(tz.clone()).datetime();
        let shows: Vec<_> = (from - 86_400..to).step_by(60).map(|at| (at, wall(at))).collect();

        for (pattern, minutes, hours) in patterns {
            // From a day before on, for what was shown then.
            let rule = by_the_rule(minutes, hours, &shows).split_off(&from);
            let when = When::cron(pattern, zone).unwrap();
            let planned = |second: i64| PlannedInstant::from_i64(second * 1_000).unwrap();
            for at in (from..to - 26 * 3_600).step_by(7 * 60) {
                let next = rule.range(at + 1..).next().map(|next| planned(*next));
                assert_eq!(when.next_after(planned(at)), next, "{pattern} in {zone} after {at}");
                if let Some(last) = rule.range(..=at).next_back() {
                    let found = when.last_until(planned(at));
                    assert_eq!(found, Some(planned(*last)), "{pattern} in {zone} until {at}");
                }
            }
        }
    }
}

// Guarantee: Impossible dates, unknown zones and periods of zero are refused.
#[test]
fn patterns_and_zones_are_checked_when_they_are_given() {
    for (pattern, zone, says) in [
        ("0 3 31 2 *", "UTC", "never runs"),
        (
            "61 * * * *",
            "UTC",
            "not a valid cron expression: the minute is \"61\", but a number from 0 to 59 is expected; it needs",
        ),
        ("3 24 * * *", "UTC", "the hour is \"24\""),
        ("0 0 32 * *", "UTC", "the day of the month is \"32\""),
        ("0 0 * 13 *", "UTC", "the month is \"13\""),
        ("0 0 * * 8", "UTC", "the day of the week is \"8\""),
        ("0 0 mon * *", "UTC", "the day of the month is \"mon\""),
        ("0 0 * * monday", "UTC", "a name from sun to sat"),
        ("0 22-5 * * *", "UTC", "write 22-23,0-5"),
        ("5/10 * * * *", "UTC", "write 5-59/10"),
        ("0~30 * * * *", "UTC", "a different random time"),
        ("x * * * *", "UTC", "the minute is \"x\""),
        ("@reboot", "UTC", "no scheduled time"),
        ("* * *", "UTC", "five fields"),
        ("*/90 * * * *", "UTC", "--every 90m"),
        ("*/60 * * * *", "UTC", "write \"0 * * * *\""),
        ("*/120 * * * *", "UTC", "write \"0 */2 * * *\""),
        ("0 */24 * * *", "UTC", "write \"0 0 * * *\""),
        ("0 0-23/5,*/24 * * *", "UTC", "step of 24"),
        ("0 0 3 * * *", "UTC", "five fields"),
        ("", "UTC", "not a valid cron expression"),
        ("@every 5m", "UTC", "@yearly"),
        ("0 3 * * *", "Europe/Berln", "\"Europe/Berlin\"?"),
        ("0 3 * * *", "", "not a known time zone"),
        ("0 3 * * *", "Mars/Olympus", "not a known time zone"),
    ] {
        let error = When::cron(pattern, zone).unwrap_err().to_string();
        assert!(error.contains(says), "{pattern:?} in {zone:?}: {error}");
    }
    let weekdays = runs("0 9 * * 1-5", "UTC", "2026-12-04T12:00:00Z", "2026-12-08T12:00:00Z");
    assert_eq!(weekdays, ["07 09:00+00:00", "08 09:00+00:00"], "Monday is 1");
}

/// The days of June 2026, which begins on a Monday.
fn days(pattern: &str) -> Vec<u32> {
    let runs = runs(pattern, "UTC", "2026-05-31T23:59:00Z", "2026-07-01T00:00:00Z");
    runs.iter().map(|run| run[..2].parse().unwrap()).collect()
}

// Guarantee: Cron expressions choose days as cron does.
#[test]
fn days_are_chosen_as_cron_chooses_them() {
    assert_eq!(days("0 0 15 * mon"), [1, 8, 15, 22, 29], "either is enough");
    assert_eq!(days("0 0 2,3 * 1"), [1, 2, 3, 8, 15, 22, 29]);
    for both in ["0 0 */2 * 1", "0 0 */2 * mon", "0 0 *,5 * 1-1"] {
        let expected: &[u32] = if both.contains("*/2") { &[1, 15, 29] } else { &[1, 8, 15, 22, 29] };
        assert_eq!(days(both), expected, "{both}: it must fit both");
    }

    assert_eq!(days("0 0 1-7 * */7"), [7], "the first Sunday");
    assert_eq!(days("0 0 1-31/2 * 1"), [1, 3, 5, 7, 8, 9, 11, 13, 15, 17, 19, 21, 22, 23, 25, 27, 29]);
    assert_eq!(days("0 0 * * sat-sun"), [6, 7, 13, 14, 20, 21, 27, 28]);
    assert_eq!(days("0 0 * JUN,jul Fri"), [5, 12, 19, 26]);
    assert_eq!(days("0 0 L * *"), [30]);
    assert_eq!(days("0 0 * * friL"), [26]);
    assert_eq!(days("0 0 * * MON#2"), [8]);
    assert_eq!(days("0 0 1-7 * +MON"), [1]);

    // January 2026 ends on a Saturday.
    let ends = runs("0 0 L,LW * *", "UTC", "2026-01-01T00:00:00Z", "2026-02-01T00:00:00Z");
    assert_eq!(ends, ["30 00:00+00:00", "31 00:00+00:00"]);
    for mistyped in ["0 0 15W5 * *", "0 0 LW5 * *", "0 0 * * 5#2L", "0 0 1 * L"] {
        assert!(When::cron(mistyped, "UTC").is_err(), "{mistyped}");
    }

    for (name, same) in [
        ("@midnight", "0 0 * * *"),
        ("@Daily", "0 0 * * *"),
        ("@weekly", "0 0 * * SUN"),
        ("@monthly", "00 00 1 * *"),
        ("@annually", "0  0 1 jan *"),
    ] {
        let text = |pattern| When::cron(pattern, "UTC").unwrap().to_string();
        assert_eq!(text(name), text(same));
    }
}
