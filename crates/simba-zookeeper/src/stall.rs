//! Removes silent sessions from the front of a queue: see [`end_stalls`].

use std::convert::Infallible;

use simba_backend::Effect;
use simba_store::{Deadline, STALLED, end_stalls};
use tokio::time::sleep;

use crate::{
    connection::{ANY, Op, Read},
    failure::Fault,
    follower::{Follower, STEP},
    queue::in_order,
    records::LeaseState,
};

impl Follower {
    pub(crate) async fn end_stalls(&self) -> Result<Infallible, Fault> {
        let take_kept = || self.places.take_kept(&self.place);
        end_stalls(self.places.changes(), take_kept, |version| self.pass_first(version)).await
    }

    async fn pass_first(&self, version: i32) -> Result<bool, Fault> {
        let (queue, deadline): (String, Deadline) =
            (self.layout.lease(&self.place.name), Deadline::after(STEP));
        // The list of a long queue is costly.
        let found = self.connection.read(&[Read::Stat(queue.clone())], Effect::None, deadline).await?;
        let lease: Option<LeaseState> =
            found.first().and_then(|lease| lease.stat.as_ref()).map(LeaseState::of);
        if lease.is_none_or(|lease| lease.version != version) {
            return Ok(false);
        }
        let places: Vec<String> = in_order(self.connection.children(&queue, deadline).await?);
        let first: Option<String> = places.first().map(|first| format!("{queue}/{first}"));
        let Some(first) = first.filter(|first| *first != self.place.path) else { return Ok(false) };
        sleep(STALLED).await;
        match self.connection.commit(&[Op::Check(queue, version), Op::Delete(first, ANY)], deadline).await {
            Ok(_) => Ok(true),
            Err(Fault::Node { .. }) => Ok(false),
            Err(fault) => Err(fault),
        }
    }
}
