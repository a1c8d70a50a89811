//! Users, passwords, privileges, TLS.

use std::{fs, sync::LazyLock};

use simba_backend::{Effect, FailureKind, InspectQuery};
use simba_services::{Certificates, TICK, ZooKeeper, free_port};
use simba_tck::Shortcuts;
use simba_zookeeper::{ZooKeeperBackend, ZooKeeperConfig};

use crate::rig::{LEASE, Node, PLENTY, Shared, again, eventually, grant, name, open, owner, store, wait};

/// A password that must be seen nowhere.
const CANARY: &str = "canary-5e1f9c";

fn no_canary(text: &str) {
    assert!(!text.contains("canary"), "a password is shown: {text}");
}

#[test]
fn znodes_are_private_to_the_user_who_creates_them() {
    let server = Shared::new();
    let at = |who: &str| server.url().replace("zk://", &format!("zk://{who}"));
    let node = open(&at(&format!("app:{CANARY}@")));
    let token = node.take("a", PLENTY).unwrap();
    assert!(token > 0);

    for who in ["", "app:canary-wrong@", &format!("other:{CANARY}@")] {
        let stranger = store(&at(who));
        let failure = wait(stranger.open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Denied, Effect::None), "{who}: {failure:?}");
        no_canary(&format!("{failure} {failure:?} {stranger:?}"));
        let one = simba_backend::FencingToken::new(token).unwrap();
        let failure = wait(stranger.force_release(&name("a"), one, PLENTY)).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Denied, "{failure:?}");
        let failure = wait(stranger.evict(node.session, PLENTY)).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Denied, "{failure:?}");
    }

    // The same user by another connection.
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    let page = wait(store(&at(&format!("app:{CANARY}@"))).inspect(&query, PLENTY)).unwrap();
    assert_eq!(page.leases.len(), 1);
    assert!(page.leases[0].held.is_some());
    no_canary(&server.process().log());
}

#[test]
fn no_password_is_ever_shown() {
    let nobody = free_port();
    let certificates = Certificates::new();
    let ca = certificates.ca();
    let plain =
        ["127.0.0.1", "no-such-host.invalid"].map(|host| format!("zk://app:{CANARY}@{host}:{nobody}"));
    let encrypted = format!("zks://app:{CANARY}@127.0.0.1:{nobody}?ca={}", ca.display());

    for url in plain.into_iter().chain([encrypted]) {
        let config = ZooKeeperConfig::from_url(&url).unwrap();
        no_canary(&format!("{config:?}"));
        let store = ZooKeeperBackend::new(config).unwrap();
        no_canary(&format!("{store:?}"));
        let store: &dyn simba_backend::DynBackend = &store;
        let failure = wait(store.open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Unreachable, Effect::None), "{failure:?}");
        no_canary(&format!("{failure} {failure:?}"));
        no_canary(&format!("{:?}", wait(store.examine(PLENTY))));
        no_canary(&format!("{:?}", wait(store.watch(simba_backend::HintSink::new(|_| ())))));
    }

    for url in [
        format!("zk://app:{CANARY}@h:port"),
        format!("zk://app:{CANARY}@"),
        format!("zk://app:{CANARY}@h?password={CANARY}"),
        format!("zk://app:{CANARY}@h#x"),
        format!("zk://app:{CANARY}@h/{CANARY}/.."),
        format!("zk+what://app:{CANARY}@h"),
        format!("zk://u:{CANARY}/x@h"),
        CANARY.to_owned(),
    ] {
        let error = ZooKeeperConfig::from_url(&url).unwrap_err();
        no_canary(&format!("{error} {error:?}"));
    }
}

/// The first session on a server whose first handshakes take long on a busy machine.
fn first(url: &str) -> Node {
    let mut node = None;
    eventually("a session", || {
        node = Node::open(store(url)).ok();
        node.is_some()
    });
    node.expect("it was waited for")
}

/// No session can be opened, and this is said of it, as soon as the server is quick enough to say anything.
fn refused(url: &str, advice: &str) {
    eventually(advice, || {
        let failure = wait(store(url).open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Unreachable, Effect::None), "{failure:?}");
        no_canary(&format!("{failure} {failure:?}"));
        failure.message.contains(advice)
    });
}

