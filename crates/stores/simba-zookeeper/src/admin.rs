//! Calls for operators: list leases, release one by force, raise its token, and evict a session.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use simba_backend::{
    Effect, FencingToken, Forced, HeldRecord, InspectQuery, Inspection, LeaseName, LeaseRecord,
};
use simba_connect::Era;
use zookeeper_client::Stat;

use crate::{
    clock::ServerTime,
    connection::{ANY, Found, Op, Read},
    failure::{Fault, ROUNDS, missing},
    keyed::delete_terms,
    layout::session_id,
    names::Sorted,
    records::{SessionRecord, read_era, token_of_held, token_of_lease, write_era},
    shared::{Call, SharedConnection},
};

/// How many nodes one request reads or deletes.
const PART: usize = 1_000;

/// A session's record, and when it was renewed by the servers' clock.
type Owners = BTreeMap<i64, (SessionRecord, i64)>;

impl Call<'_> {
    async fn stats(&self, paths: Vec<String>) -> Result<Vec<Option<Stat>>, Fault> {
        let reads: Vec<_> = paths.into_iter().map(Read::Stat).collect();
        let found = self.connection.read(&reads, Effect::None, self.deadline).await?;
        Ok(found.into_iter().map(|node| node.stat).collect())
    }

    async fn is_alive(&self, session: i64) -> Result<bool, Fault> {
        Ok(self.stats(vec![self.shared.layout.session(session)]).await? != [None])
    }

    /// The nodes `lease` and `held` of each name.
    async fn leases(&self, names: &[LeaseName]) -> Result<Vec<[Option<Stat>; 2]>, Fault> {
        let mut all = Vec::with_capacity(names.len());
        for part in names.chunks(PART) {
            let paths =
                part.iter().flat_map(|name| [self.shared.layout.lease(name), self.shared.layout.held(name)]);
            let found = self.stats(paths.collect()).await?;
            all.extend_from_slice(found.as_chunks::<2>().0);
        }
        Ok(all)
    }

    async fn children(&self, path: &str) -> Result<Vec<LeaseName>, Fault> {
        let names = self.connection.children(path, self.deadline).await?;
        Ok(names.iter().filter_map(|text| LeaseName::stored(text).ok()).collect())
    }

    /// The names of all leases, sorted.
    async fn all_names(&self) -> Result<Sorted, Fault> {
        let path = self.shared.layout.leases();
        let parent = self.stats(vec![path.clone()]).await?;
        let Some(&Some(parent)) = parent.first() else { return Ok(Sorted::default()) };
        match self.shared.names.current(parent) {
            Some(names) => Ok(names),
            None => Ok(self.shared.names.keep(Some(parent), self.children(&path).await?)),
        }
    }

    async fn owners(&self, ids: BTreeSet<i64>) -> Result<Owners, Fault> {
        let both = |id: &i64| {
            [Read::Data(self.shared.layout.session(*id)), Read::Stat(self.shared.layout.beat(*id))]
        };
        let reads: Vec<_> = ids.iter().flat_map(both).collect();
        let found = self.connection.read(&reads, Effect::None, self.deadline).await?;
        let mut owners = BTreeMap::new();
        for (id, nodes) in ids.into_iter().zip(found.as_chunks::<2>().0) {
            let [session @ Found { stat: Some(_), .. }, Found { stat: Some(beat), .. }] = nodes else {
                continue;
            };
            let record = SessionRecord::read(&session.data)
                .ok_or(Fault::Unreadable("a session has an unknown format"))?;
            owners.insert(id, (record, beat.mtime));
        }
        Ok(owners)
    }

    /// The servers' clock, from a write to a node that ends with this connection. `None` if no lease was ever
    /// kept here.
    async fn time(&self) -> Result<Option<ServerTime>, Fault> {
        let beat = self.shared.layout.beat(self.connection.id());
        let set = [Op::Set(beat.clone(), Vec::new(), ANY)];
        let written = match self.connection.commit(&set, self.deadline).await {
            Err(Fault::Node { .. }) => {
                let create = [Op::CreateEphemeral(beat.clone(), Vec::new()), Op::Set(beat, Vec::new(), ANY)];
                self.connection.commit(&create, self.deadline).await
            }
            written => written,
        };
        match written {
            Ok(set) => Ok(set.first().map(ServerTime::of)),
            Err(Fault::Node { .. }) => Ok(None),
            Err(fault) => Err(fault),
        }
    }
}

