//! `simba doctor`: examines the server.

use std::{sync::Arc, time::Duration};

use simba_backend::{
    Cause, ConnectionUse, Examination, Failure, Finding, Level, SchemaState, Survives, TokenPromise,
};
use simba_connect::{
    CertificateCheck, Connector, Deadline, Demand, Endpoint, Link, Need, Purpose, clock_findings, round_trip,
    with_host_roles,
};

use super::{
    access::Access,
    config::MysqlConfig,
    connection::{ConnectionPool, run},
    identity::{compare_hosts, find_schema},
    install::MOVE_AWAY,
    login::log_in,
    privilege_check::{self, may_create},
    repair, schema,
};
use crate::{
    blockers,
    inventory::{incomplete, requirements::is_refused},
    server::{Facts, examine_schema, examine_without_tables, reachable, unread_settings},
};

pub(crate) async fn examine(pool: &ConnectionPool, limit: Duration) -> Examination {
    let connector = pool.connector();
    let link = connector.link();
    let hosts =
        connector.hosts.iter().map(|host| (host.server.to_string(), role_of(link, host, limit))).collect();

    let examination = async { examine_store(pool, limit).await.unwrap_or_else(Examination::from) };
    with_host_roles(examination, hosts, limit).await
}

async fn role_of(link: &Link, host: &Arc<MysqlConfig>, limit: Duration) -> Result<&'static str, Failure> {
    match log_in(link, host, true, Demand::new(Purpose::Survey, limit)).await {
        Err(failure) if failure.cause == Some(Cause::Standby) => Ok("a replica or read-only"),
        login => login.map(|_| "a primary"),
    }
}

async fn examine_store(pool: &ConnectionPool, limit: Duration) -> Result<Examination, Failure> {
    let deadline = Deadline::after(limit);
    let inventory = repair::inventory(pool, deadline).await?;

    let flaws = repair::check_tables(pool, deadline).await?;
    if is_refused(&flaws) {
        return Ok(Examination { findings: flaws, tokens: None });
    }

    let mut examination = match incomplete(&repair::missing(&inventory)) {
        Some(finding) => Examination { findings: vec![finding], tokens: None },
        None => examine_server(pool, deadline).await.unwrap_or_else(Examination::from),
    };
    examination.findings.extend(flaws);
    examination.findings.extend(inventory.without_floors(schema::sql(), repair::REPLACE_PROCEDURES));
    examination.findings.extend(inventory.migration_tools(MOVE_AWAY));
    Ok(examination)
}

async fn examine_server(pool: &ConnectionPool, deadline: Deadline) -> Result<Examination, Failure> {
    let display_name = pool.connector().config.display_name();
    let found = find_schema(pool, deadline.left()).await?;
    if found == SchemaState::Missing && may_create(pool, deadline).await {
        let split = compare_hosts(pool.connector(), Need::All, deadline.left()).await;
        return Ok(examine_without_tables(&display_name, split));
    }
    if let Some(failed) = examine_schema(&display_name, found, schema::VERSION, "run `simba schema apply`") {
        return Ok(failed);
    }

    let ping = |limit| async move { run(pool, "do 1".to_owned(), Access::Read, limit).await.map(drop) };
    let median = round_trip(deadline, ping).await?;
    let mut findings = reachable(&display_name, median, schema::VERSION);
    findings.push(Finding::ok("sysdate() advances during a statement"));
    findings.push(Finding::ok("transactions are read committed, as each connection sets them"));

    let facts = pairs(pool, ASK, deadline.left()).await;
    match &facts {
        Ok(facts) => findings.extend(judge(facts, &pool.connector().config)),
        Err(failure) => findings.push(unread_settings(failure)),
    }

    findings.push(match pairs(pool, COUNT, deadline.left()).await {
        Ok(counts) => counts.counts(),
        Err(failure) => {
            let text = format!("cannot count the sessions and leases: {}", failure.message);
            Finding::new(Level::Note, text, "grant this user the privileges that `simba schema grants` lists")
        }
    });

    findings.extend(privilege_check::check(pool, deadline).await.unwrap_or_else(|failure| {
        Some(Finding::new(Level::Warn, format!("cannot check the privileges: {failure}"), ""))
    }));
    findings.extend(blockers::examine(pool, deadline).await);
    findings.extend(compare_hosts(pool.connector(), Need::All, deadline.left()).await);
    Ok(Examination { findings, tokens: Some(promise(&facts.unwrap_or_default())) })
}

