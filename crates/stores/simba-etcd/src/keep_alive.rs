//! Renews a session, and tells its owner what has changed. The head of `layout.rs` explains the transaction
//! that proves a renewal.

use std::time::Duration;

use simba_backend::{FencingToken, Grant, KeepAlive, LeaseName, Owned, Version, renewal::Proof};
use simba_connect::{Deadline, Era, Sampler};
use tonic::Status;

use crate::{
    context::{Context, Seen, SessionMemory},
    failure::Fault,
    guard::{self, GuardRenewal},
    layout::Layout,
    lease::own,
    records::{Parsed, SessionRecord, grants},
    relay::{renew, seat},
    rpc::{
        Client, RequestOp, TxnRequest, TxnResponse, delete, get, get_all, made_at, nested, nested_at,
        none_written_since, not_made_at, put, read_at, when, written_at,
    },
};

/// The most renewals in one call. It renews again if the etcd leader changes meanwhile, or if an operator has
/// deleted a lease.
const TRIES: u32 = 4;

pub(crate) async fn keep_alive(
    context: &Context,
    mut client: Client,
    lease: i64,
    known: Option<Version>,
    deadline: Deadline,
) -> Result<KeepAlive, Fault> {
    for _ in 0..TRIES {
        let renewed = renew(&mut client, lease).await?;
        let answer = renewed.answer();
        let term = answer.by().map_or(0, |seat| seat.term);
        let guard = guard::renew(context, &mut client, lease, term, renewed.ttl).await?;

        // If the caller knows another version, or nothing is remembered, everything counts as changed.
        let (seen, sample) = context.session(lease, |own| {
            let is_intact = !own.carriers.has_lost() && own.suspects.is_empty();
            (own.seen.filter(|_| is_intact), own.holdings.sample())
        });
        let seen = seen.filter(|seen| Some(seen.version) == known);

        let committed = client.call(proof(&context.layout, lease, &guard, seen, &sample)).await?;
        let record = read_at(&committed.responses, SESSION).first();
        let proof = answer.and(seat(&client, committed.header.as_ref()), record.is_some());

        let revision = committed.header.as_ref().map_or(0, |header| header.revision);
        if seen.is_some_and(|seen| revision < seen.revision) {
            // Somebody has restored a backup from before that.
            context.session(lease, SessionMemory::forget_leases);
            continue;
        }

        let (time, record) = match (proof, record) {
            (Proof::Lives(time), Some(record)) => (time, record),
            (Proof::Nothing, _) => continue,
            (Proof::Over, _) | (Proof::Lives(_), None) => {
                context.session(lease, SessionMemory::forget_leases);
                return Ok(KeepAlive::Expired);
            }
        };
        if !guard.holds(context, lease, nested_at(&committed.responses, GUARD)) {
            continue;
        }

        let remaining = time.min(SessionRecord::read(record)?.granted);
        let owned = owned(context, lease, &committed, sample)?;

        // The renewal is proven. These reads wait behind acquires in the member's queue, and the next
        // keep-alive can finish them.
        let restored = tokio::time::timeout(deadline.left() / 2, put_back(context, &mut client, lease)).await;
        if restored.unwrap_or(Ok(false))? {
            continue;
        }

        renew_carriers(context, &client, lease, remaining / 2);
        return Ok(KeepAlive::Alive { remaining, owned });
    }

    Err(Status::unavailable("etcdserver: leader changed while a session was renewed").into())
}

// The places in the response to `proof`. The last two are there only if something has changed.
const GUARD: usize = 0;
const SESSION: usize = 1;
const COUNTERS: usize = 2;
const OWNED: usize = 3;

/// The transaction that proves that the current leader has done the renewal before it.
fn proof(
    layout: &Layout,
    lease: i64,
    guard: &GuardRenewal,
    seen: Option<Seen>,
    sample: &[(LeaseName, FencingToken)],
) -> TxnRequest {
    let revision = seen.map_or(0, |seen| seen.revision + 1);
    let mut compare = vec![none_written_since(&layout.counters(lease), revision)];
    if let Some((counter, at)) = seen.and_then(|seen| seen.change) {
        compare.push(written_at(&layout.counter(lease, counter.into()), at));
    }
    let held = |(name, token): &(_, _)| made_at(&layout.holder(name), Era::transaction(*token));
    compare.extend(sample.iter().map(held));
    let guard = guard.part(layout, lease);
    let session = get(&layout.session(lease));
    let changed = [get_all(&layout.counters(lease)), get_all(&layout.all_owned(lease))];
    let success = vec![guard, session];
    TxnRequest { compare, failure: [&success[..], &changed].concat(), success }
}

