//! Which failures of an outage are worth a line in the log.
//!
//! The cause of an outage can change: a server that refused connections comes back as a standby. Logging only
//! the first cause sends the operator after the wrong one, and logging every change floods the log when two
//! causes alternate. So each cause is logged once per outage, as soon as it has occurred twice.

use std::collections::{HashSet, VecDeque};

use simba_backend::{Failure, FailureKind};

/// A cause is lasting if it recurs within this many failures.
const MAX_RECENT: usize = 8;

/// The causes of one outage. The library's log and the CLI each replace theirs when the outage is over.
#[derive(Debug, Default)]
pub struct OutageCauses {
    recent: VecDeque<String>,
    reported: HashSet<String>,
}

/// What a failure adds to an outage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutageCause {
    /// It begins the outage, or has just proved to be lasting.
    New,
    /// It has been reported.
    Known,
    /// It has occurred only once, as while a server starts.
    Transient,
}

impl OutageCauses {
    /// Remembers a failure, and classifies it.
    pub fn observe(&mut self, failure: &Failure) -> OutageCause {
        // Several layers have a timeout, each with its own text, and chance decides which one fires first.
        let cause = if failure.kind == FailureKind::TimedOut { "" } else { &failure.message }.to_owned();

        if self.reported.contains(&cause) {
            return OutageCause::Known;
        }
        if self.reported.is_empty() || self.recent.contains(&cause) {
            self.reported.insert(cause);
            return OutageCause::New;
        }

        self.recent.push_front(cause);
        self.recent.truncate(MAX_RECENT);
        OutageCause::Transient
    }

    /// Whether an outage has begun.
    #[must_use]
    pub fn has_begun(&self) -> bool {
        !self.reported.is_empty()
    }
}
