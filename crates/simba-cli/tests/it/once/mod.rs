//! `simba run --once`. The commands count their own runs in a file.

#[cfg(feature = "server-tests")]
mod on_redis;
#[cfg(feature = "server-tests")]
mod stores;

use std::fs;

use rustix::process::Signal;
use serde_json::Value;

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_WAIT, Ran, Running, send, side_by_side, until};

const WORK: &str = "echo run >> runs";

/// Works until the file `go` exists, and exits with 0 at a signal too.
const SLOW_WORK: &str =
    "trap 'exit 0' TERM; echo $$ > pid; echo run >> runs; until [ -e go ]; do sleep 0.05; done";

/// A store, and callers of the lease `migrate`.
struct MigrationCallers {
    sandbox: CliSandbox,
    url: String,
}

impl MigrationCallers {
    fn new() -> Self {
        let sandbox = CliSandbox::new();
        Self { url: format!("sqlite:{}", sandbox.path("simba.db").display()), sandbox }
    }

    fn simba(&self, args: &[&str]) -> Running {
        let mut command = self.sandbox.simba(args);
        Running::of(command.env("SIMBA_URL", &self.url).env("SIMBA_SESSION__LEASE_DURATION", "10m"))
    }

    fn call(&self, key: &str, flags: &[&str], work: &str) -> Running {
        self.simba(&[&["run", "migrate", "--once", key, "--connect-timeout=80s", "-c", work], flags].concat())
    }

    /// Returns when its command works.
    fn owner(&self, key: &str, flags: &[&str]) -> Running {
        let before = self.runs();
        self.call(key, flags, SLOW_WORK).until("the work", || self.runs() > before)
    }

    fn waiter(&self, key: &str, work: &str) -> Running {
        let waiter = self.call(key, &["--wait", "--renew=2s"], work);
        waiter.until_it_says("waiting: ");
        waiter
    }

    fn finish_work(&self) {
        fs::write(self.sandbox.path("go"), "").unwrap();
    }

    fn runs(&self) -> usize {
        self.sandbox.read("runs").lines().count()
    }

    fn outcome(&self) -> Value {
        serde_json::from_str::<Value>(&self.sandbox.read("result")).unwrap()["outcome"].take()
    }

    #[track_caller]
    fn assert_runs(&self, key: &str) {
        let before = self.runs();
        let ran = self.call(key, &["--wait"], WORK).wait();
        assert_eq!((ran.code, self.runs()), (Some(0), before + 1), "{ran:?}");
    }

    #[track_caller]
    fn assert_skips(&self, key: &str) {
        let before = self.runs();
        assert_exit(self.call(key, &[], WORK), 0, "is already done");
        assert_eq!(self.runs(), before);
    }
}

#[track_caller]
fn assert_exit(caller: Running, code: i32, message: &str) -> Ran {
    let ran = caller.wait();
    assert!(ran.code == Some(code) && ran.err.contains(message), "expected {code} and {message:?}: {ran:?}");
    ran
}

#[test]
fn each_release_of_each_name_runs_once() {
    let site = MigrationCallers::new();
    let image = format!("registry.example:5000/team/app:1.2@sha256:{}", "0f".repeat(32));
    let long = ["1", "2"].map(|end| "é".repeat(20_000) + end);
    let keys = ["v1", "V1", "v1.2.3+build.5", "release/2027-01", &image, &long[0], &long[1]];

    for key in keys {
        site.assert_runs(key);
    }
    for key in keys {
        site.assert_skips(key);
    }

    for others in [&["other", "--once=v1"][..], &["migratev", "--once=1"], &["migrate"]] {
        assert_exit(site.simba(&[&["run", "-c", WORK], others].concat()), 0, "");
    }
    assert_eq!(site.runs(), keys.len() + 3);
}

