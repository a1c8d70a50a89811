//! A timing in JSON and other formats, with the words and values of the table `[session]` of `simba.toml`.
//! Only with the feature `serde`.

use alloc::string::ToString;
use core::{fmt, time::Duration};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error, Visitor},
};
use simba_backend::Exactly;

use crate::timing::{Drift, Timing, TimingBuilder, TimingError};

/// An optional duration as whole milliseconds.
pub(crate) mod millis {
    use super::{Deserialize, Deserializer, Duration, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(duration: &Option<Duration>, to: S) -> Result<S::Ok, S::Error> {
        duration.map(|duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)).serialize(to)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Duration>, D::Error> {
        Ok(Option::<u64>::deserialize(from)?.map(Duration::from_millis))
    }
}

/// A duration as whole milliseconds.
pub(crate) mod required_millis {
    use super::{Deserialize, Deserializer, Duration, Serializer};

    pub(crate) fn serialize<S: Serializer>(duration: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_millis)
    }
}

/// The serialized form of a `Timing`. A missing field gets a default that fits the given ones.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TimingForm {
    lease_duration: Option<Exactly>,
    renew_interval: Option<Exactly>,
    drift: Option<Drift>,
    margin: Option<Exactly>,
    retry_jitter: Option<Exactly>,
    min_backoff: Option<Exactly>,
    spread: Option<Exactly>,
}

impl From<Timing> for TimingForm {
    fn from(timing: Timing) -> Self {
        let exactly = |duration: Duration| Some(Exactly(duration));
        Self {
            lease_duration: exactly(timing.lease()),
            renew_interval: exactly(timing.renew()),
            drift: Some(timing.drift()),
            margin: exactly(timing.margin()),
            retry_jitter: exactly(timing.retry_jitter()),
            min_backoff: exactly(timing.min_backoff()),
            spread: exactly(timing.spread()),
        }
    }
}

impl TryFrom<TimingForm> for Timing {
    type Error = TimingError;

    fn try_from(form: TimingForm) -> Result<Self, TimingError> {
        let mut builder = Self::builder();
        let TimingForm { lease_duration, renew_interval, drift, margin, retry_jitter, min_backoff, spread } =
            form;

        if let Some(drift) = drift {
            builder = builder.drift(drift);
        }
        for (given, set) in [
            (lease_duration, TimingBuilder::lease as fn(_, _) -> _),
            (renew_interval, TimingBuilder::renew),
            (margin, TimingBuilder::margin),
            (retry_jitter, TimingBuilder::retry_jitter),
            (min_backoff, TimingBuilder::min_backoff),
            (spread, TimingBuilder::spread),
        ] {
            if let Some(Exactly(value)) = given {
                builder = set(builder, value);
            }
        }

        builder.build()
    }
}

impl Serialize for Drift {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Drift {
    /// Takes a text or a number.
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fraction;
        impl Visitor<'_> for Fraction {
            type Value = Drift;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a fraction, such as \"0.01\"")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Drift, E> {
                text.parse().map_err(E::custom)
            }

            fn visit_f64<E: Error>(self, ratio: f64) -> Result<Drift, E> {
                ratio.try_into().map_err(E::custom)
            }

            fn visit_u64<E: Error>(self, ratio: u64) -> Result<Drift, E> {
                self.visit_str(&ratio.to_string())
            }
        }
        if deserializer.is_human_readable() {
            deserializer.deserialize_any(Fraction)
        } else {
            deserializer.deserialize_str(Fraction)
        }
    }
}
