//! Users, passwords and certificates.

use simba_backend::{Effect, FailureKind, Hint, InspectQuery};
use simba_services::{Certificates, Etcd};
use simba_tck::Shortcuts;

use crate::rig::{LEASE, Node, PLENTY, Watcher, again, fails, name, open, owner, store, wait, won};

/// A member with the user `root`, and one that has the privileges that `simba schema grants` lists.
pub(crate) fn guarded(server: &Etcd) {
    let schema = store(&server.url()).schema().expect("grants").grants.expect("grants");
    server.try_ctl(&["user", "add", "root:rootpass"]).unwrap();
    server.try_ctl(&["user", "grant-role", "root", "root"]).unwrap();
    for line in schema.lines().filter(|line| !line.starts_with('#')) {
        // The server is new, so each check before `||` would fail.
        let line = line.rsplit("|| ").next().unwrap().replace("user add simba", "user add simba:hunter2");
        let words: Vec<&str> = line.split_whitespace().skip(1).collect();
        server.try_ctl(&words).unwrap();
    }
    server.try_ctl(&["auth", "enable"]).unwrap();
}

pub(crate) fn url_of(server: &Etcd, who: &str) -> String {
    server.url().replace("etcd://", &format!("etcd://{who}@"))
}

#[test]
fn the_privileges_that_are_listed_are_enough() {
    let server = Etcd::start();
    guarded(&server);
    let url = url_of(&server, "simba:hunter2");
    let watcher = Watcher::start(store(&url));
    watcher.waits_for(&Hint::Missed, "at first");

    let node = open(&url);
    let token = won(&node, "a");
    node.keep_alive(PLENTY).unwrap();
    let other = open(&url);
    assert_eq!(other.take("a", PLENTY), Ok(0));

    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    let page = wait(node.store.inspect(&query, PLENTY)).unwrap();
    assert!(page.leases[0].held.is_some(), "{page:?}");
    node.release("a", token, PLENTY).unwrap();
    watcher.waits_for(&Hint::Freed(name("a")), "with a user");
    won(&other, "b");
    assert_eq!(wait(node.store.evict(other.session, PLENTY)), Ok(true));
    wait(node.store.close(node.session, PLENTY)).unwrap();

    let found = wait(node.store.examine(PLENTY));
    assert!(found.tokens.is_some(), "{found:?}");
}

#[test]
fn a_denied_user_gets_advice_without_the_password() {
    let server = Etcd::start();
    guarded(&server);
    let denied = |who: &str| {
        let url = if who.is_empty() { server.url() } else { url_of(&server, who) };
        let failure = fails(PLENTY, |limit| wait(store(&url).open(LEASE, &owner(), limit)));
        assert_eq!((failure.kind, failure.effect), (FailureKind::Denied, Effect::None), "{failure:?}");
        assert!(!failure.message.contains("hunter"), "{failure:?}");
        failure.message
    };
    assert!(denied("simba:hunter3").contains("password"));
    assert!(denied("nobody:hunter2").contains("password"));
    assert!(denied("").contains("user"));
    server.try_ctl(&["--user", "root:rootpass", "user", "add", "poor:hunter2"]).unwrap();
    assert!(denied("poor:hunter2").contains("simba schema grants"));
}

/// A user where nobody is asked for one is a mistake that should be seen.
#[test]
fn a_user_on_a_member_without_authentication_is_refused() {
    let server = Etcd::start();
    let url = url_of(&server, "simba:hunter2");
    let failure = fails(PLENTY, |limit| wait(store(&url).open(LEASE, &owner(), limit)));
    assert_eq!((failure.kind, failure.effect), (FailureKind::Unsuitable, Effect::None), "{failure:?}");
    assert!(failure.message.contains("enable authentication"), "{failure:?}");
}

/// Tokens of users are forgotten with each change of the privileges, and after five minutes; calls get new
/// ones by themselves.
fn a_forgotten_token_costs_no_call(mut server: Etcd) {
    guarded(&server);
    let node = open(&url_of(&server, "simba:hunter2"));
    let token = won(&node, "a");
    for n in 0..3 {
        let role = format!("role-{n}");
        server.try_ctl(&["--user", "root:rootpass", "role", "add", &role]).unwrap();
        node.keep_alive(PLENTY).expect("the first keep-alive");
        assert_eq!(node.take("a", PLENTY), Ok(token), "the first acquire");
    }
    server.kill();
    server.start_again();
    again("a keep-alive", |limit| node.keep_alive(limit));
    assert_eq!(again("an acquire", |limit| node.take("a", limit)), token);
}

#[test]
fn a_token_that_the_member_forgot_costs_no_call() {
    a_forgotten_token_costs_no_call(Etcd::start());
}

/// The member does not keep such tokens, and refuses them in other words.
#[test]
fn a_signed_token_that_is_too_old_costs_no_call() {
    let certificates = Certificates::new();
    let tokens = format!("--auth-token=jwt,sign-method=HS256,priv-key={}", certificates.key().display());
    a_forgotten_token_costs_no_call(Etcd::start_with(&[&tokens]));
}

#[test]
fn tls_with_another_ca_or_none_is_refused() {
    let certificates = Certificates::new();
    let others = Certificates::new();
    let server = Etcd::start_with_tls(&certificates);
    won(&open(&server.url()), "a");
    let strange = format!("etcds://127.0.0.1:{}/?ca={}", server.port(), others.ca().display());
    let plain = format!("etcd://127.0.0.1:{}", server.port());
    for (url, advice) in [(strange, "?ca="), (plain, "etcds://")] {
        let failure = fails(PLENTY, |limit| wait(store(&url).open(LEASE, &owner(), limit)));
        assert!(failure.effect == Effect::None && failure.message.contains(advice), "{failure:?}");
    }
    let missing = format!("etcds://127.0.0.1:{}/?ca=/nowhere", server.port());
    let failure = fails(PLENTY, |limit| wait(store(&missing).open(LEASE, &owner(), limit)));
    assert!(failure.kind == FailureKind::Unsuitable && failure.message.contains("/nowhere"), "{failure:?}");
}

/// The member wants to see a certificate, and gets one.
#[test]
fn a_certificate_is_shown_where_one_is_wanted() {
    let certificates = Certificates::new();
    let ca = certificates.ca().display().to_string();
    let server = Etcd::start_with_tls_for(&certificates, &["--client-cert-auth", "--trusted-ca-file", &ca]);
    let cert = certificates.cert();
    let key = certificates.key();
    let url = format!("{}&cert={}&key={}", server.url(), cert.display(), key.display());
    won(&Node::open(store(&url)).unwrap(), "a");
    let failure = fails(PLENTY, |limit| wait(store(&server.url()).open(LEASE, &owner(), limit)));
    assert_eq!(failure.effect, Effect::None, "{failure:?}");
}
