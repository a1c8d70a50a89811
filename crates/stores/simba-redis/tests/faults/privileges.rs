//! Users, privileges, passwords, certificates.

use std::time::Duration;

use simba_backend::{
    Backend, Effect, Failure, FailureKind, FencingToken, Forced, ForgetQuery, Hint, InspectQuery, Level,
};
use simba_redis::{RedisBackend, RedisConfig};
use simba_services::{Certificates, Redis, free_port};
use simba_tck::Shortcuts;

use crate::rig::{LEASE, Node, PLENTY, SHORT, Watcher, name, open, owner, store, wait};

/// A password that must be seen nowhere.
pub(crate) const CANARY: &str = "canary-5e1f9c";

fn no_canary(text: &str) {
    assert!(!text.contains("canary"), "a password is shown: {text}");
}

/// Makes the user with the privileges that the store itself says it needs.
pub(crate) fn least_privileges(server: &Redis, grants: &str) {
    let commands = grants.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    for command in commands {
        let words: Vec<String> =
            command.split_whitespace().map(|word| word.replace("PASSWORD", CANARY)).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        assert_eq!(server.cli(&words), "OK", "{command}");
    }
}

/// Every call of the contract.
pub(crate) fn uses_everything(url: &str) {
    let node = open(url);
    let watcher = Watcher::start(node.store.clone());
    watcher.waits_for(&Hint::Missed, "at first");

    let token = node.take("a", PLENTY).unwrap();
    node.keep_alive(PLENTY).unwrap();
    let other = Node::open(node.store.clone()).unwrap();
    assert_eq!(other.take("a", PLENTY), Ok(0));
    node.release("a", token, PLENTY).unwrap();
    watcher.waits_for(&Hint::Freed(name("a")), "after a release");
    let next = other.take("a", PLENTY).unwrap();
    assert!(next > token);

    let many: Vec<_> = (0..1_001).map(|n| name(&format!("b-{n}"))).collect();
    wait(node.store.try_acquire(node.session, &many, PLENTY)).unwrap();
    assert!(node.owned(PLENTY).unwrap().is_some_and(|owned| owned.len() == many.len()));
    let query = InspectQuery { prefix: String::new(), after: None, limit: 10 };
    let page = wait(node.store.inspect(&query, PLENTY)).unwrap();
    let token = page.leases[0].token;
    let forced = wait(node.store.force_release(&name("a"), token, PLENTY)).unwrap();
    std::assert_matches!(forced, Forced::Freed { .. });
    assert_eq!(wait(node.store.evict(other.session, PLENTY)), Ok(true));

    if url.ends_with("tokens=clock") {
        let in_2020 = FencingToken::new(1_600_000_000_000_000).unwrap();
        wait(node.store.raise_token(&name("old"), in_2020, PLENTY)).unwrap();
        let names = InspectQuery { prefix: "old".to_owned(), after: None, limit: 10 };
        let query = ForgetQuery { names, unused_for: Duration::from_secs(86_400), only_count: false };
        assert_eq!(wait(node.store.forget_tokens(&query, PLENTY)).unwrap().names, 1);
    }

    let found = wait(node.store.examine(PLENTY));
    assert!(found.findings.iter().all(|finding| finding.level < Level::Fail), "{found:?}");
    let unread = found.findings.iter().any(|finding| finding.text.contains("cannot read"));
    assert!(!unread, "the doctor lacks a right: {found:?}");
    no_canary(&format!("{found:?}"));
    wait(node.store.close(node.session, PLENTY)).unwrap();
}

#[test]
fn the_privileges_that_the_store_asks_for_are_enough() {
    let server = Redis::start();
    let grants = store(&server.url()).schema().unwrap().grants.unwrap();
    least_privileges(&server, &grants);
    let url = format!("redis://simba:{CANARY}@127.0.0.1:{}", server.port());
    uses_everything(&url);
    uses_everything(&format!("{url}?tokens=clock"));
    assert_eq!(server.cli(&["acl", "log"]), "", "nothing was refused");
    // And they are not more than that.
    let denied = server.cli(&["--user", "simba", "--pass", CANARY, "--no-auth-warning", "get", "other"]);
    assert!(denied.contains("NOPERM"), "{denied}");
}

