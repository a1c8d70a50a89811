//! `simba doctor`: examines the server.

use std::time::Duration;

use simba_backend::{Effect, Examination, Failure, Finding, Level, SchemaState, Survives, TokenPromise};
use simba_connect::{
    CertificateCheck, Deadline, Demand, Need, Purpose, clock_findings, no_answer, round_trip, with_host_roles,
};
use tokio_postgres::config::SslMode;

use super::{
    calls::MarkedClient,
    catalog::{first_column, inventory},
    config::{PostgresConfig, is_socket},
    connection::{ConnectionPool, call, call_server},
    error::Error,
    identity::compare_hosts,
    install::MOVE_AWAY,
    login::{Listening, Logins},
    neighbours,
    pooler::try_listen,
    privilege_check, publications,
    repair::{Survey, check_tables},
    role, schema, sequence,
    tables::why_missing,
};
use crate::{
    blockers,
    inventory::{incomplete, requirements::is_refused},
    server::{Facts, examine_schema, examine_without_tables, reachable, unread_settings},
};

/// How long the doctor waits for its own notification. It arrives within a round trip, or behind a pooler
/// never.
const NOTIFICATION_WAIT: Duration = Duration::from_secs(3);

pub(crate) async fn examine(pool: &ConnectionPool, limit: Duration) -> Examination {
    let logins = &*pool.connector().logins;
    let ask = |host| (logins.config.address(host), role_of(logins, host, limit));
    let hosts = (0..logins.config.hosts.len()).map(ask).collect();

    let examination = async { examine_store(pool, limit).await.unwrap_or_else(Examination::from) };
    with_host_roles(examination, hosts, limit).await
}

async fn role_of(logins: &Logins, host: usize, limit: Duration) -> Result<&'static str, Failure> {
    match logins.to_host(host, Demand::new(Purpose::Survey, limit)).await {
        Err(failure) if failure == role::standby(&logins.config) => Ok("a standby"),
        login => login.map(|_| "a primary"),
    }
}

async fn examine_store(pool: &ConnectionPool, limit: Duration) -> Result<Examination, Failure> {
    let deadline = Deadline::after(limit);
    let survey = Survey::of(pool, deadline).await?;

    let flaws = check_tables(pool, deadline).await?;
    if is_refused(&flaws) {
        return Ok(Examination { findings: flaws, tokens: None });
    }

    let mut examination = match incomplete(&survey.missing()) {
        Some(finding) => Examination { findings: vec![finding], tokens: None },
        None => examine_server(pool, survey.state(), deadline).await.unwrap_or_else(Examination::from),
    };
    examination.findings.extend(flaws);
    examination.findings.extend(
        survey.found.without_floors(schema::sql(), "run `simba schema apply` as the owner of the tables"),
    );
    examination.findings.extend(survey.found.migration_tools(MOVE_AWAY));
    Ok(examination)
}

async fn examine_server(
    pool: &ConnectionPool,
    state: SchemaState,
    deadline: Deadline,
) -> Result<Examination, Failure> {
    let config = pool.connector().config();
    let logins = &pool.connector().logins;

    if state == SchemaState::Missing {
        if let Some(why) = call_server(pool, deadline.left(), obstacle_to_creation).await? {
            return Ok(Examination::failed(format!("{} reachable, but {why}", config.display_name()), ""));
        }
        let split = compare_hosts(logins, Need::All, deadline.left()).await;
        return Ok(examine_without_tables(&config.display_name(), split));
    }
    if let Some(failed) = examine_schema(&config.display_name(), state, schema::VERSION, "") {
        return Ok(failed);
    }

    let ping =
        |limit| call(pool, false, limit, |client| async move { client.batch_execute("select 1").await });
    let median = round_trip(deadline, ping).await?;
    let mut findings = reachable(&config.display_name(), median, schema::VERSION);

    // Before the facts, whose time is compared with this host's clock.
    let releases: Finding = releases(pool, deadline).await;
    let facts = call(pool, false, deadline.left(), |client| async move { facts(&client).await }).await;
    match &facts {
        Ok(facts) => findings.extend(judge(facts, releases, config)),
        Err(failure) => findings.push(unread_settings(failure)),
    }

    findings.extend(match privilege_check::check(pool, deadline).await {
        Ok(denied) if denied.is_empty() => vec![Finding::ok("the user has the privileges that leases need")],
        Ok(denied) => denied,
        Err(failure) => {
            vec![Finding::new(Level::Warn, format!("cannot check the privileges: {failure}"), "")]
        }
    });
    findings.extend(hidden_timeline(pool, deadline).await);
    findings.extend(sequence::went_back(pool, deadline).await);
    findings.extend(neighbours::second_store(pool, deadline).await);
    findings.extend(neighbours::examine(pool, deadline).await);
    findings.extend(blockers::examine(pool, deadline).await);
    findings.extend(compare_hosts(logins, Need::All, deadline.left()).await);
    Ok(Examination { findings, tokens: Some(promise(&facts.unwrap_or_default())) })
}

