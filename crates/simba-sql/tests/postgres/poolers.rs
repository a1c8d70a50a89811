//! Poolers before a server.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
};

use simba_backend::{FailureKind, Hint};
use simba_services::PgBouncer;
use simba_tck::rig::{Node, PLENTY, Watcher, again, grant, name, wait};

use crate::{Database, node, store};

#[test]
fn behind_a_pooler_a_watch_says_that_it_hears_nothing() {
    let database = Database::new();
    for start in [PgBouncer::start, PgBouncer::start_dropping_options] {
        let pooler: PgBouncer = start(&database.server);
        let node = node(&pooler.url(&database.name));
        let failure = wait(node.store.watch(simba_backend::HintSink::new(drop)));
        assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure:?}");
        assert!(failure.message.contains("broadcast=off"), "{failure}");
        let examined = format!("{:?}", wait(node.store.examine(PLENTY)));
        assert!(examined.contains("there is a pooler"), "{examined}");
        assert!(!examined.contains("check the time service"), "the wait is no offset of a clock: {examined}");
    }
}

#[test]
fn a_pooler_in_session_mode_passes_releases_on() {
    let database: Database = Database::new();
    let pooler: PgBouncer = PgBouncer::start_in_session_mode(&database.server);
    let node: Node = node(&pooler.url(&database.name));
    let examined: String = format!("{:?}", wait(node.store.examine(PLENTY)));
    assert!(examined.contains("learn of a release at once"), "{examined}");
    let hears: Watcher = Watcher::start(node.store.clone());
    hears.waits_for(&Hint::Missed, "at its beginning");
    let token: u64 = node.take("job", PLENTY).expect("the lease");
    node.release("job", token, PLENTY).expect("a release");
    hears.waits_for(&Hint::Freed(name("job")), "through the pooler");
}

/// A way to a server that refuses options with this code.
fn refuse_options(listener: &TcpListener, server: u16, code: &str) {
    for client in listener.incoming() {
        let mut client = client.expect("a client");
        let mut length = [0; 4];
        client.read_exact(&mut length).expect("a length");
        let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
        client.read_exact(&mut body).expect("a startup message");
        if body.windows(8).any(|word| word == b"options\0") {
            let fields = format!("SFATAL\0VFATAL\0C{code}\0Mthat is nothing for this pooler\0\0");
            let length = u32::try_from(fields.len() + 4).expect("a short text").to_be_bytes();
            client.write_all(&[b"E", &length[..], fields.as_bytes()].concat()).expect("a refusal");
            continue;
        }
        let mut server = TcpStream::connect(("127.0.0.1", server)).expect("the server");
        server.write_all(&[&length[..], &body].concat()).expect("a startup message");
        for (mut from, mut to) in [(&client, &server), (&server, &client)]
            .map(|(from, to)| (from.try_clone().expect("a socket"), to.try_clone().expect("a socket")))
        {
            // One end has closed.
            std::thread::spawn(move || std::io::copy(&mut from, &mut to).ok());
        }
    }
}

/// A port of this host where nobody answers, although the system accepts connections.
fn frozen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    (listener, port)
}

/// Amazon's RDS Proxy, PgBouncer, pgcat and others have a code each. Of two poolers in a URL, one may be frozen.
#[test]
fn poolers_that_refuse_options_in_their_own_words_are_asked_without_them() {
    let database = Database::new();
    let server = database.server.port();
    let (_frozen, other) = frozen();
    for code in ["0A000", "08P01", "58000", "XX000", "42601"] {
        let (listener, port) = frozen();
        std::thread::spawn(move || refuse_options(&listener, server, code));
        for hosts in [format!("127.0.0.1:{port}"), format!("127.0.0.1:{other},127.0.0.1:{port}")] {
            let url = database.url().replace(&format!("127.0.0.1:{server}"), &hosts) + "?connect_timeout=1";
            assert!(node(&url).take("a", PLENTY).is_ok(), "{code} {hosts}");
        }
    }
}

/// They may name the schema of the tables, so no others may be used instead.
#[test]
fn options_of_the_url_that_a_pooler_refuses_are_not_left_out() {
    let database = Database::new();
    let pooler = PgBouncer::start(&database.server);
    let url = format!("{}?broadcast=off&options=-csearch_path%3Dops", pooler.url(&database.name));
    let failure = Node::open(store(&url)).expect_err("the options are refused");
    assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
    assert!(failure.message.contains("alter role"), "{failure}");
}

#[test]
fn a_pooler_that_is_restarted_ends_no_term() {
    let database = Database::new();
    let pooler = PgBouncer::start(&database.server);
    let node = node(&format!("{}?broadcast=off", pooler.url(&database.name)));
    assert_eq!(node.take("a", PLENTY), Ok(1));
    let cut = "select count(pg_terminate_backend(pid)) from pg_stat_activity \
               where datname = current_database() and pid <> pg_backend_pid()";
    assert_ne!(database.sql(cut), "0");
    assert_eq!(again("a keep-alive", |limit| node.owned(limit)), Some(vec![grant("a", 1)]));
}
