//! Keyed locks (C18), in directories of their own.
//!
//! | node | kind | meaning |
//! |---|---|---|
//! | `held-keyed/~FAMILY=KEY` | ephemeral | as `held/<name>` |
//! | `keyed/~FAMILY` | persistent | the era of the family's tokens. An acquire checks its version |
//! | `keyed/~FAMILY=KEY` | container | the queue, while somebody waits. A release deletes an empty one, and otherwise the servers do |
//!
//! A key has no persistent znode whose version could tell its terms apart. So an owner reads its znode, and
//! deletes it only if nobody else has changed the session's `set` since. An operator first writes the znode,
//! which shows whether it is still the same one, and deletes that version.
//!
//! The session's own calls change `set` all the time. So they write the session's znode equally often, and
//! only the changes of others widen the difference between the two versions. A release checks that both have
//! risen by the same number. It guesses that number from what the session has sent since the read. A wrong
//! guess only fails the transaction, which then runs again as the only call.

use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};

use simba_backend::{Effect, Grant, LeaseName};
use simba_connect::{Deadline, Era, Steps};
use zookeeper_client::Stat;

use crate::{
    connection::{ANY, Connection, Op, Read},
    failure::{Fault, ROUNDS},
    owners::Owners,
    records::{LeaseState, read_era, write_era},
    session::{BATCH, Session, version},
    shared::Call,
};

impl Session {
    /// The steps that mark `count` writes of `set` in the same transaction as the session's own. Without keys
    /// it needs none.
    pub(crate) fn own_changes(&self, count: usize) -> Vec<Op> {
        let count = if self.families.lock().is_empty() { 0 } else { count };
        self.sent_changes.fetch_add(i32::try_from(count).unwrap_or_default(), Relaxed);
        vec![Op::Set(self.layout.session(self.id), self.record.clone(), ANY); count]
    }

    /// The steps that precede the creation of a key's `held` node, and the era of its token. `queue` is the
    /// state of its container.
    pub(crate) async fn prepare_key(
        &self,
        connection: &Connection,
        name: &LeaseName,
        queue: Option<LeaseState>,
        deadline: Deadline,
    ) -> Result<(Vec<Op>, Era), Fault> {
        let record = name.family_record().unwrap_or_else(|| name.clone());
        let family = self.family(connection, &record, deadline).await?;
        let mut ops = vec![Op::Check(self.layout.lease(&record), family.version)];
        let path = self.layout.lease(name);
        // Waiters tell terms apart by the version of the container. Without one, the transaction proves that
        // there still is none.
        match queue.filter(|queue| queue.version != ANY) {
            Some(queue) => ops.push(Op::Set(path, Vec::new(), queue.version)),
            None => ops.extend([Op::Create(path.clone(), Vec::new()), Op::Delete(path, ANY)]),
        }
        Ok((ops, family.era))
    }

    /// The state of a family's record, which it creates if it is missing.
    async fn family(
        &self,
        connection: &Connection,
        record: &LeaseName,
        deadline: Deadline,
    ) -> Result<LeaseState, Fault> {
        if let Some(known) = self.families.lock().get(record) {
            return Ok(*known);
        }
        let path = self.layout.lease(record);
        loop {
            let found = connection.read(&[Read::Stat(path.clone())], Effect::Unknown, deadline).await?;
            if let Some(state) = found.first().and_then(|found| found.stat.as_ref()).map(LeaseState::of) {
                self.families.lock().insert(record.clone(), state);
                return Ok(state);
            }
            connection.keyed_directories(deadline).await?;
            connection.try_commit(&[Op::Create(path.clone(), Vec::new())], deadline).await?;
        }
    }

