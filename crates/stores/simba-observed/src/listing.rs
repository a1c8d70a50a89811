//! Lists leases and records. Timestamps decide whether an owner is shown as alive or as expiring; only a
//! tombstone makes a lease free.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use simba_backend::{
    Failure, HeldRecord, InspectQuery, LeaseName, LeaseQuery, LeaseRecord, Listing, SessionId,
};

use crate::{
    Listed, ObjectStore,
    call::{AT_ONCE, Call},
    objects::{Body, Holder, KEYED, LEASES, Lease, Stored, lease_at, lease_key, name_in},
    observation::Observation,
    protocol::{ObservedSessions, Protocol},
};

/// The entries that match a query, in the order of their names.
async fn matching<S: ObjectStore>(
    call: &Call<'_, S>,
    directory: &str,
    query: &InspectQuery,
) -> Result<Vec<Listed>, Failure> {
    let mut listed: Vec<Listed> = call.list(directory, &query.prefix).await?;
    let after: &str = query.after.as_ref().map_or("", LeaseName::as_str);
    listed.retain(|entry| name_in(&entry.key).starts_with(&query.prefix) && name_in(&entry.key) > after);
    listed.sort_unstable_by(|one, other| one.key.cmp(&other.key));
    Ok(listed)
}

impl<S: ObjectStore> Protocol<S> {
    /// A listing of the whole store skips an unreadable object. Any other one fails, because its caller may
    /// count the holders.
    async fn read_part<T: Body>(
        &self,
        call: &Call<'_, S>,
        query: &InspectQuery,
        part: Vec<Listed>,
    ) -> Result<Vec<(LeaseName, Stored<T>)>, Failure> {
        let mut objects = Vec::new();
        for found in call.read_listed::<T>(part).await? {
            match found {
                Ok((key, stored)) => objects.extend(lease_at(&key).map(|name| (name, stored))),
                Err(failure) if ["", LeaseName::KEYED].contains(&&*query.prefix) => {
                    self.warn_of_skipped(&failure)
                }
                Err(failure) => return Err(failure),
            }
        }
        Ok(objects)
    }

    /// The items that `pick` makes of the objects that match a query.
    pub(crate) async fn page<T: Body, R: Send>(
        &self,
        call: &Call<'_, S>,
        directory: &str,
        query: &InspectQuery,
        pick: impl Fn(LeaseName, T) -> Option<R> + Sync,
    ) -> Result<Vec<R>, Failure> {
        let max: usize = query.limit.max(1) as usize;
        let mut listed = matching(call, directory, query).await?.into_iter();
        let mut page = Vec::new();
        while page.len() < max && listed.len() > 0 {
            let part: Vec<Listed> = listed.by_ref().take(max - page.len()).collect();
            let objects = self.read_part::<T>(call, query, part).await?;
            page.extend(objects.into_iter().filter_map(|(name, stored)| pick(name, stored.body)));
        }
        Ok(page)
    }

    /// Each object may need a request, so the page ends early when half of the time is used.
    pub(crate) async fn list_leases(
        &self,
        call: &Call<'_, S>,
        query: &LeaseQuery,
    ) -> Result<Listing, Failure> {
        let LeaseQuery { names, only, confirms, .. } = query;
        let listed: Vec<Listed> = match only {
            Some(name) => vec![Listed::new(lease_key(name))],
            None if !names.prefix.starts_with(LeaseName::KEYED) => matching(call, LEASES, names).await?,
            None if self.store.features().keyed_locks => matching(call, KEYED, names).await?,
            // A read costs less than an empty listing, and fails too if the store is missing.
            None => call.read::<Lease>(&format!("{KEYED}/none")).await.map(|_| Vec::new())?,
        };

        let mut listed = listed.into_iter();
        let mut page = Listing::default();
        let mut seen = ObservedSessions::new();
        let limit = names.limit.max(1) as usize;
        let half = call.half();
        let at_once: usize = AT_ONCE * self.store.features().read_batch.max(1);

        while listed.len() > 0 && !page.more {
            let part: Vec<Listed> = listed.by_ref().take(at_once.min(limit.saturating_add(1))).collect();
            let leases = self.read_part::<Lease>(call, names, part).await?;

            let holders = leases.iter().filter_map(|(_, lease)| Some(lease.body.holder.as_ref()?.session));
            let unseen: BTreeSet<SessionId> = holders.filter(|session| !seen.contains_key(session)).collect();
            seen.extend(self.read_sessions(call, unseen).await?);

            page.more = listed.len() > 0 && !page.leases.is_empty() && half.left().is_zero();
            for (name, lease) in leases {
                let Some(token) = lease.body.token() else { continue };
                if page.leases.len() == limit {
                    page.more = true;
                    break;
                }

                let mut record = LeaseRecord { name, token, held: None };
                if let Some(holder) = &lease.body.holder {
                    let observed: Option<&Observation> = seen.get(&holder.session);
                    let held = Some(self.held(holder, observed));
                    if observed.is_some_and(|observed| !observed.looks_dead()) {
                        record.held = held;
                    } else if !observed.is_some_and(Observation::has_ended) {
                        page.expiring.push(LeaseRecord { held, ..record.clone() });
                    }

                    if *confirms
                        && record.held.is_none()
                        && self.judge(call, holder, observed.cloned()).await?.has_ended()
                    {
                        // Otherwise it would be expiring again once the sweep has removed the tombstone.
                        call.write(&lease_key(&record.name), lease.body.freed(), Some(&lease.revision))
                            .await?;
                    }
                }

                page.leases.push(record);
            }
        }
        Ok(page)
    }

    fn held(&self, holder: &Holder, observed: Option<&Observation>) -> HeldRecord {
        let held_for = Duration::from_millis(self.node.host.unix_millis().saturating_sub(holder.since));
        let renewed_ago: Duration =
            observed.map_or(held_for, |observed| observed.age.unwrap_or(observed.unchanged));
        let remaining: Duration = holder.lease.saturating_sub(renewed_ago);
        HeldRecord {
            session: holder.session,
            owner: Arc::new(holder.owner.clone()),
            held_for,
            renewed_ago,
            remaining,
        }
    }
}
