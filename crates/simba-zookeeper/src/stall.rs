//! Removes silent sessions from the front of a queue: see [`pass_silent_sessions`].

use std::convert::Infallible;

use simba_backend::Effect;
use simba_store::{Deadline, STALLED, pass_silent_sessions};
use tokio::time::sleep;

use crate::{
    connection::{ANY, Connection, Op, Read},
    failure::Fault,
    follower::{Follower, STEP},
    queue::in_order,
    records::LeaseState,
};

impl Follower {
    pub(crate) async fn end_stalls(&self, ahead: usize) -> Result<Infallible, Fault> {
        let queue: String = self.layout.lease(&self.place.name);
        let pass =
            |version| pass_first(&self.connection, &queue, &self.place.path, version, Deadline::after(STEP));
        // The second session acts on a release, and keeps its right until a term begins.
        pass_silent_sessions(if ahead < 2 { 0 } else { ahead }, || self.freed(&queue), pass).await
    }

    /// Waits until the lease is free, and returns a version that it had no later than that.
    async fn freed(&self, queue: &str) -> Result<Option<i32>, Fault> {
        let deadline = Deadline::after(STEP);
        let version: Option<i32> = version_of(&self.connection, queue, deadline).await?;
        let held = self.connection.changes(&[self.layout.held(&self.place.name)], deadline).await?.pop();
        if let Some((Some(_), change)) = held
            && change.changed().await.event_type != zookeeper_client::EventType::NodeDeleted
        {
            return Ok(None);
        }
        Ok(version)
    }
}

async fn version_of(connection: &Connection, queue: &str, deadline: Deadline) -> Result<Option<i32>, Fault> {
    let found = connection.read(&[Read::Stat(queue.to_owned())], Effect::None, deadline).await?;
    Ok(found.first().and_then(|lease| lease.stat.as_ref()).map(|lease| LeaseState::of(lease).version))
}

/// Removes the first place of a queue, unless it is `own`, or a term begins after the lease was free at `version`.
pub(crate) async fn pass_first(
    connection: &Connection,
    queue: &str,
    own: &str,
    version: Option<i32>,
    deadline: Deadline,
) -> Result<bool, Fault> {
    // The list of a long queue is costly.
    let found: Option<i32> = version_of(connection, queue, deadline).await?;
    let Some(version) = version.filter(|_| found == version) else { return Ok(false) };
    let places: Vec<String> = in_order(connection.children(queue, deadline).await?);
    let first: Option<String> = places.first().map(|first| format!("{queue}/{first}"));
    let Some(first) = first.filter(|first| first != own) else { return Ok(false) };
    sleep(STALLED).await;
    match connection.commit(&[Op::Check(queue.to_owned(), version), Op::Delete(first, ANY)], deadline).await {
        Ok(_) => Ok(true),
        Err(Fault::Node { .. }) => Ok(false),
        Err(fault) => Err(fault),
    }
}
