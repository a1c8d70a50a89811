//! What a new user sees first: the log of an idle job, the sample jobs file, and advice on mistakes in files.

use std::fs;

use crate::{
    cron::write,
    sandbox::{CliSandbox, LONG_CALL_TIMEOUT, LONG_LEASE, side_by_side},
};

#[test]
fn the_log_says_who_leads_and_when_the_next_run_is() {
    let commands: [&[&str]; 2] =
        [&["every", "a", "--cron=0 3 29 2 *", "--tz=Asia/Tokyo", "-c", "true"], &["cron", "jobs.toml"]];

    side_by_side(commands, |command| {
        let sandbox = CliSandbox::new();
        write(&sandbox, "[jobs.a]\ncron = '0 3 29 2 *'\ntz = 'Asia/Tokyo'\ncommand = 'true'");
        let start =
            |node| sandbox.spawn(&[command, &[LONG_LEASE, LONG_CALL_TIMEOUT, "--node", node]].concat());

        let first = start("web-1");
        first.until_it_says("leading");
        first.until_it_says("-02-29T03:00:00+09:00");

        let second = start("web-2");
        second.until_it_says("web-1 leads, next run at");
        assert!(!second.err().contains("leading"));

        first.end();
        second.until_it_says("leading");
    });
}

#[test]
fn the_jobs_file_in_the_help_is_valid() {
    let sandbox = CliSandbox::new();
    let help = sandbox.run(&["cron", "-h"]).out;
    let (_, rest) = help.split_once("A jobs file:").unwrap();
    write(&sandbox, rest.split_once("Examples:").unwrap().0);

    assert_eq!(sandbox.run(&["cron", "jobs.toml", "--check", "--json"]).json()["jobs"][0]["name"], "backup");
}

#[test]
fn a_mistake_in_a_file_gets_its_remedy() {
    let sandbox = CliSandbox::new();
    write(&sandbox, "[jobs.upload]\nafter = 'dump'\ncommand = 'true'");
    let check = sandbox.run(&["cron", "jobs.toml", "--check"]);
    assert!(check.err.contains("first && second"), "{check:?}");

    for (key, remedy) in [("hosts = ['a']", "enabled = false"), ("env_file = 'a'", "set -a")] {
        write(&sandbox, &format!("[jobs.upload]\nevery = '1h'\ncommand = 'true'\n{key}"));
        let check = sandbox.run(&["cron", "jobs.toml", "--check"]);
        assert!(check.err.contains(remedy), "{check:?}");
    }

    fs::rename(sandbox.path("jobs.toml"), sandbox.path("simba.toml")).unwrap();
    let status = sandbox.run(&["status", "--config=simba.toml"]);
    assert!(status.code == Some(64) && status.err.contains("simba cron jobs.toml"), "{status:?}");
}

#[test]
fn a_script_that_cannot_start_gets_its_remedy() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("charge"), "#!/bin/sh\n").unwrap();

    for (program, code, remedy) in [("charge", 127, "put ./ before"), ("./charge", 126, "chmod +x")] {
        let run = sandbox.run(&["run", "job", LONG_LEASE, LONG_CALL_TIMEOUT, "--", program]);
        assert!(run.code == Some(code) && run.err.contains(remedy), "{run:?}");
    }
}
