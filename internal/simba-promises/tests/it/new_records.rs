//! The last release leads a job for which today's version has written records that are new to it. It neither
//! repeats nor drops a run.

use serde_json::Value;
use simba::sqlite::rusqlite::Connection;

use crate::{
    old,
    shell::{Shell, today},
};

/// A host of each version. They share a store, and the log of the job's runs.
struct Hosts {
    old: Shell,
    new: Shell,
}

impl Hosts {
    fn new() -> Self {
        let new = Shell::new(today());
        let old = Shell::on(&old::command(), &format!("sqlite:{}", new.path("simba.db").display()));
        old.succeed(&format!("ln -s {} runs && touch runs", new.path("runs").display()));
        Self { old, new }
    }

    fn database(&self) -> Connection {
        Connection::open(self.new.path("simba.db")).expect("the store")
    }

    fn records(&self, kind: &str) -> String {
        let query = "select group_concat(content) from simba_record where kind = ?1";
        self.database().query_row(query, [kind], |row| row.get(0)).expect("such a record")
    }

    /// The scheduled time of each attempt.
    fn runs(&self) -> Vec<String> {
        self.new.succeed("cat runs").lines().map(str::to_owned).collect()
    }

    /// Both versions must list the same times. This leaves out those that are yet to run.
    fn owed(&self) -> Vec<String> {
        let [old, new] = [&self.old, &self.new].map(|host| {
            let list = owed_list(host);
            let times = list["owed"].as_array().expect("a list").iter().filter(|time| time["final"] == true);
            Vec::from_iter(times.map(|time| time["scheduled"].as_str().expect("a time").to_owned()))
        });
        assert_eq!(old, new);
        new
    }
}

fn owed_list(host: &Shell) -> Value {
    serde_json::from_str(&host.succeed("simba history job --owed --json")).expect("JSON")
}

/// Leads the job until the line `meanwhile` has finished. Each run exits with `code`.
fn lead(host: &Shell, flags: &str, code: u8, meanwhile: &str) {
    host.succeed(&format!(
        "rm -f log; simba every job {flags} --grace 30s --lease 5m --renew 2s \
           -c 'echo $SIMBA_SCHEDULED_AT >> runs; exit {code}' 2> log & \
         await grep -qs leading log && {meanwhile} && kill $! && wait || {{ cat log; exit 1; }}"
    ));
}

fn until_successes(count: usize) -> String {
    format!("await awk '/succeeded/ {{ n++ }} END {{ exit n < {count} }}' log")
}

/// Returns the flags of a daily job whose run has failed, and whose retry was left to the next leader.
fn hand_over_a_retry(hosts: &Hosts, flags: &str) -> String {
    let offset = hosts.new.succeed("echo $(( ($(date +%s) + 10) % 86400 ))");
    let flags = format!("--every 1d --offset {}s --retries 1 {flags}", offset.trim());
    lead(&hosts.new, &format!("{flags} --retry-delay 1h"), 1, "await grep -q 'retry 1 of 1' log");

    assert!(hosts.records("history").contains("pending_retry"), "{}", hosts.records("history"));
    format!("{flags} --retry-delay 1ms")
}

#[test]
fn thorough_a_retry_that_was_handed_over_stays_owed() {
    let hosts = Hosts::new();
    let flags = hand_over_a_retry(&hosts, "");
    let failed = hosts.runs();

    lead(&hosts.old, &flags, 0, "await grep -q 'will not be restarted' log");
    lead(&hosts.new, &flags, 0, "await grep -q 'will not be restarted' log");
    assert_eq!((hosts.runs(), hosts.owed()), (failed.clone(), failed.clone()));

    lead(&hosts.old, &flags, 0, &format!("simba repair job --at {}", failed[0]));
    assert_eq!((hosts.runs(), hosts.owed()), ([&failed[..], &failed].concat(), Vec::new()));
}

#[test]
fn thorough_a_retry_that_was_handed_over_is_restarted_once_under_at_least_once() {
    let hosts = Hosts::new();
    let flags = hand_over_a_retry(&hosts, "--at-least-once");
    let failed = hosts.runs();

    lead(&hosts.old, &flags, 0, &until_successes(1));
    lead(&hosts.new, &flags, 0, "await simba trigger job --wait");

    let attempts = hosts.runs().into_iter().filter(|time| *time == failed[0]);
    assert_eq!((attempts.count(), hosts.owed()), (2, Vec::new()));
}

/// Every scheduled time runs, however slow the machine is.
const FREQUENT: &str = "--every 200ms --missed last=1000 --at-least-once";

#[test]
fn thorough_a_span_of_failures_stays_owed_and_can_be_repaired() {
    let hosts = Hosts::new();
    lead(&hosts.new, FREQUENT, 1, "await awk 'END { exit NR < 30 }' runs");
    let failed = hosts.runs();

    let archive = hosts.records("history");
    assert!(archive.matches("\"failed\"").count() < failed.len(), "there is no span in {archive}");
    assert_eq!(hosts.owed(), failed);

    // These runs push all other failures, and then the repair, out of the log.
    let mut owed = failed.clone();
    let repaired = owed.remove(3);
    lead(&hosts.old, FREQUENT, 0, &format!("simba repair job --at {repaired} && {}", until_successes(25)));
    assert_eq!(hosts.owed(), owed);

    lead(&hosts.new, FREQUENT, 0, &until_successes(2));
    assert_eq!(hosts.owed(), owed);

    let mut later = hosts.runs().split_off(failed.len());
    later.retain(|time| failed.contains(time));
    assert_eq!(later, [repaired]);
}

#[test]
fn thorough_a_replaced_history_stays_cut_and_keeps_its_copy() {
    let hosts = Hosts::new();
    lead(&hosts.new, FREQUENT, 1, "await test -s runs");
    let damage = "update simba_record set content = content || '~' where kind = 'history'";
    assert_eq!(hosts.database().execute(damage, []), Ok(1));

    lead(&hosts.new, FREQUENT, 0, &until_successes(1));
    let copy = hosts.records("damaged");
    assert!(copy.contains("\"failed\"") && copy.ends_with('~'), "{copy}");

    lead(&hosts.old, FREQUENT, 0, &format!("{} && simba status --all && simba jobs", until_successes(2)));
    assert_eq!(hosts.records("damaged"), copy);
    assert_eq!([&hosts.old, &hosts.new].map(|host| owed_list(host)["cut"].clone()), [true, true]);
    assert!(hosts.new.run("simba jobs --check --owed").err.contains("is cut"));

    let times = hosts.new.succeed("date -f runs +%s%3N");
    let times = Vec::from_iter(times.lines().map(|time| time.parse::<u64>().expect("a time")));
    assert!(times.windows(2).all(|pair| pair[1] == pair[0] + 200), "repeated or dropped: {times:?}");
}
