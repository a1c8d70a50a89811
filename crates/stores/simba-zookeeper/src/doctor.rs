//! What `simba doctor` reports about the servers.
//!
//! It asks them by commands of four letters. A command that they do not allow is a finding.

use std::{cmp::Ordering, collections::BTreeMap, future::ready, time::Duration};

use simba_backend::{
    Effect, Examination, Failure, FailureKind, Finding, Level, Survives, TokenPromise, renewal::Relay,
};
use simba_connect::{Address, Deadline, Need, round_trip, with_host_roles};

use crate::{
    config::ZooKeeperConfig,
    connection::Connection,
    four_letter_words::{ask, send, settings, time},
    identity::compare_hosts,
    permissions::are_open,
    shared::SharedConnection,
    tick::Tick,
};

pub(crate) async fn examine(shared: &SharedConnection, limit: Duration) -> Examination {
    let examination =
        examine_ensemble(shared, Deadline::after(limit)).await.unwrap_or_else(Examination::from);
    if examination.tokens.is_some() {
        return examination;
    }

    let config = &shared.config;
    let servers = config.addresses.iter().map(|at| (at.to_string(), role_of(config, at))).collect();
    with_host_roles(ready(examination), servers, limit).await
}

/// What a server says about itself while the ensemble is unusable. Any reply shows that it runs.
async fn role_of(config: &ZooKeeperConfig, at: &Address) -> Result<&'static str, Failure> {
    let srvr = send(config, at, "srvr")
        .await
        .map_err(|why| Failure::new(FailureKind::Unreachable, Effect::None, why))?;
    Ok(if srvr.contains("not currently serving") { "running, but has no quorum" } else { "running" })
}

async fn examine_ensemble(shared: &SharedConnection, deadline: Deadline) -> Result<Examination, Failure> {
    let config = &shared.config;
    let connection = shared.get(deadline).await?;

    let failed = |fault| shared.failed(&connection, fault);
    let ping = |_| async { connection.sync(deadline).await.map_err(failed) };
    let median = round_trip(deadline, ping).await?.as_secs_f64() * 1e3;
    let mut findings = vec![Finding::ok(format!(
        "{}: reachable, {median:.2} ms median latency of 9 requests",
        config.display_name()
    ))];

    // Only a read of a protected znode shows whether the password is right.
    connection.children(&shared.layout.leases(), deadline).await.map_err(failed)?;
    let tick = Tick::find(config, deadline).await?;

    let mut modes = Vec::new();
    let mut alone = Vec::new();
    let mut is_tick_unknown = false;
    for address in &config.addresses {
        let Some(srvr) = ask(config, address, "srvr", deadline).await else {
            let text = format!("{address} does not report its status");
            findings.push(Finding::new(
                Level::Warn,
                text,
                "check that it is running, and allow srvr in its 4lw.commands.whitelist",
            ));
            continue;
        };

        findings.extend(version(address, &srvr));
        if let Some(mode) = srvr.lines().find_map(|line| line.strip_prefix("Mode: ")) {
            findings.push(Finding::ok(format!("{address} is in {mode} mode")));
            modes.push(mode.to_owned());
            if mode == "standalone" {
                alone.push(address.to_string());
            }
        }
        match ask(config, address, "conf", deadline).await.map(|text| settings(&text)) {
            Some(set) if set.contains_key("tickTime") => findings.extend(judge(config, address, &set)),
            _ => is_tick_unknown = true,
        }
    }

    if is_tick_unknown {
        findings.push(unknown_tick(config, tick));
    }
    findings.push(if modes.len() > 1 && !alone.is_empty() {
        // Each such server grants leases that the others have granted.
        let text = format!("{}: not part of an ensemble, so a lease may have two owners", alone.join(", "));
        let advice =
            "remove it from the URL, or start it with an empty dataDir and the server.N lines of the others";
        Finding::fail(text, advice)
    } else {
        ensemble(config, &modes)
    });
    findings.extend(compare_hosts(config, Need::All, deadline.left() / 2).await);

    findings.push(Finding::new(
        Level::Note,
        format!("the leases of a dead node are free {:?} after its lease duration", tick.relay().reserve()),
        "",
    ));
    findings.push(Finding::new(
        Level::Note,
        "no server reports whether it purges its old transaction logs, which grow with each session",
        "check autopurge.purgeInterval in their zoo.cfg: it should be 1 or more",
    ));
    findings.push(Finding::ok(if config.broadcast {
        "waiting nodes are notified of releases"
    } else {
        "waiting nodes find releases by polling"
    }));
    findings.extend(permissions(config, &connection, deadline).await);
    if config.tls.is_none() {
        let advice = "use zks:// in the URL, with the servers' secureClientPort";
        findings.push(Finding::new(Level::Note, "the connection is not encrypted", advice));
    }

    Ok(Examination { findings, tokens: Some(promise(&modes)) })
}

