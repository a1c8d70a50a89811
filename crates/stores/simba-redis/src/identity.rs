//! The identity of the store, and whether all servers of the URL lead to the same one.

use std::{sync::Arc, time::Duration};

use redis::InfoDict;
use simba_backend::{Failure, Finding, StoreId};
use simba_connect::{Counted, Demand, Endpoint, Link, Need, Purpose, ServerIdentity, survey};

use crate::{
    config::{RedisConfig, Topology},
    failure::before,
    locate,
    replies::Parsed,
};

/// An empty text stands for no identity.
pub(crate) fn parse(text: String) -> Parsed<Option<StoreId>> {
    let found = Some(text).filter(|text| !text.is_empty()).map(|text| text.parse()).transpose();
    found.map_err(|_| "the store's identity has an unknown format")
}

/// The store, for people.
pub(crate) fn place(config: &RedisConfig) -> String {
    if let [Endpoint::Socket(path)] = config.servers.as_slice() {
        return format!("unix://{}?db={}, keys {}*", path.display(), config.db, config.prefix());
    }
    let hosts: Vec<_> = config.servers.iter().map(ToString::to_string).collect();
    let (kind, path) = match &config.topology {
        Topology::Alone => ("redis", format!("/{}", config.db)),
        Topology::Sentinel(master) => ("redis+sentinel", format!("/{master}/{}", config.db)),
        Topology::Cluster => ("redis+cluster", String::new()),
    };
    format!("{kind}://{}{path}, keys {}*", hosts.join(","), config.prefix())
}

/// Compares the masters that the Sentinels or the nodes of the Cluster name.
pub(crate) async fn compare_hosts(
    config: &Arc<RedisConfig>,
    link: &Link,
    need: Need,
    limit: Duration,
) -> Option<Finding> {
    let asks: Vec<_> =
        config.servers.iter().map(|at| (at.to_string(), behind(config, link, at, limit))).collect();
    survey(asks.into_iter(), need, limit).await
}

/// The master to which this Sentinel or node leads.
pub(crate) async fn behind(
    config: &Arc<RedisConfig>,
    link: &Link,
    at: &Endpoint,
    limit: Duration,
) -> Result<ServerIdentity, Failure> {
    let demand = Demand::new(Purpose::Survey, limit);
    let master = locate::ask(config, link, at, demand).await?.master;

    let login = || of_master(Arc::clone(config), master.at.clone());
    link.dialer().log_in_by_name(&master.at, demand, login).await.map(Counted::into_answer)
}

async fn of_master(config: Arc<RedisConfig>, at: Endpoint) -> Result<ServerIdentity, Failure> {
    let config = &*config;
    let mut connection = locate::connect_to_master(config, &at).await?;
    let mut read = redis::cmd("HGET");
    read.arg(format!("{}terms", config.prefix())).arg("=store");
    let found: Option<String> =
        read.query_async(&mut connection.commands).await.map_err(|error| before(config, &error))?;
    // A server may have several addresses. Without the privilege for `INFO`, only the stores are compared.
    let info: Option<InfoDict> = redis::cmd("INFO").query_async(&mut connection.commands).await.ok();
    let primary =
        info.filter(|info| info.get("role") == Some("master".to_owned())).and_then(|info| info.get("run_id"));
    Ok(ServerIdentity { store: found.and_then(|text| text.parse().ok()), primary })
}
