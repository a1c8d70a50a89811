//! Removes silent sessions from the front of a queue: see [`end_stalls`].

use std::convert::Infallible;

use simba_store::{STALLED, end_stalls};
use tokio::time::sleep;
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
    pub(crate) async fn end_stalls(self) -> Result<Infallible, Status> {
        let take_kept = || self.places.take_kept(&self.place);
        end_stalls(self.places.changes(), take_kept, |version| self.clone().pass_first(version)).await
    }

    async fn pass_first(mut self, free_at: i64) -> Result<bool, Status> {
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
