//! URLs as people have them for `psql`, each with a connection to a server.

use std::{fs, os::unix::fs::PermissionsExt};

use simba_backend::FailureKind;
use simba_services::{Certificates, Postgres};
use simba_sql::postgres::{PostgresBackend, PostgresConfig};
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, node, store};

#[test]
fn a_socket_a_port_and_a_user_may_be_parameters() {
    let database = Database::new();
    let directory = database.sql("show unix_socket_directories");
    let escaped = directory.replace('/', "%2F");
    let name = &database.name;
    let port = database.server.port();
    for url in [
        format!("postgres://postgres@{escaped}:{port}/{name}"),
        format!("postgres://postgres@/{name}?host={directory}&port={port}"),
        format!("postgresql:///{name}?host={directory}&port={port}&user=postgres&sslmode=verify-full"),
        format!("postgres://127.0.0.1/{name}?port={port}&user=postgres&sslmode=prefer"),
        format!("postgres://postgres@/?hostaddr=127.0.0.1&port={port}&dbname={name}&sslmode="),
        format!("postgres://postgres@127.0.0.1:{port}/{name}?target_session_attrs=any&keepalives=1"),
    ] {
        assert!(node(&url).take("a", PLENTY).is_ok(), "{url}");
    }
}

/// They decide which tables a process uses, so no pooler and no setting of Simba's may replace them.
#[test]
fn options_choose_the_schema_of_the_tables() {
    let database = Database::new();
    assert_eq!(database.sql("create schema ops"), "");
    let store = store(&format!("{}?options=-csearch_path%3Dops", database.url()));
    wait(store.apply_schema(PLENTY)).expect("tables");
    let found = wait(store.identify(None, PLENTY)).expect("an answer");
    assert!(found.place.contains("schema ops"), "{found:?}");
    let serializable = "-cdefault_transaction_isolation%3Dserializable%20-csearch_path%3Dops";
    let node = node(&format!("{}?options={serializable}", database.url()));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    assert_eq!(database.sql("select count(*) from ops.simba_lease"), "1");
}

#[test]
fn each_mode_of_tls_checks_what_it_checks_for_psql() {
    let certificates = Certificates::for_hosts(&["elsewhere"]);
    let others = Certificates::new();
    let server = Postgres::start_with_tls(&certificates);
    let [ca, own, other] =
        [certificates.ca(), certificates.cert(), others.ca()].map(|path| path.display().to_string());
    let open = |parameters: &str| Node::open(store(&format!("{}?{parameters}", server.url("postgres"))));

    for parameters in [
        String::new(),
        "sslmode=allow".to_owned(),
        "sslmode=prefer".to_owned(),
        "sslmode=require".to_owned(),
        "ssl=true".to_owned(),
        format!("sslmode=require&sslrootcert={ca}"),
        format!("sslmode=verify-ca&sslrootcert={ca}"),
        format!("sslmode=verify-ca&sslrootcert={own}"),
    ] {
        let _node = open(&parameters).unwrap_or_else(|failure| panic!("{parameters}: {failure}"));
        let encrypted = "select bool_and(ssl) from pg_stat_ssl join pg_stat_activity using (pid) where application_name = 'simba'";
        assert_eq!(server.sql("postgres", encrypted), "t", "{parameters}");
    }

    for (parameters, advice) in [
        (format!("sslmode=verify-full&sslrootcert={ca}"), "sslmode=verify-ca"),
        (format!("sslmode=verify-full&sslrootcert={own}"), "sslmode=verify-ca"),
        (format!("sslmode=verify-ca&sslrootcert={other}"), "sslrootcert=FILE"),
        (format!("sslmode=require&sslrootcert={other}"), "sslrootcert=FILE"),
        ("sslrootcert=system".to_owned(), "sslrootcert=FILE"),
    ] {
        let failure = open(&parameters).expect_err(&parameters);
        assert_eq!(failure.kind, FailureKind::Unreachable, "{parameters}: {failure}");
        assert!(failure.message.contains(advice), "{parameters}: {failure}");
    }
}

#[test]
fn a_missing_ca_file_is_an_error() {
    for mode in ["allow", "prefer", "require", "verify-ca", "verify-full"] {
        let url = format!("postgres://app@127.0.0.1/app?sslmode={mode}&sslrootcert=/no/ca.pem");
        let failure = PostgresBackend::new(PostgresConfig::from_url(&url).expect("a URL")).expect_err(mode);
        assert!(failure.message.contains("the sslrootcert file /no/ca.pem"), "{mode}: {failure}");
    }
}

