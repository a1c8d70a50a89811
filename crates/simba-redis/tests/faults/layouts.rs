//! Valid layouts of servers that a client must accept, or explain.

use simba_backend::FailureKind;
use simba_services::{Redis, Sentinels, free_port, wait_until};

use crate::rig::{LEASE, PLENTY, open, owner, store, wait};

#[test]
fn sentinels_with_only_a_password_serve_a_url_with_a_user() {
    let all = Sentinels::start_with_password("hunter2");
    let master = format!("redis://127.0.0.1:{}", all.master_port().unwrap());
    let mut connection = redis::Client::open(master).unwrap().get_connection().unwrap();
    redis::cmd("ACL")
        .arg(&["SETUSER", "ada", "on", ">hunter2", "~*", "&*", "+@all"])
        .exec(&mut connection)
        .unwrap();
    assert_eq!(open(&all.url().replace("//", "//ada:hunter2@")).take("a", PLENTY), Ok(1));
}

#[test]
fn a_plain_url_of_a_cluster_node_names_the_right_scheme() {
    let buses = [free_port(), free_port()].map(|port| port.to_string());
    let nodes =
        buses.each_ref().map(|bus| Redis::start_with(&["--cluster-enabled", "yes", "--cluster-port", bus]));
    assert_eq!(nodes[0].cli(&["cluster", "addslotsrange", "0", "16383"]), "OK");
    assert_eq!(
        nodes[0].cli(&["cluster", "meet", "127.0.0.1", &nodes[1].port().to_string(), &buses[1]]),
        "OK"
    );
    wait_until("both serve", || nodes.iter().all(|node| node.cli(&["cluster", "info"]).contains("state:ok")));
    for database in ["", "/2"] {
        let failure = wait(store(&(nodes[1].url() + database)).open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
        assert!(failure.message.contains("write redis+cluster://"), "{failure}");
    }
}
