//! Runs the pool and the dialer of hundreds of nodes against a model server, in virtual time.

mod node;
mod server;

use std::{ops::Range, sync::Arc, time::Duration};

use simba_core::Timing;
use tokio::time::{Instant, sleep};

use crate::{
    node::{Kind, LEASE, Node},
    server::{Footprint, Mode, Server},
};

const SHIPPED: &[Kind] = &[Kind::Mysql, Kind::Postgres, Kind::Redis];
const MINUTE: Duration = secs(60);
/// The guarantee on recovery.
const RECOVERY: Duration = LEASE.saturating_add(secs(3));

const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

struct Fleet {
    nodes: Vec<Arc<Node>>,
    server: Arc<Server>,
}

impl Fleet {
    /// The server has six places a node, as a default PgBouncer has for 16 nodes.
    async fn start(count: usize, kinds: &[Kind]) -> Self {
        Self::on(&[Server::new(count * 6)], count, kinds).await
    }

    /// The starts spread over a renew interval, so that a fault meets the nodes in every phase.
    async fn on(servers: &[Arc<Server>], count: usize, kinds: &[Kind]) -> Self {
        let mut nodes = Vec::new();
        for number in 0..count {
            nodes.push(Node::start(number, kinds[number % kinds.len()], servers));
            sleep(secs(5) / u32::try_from(count).unwrap()).await;
        }

        sleep(secs(10)).await;
        Self { nodes, server: Arc::clone(&servers[0]) }
    }

    /// Nodes of all kinds in all phases, whose work has a grace period. Times are seconds.
    async fn working(lease: u64, renew: u64, grace: u64) -> Self {
        let timing = Timing::builder().lease(secs(lease)).renew(secs(renew)).build().unwrap();
        let grace = (grace > 0).then(|| secs(grace));
        let servers = [Server::new(200)];

        let mut nodes = Vec::new();
        for number in 0..12 {
            let kind = [Kind::Mysql, Kind::Postgres, Kind::CheapLogins][number % 3];
            nodes.push(Node::start_with(number, kind, &servers, timing, grace));
            sleep(secs(renew) / 12).await;
        }

        sleep(secs(2 * renew)).await;
        Self { nodes, server: Arc::clone(&servers[0]) }
    }

    /// Returns the load on the server meanwhile.
    async fn suffer(&self, mode: Mode, time: Duration) -> Duration {
        let before = self.server.ledger.lock().load;
        self.server.set(mode);
        sleep(time).await;

        self.server.set(Mode::Well);
        self.server.ledger.lock().load - before
    }

    fn cut_connections(&self) {
        self.server.ledger.lock().cuts += 1;
    }

    fn max(&self, count: impl Fn(&Footprint) -> usize) -> usize {
        self.server.ledger.lock().nodes.values().map(count).max().unwrap()
    }

    fn max_opened(&self, during: Range<Instant>) -> usize {
        self.max(|node| node.opened_at.iter().filter(|at| during.contains(at)).count())
    }

    fn lost_sessions(&self) -> usize {
        self.nodes.iter().map(|node| node.sessions.lock().lost).sum()
    }

    fn without_session(&self) -> usize {
        self.nodes.iter().filter(|node| !node.sessions.lock().is_live).count()
    }

    fn broken_limits(&self) -> Vec<&'static str> {
        let was_full = self.server.ledger.lock().was_full;
        let has_banned = self.server.ledger.lock().has_banned;
        broken([
            ("three connections", self.max(|node| node.max_open) <= 3),
            ("one login", self.max(|node| node.max_logins) <= 1),
            ("room for others", !was_full),
            ("no ban", !has_banned),
        ])
    }

    async fn recovers_within(&self, time: Duration) {
        sleep(time).await;
        assert_eq!(self.without_session(), 0, "nodes without a session");
        assert_eq!(self.broken_limits(), [""; 0]);

        sleep(secs(6)).await;
        for (number, footprint) in &self.server.ledger.lock().nodes {
            assert_eq!(footprint.open, self.nodes[*number].usual_connections(), "node {number}");
        }
    }

    /// Stalls the server for three minutes, and returns the rules that the nodes break.
    async fn stall(&self) -> Vec<&'static str> {
        let usual_load = self.suffer(Mode::Well, MINUTE / 6).await * 6;

        let mut loads = Vec::new();
        let mut opened = Vec::new();
        for _ in 0..3 {
            let start = Instant::now();
            loads.push(self.suffer(Mode::Stalled, MINUTE).await);
            opened.push(self.max_opened(start..Instant::now()));
        }

        self.server.catch_up().await;
        sleep(RECOVERY).await;

        let in_the_stall = broken([
            ("four connections in the first minute", opened[0] <= 4),
            ("fewer later", opened[1].max(opened[2]) <= 2),
            ("falling load", loads[0] < usual_load && loads[1].max(loads[2]) < loads[0]),
        ]);
        [in_the_stall, self.broken_limits()].concat()
    }
}

