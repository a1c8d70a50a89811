//! Which metrics a client exports.

use std::{
    fmt,
    str::FromStr,
    sync::{Once, OnceLock},
};

use crate::driver::{Event, Shared};

/// Which time series to export; see [`Builder::metric_set`](crate::Builder::metric_set).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MetricSet {
    /// All of them: 56 for each schedule.
    #[default]
    All,
    /// Only those that Simba's alert rules for Prometheus need: 10 for each schedule.
    Alerts,
}

impl MetricSet {
    /// From this number of schedules on, Simba advises [`Alerts`](Self::Alerts) unless you have chosen a set.
    pub const MANY_SCHEDULES: usize = 1_000;
}

impl fmt::Display for MetricSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::All => "all",
            Self::Alerts => "alerts",
        })
    }
}

impl FromStr for MetricSet {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "all" => Ok(Self::All),
            "alerts" => Ok(Self::Alerts),
            _ => Err(format!("{text:?} is not a set of metrics; use \"all\" or \"alerts\"")),
        }
    }
}

/// What the user of a client has chosen.
struct Choice {
    set: OnceLock<MetricSet>,
    advice: Once,
}

impl Default for Choice {
    fn default() -> Self {
        Self { set: OnceLock::new(), advice: Once::new() }
    }
}

pub(crate) fn choose(client: &Shared, set: MetricSet) {
    client.extension::<Choice>().set.get_or_init(|| set);
}

pub(super) fn chosen(client: &Shared) -> MetricSet {
    client.extension::<Choice>().set.get().copied().unwrap_or_default()
}

/// Advises the smaller set, once, if a scrape has found many schedules.
pub(super) fn advise(client: &Shared, schedules: usize) {
    let choice = client.extension::<Choice>();

    if schedules >= MetricSet::MANY_SCHEDULES && choice.set.get().is_none() {
        choice.advice.call_once(|| client.events.publish(Event::ManyMetrics { schedules }));
    }
}
