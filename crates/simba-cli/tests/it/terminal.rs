//! A command at a terminal, as under `flock`: it can ask there, and Ctrl-C reaches it once.

use std::{fs, io::Write, process::ChildStdin};

use rustix::process::Signal;

use crate::{
    cron::{until_in, write},
    sandbox::{CliSandbox, Running, like, send, side_by_side, until},
};

/// Runs a line of the shell on a terminal of its own, and returns its keyboard.
fn at_a_terminal(sandbox: &CliSandbox, line: &str) -> (Running, ChildStdin) {
    let simba = sandbox.simba(&[]);
    let mut script = like(&simba, simba.get_program());
    // All signals are heard, by the first argument.
    script.args(simba.get_args().take(1)).arg("script");
    script.args(["--quiet", "--flush", "--return", "--command", line, "screen"]).env("SHELL", "/bin/sh");
    Running::with_keyboard(&mut script)
}

fn run(line: &str) -> String {
    format!("{} run job -q -c '{line}' < /dev/null", env!("CARGO_BIN_EXE_simba"))
}

// Guarantee: A command at a terminal can prompt there. It gets Ctrl-C once, and a shell loop stops with it.
/// `ssh`, `sudo` and `psql` ask for a password there, whatever standard input is.
#[test]
fn a_command_can_ask_at_the_terminal() {
    let sandbox = CliSandbox::new();
    let line = run("echo Password: > /dev/tty; read -r word < /dev/tty; echo $word > heard");
    let (asking, mut keyboard) = at_a_terminal(&sandbox, &format!("exec {line}"));
    until("the question", || sandbox.read("screen").contains("Password:").then_some(()));
    keyboard.write_all(b"secret\n").expect("a keyboard");
    assert_eq!(asking.wait().code, Some(0));
    assert_eq!(sandbox.read("heard"), "secret\n");
}

#[test]
fn a_script_has_its_terminal_again_after_a_command_that_has_asked() {
    for ending in ["true", "kill -KILL $PPID; sleep 600"] {
        let sandbox = CliSandbox::new();
        let line = run(&format!("read -r word < /dev/tty; echo $word > heard; {ending}"));
        let (script, mut keyboard) =
            at_a_terminal(&sandbox, &format!("{line}; read -r word; echo $word >> heard"));
        keyboard.write_all(b"one\ntwo\n").expect("a keyboard");
        script.wait();
        assert_eq!(sandbox.read("heard"), "one\ntwo\n", "{ending}");
    }
}

#[cfg(not(simba_portable))]
#[test]
fn the_background_job_of_an_interactive_shell_keeps_the_lease_until_ctrl_c() {
    let sandbox = CliSandbox::new();
    let line = format!("{} run job -- bash --norc; sleep 600", env!("CARGO_BIN_EXE_simba"));
    let (_shell, mut keyboard) = at_a_terminal(&sandbox, &format!("trap : INT; {line}"));
    keyboard
        .write_all(format!("{} disown; exit 0\n", crate::children::UPLOAD).as_bytes())
        .expect("a keyboard");
    until_in(&sandbox, "screen", "has exited; waiting for");
    assert_eq!(sandbox.run(&["who", "job"]).code, Some(0));

    keyboard.write_all(&[3]).expect("a keyboard");
    until_in(&sandbox, "screen", "running without the lease");
    fs::write(sandbox.path("go"), "").expect("a file");
    sandbox.until_there("uploaded");
}

#[test]
fn a_program_that_handles_ctrl_c_keeps_its_lease_and_its_exit_code() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    let line = run(&format!(
        "trap \"echo x >> heard\" INT; touch ready; until [ -e go ]; do sleep 0.05; done; {simba} check && exit 7"
    ));
    let (program, mut keyboard) = at_a_terminal(&sandbox, &format!("exec {line}"));
    sandbox.until_there("ready");

    for heard in ["x\n", "x\nx\n", "x\nx\nx\n"] {
        keyboard.write_all(&[3]).expect("a keyboard");
        until_in(&sandbox, "heard", heard);
    }
    fs::write(sandbox.path("go"), "").expect("a file");
    assert_eq!(program.wait().code, Some(7));
}

#[test]
fn ctrl_c_that_kills_the_command_also_ends_the_hold() {
    let sandbox = CliSandbox::new();
    let line = run("touch ready; exec sleep 600");
    let (program, mut keyboard) = at_a_terminal(&sandbox, &format!("exec {line} --hold-at-least=1h"));
    sandbox.until_there("ready");

    keyboard.write_all(&[3]).expect("a keyboard");
    assert_eq!(program.wait().code, Some(130));
}

