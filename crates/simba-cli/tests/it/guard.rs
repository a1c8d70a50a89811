//! The guard ends a command in time, whoever of the processes is frozen, killed or signalled: the command
//! writes nothing after the deadline, and no process of it is left.

use std::{fs, time::Duration};

use rustix::process::Signal;

use crate::sandbox::{
    CliSandbox, LONG_LEASE, NO_WAIT, OFTEN, Running, SHORT_LEASE, like, now_ns, send, side_by_side, until,
};

/// A term that is valid for 3 s after a renewal, under a lease that the store keeps for the whole test. So
/// only the node's own deadline can stop the command. A stall can let that deadline pass at any time.
const EXPIRING: &[&str] = &[LONG_LEASE, OFTEN, "--drift=0", "--margin=597s", "--kill-after=600ms"];
pub(crate) const VALIDITY_NS: u64 = 3_000_000_000;

/// A term whose deadline never comes.
const LASTING: &[&str] = &[LONG_LEASE, OFTEN];

/// A term that survives the setup, and whose deadline a test waits for.
const SHORT: &[&str] = &[SHORT_LEASE, OFTEN, "--kill-after=500ms"];

/// A line for the shell that writes the time into the file `log` until it is ended.
pub(crate) const STAMPS: &str = "while read now rest < /proc/uptime; do echo $now >> log; sleep 0.02; done";

/// Commands that write the time, each with a name. `STAMPS` stands for the line above.
const KINDS: &[(&str, &str)] = &[
    ("plain", "STAMPS"),
    ("ignores TERM", "trap '' TERM HUP INT; STAMPS"),
    #[cfg(simba_portable)]
    ("an orphan in the group", "(trap '' TERM HUP; STAMPS &) ; STAMPS"),
    #[cfg(not(simba_portable))]
    ("a daemonised grandchild", "setsid sh -c 'trap \"\" TERM HUP; STAMPS' & STAMPS"),
    #[cfg(not(simba_portable))]
    (
        "orphaned grandchildren",
        "(setsid sh -c 'STAMPS' &) ; (setsid sh -c '(STAMPS) & (STAMPS) & wait' &) ; STAMPS",
    ),
    (
        "forks without end",
        "while read now rest < /proc/uptime; do echo $now >> log; (sleep 0.02; echo x >> log) & sleep 0.01; done",
    ),
];

/// The stamps, in nanoseconds of the boot-time clock, rounded down to 10 ms.
fn stamps(sandbox: &CliSandbox) -> Vec<u64> {
    let text = sandbox.read("log");
    let stamps = text.lines().filter_map(|line| {
        let (seconds, hundredths) = line.trim().split_once('.')?;
        Some(seconds.parse::<u64>().ok()? * 1_000_000_000 + hundredths.parse::<u64>().ok()? * 10_000_000)
    });
    stamps.collect()
}

pub(crate) fn last_stamp(sandbox: &CliSandbox) -> u64 {
    stamps(sandbox).into_iter().max().unwrap_or(0)
}

/// Asserts that the guard stopped the command at its deadline. It counts writes, not time: a stall delays the
/// guard and the command alike, and the command may run first afterwards. On an idle machine the limit
/// amounts to half a second.
pub(crate) fn assert_stopped_at(sandbox: &CliSandbox, deadline: u64, kind: &str) {
    let late = stamps(sandbox).into_iter().filter(|stamp| *stamp > deadline).count();
    assert!(late < 25, "{kind}: {late} writes after the deadline");
}

/// Starts a keeper, and waits for the first write of its command.
pub(crate) fn until_it_writes(sandbox: &CliSandbox, start: impl Fn() -> Running) -> Running {
    drop(fs::remove_file(sandbox.path("log")));
    let mut keeper = start();
    until("the command to write", || {
        if keeper.has_ended() && last_stamp(sandbox) == 0 {
            // A stall has expired a short lease before the command began.
            let ran = std::mem::replace(&mut keeper, start()).wait();
            assert_eq!(ran.code, Some(79), "{ran:?}");
        }
        (last_stamp(sandbox) > 0).then_some(())
    });
    keeper
}

fn started(sandbox: &CliSandbox, lease: &str, timing: &[&str], kind: &str) -> Running {
    let line = kind.replace("STAMPS", STAMPS);
    let args = [&["run", lease, "--wait=80s", "-q"], timing, &["-c", &line]].concat();
    until_it_writes(sandbox, || sandbox.spawn(&args))
}

