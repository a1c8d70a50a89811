//! Renews leases, also by way of `etcd grpc-proxy`.
//!
//! # The problem
//! A member answers each keep-alive itself. That proxy does not pass keep-alives on. It renews the lease at
//! times of its own, and answers with the next reply that it gets. So an answer may belong to a request from
//! before ours, and a deadline that counts from our sending would be too late. The proxy also drops a request
//! whose stream has ended, and it may ask a different member for each call.
//!
//! # The idea
//! The proxy's answer only says that the lease was renewed. Then a second call asks for the remaining time,
//! which the proxy passes on. That time counts, from the sending.
//!
//! A leader that was replaced without learning of it would answer with a time of its own account. So the
//! second answer counts only from a member that has reported its term before. A member that has reached a
//! term does not follow the leaders of earlier ones. With the transaction that commits in the same term
//! afterwards, this proves what [`Answer`](simba_backend::renewal::Answer) asks for, whichever members the
//! two calls have reached.
//!
//! # How to tell the two
//! A member reports 0 seconds for a lease that does not exist. The proxy ends the stream, or reports less
//! than 0.
//!
//! # Limits
//! * The remaining time is rounded down to seconds. So leases by way of the proxy get one more.
//! * The proxy looks for leases to renew twice a second, and the answer comes after that.
//! * It renews a lease without our user's token. Later patches of etcd refuse that if they ask for passwords.

use simba_backend::renewal::{Answer, Seat};
use tonic::Status;

use crate::{
    layout::new_lease,
    rpc::{Client, ENDED, LeaseKeepAliveRequest, LeaseTimeToLiveRequest, ResponseHeader},
};

/// How many members a proxy may ask in turn.
const MEMBERS: u32 = 9;

/// Whether a proxy renews the leases.
pub(crate) async fn is_relayed(client: &mut Client) -> Result<bool, Status> {
    if let Some(known) = client.proxy().is_relayed.get() {
        return Ok(*known);
    }
    let nobodys = new_lease().map_err(|failure| Status::internal(failure.message))?;
    let found = match client.ask_stream(LeaseKeepAliveRequest { id: nobodys }).await {
        Ok(answer) => answer.ttl < 0,
        Err(error) if is_ended(&error) => true,
        Err(error) => return Err(error),
    };
    Ok(*client.proxy().is_relayed.get_or_init(|| found))
}

/// Whether the other side has ended the stream of answers because ours had ended. Versions report it in
/// different ways.
fn is_ended(error: &Status) -> bool {
    [ENDED, "context canceled"].contains(&error.message())
}

/// The seconds to add to a lease, because a proxy's answers are rounded down.
pub(crate) async fn spare_seconds(client: &mut Client) -> Result<i64, Status> {
    Ok(i64::from(is_relayed(client).await?))
}

/// A renewed lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Renewed {
    /// Its seconds from the sending; 0 or less if the member does not know it.
    pub(crate) ttl: i64,
    pub(crate) by: Option<Seat>,
}

impl Renewed {
    pub(crate) const fn answer(self) -> Answer {
        Answer::new(self.ttl, self.by)
    }
}

/// The member and Raft term of a reply. Behind a proxy any member may reply, so all count as one.
pub(crate) fn seat(client: &Client, header: Option<&ResponseHeader>) -> Option<Seat> {
    let header = header?;
    let member = if client.proxy().is_relayed.get() == Some(&true) { 0 } else { header.member_id };
    Some(Seat { cluster: header.cluster_id, member, term: header.raft_term })
}

/// Renews a lease.
pub(crate) async fn renew(client: &mut Client, lease: i64) -> Result<Renewed, Status> {
    let request = LeaseKeepAliveRequest { id: lease };
    if client.proxy().is_relayed.get() != Some(&true) {
        // On a new connection, detect the proxy and renew concurrently, to save a round trip.
        let mut second = client.clone();
        let (is_relayed, renewed) = tokio::join!(is_relayed(&mut second), client.ask_stream(request));
        if !is_relayed? {
            let renewed = renewed?;
            if renewed.id != lease {
                return Err(Status::data_loss("a keep-alive of another lease"));
            }
            return Ok(Renewed { ttl: renewed.ttl, by: seat(client, renewed.header.as_ref()) });
        }
    }

    client.ask_open_stream(vec![request]).await?;
    for _ in 0..=MEMBERS {
        let left = client.call(LeaseTimeToLiveRequest { id: lease }).await?;
        let header = left.header.as_ref();
        if header.is_some_and(|header| client.proxy().knows(header)) {
            return Ok(Renewed { ttl: left.ttl, by: seat(client, header) });
        }
    }

    Err(Status::unavailable("etcdserver: leader changed while a lease was renewed"))
}