async fn hidden_timeline(pool: &ConnectionPool, deadline: Deadline) -> Option<Finding> {
    let ask = |client| async move { first_column(&client, "select '' where simba_server() is null").await };
    call_server(pool, deadline.left(), ask).await.ok()?.pop()?;

    let text =
        "the server does not show its timeline, so tokens can repeat after a failover that loses writes";
    let advice = "let every role execute pg_control_system, pg_current_wal_lsn and pg_walfile_name; Aurora cannot, and its \
        failovers within a region lose no writes";
    Some(Finding::new(Level::Note, text, advice))
}

/// Why a session could not create the tables and work with them.
async fn obstacle_to_creation(client: MarkedClient) -> Result<Option<String>, Error> {
    let named = client.schema.as_ref();
    let may_create = format!(
        "select 1 where coalesce(has_schema_privilege({}, 'create'), {} and has_database_privilege(current_database(), 'create')) \
         and not exists ({}) and current_setting('transaction_read_only') = 'off' \
         and current_setting('transaction_isolation') = 'read committed' and current_setting('server_version_num')::int >= 140000",
        schema::place(named),
        named.is_some(),
        schema::other_stores(named)
    );

    if client.query_typed(&may_create, &[]).await?.is_empty()
        || publications::obstacle(&client, &inventory(&client, false).await?).await?.is_some()
    {
        why_missing(&client).await.map(Some)
    } else {
        Ok(None)
    }
}

/// Selects settings and counts.
const FACTS: &str = "\
select name, setting from pg_settings where name in ('server_version', 'server_version_num', 'synchronous_commit', \
    'synchronous_standby_names', 'fsync', 'full_page_writes', 'statement_timeout', 'lock_timeout', 'max_connections', \
    'track_activities') \
union all select 'isolation', current_setting('transaction_isolation') \
union all select 'standby', pg_is_in_recovery()::text \
union all select 'read_only', current_setting('transaction_read_only') \
union all select 'clock_us', simba_now()::text \
union all select 'connections', (select count(*)::text from pg_stat_activity where datid is not null) \
union all select 'encrypted', (select ssl::text from pg_stat_ssl where pid = pg_backend_pid()) \
union all select 'sees_replicas', pg_has_role('pg_read_all_stats', 'usage')::text \
union all select 'sync_replicas', \
    (select count(*)::text from pg_stat_replication where sync_state in ('sync', 'quorum')) \
union all select 'leases', (select count(*)::text from simba_lease) \
union all select 'sessions', (select count(*)::text from simba_session where expires_us > simba_now()) \
union all select 'over', (select count(*)::text from simba_session where expires_us <= simba_now()) \
union all select 'triggers', (select count(*)::text from pg_trigger \
    where tgrelid = to_regclass('simba_lease') and not tgisinternal and tgenabled in ('O', 'A'))";

async fn facts(client: &MarkedClient) -> Result<Facts, Error> {
    let rows = client.query_typed(FACTS, &[]).await?;
    let pairs = rows.iter().map(|row| Ok((row.try_get(0)?, row.try_get(1)?)));
    pairs.collect::<Result<_, Error>>().map(Facts)
}