/// Renews the carriers of a session that was just renewed.
fn renew_carriers(context: &Context, client: &Client, lease: i64, limit: Duration) {
    let (renewals, carriers) = context.session(lease, |own| {
        let carriers = own.holdings.carried().keys().copied().filter(|carrier| *carrier != lease);
        (own.carriers.clone(), carriers.collect())
    });
    renewals.start(client, carriers, limit);
}

/// Restores the suspects that nobody has taken from the session: an operator has deleted them, or their
/// carrier has expired. Returns whether there were any.
async fn put_back(context: &Context, client: &mut Client, lease: i64) -> Result<bool, Status> {
    let grant = |(name, token): (&LeaseName, &FencingToken)| Grant { name: name.clone(), token: *token };
    let next = |own: &mut SessionMemory| own.suspects.iter().take(Sampler::SIZE).map(grant).collect();
    let mut any = false;
    loop {
        let part: Vec<Grant> = context.session(lease, next);
        if part.is_empty() {
            return Ok(any);
        }
        let missed = missed(&context.layout, client, lease, &part).await?;
        if !missed.is_empty() {
            any = true;
            client.txn(missed).await?;
            context.session(lease, |own| own.look_again(&part));
        }
        context.session(lease, |own| part.iter().for_each(|grant| own.clear_suspect(grant)));
    }
}

/// The operations that notify a session of leases that an operator has deleted. They skip leases that the
/// session has released.
async fn missed(
    layout: &Layout,
    client: &mut Client,
    lease: i64,
    sample: &[Grant],
) -> Result<Vec<RequestOp>, Status> {
    // One of the comparisons has failed, and etcd does not tell which.
    let each = |Grant { name, .. }: &Grant| {
        [get(&layout.holder(name)), get(&layout.owned(lease, name)), get(&layout.record(name))]
    };
    let found = client.txn(sample.iter().flat_map(each).collect()).await?.responses;

    let gone = sample.iter().enumerate().filter(|(n, Grant { token, .. })| {
        let revision = Era::transaction(*token);
        let [holder, owned, record] = [0, 1, 2].map(|at| read_at(&found, n * 3 + at).first());

        let is_unreleased = [owned, record].into_iter().flatten().any(|key| key.mod_revision == revision);
        is_unreleased && holder.is_none_or(|holder| holder.create_revision != revision)
    });
    Ok(gone.map(|(n, Grant { name, token })| give_back(layout, lease, n, name, *token)).collect())
}

/// Puts the `n`-th lease that is gone back into the session's list, as a later term that the owner does not
/// know. So the owner ends its own term, and then releases this one. Until then nobody else gets the name. If
/// somebody has it already, it goes from the list.
fn give_back(layout: &Layout, lease: i64, n: usize, name: &LeaseName, token: FencingToken) -> RequestOp {
    let revision = Era::transaction(token);
    let holder = layout.holder(name);
    let owned = layout.owned(lease, name);
    // Each has a counter of its own, because a transaction must not write a key twice.
    let counter = layout.missed(lease, n);
    let lost = when(
        vec![written_at(&owned, revision), not_made_at(&holder, revision)],
        vec![delete(&owned), put(&counter, "", lease)],
    );
    nested(TxnRequest {
        compare: vec![made_at(&holder, 0), written_at(&layout.record(name), revision)],
        success: own(layout, [lease; 2], name, Era::of(token), put(&counter, "", lease)),
        failure: vec![nested(lost)],
    })
}

/// The session's leases, unless nothing has changed. The version alone would prove nothing: a restored backup
/// may reach the same version with other leases.
fn owned(
    context: &Context,
    lease: i64,
    committed: &TxnResponse,
    sample: Vec<(LeaseName, FencingToken)>,
) -> Parsed<Owned> {
    if committed.succeeded {
        return Ok(Owned::Unchanged);
    }
    let keys = read_at(&committed.responses, OWNED);
    let leases = grants(keys, &context.layout.all_owned(lease))?;
    let revision = committed.header.as_ref().ok_or("a response has no header")?.revision;
    let seen = Seen::new(revision, read_at(&committed.responses, COUNTERS));
    let listed = leases.iter().zip(keys.iter().map(|key| key.lease));
    context.session(lease, |own| {
        own.list(seen, listed);
        own.suspects.extend(sample);
    });
    Ok(Owned::Listed { version: seen.version, leases })
}
