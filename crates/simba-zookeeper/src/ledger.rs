//! The fire ledger: the transaction of a claim checks the version of the last claim.

use simba_backend::{
    Claim, Claimed, Effect, Failure, Grant, LeaseName, PlannedInstant, RecordKind, RecordVersion, Repeat,
};
use simba_store::Deadline;

use crate::{
    config::ZooKeeperConfig,
    connection::{ANY, Connection, Op, Read, SharedConnection},
    failure::{Fault, unreadable},
    layout::Layout,
    records::{read_claim, write_claim},
    session::Session,
    versioned,
};

/// How often one call reads a claim that others change.
const ROUNDS: u32 = 50;

/// The last claim and the version of its node.
async fn last(
    config: &ZooKeeperConfig,
    layout: &Layout,
    connection: &Connection,
    name: &LeaseName,
    deadline: Deadline,
) -> Result<Option<(Claim, i32)>, Fault> {
    let found = connection.read(&[Read::Data(layout.fire(name))], Effect::None, deadline).await?;
    let Some((node, stat)) = found.first().and_then(|node| Some((node, node.stat.as_ref()?))) else {
        return Ok(None);
    };
    match read_claim(&node.data) {
        Some(claim) => Ok(Some((claim, stat.version))),
        None => Err(Fault::Failed(unreadable(config, "a claim has an unknown format"))),
    }
}

impl Session {
    /// Returns `None` if there is a `guard`, and that record has another version.
    pub(crate) async fn claim(
        &self,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        guard: Option<(RecordKind, RecordVersion)>,
        deadline: Deadline,
    ) -> Result<Option<Claimed>, Failure> {
        let Some(connection) = self.connection() else { return Ok(Some(Claimed::NotOwner)) };
        let claimed = self.try_claim(&connection, grant, planned, repeat, guard, deadline).await;
        claimed.or_else(|fault| self.over(fault, Some(Claimed::NotOwner)))
    }

    async fn try_claim(
        &self,
        connection: &Connection,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        guard: Option<(RecordKind, RecordVersion)>,
        deadline: Deadline,
    ) -> Result<Option<Claimed>, Fault> {
        let claim = write_claim(&Claim { planned, token: grant.token, finished: false });
        for _ in 0..ROUNDS {
            let Some(version) = self.owned_version(connection, grant, deadline).await? else {
                return Ok(Some(Claimed::NotOwner));
            };
            let last = last(&self.config, &self.layout, connection, &grant.name, deadline).await?;
            let mut ops = vec![
                Op::Check(self.layout.session(self.id), ANY),
                Op::Check(self.layout.lease(&grant.name), version),
                Op::Check(self.layout.held(&grant.name), ANY),
            ];
            let checks = ops.len();
            if let Some((kind, version)) = guard {
                ops.extend(versioned::check(self.layout.versioned(kind, &grant.name), version));
            }
            let guards = ops.len();
            // Only the owner learns which claim is in the way. So the checks are made in any case.
            let refusal = last.filter(|(last, _)| !last.gives_way(planned, grant.token, repeat));
            if refusal.is_none() {
                let node = self.layout.fire(&grant.name);
                ops.push(match last {
                    Some((_, version)) => Op::Set(node, claim.clone(), version),
                    None => Op::Create(node, claim.clone()),
                });
            }
            match connection.commit(&ops, deadline).await {
                Ok(_) => {
                    return Ok(Some(refusal.map_or(Claimed::Granted, |(last, _)| Claimed::Refused(last))));
                }
                Err(Fault::Node { at, .. }) if at < checks => {
                    self.owned().remove(&grant.name);
                    return Ok(Some(Claimed::NotOwner));
                }
                Err(Fault::Node { at, .. }) if at < guards => return Ok(None),
                // Another claim came between.
                Err(Fault::Node { .. }) => {}
                Err(fault) => return Err(fault),
            }
        }
        Err(Fault::contended())
    }
}

pub(crate) async fn finish(
    shared: &SharedConnection,
    grant: &Grant,
    planned: PlannedInstant,
    deadline: Deadline,
) -> Result<bool, Failure> {
    let connection = shared.get(deadline).await?;
    for _ in 0..ROUNDS {
        let last = last(&shared.config, &shared.layout, &connection, &grant.name, deadline).await;
        let Some((last, version)) = last.map_err(|fault| shared.failed(&connection, fault))? else {
            return Ok(false);
        };
        if last.planned != planned || last.token != grant.token {
            return Ok(false);
        }
        if last.finished {
            return Ok(true);
        }
        let done = write_claim(&Claim { finished: true, ..last });
        let set = [Op::Set(shared.layout.fire(&grant.name), done, version)];
        match connection.commit(&set, deadline).await {
            Ok(_) => return Ok(true),
            Err(Fault::Node { .. }) => {}
            Err(fault) => return Err(shared.failed(&connection, fault)),
        }
    }
    Err(Fault::contended().failed(&shared.config))
}

pub(crate) async fn last_claim(
    shared: &SharedConnection,
    name: &LeaseName,
    deadline: Deadline,
) -> Result<Option<Claim>, Failure> {
    let connection = shared.get(deadline).await?;
    let last = last(&shared.config, &shared.layout, &connection, name, deadline).await;
    Ok(last.map_err(|fault| shared.failed(&connection, fault))?.map(|(claim, _)| claim))
}
