//! Spreads what a session owns over several leases of etcd.
//!
//! # The problem
//! Since 3.4.44, 3.5.30 and 3.6.11 etcd checks more for a user who is not root. Before a write that attaches
//! a key to a lease, it checks whether the user may write every key that is attached to it already. All
//! members do that, and nothing else meanwhile. So with one lease for a session, 2,000 names keep a cluster
//! busy for half a minute.
//!
//! # The idea
//! The session's own lease carries the keys of a few names. The keys of others are attached to further
//! leases, each for a few names: the carriers. The session renews them together with its own. They hold
//! nothing that safety depends on: if one ends too early, the guard of the session still keeps its names from
//! others (see `guard.rs`). The session then puts the names back as if an operator had deleted them.
//!
//! `o/SESSION/NAME` is attached to the carrier of its name, so the cache of carriers can be rebuilt from
//! etcd.
//!
//! # Its limits
//! * Without a login, and for root, etcd checks nothing. There the session's own lease carries everything.

use std::collections::BTreeSet;

use tonic::Status;

use crate::{
    context::Context,
    failure::is_over,
    layout::{CHUNK, new_lease},
    rpc::{
        Client, KeyValue, LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, RangeRequest,
        exists, put, when,
    },
};

/// How many names the session's own lease carries: more keys are attached to it than those of names.
const OWN: usize = 8;

/// Chooses a carrier for each transaction. `sizes` has the number of new names in each.
pub(crate) async fn carriers(
    context: &Context,
    client: &mut Client,
    session: i64,
    sizes: &[usize],
) -> Result<Vec<i64>, Status> {
    if !context.config.has_checked_user() {
        return Ok(vec![session; sizes.len()]);
    }

    let mut carried = context.session(session, |own| own.holdings.carried().clone());
    carried.entry(session).or_default();
    let mut found = Vec::with_capacity(sizes.len());

    if sizes.iter().sum::<usize>() > OWN && !context.session(session, |own| own.has_counters) {
        make_counters(context, client, session).await?;
    }

    for size in sizes {
        let has_room =
            |(id, names): &(&i64, &usize)| **names + size <= if **id == session { OWN } else { CHUNK };
        let room = carried.iter().find(has_room).map(|(id, _)| *id);
        let carrier = match room {
            Some(carrier) => carrier,
            None => {
                let new = grant(client, session).await?;
                // The next call may need it, even if this one wins nothing.
                context.session(session, |own| own.holdings.add_carrier(new));
                new
            }
        };

        *carried.entry(carrier).or_default() += size;
        found.push(carrier);
    }

    Ok(found)
}

/// Creates the counters of a session at once. A write to one that exists need not name its lease, and so is
/// not checked.
async fn make_counters(context: &Context, client: &mut Client, session: i64) -> Result<(), Status> {
    let counters = (0..CHUNK).map(|n| put(&context.layout.counter(session, n), "", session));
    let compare = vec![exists(&context.layout.session(session))];
    let request = when(compare, counters.collect());
    let made = client.call(request).await?.succeeded;
    context.session(session, |own| own.has_counters = made);
    Ok(())
}

/// A new carrier, which lives as long as the session without a renewal.
async fn grant(client: &mut Client, session: i64) -> Result<i64, Status> {
    let time = client.call(LeaseTimeToLiveRequest { id: session }).await?;
    let id = new_lease().map_err(|failure| Status::internal(failure.message))?;
    client.call(LeaseGrantRequest { ttl: time.granted_ttl.max(1), id }).await?;
    Ok(id)
}

/// Call this when etcd reports a missing lease. Fails if the session is alive: then a carrier was missing,
/// and the next call chooses others.
pub(crate) async fn must_be_over(context: &Context, client: &Client, session: i64) -> Result<(), Status> {
    let read = RangeRequest { key: context.layout.session(session).into(), ..RangeRequest::default() };
    if client.clone().call(read).await?.kvs.is_empty() {
        return Ok(());
    }
    Err(Status::unavailable("etcdserver: a lease has ended to which names should be attached"))
}

/// Revokes the carriers of a session that is over. `owned` are its keys `o/SESSION/NAME`, read with their
/// values: etcd 3.7 omits the lease from a keys-only read.
pub(crate) async fn free(client: &mut Client, owned: &[KeyValue]) -> Result<(), Status> {
    let carriers: BTreeSet<i64> = owned.iter().map(|key| key.lease).filter(|lease| *lease != 0).collect();
    for id in carriers {
        match client.call(LeaseRevokeRequest { id }).await {
            Err(error) if !is_over(&error) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
