//! Acquires and releases leases.
//!
//! A missing lease object is first created free, and then taken. So a create that arrives late grants
//! nothing, and the token can be above the number of the object's revision, which survives a delete.

use std::collections::BTreeSet;

use simba_backend::{Acquired, Failure, Grant, Held, LeaseName, Outcome, Released, SessionId};

use crate::{
    ObjectStore,
    call::{Call, Separate, Write, all, revision, separate},
    objects::{Holder, Lease, Stored, lease_key},
    observation::Observation,
    owned::LocalSession,
    protocol::{ObservedSessions, Protocol},
};

/// The outcome for one name, and whether the session has gained the lease by it.
type Judged = (Outcome, bool);

impl<S: ObjectStore> Protocol<S> {
    pub(crate) async fn acquire(
        &self,
        call: &Call<'_, S>,
        session: SessionId,
        names: &[LeaseName],
    ) -> Result<Acquired, Failure> {
        let Some(own) = self.own(session) else { return Ok(Acquired::Expired) };
        let keys: Vec<String> = names.iter().map(lease_key).collect();
        let leases = call.read_all::<Lease>(&keys).await?;

        let holders =
            leases.iter().flatten().flatten().filter_map(|lease| Some(lease.body.holder.as_ref()?.session));
        let others: BTreeSet<SessionId> = holders.filter(|holder| *holder != session).collect();
        let seen: ObservedSessions = self.read_sessions(call, others).await?;

        let attempts: Vec<_> = names
            .iter()
            .zip(leases)
            .map(|(name, found)| separate(self.take(call, &own, name, found, &seen)))
            .collect();
        let results: Vec<Separate<Judged>> = all(attempts).await?;
        if let Some(Err(failure)) = results.first().filter(|_| results.iter().all(Result::is_err)) {
            return Err(failure.clone());
        }

        let refuse = |failure: Failure| {
            self.warn_of_skipped(&failure);
            (Outcome::Held(Held::default()), false)
        };
        let judged: Vec<Judged> = results.into_iter().map(|result| result.unwrap_or_else(refuse)).collect();

        if !own.is_alive(self.now()) {
            return Ok(Acquired::Expired);
        }
        let step = own.list().step(judged.iter().map(|(_, gained)| u64::from(*gained)).sum());
        Ok(Acquired::Judged { step, outcomes: judged.into_iter().map(|(outcome, _)| outcome).collect() })
    }

    async fn take(
        &self,
        call: &Call<'_, S>,
        own: &LocalSession,
        name: &LeaseName,
        found: Separate<Option<Stored<Lease>>>,
        seen: &ObservedSessions,
    ) -> Result<Judged, Failure> {
        let mut found: Option<Stored<Lease>> = found?;
        let _locked = call.in_time(own.lock(name)).await?;
        let key: String = lease_key(name);

        // A keyed lock's token must exceed those of its whole family, so it needs a revision that is newer
        // than this call.
        let mut is_recent: bool = !name.is_keyed();
        loop {
            if let Some(token) = found
                .as_ref()
                .filter(|found| found.body.is_held_by(own.id))
                .and_then(|found| found.body.token())
                && own.list().token(name) == Some(token)
            {
                return Ok((Outcome::Won { token }, false));
            }

            if let Some(held) = self.refusal(call, own, name, &mut found, seen).await? {
                return Ok((Outcome::Held(held), false));
            }

            let next: Lease = match &found {
                Some(stored) if is_recent => {
                    let since: u64 = self.node.host.unix_millis();
                    let holder =
                        Holder { session: own.id, owner: own.owner.clone(), lease: own.lease, since };
                    let number = stored.revision.number.unwrap_or(0);
                    let floor = number.saturating_add(self.family_offset(call, name, number).await?);
                    match stored.body.taken(holder, floor) {
                        Some(taken) => taken,
                        None => return Ok((Outcome::Held(stored.body.freed().refusal(None)), false)),
                    }
                }
                _ => found.as_ref().map_or_default(|stored| stored.body.freed()),
            };

            {
                let mut list = own.list();
                if list.is_over {
                    return Ok((Outcome::Held(Held::default()), false));
                }
                list.doubt(name);
            }

            is_recent = true;
            found = match call.write(&key, next, revision(found.as_ref())).await? {
                Write::Done(stored) => match stored.body.token().filter(|_| stored.body.holder.is_some()) {
                    Some(token) => {
                        self.node.observations.lock().saw(name, None, self.now());
                        let mut list = own.list();
                        list.gain(name, stored);
                        list.confirm(name);
                        return Ok((Outcome::Won { token }, true));
                    }
                    None => Some(stored),
                },
                Write::Refused(other) => other,
            };
        }
    }

