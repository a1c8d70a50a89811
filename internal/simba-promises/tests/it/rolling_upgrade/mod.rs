//! Hosts of `simba cron` are upgraded from the last release, and return to it. The commands themselves write
//! the evidence, so the tests do not trust the history.

mod deploy;
mod way_back;

use std::{collections::BTreeMap, fs, thread, time::Duration};

use serde_json::Value;
use simba::clock::{BootClock, Clock};
use simba_services::Redis;

use crate::{
    old,
    shell::{Background, Shell, today},
};

/// The exit code after a stop by SIGTERM.
const TERMINATED: i32 = 143;

const OLD: &str = "old";
const NEW: &str = "new";

/// The lease duration, for which a new node also waits before a conversion, in seconds.
const LEASE: u64 = 8;
/// The period of the frequent jobs, in milliseconds.
const PERIOD: u64 = 3_000;
/// How long the hosts have to start before the single scheduled time, in seconds.
const HEAD_START: u64 = 40;
const YEAR: u64 = 365 * 24 * 3_600;

/// A time of no schedule, in seconds since 1970.
const LONG_AGO: u64 = 1_600_000_000;

/// A line of the commands' output.
#[derive(Debug)]
struct Run {
    time: u64,
    version: String,
    is_retry: bool,
    is_manual: bool,
}

struct Fleet {
    old: Shell,
    new: Shell,
    /// The single scheduled time, in seconds since 1970.
    time: u64,
}

struct Host {
    node: &'static str,
    version: &'static str,
    process: Background,
}

impl Fleet {
    fn new(url: &str) -> Self {
        let old = Shell::on(&old::command(), url);
        old.succeed("simba schema apply --yes");
        Self { old, new: Shell::on(today(), url), time: BootClock.unix_millis() / 1_000 + HEAD_START }
    }

    fn shell(&self, version: &str) -> &Shell {
        if version == OLD { &self.old } else { &self.new }
    }

    /// A command that writes its evidence.
    fn command(&self) -> String {
        let runs = self.old.path("runs");
        format!("echo $SIMBA_RUN_ID $VERSION $SIMBA_RETRY ${{SIMBA_BY_HAND:-0}} >> {}", runs.display())
    }

    fn frequent_job(&self, name: &str, options: &str, end: &str) -> String {
        let command = self.command();
        format!("[jobs.{name}]\nevery = \"{PERIOD}ms\"\n{options}\ncommand = '{command}; {end}'\n")
    }

    fn single_job(&self, name: &str, options: &str, end: &str) -> String {
        let (command, offset) = (self.command(), self.time % YEAR);
        format!(
            "[jobs.{name}]\nevery = \"365d\"\noffset = \"{offset}s\"\n{options}\ncommand = '{command}; {end}'\n"
        )
    }

    fn start(&self, node: &'static str, version: &'static str, jobs: &str) -> Host {
        let shell = self.shell(version);
        fs::write(shell.path(&format!("{node}.toml")), jobs).expect("a directory of ours");

        let process = shell.spawn(&format!(
            "chmod 600 {node}.toml; VERSION={version} simba cron {node}.toml --node {node} --lease {LEASE}s --renew 1s \
             >> {} 2>&1 & until [ -e stop-{node} ]; do sleep 0.2; done; rm stop-{node}; kill $!; wait $!",
            self.old.path("log").display()
        ));
        shell.succeed(&format!("await sh -c 'simba nodes --json | grep -q \\\"{node}\\\"'"));
        Host { node, version, process }
    }

    fn stop(&self, host: Host) {
        self.shell(host.version).succeed(&format!("touch stop-{}", host.node));
        assert_eq!(host.process.wait(), Some(TERMINATED), "{}", host.node);
    }

    /// Holds a lock, so that runs wait for it.
    fn close_gate(&self, lock: &str) -> Background {
        let holder = self
            .old
            .spawn(&format!("simba run {lock} --lease 10m -c 'until [ -e open-{lock} ]; do sleep 1; done'"));
        self.old.succeed(&format!("simba wait {lock} --held"));
        holder
    }

    fn open_gate(&self, lock: &str, holder: Background) {
        self.old.succeed(&format!("touch open-{lock}"));
        assert_eq!(holder.wait(), Some(0));
    }

    /// Runs the job for an unrelated time. The leader has then seen all earlier requests, and has started
    /// whatever it believes to be due.
    fn flush(&self, job: &str) {
        self.new.succeed(&format!("simba trigger {job} {} --wait --timeout 50s", at(LONG_AGO)));
    }

    fn jobs(&self) -> Vec<Value> {
        let listing: Value = serde_json::from_str(&self.new.succeed("simba jobs --json")).expect("JSON");
        listing["jobs"].as_array().expect("jobs").clone()
    }

    /// The runs of each job, in the order of their starts.
    fn runs(&self) -> BTreeMap<String, Vec<Run>> {
        let mut runs: BTreeMap<String, Vec<Run>> = BTreeMap::new();
        for line in self.text_of("runs").lines() {
            let [job, time, version, retry, manual] = line.split(['@', ' ']).collect::<Vec<_>>()[..] else {
                panic!("{line:?} is no run");
            };
            runs.entry(job.to_owned()).or_default().push(Run {
                time: time.parse().expect("a time"),
                version: version.to_owned(),
                is_retry: retry != "0",
                is_manual: manual == "1",
            });
        }
        runs
    }

    fn await_run(&self, job: &str) {
        until(&format!("{job} runs"), || self.runs().contains_key(job));
    }

