//! Moves a queue on whose first two sessions are paused or killed.
//!
//! Nobody else watches the lease. But each waiting client still asks for it now and then. One that finds it free and kept looks again after
//! [`STALLED`]. If no term has begun, it removes the first place, and repeats that until somebody takes the lease. The others keep their order.
//!
//! Several clients may do that at once. Each removes only a place that it saw first a whole wait ago.

use std::convert::Infallible;

use simba_store::STALLED;
use tokio::{sync::watch, time::sleep};
use tonic::Status;

use crate::{
    follower::Follower,
    queue::places,
    records::LastTerm,
    rpc::{
        Compare, KeyValue, RequestOp, TxnRequest, TxnResponse, delete, get, get_range, made_at,
        not_written_after, range_request::SortOrder, read_at,
    },
};

impl Follower {
    pub(crate) async fn end_stalls(mut self) -> Result<Infallible, Status> {
        let mut changes: watch::Receiver<()> = self.places.changes();
        loop {
            while let Some(free_at) = self.places.take_kept(&self.place) {
                sleep(STALLED).await;
                while self.pass_first(free_at).await? {}
            }
            // The places live as long as this follower.
            changes.changed().await.ok();
        }
    }

    /// Gives the first place a turn, and removes it. Returns `false` if a term has begun after `free_at`, this place is the first, or
    /// another client was quicker and goes on.
    async fn pass_first(&mut self, free_at: i64) -> Result<bool, Status> {
        let record: String = self.layout.record(&self.place.name);
        let mut compare: Vec<Compare> = vec![not_written_after(&record, free_at)];
        let reads =
            vec![get_range(places(&self.layout, &self.place.name, SortOrder::Ascend, 1)), get(&record)];
        let found: TxnResponse = self.only_if(compare.clone(), reads).await?;
        let first: Option<&KeyValue> = read_at(&found.responses, 0).first();
        let Some(first) = first.filter(|first| first.create_revision < self.place.joined) else {
            return Ok(false);
        };
        let key: String = String::from_utf8_lossy(&first.key).into_owned();
        compare.push(made_at(&key, first.create_revision));
        // While the guard of the last owner lasts, nobody can take the lease.
        let owner: Option<i64> =
            read_at(&found.responses, 1).first().and_then(|last| LastTerm::read(last).ok()?.owner);
        compare.extend(owner.map(|owner| made_at(&self.layout.guard(owner), 0)));
        sleep(STALLED).await;
        Ok(self.only_if(compare, vec![delete(&key)]).await?.succeeded)
    }

    async fn only_if(
        &mut self,
        compare: Vec<Compare>,
        success: Vec<RequestOp>,
    ) -> Result<TxnResponse, Status> {
        self.client.call(TxnRequest { compare, success, failure: Vec::new() }).await
    }
}
