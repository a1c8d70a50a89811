//! After a new connection the store asks the servers which timeout they grant now. How often it asks.

use std::time::Duration;

use simba_backend::KeepAlive;
use simba_proxy::Proxy;
use simba_services::ZooKeeper;

use crate::rig::{Node, PLENTY, SHORT, Shared, eventually, open, proxy};

/// Whether a keep-alive was answered, and no server was asked for another session.
fn asks_nobody(node: &Node, proxy: &Proxy, limit: Duration) -> bool {
    let before = proxy.counts();
    let kept = node.keep_alive(limit);
    assert!(!matches!(kept, Ok(KeepAlive::Expired)), "a term is not given up for a guess");
    kept.is_ok() && proxy.counts().since(&before).connections == 0
}

/// A server was taken away, and its name with it.
#[test]
fn a_name_that_does_not_resolve_leaves_no_doubt() {
    let server = Shared::new();
    let (proxy, url) = server.proxy();
    let others = format!(",nowhere.invalid:2181{}?", server.base);
    let node = open(&url.replace(&format!("{}?", server.base), &others));
    proxy.reset();
    eventually("a keep-alive on the new connection", || node.keep_alive(PLENTY).is_ok());
    for _ in 0..5 {
        assert!(asks_nobody(&node, &proxy, PLENTY));
    }
}

#[test]
fn servers_that_do_not_say_what_they_grant_are_asked_less_and_less() {
    let mut server = ZooKeeper::start();
    let (proxy, url) = proxy(server.addr());
    let node = open(&url);
    server.start_again_with("maxSessionTimeout=600000");
    let id = format!("sid=0x{:x}", node.session.get());
    eventually("the client has come back", || server.ask("cons").is_some_and(|all| all.contains(&id)));
    proxy.mute();
    eventually("a keep-alive asks nobody", || asks_nobody(&node, &proxy, SHORT));
    proxy.welcome();
    eventually("they are asked once more", || node.keep_alive(PLENTY) == Ok(KeepAlive::Expired));
}
