//! Connections to the master.

use std::{future::Future, sync::Arc, time::Duration};

use redis::RedisError;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Connector, Counted, Deadline, Demand, Endpoint, Link, Pool};
use tokio::{sync::watch, time::timeout_at};

use crate::{
    cluster::{KnownNodes, Node},
    commands::Commands,
    config::{RedisConfig, Topology},
    dial::Dialed,
    failure::{as_of_7, before, during, is_unavailable, keeps_connection},
    locate,
};

/// The shortest time after which a server closes an idle connection: its `timeout` is in whole seconds.
const MIN_IDLE: Duration = Duration::from_millis(500);

pub(crate) type ConnectionPool = Pool<RedisConnector>;

pub(crate) struct RedisConnector {
    pub(crate) config: Arc<RedisConfig>,
    pub(crate) link: Arc<Link>,
    pub(crate) nodes: Arc<KnownNodes>,
    /// The master that the latest search has found. A timeout is then its fault.
    pub(crate) announced: watch::Sender<Option<Endpoint>>,
}

impl Connector for RedisConnector {
    /// With the id of its master.
    type Connection = (Dialed, String);
    type Error = RedisError;

    fn link(&self) -> &Link {
        &self.link
    }

    fn shown(&self) -> String {
        let announced = self.announced.borrow();
        announced
            .as_ref()
            .map_or_else(|| self.config.display_name(), |at| self.config.display_name_with_master(at))
    }

    async fn dial(connector: &Arc<Self>, demand: Demand) -> Result<Counted<Self::Connection>, Failure> {
        connector.announced.send_replace(None);
        let master = locate::master(&connector.config, &connector.link, &connector.nodes, demand).await?;
        connector.announced.send_replace(Some(master.at.clone()));

        let login = || Arc::clone(connector).log_in(master.clone(), demand);
        connector.link.dialer().log_in_by_name(&master.at, demand, login).await
    }

    fn primary((_, master): &Self::Connection) -> Option<&str> {
        Some(master)
    }

    /// The library notices a closed connection at once, but says so only to the next command. Nobody waits
    /// for the reply to this one.
    async fn is_open((connection, _): &mut Self::Connection, idle: Duration) -> bool {
        idle < MIN_IDLE
            || redis::cmd("PING").set_no_response(true).exec_async(&mut connection.commands).await.is_ok()
    }

    fn failed(&self, error: RedisError) -> (Failure, bool) {
        let error = as_of_7(error);
        (during(&self.config, &error), keeps_connection(&self.config, &error))
    }
}

impl RedisConnector {
    /// Connects, and probes the master. If it is paused or requires a password, the caller learns that before
    /// it sends its call.
    async fn log_in(self: Arc<Self>, master: Node, demand: Demand) -> Result<(Dialed, String), Failure> {
        let config = &self.config;
        let mut connection = locate::connect_to_master(config, &master.at).await?;

        let alone = config.topology == Topology::Alone;
        let first = redis::cmd(if alone { "PING" } else { "ROLE" });
        let may_be_master = match first.query_async(&mut connection.commands).await {
            Ok(answer) => alone || is_master(&answer),
            // Managed Clusters lack ROLE. A replica redirects each script anyway.
            Err(error) if config.topology == Topology::Cluster && is_unavailable(&error) => true,
            Err(error) => return Err(before(config, &error)),
        };

        let busy = |what: &str| {
            let text = format!("{}: {} {what}; retrying", config.display_name(), master.at);
            Err(Failure::new(FailureKind::Busy, Effect::None, text))
        };
        // The Sentinel or node that named it may be behind.
        if !may_be_master {
            return busy("is not the master yet");
        }

        // A frozen server answers when it resumes, and may have been replaced meanwhile.
        let again = locate::master_again(
            config,
            &self.link,
            &self.nodes,
            &master.at,
            &connection.commands,
            demand.restarted(),
        );
        if !alone && again.await?.id != master.id {
            return busy("has just been replaced");
        }

        let is_lost = connection.commands.is_lost();
        let link = Arc::downgrade(&self.link);
        tokio::spawn(async move {
            if is_lost.await
                && let Some(link) = link.upgrade()
            {
                link.lost.notify_waiters();
            }
        });

        Ok((connection.clone(), master.id.clone()))
    }
}

/// Runs `act` on the connection of a pool, within `limit`.
pub(crate) async fn call<T, F>(
    pool: &ConnectionPool,
    limit: Duration,
    act: impl FnOnce(Commands) -> F,
) -> Result<T, Failure>
where
    F: Future<Output = Result<T, RedisError>>,
{
    let deadline = Deadline::after(limit);
    let mut open = pool.checkout(deadline).await?;
    open.pipeline();
    let outcome = timeout_at(deadline.0, act(open.0.commands.clone())).await;
    open.finish(outcome)
}

fn is_master(role: &redis::Value) -> bool {
    let redis::Value::Array(parts) = role else { return false };
    matches!(parts.first(), Some(redis::Value::BulkString(word)) if word == b"master")
}
