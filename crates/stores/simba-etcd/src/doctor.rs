//! What `simba doctor` reports about the members.

use std::{collections::BTreeSet, future::ready, time::Duration};

use simba_backend::{Examination, Failure, Finding, Level, Survives, TokenPromise};
use simba_connect::{Address, Deadline, Need, round_trip, with_host_roles};
use tonic::Status;

use crate::{
    config::EtcdConfig,
    connection::{Connection, call, reach},
    context::Context,
    failure::{FULL, before},
    identity::compare_hosts,
    relay::is_relayed,
    rpc::{
        AlarmRequest, AlarmResponse, AlarmType, MemberListRequest, MemberListResponse, RangeRequest,
        RangeResponse, StatusRequest, StatusResponse,
    },
    versions,
};

/// The quota of a member whose settings name none.
const DEFAULT_QUOTA: i64 = 2 * 1024 * 1024 * 1024;

pub(crate) async fn examine(context: &Context, connection: &Connection, limit: Duration) -> Examination {
    let examination = examine_cluster(context, connection, limit).await.unwrap_or_else(Examination::from);
    if examination.tokens.is_some() {
        return examination;
    }

    // A login needs a quorum and the right password, and a member is not to blame for either.
    let anonymous = EtcdConfig { user: None, ..EtcdConfig::clone(&context.config) };
    let members = anonymous.addresses.iter().map(|at| (at.to_string(), role_of(&anonymous, at))).collect();
    with_host_roles(ready(examination), members, limit).await
}

/// What a member says about itself while the cluster is unusable. Any reply shows that it runs.
async fn role_of(config: &EtcdConfig, at: &Address) -> Result<&'static str, Failure> {
    match reach(config, at, false).await?.call(StatusRequest {}).await {
        Ok(status) if status.leader == 0 => Ok("running, but has no leader"),
        Err(error) if !error.message().starts_with("etcdserver:") => Err(before(config, &error)),
        Ok(_) | Err(_) => Ok("running"),
    }
}

async fn examine_cluster(
    context: &Context,
    connection: &Connection,
    limit: Duration,
) -> Result<Examination, Failure> {
    let config = &context.config;
    let deadline = Deadline::after(limit);
    let key: Vec<u8> = context.layout.nothing().into();

    let read = |limit| {
        call(connection, limit, |mut client| {
            let read = RangeRequest { key: key.clone(), count_only: true, ..RangeRequest::default() };
            async move { Ok(client.call(read).await.map(drop)?) }
        })
    };
    let median = round_trip(deadline, read).await?;
    let mut findings = vec![Finding::ok(format!(
        "{}: reachable, {:.2} ms median latency of 9 quorum reads",
        config.display_name(),
        median.as_secs_f64() * 1e3
    ))];

    let seen = call(connection, deadline.left(), |mut client| {
        let first =
            RangeRequest { key: key.clone(), revision: 1, count_only: true, ..RangeRequest::default() };
        async move {
            let is_relayed = is_relayed(&mut client).await?;
            let members = client.call(MemberListRequest {}).await.ok();
            let alarms = client.call(AlarmRequest {}).await.ok();
            // A proxy lists only itself.
            Ok((is_relayed, members.filter(|_| !is_relayed), alarms, client.call(first).await))
        }
    });
    let (is_relayed, members, alarms, first) =
        seen.await.unwrap_or_else(|_| (false, None, None, Err(Status::unavailable(""))));

    let statuses = statuses(config, deadline).await;
    findings.extend(judge(config, &statuses, members.as_ref(), alarms.as_ref()));
    findings.extend(compaction(&first));
    if is_relayed {
        findings.push(Finding::new(
            Level::Note,
            "the URL points to an etcd grpc-proxy, which hides the members: this is the status of one of them",
            "list the members in the URL to check all of them; renewals are then faster too",
        ));
    }
    findings.extend(compare_hosts(connection, Need::All, deadline.left()).await);

    let count = members.as_ref().map_or(1, |list| list.members.len());
    Ok(Examination { findings, tokens: Some(promise(count)) })
}

/// A member of the URL, with its status or the reason why there is none.
type MemberStatus = (String, Result<StatusResponse, String>);