#[test]
fn a_skip_needs_no_lock_and_says_when_and_where_the_key_ran() {
    let site = MigrationCallers::new();
    let before = jiff::Timestamp::now().as_second();
    assert_exit(site.call("v1", &["--node=web-1", "--result-file=result"], WORK), 0, "");
    let after = jiff::Timestamp::now().as_second();
    assert_eq!(site.outcome(), "ran");

    let owner = site.owner("v2", &[]);
    let skip = site.call("v1", &["--wait", "--result-file=result"], WORK);
    let skip = assert_exit(skip, 0, "\"migrate\" is already done for \"v1\": it succeeded on web-1 at ");
    let at: jiff::Timestamp = skip.err.split_whitespace().last().unwrap().parse().unwrap();
    assert!((before..=after).contains(&at.as_second()), "{skip:?}");
    assert_eq!(site.outcome(), "already_done");

    assert_exit(site.call("v3", &[], WORK), 75, "add --wait 30s to wait\n");
    assert_exit(site.simba(&["run", "migrate", "-c", WORK]), 75, "is held by");
    site.finish_work();
    assert_exit(owner, 0, "");

    assert_exit(site.simba(&["drain"]), 0, "");
    site.assert_skips("v1");
    assert_exit(site.call("v3", &[], WORK), 75, "drained");
    assert_eq!(site.runs(), 2);
}

#[test]
fn doubtful_keys_and_flags_are_refused_before_the_work() {
    let site = MigrationCallers::new();
    for key in ["", "v 1", "v1\n", "v\u{a0}1", "$RELEASE", "a(", "a)", "a{", "a}", "%i"] {
        assert_exit(site.call(key, &[], WORK), 64, "the key ");
    }
    for flag in
        ["--key=a", "--slots=2", "--hold-at-least=1s", "--on-loss=notify", "--busy-ok", "--busy-exit-code=0"]
    {
        assert_exit(site.call("v1", &[flag], WORK), 64, "cannot ");
    }

    // What a shell makes of an empty variable without quotes.
    assert_exit(site.simba(&["run", "migrate", "--once", "--wait", "-c", WORK]), 64, "a value is required");
    assert_exit(site.call("v1", &["--url=memory:"], WORK), 69, "forgets the key");
    assert_eq!(site.runs(), 0);
}

#[test]
fn waiters_try_in_turn_until_one_succeeds() {
    let site = MigrationCallers::new();
    let owner = site.owner("v1", &[]);
    let waiters =
        [(); 3].map(|()| site.waiter("v1", "echo run >> runs; [ $(wc -l < runs) -ge 3 ] || exit 3"));
    owner.end();

    let mut codes = waiters.map(|waiter| waiter.wait().code);
    codes.sort();
    assert_eq!((codes, site.runs()), ([Some(0), Some(0), Some(3)], 3));
}

#[test]
fn a_stopped_command_is_not_done_although_it_exits_with_0() {
    let site = MigrationCallers::new();
    let owner = site.owner("v1", &["--result-file=result"]);
    owner.signal(Signal::TERM);
    assert_exit(owner, 143, "\"v1\" is not done");
    assert_eq!(site.outcome(), "unrecorded");

    assert_exit(site.call("v1", &["--max-run=300ms"], SLOW_WORK), 124, "--max-run");
    site.assert_runs("v1");
}

/// As under systemd, the signal goes to each process.
#[test]
fn a_signal_counts_even_if_the_command_has_exited_first() {
    let site = MigrationCallers::new();
    let owner = site.owner("v1", &[]);
    owner.freeze();
    owner.signal(Signal::TERM);
    send(site.sandbox.read("pid").trim().parse().unwrap(), Signal::TERM);
    until("the guard's exit", || site.sandbox.processes_of("migrate").is_empty().then_some(()));

    owner.signal(Signal::CONT);
    assert_exit(owner, 143, "\"v1\" is not done");
    site.assert_runs("v1");
}

/// The list of processes shows it as a zombie.
#[test]
fn a_terminated_child_counts_although_its_first_thread_has_exited() {
    let work = "cc -pthread -o child -x c - <<END || exit 3
#include <pthread.h>
#include <unistd.h>
void *work(void *unused) { sleep(600); return unused; }
int main(void) { pthread_t thread; pthread_create(&thread, 0, work, 0); pthread_exit(0); }
END
./child &";
    assert_exit(
        MigrationCallers::new().call("v1", &[NO_WAIT], work),
        79,
        "terminated its background processes",
    );
}

