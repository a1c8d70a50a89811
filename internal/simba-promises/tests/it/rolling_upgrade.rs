//! Two hosts of `simba cron` are upgraded from the last release one after the other, and then downgraded
//! again. No run is lost, and none is repeated. The commands themselves write the evidence, so the test does
//! not trust the history.
//!
//! A busy machine makes runs late, and then most policies may skip them. So a job either catches up with all
//! its times, or has only one. That time is the same for all such jobs, and comes soon after the start.

use std::{collections::BTreeMap, fs, thread, time::Duration};

use serde_json::Value;
use simba::clock::{BootClock, Clock};
use simba_services::{MariaDb, Postgres, Redis};

use crate::{
    old,
    shell::{Background, Shell, today},
};

/// The exit code after a stop by SIGTERM.
const TERMINATED: i32 = 143;

const OLD: &str = "old";
const NEW: &str = "new";

/// The versions that lead one after the other. Each takes over from the one before it.
const SUCCESSORS: [&str; 6] = [NEW, OLD, NEW, NEW, OLD, OLD];

/// The period of the frequent jobs, in milliseconds.
const PERIOD: u64 = 3_000;
/// How long the hosts have to start before the single scheduled time, in seconds.
const HEAD_START: u64 = 40;
const YEAR: u64 = 365 * 24 * 3_600;

/// A time of no schedule, in seconds since 1970.
const LONG_AGO: u64 = 1_600_000_000;

