//! The queue of a lease, as transactions see it: the keys `q/NAME/SESSION`. The head of `layout.rs` explains
//! them.

use std::collections::{BTreeSet, HashMap};

use simba_backend::LeaseName;
use simba_connect::{
    STALLED,
    queue::{Place, Places, Position, Reservation},
};
use tokio::time::sleep;
use tonic::Status;

use crate::{
    layout::{Layout, session_at},
    records::LastTerm,
    rpc::{
        Client, Compare, KeyValue, RangeRequest, TxnRequest, TxnResponse, behind, delete, get, get_range,
        made_at, nested, nested_at, none, none_made_before, not_made_at, not_written_after, put,
        range_request::{SortOrder, SortTarget},
        read_at, when,
    },
};

/// How an acquire treats the queues of its names.
#[derive(Clone, Debug)]
pub(crate) enum AcquireMode<'a> {
    /// The session waits for all names except these, and joins the queue of each name that it is refused.
    Waits(BTreeSet<&'a LeaseName>),
    /// The session waits for no name. It may take these names, whose reservation for others has run out.
    Tries(HashMap<LeaseName, ReservedName>),
}

impl AcquireMode<'_> {
    pub(crate) fn waits(&self, name: &LeaseName) -> bool {
        matches!(self, Self::Waits(once) if !once.contains(name))
    }

    /// Prepares the acquire of one name. If the session waits, it may have a place from now on.
    pub(crate) fn plan(&self, places: &Places, lease: i64, name: &LeaseName) -> QueuePlan {
        let position = places.position(lease, name);
        let waits = self.waits(name);
        let has_place = position.is_some();
        let joins = waits && places.begin_join(lease, name);
        let reservation = places.reservation(lease, name, |own| own.filter(Reservation::has_begun));
        let Position { place, ahead } = position.unwrap_or_default();
        let condition = if let Self::Tries(overdue) = self
            && let Some(kept) = overdue.get(name)
        {
            Condition::NoTermSince(kept.free_at, Some(kept.first.clone()))
        } else if let Some(Reservation { version, is_first, .. }) = reservation {
            Condition::NoTermSince(version, ahead.filter(|_| !is_first).map(|first| first.key))
        } else if let Some(place) = place {
            Condition::IsFirst(place.created, ahead)
        } else if waits && !joins {
            Condition::None
        } else {
            Condition::NobodyWaits
        };
        QueuePlan { joins, has_place, condition }
    }
}

/// How an acquire treats the queue of one name.
#[derive(Clone, Debug)]
pub(crate) struct QueuePlan {
    /// Whether the session joins the queue if it is refused.
    pub(crate) joins: bool,
    /// Whether it may have a place already, which it gives up when it gets the lease.
    pub(crate) has_place: bool,
    pub(crate) condition: Condition,
}

/// When a session may take a free lease.
#[derive(Clone, Debug)]
pub(crate) enum Condition {
    /// At once. The session waits for more leases than it may have places.
    None,
    NobodyWaits,
    /// Nobody has joined the queue before this session, which did so at this revision. The place was ahead of
    /// it.
    IsFirst(i64, Option<Place>),
    /// No term has begun since this revision. The key is the place of a session that has missed its turn.
    NoTermSince(i64, Option<String>),
}

/// A free name that is reserved for its queue.
#[derive(Clone, Debug)]
pub(crate) struct ReservedName {
    /// A revision at which it was free.
    pub(crate) free_at: i64,
    /// The first place of the queue. Empty for a session that waits.
    first: String,
}

impl ReservedName {
    /// The session for which the name is reserved.
    pub(crate) fn session(&self) -> Option<i64> {
        session_at(&self.first)
    }
}

/// The first or the last places of a queue, or of a sample of it: only their keys and revisions, and on etcd
/// 3.7 not their leases.
pub(crate) fn places(queue: &str, order: SortOrder, limit: i64) -> RangeRequest {
    RangeRequest {
        range_end: behind(queue),
        key: queue.into(),
        limit,
        sort_order: order.into(),
        sort_target: SortTarget::Create.into(),
        keys_only: true,
        ..RangeRequest::default()
    }
}

