//! A stop during the routine check of many jobs' alerts.

use std::{fs, net::Ipv4Addr, time::Duration};

use rustix::process::Signal;
use simba_proxy::{Direction, Proxy};
use simba_services::Redis;

use super::Console;
use crate::sandbox::{LONG_LEASE, side_by_side, until};

const JOBS: u64 = 200;

/// Checking them one by one takes two round trips for each.
#[test]
fn on_redis_a_stop_does_not_wait_for_routine_checks() {
    side_by_side([true, false], |is_enabled| {
        let server = Redis::start();
        let proxy = Proxy::start((Ipv4Addr::LOCALHOST, server.port()).into()).unwrap();
        let mut console = Console::at(format!("redis://{}?restart_wait=off", proxy.addr()));

        let mut jobs = "[defaults]\ncron = '0 3 1 1 *'\non_alert = 'true'\n".to_owned();
        jobs += "[jobs.first]\ncommand = 'true'\n";
        jobs.extend((0..JOBS).map(|n| format!("[jobs.job-{n}]\ncommand = 'true'\nenabled = {is_enabled}\n")));
        fs::write(console.sandbox.path("jobs.toml"), jobs).unwrap();

        proxy.hold_from("\r\nalert\r\n");
        let host = console.spawn(&["cron", "jobs.toml", LONG_LEASE]);
        until("the first check", || proxy.is_holding(Direction::ToServer).then_some(()));
        host.signal(Signal::TERM);
        until("the signal", || host.has_dealt_with(Signal::TERM).then_some(()));

        // Requests that travel together then count as one.
        proxy.delay(Direction::ToClient, Duration::from_millis(50));
        let before = proxy.counts();
        proxy.pass(Direction::ToServer);
        console.ends(host);

        let calls = proxy.counts().since(&before).calls;
        assert!(calls < JOBS / 4, "{calls} round trips, enabled: {is_enabled}");
    });
}