pub(crate) async fn inspect(call: Call<'_>, query: &InspectQuery) -> Result<Inspection, Fault> {
    let shared = call.shared;
    let is_keyed = query.prefix.starts_with(LeaseName::KEYED);
    let cache = if is_keyed { &shared.keyed_names } else { &shared.names };
    let all = match cache.continued(query) {
        Some(all) => all,
        None if is_keyed => {
            let [families, keys] = shared.layout.keyed_directories();
            let mut names = call.children(&families).await?;
            // The children that have a key are queues, not families.
            names.retain(|name| name.key().is_none());
            cache.keep(None, [names, call.children(&keys).await?].concat())
        }
        None => call.all_names().await?,
    };

    let (names, more) = cache.page(&all, query);
    if names.is_empty() {
        return Ok(Inspection { leases: Vec::new(), more });
    }

    let nodes = call.leases(&names).await?;
    let ids = nodes.iter().filter_map(|[_, held]| Some(held.as_ref()?.ephemeral_owner)).collect();
    let owners = call.owners(ids).await?;
    let time = call.time().await?;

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
    call: Call<'_>,
    name: &LeaseName,
    term: FencingToken,
) -> Result<Forced, Fault> {
    let Call { shared: SharedConnection { layout, .. }, ref connection, deadline } = call;

    for _ in 0..ROUNDS {
        let nodes = call.leases(std::slice::from_ref(name)).await?;
        let Some([lease, Some(held)]) = nodes.first() else { return Ok(Forced::Free) };
        let owner = held.ephemeral_owner;
        if !call.is_alive(owner).await? {
            return Ok(Forced::Free);
        }
        match token_of_held(held) {
            Some(token) if token != term => return Ok(Forced::Other { token }),
            _ => {}
        }

        if name.is_keyed() {
            let notify_owner = Op::Set(layout.set(owner), Vec::new(), ANY);
            if delete_terms(&call, &[(name, *held)], Some(notify_owner)).await? {
                return Ok(Forced::Freed { token: term.next().unwrap_or(term) });
            }
            continue;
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
                let token = raised.ok_or(Fault::Unreadable("a transaction has no zxid"))?;
                return Ok(Forced::Freed { token });
            }
            // The lease has another owner by now, or its session is over.
            Err(Fault::Node { .. }) => {}
            Err(fault) => return Err(fault),
        }
    }

    Err(Fault::contended())
}

