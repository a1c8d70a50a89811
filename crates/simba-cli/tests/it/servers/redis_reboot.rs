//! A new process on a Redis that has restarted from a snapshot.

use rustix::process::Signal;
use simba::clock::{BootClock, Clock};
use simba_services::Redis;

use super::Console;
use crate::sandbox::{Running, SHORT_LEASE, side_by_side, until};

const DAY: u64 = 86_400;

fn unix_seconds() -> u64 {
    BootClock.unix_millis() / 1_000
}

/// A daily job whose time comes soon, and a snapshot that has its first leader.
struct Site {
    server: Redis,
    console: Console,
    due: u64,
    options: &'static [&'static str],
}

impl Site {
    fn new(server: Redis, options: &'static [&'static str]) -> (Self, Running) {
        let console = Console::at(server.default_url());
        let mut site = Self { server, console, due: 0, options };
        site.console.expect(&["run", "other", SHORT_LEASE, "--wait=80s", "--", "true"], 0, "");

        site.due = unix_seconds() + 15;
        let host = site.start();
        until("the plan", || {
            site.console.run(&["jobs", "job", "--json"]).out.contains("every").then_some(())
        });
        site.save();
        (site, host)
    }

    fn start(&self) -> Running {
        let offset = format!("--offset={}s", self.due % DAY);
        let job = ["every", "job", "--every=1d", &offset, SHORT_LEASE, "-c", "echo >>runs"];
        self.console.spawn(&[&job[..], &["--on-alert=echo $SIMBA_ALERT >>alerts"], self.options].concat())
    }

    fn save(&self) {
        assert_eq!(self.server.cli(&["save"]).trim(), "OK");
    }

    fn runs(&self) -> usize {
        self.console.sandbox.read("runs").len()
    }

    /// Cuts the power, and boots after the job's time.
    fn reboot(&mut self) -> Running {
        self.server.process().kill();
        until("the job's time", || (unix_seconds() > self.due + 1).then_some(()));
        self.server.start_again();
        self.start()
    }

    fn run_and_reboot(&mut self, host: Running) -> Running {
        until("the run", || (self.runs() == 1).then_some(()));
        until("its end", || self.console.run(&["history", "job"]).out.contains("succeeded").then_some(()));
        host.signal(Signal::KILL);
        host.wait();
        self.reboot()
    }
}

#[test]
fn a_run_that_redis_may_have_forgotten_is_uncertain_and_alerts() {
    let (mut site, host) = Site::new(Redis::start(), &["--overdue-after=1s"]);
    let _host = site.run_and_reboot(host);

    until("the alert", || site.console.sandbox.read("alerts").contains("overdue").then_some(()));
    until("the entry", || {
        site.console.run(&["history", "job", "--owed"]).out.contains("uncertain").then_some(())
    });
    assert_eq!(site.runs(), 1);
}

#[test]
fn at_least_once_repeats_a_run_that_redis_has_forgotten() {
    let (mut site, host) = Site::new(Redis::start(), &["--at-least-once"]);
    let _host = site.run_and_reboot(host);
    until("the second run", || (site.runs() == 2).then_some(()));
}

#[test]
fn a_time_that_has_certainly_not_run_on_redis_is_caught_up() {
    side_by_side([true, false], |is_durable| {
        let (mut site, host) =
            Site::new(if is_durable { Redis::start_durable() } else { Redis::start() }, &[]);
        host.signal(if is_durable { Signal::KILL } else { Signal::TERM });
        host.wait();
        site.save();
        assert_eq!(site.runs(), 0);

        let _host = site.reboot();
        until("the run", || (site.runs() == 1).then_some(()));
    });
}
