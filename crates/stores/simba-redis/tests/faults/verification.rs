//! The keep-alives of a session with many leases find those that were deleted, without listing all.

use simba_backend::{KeepAlive, Owned, Version};
use simba_services::Redis;
use simba_tck::Shortcuts;

use crate::rig::{LEASE, Node, PLENTY, name, open, wait};

/// They make three parts.
const LEASES: usize = 2_500;

/// So many that each part has some.
const DELETED: usize = 250;

struct Holder {
    server: Redis,
    node: Node,
    version: Version,
    leases: usize,
}

impl Holder {
    /// Half of its leases are keyed.
    fn new(count: usize) -> Self {
        let server = Redis::start();
        let node = open(&server.url());
        let names: Vec<_> = (0..count).map(|number| name(&lease(number))).collect();
        wait(node.store.try_acquire(node.session, &names, PLENTY)).unwrap();

        let mut holder = Self { server, node, version: Version(0), leases: 0 };
        assert_eq!(holder.renew(), count);
        holder
    }

    fn delete_terms(&self) {
        let names: Vec<String> = (0..DELETED).map(lease).collect();
        for hash in ["simba:terms", "simba:keyed"] {
            let mut command = vec!["hdel", hash];
            command.extend(names.iter().map(String::as_str));
            assert_eq!(self.server.cli(&command), (DELETED / 2).to_string());
        }
    }

    /// Returns how many leases it then believes to hold.
    fn renew(&mut self) -> usize {
        let reply = wait(self.node.store.keep_alive(self.node.session, Some(self.version), PLENTY)).unwrap();
        let KeepAlive::Alive { owned, .. } = reply else { panic!("{reply:?}") };

        if let Owned::Listed { version, leases } = owned {
            self.version = version;
            self.leases = leases.len();
        }
        self.leases
    }

    /// Backdates the last verification instead of waiting.
    fn renew_after_a_lease_duration(&mut self) -> usize {
        let key = format!("simba:s:{}", self.node.session);
        let seen = self.server.cli(&["hget", &key, "seen"]);
        let [stamp, time, cursor] = seen.split(' ').collect::<Vec<_>>()[..] else { panic!("{seen}") };

        let earlier = time.parse::<u128>().unwrap() - LEASE.as_micros();
        assert_eq!(self.server.cli(&["hset", &key, "seen", &format!("{stamp} {earlier} {cursor}")]), "0");
        self.renew()
    }
}

fn lease(number: usize) -> String {
    if number.is_multiple_of(2) { format!("job-{number}") } else { format!("~account={number}") }
}

#[test]
fn many_leases_are_verified_in_parts() {
    let mut holder = Holder::new(LEASES);
    for _ in 0..3 {
        assert_eq!(holder.renew_after_a_lease_duration(), LEASES);
    }

    holder.delete_terms();
    assert_eq!(holder.renew(), LEASES, "no part is due");

    let [first, second, third] = [(); 3].map(|()| holder.renew_after_a_lease_duration());
    assert!(LEASES > first && first > second && second > third, "{first}, {second}, {third}");
    assert_eq!(third, LEASES - DELETED);
}

#[test]
fn a_user_without_hscan_verifies_all_leases_as_often() {
    let mut holder = Holder::new(LEASES);
    assert_eq!(holder.server.cli(&["acl", "setuser", "default", "-hscan"]), "OK");
    holder.delete_terms();

    let leases = [(); 3].map(|()| holder.renew_after_a_lease_duration());
    assert_eq!(leases, [LEASES, LEASES, LEASES - DELETED]);
}

#[test]
fn the_script_takes_over_where_the_client_stops_verifying() {
    let mut holder = Holder::new(1_001);
    assert_eq!(holder.node.store.profile().verifies_leases_above, Some(1_000));
    holder.delete_terms();

    assert!(holder.renew_after_a_lease_duration() < 1_001);
}
