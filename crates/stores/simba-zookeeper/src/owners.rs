//! Reads leases and their owners, before a call changes anything.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use simba_backend::{Effect, FencingToken, Grant, LeaseName, Version};
use simba_connect::{Deadline, Era};
use zookeeper_client::Stat;

use crate::{
    connection::{ANY, Connection, Found, Op, Read},
    failure::Fault,
    records::{LeaseState, SessionRecord, read_era, token_of_held, waiting, write_era},
    session::{Session, version},
};

/// The nodes of a lease.
pub(crate) struct LeaseNodes {
    pub(crate) name: LeaseName,
    /// The state of `lease/<name>`, if it exists. A keyed lock without a queue has the version [`ANY`].
    pub(crate) lease: Option<LeaseState>,
    pub(crate) held: Option<Stat>,
    /// How many sessions wait for the lease.
    pub(crate) waiting: usize,
}

impl LeaseNodes {
    /// The state of the lease's node, if this session owns the lease with this token.
    pub(crate) fn owned_by(&self, session: i64, token: FencingToken) -> Option<LeaseState> {
        let held = self.held.as_ref()?;
        let is_owner = held.ephemeral_owner == session && token_of_held(held) == Some(token);
        self.lease.filter(|_| is_owner)
    }
}

/// Sessions with their remaining time; `None` for one that is over.
pub(crate) type Owners = BTreeMap<i64, Option<(Arc<SessionRecord>, Duration)>>;

impl Session {
    /// Reads the session's version and these leases.
    pub(crate) async fn look(
        &self,
        connection: &Connection,
        names: &[LeaseName],
        deadline: Deadline,
    ) -> Result<(Version, Vec<LeaseNodes>), Fault> {
        let ([set, _], leases) =
            self.look_with_owners(connection, names, &BTreeSet::new(), &mut Owners::new(), deadline).await?;
        Ok((version(&set), leases))
    }

    /// As [`look`](Self::look), and adds these sessions to `owners`. Returns the session's `set` and its own
    /// znode, read in this order.
    pub(crate) async fn look_with_owners(
        &self,
        connection: &Connection,
        names: &[LeaseName],
        ids: &BTreeSet<i64>,
        owners: &mut Owners,
        deadline: Deadline,
    ) -> Result<([Stat; 2], Vec<LeaseNodes>), Fault> {
        let mut reads = vec![Read::Stat(self.layout.set(self.id)), Read::Stat(self.layout.session(self.id))];
        // The version of a lease comes first. A term that begins after that read raises it, and the
        // transaction of this call fails.
        reads.extend(
            names.iter().flat_map(|name| [self.layout.lease(name), self.layout.held(name)]).map(Read::Stat),
        );
        reads.extend(self.owner_reads(ids));

        let mut found = connection.read(&reads, Effect::Unknown, deadline).await?.into_iter();
        let mut next = || found.next().and_then(|found| found.stat);
        let set = next().ok_or(Fault::Over)?;
        let session = next().ok_or(Fault::Over)?;

        let mut leases = Vec::with_capacity(names.len());
        for name in names {
            let lease = next();
            let no_queue = name.is_keyed().then_some(LeaseState { version: ANY, era: Era::default() });
            leases.push(LeaseNodes {
                name: name.clone(),
                lease: lease.as_ref().map(LeaseState::of).or(no_queue),
                held: next(),
                waiting: lease.as_ref().map_or(0, waiting),
            });
        }
        self.add_owners(ids, found, owners)?;

        for nodes in &mut leases {
            let is_own = nodes.held.as_ref().is_some_and(|held| held.ephemeral_owner == self.id);
            if is_own && nodes.lease.is_none() {
                self.restore(connection, nodes, deadline).await?;
            }
        }

        Ok(([set, session], leases))
    }

    /// Creates the node of an owned lease again after an operator has deleted it. Without the node nothing
    /// could be done with the lease.
    async fn restore(
        &self,
        connection: &Connection,
        nodes: &mut LeaseNodes,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        let session = Op::Check(self.layout.session(self.id), ANY);
        let era = nodes.held.as_ref().map_or_default(read_era);
        let create = Op::Create(self.layout.lease(&nodes.name), write_era(era));
        // If this fails, the znode exists again or the session has ended. The next read shows which.
        if connection.try_commit(&[session, create], deadline).await? {
            nodes.lease = Some(LeaseState { version: 0, era });
        }
        Ok(())
    }

    /// The reads that [`add_owners`](Self::add_owners) needs.
    pub(crate) fn owner_reads(&self, ids: &BTreeSet<i64>) -> impl Iterator<Item = Read> {
        ids.iter().flat_map(|id| [Read::Data(self.layout.session(*id)), Read::Stat(self.layout.beat(*id))])
    }

    pub(crate) fn add_owners(
        &self,
        ids: &BTreeSet<i64>,
        mut found: impl Iterator<Item = Found>,
        owners: &mut Owners,
    ) -> Result<(), Fault> {
        let time = self.time();
        for id in ids {
            let mut next = || found.next().ok_or(Fault::Unreadable("a response is missing"));
            let session = next()?;
            let beat = next()?;

            let owner = match session.stat {
                Some(_) => {
                    let record = SessionRecord::read(&session.data)
                        .ok_or(Fault::Unreadable("a session has an unknown format"))?;
                    let passed = beat.stat.map_or(Duration::ZERO, |beat| time.since(beat.mtime));
                    let left = left(&record, passed, self.tick);
                    Some((Arc::new(record), left))
                }
                None => None,
            };
            owners.insert(*id, owner);
        }

        Ok(())
    }

    /// The version of a lease's node, if the session owns the lease with this token.
    pub(crate) async fn owned_version(
        &self,
        connection: &Connection,
        grant: &Grant,
        deadline: Deadline,
    ) -> Result<Option<i32>, Fault> {
        if let Some(lease) = self.owned().get(&grant.name).filter(|lease| lease.token == grant.token) {
            return Ok(Some(lease.node.version));
        }
        let (_, leases) = self.look(connection, std::slice::from_ref(&grant.name), deadline).await?;
        Ok(leases.first().and_then(|nodes| Some(nodes.owned_by(self.id, grant.token)?.version)))
    }
}

/// The remaining time of a session that was renewed `passed` ago, rounded up. If its process has died, it
/// lives until the servers end it, and that takes about a tick more.
fn left(record: &SessionRecord, passed: Duration, tick: Duration) -> Duration {
    const MILLI: Duration = Duration::from_millis(1);
    match record.granted.checked_sub(passed) {
        Some(left) if !left.is_zero() => left + MILLI,
        _ => (record.timeout + tick).saturating_sub(passed).max(tick) + MILLI,
    }
}