/// Selects settings, the cipher of this connection, the size of a Galera cluster, and the clock. MariaDB and
/// MySQL each lack some of the settings.
const ASK: &str = "\
show global variables where variable_name in ('version', 'innodb_flush_log_at_trx_commit', 'sync_binlog', 'log_bin', \
    'read_only', 'super_read_only', 'innodb_doublewrite', 'rpl_semi_sync_master_enabled', \
    'rpl_semi_sync_source_enabled', 'binlog_format', 'wsrep_on', 'thread_handling', 'max_connections'); \
show session status where variable_name in ('ssl_cipher', 'wsrep_cluster_size'); \
select 'clock_us', cast(unix_timestamp(sysdate(6)) * 1000000 as signed)";

const COUNT: &str = "\
select 'leases', count(*) from simba_lease \
union all select 'sessions', count(*) from simba_session where lease_us > 0 and expires_us > unix_timestamp(sysdate(6)) * 1000000 \
union all select 'over', count(*) from simba_session where lease_us > 0 and expires_us <= unix_timestamp(sysdate(6)) * 1000000";

/// The session's `max_user_connections` is the limit of its account, or 0.
const CONNECTIONS: &str = "\
show global status like 'Threads_connected'; \
select 'max', @@max_connections union all select 'own_max', @@max_user_connections \
union all select 'own', count(*) from information_schema.processlist \
    where @@max_user_connections > 0 and user = substring_index(user(), '@', 1)";

pub(crate) async fn connection_use(pool: &ConnectionPool, limit: Duration) -> Result<ConnectionUse, Failure> {
    let facts = pairs(pool, CONNECTIONS, limit).await?;
    let percent =
        |used, max| (100 * facts.number(used)).checked_div(facts.number(max)).unwrap_or(0).unsigned_abs();
    Ok(ConnectionUse::new(percent("threads_connected", "max").max(percent("own", "own_max")), None))
}

async fn pairs(pool: &ConnectionPool, question: &str, limit: Duration) -> Result<Facts, Failure> {
    let results = run(pool, question.to_owned(), Access::Read, limit).await?;
    let pairs = results.iter().flatten().filter_map(|row| {
        let name: Option<String> = row.get(0)?;
        let value: Option<String> = row.get(1)?;
        Some((name?.to_ascii_lowercase(), value?))
    });
    Ok(Facts(pairs.collect()))
}

fn judge(facts: &Facts, config: &MysqlConfig) -> Vec<Finding> {
    let mut findings = vec![Finding::ok(format!("server version {}", facts.get("version")))];

    let read_only = ["read_only", "super_read_only"].iter().any(|name| facts.is(name, "ON"));
    if read_only {
        let text = "the server accepts no writes: it is a replica or read-only";
        findings.push(Finding::fail(text, "put the primary in the URL"));
    } else if !facts.get("read_only").is_empty() {
        findings.push(Finding::ok("the server accepts writes"));
    }

    if facts.is("wsrep_on", "ON") {
        let text = "the server is a node of a Galera cluster, and each node expires leases by its own clock";
        let advice = "use the same Galera node in every URL, or keep the clock skew between the nodes below --margin, 50 ms by default";
        findings.push(Finding::new(Level::Warn, text, advice));
    }
    if facts.is("log_bin", "ON") && facts.is("binlog_format", "STATEMENT") {
        let text = "binlog_format is STATEMENT, so read committed transactions cannot write";
        findings.push(Finding::fail(text, "set binlog_format to ROW or MIXED"));
    }

    findings.extend(clock_findings(facts.number("clock_us")));
    findings.push(Finding::new(Level::Note, "waiting nodes find released leases by polling", ""));
    findings.extend(judge_threads(facts));
    findings.extend(judge_encryption(facts, config));
    findings
}

/// The throttle covers only a herd that asks for one lease.
fn judge_threads(facts: &Facts) -> Option<Finding> {
    let text = "the server has no thread pool, so it can stall if hundreds of nodes ask for different leases at the same instant";
    super::throttle::may_stall(facts)
        .then(|| Finding::new(Level::Note, text, "with so many nodes, set thread_handling = pool-of-threads"))
}

fn judge_encryption(facts: &Facts, config: &MysqlConfig) -> Option<Finding> {
    let text = match (&config.server, config.tls.as_ref().map(|tls| tls.check)) {
        (Endpoint::Socket(_), _) | (_, Some(CertificateCheck::Identity)) => return None,
        _ if facts.get("ssl_cipher").is_empty() => "the connection is not encrypted",
        _ => "the connection is encrypted, but a man-in-the-middle attacker could impersonate the server",
    };
    Some(Finding::new(Level::Note, text, "add ?ssl-mode=verify_identity to the URL"))
}

