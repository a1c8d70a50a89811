//! Who leads an election, seen from any of its nodes, and the address that the leader publishes for them.

use simba_backend::{FencingToken, LeaseRecord, Owner};
use simba_core::Instant;
use std::{sync::Arc, time::Duration};
use tokio::sync::Mutex;

use super::{contender::Contender, term::Term};
use crate::{
    client::{Simba, process},
    driver::Event,
    error::Error,
    runtime::wait::lock,
};

/// How long a reply of the store serves further callers. A standby that redirects every request then costs
/// the store one read a second, and learns of a new leader almost at once.
const LEADER_CACHE_TIME: Duration = Duration::from_secs(1);

/// Who leads an election; see [`Election::leader`](crate::Election::leader).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leader {
    /// The leading process: its node label (`leader.owner.node`), host, process id and version.
    pub owner: Arc<Owner>,
    /// The fencing token of its term.
    pub token: FencingToken,
    /// Whether this client leads.
    pub is_this_client: bool,
    /// The address that it [advertises](crate::Builder::advertise), always of the term with this token.
    /// `None` if it has none, or has not published it yet.
    pub address: Option<Arc<str>>,
}

/// The last reply of the store. Locked while a call is under way, so that callers share it.
#[derive(Debug, Default)]
pub(super) struct LastReply(Mutex<Option<Reply>>);

#[derive(Debug)]
struct Reply {
    asked_at: Instant,
    /// A failure is kept too: otherwise the callers would wait for a dead store one after the other.
    record: Result<Option<Lease>, Error>,
}

/// A lease, and the address of its term.
type Lease = (LeaseRecord, Option<Arc<str>>);

impl LastReply {
    async fn record(&self, client: &Simba, contender: &Contender) -> Result<Option<Lease>, Error> {
        let called_at = client.now();
        let mut last = self.0.lock().await;
        if let Some(reply) = &*last
            && called_at.saturating_since(reply.asked_at) < LEADER_CACHE_TIME
        {
            return reply.record.clone();
        }

        let asked_at = client.now();
        let mut record =
            client.inspect().who(contender.name.as_str()).await.map(|found| found.map(|lease| (lease, None)));
        if let Ok(Some((lease, address))) = &mut record {
            // The address of a term never changes. Without one the leader is still known.
            *address = match last.as_ref().map(|reply| &reply.record) {
                Some(Ok(Some((known, Some(address))))) if known.token == lease.token => {
                    Some(Arc::clone(address))
                }
                _ => client.inspect_unchecked().address(lease).await.unwrap_or_default(),
            };
        }

        *last = Some(Reply { asked_at, record: record.clone() });
        record
    }

    pub(super) async fn leader(
        &self,
        client: &Simba,
        contender: &Contender,
    ) -> Result<Option<Leader>, Error> {
        client.shared().check()?;
        if let Some(leader) = this_client(client, contender) {
            return Ok(Some(leader));
        }

        let record = self.record(client, contender).await?;
        // This client may have won meanwhile.
        if let Some(leader) = this_client(client, contender) {
            return Ok(Some(leader));
        }

        let session = lock(&client.shared().engine).session().id;
        Ok(record.and_then(|(LeaseRecord { token, held, .. }, address)| {
            // The store keeps a lease for this client until its ended term is handed over.
            let held = held.filter(|held| Some(held.session) != session)?;
            Some(Leader { owner: held.owner, token, is_this_client: false, address })
        }))
    }
}

fn this_client(client: &Simba, contender: &Contender) -> Option<Leader> {
    let token = contender.leadership().term()?.token();
    Some(Leader {
        owner: Arc::new(process(client.node().clone(), client.shared().store.profile.releases_silently)),
        token,
        is_this_client: true,
        address: client.address(),
    })
}

/// Publishes the address for each term of an election. It never returns.
pub(super) async fn advertise(client: Simba, contender: Arc<Contender>, address: Arc<str>) {
    let inspector = client.inspect_unchecked();
    let renew = client.timing().renew();
    let mut published = None;
    let mut failures = 0_u32;

    loop {
        let changed = contender.changed();
        let term = contender.leadership().term().map(Term::token);
        let Some(token) = term.filter(|_| term != published) else {
            changed.await;
            continue;
        };

        let Err(error) = inspector.advertise(&contender.name, token, &address).await else {
            published = term;
            failures = 0;
            continue;
        };

        if failures == 0 {
            let event = Event::NotAdvertised { name: contender.name.clone(), why: error.to_string().into() };
            client.shared().events.publish(event);
        }
        failures = failures.saturating_add(1);

        let backoff = renew / 32 * (1 << failures.min(7));
        tokio::select! {
            biased;
            () = changed => {}
            () = client.shared().sleep_on_clock(backoff) => {}
        }
    }
}
