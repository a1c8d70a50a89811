//! What people do with leases: list them, release one by force, raise its token, and evict a session.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use simba_backend::{
    Effect, Failure, FencingToken, Forced, HeldRecord, InspectQuery, Inspection, LeaseName, LeaseRecord,
    SessionId,
};
use simba_store::{Deadline, Era};
use zookeeper_client::Stat;

use crate::{
    clock::ServerTime,
    connection::{ANY, Connection, Op, Read, SharedConnection},
    failure::{Fault, unreadable},
    keyed::delete_terms,
    layout::{server_id, session_id},
    names::Sorted,
    records::{SessionRecord, read_era, token_of_held, token_of_lease, write_era},
};

/// How many nodes one request reads or deletes.
const PART: usize = 1_000;
/// How often one call reads what others change.
const ROUNDS: u32 = 50;

/// A session's record, and when it was renewed by the servers' clock.
type Owners = BTreeMap<i64, (SessionRecord, i64)>;

impl SharedConnection {
    async fn stats(
        &self,
        connection: &Connection,
        paths: impl Iterator<Item = String>,
        deadline: Deadline,
    ) -> Result<Vec<Option<Stat>>, Failure> {
        let reads: Vec<_> = paths.map(Read::Stat).collect();
        let found = connection.read(&reads, Effect::None, deadline).await;
        let found = found.map_err(|fault| self.failed(connection, fault))?;
        Ok(found.into_iter().map(|node| node.stat).collect())
    }

    /// The nodes `lease` and `held` of each name.
    async fn leases(
        &self,
        connection: &Connection,
        names: &[LeaseName],
        deadline: Deadline,
    ) -> Result<Vec<[Option<Stat>; 2]>, Failure> {
        let mut all = Vec::with_capacity(names.len());
        for part in names.chunks(PART) {
            let paths = part.iter().flat_map(|name| [self.layout.lease(name), self.layout.held(name)]);
            let found = self.stats(connection, paths, deadline).await?;
            all.extend(found.chunks_exact(2).map(|pair| [pair[0], pair[1]]));
        }
        Ok(all)
    }

    async fn children(
        &self,
        connection: &Connection,
        path: &str,
        deadline: Deadline,
    ) -> Result<Vec<LeaseName>, Failure> {
        let names = connection.children(path, deadline).await;
        let names = names.map_err(|fault| self.failed(connection, fault))?;
        Ok(names.iter().filter_map(|text| LeaseName::stored(text).ok()).collect())
    }

    /// The names of all leases, sorted.
    async fn all_names(&self, connection: &Connection, deadline: Deadline) -> Result<Sorted, Failure> {
        let path = self.layout.leases();
        let parent = self.stats(connection, std::iter::once(path.clone()), deadline).await?;
        let Some(&Some(parent)) = parent.first() else { return Ok(Sorted::default()) };
        match self.names.current(parent) {
            Some(names) => Ok(names),
            None => Ok(self.names.keep(Some(parent), self.children(connection, &path, deadline).await?)),
        }
    }

    async fn owners(
        &self,
        connection: &Connection,
        ids: BTreeSet<i64>,
        deadline: Deadline,
    ) -> Result<Owners, Failure> {
        let both = |id: &i64| [Read::Data(self.layout.session(*id)), Read::Stat(self.layout.beat(*id))];
        let reads: Vec<_> = ids.iter().flat_map(both).collect();
        let found = connection.read(&reads, Effect::None, deadline).await;
        let found = found.map_err(|fault| self.failed(connection, fault))?;
        let mut owners = BTreeMap::new();
        for (id, nodes) in ids.into_iter().zip(found.chunks_exact(2)) {
            let (Some(_), Some(beat)) = (&nodes[0].stat, &nodes[1].stat) else { continue };
            let record = SessionRecord::read(&nodes[0].data)
                .ok_or_else(|| unreadable(&self.config, "a session has an unknown format"))?;
            owners.insert(id, (record, beat.mtime));
        }
        Ok(owners)
    }

    /// The servers' clock, from a write to a node that ends with this connection. `None` if no lease was ever kept
    /// here.
    async fn time(&self, connection: &Connection, deadline: Deadline) -> Result<Option<ServerTime>, Failure> {
        let beat = self.layout.beat(connection.id());
        let set = [Op::Set(beat.clone(), Vec::new(), ANY)];
        let written = match connection.commit(&set, deadline).await {
            Err(Fault::Node { .. }) => {
                let create = [Op::CreateEphemeral(beat.clone(), Vec::new()), Op::Set(beat, Vec::new(), ANY)];
                connection.commit(&create, deadline).await
            }
            written => written,
        };
        match written {
            Ok(set) => Ok(set.first().map(ServerTime::of)),
            Err(Fault::Node { .. }) => Ok(None),
            Err(fault) => Err(self.failed(connection, fault)),
        }
    }
}

