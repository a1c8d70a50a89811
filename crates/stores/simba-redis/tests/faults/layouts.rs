//! Valid layouts of servers that a client must accept, or explain.

use simba_backend::{FailureKind, RecordKind, RecordQuery, RecordWrite};
use simba_services::{Redis, Sentinels, free_port, wait_until};

use crate::rig::{LEASE, PLENTY, name, open, owner, store, wait};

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
        let failure =
            wait(store(&(nodes[1].default_url() + database)).open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Unsuitable, "{failure}");
        assert!(failure.message.contains("write redis+cluster://"), "{failure}");
    }
}

#[test]
fn a_record_that_was_edited_manually_can_be_read_and_replaced() {
    let server = Redis::start();
    let store = open(&server.url()).store;
    let kind = RecordKind::new("history");
    let read = || wait(store.read_records(&RecordQuery::one(kind, &name("job")), PLENTY)).unwrap().pop();
    let replace = || {
        let write = RecordWrite::new(kind, name("job"), read().as_ref(), None, "new".into()).unwrap();
        assert!(wait(store.write_record(&write, PLENTY)).unwrap().is_some());
    };

    replace();
    for value in ["", "edited", "12", "12x y"] {
        assert_eq!(server.cli(&["hset", "simba:r:history", "job", value]), "0");
        assert_eq!(read().unwrap().text, value);
        replace();
        assert_eq!(read().unwrap().text, "new");
    }
}
