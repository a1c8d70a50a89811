//! The fire ledger: the transaction of a claim checks the version of the last claim.

use simba_backend::{
    Claim, Claimed, Claims, Effect, Failure, Grant, LeaseName, PlannedInstant, RecordKind, RecordVersion,
    Repeat,
};
use simba_connect::{Deadline, read_claim, write_claim};

use crate::{
    connection::{ANY, Connection, Op, Read},
    failure::{Fault, ROUNDS},
    layout::Layout,
    session::Session,
    shared::Call,
    versioned,
};

/// The last claim and the version of its node.
async fn last(
    layout: &Layout,
    connection: &Connection,
    name: &LeaseName,
    deadline: Deadline,
) -> Result<Option<(Claim, i32)>, Fault> {
    let found = connection.read(&[Read::Data(layout.fire(name))], Effect::None, deadline).await?;
    let Some((node, stat)) = found.first().and_then(|node| Some((node, node.stat.as_ref()?))) else {
        return Ok(None);
    };
    Ok(Some((read_claim(&node.data).map_err(Fault::Unreadable)?, stat.version)))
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
            let last = last(&self.layout, connection, &grant.name, deadline).await?;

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

pub(crate) async fn finish(call: Call<'_>, grant: &Grant, planned: PlannedInstant) -> Result<bool, Fault> {
    let Call { shared, connection, deadline } = call;
    for _ in 0..ROUNDS {
        let last = last(&shared.layout, &connection, &grant.name, deadline).await?;
        let Some((last, version)) = last else { return Ok(false) };
        if last.planned != planned || last.token != grant.token {
            return Ok(false);
        }
        let done = write_claim(&Claim { finished: true, ..last });
        let set = [Op::Set(shared.layout.fire(&grant.name), done, version)];
        if last.finished || connection.try_commit(&set, deadline).await? {
            return Ok(true);
        }
    }
    Err(Fault::contended())
}

pub(crate) async fn claims_of(call: Call<'_>, names: &[LeaseName]) -> Result<Claims, Fault> {
    let reads: Vec<_> = names.iter().map(|name| Read::Data(call.shared.layout.fire(name))).collect();
    let nodes = call.connection.read(&reads, Effect::None, call.deadline).await?;

    let found = names.iter().zip(nodes).filter(|(_, node)| node.stat.is_some());
    found.map(|(name, node)| Ok((name.clone(), read_claim(&node.data).map_err(Fault::Unreadable)?))).collect()
}
