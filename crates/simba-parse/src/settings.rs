//! The settings of jobs, as pairs of a key and a text.

use std::time::Duration;

use simba_backend::LeaseName;
use simba_core::{
    group::{MOST_PARTITIONS, NameTooLong},
    schedule::Missed,
};

pub use crate::options::SCHEDULED;
use crate::{
    Field, ScheduleError, ScheduleOptions, When,
    text::{did_you_mean, duration, missed},
};

/// The settings of a partition group.
pub const PARTITIONED: &[&str] = &["enabled", "partitions", "grace", "moves_at_once"];

/// The keys that say when a schedule runs. One of them replaces the others.
const WHEN: &[&str] = &["every", "cron", "delay"];

/// Valid settings of a schedule.
#[derive(Clone, Debug)]
pub struct Scheduled {
    /// Whether it runs.
    pub enabled: bool,
    /// When it runs.
    pub when: When,
    /// What to do about missed runs.
    pub missed: Missed,
    /// Whether an unfinished run starts again.
    pub at_least_once: bool,
    /// Each run starts late by a random time below this.
    pub jitter: Duration,
    /// How long a new leader waits before the first run.
    pub initial_delay: Option<Duration>,
}

/// Valid settings of a partition group.
#[derive(Clone, Copy, Debug)]
pub struct Partitioned {
    /// Whether this node is a member.
    pub enabled: bool,
    /// The number of partitions.
    pub partitions: u32,
    /// How long the partitions of a member wait after it has left.
    pub grace: Option<Duration>,
    /// How many partitions a member hands over at a time.
    pub moves_at_once: Option<usize>,
}

/// A fault in the settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The index of the faulty pair; `None` if a setting is missing.
    pub at: Option<usize>,
    /// What is wrong, and what to do.
    pub text: String,
}

/// One setting: its key and its text.
pub type Said<'a> = (&'a str, &'a str);

struct Reader<'a> {
    said: &'a [Said<'a>],
    faults: Vec<Fault>,
}

impl<'a> Reader<'a> {
    fn new(said: &'a [Said<'a>], known: &[&str]) -> Self {
        let mut reader = Self { said, faults: Vec::new() };
        for (at, (key, _)) in said.iter().enumerate() {
            if !known.contains(key) {
                let near = did_you_mean(key, known.iter().copied());
                let near = near.map_or_default(|question| format!("; {question}"));
                reader.fault(Some(at), format!("{key:?} is not one of {}{near}", known.join(", ")));
            } else if said[..at].iter().any(|(earlier, _)| earlier == key) {
                reader.fault(Some(at), format!("{key:?} is given twice; remove one"));
            }
        }
        reader
    }

    fn fault(&mut self, at: Option<usize>, text: String) {
        self.faults.push(Fault { at, text });
    }

    fn find(&self, key: &str) -> Option<(usize, &'a str)> {
        self.said.iter().position(|(said, _)| *said == key).map(|at| (at, self.said[at].1))
    }

    /// Parses the value of a key. A faulty value counts as missing.
    fn read<T, E: ToString>(&mut self, key: &str, parse: impl FnOnce(&str) -> Result<T, E>) -> Option<T> {
        let (at, text) = self.find(key)?;
        match parse(text) {
            Ok(value) => Some(value),
            Err(why) => {
                self.fault(Some(at), why.to_string());
                None
            }
        }
    }

    /// Reports a key that needs another one.
    fn needs(&mut self, key: &str, with: &str) {
        if let Some((at, _)) = self.find(key)
            && self.find(with).is_none()
        {
            // A job has only one kind of schedule.
            let advice = match WHEN.iter().find(|other| self.find(other).is_some()) {
                Some(other) if WHEN.contains(&with) => {
                    format!("use {with:?} instead of {other:?}, or remove {key:?}")
                }
                Some(_) | None => format!("add {with:?}, or remove it"),
            };
            self.fault(Some(at), format!("{key:?} has no meaning without {with:?}; {advice}"));
        }
    }

    fn end<T>(self, value: Option<T>) -> Result<T, Vec<Fault>> {
        match value {
            Some(value) if self.faults.is_empty() => Ok(value),
            Some(_) | None => Err(self.faults),
        }
    }
}

fn yes_or_no(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| format!("{text:?} must be true or false"))
}

fn count(text: &str, min: u32, max: u32) -> Result<u32, String> {
    let number = text.trim().parse().ok().filter(|number| (min..=max).contains(number));
    number.ok_or_else(|| format!("{text:?} is not a number from {min} to {max}"))
}

