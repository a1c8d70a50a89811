//! `simba run`: taking a lease, and what reaches the command.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, Running, now_ns, until};

// Guarantee: `simba run` reports a held lease with its holder, its token and the time left.
/// Two shells: the second is told who holds the lease, and the next run has the next token.
#[test]
fn run_takes_holds_and_releases() {
    let sandbox = CliSandbox::new();
    let line = "echo token $SIMBA_TOKEN; until test -e go; do sleep 0.05; done";
    let first = sandbox.spawn(&["run", "job", "-c", line]);
    sandbox.until_held("job");

    let busy = sandbox.run(&["run", "job", "--", "true"]);
    assert_eq!(busy.code, Some(75), "{busy:?}");
    let pid = first.pid();
    assert!(busy.err.contains(&format!("(pid {pid})")), "names the holder: {busy:?}");
    assert!(busy.err.contains("token 1") && busy.err.contains("unless renewed"), "{busy:?}");
    assert!(busy.err.contains("--wait"), "says what to do: {busy:?}");
    assert_eq!(sandbox.run(&["run", "job", "--busy-exit-code", "9", "--", "true"]).code, Some(9));

    let status = sandbox.run(&["status", "-o", "json"]);
    let json = status.json();
    assert_eq!(json["leases"][0]["token"], "1", "a token is text: {}", status.out);
    assert_eq!(json["leases"][0]["owner"]["pid"], pid);
    assert_eq!(sandbox.run(&["who", "job", "--field", "token"]).out, "1\n");

    // Waiting: it gets the lease when the first is done, with the next token.
    fs::write(sandbox.path("go"), "").expect("a file");
    let second =
        sandbox.run(&["run", "job", "--wait", "80s", "--", "sh", "-c", "echo token $SIMBA_TOKEN; exit 7"]);
    assert_eq!((second.code, second.out.as_str()), (Some(7), "token 2\n"), "{second:?}");
    let first = first.wait();
    assert_eq!((first.code, first.out.as_str()), (Some(0), "token 1\n"), "{first:?}");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(1), "free");
}

/// A wait has its limit, and says who held the lease. Where a busy lease is no error, nothing is said.
#[test]
fn a_wait_has_its_limit() {
    let sandbox = CliSandbox::new();
    let holder = sandbox.spawn(&["run", "job", "--", "sleep", "600"]);
    sandbox.until_held("job");

    let waited = sandbox.run(&["run", "job", "--wait=2s", "--", "true"]);
    assert_eq!(waited.code, Some(75), "{waited:?}");
    assert!(waited.err.contains("timed out after 2s"), "{waited:?}");

    // cron sends all output by mail.
    for options in [&["--busy-ok"][..], &["--busy-exit-code=0"], &["--busy-ok", "--wait=2s"]] {
        let busy = sandbox.run(&[&["run", "job"], options, &["--", "true"]].concat());
        assert_eq!((busy.code, &*busy.err), (Some(0), ""), "{options:?}");
    }

    // A waiting run exits immediately after a signal, and leaves nothing behind.
    let waiting = sandbox.spawn(&["run", "job", "--wait", "--", "true"]);
    let mut waiting = waiting;
    until("it hears signals", || waiting.catches(Signal::TERM).then_some(()));
    waiting.signal(Signal::TERM);
    until("the waiting one to end", || waiting.has_ended().then_some(()));
    assert_eq!(waiting.wait().code, Some(143));
    drop(holder);
}