fn assert_nothing_is_left(sandbox: &CliSandbox, lease: &str, kind: &str) {
    until(&format!("the end of everything ({kind})"), || {
        sandbox.processes_of(lease).is_empty().then_some(())
    });
}

/// The directories that keepers have made for the time of a run.
fn temporary(sandbox: &CliSandbox) -> Vec<String> {
    let entries = fs::read_dir(sandbox.directory()).expect("the directory").flatten();
    let names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| name.starts_with("simba-")).collect()
}

/// A keeper that is frozen past the deadline: the guard has ended the tree before it.
#[test]
fn a_frozen_keeper_does_not_keep_the_child_alive() {
    side_by_side(KINDS, |(kind, line)| {
        let sandbox = CliSandbox::new();
        let begun = now_ns();
        let keeper = started(&sandbox, "frozen", EXPIRING, line);
        keeper.signal(Signal::STOP);
        // The last renewal was sent before the freeze, so the deadline is at most the validity after it.
        let deadline = now_ns() + VALIDITY_NS;
        assert_nothing_is_left(&sandbox, "frozen", kind);
        assert!(now_ns() > begun + VALIDITY_NS - 600_000_000, "{kind}: not before --kill-after");
        assert_stopped_at(&sandbox, deadline, kind);
        keeper.signal(Signal::CONT);
        let ran = keeper.wait();
        assert_eq!(ran.code, Some(79), "{kind}: the lease was lost");
        assert!(*kind != "ignores TERM" || ran.err.contains("increase --kill-after"), "{ran:?}");
    });
}

/// A keeper that is killed: the guard does not wait for the deadline, and the lease is free when it expires.
#[test]
fn a_killed_keeper_ends_the_child_at_once() {
    for (kind, line) in KINDS {
        let sandbox = CliSandbox::new();
        let keeper = started(&sandbox, "killed", LASTING, line);
        keeper.signal(Signal::KILL);
        let killed = now_ns();
        assert_nothing_is_left(&sandbox, "killed", kind);
        assert_stopped_at(&sandbox, killed + 250_000_000, kind);
        assert_eq!(temporary(&sandbox), [""; 0], "{kind}: its socket is cleared away");
        keeper.until_it_says("simba was killed");
    }
    let sandbox = CliSandbox::new();
    started(&sandbox, "killed", &["--lease=2s"], "echo $SIMBA_TOKEN > token; STAMPS").signal(Signal::KILL);
    let next = sandbox.run(&["run", "killed", "--wait=80s", "-c", "test $SIMBA_TOKEN -gt $(cat token)"]);
    assert_eq!(next.code, Some(0), "{next:?}");
}

/// Freezes the guard of a lease, and has a person free that.
fn take_from_a_frozen_guard(sandbox: &CliSandbox, lease: &str) {
    send(sandbox.guard_of(lease), Signal::STOP);
    sandbox.force_release(lease);
}

/// A guard that is frozen, and a lease that is lost meanwhile: the keeper ends the command, and the guard
/// with it.
#[test]
fn a_frozen_guard_does_not_keep_the_child_alive() {
    side_by_side(KINDS, |(kind, line)| {
        let sandbox = CliSandbox::new();
        let keeper = started(&sandbox, "iced", LASTING, line);
        take_from_a_frozen_guard(&sandbox, "iced");
        let ran = keeper.wait();
        assert_eq!(ran.code, Some(79), "{kind}: {ran:?}");
        assert!(
            sandbox.processes_of("iced").is_empty(),
            "{kind}: nothing is left when the command has said so"
        );
    });
}

/// Freezes the guard of a lease, and tells it more than fits between two processes, as renewals do in half an
/// hour.
fn overwhelm(sandbox: &CliSandbox, keeper: &Running, lease: &str) {
    send(sandbox.guard_of(lease), Signal::STOP);
    // Fewer than 300 messages fit. Signals that come together count as one.
    for signal in [Signal::USR1, Signal::USR2].into_iter().cycle().take(300) {
        keeper.signal(signal);
        until("the keeper to hear it", || keeper.has_dealt_with(signal).then_some(()));
    }
}