    /// Returns when this version has run each of these jobs for a time that is still to come.
    fn await_runs(&self, version: &str, jobs: &[&str]) {
        let now = BootClock.unix_millis();
        let has_run =
            |runs: &Vec<Run>| runs.last().is_some_and(|run| run.time > now && run.version == version);
        for job in jobs {
            until(&format!("the {version} version runs {job}"), || {
                self.runs().get(*job).is_some_and(has_run)
            });
        }
    }

    fn has_run(&self, version: &str) -> bool {
        self.runs().values().flatten().any(|run| run.version == version)
    }

    fn text_of(&self, file: &str) -> String {
        fs::read_to_string(self.old.path(file)).unwrap_or_default()
    }

    /// Asserts that each time between a frequent job's first and last run has started once, or is owed.
    fn assert_once_or_owed(&self, version: &str, job: &str) {
        let list = self.shell(version).succeed(&format!("simba history {job} --owed --json"));
        let list: Value = serde_json::from_str(&list).expect("JSON");
        let is_owed =
            |time| list["owed"].as_array().expect("a list").iter().any(|run| run["scheduled_ms"] == time);

        let runs = self.runs().remove(job).expect("runs");
        let times = Vec::from_iter(runs.iter().filter(|run| !run.is_retry).map(|run| run.time));
        assert!(times.is_sorted_by(|one, next| one < next), "{job} has repeated a run: {times:?}");

        for time in (times[0]..times[times.len() - 1]).step_by(PERIOD as usize) {
            assert!(times.contains(&time) || is_owed(time), "{job} has lost {time}: {times:?} {list}");
        }
    }

    fn await_time(&self) {
        let is_in_time = BootClock.unix_millis() < self.time * 1_000;
        assert!(is_in_time, "the setup has taken more than {HEAD_START} s");
        until("the scheduled time is over", || BootClock.unix_millis() > (self.time + 2) * 1_000);
    }

    /// Asserts the runs of a job with one time: for each, the version, and whether it was manual.
    fn assert_runs(&self, job: &str, expected: &[(&str, bool)]) {
        let mut runs = self.runs().remove(job).unwrap_or_default();
        runs.retain(|run| run.time != LONG_AGO * 1_000);

        let found: Vec<_> = runs.iter().map(|run| (run.version.as_str(), run.is_manual)).collect();

        assert_eq!(found, expected, "{job}: {runs:?}");
        assert!(runs.iter().all(|run| run.time == self.time * 1_000), "{job}: {runs:?}");
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        // The harness shows it if the test fails.
        for file in ["log", "runs", "alerts"] {
            eprintln!("{}", self.text_of(file));
        }
    }
}

fn at(seconds: u64) -> String {
    format!("--at $(date -u -d @{seconds} +%FT%TZ)")
}

fn until(what: &str, is_so: impl Fn() -> bool) {
    let has_happened = (0..400).any(|_| {
        thread::sleep(Duration::from_millis(300));
        is_so()
    });
    assert!(has_happened, "gave up waiting until {what}");
}

/// The tests on one store. `$start` returns its server and its URL.
macro_rules! on {
    ($store:ident, $start:expr) => {
        mod $store {
            use super::{deploy, way_back};

            fn on_a_new_store(test: fn(&str)) {
                let (_server, url) = $start;
                test(&url);
            }

            #[test]
            fn thorough_each_time_runs_once_or_is_owed_in_a_rolling_deploy() {
                on_a_new_store(deploy::replace_three_nodes);
            }

            #[test]
            fn thorough_a_canary_leaves_no_trace() {
                on_a_new_store(deploy::remove_a_canary);
            }

            #[test]
            fn thorough_an_old_node_that_returns_runs_nothing_and_says_so() {
                on_a_new_store(way_back::return_an_old_node);
            }

            #[test]
            fn thorough_a_rollback_and_a_second_upgrade_repeat_nothing() {
                on_a_new_store(way_back::roll_back_and_upgrade_again);
            }
        }
    };
}

on!(sqlite, {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let url = format!("sqlite:{}", directory.path().join("simba.db").display());
    (directory, url)
});

on!(postgres, {
    let server = simba_services::Postgres::start();
    server.create_database("simba");
    let url = server.url("simba");
    (server, url)
});

on!(mariadb, {
    let server = simba_services::MariaDb::start();
    server.create_database("simba");
    let url = server.url("simba");
    (server, url)
});

on!(redis, {
    let server = simba_services::Redis::start();
    let url = server.url();
    (server, url)
});

on!(etcd, {
    let server = simba_services::Etcd::start();
    let url = server.url();
    (server, url)
});

on!(zookeeper, {
    let server = simba_services::ZooKeeper::start();
    let url = server.url();
    (server, url)
});

on!(kubernetes, {
    let server = simba_services::Kubernetes::start();
    let url = server.url("default", "admin");
    (server, url)
});

on!(minio, {
    let server = simba_services::Minio::start();
    let url = server.url("simba");
    (server, url)
});

/// Both versions take their tokens from the server's clock, so not even a restart lowers them.
#[test]
fn thorough_tokens_rise_through_an_upgrade_on_redis() {
    let mut server = Redis::start();
    let [old, new] = [&old::command(), today()].map(|simba| Shell::on(simba, &server.url()));
    let tokens = |shell: &Shell| {
        ["nightly", "account --key ada", "export --slots 1"].map(|lock| {
            let token = shell.succeed(&format!("simba run {lock} -c 'echo $SIMBA_TOKEN'"));
            token.trim().parse::<u64>().expect("a token")
        })
    };

    let mut rounds = Vec::from([&old, &old, &new, &old, &new, &old].map(tokens));
    server.kill();
    server.start_again();
    rounds.push(tokens(&new));

    for lock in 0..3 {
        assert!(rounds.is_sorted_by(|one, next| one[lock] < next[lock]), "{rounds:?}");
    }
}
