//! `simba doctor`: examines the server.

use std::{collections::BTreeMap, future::ready, sync::Arc, time::Duration};

use redis::RedisError;
use simba_backend::{Examination, Failure, Finding, Level, Survives, TokenPromise};
use simba_connect::{Deadline, Demand, Endpoint, Need, Purpose, clock_findings, round_trip, with_host_roles};

use crate::{
    cache,
    commands::Commands,
    config::{RedisConfig, Tokens, Topology},
    connection::{ConnectionPool, RedisConnector, call},
    failure::NEEDS_INFO,
    identity::{behind, compare_hosts},
    locate,
};

pub(crate) async fn examine(
    config: &Arc<RedisConfig>,
    pool: &ConnectionPool,
    limit: Duration,
) -> Examination {
    let examination = examine_store(config, pool, limit).await.unwrap_or_else(Examination::from);

    let has_master = examination.tokens.is_some();
    let ask = |at| (Endpoint::to_string(at), role_of(pool, at, has_master, limit));
    with_host_roles(ready(examination), config.servers.iter().map(ask).collect(), limit).await
}

/// Simba only asks the hosts of a URL for the master. If that master fails, the host is at fault only if the
/// store has another one that works.
async fn role_of(
    pool: &ConnectionPool,
    at: &Endpoint,
    has_master: bool,
    limit: Duration,
) -> Result<&'static str, Failure> {
    let RedisConnector { config, link, .. } = &**pool.connector();
    if has_master {
        behind(config, link, at, limit).await?;
    } else {
        locate::ask(config, link, at, Demand::new(Purpose::Survey, limit)).await?;
    }

    Ok(if config.topology == Topology::Cluster { "a node of the Cluster" } else { "a Sentinel" })
}

async fn examine_store(
    config: &Arc<RedisConfig>,
    pool: &ConnectionPool,
    limit: Duration,
) -> Result<Examination, Failure> {
    let deadline = Deadline::after(limit);
    let ping = |limit| {
        call(
            pool,
            limit,
            |mut connection| async move { redis::cmd("PING").exec_async(&mut connection).await },
        )
    };
    let median = round_trip(deadline, ping).await?.as_secs_f64() * 1e3;
    let mut findings = vec![Finding::ok(format!(
        "{} reachable, {median:.2} ms median latency of 9 requests",
        config.display_name()
    ))];

    let facts = call(pool, deadline.left(), facts).await.unwrap_or_else(|failure| {
        let text = format!("cannot read the server's settings, or notice its restarts: {}", failure.message);
        findings.push(Finding::new(
            Level::Warn,
            text,
            "grant the user the ACL permissions +info and +config|get",
        ));
        Facts::default()
    });
    if config.restart_wait && facts.get("uptime_in_seconds").is_empty() {
        findings.push(Finding::fail(
            "this user cannot read the uptime with INFO, and gets no session",
            NEEDS_INFO,
        ));
    }
    if !facts.0.is_empty() {
        findings.extend(judge(config, &facts));
    }

    let time = |mut connection| async move { redis::cmd("TIME").query_async(&mut connection).await };
    if let Ok::<(i64, i64), _>((seconds, micros)) = call(pool, deadline.left(), time).await {
        findings.extend(clock_findings(seconds.saturating_mul(1_000_000).saturating_add(micros)));
    }

    findings.push(cache::examine_keys(config, pool, deadline.left()).await);
    findings.extend(compare_hosts(config, &pool.connector().link, Need::All, deadline.left()).await);
    Ok(Examination { findings, tokens: Some(promise(config, &facts)) })
}

/// The server's information and settings, by name.
#[derive(Debug, Default)]
struct Facts(BTreeMap<String, String>);

impl Facts {
    fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    fn number(&self, name: &str) -> u64 {
        self.get(name).parse().unwrap_or(0)
    }
}

/// The settings that matter, and what `INFO` says of each for users that may not read settings.
const SETTINGS: [&str; 5] =
    ["maxmemory-policy", "appendonly", "appendfsync", "min-replicas-to-write", "min-replicas-max-lag"];

async fn facts(mut connection: Commands) -> Result<Facts, RedisError> {
    let text: String = redis::cmd("INFO").query_async(&mut connection).await?;
    let pairs = text.lines().filter_map(|line| line.split_once(':'));
    let mut facts = Facts(pairs.map(|(name, value)| (name.to_owned(), value.trim().to_owned())).collect());
    facts.derive_settings();
    for setting in SETTINGS {
        // Managed servers refuse this.
        let found =
            redis::cmd("CONFIG").arg("GET").arg(setting).query_async::<Vec<String>>(&mut connection).await;
        if let Ok(pair) = found
            && let [name, value] = pair.as_slice()
        {
            facts.0.insert(name.clone(), value.clone());
        }
    }
    Ok(facts)
}

