//! Three members: what one of them says counts only if a majority stands behind it.

use simba_backend::{Backend, Effect, FailureKind, InspectQuery, KeepAlive, Level, Survives};
use simba_etcd::{EtcdBackend, EtcdConfig};
use simba_services::{Etcd, EtcdCluster, beside, wait_until};
use simba_tck::{Shortcuts, trouble};
use std::{thread, time::Duration};

use crate::rig::{LEASE, PLENTY, SHORT, again, fails, grant, name, open, owner, owner_on, store, wait, won};

/// Waits until they have one.
pub(crate) fn leader(cluster: &EtcdCluster) -> usize {
    let mut leader = None;
    wait_until("a leader", || {
        leader = cluster.leader();
        leader.is_some()
    });
    leader.unwrap()
}

/// A cluster that keeps its leader under load, and for seconds without a majority.
pub(crate) fn stable() -> EtcdCluster {
    EtcdCluster::start_with(&["--heartbeat-interval", "500", "--election-timeout", "5000", "--pre-vote"])
}

// Guarantee: A renewal counts only if a majority confirms it.
/// The leader answers a keep-alive by its own word. Without a majority behind it, that must not count.
#[test]
fn a_keep_alive_of_a_leader_without_a_majority_does_not_count() {
    let cluster = stable();
    let leader = leader(&cluster);
    let node = open(&format!("{}/?versions=any", cluster.members()[leader].url()));
    won(&node, "a");
    node.keep_alive(PLENTY).unwrap();
    let others = (0..3).filter(|number| *number != leader);
    for other in others.clone() {
        cluster.members()[other].process().freeze();
    }
    let answer = node.keep_alive(Duration::from_secs(1));
    for other in others {
        cluster.members()[other].process().thaw();
    }
    answer.expect_err("nobody stands behind that leader");
    assert!(again("a keep-alive", |limit| node.owned(limit)).is_some(), "the session is as it was");
}

// Guarantee: A session does not move to a member of another cluster.
/// The other member of the URL belongs to another cluster.
#[test]
fn a_session_waits_for_its_own_cluster() {
    let mut own = Etcd::start();
    let stranger = Etcd::start();
    let node = open(&format!("etcd://127.0.0.1:{},127.0.0.1:{}", own.port(), stranger.port()));
    let token = won(&node, "a");
    own.kill();
    for _ in 0..3 {
        let failure = node.keep_alive(PLENTY).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Unreachable, "{failure:?}");
    }
    own.start_again();
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
}

// Guarantee: Servers in one URL that are different stores are refused.
/// Both have default peer settings, and so the same cluster id.
#[test]
fn two_clusters_in_one_url_are_two_stores() {
    let both = [Etcd::start(), Etcd::start()].map(|member| (format!("127.0.0.1:{}", member.port()), member));
    let [(one, _one), (other, _other)] = &both;
    let stores =
        [(one, other), (other, one)].map(|(first, second)| store(&format!("etcd://{first},{second}")));
    trouble::separate_servers_in_one_url_are_found(stores, [one, other]);
}

