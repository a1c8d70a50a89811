//! A certificate that is itself trusted, `legacy_certificates=off` and a missing CA file, on every store that
//! uses Simba's verifier.

use std::fs;

use simba_services::{CertificateKind, Certificates, Etcd, Kubernetes, Minio, Postgres, Redis, ZooKeeper};

use crate::sandbox::{CliSandbox, Running};

/// `start` returns a server with these certificates, and a URL that verifies it.
fn a_trusted_certificate_needs_no_chain<S>(start: impl Fn(Certificates) -> (S, String)) {
    let sandbox = CliSandbox::new();
    let simba = |url: &str, args: &[&str]| Running::of(sandbox.simba(args).env("SIMBA_URL", url)).wait();
    let is_refused = |url: &str, parts: &[&str]| {
        let ran = simba(url, &["status", "--connect-timeout", "60s"]);
        assert!(ran.code != Some(0) && parts.iter().all(|part| ran.err.contains(part)), "{url}: {ran:?}");
    };

    let certificates = Certificates::of_kind(CertificateKind::SelfSigned, &["localhost", "127.0.0.1"]);
    let ca = certificates.ca();
    let (_server, url) = start(certificates);
    let ran = simba(&url, &["run", "job", "--connect-timeout", "60s", "--", "true"]);
    assert_eq!(ran.code, Some(0), "{url}: {}", ran.err);

    let advice = ["is marked as a CA", "reissue it with subjectAltName", "legacy_certificates=off"];
    is_refused(&format!("{url}&legacy_certificates=off"), &advice);
    is_refused(&format!("{url}&legacy_certificates=false"), &["legacy_certificates must be on or off"]);
    is_refused(&format!("{url}&legacy_certs=off"), &[" legacy_certificates"]);

    fs::remove_file(&ca).unwrap();
    is_refused(&url, &[ca.to_str().unwrap()]);
}

// Guarantee: With `legacy_certificates=off`, Simba accepts no certificate that rustls rejects.
#[test]
fn on_postgres_a_trusted_certificate_needs_no_chain() {
    a_trusted_certificate_needs_no_chain(|certificates| {
        let server = Postgres::start_with_tls(&certificates);
        let url =
            format!("{}?sslmode=require&sslrootcert={}", server.url("postgres"), certificates.ca().display());
        ((server, certificates), url)
    });
}

#[test]
fn on_redis_a_trusted_certificate_needs_no_chain() {
    a_trusted_certificate_needs_no_chain(|certificates| {
        let server = Redis::start_with_tls(&certificates);
        let url = server.url();
        ((server, certificates), url)
    });
}

#[test]
fn on_zookeeper_a_trusted_certificate_needs_no_chain() {
    a_trusted_certificate_needs_no_chain(|certificates| {
        let server = ZooKeeper::start_with_tls(&certificates);
        let url = server.url();
        ((server, certificates), url)
    });
}

#[test]
fn on_etcd_a_trusted_certificate_needs_no_chain() {
    a_trusted_certificate_needs_no_chain(|certificates| {
        let server = Etcd::start_with_tls(&certificates);
        let url = server.url();
        ((server, certificates), url)
    });
}

#[test]
fn on_kubernetes_a_trusted_certificate_needs_no_chain() {
    a_trusted_certificate_needs_no_chain(|certificates| {
        let server = Kubernetes::start_with_certificates(certificates, &[]);
        let url = server.url("default", "admin");
        (server, url)
    });
}

#[test]
fn on_minio_a_trusted_certificate_needs_no_chain() {
    a_trusted_certificate_needs_no_chain(|certificates| {
        let server = Minio::start_with_tls(&certificates);
        let url = server.url("simba");
        ((server, certificates), url)
    });
}

#[test]
fn legacy_certificates_selects_no_other_store() {
    for url in
        ["postgres://app@127.0.0.1/app", "rediss://127.0.0.1", "etcds://127.0.0.1", "zks://127.0.0.1/app"]
    {
        let strict = format!("{url}?legacy_certificates=off");
        let [usual_store, strict_store] = [url, &strict].map(|url| simba::destination(url, None).expect(url));

        assert!(usual_store.is_same_store(&strict_store), "{url}");
        assert_eq!(simba::plain_url(&strict), simba::plain_url(url));
    }
}
