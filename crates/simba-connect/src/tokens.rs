//! Raises fencing tokens, also on stores that derive them from a counter which nobody can set.

use simba_backend::{Effect, Failure, FailureKind, FencingToken};

/// Returns the next token.
///
/// # Errors
/// [`FailureKind::Unsuitable`] after the largest one.
pub fn next_token(token: FencingToken) -> Result<FencingToken, Failure> {
    token.next().ok_or_else(|| no_higher(token))
}

fn no_higher(token: FencingToken) -> Failure {
    let text = format!("no later term could get a token above {token}; use a smaller number");
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

/// The era of a name, for stores whose tokens are the numbers of their transactions.
///
/// An emptied store numbers its transactions from the beginning. Nobody can set that number. So a name whose
/// token is raised begins a new era, in which its tokens are the numbers of the transactions plus a multiple
/// of 2^50.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Era(u16);

impl Era {
    /// Far more transactions than a store ever makes. Eight eras still fit below 2^53, up to which the
    /// numbers of Lua and JavaScript are exact.
    const LENGTH: i64 = 1 << 50;
    /// The last era whose tokens fit into 63 bits.
    const LAST: u16 = 8_190;

    /// Returns the era with this number; the last one if the number is too large.
    #[must_use]
    pub fn new(number: usize) -> Self {
        Self(u16::try_from(number).unwrap_or(Self::LAST).min(Self::LAST))
    }

    /// Returns the number of the era. Names begin with 0.
    #[must_use]
    pub fn number(self) -> usize {
        self.0.into()
    }

    /// Returns the era to which a token belongs.
    #[must_use]
    pub fn of(token: FencingToken) -> Self {
        Self::new(usize::try_from(token.as_i64() / Self::LENGTH).unwrap_or(usize::MAX))
    }

    /// Returns the token of a transaction in this era; `None` if its number cannot be one.
    #[must_use]
    pub fn token(self, transaction: i64) -> Option<FencingToken> {
        FencingToken::from_i64(transaction.checked_add(i64::from(self.0) * Self::LENGTH)?)
    }

    /// Returns the number of the transaction that has this token.
    #[must_use]
    pub const fn transaction(token: FencingToken) -> i64 {
        token.as_i64() % Self::LENGTH
    }

    /// Returns the first era in which all tokens are above this one.
    ///
    /// # Errors
    /// [`FailureKind::Unsuitable`] after the last era.
    pub fn above(token: FencingToken) -> Result<Self, Failure> {
        let next = Self::of(token).0 + 1;
        if next <= Self::LAST { Ok(Self(next)) } else { Err(no_higher(token)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_era_is_above_the_one_before() {
        let token = |value: u64| FencingToken::new(value).unwrap();
        assert_eq!(Era::default().token(7), Some(token(7)));
        for last in [1, 3_003, 1 << 49, (1 << 50) + 5, (1 << 62) + 1] {
            let era = Era::above(token(last)).unwrap();
            let next = era.token(1).unwrap();
            assert!(next > token(last));
            assert_eq!((Era::of(next), Era::transaction(next), Era::new(era.number())), (era, 1, era));
        }
        assert!(Era::above(token(i64::MAX.unsigned_abs())).is_err());
        assert_eq!(Era::default().token(0), None);
    }
}