/// A prompt from outside the terminal's foreground would stop the run for ever.
#[test]
fn a_job_cannot_ask_at_the_terminal_unless_it_gets_the_input() {
    let every = "every job --after=1h --initial-delay=1ms -- sh ask";
    let cases = [
        (every, "ended with code 3"),
        ("cron jobs.toml", "ended with code 3"),
        (&every.replace(" -- ", " --pass-stdin -- "), "succeeded in"),
    ];
    side_by_side(cases, |(args, result)| {
        let sandbox = CliSandbox::new();
        fs::write(sandbox.path("ask"), "head -n 1 /dev/tty || exit 3").expect("a script");
        write(&sandbox, "[jobs.job]\nafter = '1h'\ninitial_delay = '1ms'\ncommand = 'sh ask'");
        let (job, mut keyboard) =
            at_a_terminal(&sandbox, &format!("exec {} {args}", env!("CARGO_BIN_EXE_simba")));
        keyboard.write_all(b"secret\n").expect("a keyboard");

        until_in(&sandbox, "screen", result);
        keyboard.write_all(&[3]).expect("a keyboard");
        job.wait();
    });
}

/// The init of a container with a terminal signals the whole foreground group.
#[test]
fn a_signal_for_the_foreground_group_leaves_a_job_its_grace_period() {
    let sandbox = CliSandbox::new();
    let work = "touch ready; until [ -e go ]; do sleep 0.05; done";
    let line =
        format!("{} every job --after=1h --initial-delay=1ms -c '{work}'", env!("CARGO_BIN_EXE_simba"));
    let (job, _keyboard) = at_a_terminal(&sandbox, &format!("echo $$ > keeper; exec {line}"));
    sandbox.until_there("ready");

    let group = rustix::process::Pid::from_raw(sandbox.read("keeper").trim().parse().expect("a pid"));
    rustix::process::kill_process_group(group.expect("a pid"), Signal::TERM).expect("a group");
    until_in(&sandbox, "screen", "to finish");
    fs::write(sandbox.path("go"), "").expect("a file");
    assert!(job.wait().out.contains("succeeded in"));
}

#[test]
fn a_command_that_asks_can_be_suspended_and_continued() {
    let sandbox = CliSandbox::new();
    let line = run("while read -r word; do echo $word >> heard; test $word = two && exit 7; done < /dev/tty");
    fs::write(sandbox.path("steps"), format!("set -m\n{line}\ntouch suspended\nfg\n")).expect("a script");
    let (steps, mut keyboard) = at_a_terminal(&sandbox, "exec bash steps");
    keyboard.write_all(b"one\n").expect("a keyboard");
    sandbox.until_there("heard");
    keyboard.write_all(b"\x1a").expect("a keyboard");
    sandbox.until_there("suspended");
    keyboard.write_all(b"two\n").expect("a keyboard");
    assert_eq!(steps.wait().code, Some(7), "{}", sandbox.read("screen"));
}

/// The terminal sends the signal to the whole job, so `simba` must not pass it on.
#[test]
fn a_command_gets_an_interrupt_from_the_terminal_once() {
    let sandbox = CliSandbox::new();
    let line = run(
        "trap \"echo once >> heard\" INT; trap \"exit 0\" USR1; touch ready; while :; do sleep 0.05; done",
    );
    let (interrupted, mut keyboard) = at_a_terminal(&sandbox, &format!("echo $$ > keeper; exec {line}"));
    sandbox.until_there("ready");
    keyboard.write_all(&[3]).expect("a keyboard");
    sandbox.until_there("heard");
    // The keeper passes signals on in order, so a second interrupt would arrive before this one.
    send(sandbox.read("keeper").trim().parse().expect("a pid"), Signal::USR1);
    assert_eq!(interrupted.wait().code, Some(0));
    assert_eq!(sandbox.read("heard"), "once\n");
}

/// A shell ends a loop only if its command has died of the signal.
#[test]
fn an_interrupt_from_the_terminal_ends_a_script_too() {
    let sandbox = CliSandbox::new();
    let line = run("echo run >> runs; exec sleep 60");
    fs::write(sandbox.path("loop"), format!("for n in 1 2; do {line}; done")).expect("a script");
    let (looping, mut keyboard) = at_a_terminal(&sandbox, "bash loop");
    until("the first run", || (!sandbox.read("runs").is_empty()).then_some(()));
    keyboard.write_all(&[3]).expect("a keyboard");
    assert_eq!(looping.wait().code, Some(130));
    assert_eq!(sandbox.read("runs"), "run\n");
}

