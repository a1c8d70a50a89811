//! The verbs in ordinary use.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

use rustix::process::Signal;
use simba_services::Redis;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, SHORT_LEASE, now_ns, until};

const UNTIL_GO: &str = "until test -e go; do sleep 0.05; done";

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

/// A question comes only if there is something to decide.
#[test]
fn a_confirmation_is_for_a_change() {
    let sandbox = CliSandbox::new();
    let holder = sandbox.spawn(&["run", "job", "--", "sleep", "60"]);
    sandbox.until_held("job");
    let session =
        sandbox.run(&["who", "job", "-o", "json"]).json()["owner"]["session"].as_str().map(str::to_owned);
    for (args, code, part) in [
        (&["force-release", "job", "--token", "1"][..], 64, "add --yes"),
        (&["force-release", "job", "--token", "7"], 1, "is held with token 1, not 7"),
        (&["force-release", "other", "--token", "1"], 1, "other is already free"),
        (&["evict", &session.expect("a session")], 64, "add --yes"),
        (&["evict", &"1".repeat(32)], 1, "no live session"),
        (&["schema", "apply", "--no-input"], 0, "already exist"),
    ] {
        let ran = sandbox.run(args);
        assert_eq!((ran.code, ran.err.contains(part)), (Some(code), true), "{args:?}: {ran:?}");
    }
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(0), "nothing has changed");
    drop(holder);
}

/// A store that cannot forget says what to do instead.
#[cfg(feature = "server-tests")]
#[test]
fn names_that_are_used_once_are_forgotten_on_redis() {
    let server = Redis::start();
    let sandbox = CliSandbox::new();
    let url = server.url();
    let run = |args: &[&str]| sandbox.run(&[&["tokens"], args, &["--url", &url]].concat());
    let in_2020 = "1600000000000000";
    assert_eq!(run(&["raise", "order.1", "--above", in_2020]).code, Some(0));

    let asked = run(&["forget", "order."]);
    assert_eq!((asked.code, asked.err.contains("add --yes")), (Some(64), true), "{asked:?}");
    let forgotten = run(&["forget", "order.", "--yes", "--json"]);
    assert_eq!((forgotten.code, &forgotten.json()["names"]), (Some(0), &1.into()), "{forgotten:?}");
    let again = run(&["forget", "order."]);
    assert_eq!(
        (again.code, again.err.contains("deleted the tokens of 0 names")),
        (Some(0), true),
        "{again:?}"
    );

    let forget = ["tokens", "forget", "order.", "--yes"];
    let counts = sandbox.run(&[&forget[..], &["--url", &format!("{url}&tokens=counter")]].concat());
    assert_eq!((counts.code, counts.err.contains("remove it from the URL")), (Some(64), true), "{counts:?}");
    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0));
    let sqlite = sandbox.run(&forget);
    assert_eq!((sqlite.code, sqlite.err.contains("order % 1000")), (Some(64), true), "{sqlite:?}");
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

    // One that waits ends at once when it is told to, and leaves nothing behind.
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

/// A resource in a file: `write TOKEN VALUE` compares in the same step as it writes, unless the second
/// argument says no. The test calls it thousands of times.
const RESOURCE: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <fcntl.h>
#include <sys/file.h>

int main(int count, char **given) {
    FILE *file = fdopen(open(getenv("SIMBA_FENCE_RESOURCE"), O_RDWR | O_CREAT, 0600), "r+");
    flock(fileno(file), LOCK_EX);
    unsigned long long last = 0;
    char value[64] = "";
    fscanf(file, "%llu%*c%63[^\n]", &last, value);
    if (!strcmp(given[2], "read")) return printf("%s", value) < 0;
    if (!strcmp(given[1], "compares") && strtoull(given[3], 0, 10) < last) return 10;
    rewind(file);
    return fprintf(file, "%s %s\n", given[3], count > 4 ? given[4] : value) < 0;
}
"#;

