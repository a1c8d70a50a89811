//! `--result-file`: what became of a run, for programs.

use std::{
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    process::Command,
};

use rustix::{
    fs::{Mode, OFlags, open},
    process::Signal,
};
use simba_services::free_port;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN};

/// What became of a run stands in a file, whatever the exit code means.
#[test]
fn the_result_of_a_run_is_written_to_a_file() {
    let sandbox = CliSandbox::new();
    let path = sandbox.path("result");
    let file = path.to_str().expect("text").to_owned();
    let read = || -> serde_json::Value {
        serde_json::from_str(&fs::read_to_string(&path).expect("a result")).expect("JSON")
    };
    let ran = sandbox.run(&["run", "job", "--result-file", &file, "--", "sh", "-c", "exit 75"]);
    assert_eq!(ran.code, Some(75), "{ran:?}");
    let result = read();
    assert_eq!(
        (&result["outcome"], &result["exit"], &result["token"]),
        (&"ran".into(), &75.into(), &"1".into())
    );

    let holder = sandbox.spawn(&["run", "job", "--", "sleep", "60"]);
    sandbox.until_held("job");
    assert_eq!(sandbox.run(&["run", "job", "--result-file", &file, "--", "true"]).code, Some(75));
    assert_eq!((&read()["outcome"], &read()["token"]), (&"busy".into(), &serde_json::Value::Null));
    drop(holder);

    let long =
        sandbox.run(&["run", "other", "--result-file", &file, "--max-run", "100ms", "--", "sleep", "60"]);
    assert_eq!(long.code, Some(124), "{long:?}");
    assert_eq!(read()["outcome"], "too_long");
    let lost = sandbox.spawn(&[
        "run",
        "lost",
        LONG_LEASE,
        OFTEN,
        "--wait=80s",
        "--result-file",
        &file,
        "-c",
        "touch begun; sleep 600",
    ]);
    sandbox.until_there("begun");
    sandbox.force_release("lost");
    assert_eq!(lost.wait().code, Some(79));
    assert_eq!((&read()["outcome"], &read()["reason"]), (&"lost".into(), &"taken_over".into()));
    let touched = sandbox.path("touched").display().to_string();
    let nowhere = sandbox.run(&["run", "job2", "--result-file", "/nowhere/result", "--", "touch", &touched]);
    assert_eq!(nowhere.code, Some(64), "{nowhere:?}");
    assert!(!sandbox.path("touched").exists(), "it is told before anything has run");
    let left = fs::read_dir(sandbox.directory()).expect("a directory").flatten();
    assert!(
        left.filter(|entry| entry.file_name().to_string_lossy().starts_with("result.")).count() == 0,
        "no parts"
    );
}

/// A raised token ends the term in order. The command may have been in the middle of its work, whatever it
/// exits with.
#[test]
fn a_run_that_a_raised_token_ends_is_lost() {
    let sandbox = CliSandbox::new();
    let polite = "trap 'exit 0' TERM; touch begun; while :; do sleep 0.1; done";
    let args = ["run", "pay", LONG_LEASE, OFTEN, "--wait=80s", "--result-file", "result", "-c", polite];
    let pay = sandbox.spawn(&args);
    sandbox.until_there("begun");
    assert_eq!(sandbox.run(&["tokens", "raise", "pay", "--above", "100"]).code, Some(0));
    let pay = pay.wait();
    assert_eq!(pay.code, Some(79), "{pay:?}");
    assert!(pay.err.contains("terminated the command (a higher fencing token has been issued"), "{pay:?}");
    let result = fs::read_to_string(sandbox.path("result")).expect("a result");
    assert!(result.contains("\"lost\"") && result.contains("\"stepped_down\""), "{result}");
}