async fn statuses(config: &EtcdConfig, deadline: Deadline) -> Vec<MemberStatus> {
    let mut all = Vec::new();
    for (n, at) in config.addresses.iter().enumerate() {
        let part = deadline.left() / u32::try_from(config.addresses.len() - n + 1).unwrap_or(1);
        let ask = async {
            let mut client = reach(config, at, false).await.map_err(|failure| failure.message)?;
            client.call(StatusRequest {}).await.map_err(|error| error.message().to_owned())
        };
        let status = tokio::time::timeout(part, ask).await;
        all.push((at.to_string(), status.unwrap_or_else(|_| Err("timed out".to_owned()))));
    }
    all
}

fn judge(
    config: &EtcdConfig,
    statuses: &[MemberStatus],
    members: Option<&MemberListResponse>,
    alarms: Option<&AlarmResponse>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let is_cluster = members.map_or(statuses.len() > 1, |list| list.members.len() > 1);

    for (at, status) in statuses {
        match status {
            Ok(status) => {
                findings.extend(role(at, status).filter(|_| is_cluster));
                findings.push(version(config, at, status, is_cluster));
                findings.extend(versions::other_faults(&status.version).into_iter().map(|fault| {
                    Finding::new(
                        Level::Note,
                        format!("{at}: {fault}"),
                        "upgrade to the latest patch release of 3.5 or 3.6",
                    )
                }));
                findings.push(size(at, status));

                if status.leader == 0 {
                    findings.push(Finding::fail(
                        format!("{at} has no leader"),
                        "a quorum of the members must be running and able to reach each other",
                    ));
                }
                if status.is_learner {
                    let text = format!("{at} is a learner, which cannot serve leases");
                    findings.push(Finding::new(Level::Warn, text, "promote it, or remove it from the URL"));
                }
            }
            Err(why) if why.contains("permission denied") => findings.push(Finding::new(
                Level::Note,
                format!("{at} shows its status only to root, so its version and the size of its database are unknown"),
                "run `etcdctl endpoint status -w table` as root",
            )),
            Err(why) => findings.push(Finding::new(
                Level::Warn,
                format!("{at} does not report its status: {why}"),
                "start it, or remove it from the URL",
            )),
        }
    }

    let clusters: BTreeSet<u64> = statuses
        .iter()
        .filter_map(|(_, status)| Some(status.as_ref().ok()?.header.as_ref()?.cluster_id))
        .collect();
    if clusters.len() > 1 {
        findings.push(Finding::fail(
            "the members in the URL belong to different clusters, so one lease may have two owners",
            "compare `etcdctl endpoint status --cluster` of each member, and remove those of other clusters from the URL",
        ));
    }

    let is_silent = |why: &String| !why.contains("permission denied");
    let silent = statuses.iter().filter(|(_, status)| status.as_ref().is_err_and(is_silent)).count();
    findings.push(count(statuses.len(), silent, members));
    findings.extend(alarm(alarms));
    findings.push(Finding::ok(if config.broadcast {
        "waiting nodes are notified of releases and expiries"
    } else {
        "waiting nodes find releases by polling"
    }));
    findings.push(Finding::ok(
        "leases expire by the etcd leader's monotonic clock; a new leader restarts the countdown of every lease",
    ));

    findings
}

/// A learner, and a member without a leader, have findings of their own.
fn role(at: &str, status: &StatusResponse) -> Option<Finding> {
    let role = if status.header.as_ref()?.member_id == status.leader { "the leader" } else { "a follower" };
    (status.leader != 0 && !status.is_learner).then(|| Finding::ok(format!("{at} is {role}")))
}

fn version(config: &EtcdConfig, at: &str, status: &StatusResponse, is_cluster: bool) -> Finding {
    let version = &status.version;
    let advice = "use 3.4.31, 3.5.13, 3.6 or later";

    match versions::numbers(version) {
        Some(numbers) if numbers < (3, 4, 0) => {
            return Finding::fail(format!("{at}: version {version}"), advice);
        }
        _ => {}
    }

    let Some(fault) = versions::fault_of_leases(version) else {
        return Finding::ok(format!("{at}: version {version}"));
    };
    let text = format!("{at}: version {version}: {fault}");
    match (is_cluster, config.any_version) {
        (true, false) => Finding::fail(text, advice),
        (true, true) => Finding::new(Level::Warn, text, advice),
        (false, _) => {
            Finding::new(Level::Note, format!("{text}; this cannot happen with one member"), advice)
        }
    }
}