fn judge(facts: &Facts, releases: Finding, config: &PostgresConfig) -> Vec<Finding> {
    let mut findings = Vec::new();
    findings.push(if facts.number("server_version_num") < 140_000 {
        Finding::fail(format!("server version {}", facts.get("server_version")), "use PostgreSQL 14 or later")
    } else {
        Finding::ok(format!("server version {}", facts.get("server_version")))
    });

    findings.push(if facts.is("standby", "true") || facts.is("read_only", "on") {
        Finding::fail(
            "the server accepts no writes: it is a standby or read-only",
            "put the primary in the URL, or list all hosts",
        )
    } else {
        Finding::ok("the server is the primary and accepts writes")
    });

    findings.push(if facts.is("isolation", "read committed") {
        Finding::ok("transactions are read committed")
    } else {
        Finding::fail(
            format!("transactions are {}", facts.get("isolation")),
            "run: alter role ROLE set default_transaction_isolation = 'read committed'",
        )
    });

    findings.push(if facts.number("triggers") >= 3 {
        Finding::ok("the triggers of simba_lease are enabled")
    } else {
        let text =
            "triggers of simba_lease are missing or disabled, so owners do not notice manual changes to the table";
        Finding::fail(text, "run: alter table simba_lease enable trigger all")
    });

    findings.push(facts.counts());
    findings.extend(clock_findings(facts.number("clock_us")));

    for limit in ["statement_timeout", "lock_timeout"] {
        let millis = facts.number(limit);
        if (1..1_000).contains(&millis) {
            let text = format!(
                "the user's {limit} is {millis} ms, so calls may be cancelled early and leaders may lose their terms"
            );
            findings.push(Finding::new(
                Level::Warn,
                text,
                format!("raise {limit} for this user, or set it to 0"),
            ));
        }
    }

    findings.extend(connections(facts));
    findings.push(releases);
    findings.extend(encryption(config, facts.is("encrypted", "true")));
    findings
}

/// How waiting clients learn of releases.
async fn releases(pool: &ConnectionPool, deadline: Deadline) -> Finding {
    if !pool.connector().config().broadcast {
        return Finding::new(
            Level::Note,
            "waiting nodes find released leases by polling (broadcast=off)",
            "",
        );
    }

    match hears_releases(pool, deadline).await {
        Ok(true) => Finding::ok("waiting nodes are notified of releases immediately"),
        Ok(false) => Finding::new(
            Level::Warn,
            "the connection goes through a pooler, so waiting nodes are not notified of releases",
            "they poll instead; for immediate handovers, use a direct connection",
        ),
        Err(failure) => Finding::new(
            Level::Warn,
            format!("cannot listen for releases: {}", failure.message),
            "waiting nodes poll while this lasts",
        ),
    }
}

/// Tries what a watch does. A pooler in session mode passes notifications on.
async fn hears_releases(pool: &ConnectionPool, deadline: Deadline) -> Result<bool, Failure> {
    let config: &PostgresConfig = pool.connector().config();
    // The other examinations need time too.
    let limit: Duration = deadline.left() / 4;
    if call(pool, false, limit, |client| async move { Ok(client.is_direct()) }).await? {
        return Ok(true);
    }

    let late = || no_answer(config.display_name(), Effect::None);
    let step: Deadline = Deadline::after(limit);
    let open = pool.connector().logins.until(step).await?;
    let (client, mut heard): Listening = open.listen(limit).ok_or_else(late)?;
    let listens = try_listen(pool, &client, &mut heard, limit.min(NOTIFICATION_WAIT));
    tokio::time::timeout(limit * 2, listens).await.map_err(|_| late())?
}

/// Checks the number of free connections. Each process needs one or two.
fn connections(facts: &Facts) -> Vec<Finding> {
    let used = facts.number("connections");
    let max = facts.number("max_connections");
    let text = format!("{used} of {max} connections are in use");
    let mut findings = vec![if used * 10 > max * 9 {
        Finding::new(Level::Warn, text, "raise max_connections, or use a pooler")
    } else {
        Finding::ok(text)
    }];

    if facts.is("track_activities", "off") {
        let text = "track_activities is off, so calls that have timed out keep running on the server and hold their row locks";
        findings.push(Finding::new(Level::Warn, text, "set track_activities on"));
    }
    findings
}