/// Otherwise the lease would be held for nothing until somebody wakes the guard.
#[test]
fn a_stopped_guard_does_not_keep_the_lease_of_a_command_that_has_ended() {
    let line = "kill -STOP $PPID; exit 3";
    assert_eq!(
        CliSandbox::new().run(&["run", "idle", LONG_LEASE, OFTEN, "--wait=80s", "-c", line]).code,
        Some(3)
    );
}

/// A guard that reads nothing any more holds nobody up who ends the command for it.
#[test]
fn a_guard_that_has_been_frozen_for_long_does_not_keep_the_child_alive() {
    let sandbox = CliSandbox::new();
    // The portable keeper continues its guard at each renewal, which then passes these signals on.
    let keeper = started(&sandbox, "deaf", LASTING, "trap '' USR1 USR2; STAMPS");
    overwhelm(&sandbox, &keeper, "deaf");
    take_from_a_frozen_guard(&sandbox, "deaf");
    assert_eq!(keeper.wait().code, Some(79));
    assert!(sandbox.processes_of("deaf").is_empty());
}

/// The lease may be given away by the node's own wish, too, and a frozen guard has not ended the command
/// then.
#[test]
fn a_frozen_guard_does_not_keep_the_child_alive_through_a_handover() {
    side_by_side([true, false], |steps_down| {
        let sandbox = CliSandbox::new();
        let args = [&["lead", "handed", "-q"], SHORT, &["-c", STAMPS]].concat();
        let keeper = until_it_writes(&sandbox, || sandbox.spawn(&args));
        send(sandbox.guard_of("handed"), Signal::STOP);
        if steps_down {
            let down = sandbox.run(&["step-down", "handed", "--cooldown=1h"]);
            assert_eq!(down.code, Some(0), "{down:?}");
            assert!(sandbox.processes_of("handed").is_empty(), "nothing is left when the lease is released");
            keeper.end();
        } else {
            let ran = keeper.end();
            // The portable keeper continues its guard at the next renewal, which then passes the signal on.
            assert_eq!(ran.code, Some(if cfg!(simba_portable) { 143 } else { 79 }), "{ran:?}");
            assert!(sandbox.processes_of("handed").is_empty(), "nobody had to wake the guard");
        }
    });
}

/// Ctrl-Z, or a read from the terminal in the background, stops the whole foreground group: the keeper, but
/// not the guard.
#[test]
fn a_stop_from_the_terminal_does_not_stop_the_guard() {
    side_by_side([Signal::TSTP, Signal::TTIN, Signal::TTOU], |signal| {
        let sandbox = CliSandbox::new();
        let keeper = started(&sandbox, "stopped", EXPIRING, KINDS[0].1);
        keeper.signal(Signal::STOP);
        let deadline = now_ns() + VALIDITY_NS;
        if let Some(guard) = sandbox.find_guard("stopped") {
            send(guard, signal);
        }
        assert_nothing_is_left(&sandbox, "stopped", "plain");
        assert_stopped_at(&sandbox, deadline, "plain");
        keeper.signal(Signal::CONT);
        assert_eq!(keeper.wait().code, Some(79), "the lease was lost");
    });
}

/// What `nohup` and a shell's background jobs ignore stays ignored, by the keeper and by the command.
#[test]
fn a_signal_that_was_ignored_at_the_start_stays_ignored() {
    let sandbox = CliSandbox::new();
    let line = "kill -HUP $$; touch begun; while ! test -e go; do sleep 0.02; done; exit 7";
    let simba = sandbox.simba(&["run", "nohup", "-q", "-c", line]);
    // The sandbox has all signals heard, by the first argument.
    let mut nohup = like(&simba, simba.get_program());
    let keeper = Running::of(nohup.arg("--ignore-signal=HUP,INT,QUIT").args(simba.get_args().skip(1)));
    sandbox.until_there("begun");
    for signal in [Signal::HUP, Signal::INT, Signal::QUIT] {
        assert!(keeper.ignores(signal), "{signal:?}");
        keeper.signal(signal);
    }
    fs::write(sandbox.path("go"), "").expect("a file");
    let ran = keeper.wait();
    assert_eq!(ran.code, Some(7), "{ran:?}");
}

