//! The result of a write that a fencing token protects.

use crate::FencingToken;
use core::fmt;

/// The result of a fenced write, the same for every resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use = "a former owner must stop"]
pub enum Written {
    /// The resource has done the write and recorded the token.
    Accepted,
    /// A later term has already written, so the resource changed nothing. The caller no longer owns the lease
    /// and must stop.
    Stale {
        /// The highest token that the resource has accepted.
        highest: FencingToken,
    },
}

impl Written {
    /// Turns a stale write into an error, for `?`.
    ///
    /// ```
    /// use simba_backend::{FencingToken, StaleWrite, Written};
    ///
    /// assert_eq!(Written::Accepted.into_result(), Ok(()));
    /// let highest = FencingToken::FIRST;
    /// assert_eq!(Written::Stale { highest }.into_result(), Err(StaleWrite { highest }));
    /// ```
    ///
    /// # Errors
    /// [`StaleWrite`] if a later term has already written.
    pub const fn into_result(self) -> Result<(), StaleWrite> {
        match self {
            Self::Accepted => Ok(()),
            Self::Stale { highest } => Err(StaleWrite { highest }),
        }
    }
}

impl fmt::Display for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.into_result() {
            Ok(()) => f.write_str("the resource accepted the write"),
            Err(stale) => stale.fmt(f),
        }
    }
}

/// [`Written::Stale`] as an error: a later term has already written, so the caller must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StaleWrite {
    /// The highest token that the resource has accepted.
    pub highest: FencingToken,
}

impl fmt::Display for StaleWrite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { highest } = self;
        write!(
            f,
            "the resource refused the write, because token {highest} has written since; this term is over, so stop writing; if the \
             lease store has lost data, run `simba tokens raise NAME --above {highest}`"
        )
    }
}

impl core::error::Error for StaleWrite {}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn a_refusal_names_the_way_out_of_lost_data() {
        let refused = Written::Stale { highest: FencingToken::new(3_003).unwrap() }.to_string();
        assert!(refused.contains("simba tokens raise NAME --above 3003"), "{refused}");
    }
}
