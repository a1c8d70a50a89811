//! URLs and users as other clients have them, each by a connection to a server.

use std::{
    io::copy,
    net::{TcpListener, TcpStream},
    thread,
};

use simba_backend::{FailureKind, IdentityState};
use simba_services::{Brand, CertificateKind, Certificates, HaProxy, Mysqld, brand, free_port};
use simba_tck::rig::{Node, PLENTY, wait};

use crate::{Database, node, store};

pub(crate) fn connections_are_encrypted_as_the_url_says<B: Brand>() {
    let certificates = Certificates::for_hosts(&["db.example"]);
    let [ca, cert, key] = [certificates.ca(), certificates.cert(), certificates.key()];
    let settings = [("ca", &ca), ("cert", &cert), ("key", &key)];
    let settings = settings.map(|(name, path)| format!("--ssl-{name}={}", path.display()));
    let settings: Vec<&str> = settings.iter().map(String::as_str).collect();
    let database = Database::<B>::alone(&settings);

    let url = database.url();
    assert_eq!(node(&url).take("a", PLENTY), Ok(1));
    assert_eq!(database.sql("set global require_secure_transport = on"), "");
    let ca = ca.display();

    for (parameters, fits) in [
        (String::new(), true),
        ("ssl-mode=REQUIRED".to_owned(), true),
        ("sslMode=PREFERRED".to_owned(), true),
        ("useSSL=true".to_owned(), true),
        (format!("ssl_ca={ca}"), true),
        (format!("ssl-mode=verify_ca&ssl-ca={ca}"), true),
        // The certificate names another host.
        (format!("ssl-mode=verify_identity&ssl-ca={ca}"), false),
        ("ssl-mode=verify_identity".to_owned(), false),
        ("ssl-mode=disabled".to_owned(), false),
    ] {
        let opened = Node::open(store(&format!("{url}?{parameters}"))).map(|node| node.take("a", PLENTY));
        assert_eq!(opened.is_ok(), fits, "{parameters}: {opened:?}");
        assert!(opened.is_err() || opened == Ok(Ok(0)), "{parameters} leads to other leases");
    }
}

pub(crate) fn a_preferred_encryption_is_left_out_where_the_server_has_none<B: Brand>() {
    let database = Database::<B>::alone(&["--skip-ssl"]);
    let url = database.url();
    assert_eq!(node(&url).take("a", PLENTY), Ok(1));
    for parameters in ["ssl-mode=required", "useSSL=true", "ssl-mode=preferred&tls=skip-verify"] {
        let failure = Node::open(store(&format!("{url}?{parameters}"))).expect_err("a server without TLS");
        assert!(failure.message.contains("remove ssl-mode"), "{failure}");
    }
}

fn status(database: &Database<brand::MariaDb>, name: &str) -> String {
    database.sql(&format!("show global status like '{name}'"))
}

// Guarantee: MySQL and MariaDB: a node abandons no login to find out whether the server offers TLS.
#[test]
fn no_start_abandons_a_login() {
    let certificates = Certificates::for_hosts(&["db.example"]);
    let files = [("cert", certificates.cert()), ("key", certificates.key())];
    let [cert, key] = files.map(|(name, path)| format!("--ssl-{name}={}", path.display()));
    let verified = format!("?ssl-mode=verify_ca&ssl-ca={}", certificates.ca().display());

    for (settings, parameters) in [(&["--skip-ssl"][..], vec![""]), (&[&cert, &key], vec!["", &verified])] {
        let database = Database::<brand::MariaDb>::alone(settings);
        let broken = status(&database, "Aborted_connects");
        let abandoned = status(&database, "Aborted_connects_preauth");
        let urls: Vec<String> = parameters.iter().map(|parameters| database.url() + parameters).collect();

        urls.iter().for_each(|url| drop(node(url)));
        assert_eq!(status(&database, "Aborted_connects"), broken);

        for url in urls {
            let wrong = store(&url.replace("simba:simba@", "simba:wrong@"));
            assert_eq!(Node::open(wrong).expect_err("a wrong password").kind, FailureKind::Denied);
        }
        assert_eq!(status(&database, "Aborted_connects_preauth"), abandoned);
    }
}

#[test]
fn a_session_opens_behind_a_proxy_that_never_closes_a_connection() {
    let database = Database::<brand::MariaDb>::alone(&["--skip-ssl"]);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("mysql://simba:simba@{}/{}", listener.local_addr().unwrap(), database.name);

    let port = database.server.port();
    thread::spawn(move || {
        let mut open = Vec::new();
        for client in listener.incoming().map(Result::unwrap) {
            let server = TcpStream::connect(("127.0.0.1", port)).unwrap();
            for (from, to) in [(&client, &server), (&server, &client)] {
                let (mut from, mut to) = (from.try_clone().unwrap(), to.try_clone().unwrap());
                thread::spawn(move || copy(&mut from, &mut to));
            }
            open.push(client);
        }
    });

    assert_eq!(node(&url).take("a", PLENTY), Ok(1));
}