// Guarantee: `simba fence-test` finds a resource that accepts a stale owner, in any language.
#[test]
fn fence_test_tells_which_rule_a_resource_breaks() {
    let sandbox = CliSandbox::new();
    sandbox.compile("resource", RESOURCE);

    let kept = sandbox.run(&["fence-test", "--admit", "--", "./resource", "compares"]);
    assert!(kept.out.contains("a fenced read"), "{kept:?}");
    assert_eq!(kept.code, Some(0), "{kept:?}");
    assert!(
        kept.out.lines().count() >= 9 && kept.out.lines().all(|line| line.starts_with("ok ")),
        "{kept:?}"
    );

    let broken = sandbox.run(&["fence-test", "-o", "json", "--", "./resource", "overwrites"]);
    assert_eq!(broken.code, Some(1), "{broken:?}");
    let json = broken.json();
    let rules = json["rules"].as_array().expect("rules");
    assert_eq!(rules.len(), 9, "the case for admit is optional: {json}");
    let lower = rules.iter().find(|rule| rule["rule"] == "a_lower_token_is_refused_and_changes_nothing");
    assert_eq!(lower.expect("the rule")["kept"], false, "{json}");

    let none = sandbox.run(&["fence-test"]);
    assert_eq!((none.code, none.err.contains("after --")), (Some(64), true), "{none:?}");
    let missing = sandbox.run(&["fence-test", "--", "/nowhere/adapter"]);
    assert_eq!((missing.code, missing.err.contains("nothing was tested")), (Some(127), true), "{missing:?}");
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

/// Half an answer is not taken for a whole one.
#[test]
fn an_answer_that_cannot_be_written_is_an_error() {
    let sandbox = CliSandbox::new();
    for verb in [&["schema", "print"][..], &["config", "show"], &["man"], &["completions", "bash"]] {
        let full = fs::OpenOptions::new().write(true).open("/dev/full").expect("a device");
        let status = sandbox.simba(verb).stdout(full).stderr(Stdio::null()).status().expect("it runs");
        assert_eq!(status.code(), Some(74), "{verb:?}");
    }
}

/// A drain that is over when its last command is out has drained nothing.
#[test]
fn a_drain_that_ends_before_its_handovers_is_no_success() {
    let sandbox = CliSandbox::new();
    let line = "trap '' TERM; touch begun; while :; do sleep 0.1; done";
    let keeper = sandbox.spawn(&["lead", "slow", SHORT_LEASE, OFTEN, "-q", "-c", line]);
    sandbox.until_there("begun");
    let drained = sandbox.run(&["drain", "--for", "100ms"]);
    assert_eq!(drained.code, Some(75), "{drained:?}");
    assert!(drained.err.contains("may have resumed work"), "{drained:?}");
    drop(keeper);
}

// Guarantee: `simba wait` reports when a lease is free or held, and creates no store by looking.
/// Waits for a lease to be held and to be free, with a limit.
#[test]
fn wait_returns_when_the_lease_is_in_the_wanted_state() {
    let sandbox = CliSandbox::new();
    let misnamed = sandbox.run(&["wait", "job", "--free"]);
    assert_eq!(misnamed.code, Some(69), "a store that is named and not there is a mistake: {misnamed:?}");
    assert!(!sandbox.path("simba.db").exists(), "looking makes nothing");

    assert_eq!(sandbox.run(&["run", "job", "--", "true"]).code, Some(0));
    let late = sandbox.run(&["wait", "job", "--held", "--timeout", "300ms"]);
    assert_eq!(late.code, Some(124), "{late:?}");
    assert!(late.err.contains("\"job\" was not held within 300ms"), "{late:?}");

    let waiting = sandbox.spawn(&["wait", "job", "--held", "--every", "20ms"]);
    let holder = sandbox.spawn(&["run", "job", "-c", UNTIL_GO]);
    let seen = waiting.wait();
    assert_eq!((seen.code, seen.out.as_str()), (Some(0), ""), "{seen:?}");
    assert!(seen.err.contains("held by"), "{seen:?}");
    assert_eq!(sandbox.run(&["wait", "job", "--free", "--timeout", "100ms"]).code, Some(124));
    fs::write(sandbox.path("go"), "").expect("a file");
    let free = sandbox.run(&["wait", "job", "--free", "-q", "-o", "json"]);
    assert_eq!((free.code, &free.out), (Some(0), &sandbox.run(&["who", "job", "-o", "json"]).out));
    let never = sandbox.run(&["who", "never", "-o", "json"]);
    assert!(never.out.contains("\"token\":null,\"owner\":null"), "it has what others have: {never:?}");
    assert_eq!(holder.wait().code, Some(0));

    for wrong in [&["wait", "job"][..], &["wait", "job", "--free", "--held"], &["wait", "a b", "--free"]] {
        assert_eq!(sandbox.run(wrong).code, Some(64), "{wrong:?}");
    }
    let endless = sandbox.spawn(&["wait", "job", "--held"]);
    endless.signal(Signal::TERM);
    // If it comes before anybody listens, the system itself ends the command; a shell says 143 for both.
    assert!(matches!(endless.wait().code, None | Some(143)));
}

/// What shells and readers are told is what the parser knows.
#[test]
fn completions_and_manual_pages() {
    let sandbox = CliSandbox::new();
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let script = sandbox.run(&["completions", shell]);
        assert_eq!(script.code, Some(0), "{script:?}");
        assert!(script.out.contains("force-release") && script.out.contains("hold-at-least"), "{shell}");
    }
    let bash = sandbox.run(&["completions", "bash"]).out;
    fs::write(sandbox.path("simba.bash"), bash).expect("a file");
    let words = "source ./simba.bash; COMP_WORDS=(simba fo); COMP_CWORD=1; _simba simba fo simba; echo ${COMPREPLY[@]}";
    let shell = Command::new("bash").args(["-c", words]).current_dir(sandbox.directory()).output();
    assert_eq!(String::from_utf8_lossy(&shell.expect("bash").stdout), "force-release\n");

    let page = sandbox.run(&["man"]).out;
    assert!(page.contains(".TH simba 1") && page.contains("fencing token"), "{page}");
    let page = sandbox.run(&["man", "run"]).out;
    assert!(page.contains("hold\\-at\\-least") && page.contains("clock skew"), "{page}");
    let page = sandbox.run(&["man", "schema", "apply"]).out;
    assert!(page.contains(".TH simba-schema-apply 1") && page.contains("Do not ask"), "{page}");
    let wrong = sandbox.run(&["man", "run", "fly"]);
    assert!(wrong.err.contains("\"run\" has no subcommands; remove \"fly\""), "{wrong:?}");
    let wrong = sandbox.run(&["man", "fly"]);
    assert_eq!(wrong.code, Some(64));
    assert!(wrong.err.contains("\"fly\" is not a command; use one of run, lead"), "{wrong:?}");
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

/// A server is silent like this if it speaks another protocol, or expects no TLS.
#[test]
fn a_silent_server_is_named_without_its_password() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let at = silent.local_addr().expect("its address");
    let url = format!("redis://:hunter2@{at}");
    let ran = CliSandbox::new().run(&[
        "run",
        "job",
        LONG_LEASE,
        "--url",
        &url,
        "--connect-timeout=300ms",
        "--",
        "true",
    ]);
    assert_eq!(ran.code, Some(69), "{ran:?}");
    let expected =
        format!("redis://:***@{at} did not respond within 300ms; check the URL with `simba doctor`");
    assert!(ran.err.contains(&expected), "{ran:?}");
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

// Guarantee: `simba lead` takes over as soon as the leader stops cleanly.
/// Two stand by; the one that leads is stopped, and the other leads long before its next retry or the expiry.
#[test]
fn lead_hands_over_on_a_clean_stop() {
    let sandbox = CliSandbox::new();
    let log = sandbox.path("log");
    let line = format!("echo $SIMBA_TOKEN >> {}; exec sleep 60", log.display());
    let leaders = [(); 2].map(|()| sandbox.spawn(&["lead", "job", LONG_LEASE, "-v", "-c", &line]));
    let tokens = || sandbox.read("log").lines().count();
    until("a first leader", || (tokens() == 1).then_some(()));

    let held: u32 = {
        let who = sandbox.run(&["who", "job", "-o", "json"]);
        let json = who.json();
        u32::try_from(json["owner"]["pid"].as_u64().expect("a pid")).expect("a pid")
    };
    let [one, other] = leaders;
    let (leader, standby) = if one.pid() == held { (one, other) } else { (other, one) };
    standby.until_it_says("Refused");

    leader.signal(Signal::TERM);
    until("the next leader", || (tokens() == 2).then_some(()));
    assert_eq!(leader.wait().code, Some(143), "the command's own end by the signal");
    assert_eq!(standby.end().code, Some(143));
    assert_eq!(sandbox.read("log"), "1\n2\n");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(1), "released");
}

