//! The five fields of a cron pattern, as crontab(5) has them. A fault names its field.

use croner::{
    Cron,
    parser::{CronParser, Seconds},
};

struct Field {
    name: &'static str,
    least: u32,
    most: u32,
    /// The first one stands for `least`, or for 0 among the days of the week.
    names: &'static [&'static str],
    /// Letters beyond crontab(5), such as `L` for the last day.
    letters: &'static [&'static str],
}

const MONTHS: &[&str] = &["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
const DAYS: &[&str] = &["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"];

const FIELDS: [Field; 5] = [
    Field { name: "minute", least: 0, most: 59, names: &[], letters: &[] },
    Field { name: "hour", least: 0, most: 23, names: &[], letters: &[] },
    Field { name: "day of the month", least: 1, most: 31, names: &[], letters: &["L", "W", "LW"] },
    Field { name: "month", least: 1, most: 12, names: MONTHS, letters: &[] },
    Field { name: "day of the week", least: 0, most: 7, names: DAYS, letters: &["L"] },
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
        let Ok(texts) = <[&str; 5]>::try_from(texts.as_slice()) else {
            return Err(format!("the number of fields is {}", texts.len()));
        };
        let mut fields: [String; 5] = Default::default();
        for ((field, text), read) in FIELDS.iter().zip(texts).zip(&mut fields) {
            *read = field.read(text).map_err(|why| format!("the {} is {text:?}, but {why}", field.name))?;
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
    /// Returns the field in numbers.
    fn read(&self, text: &str) -> Result<String, String> {
        // Another way to say that a day must fit both day fields.
        let both = if self.names == DAYS && text.starts_with('+') { "+" } else { "" };
        let parts = text[both.len()..].split(',').filter(|part| !part.is_empty());
        let parts = parts.map(|part| self.part(part)).collect::<Result<Vec<_>, _>>()?;
        let has_all = parts.len() > 1 && parts.iter().any(|part| part == "*");
        let read = match parts.first() {
            // Only a field that begins with `*` counts as one.
            Some(first) if has_all && first.starts_with('*') => "*".to_owned(),
            Some(_) if has_all => format!("{}-{}", self.least, self.most),
            Some(_) | None => both.to_owned() + &parts.join(","),
        };

        // The library fills a table of 5,000 years for each pattern, so it is spared the usual fields.
        if read == "*" || is_number(&read) && read.parse::<u32>().is_ok() {
            return Ok(read);
        }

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
        format!("a number from {} to {}{names}", self.least, self.most)
    }

    /// Reads one part of a list.
    fn part(&self, part: &str) -> Result<String, String> {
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
        if let [first, last] = ends.as_slice()
            && let (Ok(first), Ok(last)) = (first.parse::<u32>(), last.parse::<u32>())
            && first > last
        {
            return Err(format!(
                "a range must be ascending; write {first}-{},{}-{last}",
                self.most, self.least
            ));
        }

        let Some(step) = step else { return Ok(ends.join("-")) };
        if let [first] = ends.as_slice()
            && is_number(first)
        {
            let range = if first.is_empty() { "*".to_owned() } else { format!("{first}-{}", self.most) };
            return Err(format!("a step needs a range; write {range}/{step}"));
        }

        match step.parse::<u32>() {
            // `*/90` for the minutes would run at each full hour, not every 90 minutes.
            Ok(step) if step > self.most => {
                let advice = self.instead_of(step);
                Err(format!("a step of {step} is too long for a field that ends at {}; {advice}", self.most))
            }
            Ok(step @ 1..) => Ok(format!("{}/{step}", ends.join("-"))),
            Ok(0) | Err(_) => Err(format!("a step must be a number from 1 to {}", self.most)),
        }
    }

    /// The advice for a step that is longer than the field.
    fn instead_of(&self, step: u32) -> String {
        let interval =
            |unit| format!("use an interval instead of a cron expression, such as --every {step}{unit}");
        match (self.name, step) {
            ("minute", 60) => "to run every hour, write \"0 * * * *\"".to_owned(),
            ("minute", 120 | 180 | 240 | 360 | 480 | 720) => {
                format!("to run every {0} hours, write \"0 */{0} * * *\"", step / 60)
            }
            ("minute", 1_440) | ("hour", 24) => "to run once a day, write \"0 0 * * *\"".to_owned(),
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
            let is_in = (self.least..=self.most).contains(&number);
            return if is_in { Ok(number.to_string()) } else { Err(format!("{} is expected", self.range())) };
        }

        let text = text.to_uppercase();
        let letters = text.find(|c: char| !c.is_ascii_alphabetic()).unwrap_or(text.len());
        let (word, rest) = text.split_at(letters);

        let number = |name: &str| {
            let at = self.names.iter().position(|known| *known == name)?;
            // Sunday is the first day, and the last one of a range.
            let at = if name == "SUN" && ends_a_range { 7 } else { at };
            Some(at + usize::from(self.least == 1))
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