    /// Carries out `ops`, which create places in the queues of `names`, after creating the containers that
    /// keys lack. Returns the places.
    pub(crate) async fn create_places(
        &self,
        connection: &Connection,
        names: &[LeaseName],
        ops: Vec<Op>,
        deadline: Deadline,
    ) -> Result<Vec<String>, Fault> {
        let queues: Vec<String> =
            names.iter().filter(|name| name.is_keyed()).map(|name| self.layout.lease(name)).collect();
        if queues.is_empty() {
            return connection.create(&ops, deadline).await;
        }

        let reads: Vec<Read> = queues.iter().cloned().map(Read::Stat).collect();
        for _ in 0..ROUNDS {
            let found = connection.read(&reads, Effect::Unknown, deadline).await?;
            let missing = queues.iter().zip(found).filter(|(_, found)| found.stat.is_none());
            let mut all: Vec<Op> = missing.map(|(path, _)| Op::CreateContainer(path.clone())).collect();
            let containers = all.len();
            all.extend(ops.iter().cloned());

            match connection.create(&all, deadline).await {
                Ok(paths) => return Ok(paths.into_iter().skip(containers).collect()),
                // Another session has created or deleted one. The first of `ops` checks this session.
                Err(Fault::Node { at, .. }) if at != containers => {}
                Err(fault) => return Err(fault),
            }
        }

        Err(Fault::contended())
    }

    ///
    /// Returns the grants that the session did not own.
    pub(crate) async fn release_keys(
        &self,
        connection: &Connection,
        grants: &[Grant],
        steps: &mut Steps,
        deadline: Deadline,
    ) -> Result<Vec<Grant>, Fault> {
        for Grant { name, token } in grants {
            let mut owned = self.owned();
            if owned.get(name).is_some_and(|lease| lease.token == *token) {
                owned.remove(name);
            }
        }

        let names: Vec<LeaseName> = grants.iter().map(|grant| grant.name.clone()).collect();
        let set = self.layout.set(self.id);
        for round in 0..ROUNDS {
            let _writes = self
                .lock_writes(if round == 0 { names.len() } else { BATCH }, deadline)
                .await
                .map_err(Fault::Failed)?;

            let session = self.layout.session(self.id);
            let before = self.sent_changes.load(Relaxed);
            let (read, found) = self
                .look_with_owners(connection, &names, &BTreeSet::new(), &mut Owners::new(), deadline)
                .await?;
            let since = self.sent_changes.load(Relaxed).wrapping_sub(before);
            let [all, own] = read.map(|stat| stat.version.wrapping_add(since));

            let mut ops =
                vec![Op::Check(session.clone(), ANY), Op::Check(set.clone(), all), Op::Check(session, own)];
            let mut freed = 0;
            let mut lost = Vec::new();
            for (grant, nodes) in grants.iter().zip(found) {
                let Some(queue) = nodes.owned_by(self.id, grant.token) else {
                    lost.push(grant.clone());
                    continue;
                };
                ops.extend(self.own_changes(1));
                ops.extend([
                    Op::Delete(self.layout.held(&grant.name), ANY),
                    Op::Set(set.clone(), Vec::new(), ANY),
                ]);
                if queue.version != ANY && nodes.waiting == 0 {
                    ops.push(Op::Delete(self.layout.lease(&grant.name), ANY));
                }
                freed += 1;
            }

            if freed == 0 {
                return Ok(lost);
            }

            match connection.commit(&ops, deadline).await {
                Ok(written) => {
                    if let Some(after) = written.last().map(version) {
                        steps.add(freed, after);
                        self.count(after);
                    }
                    return Ok(lost);
                }
                Err(Fault::Node { at: 0, .. }) => return Err(Fault::Over),
                Err(Fault::Node { .. }) => {}
                Err(fault) => return Err(fault),
            }
        }

        Err(Fault::contended())
    }
}

/// Deletes exactly these terms of keys, for an operator, in one transaction with `also`. Returns `false` if
/// one of them has changed.
pub(crate) async fn delete_terms(
    call: &Call<'_>,
    terms: &[(&LeaseName, Stat)],
    also: Option<Op>,
) -> Result<bool, Fault> {
    let Call { connection, deadline, .. } = call;
    let layout = &call.shared.layout;
    let mark = |(name, held): &(&LeaseName, Stat)| {
        Op::Set(layout.held(name), write_era(read_era(held)), held.version)
    };
    let marked = match connection.commit(&terms.iter().map(mark).collect::<Vec<_>>(), *deadline).await {
        Err(Fault::Node { .. }) => return Ok(false),
        marked => marked?,
    };
    if terms.iter().zip(&marked).any(|((_, held), marked)| held.czxid != marked.czxid) {
        return Ok(false);
    }
    let deletes =
        terms.iter().zip(marked).map(|((name, _), marked)| Op::Delete(layout.held(name), marked.version));
    connection.try_commit(&deletes.chain(also).collect::<Vec<_>>(), *deadline).await
}
