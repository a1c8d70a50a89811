//! Keeps all connections of a client on one primary.
//!
//! After a failover the old primary may resume and serve for a while. A connection from before the failover
//! would then grant leases that the new primary has granted to others. So connections belong to an epoch,
//! which ends when a new connection finds another primary. Every connection of an earlier epoch is replaced.

use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::call::Deadline;

/// How long a deposed primary is avoided. Redis Sentinels demote one that is back after about ten seconds.
const DEPOSED_SERVES: Duration = Duration::from_secs(12);

/// The primary that a client uses, by the string that distinguishes it from other servers.
#[derive(Debug, Default)]
pub struct Primary {
    history: Mutex<History>,
    replaced: Notify,
}

// Programs may rely on this, and a mutex without poisoning does not imply it.
impl std::panic::RefUnwindSafe for Primary {}

#[derive(Debug, Default)]
struct History {
    epoch: u64,
    current: Option<String>,
    /// The one before, and until when it may still claim to be the primary.
    deposed: Option<(String, Deadline)>,
}

impl Primary {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }

    pub(crate) fn epoch(&self) -> u64 {
        self.history().epoch
    }

    /// Returns when a connection finds another primary. A subscription to the former one hears nothing.
    pub async fn replaced(&self) {
        self.replaced.notified().await;
    }

    /// Makes every connection look for the primary again.
    pub fn doubt(&self) {
        self.history().epoch += 1;
    }

    /// Returns the epoch of a new connection to `server`, whose search began in the epoch `begun`. Returns
    /// `None` if the server was deposed, or if another search has found another primary meanwhile: either may
    /// be the later one.
    pub(crate) fn found(&self, begun: u64, server: &str) -> Option<u64> {
        let mut history = self.history();
        if history.current.as_deref() == Some(server) {
            return Some(begun);
        }
        if history.current.is_some() {
            let is_deposed = |(old, until): &(String, Deadline)| old == server && !until.left().is_zero();
            if history.epoch != begun || history.deposed.as_ref().is_some_and(is_deposed) {
                return None;
            }
            history.epoch += 1;
            self.replaced.notify_waiters();
        }
        let before = history.current.replace(server.to_owned());
        history.deposed = before.map(|before| (before, Deadline::after(DEPOSED_SERVES)));
        Some(history.epoch)
    }

    pub(crate) fn has_replaced(&self, server: &str) -> bool {
        self.history().current.as_deref().is_some_and(|current| current != server)
    }
}
