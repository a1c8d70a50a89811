//! All groups of a store, including those whose last member has died.

use simba_backend::{LeaseName, LeaseRecord, RecordKind};
use simba_core::group::{record_name, slot_of};
use std::collections::BTreeMap;

use super::view::{GroupRecord, groups};
use crate::{client::Inspector, driver::StoredNumber, error::Error, metadata::count};

/// Marks a retired group. It holds the group's [`generation`] at that time, so the next member ends the
/// retirement without a write.
const RETIRED: RecordKind = RecordKind::new("retired");

/// A number for each group that rises whenever a member joins: the sum of the tokens of its member slots.
fn generation(leases: &[LeaseRecord]) -> BTreeMap<&str, u128> {
    let mut sums = BTreeMap::new();
    for lease in leases {
        if let Some((group, ..)) = slot_of(lease.name.as_str()) {
            *sums.entry(group).or_default() += u128::from(lease.token.get());
        }
    }
    sums
}

impl Inspector {
    /// Returns the groups in a result of [`leases`](Self::leases). It includes those that have lost all
    /// members, unless they are [retired](Self::retire_group). Each of these costs up to two calls.
    ///
    /// # Errors
    /// As for [`page`](Self::page).
    pub async fn groups(&self, leases: &[LeaseRecord]) -> Result<Vec<GroupRecord>, Error> {
        let mut all = groups(leases);
        for (name, generation) in generation(leases) {
            if all.iter().any(|group| group.name == name) {
                continue;
            }
            let lease = LeaseName::new(&record_name(name))?;
            let retired = self.record(RETIRED, &lease).await?;
            if retired.is_some_and(|record| record.text == generation.to_string()) {
                continue;
            }
            if let Some(claim) = self.last_claim(lease).await? {
                let partitions = count::decode(StoredNumber::of(claim)).value;
                let members = Vec::new();
                let owners = BTreeMap::new();
                all.push(GroupRecord { name: name.to_owned(), partitions, members, owners });
            }
        }
        all.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }

    /// Removes a group without members from [`groups`](Self::groups), until a member joins again. Its tokens
    /// and its number of partitions stay. Returns whether there is such a group.
    ///
    /// # Errors
    /// [`Error::StillLed`] if it has a member, [`Error::Name`], and those of
    /// [`page`](Self::page).
    ///
    /// # Cancel safety
    /// If you drop the future, the group may be retired. You can safely repeat the call.
    pub async fn retire_group(&self, name: &str) -> Result<bool, Error> {
        let mut slots = self.leases(&record_name(name)).await?;
        slots.retain(|lease| slot_of(lease.name.as_str()).is_some_and(|(group, ..)| group == name));
        let Some(generation) = generation(&slots).remove(name) else { return Ok(false) };
        if let Some(held) = slots.into_iter().find_map(|slot| slot.held) {
            return Err(Error::StillLed {
                name: LeaseName::new(name)?,
                leader: Box::new((*held.owner).clone()),
            });
        }
        let lease = LeaseName::new(&record_name(name))?;
        self.update_record(RETIRED, &lease, None, |_| Some(generation.to_string())).await?;
        Ok(true)
    }
}