impl Facts {
    fn derive_settings(&mut self) {
        let log = match self.get("aof_enabled") {
            "1" => "yes",
            "0" => "no",
            _ => "",
        };
        // The server lists this count only if it waits for replicas.
        let waits = if self.get("min_slaves_good_slaves").is_empty() { "0" } else { "1" };
        let policy = self.get("maxmemory_policy").to_owned();
        let settings =
            [("maxmemory-policy", &*policy), ("appendonly", log), ("min-replicas-to-write", waits)];
        let derived = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        self.0.extend(derived.into_iter().filter(|(_, value)| !value.is_empty()));
    }
}

/// A setting that this user cannot see, and its right value.
fn unseen(what: &str, right: &str) -> Finding {
    let advice = format!(
        "check that the server's configuration, such as the parameters of a managed service, has {right}; or grant the user the ACL \
         permission +config|get"
    );
    Finding::new(Level::Note, format!("this user cannot see {what}"), advice)
}

fn judge(config: &RedisConfig, facts: &Facts) -> Vec<Finding> {
    let version = facts.get("redis_version");
    let major: Option<u32> = version.split('.').next().and_then(|part| part.parse().ok());
    let mut findings = vec![match major {
        Some(..5) => Finding::fail(format!("server version {version}"), "use Redis 5 or later"),
        Some(_) => Finding::ok(format!("server version {version}")),
        None => Finding::new(Level::Note, "the server does not report its version", "use Redis 5 or later"),
    }];

    findings.push(match facts.get("role") {
        "master" => {
            Finding::ok(format!("the server is a master with {} replicas", facts.number("connected_slaves")))
        }
        "" => Finding::new(
            Level::Note,
            "the server does not report whether it is a master",
            "put the master in the URL",
        ),
        role => Finding::fail(
            format!("the server's role is {role}"),
            "put the master in the URL, or use redis+sentinel:",
        ),
    });

    findings.push(match facts.get("maxmemory-policy") {
        "" => unseen("whether the server evicts keys when its memory is full", "maxmemory-policy noeviction"),
        policy if policy.starts_with("allkeys") && facts.get("maxmemory") != "0" => cache::evicts(policy),
        policy if policy.starts_with("allkeys") => Finding::new(
            Level::Note,
            format!(
                "the server has no memory limit; with one, Simba would refuse its maxmemory-policy {policy}"
            ),
            "",
        ),
        policy => Finding::ok(format!("the server never evicts leases (maxmemory-policy {policy})")),
    });
    findings.push(judge_log(config, facts));
    findings.extend(judge_replicas(facts));

    findings.push(match &config.topology {
        Topology::Alone => Finding::new(
            Level::Note,
            "single server: while it is down, no node can acquire or renew a lease",
            "",
        ),
        Topology::Sentinel(_) => Finding::ok("the Sentinels report the master"),
        Topology::Cluster => Finding::ok(format!("all keys are in the hash slot of {}", config.prefix())),
    });
    findings.push(Finding::ok(if config.broadcast {
        "waiting nodes are notified of releases immediately"
    } else {
        "waiting nodes find released leases by polling"
    }));

    findings
}

/// A failover promotes one replica, and the others must still satisfy `min-replicas-to-write`. Without that
/// setting a deposed master keeps granting leases, so the advice is never to lower it.
fn judge_replicas(facts: &Facts) -> Option<Finding> {
    // The server counts only replicas that are online and not behind.
    let replicas =
        facts.get("min_slaves_good_slaves").parse().unwrap_or_else(|_| facts.number("connected_slaves"));
    let needed = facts.number("min-replicas-to-write");

    if needed > 0 && facts.get("min-replicas-max-lag") == "0" {
        let text = "min-replicas-max-lag 0 turns min-replicas-to-write off, so a master that loses its replicas still accepts writes";
        let advice = "set min-replicas-max-lag to at least 1, and below the lease duration, on every server";
        return Some(Finding::new(Level::Warn, text, advice));
    }

    if needed == 0 {
        let text = "a master that loses its replicas still accepts writes, and a failover loses them";
        let advice = "run at least two replicas, and then set min-replicas-to-write 1 and min-replicas-max-lag below the lease duration on every server";
        return (replicas > 0).then(|| Finding::new(Level::Note, text, advice));
    }

    let when = if replicas < needed { "now" } else { "after a failover" };
    let text = format!(
        "too few replicas to accept writes {when}: the master has {replicas} in sync, and min-replicas-to-write is {needed}"
    );
    let advice = format!("run at least {} replicas, because a failover promotes one of them", needed + 1);
    (facts.get("role") == "master" && replicas <= needed).then(|| Finding::new(Level::Warn, text, advice))
}

