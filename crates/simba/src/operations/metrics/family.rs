//! Metrics as data: families of one name, each with its samples.

use std::{borrow::Cow, time::Duration};

use crate::driver::counters::{Reading, Times};

/// The labels of a sample.
pub(super) type Labels = Vec<(&'static str, Cow<'static, str>)>;

/// All samples of one name.
#[derive(Clone, Debug)]
pub(super) struct Family {
    pub(super) name: &'static str,
    pub(super) help: &'static str,
    pub(super) samples: Samples,
}

/// The samples, which are of one kind.
#[derive(Clone, Debug)]
pub(super) enum Samples {
    Gauges(Vec<(Labels, f64)>),
    Counters(Vec<(Labels, u64)>),
    Histograms(Vec<(Labels, Reading)>),
}

impl Samples {
    /// The kind, as Prometheus calls it.
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Self::Gauges(_) => "gauge",
            Self::Counters(_) => "counter",
            Self::Histograms(_) => "histogram",
        }
    }
}

/// One label.
pub(super) fn label(name: &'static str, value: impl Into<Cow<'static, str>>) -> Labels {
    vec![(name, value.into())]
}

/// A histogram for each outcome.
pub(super) fn by_outcome(labels: &Labels, times: &Times) -> Vec<(Labels, Reading)> {
    let of = |(outcome, reading)| ([labels.clone(), label("outcome", outcome)].concat(), reading);
    times.all().map(of).collect()
}

/// A yes as one, a no as zero.
pub(super) fn flag(is_set: bool) -> f64 {
    if is_set { 1.0 } else { 0.0 }
}

/// A time that is counted in milliseconds, in seconds.
pub(super) fn seconds(millis: u64) -> f64 {
    Duration::from_millis(millis).as_secs_f64()
}