fn promise(facts: &Facts) -> TokenPromise {
    let is_logged = facts.is("log_bin", "ON");
    let needed = [("innodb_flush_log_at_trx_commit", true), ("sync_binlog", is_logged)];
    let needed = needed.into_iter().filter_map(|(name, counts)| counts.then_some(name));
    let (unseen, wrong): (Vec<&str>, Vec<&str>) =
        needed.filter(|name| !facts.is(name, "1")).partition(|name| facts.get(name).is_empty());

    if !wrong.is_empty() {
        return TokenPromise {
            survives: Survives::WhileItRuns,
            reason: "the server may acknowledge a commit before it is on disk".into(),
            advice: format!("set {} = 1", wrong.join(" = 1 and ")),
        };
    }
    if !unseen.is_empty() {
        return TokenPromise {
            survives: Survives::WhileItRuns,
            reason: "this user cannot see whether the server acknowledges commits before they are on disk".into(),
            advice: "check that the server's configuration has innodb_flush_log_at_trx_commit = 1 and sync_binlog = 1"
                .into(),
        };
    }

    if facts.number("wsrep_cluster_size") > 1 {
        return TokenPromise {
            survives: Survives::Failover,
            reason: "the other servers of the Galera cluster have each token before this one replies".into(),
            advice: String::new(),
        };
    }

    TokenPromise {
        survives: Survives::Crash,
        reason: "the server writes each token to disk before it replies; a failover may lose the most recent grants and give a lease two \
            owners, even with semi-synchronous replication, which stops waiting after a timeout"
            .into(),
        advice: "to survive a failover, use a Galera cluster, or PostgreSQL with a synchronous standby".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(pairs: &[(&str, &str)]) -> Facts {
        Facts(pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn a_node_of_a_galera_cluster_is_recognized() {
        let warns = |pairs: &[(&str, &str)]| {
            let config = MysqlConfig::from_url("mysql://a@h/x").unwrap();
            let found = judge(&facts(pairs), &config);
            found.iter().any(|finding| finding.level == Level::Warn && finding.text.contains("Galera"))
        };
        assert!(warns(&[("wsrep_on", "ON")]));
        assert!(!warns(&[("wsrep_on", "OFF")]) && !warns(&[]), "MySQL has no such setting");
    }

    #[test]
    fn a_large_server_without_a_thread_pool_gets_advice() {
        let advises = |version, threads, max| {
            let pairs = [("version", version), ("thread_handling", threads), ("max_connections", max)];
            let found = judge(&facts(&pairs), &MysqlConfig::from_url("mysql://a@h/x").unwrap());
            found.iter().any(|finding| finding.advice.contains("pool-of-threads"))
        };
        assert!(advises("10.11.6-MariaDB", "one-thread-per-connection", "5000"));
        assert!(!advises("10.11.6-MariaDB", "one-thread-per-connection", "151"));
        assert!(!advises("10.11.6-MariaDB", "pool-of-threads", "5000"));
        assert!(!advises("8.4.0", "one-thread-per-connection", "5000"));
    }

    #[test]
    fn the_promise_follows_the_settings() {
        let flushed = ("innodb_flush_log_at_trx_commit", "1");
        assert_eq!(promise(&facts(&[flushed])).survives, Survives::Crash);
        assert_eq!(promise(&facts(&[flushed, ("log_bin", "ON")])).survives, Survives::WhileItRuns);
        let synced = [flushed, ("log_bin", "ON"), ("sync_binlog", "1")];
        assert_eq!(promise(&facts(&synced)).survives, Survives::Crash);
    }

    #[test]
    fn tokens_survive_a_failover_in_a_galera_cluster_of_several_servers() {
        let survives = |flush, size| {
            promise(&facts(&[("innodb_flush_log_at_trx_commit", flush), ("wsrep_cluster_size", size)]))
                .survives
        };

        assert_eq!(survives("1", "3"), Survives::Failover);
        assert_eq!(survives("1", "1"), Survives::Crash);
        assert_eq!(survives("2", "3"), Survives::WhileItRuns, "all servers may lose power together");
    }

    #[test]
    fn advice_names_what_is_wrong_and_nothing_that_is_set_or_unseen() {
        let flushed = ("innodb_flush_log_at_trx_commit", "1");
        let half = promise(&facts(&[flushed, ("log_bin", "ON"), ("sync_binlog", "0")]));
        assert_eq!(half.advice, "set sync_binlog = 1");
        let unseen = promise(&Facts::default());
        assert_eq!(unseen.survives, Survives::WhileItRuns);
        assert!(unseen.reason.contains("cannot see") && !unseen.advice.contains("set "), "{unseen:?}");
    }
}