// Guarantee: `--hold-at-least` keeps the lease for its time even if the command exits sooner.
/// Two hosts start the same quick job by clocks that differ a little: the second comes when the first is done
/// with it.
#[test]
fn a_lease_is_held_at_least_as_long_as_it_is_to_be() {
    let sandbox = CliSandbox::new();
    let args = ["run", "job", "--hold-at-least", "1s", "--", "sh", "-c", "echo done; exit 3"];
    let begun = now_ns();
    let first = sandbox.run(&args);
    let took = now_ns() - begun;
    assert_eq!((first.code, first.out.as_str()), (Some(3), "done\n"), "{first:?}");
    assert!(took >= 1_000_000_000, "it was held for {took} ns");
    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0), "free again");

    // A command that takes longer holds nothing after that; a signal ends the wait, and the code is the
    // command's.
    let quick = sandbox.run(&["run", "job", "--hold-at-least", "1ms", "--", "true"]);
    assert_eq!(quick.code, Some(0), "{quick:?}");
    let line = format!("touch {}; exit 4", sandbox.path("mark").display());
    let held = sandbox.spawn(&["run", "job", "--hold-at-least", "10m", "-v", "--", "sh", "-c", &line]);
    until("the command to be done", || {
        let running = sandbox.processes_of("job").len();
        (sandbox.path("mark").exists() && running == 0).then_some(())
    });
    let second = sandbox.run(&["run", "job", "--", "echo", "twice"]);
    assert_eq!((second.code, second.out.as_str()), (Some(75), ""), "{second:?}");
    let held = held.end();
    assert_eq!(held.code, Some(4), "{held:?}");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(1), "free");
}

/// The example, started by two hosts at the same time.
#[test]
fn the_shell_example_works_on_one_host() {
    let sandbox = CliSandbox::new();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/shell/lock.sh");
    let directory = std::path::Path::new(env!("CARGO_BIN_EXE_simba")).parent().expect("a directory");
    let host = || {
        let path = format!("{}:{}", directory.display(), std::env::var("PATH").unwrap_or_default());
        let mut command = Command::new("sh");
        command.arg(script).env_clear().env("PATH", path).env("HOME", sandbox.directory());
        command.env("SIMBA_URL", format!("sqlite:{}", sandbox.path("simba.db").display()));
        Running::of(&mut command)
    };

    let begun = now_ns();
    let one = host();
    let other = host();
    let one = one.wait();
    let other = other.wait();

    assert_eq!((one.code, other.code), (Some(0), Some(0)), "{one:?} {other:?}");
    let mut outs = [one.out, other.out];
    outs.sort();
    assert!(
        outs.iter().any(|out| out == "part 1 with token 1\npart 2 with token 1\npart 3 with token 1\n"),
        "{outs:?}"
    );
    // A host that stalls for the 2 s of the first run gets the lease too, and holds it as long.
    assert!(outs[0].is_empty() || now_ns() - begun >= 4_000_000_000, "one of them works: {outs:?}");
}

// Guarantee: The exit code of the command passes through. The result file says what happened, whatever the
// code means.
/// A command's own exit code, and 126 and 127 as shells say them.
#[test]
fn exit_codes_pass_through() {
    let sandbox = CliSandbox::new();
    let code = |args: &[&str]| sandbox.run(&[&["run", "job", "--"], args].concat()).code;
    assert_eq!(code(&["true"]), Some(0));
    assert_eq!(code(&["sh", "-c", "exit 42"]), Some(42));
    assert_eq!(code(&["sh", "-c", "kill -9 $$"]), Some(137));
    assert_eq!(code(&["no-such-command"]), Some(127));
    fs::write(sandbox.path("plain"), "not a program").expect("a file");
    assert_eq!(code(&["./plain"]), Some(126));
    assert_eq!(sandbox.run(&["run", "job", "-c", "exit 3"]).code, Some(3));
    assert_eq!(sandbox.run(&["run", "job", "--max-run", "200ms", "--", "sleep", "600"]).code, Some(124));
}

// Guarantee: A host that cannot start the command leaves the lease to the others.
/// One of thirty hosts lacks the program. If it took the lease, the others would leave the night's run to it.
#[test]
fn a_host_without_the_program_leaves_the_lease_to_others() {
    let sandbox = CliSandbox::new();
    let missing =
        sandbox.run(&["run", "job", "--busy-ok", "--quiet", "--hold-at-least", "5m", "--", "no-such-backup"]);
    assert_eq!(missing.code, Some(127), "{missing:?}");
    assert!(missing.err.contains("cannot find the program \"no-such-backup\" in PATH"), "{missing:?}");
    assert!(!sandbox.path("simba.db").exists(), "it did not even ask for the lease");

    // Only the kernel notices this one, when the host has the lease already.
    fs::write(sandbox.path("broken"), "#!/tmp\n").expect("a script whose interpreter is a directory");
    fs::set_permissions(sandbox.path("broken"), fs::Permissions::from_mode(0o755)).expect("its mode");
    assert_eq!(sandbox.run(&["run", "job", "--hold-at-least", "5m", "--", "./broken"]).code, Some(126));
    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0), "the lease is free at once");
}