#[test]
fn behind_haproxy_a_server_that_begins_to_offer_tls_gets_no_login_in_plain_text() {
    let certificates = Certificates::for_hosts(&["db.example"]);
    let files = [("cert", certificates.cert()), ("key", certificates.key())];
    let [cert, key] = files.map(|(name, path)| format!("--ssl-{name}={}", path.display()));
    let plain = Database::<brand::MariaDb>::alone(&["--skip-ssl"]);
    let encrypted = Database::<brand::MariaDb>::alone(&[&cert, &key, "--require-secure-transport"]);
    encrypted.server.create_database(&plain.name);

    let proxy = HaProxy::start(plain.server.port());
    let store = store(&format!("mysql://simba:simba@127.0.0.1:{}/{}", proxy.port(), plain.name));
    Node::open(store.clone()).expect("a session");

    proxy.switch_to(encrypted.server.port());
    wait(store.disconnect(PLENTY)).expect("an end");
    Node::open(store).expect("a session with TLS");
}

/// The driver cannot read a certificate of X.509 version 1.
#[test]
fn a_failed_handshake_is_not_retried_in_plain_text() {
    let certificates = Certificates::of_kind(CertificateKind::Version1, &["127.0.0.1"]);
    let settings = [("cert", certificates.cert()), ("key", certificates.key())];
    let settings = settings.map(|(name, path)| format!("--ssl-{name}={}", path.display()));
    let database = Database::<brand::MariaDb>::alone(&settings.each_ref().map(String::as_str));

    let failure = Node::open(store(&database.url())).expect_err("an old certificate");
    assert!(
        failure.message.contains("version 1") && failure.message.contains("set ssl-mode=disabled"),
        "{failure}"
    );
    assert_eq!(node(&format!("{}?ssl-mode=disabled", database.url())).take("a", PLENTY), Ok(1));
}

pub(crate) fn a_socket_leads_to_the_same_leases_and_needs_no_port<B: Brand>() {
    let database = Database::<B>::new();
    let socket = database.sql("select @@socket");
    let name = &database.name;
    let socket = socket.trim();
    assert_eq!(node(&database.url()).take("a", PLENTY), Ok(1));
    for url in [
        format!("mysql://simba:simba@localhost/{name}?socket={socket}"),
        format!("mariadb://simba:simba@/{name}?unix_socket={socket}"),
    ] {
        assert_eq!(node(&url).take("a", PLENTY), Ok(0), "{url}: it has an owner");
    }
    let nowhere = format!("mysql://a@localhost/{name}?socket=/nowhere");
    let failure = Node::open(store(&nowhere)).expect_err("no socket");
    assert_eq!(failure.kind, FailureKind::Unreachable, "{failure}");
}

pub(crate) fn of_several_hosts_the_one_that_accepts_writes_is_used<B: Brand>() {
    let replica = Mysqld::<B>::start_with(&["--read-only"]);
    let database = Database::<B>::new();
    replica.create_database(&database.name);
    let absent = free_port();
    let port = database.server.port();
    let name = &database.name;
    let hosts = format!("127.0.0.1:{absent},127.0.0.1:{},127.0.0.1:{port}", replica.port());
    let url = format!("mysql://simba:simba@{hosts}/{name}");
    assert_eq!(node(&url).take("a", PLENTY), Ok(1));
    assert_eq!(node(&database.url()).take("a", PLENTY), Ok(0), "it has an owner");
    assert_eq!(replica.sql("mysql", "set global read_only = off"), "");
    // A host that does not answer within a second is left out of the comparison.
    simba_services::wait_until("the two hosts that accept writes are found", || {
        let found = wait(store(&url).identify(None, PLENTY)).expect("an identity");
        matches!(found.state, IdentityState::Split(_))
    });
}

/// MariaDB's manual recommends the first kind.
fn server_with_logins() -> Mysqld<brand::MariaDb> {
    let server = Mysqld::<brand::MariaDb>::start();
    server.create_database("app");
    let sql = "install soname 'auth_ed25519'; \
               create user signed@'127.0.0.1' identified via ed25519 using password('pw'); \
               create user local@'127.0.0.1' identified via unix_socket; \
               grant all on app.* to signed@'127.0.0.1'; grant all on app.* to local@'127.0.0.1'";
    assert_eq!(server.sql("mysql", sql), "");
    server
}

#[test]
fn each_kind_of_login_on_mariadb_works_or_is_named() {
    let server = server_with_logins();
    let url = |who: &str| format!("mysql://{who}@127.0.0.1:{}/app", server.port());
    assert_eq!(node(&url("signed:pw")).take("a", PLENTY), Ok(1));
    for (who, word) in [("signed:no", "password"), ("signed", "password"), ("local", "?socket=FILE")] {
        let failure = Node::open(store(&url(who))).expect_err("a login that fails");
        assert_eq!(failure.kind, FailureKind::Denied, "{who}: {failure}");
        assert!(failure.message.contains(word), "{who}: {failure}");
    }
}

mod thorough {
    use super::*;

    /// The driver alone fails at six of these on average. Two such challenges in a row are rare, and
    /// possible.
    #[test]
    fn a_login_by_ed25519_survives_a_challenge_that_ends_in_zero() {
        let server = server_with_logins();
        let url: String = format!("mysql://signed:pw@127.0.0.1:{}/app", server.port());
        let refused: usize = (0..1_500).filter(|_| wait(store(&url).check_schema(PLENTY)).is_err()).count();
        assert!(refused <= 1, "{refused} logins failed");
    }
}