/// A login was renewed while the own member is away, and the other one is a stranger.
#[test]
fn a_store_with_another_login_stays_with_its_cluster() {
    let own = Etcd::start();
    let stranger = Etcd::start();
    let url = format!("etcd://127.0.0.1:{},127.0.0.1:{}", own.port(), stranger.port());
    let config = || EtcdConfig::from_url(&url).unwrap();
    let store = EtcdBackend::new(config()).unwrap();
    again("a session", |limit| wait(Backend::open(&store, LEASE, &owner(), limit)));
    own.kill();
    let renewed = store.renewed(config()).unwrap();
    let failure = wait(Backend::open(&renewed, LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!(failure.kind, FailureKind::Unreachable, "{failure:?}");
}

// Guarantee: A member that is killed, paused or without a quorum is skipped.
#[test]
fn calls_go_on_through_the_other_members() {
    let mut cluster = EtcdCluster::start();
    let (node, token) = owner_on(&cluster.url());
    for number in 0..3 {
        cluster.members()[number].kill();
        assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
        assert_eq!(again("an acquire", |limit| node.take("a", limit)), token, "the same term");
        let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
        assert_eq!(again("a look", |limit| wait(node.store.inspect(&query, limit))).leases.len(), 1);
        cluster.members_mut()[number].start_again();
    }
}

/// A member that is frozen or without the others is passed over before anything is sent to it.
#[test]
fn a_member_without_a_majority_is_passed_over() {
    let cluster = EtcdCluster::start();
    let (node, token) = owner_on(&cluster.url());
    cluster.members()[0].process().freeze();
    // The connections that there are fail once each; new ones lead elsewhere.
    again("a keep-alive", |limit| node.keep_alive(limit));
    assert_eq!(again("an acquire", |limit| node.take("a", limit)), token);
    let stranger = store(&cluster.url());
    again("a session", |limit| wait(stranger.open(LEASE, &owner(), limit)));
    cluster.members()[0].process().thaw();
}

#[test]
fn without_a_majority_nothing_is_answered_and_with_it_all_goes_on() {
    let mut cluster = EtcdCluster::start();
    let (node, token) = owner_on(&cluster.url());
    for number in [0, 1] {
        cluster.members()[number].kill();
    }

    for _ in 0..4 {
        let failure = fails(SHORT, |limit| node.keep_alive(limit));
        std::assert_matches!(
            failure.kind,
            FailureKind::TimedOut | FailureKind::Unreachable | FailureKind::Busy,
            "{failure:?}"
        );
    }
    let failure = fails(SHORT, |limit| wait(store(&cluster.url()).open(LEASE, &owner(), limit)));
    assert_eq!(failure.effect, Effect::None, "{failure:?}");

    for number in [0, 1] {
        cluster.members_mut()[number].launch_process();
    }
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
    let query = InspectQuery { prefix: "a".into(), after: None, limit: 1 };
    let page = again("a look", |limit| wait(node.store.inspect(&query, limit)));
    assert_eq!(page.leases[0].name, name("a"));
}

// Guarantee: Clusters whose version revokes renewed leases are refused unless you accept them.
/// Debian's 3.4.23 is such a version.
#[test]
fn a_cluster_of_a_version_with_faulty_leases_is_refused_unless_it_is_wanted() {
    let cluster = stable();
    let url = cluster.url();
    let safe = url.replace("versions=any", "versions=safe");
    let faulty = {
        let found = wait(store(&safe).examine(PLENTY));
        found.findings.iter().any(|finding| finding.level == Level::Fail)
    };
    let opened = wait(store(&safe).open(LEASE, &owner(), PLENTY));
    match opened {
        // The server that is installed here may be a newer one.
        Ok(_) => assert!(!faulty),
        Err(failure) => {
            assert!(faulty);
            assert_eq!(
                (failure.kind, failure.effect),
                (FailureKind::Unsuitable, Effect::None),
                "{failure:?}"
            );
            assert!(failure.message.contains("versions=any"), "{failure:?}");
        }
    }
    won(&open(&url), "a");
}

#[test]
fn an_examination_of_three_members_counts_them() {
    let cluster = stable();
    let found = wait(store(&cluster.url()).examine(PLENTY));
    assert_eq!(found.tokens.as_ref().map(|tokens| tokens.survives), Some(Survives::Failover), "{found:?}");
    // etcdutl refuses the first flag without a number, and without the second.
    let flags = "--bump-revision 1000000000 --mark-compacted";
    assert!(found.tokens.as_ref().is_some_and(|tokens| tokens.advice.contains(flags)), "{found:?}");
    assert!(
        found.findings.iter().any(|finding| finding.text == "3 members, of which 1 may fail"),
        "{found:?}"
    );
    let follower = &cluster.members()[if leader(&cluster) == 2 { 1 } else { 2 }];
    follower.kill();
    let found = wait(store(&cluster.url()).examine(PLENTY));
    let away = format!("127.0.0.1:{} does not report", follower.port());
    assert!(found.findings.iter().any(|f| f.level == Level::Warn && f.text.starts_with(&away)), "{found:?}");
    let tolerance: Vec<_> =
        found.findings.iter().map(|f| &f.text).filter(|text| text.contains("may fail")).collect();
    assert_eq!(tolerance, ["3 members, with 1 not answering; at most 0 more may fail"]);
}

/// Keep-alives that overlap an election may fail, and never report the session as expired.
#[test]
fn a_session_survives_leader_changes_but_not_a_manual_revocation() {
    let mut cluster = EtcdCluster::start();
    let (node, token) = owner_on(&cluster.url());
    let renew = || {
        assert_ne!(
            node.keep_alive(Duration::from_secs(1)),
            Ok(KeepAlive::Expired),
            "an election has ended the session"
        );
        thread::sleep(Duration::from_millis(100));
    };

    beside(renew, || {
        for _ in 0..4 {
            let old = leader(&cluster);
            cluster.members()[old].kill();
            assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
            cluster.members_mut()[old].start_again();
        }
    });
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));

    let revoke = ["lease", "revoke", &format!("{:x}", node.session.get())];
    wait_until("the revocation", || {
        cluster.members()[0].try_ctl(&revoke).err().is_none_or(|error| error.contains("not found"))
    });
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), None);
}
