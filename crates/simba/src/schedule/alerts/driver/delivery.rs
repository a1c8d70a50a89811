//! Takes a job's alerts from its outbox, delivers them on each route, and records the results.

use std::sync::Arc;

use simba_backend::Owner;
use simba_core::{group::key_hash, job::SenderId, semaphore::slot_of};

use super::{Alerts, Failed, WatchedJob};
use crate::{
    client::Inspector,
    runtime::wait::lock,
    schedule::{
        alerts::{advice::Advice, change::Change, job::Receipt, route::Route, view::View},
        record::{JobEvent, Reply},
    },
};

/// An alert about one job.
#[derive(Clone, Debug)]
pub struct JobAlert {
    /// What has happened. If earlier deliveries have failed, that may be long ago.
    pub change: Change,
    /// What applies now.
    pub advice: Advice,
    /// Whether scheduled times lack a success now, and will not run by themselves.
    pub has_lost_times: bool,
    /// Who holds the lock that the job waits for.
    pub holders: Vec<Arc<Owner>>,
}

/// The alerts that this node has reserved on one route.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) route: Route,
    sender: SenderId,
    /// Oldest first.
    pub(super) changes: Vec<Change>,
    /// The latest alert of the outbox.
    until: u64,
}

impl Delivery {
    pub(super) fn ends_with_recovery(&self) -> bool {
        self.changes.last().is_some_and(|change| !change.is_problem())
    }

    /// The end of the reservation, after the route has delivered so many of the alerts.
    pub(super) fn receipt(&self, count: Option<usize>) -> Receipt {
        let delivered = match count {
            Some(count) if count == self.changes.len() => Some(self.until),
            count => count.and_then(|count| Some(self.changes[..count].last()?.number)),
        };
        Receipt { route: self.route.name, sender: self.sender, delivered }
    }
}

impl Alerts {
    /// Reserves those of the routes that no other node has, until a call fails.
    pub(super) async fn take(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        routes: &[Route],
        in_summary: bool,
    ) -> (Vec<Delivery>, Result<(), Failed>) {
        let mut deliveries = Vec::new();
        for &route in routes {
            let sender = self.new_sender();
            let (stalled, gives_up) = {
                let state = lock(&job.state);
                (state.stalled_sender(route, self.clock.now()), state.gives_up(route))
            };

            let take = JobEvent::Take { route: route.name.to_owned(), sender, stalled, in_summary };
            match self.send(store, job, false, |_| Some(take.clone())).await {
                Ok((Some(record), Reply::Alerts(Some(batch)))) => {
                    let alerts =
                        batch.alerts.iter().filter(|_| !gives_up || record.outbox.trouble().is_some());
                    let changes = alerts.map(|alert| Change::of(&record, alert)).collect();
                    deliveries.push(Delivery { route, sender, changes, until: batch.until });
                }
                Ok(_) => {}
                Err(failed) => {
                    // The write may still take effect.
                    lock(&job.state).receipts.push(Receipt { route: route.name, sender, delivered: None });
                    return (deliveries, Err(failed));
                }
            }
        }
        (deliveries, Ok(()))
    }

    fn new_sender(&self) -> SenderId {
        // The nodes of a test may have one seed.
        SenderId(
            self.client()
                .map_or(0, |client| client.shared().random() ^ key_hash(client.node().as_str().as_bytes())),
        )
    }

    /// Ends a reservation. If the store does not take that now, the next check repeats it.
    pub(super) async fn release(&self, job: &WatchedJob, receipt: Receipt) {
        lock(&job.state).receipts.push(receipt);
        if let Some(store) = self.store() {
            let _turn = self.calls.acquire().await;
            drop(self.write_receipt(&store, job, receipt, false).await);
        }
    }

    pub(super) async fn write_receipt(
        &self,
        store: &Inspector,
        job: &WatchedJob,
        receipt: Receipt,
        is_repeated: bool,
    ) -> Result<(), Failed> {
        let Receipt { route, sender, delivered } = receipt;
        let sent = JobEvent::Sent { route: route.to_owned(), sender, delivered };
        self.send(store, job, is_repeated, |_| Some(sent.clone())).await?;

        lock(&job.state).receipts.retain(|other| *other != receipt);
        Ok(())
    }

    /// Sends the alerts of one route until one fails or `is_left` to a later call, and records the result.
    pub(super) async fn send_on<F: Future<Output = bool>>(
        &self,
        job: &WatchedJob,
        delivery: Delivery,
        view: Option<&View>,
        is_left: impl Fn(&Change) -> bool,
        deliver: &impl Fn(Route, JobAlert) -> F,
    ) {
        let mut count = 0;
        let mut has_failed = false;
        for change in &delivery.changes {
            if is_left(change) {
                break;
            }

            // A recovery must not overtake its problem.
            has_failed = !deliver(delivery.route, self.describe(change, view).await).await;
            if has_failed {
                break;
            }
            count += 1;
        }

        lock(&job.state).attempted(delivery.route, delivery.until, !has_failed, self.clock.now());
        self.release(job, delivery.receipt(Some(count))).await;
    }

    /// Adds the advice, which needs the lease.
    pub(super) async fn describe(&self, change: &Change, view: Option<&View>) -> JobAlert {
        let advice = view.map_or(Advice::Unknown, |view| Advice::of(view, Some(change)));
        JobAlert {
            change: change.clone(),
            has_lost_times: view.is_some_and(|view| !view.lost_times().is_empty()),
            holders: self.holders(&advice).await.unwrap_or_default(),
            advice,
        }
    }

    async fn holders(&self, advice: &Advice) -> Option<Vec<Arc<Owner>>> {
        let Advice::Waits(waiting, _) = advice else { return None };
        let name = waiting.lock.as_ref()?.as_str();
        let is_meant = |lease: &str| lease == name || slot_of(lease).is_some_and(|(of, _)| of == name);

        let mut leases = self.store()?.leases(name).await.ok()?;
        leases.retain(|lease| is_meant(lease.name.as_str()));
        Some(leases.into_iter().filter_map(|lease| Some(lease.held?.owner)).collect())
    }
}
