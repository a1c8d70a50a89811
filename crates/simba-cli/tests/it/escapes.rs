//! Ways out of the guard: what a command leaves running, in all the shapes in which `/proc` shows it badly or
//! not at all. One checker: when `simba run` has ended, and the lease is free, no process of the command is
//! left.

use std::fs::{self, File};

use rustix::fs::{FlockOperation, flock};

use crate::{
    guard::last_stamp,
    sandbox::{CliSandbox, LONG_LEASE, NO_WAIT},
};

/// Writes the time into a file for ever, after it has tried to get away. In C, since a shell has no threads
/// and forks slowly.
const PROGRAM: &str = r#"
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static void stamp(const char *log) {
    struct timespec now;
    char line[40];
    clock_gettime(CLOCK_BOOTTIME, &now);
    int length = snprintf(line, sizeof line, "%lld.%02ld\n", (long long)now.tv_sec, now.tv_nsec / 10000000);
    int file = open(log, O_WRONLY | O_APPEND | O_CREAT, 0600);
    if (write(file, line, length) != length) _exit(1);
    close(file);
}

static void *go_on(void *log) {
    for (;;) { stamp(log); usleep(5000); }
}

int main(int count, char **given) {
    const char *way = given[1];
    char *log = given[count - 1];
    if (!strcmp(way, "headless")) {
        pthread_t thread;
        pthread_create(&thread, 0, go_on, log);
        pthread_exit(0);
    }
    if (!strcmp(way, "daemon")) {
        if (fork()) _exit(0);
        setsid();
        if (fork()) _exit(0);
    }
    if (!strcmp(way, "chain")) {
        signal(SIGTERM, SIG_IGN);
        for (;;) { stamp(log); usleep(300); if (fork()) _exit(0); }
    }
    go_on(log);
}
"#;

/// Whether a process of the command outlives `simba run`. Each one inherits a file lock, which is free only
/// when all have exited.
fn is_outlived(sandbox: &CliSandbox, line: &str) -> bool {
    let line = format!("exec 9> lock; flock 9 || exit; {line}");
    let ran = sandbox.run(&["run", "out", LONG_LEASE, NO_WAIT, "--kill-after", "300ms", "-q", "-c", &line]);
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
    let is_locked =
        flock(File::open(sandbox.path("lock")).expect("a file"), FlockOperation::NonBlockingLockExclusive)
            .is_err();
    // A test that forks just now would hold our lock for a moment.
    fs::remove_file(sandbox.path("lock")).expect("a file");
    is_locked
}

/// The kernel cuts a name after 15 bytes, here in the midst of the last letter.
const CUT: &str = "cp escape lohnabrechnungä; setsid ./lohnabrechnungä plain log & BEGUN";

/// Runs each line so many times. `BEGUN` in a line waits for the first write.
fn nothing_escapes(lines: &[(&str, u32)]) {
    let sandbox = CliSandbox::new();
    sandbox.compile("escape", PROGRAM);
    for (line, times) in lines {
        let line = line.replace("BEGUN", "until test -s log; do sleep 0.02; done");
        drop(fs::remove_file(sandbox.path("log")));
        for time in 0..*times {
            assert!(!is_outlived(&sandbox, &line), "{line}, run {time}");
        }
        assert!(last_stamp(&sandbox) > 0 || *times > 1, "{line}: it ran");
    }
}

const CHAIN: &str = "exec ./escape chain log";
const DAEMON: &str = "exec ./escape daemon log";

// Guarantee: When the lease is lost, the command and everything that it started have exited before the
// deadline, even if they ignore TERM.
#[cfg(not(simba_portable))]
#[test]
fn nothing_gets_away_from_the_guard() {
    nothing_escapes(&[(CUT, 1), ("setsid ./escape headless log & BEGUN", 1), (CHAIN, 1), (DAEMON, 5)]);
}

#[cfg(simba_portable)]
#[test]
fn only_a_process_that_leaves_the_group_gets_away() {
    nothing_escapes(&[("./escape headless log & BEGUN", 1), (CHAIN, 1)]);
    // It exits with the sandbox's directory.
    let daemon = "setsid -f sh -c 'touch left; while test -e left; do sleep 0.05; done'";
    assert!(is_outlived(&CliSandbox::new(), &format!("{daemon}; until test -e left; do sleep 0.02; done")));
}

#[cfg(not(simba_portable))]
mod thorough {
    /// Together they make zombies faster than the guard reads `/proc`.
    #[test]
    fn many_chains_do_not_keep_the_guard_from_its_deadline() {
        super::nothing_escapes(&[("for _ in $(seq 12); do ./escape chain log & done; BEGUN", 1)]);
    }

    /// These two depend on the instant at which the guard looks.
    #[test]
    fn nothing_gets_away_from_the_guard_however_often() {
        super::nothing_escapes(&[(super::CHAIN, 3), (super::DAEMON, 25)]);
    }
}
