//! The five fields of a cron pattern, as crontab(5) has them. A fault names its field.

use croner::{
    Cron,
    parser::{CronParser, Seconds},
};

struct Field {
    name: &'static str,
    min: u32,
    max: u32,
    /// The first one stands for `min`, or for 0 among the days of the week.
    names: &'static [&'static str],
    /// Letters beyond crontab(5), such as `L` for the last day.
    letters: &'static [&'static str],
}

const MONTHS: &[&str] = &["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const DAYS: &[&str] = &["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

const FIELDS: [Field; 5] = [
    Field { name: "minute", min: 0, max: 59, names: &[], letters: &[] },
    Field { name: "hour", min: 0, max: 23, names: &[], letters: &[] },
    Field { name: "day of the month", min: 1, max: 31, names: &[], letters: &["L", "W", "LW"] },
    Field { name: "month", min: 1, max: 12, names: MONTHS, letters: &[] },
    Field { name: "day of the week", min: 0, max: 7, names: DAYS, letters: &["L"] },
];

/// Names for whole patterns. `@reboot` has no planned time.
const WHOLE: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// A pattern in numbers. Patterns that differ only in spaces, names or leading zeros have the same.
pub(crate) struct Fields([String; 5]);

impl Fields {
    /// Returns what is wrong, and in which field.
    pub(crate) fn parse(pattern: &str) -> Result<Self, String> {
        let pattern = pattern.trim();
        let pattern = if pattern.starts_with('@') { whole(pattern)? } else { pattern };
        let texts: Vec<&str> = pattern.split_whitespace().collect();
        if let Some(("CRON_TZ" | "TZ", zone)) = texts.first().and_then(|first| first.split_once('=')) {
            return Err(format!(
                "the time zone is a setting of its own; remove it here, and add --tz {zone}, or tz = {zone:?}"
            ));
        }

        let Ok(texts) = <[&str; 5]>::try_from(texts.as_slice()) else {
            // Other schedulers begin with the seconds.
            let hint = " (for seconds, use an interval such as --every 30s, or every = \"30s\")";
            let hint = if texts.len() > FIELDS.len() { hint } else { "" };
            return Err(format!("the number of fields is {}{hint}", texts.len()));
        };
        let mut fields: [String; 5] = Default::default();
        for ((field, text), read) in FIELDS.iter().zip(texts).zip(&mut fields) {
            *read = field
                .read(text, &texts)
                .map_err(|why| format!("the {} is {text:?}, but {why}", field.name))?;
        }
        Ok(Self(fields))
    }

    pub(crate) fn hour(&self) -> &str {
        &self.0[1]
    }

    /// Whether a day must fit both day fields. As in cron, it must if one of them begins with `*`.
    fn needs_both_days(&self) -> bool {
        [&self.0[2], &self.0[4]].iter().any(|days| days.starts_with(['*', '?']))
    }

    /// Whether the fields select days together that one of them alone would not.
    pub(crate) fn combines_days(&self) -> bool {
        self.needs_both_days()
            && [&self.0[2], &self.0[4]].iter().all(|days| !matches!(days.as_str(), "*" | "?"))
    }

    pub(crate) fn cron(&self) -> Result<Cron, String> {
        search(&self.0.join(" "), self.needs_both_days())
    }
}

fn whole(pattern: &str) -> Result<&'static str, String> {
    if let Some((_, fields)) = WHOLE.iter().find(|(name, _)| name.eq_ignore_ascii_case(pattern)) {
        return Ok(fields);
    }
    if pattern.eq_ignore_ascii_case("@reboot") {
        return Err("@reboot has no scheduled time; use a service that starts with the host".to_owned());
    }
    let names: Vec<_> = WHOLE.iter().map(|(name, _)| *name).collect();
    Err(format!("the supported shortcuts are {}", names.join(", ")))
}

