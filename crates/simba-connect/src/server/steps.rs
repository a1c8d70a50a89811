//! How a call changes the version of its session.

use simba_backend::{Version, VersionStep};

/// The version step of a call that takes several transactions.
///
/// It counts only the call's own changes. If others change the session's leases between two transactions, the
/// version that the caller then knows is not the session's, and the next keep-alive returns the list.
/// Otherwise the caller would keep a lease that an operator has freed in between.
///
/// ```
/// use simba_backend::Version;
/// use simba_connect::Steps;
///
/// let mut steps = Steps::default();
/// steps.add(400, Version(400));
/// // Somebody else has raised the version to 401 in between.
/// steps.add(2, Version(403));
/// let step = steps.step().unwrap();
/// assert_eq!((step.before, step.after), (Version(0), Version(402)));
/// ```
#[derive(Clone, Copy, Debug, Default)]
pub struct Steps {
    before: Option<Version>,
    own: u64,
}

impl Steps {
    /// Adds a transaction: how many leases the session gained or lost, and the version after it. The order
    /// does not matter.
    pub fn add(&mut self, own: u64, after: Version) {
        // The lowest version is the one before the first transaction.
        let before = Version(after.0.saturating_sub(own));
        self.before = Some(self.before.map_or(before, |first| first.min(before)));
        self.own += own;
    }

    /// Adds the transactions of a later call.
    pub fn add_all(&mut self, others: Self) {
        self.before = self.before.into_iter().chain(others.before).min();
        self.own += others.own;
    }

    /// The whole step; `None` without a transaction.
    #[must_use]
    pub fn step(&self) -> Option<VersionStep> {
        self.before.map(|before| VersionStep { before, after: Version(before.0 + self.own) })
    }
}
