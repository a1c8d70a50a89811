//! Keeps the names of a session from others when etcd ends the session too early.
//!
//! # The problem
//! Only the etcd leader measures the time of a lease, and it revokes expired leases. A leader that was paused
//! while the others elected a new one resumes with its old timers. By those, every session has expired that
//! it has not heard from for a lease duration, and its successor applies its revocations. So a session that
//! was just renewed is revoked: its node still relies on the renewal, but its names are free. Since 3.4.31
//! and 3.5.13 a leader first checks whether it still leads, unless it has just ticked, which is the first
//! thing it does after a pause. 3.5.16 revoked sessions after 2 of 40 pauses, and 3.4.23 after 4 of 40.
//!
//! # What does not help
//! * A longer lease, or more renewals: a leader may stand still for any time.
//! * To wait a lease time for every name that was not released: every crashed node would be replaced that
//!   much later.
//! * To attach all that a session owns to a new lease each time: a renewal would grow with the number of
//!   leases.
//! * To write something in each renewal: nodes that only live would fill the database with revisions.
//!
//! # The idea
//! A leader revokes only leases that it knows, and a replaced leader knows no lease that was granted after
//! it. So each session has a guard: one key `g/SESSION`, attached to a lease that was granted in the current
//! term of Raft.
//! * A renewal counts only if its transaction finds the guard there. The first renewal after a change of the
//!   leader grants a new lease for the guard, which makes one revision.
//! * `l/NAME` tells the session that owns a name, or owned it and did not release it. If the name has no
//!   holder, the transaction of the next owner compares that the guard of that session is gone.
//!
//! At first the guard is attached to the session's own lease, and costs nothing. The term that is noted for a
//! lease had begun before the lease was requested. The true term may be later, and then the session gets a
//! new guard without need.
//!
//! # Its limits
//! * A session that was ended too early stays over. Its node learns that at its next renewal.
//! * Its names are free when the guard expires: at most a lease time after its last renewal, or after the
//!   last change of the leader, which begins every lease again.
//! * A full database grants no lease, while names can still be acquired. After a change of the leader no
//!   renewal counts there, and sessions end.

use crate::{
    context::{Context, GuardLease},
    failure::Fault,
    layout::{Layout, new_lease},
    relay::{self, Renewed},
    rpc::{
        Client, LeaseGrantRequest, RequestOp, TxnRequest, TxnResponse, attached_to, delete, exists, get,
        nested, put, read_at,
    },
};

/// What the transaction of a renewal does with the guard.
#[derive(Clone, Debug)]
pub(crate) enum GuardRenewal {
    /// The guard stays on a lease of this Raft term, which was renewed.
    Stays(GuardLease),
    /// The guard moves to a new lease, provided that it is still on `from`: a delayed transaction must not
    /// move it back to an older lease. `value` shows operators the owner once the session is gone.
    Moves { from: i64, to: GuardLease, value: Vec<u8> },
    /// There is nothing to guard.
    Unneeded,
    /// The cached guard has a later Raft term than the reply to the renewal. So that reply is stale, or the
    /// cluster was restored from a backup and has restarted its terms.
    Overtaken,
}

/// Renews the lease of the guard, or grants a new one. `term` is that of the session's own renewal.
pub(crate) async fn renew(
    context: &Context,
    client: &mut Client,
    session: i64,
    term: u64,
    seconds: i64,
) -> Result<GuardRenewal, Fault> {
    if seconds <= 0 {
        return Ok(GuardRenewal::Unneeded);
    }

    let guard = context.session(session, |known| known.guard);
    if guard.is_some_and(|guard| guard.term > term) {
        return Ok(GuardRenewal::Overtaken);
    }
    if let Some(guard) = guard.filter(|guard| guard.term == term) {
        // The session's own lease has just been renewed.
        if guard.id == session || is_renewed(relay::renew(client, guard.id).await?, term, seconds) {
            return Ok(GuardRenewal::Stays(guard));
        }
    }

    let record = client.get(&context.layout.session(session)).await?;
    let Some(record) = record else { return Ok(GuardRenewal::Unneeded) };
    let lease = new_lease()?;
    let ttl = seconds + relay::spare_seconds(client).await?;
    client.call(LeaseGrantRequest { ttl, id: lease }).await?;

    let from = guard.map_or(0, |guard| guard.id);
    // The transaction may time out and still commit later. So the next renewal must not rely on the guard's
    // old lease.
    context.session(session, |known| known.guard = Some(GuardLease { id: from, term: 0 }));
    Ok(GuardRenewal::Moves { from, to: GuardLease { id: lease, term }, value: record.value })
}

/// Whether the leader of this term has renewed a lease for that long.
fn is_renewed(renewed: Renewed, term: u64, seconds: i64) -> bool {
    renewed.ttl >= seconds && renewed.by.is_some_and(|seat| seat.term == term)
}

impl GuardRenewal {
    /// Its part of the transaction. It always holds a write, because etcd commits nothing else.
    pub(crate) fn part(&self, layout: &Layout, session: i64) -> RequestOp {
        let guard = layout.guard(session);
        let nothing = delete(&layout.nothing());
        let (compare, success) = match self {
            Self::Stays(lease) => (vec![attached_to(&guard, lease.id)], nothing.clone()),
            Self::Moves { from, to, value } => {
                // An expired session needs no guard.
                let compare = vec![attached_to(&guard, *from), exists(&layout.session(session))];
                (compare, put(&guard, value.as_slice(), to.id))
            }
            Self::Unneeded | Self::Overtaken => return nothing,
        };
        nested(TxnRequest { compare, success: vec![success], failure: vec![nothing, get(&guard)] })
    }

    /// Whether the renewal counts, by the result of this part. Remembers where the guard is.
    pub(crate) fn holds(&self, context: &Context, session: i64, part: Option<&TxnResponse>) -> bool {
        let holds = part.is_some_and(|part| part.succeeded);
        let guard = match self {
            Self::Stays(guard) | Self::Moves { to: guard, .. } if holds => Some(*guard),
            Self::Stays(_) | Self::Moves { .. } => {
                let found = part.and_then(|part| read_at(&part.responses, 1).first());
                // The Raft term of this lease is unknown.
                Some(GuardLease { id: found.map_or(0, |kv| kv.lease), term: 0 })
            }
            Self::Unneeded => return true,
            Self::Overtaken => None,
        };
        context.session(session, |known| known.guard = guard);
        holds
    }
}
