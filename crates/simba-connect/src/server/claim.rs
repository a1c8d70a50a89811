//! A claim as the value of a key: its scheduled time in milliseconds, its token, and 1 if it has finished or
//! else 0.

use simba_backend::{Claim, PlannedInstant};

/// The stored form of a claim.
#[must_use]
pub fn write_claim(claim: &Claim) -> Vec<u8> {
    format!("{} {} {}", claim.planned.as_millis(), claim.token, u8::from(claim.finished)).into_bytes()
}

/// Parses what [`write_claim`] has written.
///
/// # Errors
/// What is wrong with the value.
pub fn read_claim(value: &[u8]) -> Result<Claim, &'static str> {
    let text = String::from_utf8_lossy(value);
    let [at, token, finished @ ("0" | "1")] = text.split(' ').collect::<Vec<_>>()[..] else {
        return Err("a claim has an unknown format");
    };
    let planned =
        at.parse().ok().and_then(PlannedInstant::from_millis).ok_or("a scheduled time is invalid")?;
    Ok(Claim { planned, token: token.parse().map_err(|_| "a token is invalid")?, finished: finished == "1" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_comes_back_as_it_was_written() {
        for text in ["1700000000000 9223372036854775807 0", "5 1 1"] {
            assert_eq!(write_claim(&read_claim(text.as_bytes()).unwrap()), text.as_bytes());
        }
        for strange in ["", "1", "1 2", "1 2 3", "1 0 0", "x 2 1", "1 2 1 4"] {
            assert!(read_claim(strange.as_bytes()).is_err(), "{strange}");
        }
    }
}