/// A command that ends by itself: contend again after a renew interval, run again, or quit.
#[test]
fn lead_follows_its_on_exit_option() {
    let sandbox = CliSandbox::new();
    let quit = sandbox.run(&["lead", "job", "--on-exit", "quit", "--", "sh", "-c", "exit 5"]);
    assert_eq!(quit.code, Some(5));
    let log = sandbox.path("log");
    let line = format!("echo $SIMBA_TOKEN >> {}", log.display());
    let again = sandbox.spawn(&["lead", "job", LONG_LEASE, OFTEN, "-c", &line]);
    let runs = || sandbox.read("log").lines().count();
    until("three runs", || (runs() >= 3).then_some(()));
    again.end();
    let tokens: Vec<u64> = sandbox.read("log").lines().map(|token| token.parse().expect("a token")).collect();
    assert!(
        tokens[0] > 1 && tokens.is_sorted_by(|one, next| one < next),
        "each run is a term of its own: {tokens:?}"
    );
}

/// What happens is printed a line each, and the end of the reader is no error.
#[test]
fn watch_prints_what_happens() {
    use std::io::{BufRead, BufReader};
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["schema", "apply", "--yes"]).code, Some(0));
    let mut watch = sandbox
        .simba(&["watch", "--every", "20ms", "-o", "json"])
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();

    let holder = sandbox.spawn(&["run", "job", "-c", UNTIL_GO]);
    let mut next = || -> serde_json::Value {
        serde_json::from_str(&lines.next().expect("a line").expect("text")).expect("JSON")
    };
    let held = next();
    assert_eq!(
        (held["event"].as_str(), held["lease"].as_str(), held["token"].as_str()),
        (Some("held"), Some("job"), Some("1"))
    );
    assert_eq!(held["pid"], holder.pid());

    fs::write(sandbox.path("go"), "").expect("a file");
    assert_eq!(next()["event"], "released");
    holder.wait();
    crate::sandbox::send(watch.id(), Signal::TERM);
    assert_eq!(watch.wait().expect("it ends").code(), Some(0));
}

