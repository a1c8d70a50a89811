//! Logs in to one host, and asks it whether it accepts writes and which server it is.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use mysql_async::{Conn, Error, Row, prelude::Queryable};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Counted, Demand, Link, not_primary};

use super::{config::MysqlConfig, failure::before, open::open, quitting::QuittingConn, throttle};
use crate::server::Facts;

/// The rows of each statement that returns some.
pub(crate) type ResultSets = Vec<Vec<Row>>;

/// Sets up a connection. The `select` returns 0 if `sysdate` advances during a statement, and 1 if it equals
/// `now`. It is all one request, which a proxy that splits reads from writes sends to the primary. MariaDB
/// and MySQL each lack some of the variables.
///
/// An administrator may have changed the defaults. Those of the last `set` would reject statements, cut a
/// list of leases short, or change what a statement finds.
const SET_UP: &str = "\
set session transaction isolation level read committed; \
set names utf8mb4 collate utf8mb4_general_ci; \
set time_zone = '+00:00', autocommit = 1, sql_mode = 'STRICT_ALL_TABLES,NO_ENGINE_SUBSTITUTION'; \
set sql_safe_updates = 0, sql_select_limit = 18446744073709551615, sql_big_selects = 1, sql_auto_is_null = 0, \
    unique_checks = 1, group_concat_max_len = 1024; \
select sleep(0.002) + (sysdate(6) = now(6)); \
select 'now', unix_timestamp(); show status like 'Uptime'; \
show global variables where variable_name in ('hostname', 'port', 'server_id', 'server_uuid', 'server_uid', 'datadir', 'read_only', \
    'innodb_read_only', 'transaction_read_only', 'tx_read_only', 'wsrep_on', 'group_replication_group_name', \
    'group_replication_single_primary_mode', 'version', 'thread_handling', 'max_connections', 'completion_type')";

/// Each of these makes a server read-only unless it is off. Aurora's readers have the second. MariaDB 12 has
/// more values than `ON`.
const READ_ONLY: [&str; 4] = ["read_only", "innodb_read_only", "transaction_read_only", "tx_read_only"];

/// Selects whether the server has become read-only. The other variables stop every user's writes, but not so
/// this one.
pub(crate) const HAS_BECOME_READ_ONLY: &str = "select cast(@@global.read_only as char) not in ('0', 'OFF')";

/// The facts that a server reports at the login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    /// Tells it from other servers, whatever proxies are in between.
    id: String,
    /// Its id, or that of its cluster if all members agree on each write. `None` if it is read-only.
    pub(crate) primary: Option<String>,
    /// When it started, in seconds, give or take one.
    started: Option<i64>,
    pub(crate) is_throttled: bool,
}

impl Server {
    /// Whether a connection ID means the same on both. After a restart the server gives the same IDs to other
    /// connections.
    pub(crate) fn is_same_process(&self, other: &Self) -> bool {
        self.id == other.id
            && self.started.zip(other.started).is_none_or(|(one, other)| one.abs_diff(other) <= 1)
    }

    fn new(facts: &Facts) -> Self {
        let id = ["hostname", "port", "server_id", "server_uuid", "server_uid", "datadir"];
        let id = id.map(|name| facts.get(name)).join(" ");
        let clusters =
            ["wsrep_cluster_state_uuid", "group_replication_group_name"].map(|name| facts.get(name));
        let primary = clusters.into_iter().find(|cluster| !cluster.is_empty()).unwrap_or(&id).to_owned();
        let writes = READ_ONLY.iter().all(|name| ["", "OFF"].contains(&facts.get(name)));
        let [now, uptime] = ["now", "Uptime"].map(|name| facts.get(name).parse::<i64>().ok());
        let started = now.zip(uptime).map(|(now, uptime)| now - uptime);
        Self { id, primary: writes.then_some(primary), started, is_throttled: throttle::applies(facts) }
    }
}

/// `host` is a configuration with one host. With `needs_primary` a replica counts as refusing the login.
pub(crate) async fn log_in(
    link: &Link,
    host: &Arc<MysqlConfig>,
    needs_primary: bool,
    demand: Demand,
) -> Result<Counted<(QuittingConn, Server)>, Failure> {
    let login = |ip| {
        let host = Arc::clone(host);
        async move {
            let (conn, server) = log_in_at(&host, ip).await?;
            if needs_primary && server.primary.is_none() {
                return Err(read_only(&host));
            }
            Ok((conn, server))
        }
    };
    link.dialer().log_in_by_ip(&host.server, demand, login).await
}