#[test]
fn a_user_without_the_privileges_is_denied_and_nothing_is_written() {
    let server = Redis::start();
    for (user, privileges) in [
        ("reader", &["~*", "&*", "+@read", "+ping"][..]),
        ("scriptless", &["~*", "&*", "+@all", "-@scripting"]),
        ("elsewhere", &["~other:*", "&*", "+@all"]),
    ] {
        let password = format!(">{CANARY}");
        let set = [&["acl", "setuser", user, "on", &password], privileges].concat();
        assert_eq!(server.cli(&set), "OK");
        let url = format!("redis://{user}:{CANARY}@127.0.0.1:{}", server.port());
        let failure = wait(store(&url).open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!(
            (failure.kind, failure.effect),
            (FailureKind::Denied, Effect::None),
            "{user}: {failure:?}"
        );
        no_canary(&format!("{failure:?}"));
    }
    assert_eq!(server.cli(&["dbsize"]), "0");
}

/// Since Redis 7 a new user may use no channel unless it is said. Who waits then polls; no lease is harmed.
#[test]
fn a_user_without_the_channel_lacks_only_notifications() {
    let server = Redis::start();
    let password = format!(">{CANARY}");
    assert_eq!(
        server.cli(&["acl", "setuser", "app", "on", &password, "~simba:*", "resetchannels", "+@all"]),
        "OK"
    );
    let url = format!("redis://app:{CANARY}@127.0.0.1:{}", server.port());

    let node = open(&url);
    for token in 1..=3 {
        assert_eq!(node.take("a", PLENTY), Ok(token));
        node.release("a", token, PLENTY).unwrap();
    }
    assert_eq!(node.take("a", PLENTY), Ok(4));
    wait(node.store.close(node.session, PLENTY)).unwrap();
    let next = open(&url);
    assert_eq!(next.take("a", PLENTY), Ok(5), "the closed session blocks nobody");

    let failure = wait(node.store.watch(simba_backend::HintSink::new(|_| ())));
    assert_eq!(failure.kind, FailureKind::Denied, "{failure:?}");
    no_canary(&format!("{failure:?}"));
}

#[test]
fn a_wrong_password_is_denied_and_no_password_is_ever_shown() {
    let server = Redis::start();
    assert_eq!(server.cli(&["config", "set", "requirepass", "right"]), "OK");
    let port = server.port();
    let nobody = free_port();

    for (url, kind) in [
        (format!("redis://:{CANARY}@127.0.0.1:{port}"), FailureKind::Denied),
        (format!("redis://app:{CANARY}@127.0.0.1:{port}"), FailureKind::Denied),
        (format!("redis://127.0.0.1:{port}"), FailureKind::Denied),
        (format!("redis://:{CANARY}@127.0.0.1:{nobody}"), FailureKind::Unreachable),
        (format!("redis+sentinel://:{CANARY}@127.0.0.1:{nobody}/main"), FailureKind::Unreachable),
        (format!("redis+cluster://:{CANARY}@127.0.0.1:{nobody}"), FailureKind::Unreachable),
        (format!("redis://:{CANARY}@no-such-host.invalid:{port}"), FailureKind::Unreachable),
    ] {
        let config = RedisConfig::from_url(&url).unwrap();
        no_canary(&format!("{config:?}"));
        let store = RedisBackend::new(config).unwrap();
        no_canary(&format!("{store:?} {:?}", store.schema()));
        let failure = wait(store.open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (kind, Effect::None), "{failure:?}");
        no_canary(&format!("{failure} {failure:?}"));
        no_canary(&format!("{:?}", wait(store.examine(PLENTY))));
        no_canary(&format!("{:?}", wait(store.watch(simba_backend::HintSink::new(|_| ())))));
    }

    for url in [
        format!("redis://:{CANARY}@h:port"),
        format!("redis://:{CANARY}@"),
        format!("redis://:{CANARY}@h?password={CANARY}x"),
        format!("redis://:{CANARY}@h#x"),
        format!("redis://:{CANARY}@h/{CANARY}"),
        format!("rediss+what://:{CANARY}@h"),
        format!("valkey+what://:{CANARY}@h"),
        format!("redis://u:{CANARY}/x@h"),
        CANARY.to_owned(),
    ] {
        let error = RedisConfig::from_url(&url).unwrap_err();
        no_canary(&format!("{error} {error:?}"));
    }
}

/// The failure of a login whose connection the server closes, on one thread as in the client. If the driver's
/// task runs on another thread, and exits between a command's reservation in its channel and the send, that
/// command waits for its whole limit.
fn refusal(url: &str) -> Failure {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(store(url).open(LEASE, &owner(), PLENTY)).unwrap_err()
}

#[test]
fn a_certificate_of_an_unknown_ca_is_refused() {
    let ours = Certificates::new();
    let others = Certificates::new();
    let server = Redis::start_with_tls(&ours);
    assert_eq!(open(&server.url()).take("a", PLENTY), Ok(1));
    let port = server.port();
    for url in [
        format!("rediss://127.0.0.1:{port}"),
        format!("rediss://127.0.0.1:{port}?ca={}", others.ca().display()),
        format!("rediss://127.0.0.1:{port}?ca=/no/such/file.pem"),
        // It speaks TLS only.
        format!("redis://127.0.0.1:{port}"),
    ] {
        let failure = refusal(&url);
        std::assert_matches!(failure.kind, FailureKind::Unreachable | FailureKind::Unsuitable, "{failure:?}");
    }
    assert_eq!(server.cli(&["dbsize"]).parse::<u32>(), Ok(4), "the session, its index, terms, names");
}

/// The server wants to see a certificate, as it does unless it is told not to, and gets one.
#[test]
fn a_certificate_is_shown_where_one_is_wanted() {
    let certificates = Certificates::new();
    let server = Redis::start_with_tls(&certificates);
    assert_eq!(server.cli(&["config", "set", "tls-auth-clients", "yes"]), "OK");
    let cert = certificates.cert();
    let key = certificates.key();
    let url = format!("{}&cert={}&key={}", server.url(), cert.display(), key.display());
    assert_eq!(open(&url).take("a", PLENTY), Ok(1));
    let failure = refusal(&server.url());
    assert_eq!(failure.effect, Effect::None, "{failure:?}");
    assert!(failure.message.contains("?cert=FILE"), "{failure:?}");
}

/// Whoever wrote the wrong kind of URL is told what to write.
#[test]
fn a_server_that_is_not_what_the_url_says_is_refused_with_what_to_write() {
    let server = Redis::start();
    let port = server.port();
    for (url, kind, words) in [
        (format!("redis://127.0.0.1:{port}/99"), FailureKind::Unsuitable, "fewer databases"),
        (format!("redis+sentinel://127.0.0.1:{port}/main"), FailureKind::Unsuitable, "not a Sentinel"),
        (format!("redis+cluster://127.0.0.1:{port}"), FailureKind::Unsuitable, "not part of a Cluster"),
        (format!("rediss://127.0.0.1:{port}"), FailureKind::TimedOut, "protocol in the URL"),
    ] {
        let limit = if kind == FailureKind::TimedOut { SHORT } else { PLENTY };
        let failure = wait(store(&url).open(LEASE, &owner(), limit)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (kind, Effect::None), "{url}: {failure:?}");
        assert!(failure.message.contains(words), "{url}: {failure:?}");
    }
    assert_eq!(server.cli(&["config", "set", "requirepass", CANARY]), "OK");
    for url in [format!("redis://127.0.0.1:{port}/1"), format!("redis://127.0.0.1:{port}")] {
        let failure = wait(store(&url).open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!((failure.kind, failure.effect), (FailureKind::Denied, Effect::None), "{url}: {failure:?}");
        assert!(failure.message.contains("password in the URL"), "{url}: {failure:?}");
    }
}