/// The server offers TLS, but only with a cipher that rustls lacks.
#[test]
fn a_failed_handshake_is_not_retried_in_plain_text() {
    let certificates = Certificates::new();
    let mut server = Postgres::start_with_tls(&certificates);
    for setting in
        ["ssl_max_protocol_version = 'TLSv1.2'", "ssl_ciphers = 'ECDHE-ECDSA-AES128-SHA256'", "fsync = off"]
    {
        assert_eq!(server.sql("postgres", &format!("alter system set {setting}")), "");
    }
    server.stop();
    server.start_again();

    let failure = Node::open(store(&server.url("postgres"))).expect_err("no common cipher");
    assert!(failure.message.contains("set sslmode=disable"), "{failure}");
    assert_eq!(node(&format!("{}?sslmode=disable", server.url("postgres"))).take("a", PLENTY), Ok(1));
}

#[test]
fn a_login_may_be_a_certificate_or_a_line_of_the_password_file() {
    let certificates = Certificates::for_hosts(&["ada"]);
    let directory = tempfile::tempdir().expect("a directory");
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).expect("our own directory");
    let [rules, passwords] = ["rules", "passwords"].map(|name| directory.path().join(name));
    let text = "host all postgres 127.0.0.1/32 trust\nhostssl all eve 127.0.0.1/32 trust\nhostssl all ada 127.0.0.1/32 trust clientcert=verify-ca\n\
                host all bob 127.0.0.1/32 scram-sha-256\nhostnossl all joe 127.0.0.1/32 trust\n";
    fs::write(&rules, text).expect("a file of ours");
    let server = Postgres::start_with_tls(&certificates);
    for (setting, file) in [("hba_file", &rules), ("ssl_ca_file", &certificates.ca())] {
        let set = format!("alter system set {setting} = '{}'", file.display());
        assert_eq!(server.sql("postgres", &set), "");
    }
    // Otherwise the restart syncs every file.
    assert_eq!(server.sql("postgres", "alter system set fsync = off"), "");
    let mut server = server;
    server.kill();
    server.start_again();
    let roles = "create role joe login superuser; create role ada login superuser; create role eve login superuser; \
                 create role bob login superuser password 'p:w'";
    assert_eq!(server.sql("postgres", roles), "");
    let url = |user: &str, parameters: &str| {
        server.url("postgres").replace("postgres@", &format!("{user}@")) + parameters
    };

    let [cert, key] = [certificates.cert(), certificates.key()].map(|path| path.display().to_string());
    let identity = format!("?sslmode=require&sslcert={cert}&sslkey={key}");
    assert!(node(&url("ada", &identity)).take("a", PLENTY).is_ok());
    let failure = Node::open(store(&url("ada", "?sslmode=require"))).expect_err("no certificate");
    assert_eq!(failure.kind, FailureKind::Denied, "{failure}");

    // A missing certificate may come later.
    let late = directory.path().join("late.pem");
    let early = store(&url("ada", &identity.replace(&cert, &late.display().to_string())));
    assert_eq!(Node::open(early.clone()).expect_err("no certificate yet").kind, FailureKind::Denied);
    fs::copy(&cert, &late).expect("a file of ours");
    Node::open(early).expect("a login with the certificate");

    // A URL that asks for no TLS leads to a server that demands it, as with psql.
    assert!(node(&url("eve", "")).take("c", PLENTY).is_ok());
    let failure = Node::open(store(&url("eve", "?sslmode=disable"))).expect_err("a plain connection");
    assert_eq!(failure.kind, FailureKind::Denied, "{failure}");

    let failure = Node::open(store(&url("joe", ""))).expect_err("an encrypted connection");
    assert!(failure.message.contains("sslmode=disable"), "{failure}");
    assert!(node(&url("joe", "?sslmode=disable")).take("d", PLENTY).is_ok());

    fs::write(&passwords, "127.0.0.1:*:postgres:bob:p\\:w\n").expect("a file of ours");
    let filed = url("bob", &format!("?passfile={}", passwords.display()));
    fs::set_permissions(&passwords, fs::Permissions::from_mode(0o644)).expect("a file of ours");
    let failure = Node::open(store(&filed)).expect_err("others may read the file");
    assert!(
        failure.kind == FailureKind::Denied && failure.message.contains("only by its owner"),
        "{failure}"
    );
    fs::set_permissions(&passwords, fs::Permissions::from_mode(0o600)).expect("a file of ours");
    assert!(node(&filed).take("a", PLENTY).is_ok());
    assert!(node(&url("bob", "?password=p:w")).take("b", PLENTY).is_ok());
}