pub(crate) async fn inspect(
    shared: &SharedConnection,
    query: &InspectQuery,
    deadline: Deadline,
) -> Result<Inspection, Failure> {
    let connection = shared.get(deadline).await?;
    let is_keyed = query.prefix.starts_with(LeaseName::KEYED);
    let cache = if is_keyed { &shared.keyed_names } else { &shared.names };
    let all = match cache.continued(query) {
        Some(all) => all,
        None if is_keyed => {
            let [families, keys] = shared.layout.keyed_directories();
            let mut names = shared.children(&connection, &families, deadline).await?;
            // The others are queues.
            names.retain(|name| name.key().is_none());
            cache.keep(None, [names, shared.children(&connection, &keys, deadline).await?].concat())
        }
        None => shared.all_names(&connection, deadline).await?,
    };
    let (names, more) = cache.page(&all, query);
    if names.is_empty() {
        return Ok(Inspection { leases: Vec::new(), more });
    }
    let nodes = shared.leases(&connection, &names, deadline).await?;
    let ids = nodes.iter().filter_map(|[_, held]| Some(held.as_ref()?.ephemeral_owner)).collect();
    let owners = shared.owners(&connection, ids, deadline).await?;
    let time = shared.time(&connection, deadline).await?;
    let leases = names.into_iter().zip(nodes).filter_map(|(name, [lease, held])| {
        let held = held.and_then(|held| Some((token_of_held(&held)?, term(&held, &owners, time?)?)));
        let last = lease.as_ref().and_then(token_of_lease).filter(|_| name.key().is_none());
        // Without a token somebody has deleted the nodes since they were listed.
        let token = held.as_ref().map(|(token, _)| *token).or(last)?;
        Some(LeaseRecord { name, token, held: held.map(|(_, held)| held) })
    });
    Ok(Inspection { leases: leases.collect(), more })
}

fn term(held: &Stat, owners: &Owners, time: ServerTime) -> Option<HeldRecord> {
    let (record, renewed) = owners.get(&held.ephemeral_owner)?;
    let renewed_ago = time.since(*renewed);
    Some(HeldRecord {
        session: session_id(held.ephemeral_owner),
        owner: Arc::new(record.owner.clone()),
        held_for: time.since(held.ctime),
        renewed_ago,
        remaining: record.granted.saturating_sub(renewed_ago),
    })
}

pub(crate) async fn force_release(
    shared: &SharedConnection,
    name: &LeaseName,
    term: FencingToken,
    deadline: Deadline,
) -> Result<Forced, Failure> {
    let layout = &shared.layout;
    let connection = shared.tested(deadline).await?;
    for _ in 0..ROUNDS {
        let nodes = shared.leases(&connection, std::slice::from_ref(name), deadline).await?;
        let Some([lease, Some(held)]) = nodes.first() else { return Ok(Forced::Free) };
        let owner = held.ephemeral_owner;
        let session = std::iter::once(layout.session(owner));
        if shared.stats(&connection, session, deadline).await? == [None] {
            return Ok(Forced::Free);
        }
        match token_of_held(held) {
            Some(token) if token != term => return Ok(Forced::Other { token }),
            _ => {}
        }
        if name.is_keyed() {
            let tell = Op::Set(layout.set(owner), Vec::new(), ANY);
            match delete_terms(&connection, layout, &[(name, *held)], Some(tell), deadline).await {
                Ok(()) => return Ok(Forced::Freed { token: term.next().unwrap_or(term) }),
                Err(Fault::Node { .. }) => continue,
                Err(fault) => return Err(shared.failed(&connection, fault)),
            }
        }
        let Some(lease) = lease else { return Ok(Forced::Free) };
        let ops = [
            // Fails if another term has begun since the read.
            Op::Set(layout.lease(name), write_era(read_era(lease)), lease.version),
            Op::Delete(layout.held(name), ANY),
            Op::Set(layout.set(owner), Vec::new(), ANY),
        ];
        match connection.commit(&ops, deadline).await {
            Ok(set) => {
                let raised = set.first().and_then(token_of_lease);
                let token = raised.ok_or_else(|| unreadable(&shared.config, "a transaction has no zxid"))?;
                return Ok(Forced::Freed { token });
            }
            // The lease has another owner by now, or its session is over.
            Err(Fault::Node { .. }) => {}
            Err(fault) => return Err(shared.failed(&connection, fault)),
        }
    }
    Err(Fault::contended().failed(&shared.config))
}

