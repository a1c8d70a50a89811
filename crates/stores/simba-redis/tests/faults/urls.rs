//! URLs as other clients write them, each by a connection to a server.

use simba_backend::FailureKind;
use simba_services::{Certificates, Redis};

use crate::{
    privileges::CANARY,
    rig::{LEASE, PLENTY, open, owner, store, wait},
};

/// Every URL of one database finds the lease of the others, and that of another database does not.
#[test]
fn every_url_of_a_database_leads_to_the_same_leases() {
    let directory = tempfile::tempdir().unwrap();
    let socket = directory.path().join("r.sock");
    let socket = socket.to_str().unwrap();
    let server = Redis::start_with(&["--save", "", "--unixsocket", socket]);
    // A user that every password suits, and one with a password.
    assert_eq!(server.cli(&["acl", "setuser", "open", "on", "nopass", "~*", "&*", "+@all"]), "OK");
    let password = format!(">{CANARY}");
    assert_eq!(server.cli(&["acl", "setuser", "app", "on", &password, "~*", "&*", "+@all"]), "OK");

    let port = server.port();
    let first = open(&format!("redis://127.0.0.1:{port}/2"));
    assert_eq!(first.take("a", PLENTY), Ok(1));
    for url in [
        format!("redis://localhost:{port}?db=2"),
        format!("valkey://app:{CANARY}@127.0.0.1:{port}/2?protocol=3"),
        format!("redis://open@127.0.0.1:{port}/02"),
        format!("unix://{socket}?db=2"),
        format!("redis+unix://{socket}?db=2&user=app&pass={CANARY}"),
        format!("valkey+unix://app:{CANARY}@{socket}?database=2"),
    ] {
        assert_eq!(open(&url).take("a", PLENTY), Ok(0), "{url}: it has an owner");
    }
    assert_eq!(open(&format!("unix://{socket}")).take("a", PLENTY), Ok(1), "another database");

    // An old way to write a password.
    let failure = wait(store(&format!("redis://{CANARY}@127.0.0.1:{port}")).open(LEASE, &owner(), PLENTY));
    let failure = failure.unwrap_err();
    assert_eq!(failure.kind, FailureKind::Denied, "{failure:?}");
    assert!(failure.message.contains(":PASSWORD@HOST") && !failure.message.contains(CANARY), "{failure:?}");
}

#[test]
fn certificates_are_checked_as_far_as_the_url_says() {
    let ours = Certificates::for_hosts(&["cache.example"]);
    let server = Redis::start_with_tls(&ours);
    let port = server.port();
    let ca = ours.ca();
    let ca = ca.display();
    for (url, fits) in [
        (format!("rediss://127.0.0.1:{port}/#insecure"), true),
        (format!("valkeys://127.0.0.1:{port}?ssl_cert_reqs=none"), true),
        (format!("rediss://127.0.0.1:{port}?ssl_ca_certs={ca}&ssl_check_hostname=false"), true),
        (format!("rediss://127.0.0.1:{port}?ssl_ca_certs={ca}"), false),
        (format!("rediss://127.0.0.1:{port}?ssl_check_hostname=false"), false),
        (format!("rediss://127.0.0.1:{port}"), false),
    ] {
        let opened = wait(store(&url).open(LEASE, &owner(), PLENTY));
        assert_eq!(opened.is_ok(), fits, "{url}: {opened:?}");
    }
}