/// Compares that a name is free, and not kept from the session. etcd stops at the first comparison that
/// fails. So the one that reads the whole queue comes last.
pub(crate) fn is_open(layout: &Layout, lease: i64, name: &LeaseName, condition: &Condition) -> Vec<Compare> {
    let mut compare: Vec<Compare> = vec![made_at(&layout.holder(name), 0)];
    match condition {
        Condition::None => {}
        Condition::NobodyWaits => {
            compare.extend(layout.queue_samples(lease, name).map(|sample| none(&sample)))
        }
        Condition::IsFirst(joined, ahead) => {
            compare.extend(ahead.iter().map(|place| not_made_at(&place.key, place.created)));
            compare
                .extend(layout.queue_samples(lease, name).map(|sample| none_made_before(&sample, *joined)));
        }
        // Each term writes the record.
        Condition::NoTermSince(free_at, _) => compare.push(not_written_after(&layout.record(name), *free_at)),
    }
    compare
}

/// The transaction that runs if a name is held or reserved. A waiting session joins the queue, unless it is
/// the owner. Any other reads the first place, which it may have to pass.
pub(crate) fn refusal(layout: &Layout, lease: i64, name: &LeaseName, plan: &QueuePlan) -> TxnRequest {
    let place: String = layout.place(lease, name);
    let is_free = TxnRequest { compare: vec![made_at(&layout.holder(name), 0)], ..TxnRequest::default() };
    let success = if plan.joins {
        let join = TxnRequest {
            compare: vec![made_at(&place, 0), made_at(&layout.owned(lease, name), 0)],
            success: vec![put(&place, "", lease)],
            failure: vec![get(&place)],
        };
        vec![nested(is_free), nested(join)]
    } else {
        let first = vec![get_range(places(&layout.queue(name), SortOrder::Ascend, 1))];
        vec![nested(TxnRequest { success: first, ..is_free })]
    };
    TxnRequest { success, ..TxnRequest::default() }
}

/// The result of a `refusal` in a transaction with this revision.
#[derive(Debug, Default)]
pub(crate) struct Refusal {
    /// The revision of the session's place in the queue.
    pub(crate) joined: Option<i64>,
    pub(crate) kept: Option<ReservedName>,
}

impl Refusal {
    pub(crate) fn read(result: Option<&TxnResponse>, revision: i64) -> Self {
        let Some(result) = result else { return Self::default() };
        let joined = nested_at(&result.responses, 1).and_then(|join| {
            let place = read_at(&join.responses, 0).first().map(|place| place.create_revision);
            if join.succeeded { Some(revision) } else { place }
        });
        let free = nested_at(&result.responses, 0).filter(|free| free.succeeded);
        let first = free.map(|free| read_at(&free.responses, 0).first().map_or_default(KeyValue::key_text));
        Self { joined, kept: first.map(|first| ReservedName { free_at: revision, first }) }
    }
}

/// Removes the first place of a queue if it is older than the revision `joined`, and no term begins after
/// `free_at`.
pub(crate) async fn pass_first(
    mut client: Client,
    layout: &Layout,
    name: &LeaseName,
    joined: i64,
    free_at: i64,
) -> Result<bool, Status> {
    let record: String = layout.record(name);
    let mut compare: Vec<Compare> = vec![not_written_after(&record, free_at)];
    let success = vec![get_range(places(&layout.queue(name), SortOrder::Ascend, 1)), get(&record)];
    let found: TxnResponse = client.call(when(compare.clone(), success)).await?;

    let first: Option<&KeyValue> = read_at(&found.responses, 0).first();
    let Some(first) = first.filter(|first| first.create_revision < joined) else { return Ok(false) };

    let key: String = first.key_text();
    compare.push(made_at(&key, first.create_revision));
    // While the guard of the last owner lasts, nobody can take the lease.
    let owner: Option<i64> =
        read_at(&found.responses, 1).first().and_then(|last| LastTerm::read(last).ok()?.owner);
    compare.extend(owner.map(|owner| made_at(&layout.guard(owner), 0)));

    sleep(STALLED).await;
    Ok(client.call(when(compare, vec![delete(&key)])).await?.succeeded)
}