fn encryption(config: &PostgresConfig, is_encrypted: bool) -> Option<Finding> {
    let text = match config.tls.check {
        _ if config.hosts.iter().all(is_socket) => return None,
        _ if config.server.get_ssl_mode() != SslMode::Require && !is_encrypted => {
            "the connection is not encrypted"
        }
        CertificateCheck::Nothing => {
            "the URL does not require verification of the server's certificate, so another server could impersonate it"
        }
        CertificateCheck::Authority => {
            "the URL does not require verification of the server's host name, so another server with a certificate from the same CA \
             could impersonate it"
        }
        CertificateCheck::Identity => return None,
    };
    Some(Finding::new(Level::Note, text, "set sslmode=verify-full in the URL"))
}

fn promise(facts: &Facts) -> TokenPromise {
    if facts.is("fsync", "off") || facts.is("full_page_writes", "off") {
        return TokenPromise {
            survives: Survives::WhileItRuns,
            reason:
                "the server acknowledges commits before they are on disk (fsync or full_page_writes is off)"
                    .into(),
            advice: "set fsync on and full_page_writes on".into(),
        };
    }
    if facts.get("fsync").is_empty() {
        return TokenPromise {
            survives: Survives::WhileItRuns,
            reason: "cannot read the server's settings".into(),
            advice: "allow this user to read pg_settings".into(),
        };
    }

    let crash = |reason: &str, advice: &str| TokenPromise {
        survives: Survives::Crash,
        reason: format!("the server writes each token to disk before it replies; {reason}"),
        advice: advice.into(),
    };
    if facts.get("synchronous_standby_names").is_empty() {
        let reason = "a failover to an asynchronous standby may lose the most recent grants, and give a lease two owners";
        return crash(
            reason,
            "set synchronous_standby_names to survive a failover, with a spare standby, as in ANY 1 (a, b)",
        );
    }

    // Simba turns `off` into `on` for its calls.
    if facts.is("synchronous_commit", "local") {
        let reason = "with synchronous_commit = local it does not wait for a standby, and a failover may lose the most recent grants";
        return crash(reason, "run: alter role ROLE set synchronous_commit = on");
    }

    if facts.is("sync_replicas", "0") {
        return if facts.is("sees_replicas", "true") {
            crash(
                "no synchronous standby is connected",
                "start a standby that is listed in synchronous_standby_names",
            )
        } else {
            crash(
                "synchronous_standby_names is set, but this user may not see whether such a standby is connected",
                "run as a superuser: select application_name, sync_state from pg_stat_replication; or grant pg_read_all_stats to this user",
            )
        };
    }

    TokenPromise {
        survives: Survives::Failover,
        reason: "a synchronous standby has each token before the server replies".into(),
        advice: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(pairs: &[(&str, &str)]) -> Facts {
        Facts(pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    #[test]
    fn the_promise_follows_the_settings() {
        let on = [("fsync", "on"), ("full_page_writes", "on"), ("synchronous_commit", "on")];
        assert_eq!(promise(&facts(&on)).survives, Survives::Crash);
        let with = |more: &[(&'static str, &'static str)]| facts(&[&on[..], more].concat());
        let standby = [("synchronous_standby_names", "*"), ("sync_replicas", "1")];
        assert_eq!(promise(&with(&standby)).survives, Survives::Failover);
        let absent = [("synchronous_standby_names", "*"), ("sync_replicas", "0")];
        assert_eq!(promise(&with(&absent)).survives, Survives::Crash);
        let hidden = promise(&with(&absent));
        assert!(
            hidden.reason.contains("may not see") && hidden.advice.contains("pg_stat_replication"),
            "{hidden:?}"
        );
        let none = promise(&with(&[absent[0], absent[1], ("sees_replicas", "true")]));
        assert!(!none.advice.starts_with("set synchronous_standby_names"), "it is set: {none:?}");
        let local = [standby[0], standby[1], ("synchronous_commit", "local")];
        assert!(promise(&with(&local)).advice.contains("set synchronous_commit = on"));
        assert_eq!(promise(&with(&[("fsync", "off")])).survives, Survives::WhileItRuns);
        assert_eq!(promise(&Facts::default()).survives, Survives::WhileItRuns);
    }
}