/// These must run at each of their times: a name, the options, and what the command does at its end.
const FREQUENT: [(&str, &str, &str); 4] = [
    ("plain", "", "true"),
    ("restarted", "at_least_once = true", "sleep 1"),
    ("spread", r#"spread = "1s""#, "true"),
    // Three failures in a row would make the leader step down.
    (
        "retried",
        "retries = 1\nretry_delay = \"200ms\"",
        "[ $SIMBA_RETRY = 1 -o $((${SIMBA_RUN_ID#*@} / 3000 % 2)) = 0 ]",
    ),
];

/// A run waits for its lock under each of these policies.
const POLICIES: [&str; 3] = ["skip", "once", "younger=1s"];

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
            "chmod 600 {node}.toml; VERSION={version} simba cron {node}.toml --node {node} --lease 2m --renew 1s \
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
        self.old.succeed(&format!("simba trigger {job} {} --wait --timeout 50s", at(LONG_AGO)));
    }

    fn jobs(&self) -> Vec<Value> {
        let listing: Value = serde_json::from_str(&self.old.succeed("simba jobs --json")).expect("JSON");
        listing["jobs"].as_array().expect("jobs").clone()
    }

    /// The runs of each job, in the order of their starts.
    fn runs(&self) -> BTreeMap<String, Vec<Run>> {
        let mut runs: BTreeMap<String, Vec<Run>> = BTreeMap::new();
        for line in fs::read_to_string(self.old.path("runs")).unwrap_or_default().lines() {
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

    /// Returns when the host leads all of its jobs, and the frequent ones have caught up.
    fn await_leader(&self, host: &Host, jobs: &str) {
        let is_led = |job: &&Value| job["leader"]["node"] == host.node;
        until(&format!("{} leads", host.node), || {
            self.jobs().iter().filter(is_led).count() == jobs.matches("[jobs.").count()
        });

        let now = BootClock.unix_millis();
        let has_run = |runs: &Vec<Run>| runs.last().is_some_and(|run| run.time > now);
        for (job, ..) in FREQUENT.iter().filter(|(job, ..)| jobs.contains(job)) {
            until(&format!("{job} continues"), || self.runs().get(*job).is_some_and(has_run));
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
        for file in ["log", "runs"] {
            eprintln!("{}", fs::read_to_string(self.old.path(file)).unwrap_or_default());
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

/// The jobs that all hosts have from the start.
fn jobs_file(fleet: &Fleet) -> String {
    let mut jobs = String::new();
    for (name, options, end) in FREQUENT {
        jobs += &fleet.frequent_job(name, &format!("missed = \"last=1000\"\n{options}"), end);
    }
    jobs += &fleet.frequent_job("skipping", r#"missed = "skip""#, "true");
    jobs += &fleet.frequent_job("default", "", "true");

    for (step, policy) in POLICIES.iter().cycle().take(SUCCESSORS.len()).enumerate() {
        let options = format!("missed = \"{policy}\"\nlock = \"gate-{step}\"");
        jobs += &fleet.single_job(&format!("waits-{step}"), &options, "true");
    }
    for version in [OLD, NEW] {
        let fails_by_itself = r#"[ "$SIMBA_BY_HAND" = 1 ]"#;
        jobs += &fleet.single_job(&format!("failed-{version}"), "at_least_once = true", fails_by_itself);
        jobs += &fleet.single_job(&format!("paused-{version}"), "", "true");
    }
    jobs
}

/// The other version asks this leader to repeat a run that failed, and one that a pause skipped.
fn repair(fleet: &Fleet, leader: &str) {
    let operator = fleet.shell(if leader == OLD { NEW } else { OLD });
    for job in ["failed", "paused"] {
        operator.succeed(&format!("simba trigger {job}-{leader} {} --wait --timeout 50s", at(fleet.time)));
    }
}

fn upgrade_and_return(url: &str) {
    let fleet = Fleet::new(url);
    let jobs = jobs_file(&fleet);

    // Each lock keeps a run waiting for one more handover.
    let gates: Vec<_> = (0..SUCCESSORS.len()).map(|step| fleet.close_gate(&format!("gate-{step}"))).collect();

    // No host leads this job at its time. The upgrade also changes its policy to one that would catch up.
    let edited =
        |version| fleet.single_job("edited", if version == OLD { r#"missed = "skip""# } else { "" }, "true");
    let alone = fleet.start("c", OLD, &edited(OLD));
    let mut leader = fleet.start("a", OLD, &jobs);
    fleet.await_leader(&alone, &edited(OLD));
    fleet.stop(alone);

    fleet.await_leader(&leader, &jobs);
    fleet.old.succeed("simba pause paused-old && simba pause paused-new");
    fleet.await_time();

    let waits = |job: &&Value| job["state"] == "waiting";
    until("the runs wait", || fleet.jobs().iter().filter(waits).count() == gates.len());
    fleet.await_run("failed-old");
    fleet.await_run("failed-new");
    fleet.old.succeed("simba resume paused-old && simba resume paused-new");
    repair(&fleet, OLD);

    let alone = fleet.start("c", OLD, &edited(OLD));
    fleet.old.succeed(&format!("simba trigger edited {} --wait --timeout 50s", at(fleet.time)));
    fleet.stop(alone);

    for (step, (version, gate)) in SUCCESSORS.into_iter().zip(gates).enumerate() {
        let jobs = jobs.clone() + &edited(version);
        let successor = fleet.start(["b", "a"][step % 2], version, &jobs);
        fleet.stop(leader);
        leader = successor;
        fleet.await_leader(&leader, &jobs);

        if step == 0 {
            repair(&fleet, NEW);
        }

        fleet.open_gate(&format!("gate-{step}"), gate);
        fleet.await_run(&format!("waits-{step}"));
    }
    fleet.stop(leader);

    assert_frequent_runs(&fleet.runs());
    for (step, version) in SUCCESSORS.into_iter().enumerate() {
        fleet.assert_runs(&format!("waits-{step}"), &[(version, false)]);
    }
    for version in [OLD, NEW] {
        fleet.assert_runs(&format!("failed-{version}"), &[(OLD, false), (version, true)]);
        fleet.assert_runs(&format!("paused-{version}"), &[(version, true)]);
    }
    fleet.assert_runs("edited", &[(OLD, true)]);
}

fn assert_frequent_runs(runs: &BTreeMap<String, Vec<Run>>) {
    let times = |job: &str, is_retry: bool| -> Vec<u64> {
        runs[job].iter().filter(|run| run.is_retry == is_retry).map(|run| run.time).collect()
    };

    for (job, ..) in FREQUENT {
        let times = times(job, false);
        assert!(
            times.is_sorted_by(|one, next| one + PERIOD == *next),
            "{job} has lost or repeated a run: {times:?}"
        );
    }
    for (job, is_retry) in [("skipping", false), ("default", false), ("retried", true)] {
        let times = times(job, is_retry);
        assert!(times.is_sorted_by(|one, next| one < next), "{job} has repeated a run: {times:?}");
    }
}

/// Each version marks a run that waits under a leader of the other one. No leader starts such a run.
fn mark_for_the_other_version(url: &str) {
    let fleet = Fleet::new(url);
    let names = ["marked-by-new", "marked-by-old"];
    let jobs = names.map(|job| fleet.single_job(job, &format!("lock = \"gate-{job}\""), "true")).concat();
    let gates = names.map(|job| fleet.close_gate(&format!("gate-{job}")));

    let mut leader = fleet.start("a", OLD, &jobs);
    fleet.await_leader(&leader, &jobs);
    fleet.await_time();

    for ((node, version), gate) in [("b", NEW), ("a", OLD)].into_iter().zip(gates) {
        let job = format!("marked-by-{version}");
        let waits = |listed: &Value| listed["name"] == job && listed["state"] == "waiting";
        until("the run waits", || fleet.jobs().iter().any(waits));

        fleet.shell(version).succeed(&format!("simba mark-done {job} {} --reason paid", at(fleet.time)));
        fleet.open_gate(&format!("gate-{job}"), gate);
        fleet.flush(&job);

        let successor = fleet.start(node, version, &jobs);
        fleet.stop(leader);
        leader = successor;
        fleet.await_leader(&leader, &jobs);
        fleet.flush(&job);
    }
    fleet.stop(leader);

    for job in names {
        fleet.assert_runs(job, &[]);
    }
}

#[test]
fn thorough_no_run_is_lost_or_repeated_on_sqlite() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    upgrade_and_return(&format!("sqlite:{}", directory.path().join("simba.db").display()));
}

#[test]
fn thorough_no_run_is_lost_or_repeated_on_postgres() {
    let server = Postgres::start();
    server.create_database("simba");
    upgrade_and_return(&server.url("simba"));
}

#[test]
fn thorough_no_run_is_lost_or_repeated_on_mariadb() {
    let server = MariaDb::start();
    server.create_database("simba");
    upgrade_and_return(&server.url("simba"));
}

#[test]
fn thorough_no_run_is_lost_or_repeated_on_redis() {
    let server = Redis::start();
    upgrade_and_return(&server.url());
}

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

#[test]
fn thorough_a_mark_binds_the_other_version_on_sqlite() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    mark_for_the_other_version(&format!("sqlite:{}", directory.path().join("simba.db").display()));
}
