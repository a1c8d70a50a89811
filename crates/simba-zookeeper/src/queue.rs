//! The queue of a lease: the nodes below `lease/<name>`.

use simba_backend::LeaseName;
use simba_store::Deadline;

use crate::{
    connection::{ANY, Connection, Op},
    failure::Fault,
    places::Place,
    session::Session,
};

/// The places of a queue in their order. Their numbers begin again from the lowest after two thousand million, so only
/// the distance counts.
pub(crate) fn in_order(mut places: Vec<String>) -> Vec<String> {
    let number = |place: &str| place.split_once('-').and_then(|(_, number)| number.parse::<i32>().ok());
    let Some(first) = places.iter().find_map(|place| number(place)) else { return Vec::new() };
    places.retain(|place| number(place).is_some());
    places.sort_by_cached_key(|place| number(place).map(|number| number.wrapping_sub(first)));
    places
}

impl Session {
    /// Joins the queues of these names. Nothing depends on it: without a place the session polls.
    pub(crate) async fn join(&self, connection: &Connection, names: Vec<LeaseName>, deadline: Deadline) {
        if names.is_empty() {
            return;
        }
        let mut ops = vec![Op::Check(self.layout.session(self.id), ANY)];
        ops.extend(names.iter().map(|name| Op::CreateInOrder(self.layout.place(name, self.id))));
        if let Ok(paths) = self.create_places(connection, &names, ops, deadline).await {
            let place = |(name, path)| Place { session: self.id, name, path };
            self.places.joined(names.into_iter().zip(paths).map(place).collect());
        }
    }

    /// Leaves the queues of these names.
    pub(crate) async fn leave_queues(&self, names: &[LeaseName], deadline: Deadline) -> Result<(), Fault> {
        let Some(connection) = self.connection() else { return Ok(()) };
        for name in names {
            if let Some(path) = self.places.leave(self.id, name) {
                drop_place(&connection, path, deadline).await?;
            }
        }
        Ok(())
    }

    /// Removes the first place of a queue, whose session has let its turn pass.
    pub(crate) async fn pass(
        &self,
        connection: &Connection,
        name: &LeaseName,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        let queue = self.layout.lease(name);
        let places = in_order(connection.children(&queue, deadline).await?);
        match places.first() {
            Some(first) => drop_place(connection, format!("{queue}/{first}"), deadline).await,
            None => Ok(()),
        }
    }
}

async fn drop_place(connection: &Connection, path: String, deadline: Deadline) -> Result<(), Fault> {
    match connection.commit(&[Op::Delete(path, ANY)], deadline).await {
        Ok(_) | Err(Fault::Node { .. }) => Ok(()),
        Err(fault) => Err(fault),
    }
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
