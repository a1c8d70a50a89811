//! What a command sees of its term, and calls of `simba` from inside it.

use std::fs;

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, Running, until};

// Guarantee: `simba check` asks the process that holds the lease, also where no directory is writable. No
// answer means no.
/// A command asks whether its term is valid; the answer needs no store.
#[test]
fn check_tells_whether_the_term_is_valid() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    let line = format!(
        "{simba} check || exit 1; {simba} check --min 1s || exit 2; test -S $SIMBA_TERM_SOCK || exit 3; \
         {simba} check --min 1h; echo $?"
    );
    let ran = sandbox.run(&["run", "job", "-c", &line]);
    assert_eq!((ran.code, ran.out.as_str()), (Some(0), "79\n"), "{ran:?}");
    assert!(ran.err.contains("less than the required 1h"), "{ran:?}");
    assert_eq!(ran.err.matches("ask for at most 9.7").count(), 1, "{ran:?}");

    // The keeper is frozen: nobody answers, and that is a no. The guard ends the command before the deadline
    // anyway.
    let mark = sandbox.path("mark");
    let line = format!(
        "touch {0}.ready; while ! test -e {0}; do sleep 0.02; done; {simba} check; echo $? > {0}.code; sleep 60",
        mark.display()
    );
    let keeper = sandbox.spawn(&["run", "job", LONG_LEASE, "-c", &line]);
    until("it runs", || sandbox.path("mark.ready").exists().then_some(()));
    keeper.signal(Signal::STOP);
    fs::write(&mark, "").expect("a mark");
    let code = until("an answer", || {
        fs::read_to_string(sandbox.path("mark.code")).ok().filter(|code| code.ends_with('\n'))
    });
    assert_eq!(code, "79\n");
    keeper.signal(Signal::CONT);
    assert_eq!(keeper.end().code, Some(143));

    let outside = sandbox.run(&["check"]);
    assert_eq!(outside.code, Some(64), "{outside:?}");
    assert!(outside.err.contains("SIMBA_TERM_SOCK is not set"), "{outside:?}");
}

// Guarantee: The command sees its lease and token, and no password.
/// The command sees its term, and not the store's URL unless it is to.
#[test]
fn the_command_sees_its_term() {
    let sandbox = CliSandbox::new();
    let shown = sandbox.run(&["run", "job", "--node", "web-2", "--namespace", "prod", "--", "env"]);
    for line in ["SIMBA_LEASE=job", "SIMBA_TOKEN=1", "SIMBA_NODE=web-2", "SIMBA_NAMESPACE=prod"] {
        assert!(shown.out.lines().any(|l| l == line), "{line} in {}", shown.out);
    }
    assert!(shown.out.contains("SIMBA_URL=\n"), "{}", shown.out);
    let shown = sandbox.run(&["run", "job", "--keep-url", "--", "env"]);
    assert!(shown.out.contains("SIMBA_URL=sqlite:"), "{}", shown.out);
    // Another namespace is another lease.
    let holder = sandbox.spawn(&["run", "job", "--", "sleep", "600"]);
    sandbox.until_held("job");
    assert_eq!(sandbox.run(&["run", "job", "--namespace", "prod", "--", "true"]).code, Some(0));
    drop(holder);
}

/// A container may have no writable directory but that of the store.
#[test]
fn check_needs_no_directory() {
    let sandbox = CliSandbox::new();
    let line = format!("{} check", env!("CARGO_BIN_EXE_simba"));
    // Not even root can make a directory there.
    let ran = Running::of(sandbox.simba(&["run", "job", "-c", &line]).env("TMPDIR", "/proc")).wait();
    assert_eq!(ran.code, Some(0), "{ran:?}");
}

// Guarantee: A `simba` inside a command of `simba` needs the store's URL, so it never uses another store by
// accident.
/// A command that calls `simba` itself does not take the store of its own host for that of all.
#[test]
fn a_call_within_a_command_needs_the_stores_url() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    let inner = format!("{simba} run inner -- true");
    let refused = sandbox.run(&["run", "outer", "-c", &inner]);
    assert_eq!((refused.code, refused.err.contains("--keep-url")), (Some(64), true), "{refused:?}");
    assert_eq!(sandbox.run(&["run", "outer", "--keep-url", "-c", &inner]).code, Some(0));
    let named = format!("{simba} run inner --url sqlite:other.db -- true");
    assert_eq!(sandbox.run(&["run", "outer", "-c", &named]).code, Some(0));
}

#[test]
fn a_call_within_a_command_never_falls_back_to_a_private_store() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("shared.toml"), "url = 'sqlite:shared.db'").unwrap();

    for (outer, inner, code) in [
        ("--config=shared.toml", "run job -- true", 64),
        ("--config=shared.toml", "who job", 64),
        ("--config=shared.toml", "run job --config=shared.toml -- true", 75),
        ("--config=shared.toml", "health --timeout=60s", 0),
    ] {
        let line = format!("{} {inner}; echo $?", env!("CARGO_BIN_EXE_simba"));
        let ran = Running::of(&mut sandbox.simba_without_url(&["run", "job", outer, "-c", &line])).wait();
        assert_eq!(ran.out.trim(), code.to_string(), "{outer}, {inner}: {ran:?}");
    }
}
