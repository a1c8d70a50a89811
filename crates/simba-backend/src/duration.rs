//! Durations as people read them. `{:?}` prints 400 days as `34560000s`.

use core::{fmt, time::Duration};

/// The units above a second, with their seconds.
const LARGE: [(u64, &str); 3] = [(86_400, "d"), (3_600, "h"), (60, "m")];

/// Shows a duration without loss: `400d`, `1m 30s`, `2.5s`. For settings and limits.
///
/// ```
/// use core::time::Duration;
/// use simba_backend::Exactly;
///
/// assert_eq!(Exactly(Duration::from_millis(90_250)).to_string(), "1m 30.25s");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exactly(pub Duration);

impl fmt::Display for Exactly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut seconds = self.0.as_secs();
        let mut gap = "";
        for (size, unit) in LARGE {
            let count = seconds / size;
            seconds %= size;
            if count > 0 {
                write!(f, "{gap}{count}{unit}")?;
                gap = " ";
            }
        }
        let rest = Duration::new(seconds, self.0.subsec_nanos());
        match (rest.is_zero(), gap) {
            (true, "") => f.write_str("0s"),
            (true, _) => Ok(()),
            (false, _) => write!(f, "{gap}{rest:?}"),
        }
    }
}

/// Shows a duration in at most two units: `9s`, `11.2s`, `3m 12s`, `2h 4m`. For measured times.
///
/// ```
/// use core::time::Duration;
/// use simba_backend::Roughly;
///
/// assert_eq!(Roughly(Duration::from_millis(34_559_980_182)).to_string(), "399d 23h");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Roughly(pub Duration);

impl fmt::Display for Roughly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0.as_secs();
        let millis = self.0.subsec_millis();
        let Some(at) = LARGE.iter().position(|(size, _)| seconds >= *size) else {
            return match (seconds, millis) {
                (0, 0) => f.write_str("0s"),
                (0, _) => write!(f, "{millis}ms"),
                (_, 0..50) => write!(f, "{seconds}s"),
                _ => write!(f, "{:.1}s", self.0.as_secs_f64()),
            };
        };
        let (size, unit) = LARGE[at];
        write!(f, "{}{unit}", seconds / size)?;
        let (smaller, unit) = LARGE.get(at + 1).copied().unwrap_or((1, "s"));
        match seconds % size / smaller {
            0 => Ok(()),
            count => write!(f, " {count}{unit}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::string::ToString;

    #[test]
    fn durations_are_shown_in_units_that_people_count_in() {
        for (millis, exactly, roughly) in [
            (0, "0s", "0s"),
            (7, "7ms", "7ms"),
            (9_000, "9s", "9s"),
            (11_240, "11.24s", "11.2s"),
            (192_031, "3m 12.031s", "3m 12s"),
            (7_440_000, "2h 4m", "2h 4m"),
            (90_000_000, "1d 1h", "1d 1h"),
            (34_559_980_182, "399d 23h 59m 40.182s", "399d 23h"),
        ] {
            let duration = Duration::from_millis(millis);
            assert_eq!(
                (&*Exactly(duration).to_string(), &*Roughly(duration).to_string()),
                (exactly, roughly)
            );
        }
    }
}