/// Reports which writes a crash of the server loses.
fn judge_log(config: &RedisConfig, facts: &Facts) -> Finding {
    let or_clock = if config.tokens == Tokens::Clock { "" } else { ", or use tokens=clock" };
    match (facts.get("appendonly"), facts.get("appendfsync")) {
        ("yes", "always") => Finding::ok("the server syncs each write to disk before it replies"),
        ("yes", "") => unseen("when the server syncs its writes to disk", "appendfsync always"),
        ("yes", sync) => Finding::new(
            Level::Note,
            format!(
                "the server syncs writes to disk later (appendfsync {sync}), so a crash loses the last ones"
            ),
            format!("set appendfsync always{or_clock}"),
        ),
        ("", _) => unseen("whether the server persists its writes", "appendonly yes with appendfsync always"),
        _ => Finding::new(
            Level::Warn,
            match config.tokens {
                Tokens::Counter => {
                    "the server has no append-only file, so tokens may restart at 1 after a restart"
                }
                Tokens::Clock if config.restart_wait => {
                    "the server has no append-only file, so after a crash schedules may repeat runs and lose their history"
                }
                Tokens::Clock => {
                    "the server has no append-only file, so with restart_wait=off a crash may give a lease a second owner"
                }
            },
            format!("set appendonly yes with appendfsync always{or_clock}"),
        ),
    }
}

fn promise(config: &RedisConfig, facts: &Facts) -> TokenPromise {
    if config.tokens == Tokens::Clock {
        return TokenPromise {
            survives: Survives::Failover,
            reason: "tokens follow the server's clock, so they rise even if writes are lost".into(),
            advice: "synchronize the servers' clocks: a clock that is behind by more than a term breaks this guarantee"
                .into(),
        };
    }

    let (survives, reason, advice) = match (facts.get("appendonly"), facts.get("appendfsync")) {
        ("yes", "always") => (
            Survives::Crash,
            "the server writes each token to disk before it replies; a failover may lose the most recent ones",
            "use tokens=clock to survive a failover",
        ),
        ("yes", "") | ("", _) => (
            Survives::WhileItRuns,
            "this user cannot see whether the server writes each token to disk before it replies",
            "use tokens=clock, or check whether the server has appendonly yes with appendfsync always",
        ),
        ("yes", _) => (Survives::WhileItRuns, LOSES, "use tokens=clock, or appendfsync always"),
        _ => (Survives::WhileItRuns, LOSES, "use tokens=clock, or appendonly yes with appendfsync always"),
    };

    TokenPromise { survives, reason: reason.into(), advice: advice.into() }
}

const LOSES: &str =
    "a crash or a failover loses the most recent writes, and the server may grant the same token twice";

#[cfg(test)]
mod tests {
    use super::*;

    /// What the doctor says of a server, from its own information and from its settings.
    fn said(url: &str, info: &[(&str, &str)], settings: &[(&str, &str)]) -> String {
        let config = RedisConfig::from_url(url).unwrap();
        let owned = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
        };
        let mut facts = Facts(owned(info).into_iter().collect());
        facts.derive_settings();
        facts.0.extend(owned(settings));
        format!("{:?} {:?}", judge(&config, &facts), promise(&config, &facts))
    }

    #[test]
    fn settings_that_a_user_cannot_read_are_not_judged() {
        let nothing = said("redis://h", &[("redis_version", "7.1.0"), ("role", "master")], &[]);
        assert!(!nothing.contains("never evicts") && !nothing.contains("no append-only file"), "{nothing}");
        assert!(
            nothing.contains("cannot see whether the server evicts") && !nothing.contains("level: Fail"),
            "{nothing}"
        );
        let managed = [("maxmemory_policy", "noeviction"), ("aof_enabled", "1")];
        let managed = said("redis://h", &managed, &[]);
        assert!(managed.contains("never evicts") && managed.contains("cannot see when"), "{managed}");
    }

    #[test]
    fn only_a_policy_that_can_evict_leases_fails() {
        for (policy, limit, fails) in
            [("volatile-lru", "9", false), ("allkeys-lru", "0", false), ("allkeys-lfu", "9", true)]
        {
            let said = said("redis://h", &[("maxmemory_policy", policy), ("maxmemory", limit)], &[]);
            assert_eq!(said.contains("level: Fail"), fails, "{said}");
        }
    }

    #[test]
    fn replicas_that_are_behind_do_not_count() {
        let info = [("role", "master"), ("connected_slaves", "2"), ("min_slaves_good_slaves", "0")];
        let said = said("redis://h", &info, &[]);
        assert!(said.contains("too few replicas to accept writes now"), "{said}");
    }

    #[test]
    fn no_advice_names_what_is_set() {
        let synced = [("appendonly", "yes"), ("appendfsync", "everysec")];
        for url in ["redis://h", "redis://h?tokens=counter"] {
            assert!(!said(url, &[], &synced).contains("appendonly yes"), "{url}");
        }
        assert!(!said("redis://h", &[], &[("appendonly", "no")]).contains("use tokens=clock"));
    }
}