fn version(address: &Address, srvr: &str) -> Option<Finding> {
    let text = srvr.lines().find_map(|line| line.strip_prefix("Zookeeper version: "))?;
    let short: String = text.chars().take_while(|c| c.is_ascii_digit() || *c == '.').collect();
    let mut parts = short.split('.').filter_map(|part| part.parse::<u32>().ok());
    let major = parts.next()?;
    let minor = parts.next()?;
    Some(if (major, minor) < (3, 6) {
        Finding::fail(format!("{address}: server version {short}"), "use ZooKeeper 3.6 or later")
    } else {
        Finding::ok(format!("{address}: server version {short}"))
    })
}

/// What to compare manually if a server does not report its `tickTime`.
fn unknown_tick(config: &ZooKeeperConfig, tick: Tick) -> Finding {
    let assumed = tick.assumed();
    let (text, advice) = if config.tick.is_some() {
        let text =
            format!("the URL says {assumed:?}; leases are safe only if the real tickTime is not longer");
        (text, "compare it with their zoo.cfg (the default is 3000), or allow conf in 4lw.commands.whitelist")
    } else {
        let text =
            format!("Simba assumes {assumed:?}, based on the shortest session timeout that they grant");
        (
            text,
            "if their zoo.cfg sets minSessionTimeout below two ticks, set the tickTime in the URL with ?tick=",
        )
    };
    Finding::new(Level::Note, format!("the servers do not report their tickTime: {text}"), advice)
}

/// Whether everybody may delete leases.
async fn permissions(
    config: &ZooKeeperConfig,
    connection: &Connection,
    deadline: Deadline,
) -> Option<Finding> {
    let base = config.base();
    let found = connection.permissions_of(&base, deadline).await.ok()??;
    if !are_open(&found) {
        return Some(Finding::ok(format!("only the owners of {base} can change leases")));
    }

    let text = format!("anyone who can connect to a server can delete the leases below {base}");
    let advice = if config.has_login() {
        format!(
            "in zkCli, authenticated as Simba's user: setAcl -R {base} auth::cdrwa; restart the processes afterwards"
        )
    } else {
        "prepare the path for a user with the commands of `simba schema grants`, and put that user in the URL"
            .to_owned()
    };
    Some(Finding::new(if config.has_login() { Level::Warn } else { Level::Note }, text, advice))
}

fn judge(config: &ZooKeeperConfig, address: &Address, set: &BTreeMap<String, String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let Some(tick) = time(set, "tickTime") {
        findings.push(judge_tick(config.tick, address, tick));
        if let Some(max) = time(set, "maxSessionTimeout") {
            let longest = max.saturating_sub(Relay::new(config.tick.unwrap_or(tick)).reserve());
            findings.push(Finding::ok(format!(
                "{address}: leases last {longest:?} at most (maxSessionTimeout {max:?})"
            )));
        }
    }
    if let Some(max) = set.get("maxClientCnxns").and_then(|value| value.parse::<u32>().ok())
        && (1..30).contains(&max)
    {
        let text = format!("{address}: it accepts {max} connections from one host, and a node needs two");
        findings.push(Finding::new(Level::Warn, text, "raise maxClientCnxns"));
    }
    findings
}

