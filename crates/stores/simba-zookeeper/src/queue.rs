//! The queue of a lease: the nodes below `lease/<name>`.

use simba_backend::{Effect, LeaseName};
use simba_connect::{
    Deadline, STALLED,
    queue::{Place, Waiter},
};

use crate::{
    connection::{ANY, Connection, Op, Read},
    failure::Fault,
    session::Session,
};

/// The paths of the places in a queue, in their order.
pub(crate) async fn list(
    connection: &Connection,
    queue: &str,
    deadline: Deadline,
) -> Result<Vec<String>, Fault> {
    let places: Vec<String> = in_order(connection.children(queue, deadline).await?);
    Ok(places.iter().map(|place| format!("{queue}/{place}")).collect())
}

/// Sorts the places of a queue. Their 32-bit sequence numbers wrap around, so only the distance between them
/// counts.
fn in_order(mut places: Vec<String>) -> Vec<String> {
    let number = |place: &str| place.split_once('-').and_then(|(_, number)| number.parse::<i32>().ok());
    let Some(first) = places.iter().find_map(|place| number(place)) else { return Vec::new() };
    places.retain(|place| number(place).is_some());
    places.sort_by_cached_key(|place| number(place).map(|number| number.wrapping_sub(first)));
    places
}

impl Session {
    /// The path of the session's place in a queue.
    pub(crate) fn place(&self, name: &LeaseName) -> Option<String> {
        Some(self.places.position(self.id, name)?.place?.key)
    }

    /// Joins the queues of these names, as far as it may. Nothing depends on it: without a place the session
    /// polls.
    pub(crate) async fn join(&self, connection: &Connection, mut names: Vec<LeaseName>, deadline: Deadline) {
        names.retain(|name| self.place(name).is_none() && self.places.begin_join(self.id, name));
        if names.is_empty() {
            return;
        }
        let mut ops = vec![Op::Check(self.layout.session(self.id), ANY)];
        ops.extend(names.iter().map(|name| Op::CreateInOrder(self.layout.place(name, self.id))));
        let mut paths = self.create_places(connection, &names, ops, deadline).await.into_iter().flatten();
        for name in names {
            match paths.next().map(|key| Place { key, created: 0 }) {
                Some(place) => self.places.joined(Waiter { session: self.id, name, place }),
                None => drop(self.places.leave(self.id, &name)),
            }
        }
    }

    /// Leaves the queues of these names.
    pub(crate) async fn leave_queues(&self, names: &[LeaseName], deadline: Deadline) -> Result<(), Fault> {
        let Some(connection) = self.connection() else { return Ok(()) };
        for name in names {
            if let Some(place) = self.places.leave(self.id, name) {
                connection.try_commit(&[Op::Delete(place.key, ANY)], deadline).await?;
            }
        }
        Ok(())
    }
}

/// Removes the first place of a queue, whose session has missed its turn.
///
/// That place may be gone already. So this spares those behind `own`, the place that the new owner had.
pub(crate) async fn remove_first(
    connection: &Connection,
    queue: &str,
    own: Option<&str>,
    deadline: Deadline,
) -> Result<bool, Fault> {
    let own: Option<&str> = own.and_then(|path| path.rsplit('/').next());
    let mut places: Vec<String> = connection.children(queue, deadline).await?;
    places.extend(own.map(str::to_owned));

    match in_order(places).first() {
        Some(first) if Some(first.as_str()) != own => {
            connection.try_commit(&[Op::Delete(format!("{queue}/{first}"), ANY)], deadline).await
        }
        _ => Ok(false),
    }
}

/// Removes the first place of a queue after a while, unless it is `own`, or a term begins after the lease was
/// free at `version`.
pub(crate) async fn pass_first(
    connection: &Connection,
    queue: &str,
    own: &str,
    version: i64,
    deadline: Deadline,
) -> Result<bool, Fault> {
    // The list of a long queue is costly.
    let found = connection.read(&[Read::Stat(queue.to_owned())], Effect::None, deadline).await?;
    let found: Option<i32> = found.first().and_then(|lease| Some(lease.stat?.version));
    let Some(version) = found.filter(|found| i64::from(*found) == version) else { return Ok(false) };
    let first: Option<String> = list(connection, queue, deadline).await?.into_iter().next();
    let Some(first) = first.filter(|first| first != own) else { return Ok(false) };
    tokio::time::sleep(STALLED).await;
    connection.try_commit(&[Op::Check(queue.to_owned(), version), Op::Delete(first, ANY)], deadline).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn places_keep_their_order_when_their_numbers_begin_again() {
        let places = ["b--2147483648", "x", "c-2147483647", "a--2147483647", "d-2147483646"];
        let ordered = in_order(places.map(str::to_owned).into());
        assert_eq!(ordered, ["d-2147483646", "c-2147483647", "b--2147483648", "a--2147483647"]);
        assert_eq!(in_order(vec!["b-0000000010".into(), "a-0000000009".into()])[0], "a-0000000009");
    }
}