fn size(at: &str, status: &StatusResponse) -> Finding {
    let (quota, of) = match status.db_size_quota {
        // Older versions of etcd do not report it.
        ..=0 => (DEFAULT_QUOTA, "the default quota (it does not report its own)"),
        quota => (quota, "its quota"),
    };
    let percent = status.db_size.max(0).saturating_mul(100) / quota;
    let text = format!("{at}: the database takes {} MiB, {percent} % of {of}", status.db_size / (1 << 20));
    if percent >= 80 {
        let advice =
            "compact and defragment it, or raise --quota-backend-bytes; a full database cannot open sessions";
        return Finding::new(Level::Warn, text, advice);
    }
    Finding::ok(text)
}

/// Reports whether etcd compacts its history, given the reply to a read of revision 1.
fn compaction(first: &Result<RangeResponse, Status>) -> Option<Finding> {
    match first {
        Err(error) if error.message().contains("compacted") => {
            Some(Finding::ok("old revisions are compacted"))
        }
        Err(_) => None,
        Ok(response) => {
            let kept = response.header.as_ref().map_or(0, |header| header.revision);
            Some(Finding::new(
                Level::Note,
                format!(
                    "cannot see whether etcd compacts old revisions; so far it has kept all, up to {kept}"
                ),
                "check for --auto-compaction-retention on the members' command line; without it the database fills up",
            ))
        }
    }
}

fn count(named: usize, silent: usize, members: Option<&MemberListResponse>) -> Finding {
    let Some(list) = members else {
        return Finding::new(
            Level::Note,
            "cannot read the member list",
            "run `etcdctl member list` on one of them, and compare it with the URL",
        );
    };

    let voting = list.members.iter().filter(|member| !member.is_learner).count();
    match voting {
        _ if named > list.members.len() => Finding::new(
            Level::Warn,
            format!(
                "the URL lists {named} servers, but the cluster reports {}: if another server is a separate cluster, one lease may have two owners",
                list.members.len()
            ),
            "compare `etcdctl member list` of each server, and list each member once",
        ),
        0 | 1 => {
            Finding::new(Level::Note, "one member: while it is down, no lease can be acquired or renewed", "")
        }
        n if silent > 0 => Finding::new(
            Level::Warn,
            format!(
                "{n} members, with {silent} not answering; at most {} more may fail",
                ((n - 1) / 2).saturating_sub(silent)
            ),
            "start or replace those that do not answer",
        ),
        n if named < n => Finding::new(
            Level::Note,
            format!("the URL lists {named} of {n} members; Simba never uses the others"),
            "list all of them in the URL",
        ),
        n if n % 2 == 0 => Finding::new(
            Level::Note,
            format!("{n} members tolerate only as many failures as {}", n - 1),
            "use an odd number",
        ),
        n => Finding::ok(format!("{n} members, of which {} may fail", (n - 1) / 2)),
    }
}

fn alarm(alarms: Option<&AlarmResponse>) -> Vec<Finding> {
    let Some(alarms) = alarms else {
        return vec![Finding::new(
            Level::Note,
            "cannot read the alarms",
            "run `etcdctl alarm list` as a user with permission to do so",
        )];
    };
    if alarms.alarms.is_empty() {
        return vec![Finding::ok("no alarms")];
    }

    let raised = alarms.alarms.iter().map(|raised| match raised.alarm() {
        AlarmType::Nospace => Finding::fail(
            "the database is full (alarm NOSPACE): no session can be opened, and no run claimed",
            FULL,
        ),
        AlarmType::Corrupt => Finding::fail(
            "the members' data is inconsistent (alarm CORRUPT)",
            "see etcd's documentation on data corruption",
        ),
        AlarmType::None => Finding::new(Level::Note, "an unknown alarm", ""),
    });
    raised.collect()
}