/// Raises the token of a name above `above`: its next term begins a later era. If a session has the name, its
/// node gets the new era too.
pub(crate) async fn raise_token(
    call: Call<'_>,
    name: &LeaseName,
    above: FencingToken,
    era: Era,
) -> Result<FencingToken, Fault> {
    let Call { shared: SharedConnection { layout, .. }, ref connection, deadline } = call;
    if name.is_keyed() {
        connection.keyed_directories(deadline).await?;
    } else if call.stats(vec![layout.leases()]).await? == [None] {
        return Err(Fault::Failed(missing(&call.shared.config)));
    }

    for _ in 0..ROUNDS {
        let nodes = call.leases(std::slice::from_ref(name)).await?;
        let [lease, held] = nodes.first().cloned().unwrap_or_default();
        let current = held.as_ref().and_then(token_of_held).or(lease.as_ref().and_then(token_of_lease));
        if let Some(current) = current.filter(|current| *current >= above) {
            return Ok(current);
        }

        // Joining the era of `above` may be enough. Otherwise each resize of a group would use up one.
        let may_join = held.is_none() && current.is_some_and(|current| Era::of(current) < Era::of(above));
        let era = if may_join { Era::of(above) } else { era };

        let mut ops = vec![match &lease {
            Some(lease) => Op::Set(layout.lease(name), write_era(era), lease.version),
            None => Op::Create(layout.lease(name), write_era(era)),
        }];
        // If an eviction has ended its session, the lease is free.
        if let Some(held) = &held
            && call.is_alive(held.ephemeral_owner).await?
        {
            // The owner's version tells it to read its list.
            ops.push(Op::Set(layout.held(name), write_era(era), held.version));
            ops.push(Op::Set(layout.set(held.ephemeral_owner), Vec::new(), ANY));
        }

        match connection.commit(&ops, deadline).await {
            Ok(set) => {
                let raised = match held {
                    Some(held) => era.token(held.czxid),
                    None => set.first().map_or(era.token(1), token_of_lease),
                };
                let raised = raised.ok_or(Fault::Unreadable("a transaction has no zxid"))?;
                if raised > above {
                    return Ok(raised);
                }
            }
            // The lease has another owner by now, or its session is over.
            Err(Fault::Node { .. }) => {}
            Err(fault) => return Err(fault),
        }
    }

    Err(Fault::contended())
}

/// Ends a session, and returns whether there was one.
pub(crate) async fn evict(call: Call<'_>, id: i64) -> Result<bool, Fault> {
    let Call { shared: SharedConnection { layout, .. }, ref connection, deadline } = call;
    let end = [layout.session(id), layout.set(id), layout.beat(id)].map(|path| Op::Delete(path, ANY));
    // An operator may have deleted some of the session's znodes, so only `session/<id>` decides.
    let lived =
        connection.try_commit(&end, deadline).await? || connection.try_commit(&end[..1], deadline).await?;
    if lived {
        free_all(&call, id).await?;
        free_keys(&call, id).await?;
    }
    Ok(lived)
}

/// The leases of a session in a directory of `held` nodes, each with its nodes `lease` and `held`.
async fn owned(
    call: &Call<'_>,
    directory: &str,
    id: i64,
) -> Result<Vec<(LeaseName, Option<Stat>, Stat)>, Fault> {
    let names = call.children(directory).await?;
    let nodes = call.leases(&names).await?;
    let all = names.into_iter().zip(nodes).filter_map(|(name, [lease, held])| Some((name, lease, held?)));
    Ok(all.filter(|(.., held)| held.ephemeral_owner == id).collect())
}

/// Frees the keyed locks of a session that is over. Those that stay go when its node closes the connection,
/// or times out.
async fn free_keys(call: &Call<'_>, id: i64) -> Result<(), Fault> {
    let [_, keys] = call.shared.layout.keyed_directories();
    for part in owned(call, &keys, id).await?.chunks(PART) {
        let terms: Vec<_> = part.iter().map(|(name, _, held)| (name, *held)).collect();
        delete_terms(call, &terms, None).await?;
    }
    Ok(())
}

/// Frees the leases of an ended session. Any that remain after the last round count as free too.
async fn free_all(call: &Call<'_>, id: i64) -> Result<(), Fault> {
    let layout = &call.shared.layout;
    for _ in 0..ROUNDS {
        let mut ops = Vec::new();
        for (name, lease, _) in owned(call, &layout.all_held(), id).await? {
            let version = lease.map_or(ANY, |lease| lease.version);
            ops.extend([Op::Check(layout.lease(&name), version), Op::Delete(layout.held(&name), ANY)]);
        }
        if ops.is_empty() {
            break;
        }
        for part in ops.chunks(PART) {
            // If other sessions have taken some over, the next round finds the rest.
            call.connection.try_commit(part, call.deadline).await?;
        }
    }
    Ok(())
}
