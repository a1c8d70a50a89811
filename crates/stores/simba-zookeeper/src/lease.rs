//! Acquires and releases leases.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use simba_backend::{
    Acquired, Effect, Failure, FailureKind, Grant, Held, LeaseName, Outcome, ReleaseReport, Released,
    Version, VersionStep,
};
use simba_connect::{Deadline, Era, NameGuard, Retries, Retry, Steps, queue::Reservation};
use tokio::sync::SemaphorePermit;

use crate::{
    connection::{ANY, Connection, Op, Read},
    failure::{Fault, ROUNDS, timed_out},
    owners::{LeaseNodes, Owners},
    queue::{pass_first, remove_first},
    records::{LeaseState, token_of_held, waiting, write_era},
    session::{BATCH, OwnedLease, Session, version},
};

/// How often a call tries a batch in one transaction. After that it tries each name separately, so that a
/// conflict on one name does not fail the others.
const WHOLE: u32 = 2;

/// How many bytes the paths of a session's leases may take.
///
/// When a session ends, ZooKeeper writes one transaction with the paths of all its ephemeral nodes. It cannot
/// read a transaction above 2 MB (`jute.maxbuffer`, twice). A longer one stops the leader, each of its
/// successors, and every later start of a server (ZOOKEEPER-4306). Half of the limit is left for leases whose
/// answers were lost.
const MAX_PATHS: usize = 1_000_000;

/// How many owners of refused leases an acquire reads at once with the leases, because they may still be the
/// owners.
const RIVALS: usize = 64;

/// The results of an acquire so far.
#[derive(Default)]
struct AcquireResults {
    steps: Steps,
    outcomes: BTreeMap<LeaseName, Outcome>,
    /// How many free leases the session has no room for.
    left_out: usize,
    /// The names of the last batches that are free, but reserved for their queue.
    kept: Vec<LeaseName>,
    /// The names whose first waiter has missed its turn, each with the session's own place.
    passed: BTreeMap<LeaseName, Option<String>>,
}

/// The names for which an acquire does not wait; `None` if it waits for none.
type Once<'a> = Option<&'a BTreeSet<&'a LeaseName>>;

const fn unchanged(version: Version) -> VersionStep {
    VersionStep { before: version, after: version }
}

impl Session {
    /// Waits for the earlier calls with these names.
    pub(crate) async fn in_order(
        &self,
        names: BTreeSet<LeaseName>,
        deadline: Deadline,
    ) -> Result<NameGuard, Failure> {
        self.order.enter(names, deadline).await.ok_or_else(|| timed_out(&self.config, Effect::None))
    }