/// The guard has asked the command to end, and then the keeper renews again: the command is killed all the
/// same.
#[test]
fn a_command_that_is_being_stopped_sees_its_term_as_over() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    let line = format!(
        "trap 'touch asked' TERM; touch begun; while ! test -e asked; do sleep 0.02; done; \
         while :; do {simba} check; echo $? >> answers; sleep 0.02; done"
    );
    let keeper = sandbox.spawn(&[
        "run",
        "asked",
        "--lease=8s",
        OFTEN,
        "--kill-after=4s",
        "--wait=80s",
        "-q",
        "-c",
        &line,
    ]);
    sandbox.until_there("begun");

    keeper.signal(Signal::STOP);
    sandbox.until_there("asked");
    keeper.signal(Signal::CONT);

    assert_eq!(keeper.wait().code, Some(79));
    let answers = sandbox.read("answers");
    assert!(!answers.is_empty() && answers.lines().all(|code| code == "79"), "{answers}");
}

/// The first loss does not come after all, the second one does. The command writes down what `simba check`
/// returns at each signal.
#[test]
fn on_loss_notify_signals_each_loss_and_lets_the_command_exit_by_itself() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    // The shell itself counts, since the signal kills its children.
    let line = format!(
        "n=0; trap '{simba} check; echo $? >> told; n=$((n + 1))' USR1; touch begun; \
         while test $n -lt 2; do sleep 0.05; {simba} check && touch valid; done 2>/dev/null; exit 5"
    );
    let keeper = sandbox.spawn(&[
        "run",
        "job",
        "--on-loss",
        "notify",
        LONG_LEASE,
        OFTEN,
        // The signal comes 5 s after the last renewal, and the deadline never.
        "--drift=0",
        "--kill-after=595s",
        "--wait=80s",
        "-c",
        &line,
    ]);
    sandbox.until_there("begun");
    sandbox.until_there("valid");

    keeper.signal(Signal::STOP);
    // A frozen keeper does not answer, and the command has to stop.
    until("the first signal", || (sandbox.read("told") == "79\n").then_some(()));

    keeper.signal(Signal::CONT);
    fs::remove_file(sandbox.path("valid")).expect("a file");
    sandbox.until_there("valid");
    assert_eq!(sandbox.read("told"), "79\n");

    sandbox.force_release("job");
    let ran = keeper.wait();
    assert_eq!(ran.code, Some(5), "its own: {ran:?}");
    assert_eq!(sandbox.read("told"), "79\n79\n", "it has to stop, each time");
}

/// A guard that is killed: the command dies with it, and the keeper ends the rest.
#[test]
fn a_killed_guard_takes_everything_with_it() {
    for (kind, line) in KINDS {
        let sandbox = CliSandbox::new();
        let keeper = started(&sandbox, "unguarded", &[LONG_LEASE], line);
        let guard = sandbox.guard_of("unguarded");
        send(guard, Signal::KILL);
        let ran = keeper.wait();
        assert_eq!(ran.code, Some(79), "{kind}: {ran:?}");
        assert_eq!(sandbox.processes_of("unguarded"), [0; 0], "{kind}");
        assert_eq!(sandbox.run(&["who", "unguarded"]).code, Some(1), "{kind}: released");
    }
}

/// A signal to the wrapper reaches the command once; the lease is released after everything is gone.
#[test]
fn a_signal_is_passed_on_and_the_tree_is_ended() {
    let others = [Signal::INT, Signal::HUP, Signal::QUIT].map(|signal| (signal, &KINDS[0]));
    side_by_side(KINDS.iter().map(|kind| (Signal::TERM, kind)).chain(others), |(signal, (kind, line))| {
        let sandbox = CliSandbox::new();
        // The lease is renewed meanwhile. So only the deadline as of the signal stops what ignores the
        // signal.
        let keeper = started(&sandbox, "asked", SHORT, line);
        keeper.signal(signal);
        let ran = keeper.wait();
        assert_eq!(sandbox.processes_of("asked"), [0; 0], "{kind}");
        let codes = [128 + signal.as_raw(), 137];
        assert!(ran.code.is_some_and(|code| codes.contains(&code)), "{kind}: {ran:?}");
        assert_eq!(sandbox.run(&["who", "asked"]).code, Some(1), "{kind}: released");
    });
}

