//! Forgetting the last tokens of names that are used once.

use core::time::Duration;

use crate::{InspectQuery, LeaseName};

/// Which last tokens to forget, one page of names at a time; see
/// [`Backend::forget_tokens`](crate::Backend::forget_tokens).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForgetQuery {
    /// The names to look at, in their order.
    pub names: InspectQuery,
    /// The time since the last acquire of the name, at least.
    pub unused_for: Duration,
    /// Count the names, and change nothing.
    pub only_count: bool,
}

/// The reply to [`Backend::forget_tokens`](crate::Backend::forget_tokens).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Forgotten {
    /// How many names have lost their last token, or would have.
    pub names: u64,
    /// How many free names keep theirs, because it does not show when it was granted.
    pub undated: u64,
    /// The last name of the page, if more may follow.
    pub last: Option<LeaseName>,
}
