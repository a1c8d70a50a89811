//! When a schedule runs: at a fixed rate, by a cron pattern, or with a fixed delay.

use simba_backend::{Exactly, PlannedInstant};
use simba_core::schedule::{Calendar, Expression};
#[cfg(feature = "cron")]
use std::sync::Arc;
use std::{fmt, str::FromStr, time::Duration};

#[cfg(feature = "cron")]
use crate::cron::Cron;
use crate::error::ScheduleError;

/// The longest time between two runs.
const MAX_INTERVAL: Duration = Duration::from_secs(366 * 24 * 3_600);

/// When a schedule runs. The constructors check it, so every value can run.
///
/// ```
/// # use simba_parse::When;
/// use std::time::Duration;
///
/// let grid = When::every(Duration::from_secs(300))?;
/// assert_eq!(grid.to_string(), "every 300s");
/// assert_eq!(format!("{grid:#}"), "every 5m");
/// let error = When::every(Duration::ZERO).unwrap_err();
/// assert!(error.to_string().contains("at least 1ms"));
/// # Ok::<(), simba_parse::ScheduleError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct When(Rule);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Rule {
    /// The period and the offset, in milliseconds.
    Grid {
        period: u64,
        offset: u64,
    },
    #[cfg(feature = "cron")]
    Cron(Arc<Cron>),
    Delay(Duration),
}

impl When {
    /// At a fixed rate: at the multiples of `period` since the Unix epoch, which are the same for all nodes.
    /// A period of one day means midnight UTC. For local times use `When::cron`, with the feature `cron`.
    ///
    /// # Errors
    /// [`ScheduleError::Period`].
    pub fn every(period: Duration) -> Result<Self, ScheduleError> {
        Self::every_at(period, Duration::ZERO)
    }

    /// As [`every`](Self::every), but each run is later by `offset`: for example ten minutes past each hour.
    ///
    /// # Errors
    /// [`ScheduleError::Period`], [`ScheduleError::Offset`].
    pub fn every_at(period: Duration, offset: Duration) -> Result<Self, ScheduleError> {
        let millis = whole_millis(period).filter(|millis| *millis > 0 && period <= MAX_INTERVAL);
        let period_millis = millis.ok_or(ScheduleError::Period { given: period })?;
        let offset_millis = whole_millis(offset).filter(|_| offset < period);
        let offset = offset_millis.ok_or(ScheduleError::Offset { given: offset, period })?;
        Ok(Self(Rule::Grid { period: period_millis, offset }))
    }

    /// By a cron expression of five fields: minute, hour, day, month and weekday, where Sunday is 0 or 7.
    /// `zone` is the name of a time zone in the IANA database. The fields are those of crontab(5), with names
    /// such as `MON` and `@midnight`.
    ///
    /// # Day and weekday
    /// If both are given, one of them is enough: `0 9 1 * MON` runs on the first of the month and on each
    /// Monday. If one of them begins with `*`, a day must match both: `0 9 */2 * MON` runs on Mondays with an
    /// odd date. Cron has the same rule.
    ///
    /// # Days on which the clock changes
    /// * **An expression with fixed hours** (`30 2 * * *`, `0 2,14 * * *`, `*/10 1-3 * * *`) runs once for
    ///   each of its times. If a DST change skips a time, it runs at the end of the gap: 02:30 in Berlin runs
    ///   at 03:00 on that night in spring. Several skipped times are one run. If the clock shows a time
    ///   twice, it runs the first time.
    /// * **An expression with `*` as its hour, or a step of it** (`15 * * * *`, `0 */2 * * *`) runs whenever
    ///   the clock shows a matching time. It does not run in a skipped hour, and runs twice in a repeated
    ///   one.
    ///
    /// The time zone rules are built in, so that all hosts have the same. If a country changes them, rebuild
    /// the program. Then make sure that no node with the old rules leads on the night in question.
    ///
    /// ```
    /// # use simba_parse::When;
    ///
    /// assert_eq!(When::cron("0 3 * * *", "Europe/Berlin")?.to_string(), "0 3 * * * in Europe/Berlin");
    /// assert!(When::cron("0 3 31 2 *", "UTC").unwrap_err().to_string().contains("never runs"));
    /// assert!(When::cron("0 3 * * *", "Europe/Berln").unwrap_err().to_string().contains("Europe/Berlin"));
    /// # Ok::<(), simba_parse::ScheduleError>(())
    /// ```
    ///
    /// # Errors
    /// [`ScheduleError::Pattern`], [`ScheduleError::NeverDue`], [`ScheduleError::Zone`].
    #[cfg(feature = "cron")]
    pub fn cron(pattern: &str, zone: &str) -> Result<Self, ScheduleError> {
        Ok(Self(Rule::Cron(Arc::new(Cron::parse(pattern, zone)?))))
    }

    /// Returns a warning if the cron expression may not mean what a reader expects.
    ///
    /// ```
    /// # use simba_parse::When;
    ///
    /// assert!(When::cron("0 9 */2 * 1", "UTC")?.caution().is_some_and(|text| text.contains("both")));
    /// assert_eq!(When::cron("0 9 1 * 1", "UTC")?.caution(), None);
    /// # Ok::<(), simba_parse::ScheduleError>(())
    /// ```
    #[must_use]
    pub fn caution(&self) -> Option<String> {
        match &self.0 {
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.caution(),
            Rule::Grid { .. } | Rule::Delay(_) => None,
        }
    }

