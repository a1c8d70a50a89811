//! Measures the calls to the store that renew and acquire.

use simba_backend::{Acquired, Failure, KeepAlive, Outcome as Judged};
use simba_core::{Instant, Reply, Request};

use super::{renewals::Sent, shared::Shared};
use crate::driver::counters::{Outcome, Times};

/// A call without a result yet.
pub(super) struct Measured {
    begun: Instant,
    kind: Kind,
}

enum Kind {
    Renewal(Sent),
    /// With its number of names.
    Acquire(usize),
    Other,
}

impl Measured {
    pub(super) fn begin(shared: &Shared, request: &Request) -> Self {
        let kind = match request {
            Request::KeepAlive { .. } => Kind::Renewal(shared.renewals.sent()),
            Request::Acquire { names, .. } => Kind::Acquire(names.len()),
            Request::Open { .. } | Request::Release(_) | Request::Close { .. } => Kind::Other,
        };
        Self { begun: shared.clock.now(), kind }
    }

    pub(super) fn end(&self, shared: &Shared, result: &Result<Reply, Failure>) {
        let observe = |times: &Times, outcome, count: usize| {
            if let (Some(times), 1..) = (times.of(outcome), count) {
                times.observe_many(shared.clock.now().saturating_since(self.begun), count as u64);
            }
        };

        match self.kind {
            Kind::Renewal(sent) => {
                shared.renewals.replied(sent, result);
                let outcome = match result {
                    Ok(Reply::KeepAlive(KeepAlive::Expired)) => Outcome::Refused,
                    Ok(_) => Outcome::Succeeded,
                    Err(_) => Outcome::Failed,
                };
                observe(&shared.counters.renewals, outcome, 1);
            }
            Kind::Acquire(names) => {
                let (won, failed) = match result {
                    Ok(Reply::Acquired(Acquired::Judged { outcomes, .. })) => {
                        (outcomes.iter().filter(|judged| matches!(judged, Judged::Won { .. })).count(), 0)
                    }
                    Ok(_) => (0, 0),
                    Err(_) => (0, names),
                };

                observe(&shared.counters.acquires, Outcome::Succeeded, won);
                observe(&shared.counters.acquires, Outcome::Refused, names.saturating_sub(won + failed));
                observe(&shared.counters.acquires, Outcome::Failed, failed);
            }
            Kind::Other => {}
        }
    }
}
