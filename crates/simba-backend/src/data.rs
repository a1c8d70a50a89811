//! The types of this crate in JSON and other formats, with the words of `simba status --json`. Only with the
//! feature `serde`.
//!
//! Tokens and session ids are text, since many readers round numbers above 2^53.

use alloc::{format, string::String};
use core::{fmt, str::FromStr, time::Duration};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error, Visitor},
};

use crate::{Exactly, FencingToken, LeaseName, Namespace, NodeLabel, PlannedInstant, SessionId, StoreId};

/// Parses a text. A number is refused, because it may have been rounded.
struct Text<T, F>(&'static str, fn(&str) -> Result<T, F>);

impl<T, F: fmt::Display> Visitor<'_> for Text<T, F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a string, such as {:?}", self.0)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.1)(text).map_err(E::custom)
    }
}

macro_rules! as_text {
    ($($type:ty: $example:literal by $parse:ident),* $(,)?) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_str(Text($example, Self::$parse))
            }
        }
    )*};
}

as_text! {
    FencingToken: "7" by from_str,
    LeaseName: "billing" by stored,
    Namespace: "staging" by from_str,
    NodeLabel: "web-2" by from_str,
    SessionId: "00000000000000000000000000005f0c" by from_str,
    StoreId: "4f1d-9c20" by from_str,
    Exactly: "1m 30s" by from_str,
}

impl Serialize for PlannedInstant {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_u64(self.as_millis())
    }
}

impl<'de> Deserialize<'de> for PlannedInstant {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::from_millis(u64::deserialize(deserializer)?)
            .ok_or_else(|| Error::custom("a time after the year 9999"))
    }
}

impl FromStr for Exactly {
    type Err = String;

    /// Parses numbers with their units: `15s`, `1m 30.25s`, `500ms`.
    fn from_str(text: &str) -> Result<Self, String> {
        duration(text).map(Self).ok_or_else(|| {
            let shown: String = text.chars().take(40).collect();
            format!("{shown:?} is not a duration; write numbers with their units, like 500ms, 15s or 1m 30s")
        })
    }
}

fn duration(text: &str) -> Option<Duration> {
    let mut rest = text.trim();
    let mut sum = 0_u128;
    if rest.is_empty() {
        return None;
    }

    while !rest.is_empty() {
        let (number, behind) = rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?);
        let behind = behind.trim_start();
        let end = behind.find(|c: char| !c.is_alphabetic()).unwrap_or(behind.len());
        let (unit, behind) = behind.split_at(end);
        let unit: u128 = match unit {
            "d" => 86_400_000_000_000,
            "h" => 3_600_000_000_000,
            "m" => 60_000_000_000,
            "s" => 1_000_000_000,
            "ms" => 1_000_000,
            "us" | "µs" => 1_000,
            "ns" => 1,
            _ => return None,
        };

        let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
        // Neither product exceeds 128 bits: a number has 64 at most, and a unit 47.
        sum += u128::from(whole.parse::<u64>().ok()?) * unit;
        sum += u128::from(fraction.parse::<u64>().ok()?) * unit
            / 10_u128.pow(u32::try_from(fraction.len()).ok()?);
        rest = behind.trim_start();
    }

    u64::try_from(sum).ok().map(Duration::from_nanos)
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use serde::de::IntoDeserializer;
    use serde::de::value::{Error as ValueError, StrDeserializer, U64Deserializer};

    #[test]
    fn a_duration_that_was_written_is_read_exactly() {
        let nanos = [0, 1, 1_500, 333_333_333, 2_500_000_000, 90_250_000_000, u64::MAX];
        for duration in nanos.map(Duration::from_nanos) {
            assert_eq!(Exactly(duration).to_string().parse(), Ok(Exactly(duration)));
        }
        for (text, seconds) in [("90s", 90), ("1m30s", 90), ("1 m", 60), ("1d 2h", 93_600), ("0.5m", 30)] {
            assert_eq!(text.parse(), Ok(Exactly(Duration::from_secs(seconds))), "{text}");
        }
        for bad in ["", "15", "s", "1,5s", "-1s", "1.s", "1..5s", "1s x", "1w", "999999999999d"] {
            assert!(bad.parse::<Exactly>().is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_token_is_read_from_text_alone() {
        let text: StrDeserializer<'_, ValueError> = "9007199254740993".into_deserializer();
        assert_eq!(FencingToken::deserialize(text).map(FencingToken::get), Ok(9_007_199_254_740_993));
        let number: U64Deserializer<ValueError> = 7_u64.into_deserializer();
        let error = FencingToken::deserialize(number).unwrap_err().to_string();
        assert!(error.contains("expected a string, such as \"7\""), "{error}");
    }
}