#[test]
fn a_command_whose_children_were_terminated_is_not_done() {
    side_by_side(["sleep 600 &", "trap '' TERM; sleep 600 &"], |work| {
        let site = MigrationCallers::new();
        assert_exit(
            site.call("v1", &[NO_WAIT, "--kill-after=500ms"], work),
            79,
            "terminated its background processes",
        );
        assert_exit(
            site.simba(&["run", "migrate", LONG_LEASE, NO_WAIT, "--kill-after=500ms", "-c", work]),
            0,
            "",
        );

        assert_exit(site.call("v1", &["--wait-for-children"], "(sleep 0.5; echo run >> runs) &"), 0, "");
        assert_eq!(site.runs(), 1);
        site.assert_skips("v1");
    });
}

#[cfg(not(simba_portable))]
#[test]
fn a_key_is_done_only_if_each_leftover_process_succeeds() {
    let cases = [
        ("(sleep 1; echo run >> runs) &", 0),
        ("setsid sh -c 'sleep 1; echo run >> runs' &", 0),
        ("sleep 600 & echo run >> runs; kill $!", 0),
        ("(sleep 1; exit 3) &", 79),
        ("setsid sh -c 'sleep 1; exit 3' &", 79),
        ("setsid sh -c 'sleep 1; kill -KILL $$' &", 79),
    ];
    side_by_side(cases, |(work, code)| {
        let site = MigrationCallers::new();
        let said = if code == 0 { "" } else { "one of its background processes failed" };
        assert_exit(site.call("v1", &[], work), code, said);

        assert_exit(site.call("v1", &[], WORK), 0, if code == 0 { "is already done" } else { "" });
        assert_eq!(site.runs(), 1, "{work}");
    });
}

#[cfg(not(simba_portable))]
#[test]
fn a_daemon_that_outlasts_a_lease_duration_fails_the_key() {
    let site = MigrationCallers::new();
    let call = site.simba(&["run", "migrate", "--once=v1", "--lease=10s", "-c", "setsid sleep 600 &"]);
    assert_exit(call, 79, "terminated its background processes");
}

#[cfg(simba_portable)]
#[test]
fn a_leftover_process_whose_exit_code_is_invisible_fails_the_key() {
    let call = MigrationCallers::new();
    assert_exit(call.call("v1", &[], "sleep 600 &"), 79, "terminated its background processes");
}

#[test]
fn each_leftover_process_is_named_whether_it_is_terminated_or_awaited() {
    let site = MigrationCallers::new();
    let work = "for n in 1 2 3 4 5 6 7; do setsid sleep 600 > /dev/null 2>&1 & echo $!; done > helpers";
    let assert_named = |ran: &Ran| {
        let helpers = site.sandbox.read("helpers");
        let named = helpers.lines().filter(|pid| ran.err.contains(&format!("process {pid})")));
        assert_eq!(named.count(), 7, "{ran:?}");
    };

    let failed = assert_exit(site.call("v1", &["--quiet", NO_WAIT], work), 79, "stop them in your script");
    assert_named(&failed);
    assert!(!failed.err.contains("--wait-for-children"), "{failed:?}");

    let waiting = site.call("v1", &["--quiet", "--wait-for-children"], work);
    waiting.until_it_says("has exited; waiting for ");
    for pid in site.sandbox.read("helpers").lines() {
        send(pid.parse().unwrap(), Signal::TERM);
    }
    assert_named(&assert_exit(waiting, 0, "stop it in your script"));
}

#[test]
fn a_key_that_never_changes_is_refused() {
    let site = MigrationCallers::new();
    let images = ["app:latest", "app:stable", "app:", "host:5000/app:None", "app@", "app:1.0-snapshot"];
    let branches = ["refs/heads/main", "origin/master", "refs/remotes/origin/HEAD", "refs/tags/nightly"];
    for key in [&["latest", "null", "HEAD", "1.4-SNAPSHOT"][..], &images, &branches].concat() {
        assert_exit(site.call(key, &[], WORK), 64, "never changes");
    }

    let changing = [
        "v1",
        "latest-3",
        "app:latest@sha256:0f",
        "main:v1",
        "refs/tags/v1",
        "refs/heads/main-0f3c",
        "1.4-SNAPSHOT-0f3c",
    ];
    for key in changing {
        assert_exit(site.call(key, &[], WORK), 0, "");
    }
    assert_eq!(site.runs(), changing.len());
}
