//! Certificates that rustls alone would refuse, on the stores that `native_clients` does not cover.

use simba_services::{CertificateKind, Certificates, Etcd, Redis, ZooKeeper};

use crate::stage::{Running, Stage};

fn only_its_ca_verifies(url: &str, certificates: &Certificates) {
    let stage = Stage::new();
    let run = |url: &str, args: &[&str]| Running::of(stage.simba(args).env("SIMBA_URL", url)).wait();
    let ran = run(url, &["run", "job", "--connect-timeout", "60s", "--", "true"]);
    assert_eq!(ran.code, Some(0), "{}", ran.err);
    let other = Certificates::new();
    let ran =
        run(&url.replace(certificates.ca().to_str().unwrap(), other.ca().to_str().unwrap()), &["status"]);
    assert!(ran.code != Some(0) && ran.err.contains("is not signed by a CA of"), "{}", ran.err);
}

#[test]
fn redis_may_have_a_certificate_of_version_1() {
    let certificates = Certificates::of_kind(CertificateKind::Intermediate, &["127.0.0.1"]);
    let server = Redis::start_with_tls(&certificates);
    only_its_ca_verifies(&server.url(), &certificates);
}

#[test]
fn zookeeper_may_have_a_certificate_of_version_1() {
    let certificates = Certificates::of_kind(CertificateKind::Version1, &["127.0.0.1"]);
    let server = ZooKeeper::start_with_tls(&certificates);
    only_its_ca_verifies(&server.url(), &certificates);
}

/// `etcdctl` accepts no common name, but it accepts this.
#[test]
fn etcd_may_have_a_certificate_that_is_marked_as_a_ca() {
    let certificates = Certificates::of_kind(CertificateKind::MarkedAsCa, &["127.0.0.1"]);
    let server = Etcd::start_with_tls(&certificates);
    only_its_ca_verifies(&server.url(), &certificates);
}