/// Arguments reach the command byte for byte; standard input only when it is passed.
#[test]
fn arguments_and_input_arrive_as_they_were() {
    use std::{ffi::OsStr, io::Write, os::unix::ffi::OsStrExt};
    let sandbox = CliSandbox::new();
    let mut command =
        sandbox.simba(&["run", "job", "--", "printf", "[%s]", "", "a b", "line\nbreak", "--", "-x"]);
    command.arg(OsStr::from_bytes(b"\xff\xfe"));
    let out = command.output().expect("it runs").stdout;
    assert_eq!(out, b"[][a b][line\nbreak][--][-x][\xff\xfe]");

    let mut child = sandbox
        .simba(&["run", "job", "--", "cat"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    child.stdin.take().expect("a pipe").write_all(b"through").expect("it reads");
    assert_eq!(child.wait_with_output().expect("it ends").stdout, b"through");
    let (input, mut keyboard) = std::io::pipe().expect("a pipe");
    keyboard.write_all(b"not this").expect("it fits");
    drop(keyboard);
    assert_eq!(
        sandbox
            .simba(&["run", "job", "--no-stdin", "--", "cat"])
            .stdin(input)
            .output()
            .expect("it runs")
            .stdout,
        b""
    );
}

#[test]
fn only_a_command_that_runs_once_takes_a_file_as_its_input() {
    let sandbox = CliSandbox::new();
    fs::write(sandbox.path("input"), "select 1").expect("a file");

    for (line, code, out) in [
        ("run job", 0, "select 1"),
        ("run job --once=v1", 0, "select 1"),
        ("lead job", 64, ""),
        ("join group --partitions=1", 64, ""),
        ("every nightly --every=1s", 64, ""),
        ("lead job --on-exit=quit --pass-stdin", 0, "select 1"),
        ("lead job --on-exit=quit --no-stdin", 0, ""),
    ] {
        let mut simba = sandbox.simba(&Vec::from_iter(line.split(' ').chain([LONG_LEASE, "--", "cat"])));
        let ran = Running::of(simba.stdin(fs::File::open(sandbox.path("input")).expect("the file"))).wait();
        assert_eq!((ran.code, ran.out.as_str()), (Some(code), out), "{line}: {ran:?}");
        assert_eq!(ran.err.contains("-c 'COMMAND < FILE'"), code == 64, "{line}: {ran:?}");
    }
}

/// As where the limit of processes is reached: no thread gets a stack of this size.
#[test]
fn a_system_without_a_thread_to_spare_is_named() {
    let sandbox = CliSandbox::new();
    let mut simba = sandbox.simba(&["run", "job", "--", "touch", "ran"]);
    let ran = Running::of(simba.env("RUST_MIN_STACK", (1u64 << 60).to_string())).wait();
    assert_eq!(ran.code, Some(70), "{ran:?}");
    assert!(ran.err.contains("cannot start a thread") && !ran.err.contains("panicked"), "{ran:?}");
    assert!(!sandbox.path("ran").exists());
}

/// `--verbose` tells what happens to the session and the lease, on standard error.
#[test]
fn verbose_tells_what_happens() {
    let sandbox = CliSandbox::new();
    let ran = sandbox.run(&["run", "job", "-v", "--", "true"]);
    assert_eq!((ran.code, ran.out.as_str()), (Some(0), ""));
    assert!(ran.err.contains("SessionOpened") && ran.err.contains("Elected"), "{ran:?}");
}