fn promise(members: usize) -> TokenPromise {
    let reason =
        "tokens are revisions of the cluster, and a quorum writes each to disk before etcd returns it";
    let restore = "a restored backup has its old revisions, so raise them: etcdutl snapshot restore FILE --bump-revision 1000000000 \
                   --mark-compacted (etcd 3.5 or later)";
    if members > 1 {
        return TokenPromise { survives: Survives::Failover, reason: reason.into(), advice: restore.into() };
    }
    TokenPromise {
        survives: Survives::Crash,
        reason: "tokens are revisions, and etcd writes each to its only disk before it returns it".into(),
        advice: format!("use three members; {restore}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::{AlarmMember, Member, ResponseHeader};

    fn config() -> EtcdConfig {
        EtcdConfig::from_url("etcd://one").unwrap()
    }

    fn status(version: &str) -> StatusResponse {
        StatusResponse { version: version.to_owned(), leader: 1, ..StatusResponse::default() }
    }

    fn worst(findings: &[Finding]) -> Level {
        findings.iter().map(|finding| finding.level).fold(Level::Ok, Level::max)
    }

    fn members(n: u64) -> MemberListResponse {
        let members = (0..n).map(|_| Member::default()).collect();
        MemberListResponse { members }
    }

    #[test]
    fn a_status_that_cannot_be_read_is_only_a_note() {
        let denied =
            judge(&config(), &[("a".into(), Err("etcdserver: permission denied".into()))], None, None);
        assert_eq!(worst(&denied), Level::Note, "{denied:?}");
        let compacted = Status::out_of_range("etcdserver: mvcc: required revision has been compacted");
        assert_eq!(compaction(&Err(compacted)).map(|found| found.level), Some(Level::Ok));
        assert_eq!(compaction(&Ok(RangeResponse::default())).map(|found| found.level), Some(Level::Note));
        assert_eq!(compaction(&Err(Status::unavailable(""))), None);
    }

    #[test]
    fn each_finding_can_be_made() {
        let quiet = AlarmResponse::default();
        let find = |config: &EtcdConfig, status: StatusResponse, count, alarms: &AlarmResponse| {
            worst(&judge(config, &[("a".into(), Ok(status))], Some(&members(count)), Some(alarms)))
        };

        assert_eq!(find(&config(), status("3.5.30"), 1, &quiet), Level::Note, "one member");
        assert_eq!(find(&config(), status("3.4.23"), 1, &quiet), Level::Note);
        assert_eq!(find(&config(), status("3.4.23"), 3, &quiet), Level::Fail);
        assert_eq!(find(&config().any_version(true), status("3.4.23"), 3, &quiet), Level::Warn);
        assert_eq!(find(&config(), status("3.3.1"), 1, &quiet), Level::Fail);

        let full = StatusResponse { db_size: DEFAULT_QUOTA - 1, ..status("3.5.30") };
        assert_eq!(find(&config(), full, 1, &quiet), Level::Warn);
        let own = StatusResponse {
            db_size: DEFAULT_QUOTA - 1,
            db_size_quota: 4 * DEFAULT_QUOTA,
            ..status("3.6.9")
        };
        assert_eq!(find(&config(), own, 1, &quiet), Level::Note);

        let of = |cluster_id| {
            let header = Some(ResponseHeader { cluster_id, ..ResponseHeader::default() });
            ("a".into(), Ok(StatusResponse { header, ..status("3.5.30") }))
        };
        assert_eq!(worst(&judge(&config(), &[of(1), of(2)], Some(&members(3)), Some(&quiet))), Level::Fail);
        assert_eq!(worst(&judge(&config(), &[of(1), of(1)], Some(&members(3)), Some(&quiet))), Level::Note);

        let lost = StatusResponse { leader: 0, ..status("3.5.30") };
        assert_eq!(find(&config(), lost, 1, &quiet), Level::Fail);
        let learner = StatusResponse { is_learner: true, ..status("3.5.30") };
        assert_eq!(find(&config(), learner, 1, &quiet), Level::Warn);
        for kind in [AlarmType::Nospace, AlarmType::Corrupt] {
            let alarms = vec![AlarmMember { alarm: kind.into() }];
            let raised = AlarmResponse { alarms };
            assert_eq!(find(&config(), status("3.5.30"), 1, &raised), Level::Fail);
        }
        let silent = judge(&config(), &[("a".into(), Err("frozen".into()))], None, None);
        assert_eq!(worst(&silent), Level::Warn);

        assert_eq!(count(3, 0, Some(&members(3))).level, Level::Ok);
        assert_eq!(count(2, 0, Some(&members(3))).level, Level::Note);
        assert_eq!(
            count(2, 0, Some(&members(1))).level,
            Level::Warn,
            "two clusters that nobody has used yet"
        );
        assert_eq!(count(4, 0, Some(&members(4))).level, Level::Note);
    }
}
