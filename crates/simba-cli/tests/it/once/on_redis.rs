//! A fault at each step. One caller reaches the store through a proxy, which holds the write in question.
//!
//! A forced release stands in for the expiry of a lease. `stores.rs` waits for real ones.

use std::net::Ipv4Addr;

use rustix::process::Signal;
use simba_proxy::{Direction, Proxy, Reply};
use simba_services::Redis;

use super::{MigrationCallers, WORK, assert_exit};
use crate::sandbox::{CliSandbox, Running, SHORT_LEASE, side_by_side, until};

/// `printf 'migrate v1' | sha256sum`. Under another name, a new version would run every key again.
const RECORD: &str = "694a89d95cf00615857019dac4c3bddde9d23746d76ee4f8eea04a3301bf1988";

struct CallersOnRedis {
    site: MigrationCallers,
    proxy: Proxy,
    server: Redis,
    /// The key of the hash with the records.
    records: String,
}

impl CallersOnRedis {
    fn new() -> Self {
        let server = Redis::start();
        let proxy = Proxy::start((Ipv4Addr::LOCALHOST, server.port()).into()).unwrap();
        let site = MigrationCallers { sandbox: CliSandbox::new(), url: server.url() };

        // The server learns the scripts, so that each later write is one request.
        assert_exit(site.call("v0", &[], "true"), 0, "");
        Self { records: server.cli(&["keys", "*r:once"]), site, proxy, server }
    }