    /// Why the session may not take this lease; `None` if it may replace the object that `found` is
    /// afterwards.
    async fn refusal(
        &self,
        call: &Call<'_, S>,
        own: &LocalSession,
        name: &LeaseName,
        found: &mut Option<Stored<Lease>>,
        seen: &ObservedSessions,
    ) -> Result<Option<Held>, Failure> {
        loop {
            let Some(stored) = found.as_ref() else {
                return Ok(self.node.observations.lock().awaits_restore(name, self.now()));
            };

            let holder = stored.body.holder.as_ref().filter(|holder| holder.session != own.id);
            if !name.is_keyed() {
                self.node.observations.lock().saw(name, holder.map(|_| &stored.body), self.now());
            }
            let Some(holder) = holder else { return Ok(None) };

            let observed: Option<Observation> = match seen.get(&holder.session) {
                Some(observed) => Some(observed.clone()),
                None => self.read_session(call, holder.session).await?,
            };
            if observed.is_none() {
                // A close frees the leases before it deletes the session object.
                let again = call.read::<Lease>(&lease_key(name)).await?;
                if revision(again.as_ref()) != Some(&stored.revision) {
                    *found = again;
                    continue;
                }
            }

            let observed: Observation = self.judge(call, holder, observed).await?;
            return Ok((!observed.has_ended()).then(|| stored.body.refusal(observed.remaining())));
        }
    }

    pub(crate) async fn release(
        &self,
        call: &Call<'_, S>,
        session: SessionId,
        grants: &[Grant],
    ) -> Result<Released, Failure> {
        let Some(own) = self.own(session) else { return Ok(Released { step: None }) };
        let releases: Vec<_> = grants.iter().map(|grant| self.release_one(call, &own, grant)).collect();
        let lost: u64 = all(releases).await?.into_iter().map(u64::from).sum();
        Ok(Released { step: Some(own.list().step(lost)) })
    }

    /// Returns whether the list had the lease.
    async fn release_one(
        &self,
        call: &Call<'_, S>,
        own: &LocalSession,
        Grant { name, token }: &Grant,
    ) -> Result<bool, Failure> {
        let _locked = call.in_time(own.lock(name)).await?;

        let (known, is_in_doubt) = {
            let mut list = own.list();
            let known = if list.token(name) == Some(*token) { list.lose(name) } else { None };
            if known.is_some() {
                list.doubt(name);
            }
            (known, list.is_in_doubt(name))
        };

        let was_owned: bool = known.is_some();
        if is_in_doubt {
            // An unreadable object stays in doubt, so a keep-alive frees it once it is restored.
            separate(self.settle(call, own, name, known))
                .await?
                .unwrap_or_else(|failure| self.warn_of_skipped(&failure));
        }

        Ok(was_owned)
    }