/// What it writes to stays what it is; and what an earlier run left there is gone before this one begins.
#[test]
fn the_file_of_a_result_keeps_its_kind_its_place_and_its_mode() {
    let sandbox = CliSandbox::new();
    let [real, link, pipe] =
        ["real", "link", "pipe"].map(|name| sandbox.path(name).to_str().expect("text").to_owned());
    fs::write(&real, "").expect("a file");
    fs::set_permissions(&real, fs::Permissions::from_mode(0o600)).expect("a mode");
    symlink(&real, &link).expect("a link");
    assert_eq!(sandbox.run(&["run", "a", "--result-file", &link, "--", "true"]).code, Some(0));
    assert!(fs::symlink_metadata(&link).expect("a link").is_symlink());
    assert_eq!(fs::metadata(&real).expect("a file").permissions().mode() & 0o777, 0o600);
    assert!(fs::read_to_string(&real).expect("a result").contains("\"ran\""));

    let nobody = format!("redis://127.0.0.1:{}", free_port());
    let away = ["--url", &nobody, "--connect-timeout", "200ms", "--", "true"];
    assert_eq!(sandbox.run(&[&["run", "a", "--result-file", &real][..], &away].concat()).code, Some(69));
    assert!(fs::read_to_string(&real).expect("a result").contains("\"not_run\""), "nothing of the last run");

    assert!(Command::new("mkfifo").arg(&pipe).status().expect("it runs").success());
    for (what, word) in [(&["--", "true"][..], "\"ran\""), (&away, "\"not_run\"")] {
        let reader =
            open(&pipe, OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).expect("a pipe");
        sandbox.run(&[&["run", "a", "--result-file", &pipe], what].concat());
        assert!(std::io::read_to_string(fs::File::from(reader)).expect("a result").contains(word), "{word}");
    }
    let unread = sandbox.run(&["run", "a", "--result-file", &pipe, "--", "true"]);
    assert_eq!(unread.code, Some(0), "nobody is waited for: {unread:?}");
    let directory = sandbox.directory().to_str().expect("text").to_owned();
    let refused = sandbox.run(&["run", "a", "--result-file", &directory, "--", "true"]);
    assert_eq!(refused.code, Some(64), "{refused:?}");
}

/// Nobody knows how a run has ended whose keeper was killed. If its result said that nothing has run,
/// somebody would run it again.
#[test]
fn a_run_whose_keeper_was_killed_is_unfinished() {
    let sandbox = CliSandbox::new();
    let keeper = sandbox.spawn(&["run", "a", "--result-file", "result", "-c", "touch begun; sleep 60"]);
    sandbox.until_there("begun");
    keeper.signal(Signal::KILL);
    keeper.wait();
    let result = sandbox.read("result");
    assert!(result.contains("\"unfinished\"") && result.contains("\"token\":\"1\""), "{result}");
}

/// A command line that is refused leaves no earlier result, which would be taken for that of this run.
#[test]
fn a_run_that_is_refused_says_that_nothing_has_run() {
    let sandbox = CliSandbox::new();
    for wrong in [
        &["--lease", "5"][..],
        &["--stop-signal", "FOO"],
        &["--kill-after", "20s"],
        &["--max-run", "0s"],
        &["--url", "foo"],
        &["--config", "missing.toml"],
        &["--no-such-flag"],
    ] {
        let run = |more: &[&str]| {
            sandbox.run(&[&["run", "a", "--result-file=result"], more, &["--", "true"]].concat())
        };
        assert_eq!(run(&[]).code, Some(0));

        let refused = run(wrong);
        std::assert_matches!(refused.code, Some(64 | 78), "{refused:?}");
        let result = fs::read_to_string(sandbox.path("result")).expect("a result");
        assert!(result.contains("\"not_run\""), "{wrong:?}: {result}");
    }
}

#[test]
fn a_result_goes_where_a_link_leads_and_over_nothing_else() {
    let sandbox = CliSandbox::new();
    symlink("later", sandbox.path("link")).expect("a link");
    assert_eq!(sandbox.run(&["run", "a", "--result-file", "link", "--", "true"]).code, Some(0));
    assert!(fs::read_to_string(sandbox.path("later")).expect("a result").contains("\"ran\""));
    let slip = sandbox.run(&["run", "a", "--result-file", "simba.db", "--", "true"]);
    assert_eq!((slip.code, slip.err.contains("not a result file")), (Some(64), true), "{slip:?}");
    // The file was left out, and the command's is taken for it; or the flag was the command's own.
    fs::write(sandbox.path("backup.sh"), "true\n").expect("a file");
    for line in [&["--result-file", "./backup.sh"][..], &["./backup.sh", "--result-file", "backup.sh"]] {
        assert_eq!(sandbox.run(&[&["run", "a"], line].concat()).code, Some(64), "{line:?}");
        assert_eq!(fs::read_to_string(sandbox.path("backup.sh")).expect("a file"), "true\n", "{line:?}");
    }
    assert_eq!(sandbox.run(&["run", "a", "--result-file", "--wait", "5s", "--", "true"]).code, Some(64));
    assert!(!sandbox.path("--wait").exists());
    assert_eq!(sandbox.run(&["run", "a", "--", "sh", "-c", "test $SIMBA_TOKEN = 2"]).code, Some(0));
}