    /// A caller whose write of this state waits in the proxy.
    fn held_at(&self, state: &str, flags: &[&str]) -> Running {
        self.proxy.hold_from(&format!(r#""state":"{state}""#));
        let url = format!("--url=redis://{}?restart_wait=off", self.proxy.addr());
        let caller = self.site.call("v1", &[&[&url, "--wait", "--result-file=result"], flags].concat(), WORK);
        caller.until("the write", || self.proxy.is_holding(Direction::ToServer))
    }

    /// Lets the write arrive, and holds all replies.
    fn deliver(&self, state: &str) {
        self.proxy.hold(Direction::ToClient);
        self.proxy.pass(Direction::ToServer);
        until("the record", || self.record().contains(state).then_some(()));
    }

    fn record(&self) -> String {
        self.server.cli(&["hget", &self.records, RECORD])
    }

    fn set_record(&self, value: &str) {
        let added = self.server.cli(&["hset", &self.records, RECORD, value]);
        assert_eq!(self.server.cli(&["zadd", &format!("{}:n", self.records), "0", RECORD]), added);
    }

    /// Fails if the lease is free.
    fn expire(&self) {
        let token = assert_exit(self.site.simba(&["who", "migrate", "--field=token"]), 0, "").out;
        assert_exit(self.site.simba(&["force-release", "migrate", "--token", token.trim(), "--yes"]), 0, "");
    }
}

fn crash(caller: Running) {
    caller.signal(Signal::KILL);
    caller.wait();
}

#[test]
fn after_a_crash_before_or_during_the_work_the_next_caller_runs() {
    let rig = CallersOnRedis::new();
    crash(rig.held_at("started", &[]));
    assert_eq!((rig.site.runs(), rig.record().as_str()), (0, ""));
    rig.expire();

    crash(rig.site.owner("v1", &[]));
    assert!(rig.record().contains("started"));
    rig.expire();
    rig.site.assert_runs("v1");
}

#[test]
fn a_crash_between_the_work_and_its_record_repeats_the_work() {
    let rig = CallersOnRedis::new();
    crash(rig.held_at("done", &[]));
    assert_exit(rig.site.call("v1", &[], WORK), 75, "is held by");
    assert_eq!(rig.site.runs(), 1);

    rig.expire();
    rig.site.assert_runs("v1");
    rig.site.assert_skips("v1");
}

#[test]
fn after_a_crash_that_follows_the_record_newcomers_pass_and_waiters_skip() {
    let rig = CallersOnRedis::new();
    let owner = rig.held_at("done", &[]);
    let mut waiter = rig.site.waiter("v1", WORK);
    rig.deliver("done");
    crash(owner);

    rig.site.assert_skips("v1");
    assert!(!waiter.has_ended());
    rig.expire();
    assert_exit(waiter, 0, "is already done");
    assert_eq!(rig.site.runs(), 1);
}

#[test]
fn a_caller_that_finds_the_lease_busy_reads_the_record_again() {
    let rig = CallersOnRedis::new();
    let _owner = rig.site.owner("v2", &[]);

    // The first read names only the record, so this holds the acquire.
    rig.proxy.hold_from("migrate");
    let caller =
        rig.site.call("v1", &[&format!("--url=redis://{}?restart_wait=off", rig.proxy.addr())], WORK);
    let caller = caller.until("the acquire", || rig.proxy.is_holding(Direction::ToServer));

    // Later versions must read this format, and may add fields.
    rig.set_record(
        r#"2 1 {"state":"done","node":"web-1","at_ms":1798761600123,"lease":"migrate","key":"v1","new":1}"#,
    );
    rig.proxy.heal();
    assert_exit(caller, 0, "it succeeded on web-1 at 2027-01-01T00:00:00Z");
}

#[test]
fn a_write_whose_reply_is_lost_is_retried_and_the_work_is_not() {
    side_by_side(["started", "done"], |state| {
        let rig = CallersOnRedis::new();
        let caller = rig.held_at(state, &[]);
        rig.proxy.lose_reply(Reply::Reset);
        rig.proxy.pass(Direction::ToServer);

        assert_exit(caller, 0, "");
        assert!(!rig.proxy.is_waiting_for_a_call());
        assert_eq!((rig.site.runs(), rig.site.outcome()), (1, "ran".into()));
        rig.site.assert_skips("v1");
    });
}

#[test]
fn a_write_that_is_never_confirmed_is_no_success() {
    let cases =
        [("started", "so nothing ran", 0, "not_run"), ("done", "the work may repeat", 1, "unrecorded")];
    side_by_side(cases, |(state, message, runs, outcome)| {
        let rig = CallersOnRedis::new();
        let caller = rig.held_at(state, &[SHORT_LEASE]);
        rig.deliver(state);
        rig.proxy.refuse();
        rig.proxy.reset();

        assert_exit(caller, 69, message);
        assert_eq!((rig.site.runs(), rig.site.outcome()), (runs, outcome.into()));
    });
}

#[test]
fn only_a_second_signal_abandons_the_record_of_a_success() {
    side_by_side([1, 2], |signals| {
        let rig = CallersOnRedis::new();
        let caller = rig.held_at("done", &["--renew=2s"]);
        for signal in [Signal::HUP, Signal::TERM].into_iter().take(signals) {
            caller.signal(signal);
            until("the signal", || caller.has_dealt_with(signal).then_some(()));
        }

        rig.proxy.reset();
        if signals == 1 {
            rig.proxy.heal();
            assert_exit(caller, 0, "");
            rig.site.assert_skips("v1");
        } else {
            rig.proxy.refuse();
            assert_exit(caller, 143, "the work may repeat");
        }
    });
}

#[test]
fn a_late_done_counts_before_the_next_start() {
    let rig = CallersOnRedis::new();
    let former = rig.held_at("done", &[]);
    rig.expire();

    // The successor has read `started`, and its own write is on the way.
    let proxy = Proxy::start((Ipv4Addr::LOCALHOST, rig.server.port()).into()).unwrap();
    proxy.hold_from("started");
    let successor = rig.site.call("v1", &[&format!("--url=redis://{}?restart_wait=off", proxy.addr())], WORK);
    let successor = successor.until("the write", || proxy.is_holding(Direction::ToServer));

    rig.proxy.heal();
    assert_exit(former, 79, "before its release");
    proxy.heal();
    assert_exit(successor, 0, "is already done");
    assert_eq!(rig.site.runs(), 1);
}

#[test]
fn a_late_done_is_refused_after_the_next_start() {
    let rig = CallersOnRedis::new();
    let former = rig.held_at("done", &[]);
    rig.expire();
    let successor = rig.site.owner("v1", &[]);

    rig.proxy.heal();
    let former = former.wait();
    assert_exit(rig.site.call("v1", &[], WORK), 75, "is held by");
    assert!(former.code == Some(79) && former.err.contains("has started the key again"), "{former:?}");

    rig.site.finish_work();
    assert_exit(successor, 0, "");
    rig.site.assert_skips("v1");
}

#[test]
fn an_unreadable_record_stays_and_nothing_runs() {
    let rig = CallersOnRedis::new();
    let under_the_lock = rig.held_at("started", &[]);
    rig.set_record("1 1 damaged");
    rig.proxy.heal();
    assert_exit(under_the_lock, 69, "is unreadable");
    assert_eq!(rig.record(), "1 1 damaged");

    for value in ["1 1 {}", r#"1 1 {"state":"undone","node":"a","at_ms":1,"lease":"migrate","key":"v1"}"#] {
        rig.set_record(value);
        assert_exit(rig.site.call("v1", &[], WORK), 69, "is unreadable");
        assert_eq!(rig.record(), value);
    }
    assert_eq!(rig.site.runs(), 0);
}

#[test]
fn the_advice_for_lost_tokens_works() {
    let rig = CallersOnRedis::new();
    // The token is far ahead of the server's clock.
    rig.set_record(
        r#"1 8000000000000000 {"state":"started","node":"a","at_ms":1,"lease":"migrate","key":"v1"}"#,
    );
    let refused = assert_exit(rig.site.call("v1", &[], WORK), 69, "so nothing ran");

    let advice: Vec<&str> = refused.err.split('`').nth(1).unwrap().split(' ').collect();
    assert_exit(rig.site.simba(&advice[1..]), 0, "");
    rig.site.assert_runs("v1");
}

// Guarantee: `--once` starts no command on a Redis that has neither an append-only file nor a replica.
#[test]
fn a_server_that_would_forget_the_key_is_refused() {
    let server = Redis::start();
    let site = MigrationCallers { sandbox: CliSandbox::new(), url: server.url() };
    let by_default = format!("--url={}", server.default_url());
    let call = |key| site.call(key, &[&by_default, SHORT_LEASE, "--wait"], "true");

    let refused = call("v1").wait();
    assert_eq!(refused.code, Some(69), "{refused:?}");
    assert!(refused.err.contains("appendonly yes"), "{refused:?}");

    assert_exit(site.call("v1", &[], "true"), 0, "");
    assert_exit(call("v1"), 0, "");

    let replica = Redis::start_with(&["--save", "", "--replicaof", "127.0.0.1", &server.port().to_string()]);
    until("the replica", || server.cli(&["info", "replication"]).contains("state=online").then_some(()));
    assert_exit(call("v2"), 0, "");

    drop(replica);
    assert_eq!(server.cli(&["config", "set", "appendonly", "yes"]), "OK");
    assert_exit(call("v3"), 0, "");
}