fn any_count(text: &str) -> Result<u32, String> {
    count(text, 0, u32::MAX)
}

impl Scheduled {
    /// Reads the settings of a schedule.
    ///
    /// ```
    /// use simba_parse::settings::Scheduled;
    ///
    /// let read = Scheduled::read(&[("every", "5m"), ("missed", "skip")])?;
    /// assert_eq!(read.when.to_string(), "every 300s");
    /// let faults = Scheduled::read(&[("evry", "5m"), ("jitter", "1")]).unwrap_err();
    /// assert_eq!(faults.len(), 3, "an unknown key, a number without a unit, and no time to run");
    /// # Ok::<(), Vec<simba_parse::settings::Fault>>(())
    /// ```
    ///
    /// # Errors
    /// All faults at once.
    pub fn read(said: &[Said<'_>]) -> Result<Self, Vec<Fault>> {
        Self::read_with_options(said).map(|(scheduled, _)| scheduled)
    }

    /// Like [`read`](Self::read), and also returns all options.
    ///
    /// # Errors
    /// All faults at once.
    pub fn read_with_options(said: &[Said<'_>]) -> Result<(Self, ScheduleOptions), Vec<Fault>> {
        let mut reader = Reader::new(said, SCHEDULED);
        let enabled = reader.read("enabled", yes_or_no).unwrap_or(true);

        reader.needs("at", "every");
        reader.needs("tz", "cron");
        let when = reader.when();
        if let Some((_, _)) = reader.find("delay") {
            for key in ["missed", "at_least_once"] {
                if let Some((at, _)) = reader.find(key) {
                    reader.fault(
                        Some(at),
                        format!("{key:?} has no meaning with \"delay\", which never misses a run; remove it"),
                    );
                }
            }
        }

        let options = reader.options();
        let scheduled = when.map(|when| Self {
            enabled,
            when,
            missed: options.missed,
            at_least_once: options.at_least_once,
            jitter: options.jitter.unwrap_or_default(),
            initial_delay: options.initial_delay,
        });
        Ok((reader.end(scheduled)?, options))
    }
}

impl Reader<'_> {
    fn options(&mut self) -> ScheduleOptions {
        let earlier_faults = self.faults.len();
        let mut options = ScheduleOptions::default();
        for key in SCHEDULED {
            match options.field(key) {
                Some(Field::Missed(field)) => *field = self.read(key, missed).unwrap_or_default(),
                Some(Field::Flag(field)) => *field = self.read(key, yes_or_no).unwrap_or_default(),
                Some(Field::Count(field)) => *field = self.read(key, any_count),
                Some(Field::Duration(field)) => *field = self.read(key, duration),
                Some(Field::Name(field)) => *field = self.read(key, LeaseName::new),
                None => {}
            }
        }

        // A value that was just refused is not reported as missing too.
        if self.faults.len() == earlier_faults
            && let Err(ScheduleError::Option { key, why }) = options.check()
        {
            self.fault(self.find(key).map(|(at, _)| at), why.into());
        }
        self.needs("max_restarts", "at_least_once");
        options
    }

    fn when(&mut self) -> Option<When> {
        let said: Vec<&str> = WHEN.iter().copied().filter(|key| self.find(key).is_some()).collect();
        match said.as_slice() {
            ["every"] => {
                let period = self.read("every", duration)?;
                let alone = self.read("every", |_| When::every_at(period, Duration::ZERO))?;
                if self.find("at").is_none() {
                    return Some(alone);
                }
                let at = self.read("at", duration)?;
                self.read("at", |_| When::every_at(period, at))
            }
            ["delay"] => {
                let delay = self.read("delay", duration)?;
                self.read("delay", |_| When::after(delay))
            }
            ["cron"] => {
                let zone = self.find("tz").map_or("UTC", |(_, zone)| zone);
                let is_wrong = cfg!(feature = "cron")
                    && self.find("tz").is_some()
                    && self.read("tz", |zone| cron("0 0 * * *", zone)).is_none();
                // An unknown time zone must not hide a fault of the pattern.
                let zone = if is_wrong { "UTC" } else { zone };
                self.read("cron", |pattern| cron(pattern, zone))
            }
            [] => {
                let text = "it has no schedule; add one of every, cron and delay";
                self.fault(None, text.to_owned());
                None
            }
            [_, second, ..] => {
                let text = format!("{} each define a schedule; keep only one", said.join(" and "));
                let at = self.find(second).map(|(at, _)| at);
                self.fault(at, text);
                None
            }
            [_] => None,
        }
    }
}

#[cfg(feature = "cron")]
fn cron(pattern: &str, zone: &str) -> Result<When, String> {
    When::cron(pattern, zone).map_err(|error| error.to_string())
}

#[cfg(not(feature = "cron"))]
fn cron(pattern: &str, _: &str) -> Result<When, String> {
    Err(format!("{pattern:?} is a cron expression; enable the feature \"cron\" of simba-lease to use it"))
}

impl Partitioned {
    /// Reads the settings of a partition group.
    ///
    /// ```
    /// use simba_parse::settings::Partitioned;
    ///
    /// assert_eq!(Partitioned::read("billing", &[("partitions", "64")])?.partitions, 64);
    /// assert!(Partitioned::read("billing", &[("partitions", "0")]).is_err());
    /// assert!(Partitioned::read(&"x".repeat(121), &[("partitions", "64")]).is_err());
    /// # Ok::<(), Vec<simba_parse::settings::Fault>>(())
    /// ```
    ///
    /// # Errors
    /// All faults at once.
    pub fn read(group: &str, said: &[Said<'_>]) -> Result<Self, Vec<Fault>> {
        let mut reader = Reader::new(said, PARTITIONED);
        let enabled = reader.read("enabled", yes_or_no).unwrap_or(true);
        let partitions = reader.read("partitions", |text| count(text, 1, MOST_PARTITIONS));
        if reader.find("partitions").is_none() {
            reader.fault(
                None,
                "\"partitions\" is missing; set the number of partitions, the same on every node".into(),
            );
        }
        if let Some(Err(error)) = partitions.map(|partitions| NameTooLong::check(group, partitions)) {
            reader.fault(None, error.to_string());
        }
        let grace = reader.read("grace", duration);
        let moves_at_once = reader.read("moves_at_once", |text| count(text, 1, MOST_PARTITIONS));
        let moves_at_once = moves_at_once.and_then(|moves| usize::try_from(moves).ok());
        let read = partitions.map(|partitions| Self { enabled, partitions, grace, moves_at_once });
        reader.end(read)
    }
}

/// Checks a value without the other settings of its job. Returns what is wrong; `None` also for an unknown
/// key.
///
/// ```
/// use simba_parse::settings::fault_of;
///
/// assert!(fault_of("jitter", "5").expect("a fault").contains("the unit is missing"));
/// assert_eq!(fault_of("at", "10m"), None);
/// ```
#[must_use]
pub fn fault_of(key: &str, value: &str) -> Option<String> {
    if !cfg!(feature = "cron") && matches!(key, "cron" | "tz") {
        return None;
    }

    // The valid setting that the key needs beside it.
    let beside: &[Said<'_>] = match key {
        "every" | "cron" | "delay" | "partitions" => &[],
        "tz" => &[("cron", "0 0 * * *")],
        "max_restarts" => &[("every", "8760h"), ("at_least_once", "true")],
        "slots" => &[("every", "8760h"), ("lock", "a")],
        "grace" | "moves_at_once" => &[("partitions", "1")],
        _ => &[("every", "8760h")],
    };
    let said: Vec<Said<'_>> = std::iter::once((key, value)).chain(beside.iter().copied()).collect();

    let faults = if SCHEDULED.contains(&key) {
        Scheduled::read(&said).err()?
    } else if PARTITIONED.contains(&key) {
        Partitioned::read("a", &said).err()?
    } else {
        return None;
    };
    faults.into_iter().next().map(|fault| fault.text)
}

/// Whether an earlier value of `key` is replaced when these keys are set again.
///
/// ```
/// use simba_parse::settings::is_said_anew;
///
/// assert!(is_said_anew("every", &["every"]));
/// assert!(is_said_anew("tz", &["delay"]), "a delay replaces the cron pattern and its time zone");
/// assert!(!is_said_anew("cron", &["tz"]));
/// assert!(!is_said_anew("tz", &["cron"]), "another pattern keeps the time zone");
/// ```
#[must_use]
pub fn is_said_anew(key: &str, anew: &[&str]) -> bool {
    // A key that belongs to another one stays if that one is set again.
    let with = match key {
        "at" => Some("every"),
        "tz" => Some("cron"),
        _ => None,
    };
    let replaced = WHEN.contains(&key) || with.is_some();
    // They have no effect with a delay, and nothing else could remove them.
    let ends = anew.contains(&"delay") && matches!(key, "missed" | "at_least_once" | "max_restarts");
    ends || anew.contains(&key) || replaced && anew.iter().any(|new| WHEN.contains(new) && with != Some(*new))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(said: &[Said<'_>]) -> Vec<(Option<usize>, String)> {
        Scheduled::read(said).unwrap_err().into_iter().map(|fault| (fault.at, fault.text)).collect()
    }

    #[test]
    fn every_fault_is_found_with_its_place() {
        for (said, at, part) in [
            (&[][..], None, "one of every, cron and delay"),
            (&[("every", "5m"), ("delay", "1s")], Some(1), "every and delay each define"),
            (&[("every", "0s")], Some(0), "at least 1ms"),
            (&[("every", "-5s")], Some(0), "it is negative"),
            (&[("every", "5m"), ("tz", "UTC")], Some(1), "use \"cron\" instead of \"every\""),
            (&[("every", "5m"), ("retry", "1m")], Some(1), "did you mean \"retries\""),
            (&[("every", "5m"), ("at_most_once", "true")], Some(1), "the opposite"),
            (&[("every", "5m"), ("at", "6m")], Some(1), "must be less than"),
            (&[("every", "5m"), ("every", "6m")], Some(1), "twice"),
            (&[("every", "5m"), ("missed", "never")], Some(1), "not one of once, skip"),
            (&[("delay", "5m"), ("at_least_once", "true")], Some(1), "never misses"),
            (&[("every", "5m"), ("enabled", "yes")], Some(1), "must be true or false"),
            (&[("every", "5m"), ("jiter", "1s")], Some(1), "did you mean \"jitter\""),
            (&[("every", "5m"), ("slots", "2")], Some(1), "without \"lock\""),
            (&[("every", "5m"), ("lock", "db"), ("slots", "0")], Some(2), "cannot have 0 slots"),
            (&[("every", "5m"), ("timeout", "0s")], Some(1), "no time"),
            (&[("cron", "0 3 31 2 *")], Some(0), "never runs"),
            (&[("cron", "0 3 * * *"), ("tz", "Europe/Berln")], Some(1), "Europe/Berlin"),
            (&[("cron", "0 99 * * *"), ("tz", "Europe/Berln")], Some(0), "99"),
        ] {
            let found = faults(said);
            assert!(
                found.iter().any(|(place, text)| *place == at && text.contains(part)),
                "{said:?}: {found:?}"
            );
        }
    }

    #[test]
    fn an_overridden_cron_expression_keeps_its_time_zone() {
        for (key, anew, replaced) in [
            ("tz", "cron", false),
            ("cron", "cron", true),
            ("at", "every", false),
            ("tz", "every", true),
            ("cron", "every", true),
            ("at", "delay", true),
            ("missed", "cron", false),
            ("missed", "delay", true),
            ("at_least_once", "delay", true),
        ] {
            assert_eq!(is_said_anew(key, &[anew]), replaced, "{key} after {anew}");
        }
    }

    #[test]
    fn a_value_is_judged_without_its_job() {
        for key in SCHEDULED.iter().chain(PARTITIONED) {
            assert!(fault_of(key, "no sense").is_some(), "{key}");
        }
        for (key, value) in [
            ("enabled", "false"),
            ("every", "5m"),
            ("at", "300h"),
            ("cron", "0 3 * * *"),
            ("tz", "Europe/Berlin"),
            ("delay", "1s"),
            ("missed", "skip"),
            ("at_least_once", "true"),
            ("jitter", "1m"),
            ("initial_delay", "0s"),
            ("partitions", "64"),
            ("grace", "1m"),
            ("moves_at_once", "4"),
            ("no_key", "x"),
        ] {
            assert_eq!(fault_of(key, value), None, "{key}");
        }
    }

    #[test]
    fn partitions_are_checked() {
        for text in ["0", "10001", "1000001", "-1", "x"] {
            let faults = Partitioned::read("g", &[("partitions", text)]).unwrap_err();
            assert!(faults[0].text.contains("not a number from 1 to 10000"), "{faults:?}");
        }
        assert!(Partitioned::read("g", &[]).unwrap_err()[0].text.contains("missing"));
        let faults = Partitioned::read(&"x".repeat(123), &[("partitions", "4")]).unwrap_err();
        assert!(faults[0].text.contains("at most 122"), "{faults:?}");
    }
}