fn broken<const N: usize>(rules: [(&'static str, bool); N]) -> Vec<&'static str> {
    rules.into_iter().filter(|(_, holds)| !holds).map(|(rule, _)| rule).collect()
}

// Guarantee: A node has at most three connections to a server and one login in progress, and opens at most
// four in the first minute of silence.
#[tokio::test(start_paused = true)]
async fn nodes_back_off_from_a_stalled_server() {
    let fleet = Fleet::on(&[Server::new(240 * 7)], 240, SHIPPED).await;
    assert_eq!(fleet.stall().await, [""; 0]);
    fleet.recovers_within(Duration::ZERO).await;
}

#[tokio::test(start_paused = true)]
async fn a_login_for_each_call_is_caught() {
    let fleet = Fleet::on(&[Server::new(48 * 7)], 48, &[Kind::LoginPerCall]).await;
    let broken = fleet.stall().await;

    for rule in
        ["four connections in the first minute", "fewer later", "one login", "room for others", "no ban"]
    {
        assert!(broken.contains(&rule), "{rule} is not among {broken:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_short_stall_costs_no_session() {
    let fleet = Fleet::start(240, SHIPPED).await;
    fleet.suffer(Mode::Stalled, secs(4)).await;

    fleet.recovers_within(LEASE).await;
    assert_eq!(fleet.lost_sessions(), 0);
}

#[tokio::test(start_paused = true)]
async fn half_open_connections_and_lost_replies_cost_no_session() {
    let fleet = Fleet::start(120, SHIPPED).await;
    for pause in [12, 2, 12] {
        fleet.cut_connections();
        sleep(secs(pause)).await;
    }
    fleet.suffer(Mode::LosingReplies(50), MINUTE).await;

    fleet.recovers_within(LEASE).await;
    assert_eq!(fleet.lost_sessions(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_does_not_get_a_login_for_each_late_renewal() {
    let fleet = Fleet::start(60, SHIPPED).await;
    let start = Instant::now();
    fleet.suffer(Mode::Slow(secs(2)), MINUTE).await;

    let opened = fleet.max_opened(start..Instant::now());
    assert!(opened <= 6, "{opened} logins for 12 renewals");
    assert_eq!(fleet.lost_sessions(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_lock_on_the_tables_fills_no_server() {
    let fleet = Fleet::start(120, SHIPPED).await;
    fleet.suffer(Mode::Locked, MINUTE).await;
    fleet.recovers_within(RECOVERY).await;
}

#[tokio::test(start_paused = true)]
async fn unanswered_connects_do_not_delay_the_recovery() {
    let fleet = Fleet::start(60, SHIPPED).await;
    fleet.cut_connections();
    fleet.suffer(Mode::Unreachable, MINUTE * 3).await;
    fleet.recovers_within(RECOVERY).await;
}

#[tokio::test(start_paused = true)]
async fn nodes_back_off_after_refused_logins() {
    let fleet = Fleet::start(60, SHIPPED).await;
    fleet.cut_connections();
    fleet.suffer(Mode::Refusing, MINUTE).await;

    let start = Instant::now();
    fleet.suffer(Mode::Refusing, MINUTE).await;
    assert!(fleet.max_opened(start..Instant::now()) <= 40, "at least 1.5 s between two logins");
    fleet.recovers_within(RECOVERY).await;
}

#[tokio::test(start_paused = true)]
async fn a_login_that_outlasts_many_calls_is_awaited() {
    let fleet = Fleet::start(60, SHIPPED).await;
    let start = Instant::now();
    fleet.cut_connections();
    fleet.suffer(Mode::SlowLogins(secs(20)), MINUTE * 2).await;

    assert_eq!(fleet.without_session(), 0);
    assert!(fleet.max_opened(start..start + MINUTE) <= 4);
}

// Guarantee: A proxy that accepts a login and never answers delays the recovery by at most 90 s.
#[tokio::test(start_paused = true)]
async fn a_swallowed_login_delays_the_recovery_by_its_patience() {
    for (outage, delay) in [(3, 0), (20, 25), (70, 50), (600, 90)] {
        let fleet = Fleet::start(12, SHIPPED).await;
        fleet.cut_connections();
        fleet.suffer(Mode::Swallowing, secs(outage)).await;

        fleet.recovers_within(RECOVERY.max(secs(delay + 6))).await;
        assert_eq!(fleet.lost_sessions() == 0, delay == 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_to_a_frozen_primary_does_not_hide_its_successor() {
    for promoted_after in [2, 100] {
        let standby = Server::new(360);
        standby.set(Mode::Refusing);
        let fleet = Fleet::on(&[Server::new(360), Arc::clone(&standby)], 60, SHIPPED).await;

        let start = Instant::now();
        fleet.server.set(Mode::Stalled);
        sleep(secs(promoted_after)).await;
        standby.set(Mode::Well);
        sleep(RECOVERY).await;

        assert_eq!(fleet.without_session(), 0);
        assert_eq!(fleet.lost_sessions() == 0, promoted_after == 2);
        assert!(fleet.max_opened(start..start + MINUTE) <= 4);
    }
}

/// Their logins take the server longer than a call may take.
#[tokio::test(start_paused = true)]
async fn nodes_that_start_together_lose_no_session() {
    let servers = [Server::new(1_800)];
    let nodes = (0..600).map(|number| Node::start(number, Kind::Mysql, &servers)).collect();
    let fleet = Fleet { nodes, server: Arc::clone(&servers[0]) };

    fleet.recovers_within(LEASE * 2).await;
    assert_eq!(fleet.lost_sessions(), 0);
}

/// Lease durations, renew intervals and grace periods that leave time for an outage.
fn timings() -> impl Iterator<Item = (u64, u64, u64)> {
    let sessions = [(6, 2), (15, 5), (20, 2), (45, 5), (60, 20), (120, 10)];
    let all = sessions.into_iter().flat_map(|(lease, renew)| [0, 3, 10].map(|grace| (lease, renew, grace)));

    all.filter(|(lease, renew, grace)| grace + 2 * renew < *lease)
}

// Guarantee: Work survives an outage of the lease duration, less its grace period and two renew intervals.
#[test]
fn an_outage_that_the_lease_was_sized_for_stops_no_work() {
    for (lease, renew, grace) in timings() {
        let longest = secs(lease - grace - 2 * renew);
        let outages = [
            (Mode::Swallowing, longest),
            (Mode::Unreachable, longest),
            (Mode::Refusing, longest),
            (Mode::Stalled, longest),
        ];

        for (mode, outage) in outages {
            in_virtual_time(async {
                let fleet = Fleet::working(lease, renew, grace).await;
                fleet.cut_connections();
                fleet.suffer(mode, outage).await;
                sleep(secs(lease + renew) - outage).await;

                let stopped = fleet.nodes.iter().filter(|node| node.sessions.lock().has_stopped_work).count();
                assert_eq!(stopped, 0, "{mode:?} for {outage:?} with {:?}", (lease, renew, grace));
                assert_eq!(fleet.broken_limits(), [""; 0]);
            });
        }
    }
}

#[test]
fn redials_keep_the_limits_on_logins() {
    for (lease, renew, grace) in timings() {
        in_virtual_time(async {
            let fleet = Fleet::working(lease, renew, grace).await;
            let start = Instant::now();
            fleet.suffer(Mode::Stalled, MINUTE).await;

            assert!(fleet.max_opened(start..start + MINUTE) <= 4, "{:?}", (lease, renew, grace));
            assert_eq!(fleet.broken_limits(), [""; 0]);
        });
    }
}

// Guarantee: On Redis and etcd, a login that is never answered delays the recovery by at most 30 s.
#[tokio::test(start_paused = true)]
async fn a_swallowed_login_is_abandoned_sooner_where_logins_are_cheap() {
    for outage in [45, 100, 200] {
        let fleet = Fleet::start(12, &[Kind::CheapLogins]).await;
        fleet.cut_connections();
        fleet.suffer(Mode::Swallowing, secs(outage)).await;

        fleet.recovers_within(secs(30 + 6)).await;
    }
}

/// The nodes stop with their runtime.
fn in_virtual_time(world: impl Future<Output = ()>) {
    tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(world);
}