/// `simba schema` on tables that are missing, then created; and what it prints.
#[test]
fn the_schema_can_be_applied_manually() {
    let sandbox = CliSandbox::new();
    assert!(sandbox.run(&["schema", "print"]).out.contains("create table simba_lease"));
    assert_eq!(sandbox.run(&["schema", "apply"]).code, Some(64), "there is no terminal to ask on");
    assert_eq!(sandbox.run(&["schema", "apply", "--yes"]).code, Some(0));
    assert_eq!(sandbox.run(&["schema", "apply", "--yes"]).code, Some(0));
    let checked = sandbox.run(&["schema", "check"]);
    assert_eq!((checked.code, checked.out.as_str()), (Some(0), "present, version 2\n"));
    let doctor = sandbox.run(&["doctor"]);
    assert_eq!(doctor.code, Some(0), "{doctor:?}");
    assert!(doctor.out.contains("store reachable") && doctor.out.contains("this host only"), "{doctor:?}");
}

/// Every setting tells where it comes from; the stronger source wins.
#[test]
fn config_show_tells_where_each_value_comes_from() {
    let sandbox = CliSandbox::new();
    fs::write(
        sandbox.path("simba.toml"),
        "node = \"web-9\"\n[session]\nlease_duration = \"30s\"\nmargin = \"80ms\"\n",
    )
    .expect("a file");
    let mut command = sandbox.simba(&["config", "show", "--config=simba.toml", "--lease", "20s"]);
    command.env("SIMBA_SESSION__MARGIN", "90ms");
    let shown = Running::of(&mut command).wait().out;
    let has = |parts: &[&str]| shown.lines().any(|line| parts.iter().all(|part| line.contains(part)));
    assert!(has(&["node", "web-9", "simba.toml:1"]), "{shown}");
    assert!(has(&["session.lease_duration", "20s", "--lease"]), "{shown}");
    assert!(has(&["session.margin", "90ms", "SIMBA_SESSION__MARGIN"]), "{shown}");
    assert!(has(&["session.renew_interval", "6.666", "default"]), "{shown}");
    assert!(has(&["url", "SIMBA_URL"]), "{shown}");
}

