//! Opens and ends sessions.

use std::time::Duration;

use simba_backend::{Effect, Failure, FailureKind, Opened, Owner};

use crate::{
    carrier,
    context::{Context, GuardLease, Seen},
    failure::{Fault, is_over},
    layout::{new_lease, session_of},
    records::SessionRecord,
    relay,
    rpc::{
        Client, LeaseGrantRequest, LeaseRevokeRequest, MemberListRequest, StatusRequest, TxnRequest, delete,
        exists, get, get_all, put, read_at,
    },
    versions,
};

/// The shortest lease of etcd.
const MIN_LEASE: Duration = Duration::from_secs(1);

pub(crate) async fn open(
    context: &Context,
    mut client: Client,
    lease: Duration,
    owner: &Owner,
) -> Result<Opened, Fault> {
    let mut second = client.clone();
    let (refusal, spare) =
        tokio::join!(unsafe_version(context, &mut client), relay::spare_seconds(&mut second));
    if let Some(refusal) = refusal {
        return Err(refusal.into());
    }
    let spare = spare?;

    let id = new_lease()?;
    // etcd takes whole seconds. Rounded up, the leases of a dead node would stay longer than they should.
    let seconds = i64::try_from(lease.max(MIN_LEASE).as_secs()).unwrap_or(i64::MAX);
    let grant = client.call(LeaseGrantRequest { ttl: seconds.saturating_add(spare), id }).await?;
    let granted = lease.min(Duration::from_secs((grant.ttl - spare).max(0).unsigned_abs()));

    let record = SessionRecord::write(granted, owner);
    let keys = [context.layout.session(id), context.layout.guard(id)];
    let success = keys.iter().map(|key| put(key, record.as_str(), id)).collect();
    let opened = client.txn(success).await?;

    context.session(id, |known| {
        known.seen = opened.header.map(|header| Seen::new(header.revision, &[]));
        known.is_complete = true;
        known.guard = Some(GuardLease { id, term: client.term() });
    });

    Ok(Opened { session: session_of(id), granted, remaining: granted })
}

/// Refuses a cluster of a version with faulty leases. If the version cannot be read, `simba doctor` reports
/// it.
async fn unsafe_version(context: &Context, client: &mut Client) -> Option<Failure> {
    if context.config.any_version {
        return None;
    }
    let version = client.call(StatusRequest {}).await.ok()?.version;
    let fault = versions::fault_of_leases(&version)?;
    let count = client.call(MemberListRequest {}).await.ok()?.members.len();
    if count < 2 {
        return None;
    }
    let text = format!(
        "{}: a cluster of {count} members with version {version}: {fault}; upgrade to 3.4.31, 3.5.13, 3.6 or later, or accept the risk \
         with versions=any in the URL",
        context.config.display_name(),
    );
    Some(Failure::new(FailureKind::Unsuitable, Effect::None, text))
}

/// Ends a session, and returns whether there was one.
///
/// The guard is deleted first, so that the names are free as soon as the session is gone. It is deleted again
/// afterwards, because a concurrent renewal may have restored it. If etcd has revoked the session too early,
/// only the guard is left.
pub(crate) async fn end(context: &Context, mut client: Client, lease: i64) -> Result<bool, Fault> {
    // Indexes in the response to `last`.
    const GUARD: usize = 0;
    const OWNED: usize = 2;

    let guard = context.layout.guard(lease);
    let unguard = vec![get(&guard), delete(&guard)];
    // The keys that outlive the session are on carriers, whether or not this client's user needs any.
    let last = [unguard.clone(), vec![get_all(&context.layout.all_owned(lease))]].concat();
    let request = TxnRequest {
        // Another program's lease may have this number.
        compare: vec![exists(&context.layout.session(lease))],
        success: unguard,
        failure: last.clone(),
    };

    let first = client.call(request).await?;
    if !first.succeeded {
        carrier::free(&mut client, read_at(&first.responses, OWNED)).await?;
        return Ok(!read_at(&first.responses, GUARD).is_empty());
    }

    let ended = match client.call(LeaseRevokeRequest { id: lease }).await {
        Ok(_) => true,
        Err(error) if is_over(&error) => false,
        Err(error) => return Err(error.into()),
    };

    let last = client.txn(last).await?;
    carrier::free(&mut client, read_at(&last.responses, OWNED)).await?;
    Ok(ended)
}