/// On a busy host the keeper finds the signal and the end of the command together.
#[cfg(not(simba_portable))]
#[test]
fn an_interrupt_ends_a_script_although_the_command_ends_first() {
    let sandbox: CliSandbox = CliSandbox::new();
    let line: String = run("touch runs; exec sleep 60");
    fs::write(sandbox.path("steps"), format!("(echo $BASHPID > keeper; exec {line}); touch next"))
        .expect("a script");
    let (steps, mut keyboard) = at_a_terminal(&sandbox, "exec bash steps");
    sandbox.until_there("runs");
    let keeper: u32 = sandbox.read("keeper").trim().parse().expect("a pid");
    let guard: u32 = sandbox.guard_of("job");
    send(keeper, Signal::STOP);
    keyboard.write_all(&[3]).expect("a keyboard");
    until("the end of the guard", || fs::read_link(format!("/proc/{guard}/exe")).err());
    send(keeper, Signal::CONT);
    assert_eq!(steps.wait().code, Some(130));
    assert!(!sandbox.path("next").exists());
}

/// Whatever ends it, the shell gets its terminal back as it was.
#[test]
fn the_whole_store_is_shown_and_the_terminal_is_restored() {
    let sandbox = CliSandbox::new();
    let job = sandbox.spawn(&["run", "job", "--node", "web-7", "--", "sleep", "60"]);
    sandbox.until_held("job");
    let printed = sandbox.run(&["top"]);
    assert_eq!(printed.code, Some(0), "{printed:?}");
    assert!(printed.out.contains("job  A web-7/") && !printed.out.contains('\x1b'), "{}", printed.out);
    assert_eq!(sandbox.run(&["top", "--json"]).code, Some(64), "it is for people");

    let line =
        format!("stty -a > before; {} top; echo $? > code; stty -a > after", env!("CARGO_BIN_EXE_simba"));
    for end in ["q", "\x1b", "\x03", "TERM"] {
        drop(fs::remove_file(sandbox.path("screen")));
        let (top, mut keyboard) = at_a_terminal(&sandbox, &format!("export TERM=xterm; {line}"));
        until("the lease", || sandbox.read("screen").contains("web-7/").then_some(()));
        if end == "TERM" {
            let tops = sandbox.processes_with(&["TERM=xterm".to_owned()]);
            tops.into_iter().filter(|pid| is_top(*pid)).for_each(|pid| send(pid, Signal::TERM));
        } else {
            keyboard.write_all(end.as_bytes()).expect("a keyboard");
        }
        top.wait();
        let screen = sandbox.read("screen");
        assert!(screen.rfind("\x1b[?1049l") > screen.rfind("\x1b[?1049h"), "{end:?}: {screen:?}");
        assert_eq!(
            (sandbox.read("code").trim(), sandbox.read("after")),
            ("0", sandbox.read("before")),
            "{end:?}"
        );
    }
    job.end();
}

fn is_top(pid: u32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.ends_with(b"\0top\0"))
}

#[test]
fn help_fits_the_terminal() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    let line = format!(
        "stty cols 80 rows 24; export NO_COLOR=1; {simba} --help; {simba} every --help; {simba} join -h"
    );
    let (help, _keyboard) = at_a_terminal(&sandbox, &line);
    let shown = help.wait().out;
    assert!(shown.contains("Run commands:") && shown.matches("Examples:").count() == 3, "{shown}");
    assert_eq!(shown.lines().find(|line| line.chars().count() > 80), None);
}

#[test]
fn status_shows_a_group_as_one_line_only_in_a_terminal() {
    let sandbox = CliSandbox::new();
    let member = sandbox.spawn(&["join", "billing", "--partitions", "3", "--", "sleep", "60"]);
    let other = sandbox.spawn(&["lead", "billing.web", "--", "sleep", "60"]);
    ["billing.0", "billing.1", "billing.2", "billing.web"].iter().for_each(|lease| sandbox.until_held(lease));
    let rows = |text: String| text.lines().filter(|line| line.starts_with("billing")).count();
    let shown = |prefix| {
        let (status, _keyboard) =
            at_a_terminal(&sandbox, &format!("{} status {prefix}", env!("CARGO_BIN_EXE_simba")));
        status.wait().out
    };
    assert!(shown("").contains("1 member, 3/3 partitions"), "{}", shown(""));
    assert_eq!([shown(""), shown("billing."), sandbox.run(&["status"]).out].map(rows), [2, 5, 5]);
    member.end();
    other.end();
}