/// Raises the token of a name above `above`: its next term begins a later era. If a session has the name, its node gets
/// the new era too.
pub(crate) async fn raise_token(
    shared: &SharedConnection,
    name: &LeaseName,
    above: FencingToken,
    deadline: Deadline,
) -> Result<FencingToken, Failure> {
    let layout = &shared.layout;
    let era = Era::above(above)?;
    let connection = shared.tested(deadline).await?;
    if name.is_keyed() {
        connection.keyed_directories(deadline).await.map_err(|fault| shared.failed(&connection, fault))?;
    }
    for _ in 0..ROUNDS {
        let nodes = shared.leases(&connection, std::slice::from_ref(name), deadline).await?;
        let [lease, held] = nodes.first().cloned().unwrap_or_default();
        let present = held.as_ref().and_then(token_of_held).or(lease.as_ref().and_then(token_of_lease));
        if let Some(present) = present.filter(|present| *present >= above) {
            return Ok(present);
        }
        let mut ops = vec![match &lease {
            Some(lease) => Op::Set(layout.lease(name), write_era(era), lease.version),
            None => Op::Create(layout.lease(name), write_era(era)),
        }];
        if let Some(held) = &held {
            let session = std::iter::once(layout.session(held.ephemeral_owner));
            // An eviction has ended its session. Then the lease is free.
            if shared.stats(&connection, session, deadline).await? != [None] {
                // The owner's version tells it to read its list.
                ops.push(Op::Set(layout.held(name), write_era(era), held.version));
                ops.push(Op::Set(layout.set(held.ephemeral_owner), Vec::new(), ANY));
            }
        }
        match connection.commit(&ops, deadline).await {
            Ok(set) => {
                let raised = match held {
                    Some(held) => era.token(held.czxid),
                    None => set.first().map_or(era.token(1), token_of_lease),
                };
                return raised.ok_or_else(|| unreadable(&shared.config, "a transaction has no zxid"));
            }
            // The lease has another owner by now, or its session is over.
            Err(Fault::Node { .. }) => {}
            Err(fault) => return Err(shared.failed(&connection, fault)),
        }
    }
    Err(Fault::contended().failed(&shared.config))
}

/// Ends a session, and returns whether there was one.
pub(crate) async fn evict(
    shared: &SharedConnection,
    session: SessionId,
    deadline: Deadline,
) -> Result<bool, Failure> {
    let Some(id) = server_id(session) else { return Ok(false) };
    let connection = shared.tested(deadline).await?;
    let nodes = [shared.layout.session(id), shared.layout.set(id), shared.layout.beat(id)];
    let end = nodes.map(|path| Op::Delete(path, ANY));
    let mut ended = connection.commit(&end, deadline).await;
    if matches!(ended, Err(Fault::Node { at: 1.., .. })) {
        // A person has deleted a part of it. The session's own node counts.
        ended = connection.commit(&end[..1], deadline).await;
    }
    match ended {
        Ok(_) => {}
        Err(Fault::Node { .. }) => return Ok(false),
        Err(fault) => return Err(shared.failed(&connection, fault)),
    }
    free_all(shared, &connection, id, deadline).await?;
    free_keys(shared, &connection, id, deadline).await?;
    Ok(true)
}

/// Frees the keyed locks of a session that is over. Those that stay go when its node closes the connection, or times out.
async fn free_keys(
    shared: &SharedConnection,
    connection: &Connection,
    id: i64,
    deadline: Deadline,
) -> Result<(), Failure> {
    let [_, keys] = shared.layout.keyed_directories();
    let names = shared.children(connection, &keys, deadline).await?;
    let nodes = names.iter().zip(shared.leases(connection, &names, deadline).await?);
    let terms: Vec<_> = nodes
        .filter_map(|(name, [_, held])| Some((name, held.filter(|held| held.ephemeral_owner == id)?)))
        .collect();
    for part in terms.chunks(PART) {
        match delete_terms(connection, &shared.layout, part, None, deadline).await {
            Ok(()) | Err(Fault::Node { .. }) => {}
            Err(fault) => return Err(shared.failed(connection, fault)),
        }
    }
    Ok(())
}

/// Frees the leases of a session that is over.
async fn free_all(
    shared: &SharedConnection,
    connection: &Connection,
    id: i64,
    deadline: Deadline,
) -> Result<(), Failure> {
    let layout = &shared.layout;
    for _ in 0..ROUNDS {
        let names = shared.children(connection, &layout.all_held(), deadline).await?;
        let nodes = shared.leases(connection, &names, deadline).await?;
        let owned = names
            .iter()
            .zip(nodes)
            .filter(|(_, [_, held])| held.as_ref().is_some_and(|held| held.ephemeral_owner == id));
        let ops: Vec<Op> = owned
            .flat_map(|(name, [lease, _])| {
                let version = lease.map_or(ANY, |lease| lease.version);
                [Op::Check(layout.lease(name), version), Op::Delete(layout.held(name), ANY)]
            })
            .collect();
        if ops.is_empty() {
            return Ok(());
        }
        for part in ops.chunks(PART) {
            match connection.commit(part, deadline).await {
                // After a fault other sessions have taken some over. The next round finds the rest.
                Ok(_) | Err(Fault::Node { .. }) => {}
                Err(fault) => return Err(shared.failed(connection, fault)),
            }
        }
    }
    // The rest counts as free too, because its session is over.
    Ok(())
}
