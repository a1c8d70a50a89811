//! Ways out of the guard: what a command leaves running, in all the shapes in which `/proc` shows it badly or not at all.
//! One checker: when `simba run` has ended, and the lease is free, nothing writes any more.

use std::{fs, thread, time::Duration};

use crate::{
    guard::last_stamp,
    stage::{Stage, now_ns},
};

/// Writes the time into a file for ever, after it has tried to get away. In C, since a shell has no threads and forks slowly.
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

/// How long the command wrote on after `simba run` had ended, if it did.
fn outlived(stage: &Stage, line: &str) -> Option<Duration> {
    let ran = stage.run(&["run", "out", "--lease", "10s", "--kill-after", "300ms", "-q", "-c", line]);
    let returned = now_ns();
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
    thread::sleep(Duration::from_millis(100));
    last_stamp(stage).checked_sub(returned).map(Duration::from_nanos)
}

/// The kernel cuts a name after 15 bytes, here in the midst of the last letter.
const CUT: &str = "cp escape lohnabrechnungä; setsid ./lohnabrechnungä plain log & sleep 0.2";

/// Runs each line so many times.
fn nothing_escapes(lines: &[(&str, u32)]) {
    let stage = Stage::new();
    stage.compile("escape", PROGRAM);
    for (line, times) in lines {
        drop(fs::remove_file(stage.path("log")));
        for time in 0..*times {
            assert_eq!(outlived(&stage, line), None, "{line}, run {time}");
        }
        assert!(last_stamp(&stage) > 0 || *times > 1, "{line}: it ran");
    }
}

const CHAIN: &str = "exec ./escape chain log";
const DAEMON: &str = "exec ./escape daemon log";

#[test]
fn nothing_gets_away_from_the_guard() {
    nothing_escapes(&[(CUT, 1), ("setsid ./escape headless log & sleep 0.1", 1), (CHAIN, 1), (DAEMON, 5)]);
}

mod thorough {
    /// Together they make zombies faster than the guard reads `/proc`.
    #[test]
    fn many_chains_do_not_keep_the_guard_from_its_deadline() {
        super::nothing_escapes(&[("for _ in $(seq 12); do ./escape chain log & done; sleep 0.1", 1)]);
    }

    /// These two depend on the instant at which the guard looks.
    #[test]
    fn nothing_gets_away_from_the_guard_however_often() {
        super::nothing_escapes(&[(super::CHAIN, 3), (super::DAEMON, 25)]);
    }
}
