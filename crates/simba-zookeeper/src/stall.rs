//! Moves a queue on whose first two sessions are paused or killed.
//!
//! Nobody else watches the lease. But each waiting client still asks for it now and then. One that finds it free and kept looks again after
//! [`STALLED`]. If no term has begun, it removes the first place, and repeats that until somebody takes the lease. The others keep their order.
//!
//! Several clients may do that at once. Each removes only a place that it saw first a whole wait ago.

use std::convert::Infallible;

use simba_backend::Effect;
use simba_store::{Deadline, STALLED};
use tokio::{sync::watch, time::sleep};

use crate::{
    connection::{ANY, Op, Read},
    failure::Fault,
    follower::{Follower, STEP},
    queue::in_order,
    records::LeaseState,
};

impl Follower {
    pub(crate) async fn end_stalls(&self) -> Result<Infallible, Fault> {
        let mut changes: watch::Receiver<()> = self.places.changes();
        loop {
            while let Some(version) = self.places.take_kept(&self.place) {
                sleep(STALLED).await;
                while self.pass_first(version).await? {}
            }
            // The places live as long as this follower.
            changes.changed().await.ok();
        }
    }

    /// Gives the first place a turn, and removes it. Returns `false` if a term has begun after this version of the lease, this place is
    /// the first, or another client was quicker and goes on.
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