async fn log_in_at(host: &MysqlConfig, ip: Option<IpAddr>) -> Result<(QuittingConn, Server), Failure> {
    let failed = |error: Error| before(host, &error);
    let attempt = |password| async move { open(&host.with_password(password), ip).await.map_err(failed) };
    let mut conn = QuittingConn::from(host.password_source.log_in(attempt).await?);

    let results = run(&mut conn, SET_UP.to_owned()).await.map_err(failed)?;
    let mut rows = results.into_iter().flatten();
    if rows.next().and_then(|row| row.get::<i64, _>(0)) != Some(0) {
        return Err(unsuitable(
            host,
            "its sysdate() does not advance during a statement, so an expired session could be renewed; start the server \
             without --sysdate-is-now",
        ));
    }

    let pair = |row: Row| Some((row.get_opt(0)?.ok()?, row.get_opt(1)?.ok()?));
    let mut facts = Facts(rows.filter_map(pair).collect::<BTreeMap<String, String>>());
    if facts.is("wsrep_on", "ON") {
        // After a conflict, Galera may run a procedure again, and send its rows without their columns, after
        // the results of the attempt that it has rolled back. The driver cannot read that.
        conn.query_drop("set wsrep_retry_autocommit = 0").await.map_err(failed)?;

        let cluster = conn.query::<Row, _>("show global status like 'wsrep_cluster_state_uuid'").await;
        facts.0.extend(cluster.map_err(failed)?.into_iter().filter_map(pair));
    }

    if !has_several_primaries(&mut conn, &facts).await.map_err(failed)? {
        facts.0.remove("group_replication_group_name");
    }

    // Otherwise a commit begins a transaction, or closes the connection. Not every proxy knows the variable.
    if !["", "NO_CHAIN"].contains(&facts.get("completion_type")) {
        conn.query_drop("set completion_type = 'NO_CHAIN'").await.map_err(failed)?;
    }

    Ok((conn, Server::new(&facts)))
}

/// Whether the server is a member of a replication group in which several members may accept writes.
///
/// The group's name is only a setting. A member that restarts without rejoining keeps it, and is writable.
/// The function fails on such a server, and needs no privilege.
async fn has_several_primaries(conn: &mut Conn, facts: &Facts) -> Result<bool, Error> {
    if !facts.is("group_replication_single_primary_mode", "OFF") {
        return Ok(false);
    }

    match conn.query_drop("do group_replication_get_communication_protocol()").await {
        Err(Error::Server(_)) => Ok(false),
        asked => asked.map(|()| true),
    }
}

pub(crate) fn read_only(host: &MysqlConfig) -> Failure {
    not_primary(host.display_name(), "the server is a replica or read-only")
}

pub(crate) fn unsuitable(config: &MysqlConfig, what: &str) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, format!("{}: {what}", config.display_name()))
}

pub(crate) async fn run(conn: &mut Conn, text: String) -> Result<ResultSets, Error> {
    let mut result = conn.query_iter(text).await?;
    let mut results = Vec::new();
    loop {
        let has_no_rows = result.columns_ref().is_empty();
        let rows: Vec<Row> = result.collect().await?;
        if !has_no_rows {
            results.push(rows);
        }
        if result.is_empty() {
            // The driver returns the error of a later statement only here.
            result.drop_result().await?;
            return Ok(results);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(host: &str, more: &[(&str, &str)]) -> Server {
        let usual = [("hostname", host), ("read_only", "OFF"), ("innodb_read_only", "OFF")];
        Server::new(&Facts(
            usual.iter().chain(more).map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        ))
    }

    #[test]
    fn a_server_is_read_only_in_any_of_several_ways() {
        assert!(server("a", &[]).primary.is_some());
        for way in [
            ("read_only", "ON"),
            ("read_only", "NO_LOCK"),
            ("read_only", "NO_LOCK_NO_ADMIN"),
            ("innodb_read_only", "ON"),
            ("transaction_read_only", "ON"),
            ("tx_read_only", "ON"),
        ] {
            assert_eq!(server("a", &[way]).primary, None, "{way:?}");
        }
    }

    // Guarantee: MySQL: if two hosts of a URL accept writes and are no cluster, the URL is refused.
    #[test]
    fn two_servers_are_one_primary_only_in_one_cluster() {
        let node = |host, cluster| server(host, &[("wsrep_cluster_state_uuid", cluster)]).primary;
        assert_eq!(node("a", "one"), node("b", "one"));
        assert_ne!(node("a", "one"), node("b", "another"));
        assert_ne!(node("a", ""), node("b", ""));
    }
}