/// A command that handles the signal ends in its own way, with its own code; a second signal cuts that short.
#[test]
fn a_polite_end_takes_its_time_and_a_second_signal_cuts_it_short() {
    /// Equal signals within this time count as one.
    const TOGETHER: Duration = Duration::from_millis(500);
    let sandbox = CliSandbox::new();
    let keeper =
        started(&sandbox, "polite", &[LONG_LEASE], "trap 'sleep 0.3; touch done; exit 5' TERM; STAMPS");
    // As `timeout` does: to the process, then to its group.
    let asked = now_ns();
    keeper.signal(Signal::TERM);
    until("the signal to be handled", || keeper.has_dealt_with(Signal::TERM).then_some(()));
    let ran = keeper.end();
    if ran.code == Some(137) {
        assert!(Duration::from_nanos(now_ns() - asked) >= TOGETHER, "two signals at once are one: {ran:?}");
    } else {
        assert!(ran.code == Some(5) && sandbox.path("done").exists(), "{ran:?}");
    }

    let keeper = started(&sandbox, "polite", &[LONG_LEASE], "trap 'touch asked' TERM; STAMPS");
    keeper.signal(Signal::TERM);
    sandbox.until_there("asked");
    std::thread::sleep(TOGETHER);
    let killed = keeper.end();
    assert_eq!(killed.code, Some(137), "killed");
    assert!(killed.err.contains("killed the command for \"polite\""), "{killed:?}");
}

/// What a command leaves running is ended before the lease is released, and its own code is kept.
#[test]
fn processes_that_a_command_leaves_behind_are_terminated() {
    let sandbox = CliSandbox::new();
    let (detach, left) = if cfg!(simba_portable) { ("", "process group") } else { ("setsid", "sh (process") };
    let line = format!(
        "({detach} sh -c 'trap \"\" TERM; {STAMPS}' &) ; until test -s log; do sleep 0.02; done; exit 6"
    );
    let ran = sandbox.run(&["run", "left", LONG_LEASE, NO_WAIT, "--kill-after", "300ms", "-q", "-c", &line]);
    assert_eq!(ran.code, Some(6), "{ran:?}");
    for said in
        [&format!("processes it left running: {left}"), "killed the remaining", "increase --kill-after"]
    {
        assert!(ran.err.contains(said), "{said}: {ran:?}");
    }
    assert!(sandbox.processes_of("left").is_empty());
    assert!(last_stamp(&sandbox) > 0);
}

/// Renewals keep a command alive beyond one lease duration, and a lost store ends it in time.
#[test]
fn a_store_that_is_gone_ends_the_command_before_the_deadline() {
    const LEASE_NS: u64 = 6_000_000_000;
    let sandbox = CliSandbox::new();
    let keeper = started(&sandbox, "cut", SHORT, "trap '' TERM; STAMPS");
    let first = last_stamp(&sandbox);
    let keeper = keeper.until("more than a lease duration", || last_stamp(&sandbox) > first + LEASE_NS);
    // Every later write finds another file in the place of the store's.
    for name in ["simba.db", "simba.db-wal", "simba.db-shm"] {
        fs::remove_file(sandbox.path(name)).expect("the store's file");
    }
    let cut = now_ns();
    let ran = keeper.wait();
    assert_eq!(ran.code, Some(79), "{ran:?}");
    assert!(ran.err.contains("increase --lease"), "{ran:?}");
    assert_eq!(sandbox.processes_of("cut"), [0; 0]);
    assert_stopped_at(&sandbox, cut + LEASE_NS, "ignores TERM");
}

/// A frozen guard ends nothing; the keeper does it some seconds later.
#[test]
fn a_frozen_guard_does_not_let_a_command_run_longer_than_it_may() {
    let sandbox = CliSandbox::new();
    let line = "kill -STOP $PPID; sleep 600";
    let ran = sandbox.run(&["run", "long", LONG_LEASE, "--max-run=2s", "--kill-after=500ms", "-c", line]);
    assert_eq!(ran.code, Some(124), "{ran:?}");
    assert_eq!(sandbox.processes_of("long"), [0; 0]);
}

/// The keeper must know the command's processes before the command can do anything.
#[test]
fn a_guard_that_dies_as_the_command_starts_leaves_nothing() {
    let sandbox = CliSandbox::new();
    for _ in 0..2 {
        let ran = sandbox.run(&["run", "early", LONG_LEASE, "-c", "sleep 600 & kill -KILL $PPID; wait"]);
        assert_eq!(ran.code, Some(79), "{ran:?}");
        assert_eq!(sandbox.processes_of("early"), [0; 0]);
    }
}
