//! Removes silent sessions from the front of a queue: see [`pass_silent_sessions`].

use std::convert::Infallible;

use simba_backend::LeaseName;
use simba_store::{STALLED, pass_silent_sessions};
use tokio::{sync::mpsc, time::sleep};
use tonic::Status;

use crate::{
    follower::Follower,
    layout::Layout,
    queue::places,
    records::LastTerm,
    rpc::{
        Client, Compare, KeyValue, TxnRequest, TxnResponse, delete, get, get_range, made_at,
        not_written_after, range_request::SortOrder, read_at,
    },
};

impl Follower {
    pub(crate) async fn end_stalls(self, ahead: usize) -> Result<Infallible, Status> {
        let (name, joined) = (&self.place.name, self.place.joined);
        let pass = |free_at| pass_first(self.client.clone(), &self.layout, name, joined, free_at);
        pass_silent_sessions(ahead, || self.freed(ahead), pass).await
    }

    /// Waits until the lease is free, and returns that revision.
    async fn freed(&self, ahead: usize) -> Result<i64, Status> {
        if ahead < 2 {
            // The second session acts on a release. But it loses that turn if the guard of a crashed owner still lasts.
            return Ok(self.places.next_kept(&self.place).await);
        }
        let holder: String = self.layout.holder(&self.place.name);
        let (deletions, mut deleted) = mpsc::unbounded_channel();
        let _watch = self.watches.open(&holder, Vec::new(), &deletions).await;
        let read = TxnRequest { success: vec![get(&holder)], ..TxnRequest::default() };
        let found: TxnResponse = self.client.clone().call(read).await?;
        if read_at(&found.responses, 0).is_empty() {
            return Ok(found.header.map_or(0, |header| header.revision));
        }
        Ok(deleted.recv().await.and_then(|keys| Some(keys.first()?.mod_revision)).unwrap_or_default())
    }
}

/// Removes the first place of a queue if it is older than the revision `joined`, and no term begins after `free_at`.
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
    let found: TxnResponse =
        client.call(TxnRequest { compare: compare.clone(), success, failure: Vec::new() }).await?;
    let first: Option<&KeyValue> = read_at(&found.responses, 0).first();
    let Some(first) = first.filter(|first| first.create_revision < joined) else { return Ok(false) };
    let key: String = String::from_utf8_lossy(&first.key).into_owned();
    compare.push(made_at(&key, first.create_revision));
    // While the guard of the last owner lasts, nobody can take the lease.
    let owner: Option<i64> =
        read_at(&found.responses, 1).first().and_then(|last| LastTerm::read(last).ok()?.owner);
    compare.extend(owner.map(|owner| made_at(&layout.guard(owner), 0)));
    sleep(STALLED).await;
    Ok(client.call(TxnRequest { compare, success: vec![delete(&key)], failure: Vec::new() }).await?.succeeded)
}
