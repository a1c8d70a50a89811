//! Keeps the calls for one name in order, on stores where a call takes several requests or requests overtake
//! each other.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use simba_backend::LeaseName;
use tokio::{sync::watch, time::timeout_at};

use super::call::Deadline;

/// The names of the running and waiting calls, each with a channel that closes at its end.
#[derive(Debug, Default)]
pub struct NameOrder(Mutex<Vec<(BTreeSet<LeaseName>, watch::Receiver<()>)>>);

// Programs may rely on this, and a mutex without poisoning does not imply it.
impl std::panic::RefUnwindSafe for NameOrder {}

/// Later calls for the same names wait until this is dropped.
#[derive(Debug)]
pub struct NameGuard {
    _running: watch::Sender<()>,
}

impl NameOrder {
    /// The names of the calls that run or wait.
    #[must_use]
    pub fn names(&self) -> BTreeSet<LeaseName> {
        let calls = self.0.lock();
        calls
            .iter()
            .filter(|(_, end)| end.has_changed().is_ok())
            .flat_map(|(names, _)| names)
            .cloned()
            .collect()
    }

    /// Waits for the earlier calls that have one of these names. Returns `None` at the deadline.
    pub async fn enter(&self, names: BTreeSet<LeaseName>, deadline: Deadline) -> Option<NameGuard> {
        let (running, end) = watch::channel(());
        let earlier: Vec<watch::Receiver<()>> = {
            let mut calls = self.0.lock();
            calls.retain(|(_, end)| end.has_changed().is_ok());
            let overlapping = calls.iter().filter(|(others, _)| !others.is_disjoint(&names));
            let earlier = overlapping.map(|(_, end)| end.clone()).collect();
            calls.push((names, end));
            earlier
        };
        for mut end in earlier {
            timeout_at(deadline.0, end.changed()).await.ok()?.ok();
        }
        Some(NameGuard { _running: running })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_call_waits_for_all_earlier_ones_with_its_names_and_for_no_others() {
        let order = NameOrder::default();
        // Each call takes 10 s, and returns how long it has waited.
        let call = async |names: &str, limit: u64| {
            let deadline = Deadline::after(Duration::from_secs(limit));
            let _guard =
                order.enter(names.split(' ').map(|name| name.parse().unwrap()).collect(), deadline).await?;
            let waited = limit - deadline.left().as_secs();
            sleep(Duration::from_secs(10)).await;
            Some(waited)
        };
        let waited =
            tokio::join!(biased; call("a", 60), call("b", 60), call("a", 1), call("a c", 60), call("c", 60));
        assert_eq!(waited, (Some(0), Some(0), None, Some(10), Some(20)));
    }
}