fn search(pattern: &str, both_days: bool) -> Result<Cron, String> {
    let parser = CronParser::builder().seconds(Seconds::Disallowed).dom_and_dow(both_days).build();
    parser.parse(pattern).map_err(|error| error.to_string())
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

impl Field {
    /// Returns the field in numbers. Advice must keep the rest of the `pattern`.
    fn read(&self, text: &str, pattern: &[&str; 5]) -> Result<String, String> {
        // Another way to say that a day must fit both day fields.
        let both = if self.names == DAYS && text.starts_with('+') { "+" } else { "" };
        let parts = text[both.len()..].split(',').filter(|part| !part.is_empty());
        let parts = parts.map(|part| self.part(part, pattern)).collect::<Result<Vec<_>, _>>()?;
        let has_all = parts.len() > 1 && parts.iter().any(|part| part == "*");
        let read = match parts.first() {
            // Only a field that begins with `*` counts as one.
            Some(first) if has_all && first.starts_with('*') => "*".to_owned(),
            Some(_) if has_all => format!("{}-{}", self.min, self.max),
            Some(_) | None => both.to_owned() + &parts.join(","),
        };

        // Letters beyond crontab(5) are judged by the library that searches the pattern.
        let alone: Vec<&str> =
            FIELDS.iter().map(|field| if field.name == self.name { read.as_str() } else { "*" }).collect();
        match search(&alone.join(" "), false) {
            Ok(_) if !read.is_empty() => Ok(read),
            Ok(_) | Err(_) => Err(format!("{} is expected", self.range())),
        }
    }

    /// The values, for people.
    fn range(&self) -> String {
        let names = match self.names {
            [first, .., last] => format!(", or a name from {first} to {last}").to_lowercase(),
            _ => String::new(),
        };
        format!("a number from {} to {}{names}", self.min, self.max)
    }

    /// Reads one part of a list.
    fn part(&self, part: &str, pattern: &[&str; 5]) -> Result<String, String> {
        if part.contains('~') {
            return Err(
                "each host would choose a different random time; use a fixed one, and spread the runs"
                    .to_owned(),
            );
        }

        let (range, step) = part.split_once('/').map_or((part, None), |(range, step)| (range, Some(step)));
        let ends: Vec<String> = range
            .split('-')
            .enumerate()
            .map(|(at, end)| self.value(end, at > 0))
            .collect::<Result<_, _>>()?;
        let step = step.map(|step| self.step(step, pattern)).transpose()?;

        if let [first, last] = ends.as_slice()
            && let (Ok(first), Ok(last)) = (first.parse::<u32>(), last.parse::<u32>())
            && first > last
        {
            return Err(format!("a range must be ascending; write {}", self.wrapped(first, last, step)));
        }

        let Some(step) = step else { return Ok(ends.join("-")) };
        match ends.as_slice() {
            [first] if first.is_empty() => Err(format!("a step needs a range; write */{step}")),
            [first] if is_number(first) => {
                let meaning = self.meaning_of_step(first.parse().unwrap_or(self.max), step);
                Err(format!("a step needs a range; write {first}-{}/{step} if you mean {meaning}", self.max))
            }
            _ => Ok(format!("{}/{step}", ends.join("-"))),
        }
    }

    fn step(&self, text: &str, pattern: &[&str; 5]) -> Result<u32, String> {
        match text.parse::<u32>() {
            // `*/90` for the minutes would run at each full hour, not every 90 minutes.
            Ok(step) if step > self.max => {
                let advice = self.instead_of(step, pattern);
                Err(format!("a step of {step} is too long for a field that ends at {}; {advice}", self.max))
            }
            Ok(step @ 1..) => Ok(step),
            Ok(0) | Err(_) => Err(format!("a step must be a number from 1 to {}", self.max)),
        }
    }

    /// The values of a range that continues at the start of the field.
    fn wrapped(&self, first: u32, last: u32, step: Option<u32>) -> String {
        let Some(step) = step else { return format!("{first}-{},{}-{last}", self.max, self.min) };

        // Sunday is both 7 and 0, and must count once.
        let end = if self.names == DAYS { self.max - 1 } else { self.max };
        let values = (first..=end).chain(self.min..=last).step_by(step as usize);
        values.map(|value| value.to_string()).collect::<Vec<_>>().join(",")
    }

    /// The values from `first` to the end of the field, for people. Some take `tue/2` for every second week.
    fn meaning_of_step(&self, first: u32, step: u32) -> String {
        let name = |value: u32| match self.names {
            [] => value.to_string(),
            names => names[(value - self.min) as usize % names.len()].to_lowercase(),
        };
        let mut values: Vec<String> = (first..=self.max).step_by(step as usize).map(name).collect();
        if values.len() > DAYS.len() {
            values.splice(3..values.len() - 1, ["..".to_owned()]);
        }

        let values = values.join(", ");
        if self.names == DAYS {
            format!("{values} of every week; a cron expression cannot skip weeks")
        } else {
            values
        }
    }

    /// The advice for a step that is longer than the field.
    fn instead_of(&self, step: u32, [minute, hour, dates @ ..]: &[&str; 5]) -> String {
        let dates = dates.join(" ");
        let is_all = |field: &str| field == format!("*/{step}");
        let interval = |unit| {
            format!(
                "list the values, or use an interval such as --every {step}{unit}, which ignores the other fields, and counts from \
                 midnight UTC on Thursday, 1 January 1970"
            )
        };

        match (self.name, step) {
            ("minute", 60) if is_all(minute) => {
                format!("to run at each full hour, write \"0 {hour} {dates}\"")
            }
            ("minute", 120 | 180 | 240 | 360 | 480 | 720) if is_all(minute) && *hour == "*" => {
                format!("to run every {0} hours, write \"0 */{0} {dates}\"", step / 60)
            }
            ("minute", 1_440) if is_all(minute) && *hour == "*" => {
                format!("to run only at midnight, write \"0 0 {dates}\"")
            }
            ("hour", 24) if is_all(hour) => {
                format!("to run only in the hour after midnight, write \"{minute} 0 {dates}\"")
            }
            ("minute", _) => interval("m"),
            ("hour", _) => interval("h"),
            ("month", _) => "a cron expression repeats each year, so list the months".to_owned(),
            _ => interval("d"),
        }
    }

    /// Reads a number or a name. Returns other letters as they are.
    fn value(&self, text: &str, ends_a_range: bool) -> Result<String, String> {
        if is_number(text)
            && let Ok(number) = text.parse::<u32>()
        {
            let is_in = (self.min..=self.max).contains(&number);
            return if is_in { Ok(number.to_string()) } else { Err(format!("{} is expected", self.range())) };
        }

        let text = text.to_uppercase();
        let letters = text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(text.len());
        let (word, rest) = text.split_at(letters);

        let number = |name: &str| {
            let at = self.names.iter().position(|known| *known == name)?;
            // Sunday is the first day, and the last one of a range.
            let at = if name == "SUN" && ends_a_range { 7 } else { at };
            Some(at + usize::from(self.min == 1))
        };

        if let Some(number) = number(word) {
            return Ok(format!("{number}{rest}"));
        }
        // The last one of the month, as in FRIL.
        if let Some(number) = word.strip_suffix('L').filter(|_| !self.letters.is_empty()).and_then(number) {
            return Ok(format!("{number}L{rest}"));
        }

        let is_known = |word: &str| word.is_empty() || self.letters.contains(&word);
        if text.split(|c: char| !c.is_ascii_alphabetic()).all(is_known) {
            return Ok(text);
        }

        Err(format!("{} is expected", self.range()))
    }
}

#[cfg(test)]
mod tests {
    use crate::When;

    #[test]
    fn advice_keeps_the_schedule_or_says_what_it_means() {
        for (pattern, advice) in [
            ("0 9 * * tue/2", "write 2-7/2 if you mean tue, thu, sat of every week;"),
            ("0 9 * * 1/2", "write 1-7/2 if you mean mon, wed, fri, sun of every week;"),
            ("0 9 1 feb/6 *", "write 2-12/6 if you mean feb, aug;"),
            ("5/15 * * * *", "write 5-59/15 if you mean 5, 20, 35, 50;"),
            ("1/2 * * * *", "write 1-59/2 if you mean 1, 3, 5, .., 59;"),
            ("5/10 * * * *", "write 5-59/10"),
            ("5/0 * * * *", "a step must be a number from 1"),
            ("0 22-5 * * *", "write 22-23,0-5;"),
            ("0 22-5/3 * * *", "write 22,1,4;"),
            ("0 0 * * fri-tue/2", "write 5,0,2;"),
            ("*/60 * * * *", "write \"0 * * * *\""),
            ("*/60 9-17 * * 1-5", "write \"0 9-17 * * 1-5\""),
            ("*/120 * * * mon", "write \"0 */2 * * mon\""),
            ("*/120 9-17 * * *", "--every 120m, which ignores the other fields"),
            ("15-59/60 * * * *", "list the values"),
            ("30 */24 * * 1", "write \"30 0 * * 1\""),
            ("0 9 * * */14", "--every 14d, which ignores the other fields"),
            ("CRON_TZ=Europe/Berlin 0 3 * * *", "--tz Europe/Berlin"),
            ("TZ=UTC @daily", "--tz UTC"),
            ("*/30 * * * * *", "--every 30s"),
            ("0/30 * * * * ? *", "--every 30s"),
        ] {
            let error = When::cron(pattern, "UTC").expect_err(pattern).to_string();
            assert!(error.contains(advice), "{error}");
        }
    }

    #[test]
    fn only_a_typo_in_a_place_gets_another_time_zone() {
        let near = |zone: &str| match When::cron("@daily", zone) {
            Err(crate::ScheduleError::Zone { near, .. }) => near,
            other => panic!("{zone}: {other:?}"),
        };

        for zone in [
            "PST",
            "IST",
            "BST",
            "JST",
            "EDT",
            "UTC+2",
            "GMT+2",
            "Etc/GMT+15",
            "Etc/EST",
            "Asia/Bali",
            "Europe/Pisa",
        ] {
            assert_eq!(near(zone), None, "{zone}");
        }
        for (zone, meant) in [
            ("Europe/Berln", "Europe/Berlin"),
            ("Eurpoe/Berlin", "Europe/Berlin"),
            ("America/New_Yrok", "America/New_York"),
            ("america/los angelos", "America/Los_Angeles"),
        ] {
            assert_eq!(near(zone).as_deref(), Some(meant));
        }
    }
}
