//! Renews the carriers of a session in the background. `carrier.rs` explains what a carrier is.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::task::JoinSet;
use tonic::Status;

use crate::rpc::{Client, LeaseKeepAliveRequest};

/// How many streams renew carriers at once.
const STREAMS: usize = 16;

/// The renewals of a session's carriers, which no call waits for.
#[derive(Clone, Debug, Default)]
pub(crate) struct CarrierRenewals(Arc<State>);

#[derive(Debug, Default)]
struct State {
    is_busy: AtomicBool,
    /// Whether etcd has reported a carrier as expired.
    is_lost: AtomicBool,
}

impl CarrierRenewals {
    /// Renews `carriers`, unless the last renewals are still in flight.
    pub(crate) fn start(&self, client: &Client, carriers: BTreeSet<i64>, limit: Duration) {
        if carriers.is_empty() || self.0.is_busy.swap(true, Ordering::Relaxed) {
            return;
        }
        let state = Arc::clone(&self.0);
        let client = client.clone();
        tokio::spawn(async move {
            // The next renewal tries again what has failed or took too long.
            if let Ok(Ok(false)) = tokio::time::timeout(limit, renew(&client, carriers)).await {
                state.is_lost.store(true, Ordering::Relaxed);
            }
            state.is_busy.store(false, Ordering::Relaxed);
        });
    }

    /// Whether a carrier has expired since the last call. Listing the session's leases then shows which names
    /// it carried.
    pub(crate) fn has_lost(&self) -> bool {
        self.0.is_lost.swap(false, Ordering::Relaxed)
    }
}

/// Renews leases. Returns whether all of them exist.
async fn renew(client: &Client, leases: BTreeSet<i64>) -> Result<bool, Status> {
    let leases: Vec<i64> = leases.into_iter().collect();
    let mut streams = JoinSet::new();
    for part in leases.chunks(leases.len().div_ceil(STREAMS)) {
        let mut client = client.clone();
        let part = part.to_vec();
        streams.spawn(async move {
            let requests = part.iter().map(|id| LeaseKeepAliveRequest { id: *id }).collect();
            client.ask_open_stream(requests).await
        });
    }
    let mut all = true;
    while let Some(renewed) = streams.join_next().await {
        let renewed = renewed.map_err(|error| Status::unknown(error.to_string()))??;
        all &= renewed.iter().all(|lease| lease.ttl > 0);
    }
    Ok(all)
}