// Guarantee: With `zks://` all traffic is encrypted and the server's certificate checked. A failed handshake
// says what to do.
#[test]
fn tls_that_fails_says_what_to_do() {
    let certificates = Certificates::new();
    let others = Certificates::new();
    let server = ZooKeeper::start_with_tls(&certificates);
    let url = server.url().replace("zks://", &format!("zks://app:{CANARY}@"));
    assert!(first(&url).take("a", PLENTY).unwrap() > 0);
    let [ours, strange] = [certificates.ca(), others.ca()].map(|path| path.display().to_string());
    refused(&url.replace(&ours, &strange), "?ca=FILE");
    let plain = format!("zks://app:{CANARY}@{}/?ca={ours}", server.addr());
    refused(&plain, "zk:// for a port without TLS");
    let missing = wait(store(&url.replace(&ours, "/nowhere")).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert!(missing.kind == FailureKind::Unsuitable && missing.message.contains("/nowhere"), "{missing:?}");
    let elsewhere = Certificates::for_hosts(&["zk1.example"]);
    refused(&ZooKeeper::start_with_tls(&elsewhere).url(), "use a host name from the certificate");
}

/// A server that demands a client certificate.
static STRICT: LazyLock<(ZooKeeper, Certificates)> = LazyLock::new(|| {
    let certificates = Certificates::new();
    (ZooKeeper::start_with_tls_for(&certificates, "ssl.clientAuth=need"), certificates)
});

#[test]
fn a_certificate_is_shown_where_one_is_wanted() {
    let (server, certificates) = &*STRICT;
    let cert = certificates.cert();
    let key = certificates.key();
    let url = format!("{}&cert={}&key={}", server.url(), cert.display(), key.display());
    assert!(first(&url).take("shown", PLENTY).unwrap() > 0);
    refused(&server.url(), "?cert=FILE&key=FILE");
}

/// Earlier versions made the nodes for everybody, and processes without a certificate may use them still.
#[test]
fn znodes_belong_to_the_certificate_unless_the_store_is_open_to_all() {
    let (server, certificates) = &*STRICT;
    let cert = certificates.cert();
    let key = certificates.key();
    let known = format!("{}&cert={}&key={}", server.url(), cert.display(), key.display());
    let plain = format!("zk://{}/simba?tick={TICK}", server.addr());
    assert!(first(&known).take("a", PLENTY).unwrap() > 0);
    let failure = wait(store(&plain).open(LEASE, &owner(), PLENTY)).unwrap_err();
    assert_eq!((failure.kind, failure.effect), (FailureKind::Denied, Effect::None), "{failure:?}");
    let everybodys = |url: &str| url.replace("/simba?", "/shared?");
    let stranger = open(&everybodys(&plain));
    let node = first(&everybodys(&known));
    for name in ["a", "b"] {
        let token = node.take(name, PLENTY).unwrap();
        node.release(name, token, PLENTY).unwrap();
        assert!(stranger.take(name, PLENTY).unwrap() > token, "{name}");
    }
}

/// Another CA has signed the server's new certificate, and the session has begun with the old one.
#[test]
fn a_session_outlives_the_renewal_of_its_certificates() {
    let certificates = Certificates::new();
    let renewed = Certificates::new();
    let mut server = ZooKeeper::start_with_tls(&certificates);
    let node = first(&server.url());
    let token = node.take("a", PLENTY).unwrap();
    fs::copy(renewed.ca(), certificates.ca()).unwrap();
    let both = [renewed.key(), renewed.cert()].map(|path| fs::read_to_string(path).unwrap()).concat();
    let identity = renewed.ca().with_file_name("identity.pem");
    fs::write(&identity, both).unwrap();
    server.start_again_with(&format!("ssl.keyStore.location={}", identity.display()));
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
    // The next ones are being written: until they can be read, the last ones count. The server reads another
    // file.
    fs::write(certificates.ca(), "-----BEGIN CERTIFICATE-----\nMIIB").unwrap();
    server.start_again_with(&format!("ssl.trustStore.location={}", renewed.ca().display()));
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", token)]));
}