fn judge_tick(named: Option<Duration>, address: &Address, tick: Duration) -> Finding {
    let Some(named) = named else {
        return Finding::ok(format!(
            "{address}: tickTime is {tick:?}, which Simba queries before each session"
        ));
    };
    let text = format!("{address}: tickTime is {tick:?}, but the URL says {named:?}");
    let advice = format!("set ?tick={} in the URL, or remove the parameter", tick.as_millis());
    match tick.cmp(&named) {
        Ordering::Greater => {
            let text =
                format!("{text}: a lease may have two owners when a server is partitioned from its leader");
            Finding::new(Level::Warn, text, advice)
        }
        Ordering::Less => Finding::new(Level::Note, format!("{text}: safe, but slower"), advice),
        Ordering::Equal => Finding::ok(format!("{address}: tickTime is {tick:?}, as the URL says")),
    }
}

fn ensemble(config: &ZooKeeperConfig, modes: &[String]) -> Finding {
    if modes.iter().any(|mode| mode == "standalone") {
        return Finding::new(
            Level::Note,
            "one server: while it is down, no lease can be acquired or renewed",
            "",
        );
    }

    let voters = modes.iter().filter(|mode| *mode == "leader" || *mode == "follower").count();
    if voters == 0 {
        return Finding::new(Level::Note, "no server reports whether it is a leader or a follower", "");
    }

    if config.addresses.len() < 3 {
        let text =
            format!("the URL lists {} of the servers; Simba never uses the others", config.addresses.len());
        return Finding::new(Level::Note, text, "list all of them in the URL");
    }

    Finding::ok(format!(
        "an ensemble: {voters} of the {} servers in the URL are running and voting",
        config.addresses.len()
    ))
}

fn promise(modes: &[String]) -> TokenPromise {
    if modes.iter().any(|mode| mode == "standalone") {
        return TokenPromise {
            survives: Survives::Crash,
            reason:
                "tokens are transaction ids (zxids), and the server writes each to disk before it returns it"
                    .into(),
            advice: "use three servers to survive the loss of one, and of its disk".into(),
        };
    }
    TokenPromise {
        survives: Survives::Failover,
        reason:
            "tokens are transaction ids (zxids), and a quorum writes each to disk before a server returns it"
                .into(),
        advice: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(url: &str) -> ZooKeeperConfig {
        ZooKeeperConfig::from_url(url).unwrap()
    }

    fn judged(url: &str, conf: &str) -> Vec<Finding> {
        let config = config(url);
        judge(&config, &config.addresses[0], &settings(conf))
    }

    #[test]
    fn a_tick_that_is_longer_than_the_url_says_is_a_warning() {
        let found = judged("zk://a?tick=2000", "clientPort=2181\ntickTime=3000\nmaxSessionTimeout=60000\n");
        assert_eq!(found[0].level, Level::Warn, "{found:?}");
        assert!(found[0].advice.contains("?tick=3000"), "{found:?}");
        assert!(found[1].text.contains("56s"), "{found:?}");
        assert_eq!(judged("zk://a?tick=2000", "tickTime=2000")[0].level, Level::Ok);
        assert_eq!(judged("zk://a?tick=2000", "tickTime=500")[0].level, Level::Note);
        assert_eq!(judged("zk://a", "tickTime=9000")[0].level, Level::Ok, "the URL says nothing");
        assert_eq!(judged("zk://a", "maxClientCnxns=10")[0].level, Level::Warn);
    }

    #[test]
    fn old_versions_fail() {
        let address = &config("zk://a").addresses[0];
        let level = |text: &str| version(address, text).map(|finding| finding.level);
        assert_eq!(level("Zookeeper version: 3.5.9-1, built on x\nMode: leader"), Some(Level::Fail));
        assert_eq!(level("Zookeeper version: 3.8.0-${mvngit.commit.id}, built"), Some(Level::Ok));
        assert_eq!(level("nothing"), None);
    }

    #[test]
    fn the_kind_of_servers_is_reported() {
        let modes = |modes: &[&str]| modes.iter().map(|mode| (*mode).to_owned()).collect::<Vec<_>>();
        let alone = ensemble(&config("zk://a"), &modes(&["standalone"]));
        assert!(alone.level == Level::Note && alone.text.contains("one server"));
        assert_eq!(
            ensemble(&config("zk://a,b,c"), &modes(&["leader", "follower", "follower"])).level,
            Level::Ok
        );
        assert!(ensemble(&config("zk://a"), &modes(&["leader"])).advice.contains("list all"));
    }
}