    /// Waits until this many more names may be in flight. A call that asks for a whole batch runs alone.
    pub(crate) async fn lock_writes(
        &self,
        names: usize,
        deadline: Deadline,
    ) -> Result<SemaphorePermit<'_>, Failure> {
        let permits = self.writes.acquire_many(u32::try_from(names.min(BATCH)).unwrap_or_default());
        let locked = tokio::time::timeout_at(deadline.0, permits).await;
        locked.ok().and_then(Result::ok).ok_or_else(|| timed_out(&self.config, Effect::None))
    }

    /// Tries to acquire these names, and joins the queues of those that it is refused and waits for.
    pub(crate) async fn acquire(
        &self,
        names: &[LeaseName],
        once: Once<'_>,
        deadline: Deadline,
    ) -> Result<Acquired, Failure> {
        let Some(connection) = self.connection() else { return Ok(Acquired::Expired) };
        let waits = |name: &LeaseName| once.is_some_and(|once| !once.contains(name));
        let wanted: Vec<LeaseName> = names.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
        let _order = self.in_order(wanted.iter().cloned().collect(), deadline).await?;

        let mut progress = AcquireResults::default();
        let seen = match self.attempt(&connection, &wanted, &mut progress, deadline).await {
            Ok(seen) => seen,
            Err(fault) => return self.over(fault, Acquired::Expired),
        };

        progress.kept.retain(|name| !waits(name));
        let tried = progress.kept.clone();
        let mut retries = Retries::until(deadline);
        while !progress.kept.is_empty()
            && let Some(retry) = retries.next().await
        {
            let kept = std::mem::take(&mut progress.kept);
            if retry != Retry::Take {
                let version: Option<i64> = self.cancel_reservations(&kept);
                if let (Retry::Pass, Some(version)) = (retry, version) {
                    // The next attempt shows whether this succeeded.
                    drop(pass_first(&connection, &self.layout.lease(&kept[0]), "", version, deadline).await);
                }
            }

            // If the failed call has won a lease, the next keep-alive lists it.
            if self.attempt(&connection, &kept, &mut progress, deadline).await.is_err() {
                break;
            }
        }
        self.cancel_reservations(&tried);

        let AcquireResults { steps, outcomes, left_out, .. } = progress;
        if left_out > 0 && !outcomes.values().any(|outcome| matches!(outcome, Outcome::Won { .. })) {
            return Err(self.full(left_out));
        }

        let refused = outcomes.iter().filter(|(_, outcome)| matches!(outcome, Outcome::Held(_)));
        let refused = refused.map(|(name, _)| name).filter(|name| waits(name));
        self.join(&connection, refused.cloned().collect(), deadline).await;

        // A lease that was left out counts as held by an unknown owner. So the engine tries it again at the
        // usual pace.
        let outcome = |name| outcomes.get(name).cloned().unwrap_or(Outcome::Held(Held::default()));
        Ok(Acquired::Judged {
            step: steps.step().unwrap_or(unchanged(seen)),
            outcomes: names.iter().map(outcome).collect(),
        })
    }

    /// Tries each name. Returns the version of the session.
    async fn attempt(
        &self,
        connection: &Connection,
        wanted: &[LeaseName],
        progress: &mut AcquireResults,
        deadline: Deadline,
    ) -> Result<Version, Fault> {
        let _writes = self.lock_writes(wanted.len(), deadline).await.map_err(Fault::Failed)?;

        let mut batches = wanted.chunks(BATCH);
        let mut batch = batches.next().unwrap_or_default();
        let seen = loop {
            let seen = self.acquire_batch(connection, batch, progress, deadline).await?;
            let Some(next) = batches.next() else { break seen };
            batch = next;
        };

        for (name, own) in std::mem::take(&mut progress.passed) {
            if let Some(Outcome::Won { .. }) = progress.outcomes.get(&name) {
                // If this fails, the stale place delays the next handover by one more turn.
                drop(remove_first(connection, &self.layout.lease(&name), own.as_deref(), deadline).await);
            }
        }

        Ok(seen)
    }

    /// Keeps the free leases that are not reserved for other sessions. The session may take the rest after a
    /// turn, unless a term begins.
    fn open_to_us(&self, mut free: Vec<LeaseNodes>, progress: &mut AcquireResults) -> Vec<LeaseNodes> {
        free.retain(|LeaseNodes { name, lease, waiting, .. }| {
            let Some(version) = lease.map(|lease| i64::from(lease.version)) else { return true };
            let place: Option<String> = self.place(name);
            let has_place = place.is_some();
            if *waiting <= usize::from(has_place) || (!has_place && self.places.is_full(self.id)) {
                return true;
            }

            let reservation = self.places.reservation(self.id, name, |own| {
                own.take_if(|own| own.version != version);
                *own.get_or_insert_with(|| Reservation::new(version, false))
            });

            if !reservation.has_begun() {
                progress.kept.push(name.clone());
                progress.outcomes.insert(name.clone(), Outcome::Held(Held::default()));
                return false;
            }
            if !reservation.is_first {
                progress.passed.entry(name.clone()).or_insert(place);
            }
            true
        });

        free
    }

    /// Makes the session wait for another turn before it takes these leases. Returns the version at which the
    /// first one was free.
    fn cancel_reservations(&self, names: &[LeaseName]) -> Option<i64> {
        let cancel = |name| self.places.reservation(self.id, name, Option::take);
        let cancelled: Vec<Option<Reservation>> = names.iter().map(cancel).collect();
        cancelled.first()?.map(|reservation| reservation.version)
    }

    /// Keeps the free leases whose paths fit within [`MAX_PATHS`], so that the servers can still expire the
    /// session.
    fn fitting(&self, mut free: Vec<LeaseNodes>, progress: &mut AcquireResults) -> Vec<LeaseNodes> {
        let owned = self.owned();
        // Each path also has a slash, and a length prefix of four bytes.
        let around = self.layout.all_held().len() + 5;
        let path = |name: &LeaseName| {
            around + name.as_str().len() + if name.is_keyed() { "-keyed".len() } else { 0 }
        };
        let mut paths: usize = owned.keys().map(path).sum();
        free.retain(|nodes| {
            let with = paths + if owned.contains_key(&nodes.name) { 0 } else { path(&nodes.name) };
            let fits = with <= MAX_PATHS;
            if fits {
                paths = with;
            } else {
                progress.left_out += 1;
            }
            fits
        });
        free
    }

    /// Assumes that these names have no nodes, unless the session knows better.
    fn as_new(&self, names: &[LeaseName]) -> Vec<LeaseNodes> {
        let is_unknown = |name: &&LeaseName| !self.owned().contains_key(*name) && self.place(name).is_none();
        let new = |name: &LeaseName| LeaseNodes { name: name.clone(), lease: None, held: None, waiting: 0 };
        self.fitting(names.iter().filter(is_unknown).map(new).collect(), &mut AcquireResults::default())
    }

    /// There was no room for any of the free leases.
    fn full(&self, left_out: usize) -> Failure {
        let text = format!(
            "{}: this node has {} leases, and cannot acquire {left_out} more that are free; ZooKeeper cannot close a session whose \
             lease paths total more than {MAX_PATHS} bytes; spread the leases over more nodes, or use shorter names",
            self.config.display_name(),
            self.owned().len(),
        );
        Failure::new(FailureKind::Busy, Effect::None, text)
    }

    /// Returns the version of the session.
    async fn acquire_batch(
        &self,
        connection: &Connection,
        batch: &[LeaseName],
        progress: &mut AcquireResults,
        deadline: Deadline,
    ) -> Result<Version, Fault> {
        let mut known_free = Vec::new();
        let mut open = Vec::new();
        for name in batch.iter().cloned() {
            match self.free.take(&name) {
                Some(node) => known_free.push(LeaseNodes { name, lease: Some(node), held: None, waiting: 0 }),
                None => open.push(name),
            }
        }

        let known_free = self.fitting(known_free, progress);
        if !known_free.is_empty() {
            // The cache may be stale.
            open.extend(self.try_take(connection, &known_free, progress, deadline).await?);
            if open.is_empty() {
                return Ok(Version::default());
            }
        }

        let mut owners = Owners::new();
        let mut at = Version::default();
        for round in 0..ROUNDS {
            let rivals = self.rivals.lock().clone();
            // Without contention a name is probably new. The read follows in the same round trip, in case it
            // is not.
            let new = if round == 0 && rivals.is_empty() { self.as_new(&open) } else { Vec::new() };
            let (taken, looked) = tokio::join!(
                biased;
                self.take(connection, &new, progress, deadline),
                self.look_with_owners(connection, &open, &rivals, &mut owners, deadline),
            );
            let taken = match taken {
                Ok(()) => new,
                Err(Fault::Node { .. }) => Vec::new(),
                Err(fault) => return Err(fault),
            };

            let ([set, _], mut leases) = looked?;
            leases.retain(|nodes| !taken.iter().any(|new| new.name == nodes.name));
            at = version(&set);

            let free = self.refuse(connection, leases, &mut owners, &mut progress.outcomes, deadline).await?;
            let free = self.open_to_us(free, progress);
            let free = self.fitting(free, progress);
            if free.is_empty() {
                break;
            }

            open.clear();
            let size = if round < WHOLE { free.len() } else { 1 };
            for part in free.chunks(size) {
                open.extend(self.try_take(connection, part, progress, deadline).await?);
            }

            // The leases may have other owners by now.
            owners.clear();
            if open.is_empty() {
                break;
            }
        }

        // Any name that is still open has changed its owner in every round, so it counts as held.
        Ok(at)
    }

    /// Records the outcomes of leases that have an owner, and returns the free ones.
    async fn refuse(
        &self,
        connection: &Connection,
        leases: Vec<LeaseNodes>,
        owners: &mut Owners,
        outcomes: &mut BTreeMap<LeaseName, Outcome>,
        deadline: Deadline,
    ) -> Result<Vec<LeaseNodes>, Fault> {
        let rivals = leases.iter().filter_map(|nodes| Some(nodes.held.as_ref()?.ephemeral_owner));
        let rivals: BTreeSet<i64> = rivals.filter(|id| *id != self.id).collect();

        let unknown: BTreeSet<i64> = rivals.iter().copied().filter(|id| !owners.contains_key(id)).collect();
        if !unknown.is_empty() {
            let reads: Vec<_> = self.owner_reads(&unknown).collect();
            let found = connection.read(&reads, Effect::Unknown, deadline).await?;
            self.add_owners(&unknown, found.into_iter(), owners)?;
        }
        *self.rivals.lock() = rivals.into_iter().take(RIVALS).collect();

        let mut free = Vec::new();
        for nodes in leases {
            let Some(held) = &nodes.held else {
                free.push(nodes);
                continue;
            };

            let token = token_of_held(held);
            let outcome = if held.ephemeral_owner == self.id {
                match token.zip(nodes.lease) {
                    Some((token, node)) => {
                        self.owned().insert(nodes.name.clone(), OwnedLease { token, node });
                        Outcome::Won { token }
                    }
                    None => Outcome::Held(Held::default()),
                }
            } else {
                if let Some(node) = nodes.lease.filter(|_| self.config.broadcast) {
                    self.free.refused(&nodes.name, node);
                }
                match owners.get(&held.ephemeral_owner) {
                    Some(Some((record, left))) => {
                        let holder = Some(Arc::new(record.owner.clone()));
                        Outcome::Held(Held { holder, token, remaining: Some(*left) })
                    }
                    // An eviction has ended its session. Only the eviction can delete the node of a keyed
                    // lock safely.
                    Some(None) if !nodes.name.is_keyed() => {
                        free.push(nodes);
                        continue;
                    }
                    Some(None) | None => Outcome::Held(Held { token, ..Held::default() }),
                }
            };
            outcomes.insert(nodes.name, outcome);
        }

        Ok(free)
    }

    /// As [`take`](Self::take). Returns all their names if another node was first with one of them.
    async fn try_take(
        &self,
        connection: &Connection,
        part: &[LeaseNodes],
        progress: &mut AcquireResults,
        deadline: Deadline,
    ) -> Result<Vec<LeaseName>, Fault> {
        match self.take(connection, part, progress, deadline).await {
            Err(Fault::Node { at: 0, .. }) => Err(Fault::Over),
            Err(Fault::Node { .. }) => Ok(part.iter().map(|nodes| nodes.name.clone()).collect()),
            taken => taken.map(|()| Vec::new()),
        }
    }

    /// Takes free leases, all of them or none.
    async fn take(
        &self,
        connection: &Connection,
        part: &[LeaseNodes],
        progress: &mut AcquireResults,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        if part.is_empty() {
            return Ok(());
        }

        let mut ops = Vec::with_capacity(part.len() * 4 + 1);
        let mut places = BTreeMap::new();
        ops.push(Op::Check(self.layout.session(self.id), ANY));
        ops.extend(self.own_changes(part.len()));
        let mut eras = Vec::with_capacity(part.len());
        for LeaseNodes { name, lease, held, .. } in part {
            if held.is_some() {
                ops.push(Op::Delete(self.layout.held(name), ANY));
            }

            let era = lease.map_or(Era::default(), |lease| lease.era);
            let (first, era) = match lease {
                _ if name.is_keyed() => self.prepare_key(connection, name, *lease, deadline).await?,
                Some(node) => (vec![Op::Set(self.layout.lease(name), write_era(era), node.version)], era),
                None => (vec![Op::Create(self.layout.lease(name), write_era(era))], era),
            };
            ops.extend(first);
            eras.push(era);
            ops.push(Op::CreateEphemeral(self.layout.held(name), write_era(era)));
            ops.push(Op::Set(self.layout.set(self.id), Vec::new(), ANY));
            if let Some(place) = self.place(name) {
                places.insert(ops.len(), name);
                ops.push(Op::Delete(place, ANY));
            }
        }

        // If the answer is lost, nothing is certain about any of them.
        for LeaseNodes { name, .. } in part {
            self.owned().remove(name);
        }

        let set = connection.commit(&ops, deadline).await.inspect_err(|fault| {
            let Fault::Node { at, .. } = fault else { return };
            // A family was raised.
            if let Some(Op::Check(..)) = ops.get(*at) {
                self.families.lock().clear();
            }
            // The session has let a turn pass, and so has lost its place.
            if let Some(name) = places.get(at) {
                self.places.leave(self.id, name);
            }
        })?;

        // The last step has written the session's own `set`. Its transaction number gives the token of each
        // lease.
        let Some(last) = set.last() else { return Ok(()) };
        progress.steps.add(part.len() as u64, version(last));
        self.count(version(last));

        let mut owned = self.owned();
        for (LeaseNodes { name, lease, .. }, era) in part.iter().zip(eras) {
            let node = LeaseState { version: lease.map_or(0, |lease| lease.version + 1), era };
            let token = node.era.token(last.mzxid).ok_or(Fault::Unreadable("a transaction has no zxid"))?;
            owned.insert(name.clone(), OwnedLease { token, node });
            self.free.won(name);
            self.places.leave(self.id, name);
            progress.outcomes.insert(name.clone(), Outcome::Won { token });
        }

        Ok(())
    }

    pub(crate) async fn release(
        &self,
        grants: &[Grant],
        deadline: Deadline,
    ) -> Result<ReleaseReport, Failure> {
        let Some(connection) = self.connection() else { return Ok(ReleaseReport::expired()) };
        let _order = self.in_order(grants.iter().map(|grant| grant.name.clone()).collect(), deadline).await?;

        let grants: Vec<Grant> = grants.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect();
        let mut steps = Steps::default();
        let mut lost = Vec::new();
        // Keyed locks sort last.
        let (named, keys) = grants.split_at(grants.partition_point(|grant| !grant.name.is_keyed()));

        for batch in named.chunks(BATCH).chain(keys.chunks(BATCH)) {
            let released = if batch[0].name.is_keyed() {
                self.release_keys(&connection, batch, &mut steps, deadline).await
            } else {
                self.release_batch(&connection, batch, &mut steps, deadline).await
            };
            match released {
                Ok(unowned) => lost.extend(unowned),
                Err(fault) => return self.over(fault, ReleaseReport::expired()),
            }
        }

        if let Some(step) = steps.step() {
            return Ok(ReleaseReport::new(Released { step: Some(step) }, lost));
        }
        match self.look(&connection, &[], deadline).await {
            Ok((version, _)) => Ok(ReleaseReport::new(Released { step: Some(unchanged(version)) }, lost)),
            Err(fault) => self.over(fault, ReleaseReport::expired()),
        }
    }

    /// Returns the grants that the session did not own.
    async fn release_batch(
        &self,
        connection: &Connection,
        batch: &[Grant],
        steps: &mut Steps,
        deadline: Deadline,
    ) -> Result<Vec<Grant>, Fault> {
        let _writes = self.lock_writes(batch.len(), deadline).await.map_err(Fault::Failed)?;

        let mut open = batch.to_vec();
        let mut lost = Vec::new();
        for round in 0..ROUNDS {
            let owned = self.forget_owned(connection, &open, deadline).await?;
            if owned.len() < open.len() {
                lost.extend(open.drain(..).filter(|grant| owned.iter().all(|(own, _)| own != grant)));
            }
            open.clear();

            let size = if round < WHOLE { BATCH } else { 1 };
            for part in owned.chunks(size) {
                let mut ops = vec![Op::Check(self.layout.session(self.id), ANY)];
                ops.extend(self.own_changes(part.len()));
                for (grant, node) in part {
                    ops.push(Op::Check(self.layout.lease(&grant.name), node.version));
                    ops.push(Op::Delete(self.layout.held(&grant.name), ANY));
                    ops.push(Op::Set(self.layout.set(self.id), Vec::new(), ANY));
                }

                // Read the queues too: a lease with waiters must not be cached as free, because they come
                // first.
                let queues: Vec<_> =
                    part.iter().map(|(grant, _)| Read::Stat(self.layout.lease(&grant.name))).collect();
                match connection.commit_and_read(&ops, &queues, deadline).await {
                    Ok((set, queues)) => {
                        if let Some(last) = set.last() {
                            steps.add(part.len() as u64, version(last));
                            self.count(version(last));
                        }
                        for ((grant, node), queue) in part.iter().zip(queues) {
                            if queue.stat.is_some_and(|lease| waiting(&lease) == 0) {
                                self.free.released(&grant.name, *node);
                            }
                        }
                    }
                    Err(Fault::Node { at: 0, .. }) => return Err(Fault::Over),
                    Err(Fault::Node { .. }) => open.extend(part.iter().map(|(grant, _)| grant.clone())),
                    Err(fault) => return Err(fault),
                }
            }

            if open.is_empty() {
                break;
            }
        }

        Ok(lost)
    }

    /// Returns the grants that the session owns, each with the state of its lease. Removes them from the
    /// cache, because the release may have an unknown effect.
    async fn forget_owned(
        &self,
        connection: &Connection,
        grants: &[Grant],
        deadline: Deadline,
    ) -> Result<Vec<(Grant, LeaseState)>, Fault> {
        let mut found = Vec::new();
        let mut unknown = Vec::new();
        for grant in grants {
            let mut owned = self.owned();
            match owned.get(&grant.name).copied() {
                Some(lease) if lease.token == grant.token => {
                    owned.remove(&grant.name);
                    found.push((grant.clone(), lease.node));
                }
                // The session has a later term of it, so this one is over.
                Some(_) => {}
                None => unknown.push(grant.clone()),
            }
        }

        if unknown.is_empty() {
            return Ok(found);
        }

        let names: Vec<_> = unknown.iter().map(|grant| grant.name.clone()).collect();
        let (_, leases) = self.look(connection, &names, deadline).await?;
        let owned = unknown.into_iter().zip(leases).filter_map(|(grant, nodes)| {
            let node = nodes.owned_by(self.id, grant.token)?;
            Some((grant, node))
        });
        found.extend(owned);
        Ok(found)
    }
}
