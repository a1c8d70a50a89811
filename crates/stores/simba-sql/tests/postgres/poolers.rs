//! Poolers that refuse the options of a login.

use std::{
    io::{Read, Write},
    net::{TcpListener, TcpStream},
};

use simba_tck::rig::PLENTY;

use crate::{Database, node};

/// A proxy that rejects startup `options` with this error code.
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
            // An error means that one end has closed.
            std::thread::spawn(move || std::io::copy(&mut from, &mut to).ok());
        }
    }
}

/// Unserved, it acts like a frozen server: the kernel accepts connections, and nobody replies.
fn listen() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    (listener, port)
}

/// Amazon's RDS Proxy, PgBouncer, pgcat and others each use another error code. Of two poolers in a URL, one
/// may be frozen.
#[test]
fn a_login_is_repeated_without_options_whatever_code_refuses_them() {
    let database = Database::new();
    let server = database.server.port();
    let (_frozen, other) = listen();
    for code in ["0A000", "08P01", "58000", "XX000", "42601"] {
        let (listener, port) = listen();
        std::thread::spawn(move || refuse_options(&listener, server, code));
        for hosts in [format!("127.0.0.1:{port}"), format!("127.0.0.1:{other},127.0.0.1:{port}")] {
            let url = database.url().replace(&format!("127.0.0.1:{server}"), &hosts) + "?connect_timeout=1";
            assert!(node(&url).take("a", PLENTY).is_ok(), "{code} {hosts}");
        }
    }
}
