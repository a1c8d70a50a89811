//! Finds the owners of leases, and the remaining time of their sessions. If etcd has revoked a session too
//! early, both come from its guard; see `guard.rs`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use simba_backend::{LeaseName, Owner, Owners, Ownership};
use tokio::task::JoinSet;
use tonic::Status;

use crate::{
    context::{Context, Seen},
    failure::{Fault, is_over},
    layout::{CHUNK, session_of},
    records::{LastTerm, SessionRecord},
    rpc::{Client, KeyValue, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, get, get_all, read_at},
};

/// A session, or the guard that it has left.
#[derive(Clone, Debug)]
pub(crate) struct OwnerSession {
    pub(crate) owner: Option<Arc<Owner>>,
    /// Its remaining time in whole seconds, rounded down. Below zero it has expired, and etcd is about to
    /// revoke it.
    left: i64,
    granted: i64,
}

impl OwnerSession {
    pub(crate) fn at_least(&self) -> Duration {
        Duration::from_secs(self.left.max(0).unsigned_abs())
    }

    /// The remaining time, rounded up so that an attempt at that time finds the session expired.
    pub(crate) fn at_most(&self) -> Duration {
        let seconds = if self.left < 0 { 0 } else { (self.left + 1).min(self.granted.max(1)) };
        Duration::from_secs(seconds.unsigned_abs())
    }

    pub(crate) fn renewed_ago(&self) -> Duration {
        Duration::from_secs((self.granted - self.left.max(0)).max(0).unsigned_abs())
    }
}

/// Looks up the sessions that are alive, or whose node may still believe so.
pub(crate) async fn owners(
    context: &Context,
    client: &mut Client,
    sessions: &BTreeSet<i64>,
) -> Result<BTreeMap<i64, OwnerSession>, Status> {
    let mut found = living(context, client, sessions).await?;
    let gone: Vec<i64> = sessions.iter().copied().filter(|session| !found.contains_key(session)).collect();
    let keys = gone.iter().map(|session| context.layout.guard(*session)).collect();
    let guards = gone.into_iter().zip(read(client, keys).await?);
    let guards: Vec<(i64, KeyValue)> = guards.filter_map(|(id, guard)| Some((id, guard?))).collect();
    let times = times(client, guards.iter().map(|(_, guard)| guard.lease)).await?;
    for (session, guard) in guards {
        let (left, granted) = times.get(&guard.lease).map_or((-1, 0), |time| (time.ttl, time.granted_ttl));
        let owner = SessionRecord::read(&guard).ok().map(|record| record.owner);
        found.insert(session, OwnerSession { owner, left, granted });
    }
    Ok(found)
}

/// Reads the last terms of `names`, and then the counters of their sessions.
pub(crate) async fn owners_of(
    context: &Context,
    mut client: Client,
    names: &[LeaseName],
) -> Result<Owners, Fault> {
    let records = client.txn(names.iter().map(|name| get(&context.layout.record(name))).collect()).await?;
    let revision = records.header.as_ref().ok_or("a response has no header")?.revision;

    let mut terms = Vec::new();
    for (index, name) in names.iter().enumerate() {
        let last = read_at(&records.responses, index).first().map(LastTerm::read).transpose()?;
        terms.extend(last.and_then(|last| Some((name, last.token, last.owner?))));
    }

    let sessions: BTreeSet<i64> = terms.iter().map(|&(.., session)| session).collect();
    let times = living(context, &mut client, &sessions).await?;
    let counters =
        client.txn(times.keys().map(|&id| get_all(&context.layout.counters(id))).collect()).await?;

    let mut unchanged = BTreeMap::new();
    for (index, (&session, time)) in times.iter().enumerate() {
        // A version from after the first read may not include those terms.
        let seen = Seen::new(revision, read_at(&counters.responses, index));
        if seen.change.is_some_and(|(_, written)| written <= revision) {
            unchanged.insert(session, (seen.version, time.at_most()));
        }
    }

    let ownership = |(name, token, session): (&LeaseName, _, i64)| {
        let &(version, remaining) = unchanged.get(&session)?;
        Some((name.clone(), Ownership::new(token, session_of(session), version, remaining)))
    };
    Ok(terms.into_iter().filter_map(ownership).collect())
}

async fn living(
    context: &Context,
    client: &mut Client,
    sessions: &BTreeSet<i64>,
) -> Result<BTreeMap<i64, OwnerSession>, Status> {
    // Copy the cached owners first: the cache may be cleared during this call, and a missing owner would look
    // like no owner.
    let remembered = sessions.iter().filter_map(|session| Some((*session, context.owner(*session)?)));
    let mut known: BTreeMap<i64, Arc<Owner>> = remembered.collect();

    let unknown: Vec<i64> = sessions.iter().copied().filter(|session| !known.contains_key(session)).collect();
    let keys = unknown.iter().map(|session| context.layout.session(*session)).collect();
    for (session, record) in unknown.into_iter().zip(read(client, keys).await?) {
        if let Some(Ok(record)) = record.as_ref().map(SessionRecord::read) {
            context.set_owner(session, Arc::clone(&record.owner));
            known.insert(session, record.owner);
        }
    }

    let times = times(client, sessions.iter().copied()).await?;
    let living = times.into_values().filter(|time| time.ttl >= 0).map(|time| {
        let owner = known.remove(&time.id);
        (time.id, OwnerSession { owner, left: time.ttl, granted: time.granted_ttl })
    });
    Ok(living.collect())
}

async fn read(client: &mut Client, keys: Vec<String>) -> Result<Vec<Option<KeyValue>>, Status> {
    let mut found = Vec::with_capacity(keys.len());
    for part in keys.chunks(CHUNK) {
        let success = part.iter().map(|key| get(key)).collect();
        let response = client.txn(success).await?;
        found.extend((0..part.len()).map(|n| read_at(&response.responses, n).first().cloned()));
    }
    Ok(found)
}

/// The remaining times of leases. An expired lease is missing, or has a time below zero.
async fn times(
    client: &Client,
    leases: impl Iterator<Item = i64>,
) -> Result<BTreeMap<i64, LeaseTimeToLiveResponse>, Status> {
    let mut asked: JoinSet<Result<LeaseTimeToLiveResponse, Status>> = JoinSet::new();
    for id in leases {
        let mut client = client.clone();
        asked.spawn(async move { client.call(LeaseTimeToLiveRequest { id }).await });
    }
    let mut times = BTreeMap::new();
    while let Some(time) = asked.join_next().await {
        match time {
            Ok(Ok(time)) => drop(times.insert(time.id, time)),
            Ok(Err(error)) if is_over(&error) => {}
            Ok(Err(error)) => return Err(error),
            Err(error) => return Err(Status::unknown(error.to_string())),
        }
    }
    Ok(times)
}