// Guarantee: A service sends watchdog pings to its service manager while its engine works, and none while it
// hangs.
/// A service manager is told: ready as a standby, then leading. The command does not see its socket.
#[test]
fn lead_tells_the_service_manager() {
    use std::os::unix::net::UnixDatagram;
    let sandbox = CliSandbox::new();
    let socket = UnixDatagram::bind(sandbox.path("notify")).expect("a socket");
    socket.set_read_timeout(Some(std::time::Duration::from_secs(60))).expect("a timeout");
    let seen = sandbox.path("env");
    let line = format!("env > {0}.part; mv {0}.part {0}; exec sleep 60", seen.display());
    let mut command = sandbox.simba(&["lead", "job", "-c", &line]);
    let child =
        Running::of(command.env("NOTIFY_SOCKET", sandbox.path("notify")).env("WATCHDOG_USEC", "1000000"));

    let mut beats = 0;
    let mut states = Vec::new();
    // The watchdog gets more than the first signs of life.
    until("three states and four signs of life", || {
        let mut bytes = [0; 200];
        let length = socket.recv(&mut bytes).expect("a message");
        match &*String::from_utf8_lossy(&bytes[..length]) {
            "WATCHDOG=1" => beats += 1,
            state => states.push(state.to_owned()),
        }
        (states.len() >= 3 && beats >= 4).then_some(())
    });

    assert_eq!(states, ["STATUS=starting", "READY=1\nSTATUS=standing by", "STATUS=leading, token 1"]);
    let env = until("the command to run", || fs::read_to_string(&seen).ok());
    child.end();
    assert!(env.contains("SIMBA_LEASE=job") && !env.contains("NOTIFY_SOCKET"), "{env}");
    assert!(!env.contains("WATCHDOG_USEC"), "{env}");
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

/// `--verbose` tells what happens to the session and the lease, on standard error.
#[test]
fn verbose_tells_what_happens() {
    let sandbox = CliSandbox::new();
    let ran = sandbox.run(&["run", "job", "-v", "--", "true"]);
    assert_eq!((ran.code, ran.out.as_str()), (Some(0), ""));
    assert!(ran.err.contains("SessionOpened") && ran.err.contains("Elected"), "{ran:?}");
}

#[test]
fn a_lock_is_listed_even_if_its_name_looks_like_bookkeeping() {
    let sandbox = CliSandbox::new();
    let names = ["shard.d:1", "shard.p:every_5s", "shard.t:", "shard.s:", "shard.m:", "zone.m:4.1"];
    let _owners = names.map(|name| sandbox.spawn(&["run", name, LONG_LEASE, "--", "sleep", "600"]));
    names.into_iter().for_each(|name| sandbox.until_held(name));

    let status = sandbox.run(&["status"]).out;
    let watch = sandbox.spawn(&["watch"]);
    for name in names {
        assert!(status.contains(&format!("\n{name} ")), "{name}: {status}");
        until(name, || watch.out().contains(&format!("{name}: held")).then_some(()));
    }

    let nodes = sandbox.run(&["nodes", "--json"]).json();
    let counts = nodes["nodes"].as_array().expect("a list").iter().map(|node| node["leases"].as_u64());
    assert_eq!(counts.collect::<Vec<_>>(), names.map(|_| Some(1)));
}

#[test]
fn the_bookkeeping_of_a_job_is_listed_only_with_all() {
    let sandbox = CliSandbox::new();
    let host = |period: &str, command: &str| {
        crate::cron::write(&sandbox, &format!("[jobs.job]\nevery = '{period}'\ncommand = '{command}'\n"));
        sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE, OFTEN])
    };
    let _leader = host("1000h", "true");
    sandbox.until_held("job");
    let _standby = host("2000h", "false");
    sandbox.until_held("job.d:0");
    sandbox.until_held("job.p:every_7200000s");

    assert!(sandbox.run(&["status", "--all"]).out.contains("job.d:0"));
    let status = sandbox.run(&["status"]).out;
    assert!(status.contains("\njob ") && !status.contains("job."), "{status}");
}
