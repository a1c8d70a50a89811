//! How a guard finds the processes of its command.

use std::collections::BTreeSet;

use crate::sandbox::{CliSandbox, LONG_LEASE, NO_WAIT};

/// Logs each directory that a process lists.
const LOG_LISTINGS: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>

void *opendir(const char *path) {
    FILE *log = fopen("listed", "a");
    fprintf(log, "%s\n", path);
    fclose(log);
    return ((void *(*)(const char *))dlsym(RTLD_NEXT, "opendir"))(path);
}
"#;

/// Runs a script from its second thread, and survives TERM.
const THREADED: &str = r#"
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>

static void survive(int signal) {}
static void *run(void *script) { exit(system(script)); }

int main(int count, char **given) {
    pthread_t thread;
    signal(SIGTERM, survive);
    pthread_create(&thread, 0, run, given[1]);
    pthread_join(thread, 0);
}
"#;

/// Otherwise hundreds of guards with one deadline would keep each other from it.
#[test]
fn a_kill_does_not_list_the_processes_of_the_host() {
    let sandbox = CliSandbox::new();
    std::fs::write(sandbox.path("log.c"), LOG_LISTINGS).unwrap();
    let mut cc = std::process::Command::new("cc");
    cc.args(["-shared", "-fPIC", "-o", "log.so", "log.c", "-ldl"]).current_dir(sandbox.directory());
    assert!(cc.status().unwrap().success());

    let script = "trap '' TERM; sleep 600 & setsid sleep 600 &";
    let mut simba =
        sandbox.simba(&["run", "export", LONG_LEASE, NO_WAIT, "--kill-after=300ms", "-c", script]);
    assert!(simba.env("LD_PRELOAD", sandbox.path("log.so")).output().unwrap().status.success());
    assert_eq!(sandbox.processes_of("export"), [0_u32; 0]);

    let listed = sandbox.read("listed");
    let listed: BTreeSet<_> = listed.lines().collect();
    assert!(!listed.contains("/proc"), "{listed:?}");
    assert!(listed.iter().any(|path| path.ends_with("/task")), "{listed:?}");
}

#[test]
fn the_child_of_any_thread_gets_the_stop_signal() {
    let sandbox = CliSandbox::new();
    sandbox.compile("threaded", THREADED);

    let worker = "trap \"echo TERM > got; exit\" TERM; : > ready; while :; do sleep 0.05; done";
    let script = format!("./threaded '{worker}' & until test -e ready; do sleep 0.02; done");
    sandbox.run(&["run", "export", LONG_LEASE, NO_WAIT, "--kill-after=30s", "-c", &script]);

    assert_eq!(sandbox.read("got"), "TERM\n");
}
