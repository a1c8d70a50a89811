//! The identity of the store: the node `store`. It has the same ACL as the nodes
//! beside it.

use std::{sync::Arc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind, Finding, Identity, IdentityState, StoreId};
use simba_connect::{Deadline, Need, identity, other_store};

use crate::{
    config::ZooKeeperConfig,
    connection::{ANY, Connection, Op, Read},
    failure::{Fault, missing},
    responsive::responsive,
    shared::SharedConnection,
};

/// The session timeout of a connection that only reads the identity.
const SESSION_TIMEOUT: Duration = Duration::from_secs(4);

/// How often the call retries after a conflict with another client.
const ROUNDS: u32 = 5;

pub(crate) async fn identify(
    shared: &SharedConnection,
    new: Option<StoreId>,
    deadline: Deadline,
) -> Result<Identity, Failure> {
    let config = &shared.config;
    let connection = match new {
        None => shared.get(deadline).await?,
        // A client asks once, and has no further use for this connection.
        Some(_) => Arc::new(connect(config, deadline).await?),
    };
    let state = find(config, &connection, new, deadline).await;
    let state = state.map_err(|fault| shared.failed(&connection, fault))?;
    let split = compare_hosts(config, Need::Most { own: state.id() }, deadline.left() / 2).await;
    Ok(identity(format!("zk://{}{}", config.hosts(), config.base()), state, split))
}

pub(crate) async fn replace(
    shared: &SharedConnection,
    new: StoreId,
    deadline: Deadline,
) -> Result<(), Failure> {
    let connection = shared.get(deadline).await?;
    let failed = |fault| shared.failed(&connection, fault);

    // Only a node that exists can be set.
    find(&shared.config, &connection, Some(new), deadline).await.map_err(failed)?;

    let write = [Op::Set(shared.config.layout().identity(), new.to_string().into_bytes(), ANY)];
    connection.commit(&write, deadline).await.map(drop).map_err(failed)
}

async fn connect(config: &Arc<ZooKeeperConfig>, deadline: Deadline) -> Result<Connection, Failure> {
    Connection::connect(config, SESSION_TIMEOUT, deadline).await.map_err(|fault| fault.failed(config))
}

/// Reads the identity. A store without one gets `new`.
async fn find(
    config: &ZooKeeperConfig,
    connection: &Connection,
    new: Option<StoreId>,
    deadline: Deadline,
) -> Result<IdentityState, Fault> {
    let layout = config.layout();
    let reads = [Read::Data(layout.identity()), Read::Stat(layout.leases())];

    for _ in 0..ROUNDS {
        let found = connection.read(&reads, Effect::None, deadline).await?;
        let directory = found[1].stat;
        let is_empty = directory.is_none_or(|stat| stat.num_children == 0);
        if found[0].stat.is_some() {
            let id = parse(&found[0].data)
                .ok_or(Fault::Unreadable("the store's identity has an unknown format"))?;
            return Ok(IdentityState::of(Some(id), new, is_empty));
        }

        let Some(id) = new else {
            return Ok(if directory.is_none() { IdentityState::Absent } else { IdentityState::Unnamed });
        };

        if directory.is_none() {
            if !config.create {
                return Err(Fault::Failed(missing(config)));
            }
            connection.directories(deadline).await?;
        }

        let create = [Op::Create(layout.identity(), id.to_string().into_bytes())];
        match connection.commit(&create, deadline).await {
            Ok(_) => return Ok(IdentityState::of(new, new, is_empty)),
            // Another client was faster.
            Err(Fault::Node { .. }) => {}
            Err(Fault::Failed(failure)) if failure.kind == FailureKind::Denied => {
                return Ok(IdentityState::Unnamed);
            }
            Err(fault) => return Err(fault),
        }
    }

    Err(Fault::contended())
}

fn parse(data: &[u8]) -> Option<StoreId> {
    std::str::from_utf8(data).ok()?.parse().ok()
}

/// Compares the servers of the URL.
pub(crate) async fn compare_hosts(
    config: &Arc<ZooKeeperConfig>,
    need: Need,
    limit: Duration,
) -> Option<Finding> {
    let deadline = Deadline::after(limit);
    let addresses =
        if need == Need::All { config.addresses.clone() } else { responsive(config, deadline).await };
    let asks = addresses.iter().map(|at| {
        let alone = Arc::new(ZooKeeperConfig { addresses: vec![at.clone()], ..(**config).clone() });
        (at.to_string(), of_server(alone, Deadline::after(Duration::MAX)))
    });

    // Only this limits the questions, and half of the time remains even after a pause of this process.
    other_store(asks, need, deadline.left().max(limit / 2)).await
}

/// The read sees everything that was written before, on any server of the same ensemble.
async fn of_server(config: Arc<ZooKeeperConfig>, deadline: Deadline) -> Result<Option<StoreId>, Failure> {
    let connection = connect(&config, deadline).await?;
    let read = [Read::Data(config.layout().identity())];
    let found =
        connection.read(&read, Effect::None, deadline).await.map_err(|fault| fault.failed(&config))?;
    Ok(found.first().and_then(|node| parse(&node.data)))
}