    /// Reads some of the session's leases again, to notice objects that somebody has deleted, edited or
    /// restored.
    ///
    /// If one is gone and no operator has announced that, the store may have lost them all. The renewal does
    /// not show that on a server that replaces a missing object, as MinIO does.
    pub(crate) async fn verify(&self, call: &Call<'_, S>, own: &LocalSession) -> Result<(), Failure> {
        let names: Vec<LeaseName> = own.list().next_to_verify(self.store.features().read_batch);
        let before: Vec<_> = names.iter().map(|name| own.list().token(name)).collect();
        let found = call.read_all::<Lease>(&names.iter().map(lease_key).collect::<Vec<_>>()).await?;
        let mut list = own.list();
        for ((name, found), before) in names.iter().zip(found).zip(before) {
            let Some(token) = list.token(name) else { continue };
            let Ok(found) = found else { continue };
            match found.filter(|found| found.body.is_held_by(own.id)) {
                Some(stored) if stored.body.token() == Some(token) => list.gain(name, stored),
                None if before == Some(token) && !list.is_in_doubt(name) => list.doubt_all(),
                _ => list.doubt(name),
            }
        }
        Ok(())
    }

    /// Settles the names in doubt that no other call is working on.
    pub(crate) async fn resolve_doubts(&self, call: &Call<'_, S>, own: &LocalSession) -> Result<(), Failure> {
        let names: Vec<LeaseName> = own.list().doubts();
        all(names.iter().map(|name| separate(self.resolve(call, own, name))).collect()).await.map(drop)
    }

    async fn resolve(&self, call: &Call<'_, S>, own: &LocalSession, name: &LeaseName) -> Result<(), Failure> {
        let Some(_locked) = own.try_lock(name).filter(|_| own.list().is_in_doubt(name)) else {
            return Ok(());
        };
        self.settle(call, own, name, None).await
    }

    pub(crate) async fn settle_locked(
        &self,
        call: &Call<'_, S>,
        own: &LocalSession,
        name: &LeaseName,
    ) -> Result<(), Failure> {
        let _locked = call.in_time(own.lock(name)).await?;
        let known = own.list().lose(name);
        self.settle(call, own, name, known).await
    }

    /// Makes a lease object and the session's list agree: frees it if it names the session and is not in the
    /// list, and takes it out of the list if it does not name the session. The caller has locked the name.
    ///
    /// It always writes. Only a successful write proves that the read was current, and that no earlier write
    /// can still arrive.
    async fn settle(
        &self,
        call: &Call<'_, S>,
        own: &LocalSession,
        name: &LeaseName,
        known: Option<Stored<Lease>>,
    ) -> Result<(), Failure> {
        let key: String = lease_key(name);
        let last: Option<Lease> = known.as_ref().map(|stored| stored.body.clone());
        let mut found = if known.is_some() { known } else { call.read(&key).await? };

        let settled: Option<Stored<Lease>> = loop {
            let next: Lease = {
                let mut list = own.list();
                if list.is_revoked(name) {
                    list.lose(name);
                }

                let listed: Option<&Lease> = list.get(name).map(|stored| &stored.body);
                // The owner restores an object that somebody has deleted.
                let lease = found.as_ref().map(|stored| &stored.body).or(listed).or(last.as_ref());
                let lease: Lease = lease.cloned().unwrap_or_default();
                if !lease.is_held_by(own.id) {
                    lease
                } else if let Some(listed) = listed {
                    Lease { token: lease.token.max(listed.token), ..lease }
                } else if list.revoked(name) == Some(lease.token) {
                    lease.revoked()
                } else {
                    lease.freed()
                }
            };

            found = match &found {
                None if name.is_keyed() => break None,
                Some(stored) if name.is_keyed() && next.holder.is_none() => {
                    if call.delete(&key, &stored.revision).await? {
                        break None;
                    }
                    call.read(&key).await?
                }
                _ => match call.write(&key, next, revision(found.as_ref())).await? {
                    Write::Done(stored) => break Some(stored),
                    Write::Refused(other) => other,
                },
            };
        };

        let mut list = own.list();
        match settled.filter(|stored| stored.body.is_held_by(own.id)) {
            Some(stored) if list.get(name).is_some() => list.gain(name, stored),
            // An operator has revoked the term meanwhile, so the name stays in doubt.
            Some(_) => return Ok(()),
            None => drop(list.lose(name)),
        }
        list.confirm(name);
        Ok(())
    }
}