    /// Returns a scheduled time in the local time of the schedule's time zone, such as
    /// `2026-12-24T03:00:00+01:00`. `None` without a time zone.
    #[must_use]
    pub fn local(&self, instant: PlannedInstant) -> Option<String> {
        match &self.0 {
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.local(instant),
            Rule::Grid { .. } | Rule::Delay(_) => {
                let _no_zone = instant;
                None
            }
        }
    }

    /// With a fixed delay after the end of each run. Such runs have no scheduled times, and claim nothing.
    /// A new leader continues the delay from the run history.
    ///
    /// # Errors
    /// [`ScheduleError::Period`].
    pub fn after(delay: Duration) -> Result<Self, ScheduleError> {
        let fits = whole_millis(delay).is_some_and(|millis| millis > 0) && delay <= MAX_INTERVAL;
        if fits { Ok(Self(Rule::Delay(delay))) } else { Err(ScheduleError::Period { given: delay }) }
    }

    /// The time between the end of a run and the next, if the schedule has a fixed delay.
    #[must_use]
    pub const fn delay(&self) -> Option<Duration> {
        match &self.0 {
            Rule::Delay(delay) => Some(*delay),
            Rule::Grid { .. } => None,
            #[cfg(feature = "cron")]
            Rule::Cron(_) => None,
        }
    }
}

fn whole_millis(time: Duration) -> Option<u64> {
    let whole = time.subsec_nanos().is_multiple_of(1_000_000);
    u64::try_from(time.as_millis()).ok().filter(|_| whole)
}

/// `{}` prints times in seconds (`every 86400s`), `{:#}` as people count them (`every 1d`).
impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_for_people = f.alternate();
        let display = |time| if is_for_people { Exactly(time).to_string() } else { format!("{time:?}") };
        match &self.0 {
            Rule::Grid { period, offset } => {
                write!(f, "every {}", display(Duration::from_millis(*period)))?;
                if *offset > 0 {
                    write!(f, " at {}", display(Duration::from_millis(*offset)))?;
                }
                Ok(())
            }
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.fmt(f),
            Rule::Delay(delay) => write!(f, "{} after each run", display(*delay)),
        }
    }
}

/// Reads what [`Display`](fmt::Display) writes.
///
/// ```
/// # use simba_parse::When;
/// use std::time::Duration;
///
/// let interval = When::every_at(Duration::from_secs(90), Duration::from_millis(500))?;
/// for when in [interval, When::cron("0 3 * * *", "Europe/Berlin")?] {
///     let text = when.to_string();
///     assert_eq!(text.parse::<When>()?.to_string(), text);
/// }
/// assert!("now and then".parse::<When>().is_err());
/// # Ok::<(), simba_parse::ScheduleError>(())
/// ```
impl FromStr for When {
    type Err = ScheduleError;

    fn from_str(text: &str) -> Result<Self, ScheduleError> {
        let unknown =
            || ScheduleError::Pattern { pattern: text.into(), why: "it has an unknown format".into() };
        if let Some(delay) = text.strip_suffix(" after each run") {
            return Self::after(parse_displayed_duration(delay).ok_or_else(unknown)?);
        }
        if let Some(grid) = text.strip_prefix("every ") {
            let (period, offset) = grid.split_once(" at ").unwrap_or((grid, "0s"));
            let [period, offset] =
                [period, offset].map(|time| parse_displayed_duration(time).ok_or_else(unknown));
            return Self::every_at(period?, offset?);
        }
        #[cfg(feature = "cron")]
        if let Some((pattern, zone)) = text.rsplit_once(" in ") {
            return Self::cron(pattern, zone);
        }
        Err(unknown())
    }
}

/// Reads whole milliseconds as `Debug` writes them: `1.5s`, `500ms`.
fn parse_displayed_duration(text: &str) -> Option<Duration> {
    if let Some(millis) = text.strip_suffix("ms") {
        return millis.parse().ok().map(Duration::from_millis);
    }
    let (seconds, part) = text.strip_suffix('s')?.split_once('.').unwrap_or((text.strip_suffix('s')?, ""));
    let part = format!("{part:0<3}").parse().ok()?;
    Duration::from_secs(seconds.parse().ok()?).checked_add(Duration::from_millis(part))
}

impl Expression for When {
    fn delay(&self) -> Option<Duration> {
        Self::delay(self)
    }
}

/// The planned instants. A schedule with a fixed delay has none.
impl Calendar for When {
    fn next_after(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        match &self.0 {
            Rule::Grid { period, offset } => {
                let Some(since) = instant.as_millis().checked_sub(*offset) else {
                    return PlannedInstant::from_millis(*offset);
                };
                PlannedInstant::from_millis((since / period + 1) * period + offset)
            }
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.next_after(instant),
            Rule::Delay(_) => None,
        }
    }

    fn last_until(&self, instant: PlannedInstant) -> Option<PlannedInstant> {
        match &self.0 {
            Rule::Grid { period, offset } => {
                let since = instant.as_millis().checked_sub(*offset)?;
                PlannedInstant::from_millis(since / period * period + offset)
            }
            #[cfg(feature = "cron")]
            Rule::Cron(cron) => cron.last_until(instant),
            Rule::Delay(_) => None,
        }
    }
}
