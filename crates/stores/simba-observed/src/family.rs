//! The tokens of keyed locks: the number of a revision, plus the offset in the family's record.
//!
//! A move to another cluster copies the record, but the numbers begin again. So the record also keeps a
//! ceiling on the numbers in use, and the first lock on a copy adds that to the offset. Each lock reads the
//! record anyway, and the ceiling is so far ahead that hardly any lock writes it.

use simba_backend::{Failure, LeaseName};

use crate::{
    ObjectStore,
    call::{Call, Write, revision},
    objects::{Ceiling, Lease, Stored, lease_key},
    protocol::Protocol,
};

/// How far a new ceiling is ahead. It moves when half of that is used, so the other half covers the locks of
/// older versions, and those between a backup and the move.
const HEADROOM: u64 = 1_000_000;

impl<S: ObjectStore> Protocol<S> {
    /// What a lock adds to the `number` of its revision. An operator can raise it.
    pub(crate) async fn family_offset(
        &self,
        call: &Call<'_, S>,
        name: &LeaseName,
        number: u64,
    ) -> Result<u64, Failure> {
        let Some(family) = name.family_record() else { return Ok(0) };
        self.node.next_keyed_sweep.lock().get_or_insert_default();

        let key = lease_key(&family);
        let mut found = call.read::<Lease>(&key).await?;
        loop {
            let next = match &found {
                Some(record) => match with_room_for(record, number) {
                    Some(next) => next,
                    None => return Ok(record.body.token),
                },
                None => Lease { token: 1, ..Lease::default() },
            };

            found = match call.write(&key, next, revision(found.as_ref())).await? {
                Write::Done(record) => Some(record),
                Write::Refused(other) => other,
            };
        }
    }
}

/// The record that must be written before a token is made from `number`; `None` if this one will do.
fn with_room_for(record: &Stored<Lease>, number: u64) -> Option<Lease> {
    let object_id = record.revision.object_id.as_ref()?;

    let mut token = record.body.token;
    match &record.body.ceiling {
        Some(ceiling) if ceiling.object_id != *object_id => token = token.saturating_add(ceiling.number),
        Some(ceiling) if number.saturating_add(HEADROOM / 2) <= ceiling.number => return None,
        Some(_) | None => {}
    }

    let ceiling = Ceiling { number: number.saturating_add(HEADROOM), object_id: object_id.clone() };
    Some(Lease { token, ceiling: Some(ceiling), ..record.body.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Revision, objects::Stamp};

    #[test]
    fn tokens_rise_through_moves_and_few_locks_write_the_record() {
        let mut record =
            Stored { body: Lease::default(), stamp: Stamp::new(0), revision: Revision::new(""), age: None };
        let mut tokens = Vec::new();
        let mut writes = 0;

        for (cluster, first_number) in [("a", 9_000_000), ("b", 5), ("c", 700_000)] {
            record.revision.object_id = Some(cluster.into());

            for number in (first_number..).step_by(1_000).take(2_000) {
                if let Some(next) = with_room_for(&record, number) {
                    record.body = next;
                    writes += 1;
                }
                tokens.push(number + record.body.token);
            }
        }

        assert!(tokens.is_sorted_by(|one, next| one < next));
        assert_eq!(writes, 12);
    }
}
