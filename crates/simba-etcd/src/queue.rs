//! The queue of a lease, as transactions see it: the keys `q/NAME/SESSION`. The head of `layout.rs` explains them.

use std::collections::{BTreeSet, HashMap};

use simba_backend::LeaseName;

use crate::{
    context::Context,
    layout::{Layout, session_at},
    places::{Asking, Neighbour, Right},
    rpc::{
        Compare, RangeRequest, TxnRequest, TxnResponse, behind, get, get_range, made_at, nested, nested_at,
        none, none_made_before, not_made_at, not_written_after, put,
        range_request::{SortOrder, SortTarget},
        read_at,
    },
};

/// How an acquire treats the queues of its names.
#[derive(Clone, Debug)]
pub(crate) enum Manner<'a> {
    /// The session waits for all but these, and joins the queues of those that it is refused.
    Waits(BTreeSet<&'a LeaseName>),
    /// It waits for none.
    Tries,
    /// It waits for none, and they were kept for long enough.
    TriesAgain(HashMap<LeaseName, Kept>),
}

impl Manner<'_> {
    pub(crate) fn waits(&self, name: &LeaseName) -> bool {
        matches!(self, Self::Waits(once) if !once.contains(name))
    }

    pub(crate) fn asking(&self, context: &Context, lease: i64, name: &LeaseName) -> Asking {
        let asking = context.places.ask(lease, name, self.waits(name));
        match self {
            Self::Waits(_) | Self::Tries => asking,
            Self::TriesAgain(kept) => match kept.get(name).cloned() {
                Some(Kept { free_at, first }) => {
                    Asking { right: Right::Since(free_at, Some(first)), ..asking }
                }
                None => asking,
            },
        }
    }
}

/// A free name that is kept for those who wait for it.
#[derive(Clone, Debug)]
pub(crate) struct Kept {
    /// A revision at which it was free.
    pub(crate) free_at: i64,
    /// The first place of the queue. Empty for a session that waits.
    first: String,
}

impl Kept {
    /// The session for which it is kept.
    pub(crate) fn session(&self) -> Option<i64> {
        session_at(&self.first)
    }
}

/// The first or the last places of a queue, or of a sample of it: only their keys and revisions, and on etcd 3.7 not their leases.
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

/// Compares that a name is free, and not kept from the session. etcd stops at the first comparison that fails. So the one that reads the
/// whole queue comes last.
pub(crate) fn is_open(layout: &Layout, lease: i64, name: &LeaseName, right: &Right) -> Vec<Compare> {
    let mut compare: Vec<Compare> = vec![made_at(&layout.holder(name), 0)];
    match right {
        Right::Always => {}
        Right::IfNobodyWaits => compare.extend(layout.queue_samples(lease, name).map(|sample| none(&sample))),
        Right::IfFirst(joined, neighbour) => {
            compare.extend(neighbour.iter().map(|Neighbour { key, joined }| not_made_at(key, *joined)));
            compare
                .extend(layout.queue_samples(lease, name).map(|sample| none_made_before(&sample, *joined)));
        }
        // Each term writes the record.
        Right::Since(free_at, _) => compare.push(not_written_after(&layout.record(name), *free_at)),
    }
    compare
}

/// What follows if a name is not open. A session that waits joins the queue, unless it is the owner itself. Any other reads the first
/// place, which it may have to pass.
pub(crate) fn refusal(layout: &Layout, lease: i64, name: &LeaseName, asking: &Asking) -> TxnRequest {
    let place: String = layout.place(lease, name);
    let is_free = TxnRequest { compare: vec![made_at(&layout.holder(name), 0)], ..TxnRequest::default() };
    let success = if asking.joins {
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
    pub(crate) kept: Option<Kept>,
}

impl Refusal {
    pub(crate) fn read(result: Option<&TxnResponse>, revision: i64) -> Self {
        let Some(result) = result else { return Self::default() };
        let joined = nested_at(&result.responses, 1).and_then(|join| {
            let place = read_at(&join.responses, 0).first().map(|place| place.create_revision);
            if join.succeeded { Some(revision) } else { place }
        });
        let first = nested_at(&result.responses, 0).filter(|free| free.succeeded).map(|free| {
            let first = read_at(&free.responses, 0).first();
            first.map(|place| String::from_utf8_lossy(&place.key).into_owned()).unwrap_or_default()
        });
        Self { joined, kept: first.map(|first| Kept { free_at: revision, first }) }
    }
}
