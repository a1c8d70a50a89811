//! `jobs`, `top`, the web UI, the nodes' metrics and the metrics of `serve` show the same state of a job.

use std::{thread::sleep, time::Duration};

use super::*;
use crate::page::{address, get, request};

const STATES: [&str; 6] = ["paused", "no_leader", "failing", "overdue", "running", "ok"];

/// The reason of the pause. It must stay text everywhere.
const HOSTILE: &str = "<b>\u{1b}[2Jmigration";

/// `simba:open sesame`.
const LOGIN: &str = "Authorization: Basic c2ltYmE6b3BlbiBzZXNhbWU=\r\n";

struct Fleet {
    console: Console,
    hosts: Vec<Running>,
    server: Running,
}

impl Fleet {
    fn start(console: Console, when: &[&str]) -> Self {
        let host = |node| {
            let every = ["every", "job", "--node", node, "--listen=0", LONG_LEASE, "--renew=2s"];
            console.spawn(&[&every[..], when, &["-c", "echo >> runs; test -e repaired"]].concat())
        };
        let hosts = vec![host("a"), host("b")];
        until("a leader", || (console.spawn(&["who", "job"]).wait().code == Some(0)).then_some(()));
        let server = console.spawn(&["serve", "--listen=0"]);
        Self { console, hosts, server }
    }

    fn stop(self) -> Console {
        self.hosts.into_iter().chain([self.server]).for_each(|process| drop(process.end()));
        self.console
    }

    /// The state in each view, and whether the last run has failed.
    fn views(&mut self) -> [(String, bool); 5] {
        let read = |process: &Running, path| get(&address(process), path, "");
        let word = |text: &str| {
            STATES.into_iter().find(|state| text.trim_start().starts_with(&state.replace('_', " ")))
        };
        let row = |text: &str| {
            let row = text
                .lines()
                .rev()
                .find_map(|line| line.trim_start().strip_prefix("job "))
                .unwrap_or_default();
            (word(row).unwrap_or_default().to_owned(), row.contains("failed"))
        };
        let metrics = |text: String, prefix: &str| {
            let is_set = |series: &str| text.contains(&format!("{prefix}_job_{series}}} 1\n"));
            let states =
                STATES.into_iter().filter(|state| is_set(&format!("state{{name=\"job\",state=\"{state}\"")));
            (states.collect::<String>(), is_set("last_run_failed{name=\"job\""))
        };

        let page = read(&self.server, "/");
        let after =
            |mark| page.split_once(mark).and_then(|(_, rest)| rest.split('<').next()).unwrap_or_default();
        let badge = after("class=\"badge ").split('"').next().unwrap_or_default().to_owned();

        [
            row(&self.console.run(&["jobs"]).out),
            row(&self.console.run(&["top"]).out),
            (badge, after("class=\"last\">").contains("failed")),
            metrics(self.hosts.iter().map(|host| read(host, "/metrics")).collect(), "simba"),
            metrics(read(&self.server, "/metrics"), "simba_store"),
        ]
    }

    fn until_all_show(&mut self, state: &str, has_failed: bool) {
        let start = now_ns();
        loop {
            let seen = self.views();
            if seen.iter().all(|view| (view.0.as_str(), view.1) == (state, has_failed)) {
                return;
            }
            assert!(now_ns() - start < 90_000_000_000, "the views never agreed on {state}: {seen:?}");
            sleep(Duration::from_millis(300));
        }
    }
}

// Guarantee: All views and metrics show one state of a job. Only a success or a pause ends its overdue time.
fn a_job_fails_is_paused_restarts_and_succeeds(console: Console) {
    // It fails only once. Hosts that fail again and again take turns, and the views are read one after the
    // other.
    let mut fleet = Fleet::start(console, &["--after=1h", "--initial-delay=1s"]);
    fleet.until_all_show("failing", true);

    fleet.console.expect(&["pause", "job", "--reason", HOSTILE], 0, "paused");
    fleet.until_all_show("paused", true);
    let runs = fleet.console.sandbox.read("runs");

    let mut fleet = Fleet::start(fleet.stop(), &["--every=2s"]);
    fleet.until_all_show("paused", true);
    let page = get(&address(&fleet.server), "/?job=job", "");
    assert!(
        page.contains("&lt;b&gt;") && !page.contains("<b>\u{1b}") && page.contains("failed, code 1"),
        "{page}"
    );
    for view in ["jobs", "top"] {
        let shown = fleet.console.run(&[view]).out;
        assert!(shown.contains("migration") && !shown.contains('\u{1b}'), "{shown:?}");
    }
    assert_eq!(fleet.console.sandbox.read("runs"), runs, "nothing runs during the pause");

    fs::write(fleet.console.sandbox.path("repaired"), "").expect("a file");
    fleet.console.expect(&["resume", "job"], 0, "");
    fleet.until_all_show("ok", false);

    // The button "run now" needs a session, which `serve` opens for a moment.
    fs::write(fleet.console.sandbox.path("password"), "open sesame").expect("a file");
    fleet.console.expect(&["serve", "--listen=0", "--allow-actions"], 64, "--password-file");
    let server = fleet.console.spawn(&["serve", "--listen=0", "--allow-actions", "--password-file=password"]);
    let post = |server: &Running, headers: &str| {
        let headers = format!("Content-Type: application/json\r\n{headers}");
        request(&address(server), "POST /api/v1/jobs/job/run", &headers)
    };
    assert!(post(&fleet.server, LOGIN).starts_with("HTTP/1.1 403"));
    assert!(post(&server, "").starts_with("HTTP/1.1 401"));
    for answer in [post(&server, LOGIN), get(&address(&server), "/api/v1/jobs", LOGIN)] {
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    // A group and a job without a host stay visible until they are retired.
    let member = fleet.console.spawn(&[
        "join",
        "group",
        "--partitions=2",
        LONG_LEASE,
        "--renew=2s",
        "--",
        "sleep",
        "600",
    ]);
    until("a partition", || (fleet.console.run(&["who", "group.0"]).code == Some(0)).then_some(()));
    fleet.console.expect(&["retire", "group"], 75, "stop");
    member.end();
    let mut console = fleet.stop();
    console.expect(&["top"], 0, "! job ");
    console.expect(&["top"], 0, "group has no member");
    console.expect(&["retire", "job"], 0, "");
    console.expect(&["retire", "group"], 0, "");
    console.expect(&["top"], 0, "no known problems");
}

fn on<S: Server>() {
    let server = S::start();
    a_job_fails_is_paused_restarts_and_succeeds(Console::new(&server, 1));
}

#[test]
fn sqlite() {
    let store = CliSandbox::new();
    a_job_fails_is_paused_restarts_and_succeeds(Console::at(format!(
        "sqlite:{}",
        store.path("simba.db").display()
    )));
}

#[test]
fn redis() {
    on::<Redis>();
}

mod thorough {
    use super::*;

    #[test]
    fn postgres() {
        on::<Postgres>();
    }

    #[test]
    fn mariadb() {
        on::<MariaDb>();
    }

    #[test]
    fn on_mysql() {
        on::<MySql>();
    }

    #[test]
    fn etcd() {
        on::<Etcd>();
    }

    #[test]
    fn zookeeper() {
        on::<ZooKeeper>();
    }
}
