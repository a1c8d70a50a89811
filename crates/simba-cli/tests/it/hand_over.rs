//! `simba step-down` and `simba drain`: keepers that are asked to hand over.

use std::fs;
use std::os::unix::{
    fs::{DirBuilderExt, PermissionsExt},
    net::{UnixDatagram, UnixListener},
};
use std::time::Duration;

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, SHORT_LEASE, like, now_ns, until};

/// A command that writes when it begins and when it has ended: `+a 1`, `-a 1` with the node and the token.
fn line(node: &str) -> String {
    format!(
        "trap 'sleep 0.3; echo -{node} $SIMBA_TOKEN >> log; exit 0' TERM; echo +{node} $SIMBA_TOKEN >> log; \
         while :; do sleep 0.05; done"
    )
}

fn lead(sandbox: &CliSandbox, node: &str) -> Running {
    sandbox.spawn(&["lead", "job", "--node", node, LONG_LEASE, "--renew=3s", "-c", &line(node)])
}

fn log(sandbox: &CliSandbox) -> Vec<String> {
    sandbox.read("log").lines().map(str::to_owned).collect()
}

/// A host is drained while a service is still on its way to the store: it stays out all the same.
#[test]
fn a_drain_reaches_a_service_that_is_just_starting() {
    let sandbox = CliSandbox::new();
    let starting = [
        &["lead", "a", "--startup-jitter", "3s", "-c", "touch ran"][..],
        &["every", "b", "--every", "1s", "--startup-jitter", "3s", "-c", "touch ran"],
        &["join", "c", "--partitions", "1", "--startup-jitter", "3s", "-c", "touch ran"],
    ]
    .map(|args| {
        until("a service that is paused during its jitter", || {
            let host = sandbox.spawn(args);
            until("it hears signals", || host.catches(Signal::TERM).then_some(()));
            host.freeze();

            let mut sockets = fs::read_dir(sandbox.path("keepers")).into_iter().flatten().flatten();
            if !sockets
                .any(|socket| socket.file_name().to_string_lossy().starts_with(&format!("{}.", host.pid())))
            {
                return Some(host);
            }
            // The jitter is random, and was too short.
            host.signal(Signal::CONT);
            host.end();
            drop(fs::remove_file(sandbox.path("ran")));
            None
        })
    });

    assert_eq!(sandbox.run(&["drain", "--for", "1h"]).code, Some(0));
    starting.iter().for_each(|host| host.signal(Signal::CONT));
    // They log this at the point where they would otherwise start.
    starting.iter().for_each(|host| host.until_it_says("this host is drained"));
    assert!(!sandbox.path("ran").exists(), "nothing runs on a drained host");

    assert_eq!(sandbox.run(&["drain", "--end"]).code, Some(0));
    sandbox.until_there("ran");
    for host in starting {
        host.end();
    }
}

// Guarantee: `simba step-down` and `simba drain` report success only when the commands have exited and the
// leases are free.
/// The next one begins when nothing of the command is left, and the one that stepped down stays out for the
/// cooldown.
#[test]
fn a_step_down_hands_over_after_the_command_has_exited() {
    let sandbox = CliSandbox::new();
    let one = lead(&sandbox, "a");
    until("a leads", || (log(&sandbox) == ["+a 1"]).then_some(()));
    let other = lead(&sandbox, "b");
    until("b stands by", || {
        let keepers = fs::read_dir(sandbox.path("keepers")).ok()?.count();
        (keepers == 2).then_some(())
    });

    let ran = sandbox.run(&["step-down", "job", "--cooldown", "1h"]);
    assert_eq!(
        (ran.code, ran.err.contains("handed over \"job\", which had token 1")),
        (Some(0), true),
        "{ran:?}"
    );
    assert_eq!(log(&sandbox)[..2], ["+a 1", "-a 1"], "it ends when the command is out");
    until("b leads", || (log(&sandbox).get(2)? == "+b 2").then_some(()));

    // a is still out, so nobody leads until b's cooldown is over.
    let asked = now_ns();
    let ran = sandbox.run(&["step-down", "job", "--cooldown", "1s", "-o", "json"]);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    assert!(ran.out.contains("\"answer\":\"handed_over\",\"name\":\"job\",\"token\":\"2\""), "{ran:?}");
    until("b leads again", || (log(&sandbox).get(4)? == "+b 3").then_some(()));
    assert!(now_ns() - asked >= 1_000_000_000, "not before its cooldown is over");

    let ran = sandbox.run(&["step-down", "other"]);
    assert_eq!((ran.code, ran.err.contains("on this host leads \"other\"")), (Some(1), true), "{ran:?}");
    // A lease of the same name on another store is another lease.
    let elsewhere = sandbox.run(&["step-down", "job", "--url", "sqlite:other.db"]);
    assert_eq!(elsewhere.code, Some(1), "{elsewhere:?}");

    one.end();
    other.end();
    assert_eq!(log(&sandbox), ["+a 1", "-a 1", "+b 2", "-b 2", "+b 3", "-b 3"]);
    assert_eq!(fs::read_dir(sandbox.path("keepers")).expect("the directory").count(), 0, "nothing is left");
}

// Guarantee: The command gets a signal or a request to hand over once. A second signal to `simba` kills it
// sooner.
/// Many programs take a second signal for "at once", and drop what they are at.
#[test]
fn a_command_is_asked_once_to_hand_over() {
    let sandbox = CliSandbox::new();
    let line = "trap 'echo asked >> asked' TERM; touch begun; while :; do sleep 0.05; done";
    let keeper = sandbox.spawn(&["lead", "job", SHORT_LEASE, OFTEN, "-c", line]);
    sandbox.until_there("begun");
    let ran = sandbox.run(&["step-down", "job", "--cooldown", "60s"]);
    assert_eq!(ran.code, Some(0), "{ran:?}");
    keeper.end();
    assert_eq!(sandbox.read("asked"), "asked\n");
}

/// One that takes longer than it is waited for goes on handing over.
#[test]
fn a_step_down_that_takes_long_is_not_called_off() {
    let sandbox = CliSandbox::new();
    let line = "trap 'until test -e go; do sleep 0.02; done; touch out; exit' TERM; touch begun; while :; do sleep 0.05; done";
    let keeper = sandbox.spawn(&["lead", "job", LONG_LEASE, "-c", line]);
    sandbox.until_there("begun");
    let ran = sandbox.run(&["step-down", "job", "--timeout", "50ms", "--cooldown", "1h"]);
    assert_eq!((ran.code, ran.err.contains("no handover within 50ms")), (Some(75), true), "{ran:?}");
    fs::write(sandbox.path("go"), "").expect("a file");
    sandbox.until_there("out");
    until("released", || (sandbox.run(&["who", "job"]).code == Some(1)).then_some(()));
    keeper.end();
}

#[test]
fn a_drain_empties_the_host_and_keeps_it_empty() {
    let sandbox = CliSandbox::new();
    let keepers = [
        lead(&sandbox, "a"),
        sandbox.spawn(&[
            "every",
            "tick",
            "--every",
            "1s",
            LONG_LEASE,
            "--renew=3s",
            "-c",
            "echo +every $SIMBA_TOKEN >> log",
        ]),
        sandbox.spawn(&["join", "g", "--partitions", "2", LONG_LEASE, "--renew=3s", "-c", &line("g")]),
    ];
    let has = |what: &str, count| log(&sandbox).iter().filter(|line| line.starts_with(what)).count() >= count;
    until("all work", || (has("+a", 1) && has("+every", 1) && has("+g", 2)).then_some(()));
    let ran = sandbox.run(&["drain", "--for", "1h"]);
    assert_eq!((ran.code, ran.err.contains("3 processes drained for 1h")), (Some(0), true), "{ran:?}");
    assert!(has("-a", 1) && has("-g", 2), "{:?}", log(&sandbox));
    let status = sandbox.run(&["status", "-o", "json"]);
    let json = status.json();
    let held = json["leases"].as_array().expect("leases").iter().filter(|lease| lease["state"] == "held");
    assert_eq!(held.count(), 0, "{status:?}");
    fs::write(sandbox.path("result"), r#"{"v":1,"outcome":"ran"}"#).expect("a file");
    let run = sandbox.run(&["run", "other", "--result-file", "result", "--", "true"]);
    assert_eq!((run.code, run.err.contains("this host is drained for")), (Some(75), true), "{run:?}");
    assert!(sandbox.read("result").contains("\"busy\""));
    assert_eq!(sandbox.run(&["drain", "--end"]).code, Some(0));
    until("they are back", || (has("+a", 2) && has("+g", 4)).then_some(()));

    // A drain also expires by itself. It fails if that happens before the last handover.
    let asked = now_ns();
    let has_emptied = sandbox.run(&["drain", "--for", "2s"]).code == Some(0);
    let late = sandbox.spawn(&["lead", "late", "-c", "echo +late >> log; sleep 60"]);
    until("the first command", || (has("+a", 3) || has("+g", 5) || has("+late", 1)).then_some(()));
    assert!(now_ns() - asked >= 2_000_000_000, "not before the drain is over");
    until("they are back", || {
        (has("+late", 1) && (!has_emptied || has("+a", 3) && has("+g", 6))).then_some(())
    });
    for keeper in keepers {
        keeper.end();
    }
    late.end();
}

// Guarantee: A drain reaches services that are starting and runs that are waiting, and you can cancel it
// early.
/// A host that is about to go down begins no work: neither by a run that waited for its lease before the
/// drain, nor by a new one.
#[test]
fn a_waiting_command_does_not_run_on_a_drained_host() {
    let sandbox = CliSandbox::new();
    let leader = lead(&sandbox, "a");
    until("a leads", || (log(&sandbox) == ["+a 1"]).then_some(()));
    let waiting = sandbox.spawn(&["run", "job", "--wait", "1h", "--", "touch", "ran"]);
    waiting.until_it_says("waiting: ");
    assert_eq!(sandbox.run(&["drain", "--for", "1h"]).code, Some(0));
    let new = sandbox.run(&["run", "job", "--wait", "1s", "--", "touch", "ran"]);
    let is_named = new.err.contains("timed out after") && new.err.contains("this host is drained for");
    assert!(new.code == Some(75) && is_named, "{new:?}");
    assert!(!sandbox.path("ran").exists());
    leader.end();
    assert_eq!(sandbox.run(&["drain", "--end"]).code, Some(0));
    let ended = waiting.wait();
    assert!(ended.code == Some(0) && sandbox.path("ran").exists(), "{ended:?}");
}

/// A drain that is ended before its time; and one that comes on top of another one, which has nothing left to
/// do.
#[test]
fn a_drain_can_be_ended_early() {
    let sandbox = CliSandbox::new();
    let keepers = [
        lead(&sandbox, "a"),
        sandbox.spawn(&["join", "g", "--partitions", "2", LONG_LEASE, "--renew=3s", "-c", &line("g")]),
    ];
    let has = |what: &str, count| log(&sandbox).iter().filter(|line| line.starts_with(what)).count() >= count;
    until("all work", || (has("+a", 1) && has("+g", 2)).then_some(()));

    for _ in 0..2 {
        let ran = sandbox.run(&["drain", "--for", "1h", "--timeout", "80s"]);
        assert_eq!((ran.code, ran.err.contains("2 processes drained for 1h")), (Some(0), true), "{ran:?}");
    }

    // The longer of two drains counts.
    let is_of_the_hour =
        |err: &str| ["59m", "58m"].iter().any(|left| err.contains(&format!("drained for {left}")));
    let shorter = sandbox.run(&["drain", "--for", "20s"]);
    assert_eq!((shorter.code, is_of_the_hour(&shorter.err)), (Some(0), true), "{shorter:?}");
    let late = sandbox.spawn(&["lead", "late", "-c", &line("late")]);
    late.until_it_says("this host is drained");
    let refused = sandbox.run(&["run", "other", "--", "true"]);
    assert_eq!((refused.code, is_of_the_hour(&refused.err)), (Some(75), true), "{refused:?}");
    assert!(!has("+a", 2) && !has("+g", 3) && !has("+late", 1), "{:?}", log(&sandbox));

    let ran = sandbox.run(&["drain", "--end"]);
    assert_eq!((ran.code, ran.err.contains("no longer drained")), (Some(0), true), "{ran:?}");
    assert_eq!(sandbox.run(&["run", "other", "--", "true"]).code, Some(0));
    until("they are back", || (has("+a", 2) && has("+g", 4) && has("+late", 1)).then_some(()));
    let again = sandbox.run(&["drain", "--end"]);
    assert_eq!((again.code, again.err.contains("was not drained")), (Some(0), true), "{again:?}");

    for keeper in keepers {
        keeper.end();
    }
    late.end();
}

/// In containers that share the directory each keeper has the same number.
#[test]
fn a_keeper_leaves_the_socket_of_another_one_of_its_number() {
    let sandbox = CliSandbox::new();
    let simba = sandbox.simba(&["lead", "job", "--", "sleep", "60"]);
    let mut shell = like(&simba, "sh");
    shell.args(["-c", "echo $$ > number; while ! test -e go; do sleep 0.02; done; exec \"$@\"", "-"]);
    let keeper = Running::of(shell.arg(simba.get_program()).args(simba.get_args()));
    let number =
        until("its number", || fs::read_to_string(sandbox.path("number")).ok()?.trim().parse::<u32>().ok());
    let directory = sandbox.path("keepers");
    fs::DirBuilder::new().mode(0o700).create(&directory).expect("a directory");
    let bind =
        |instant: u32| UnixListener::bind(directory.join(format!("{number}.{instant}"))).expect("a socket");
    let _other = bind(1);
    drop(bind(2));
    fs::write(sandbox.path("go"), "").expect("a file");
    sandbox.until_held("job");
    let left = |instant: u32| directory.join(format!("{number}.{instant}")).exists();
    assert_eq!((left(1), left(2)), (true, false), "one that nobody has any more is cleared away");
    keeper.end();
}

/// A command that is run once is nobody's to interrupt but by a signal; and a process that was killed is
/// passed over.
#[test]
fn a_lease_that_cannot_be_handed_over_is_named() {
    let sandbox = CliSandbox::new();
    let mut once = sandbox.spawn(&["run", "job", LONG_LEASE, "-c", &line("a")]);
    until("it runs", || (log(&sandbox) == ["+a 1"]).then_some(()));

    for verb in [&["step-down", "job"][..], &["drain", "--for", "1ms", "--timeout", "10ms"]] {
        let ran = sandbox.run(verb);
        let named = ran.err.contains(&format!("TERM to process {}", once.pid()));
        assert!(ran.code != Some(0) && named, "{ran:?}");
    }
    assert_eq!(log(&sandbox), ["+a 1"], "it goes on");

    once.signal(Signal::KILL);
    until("it is dead", || once.has_ended().then_some(()));
    let ran = sandbox.run(&["step-down", "job"]);
    let named = ran.err.contains(&format!("process {}", once.pid())) && ran.err.contains("if it was killed");
    assert_eq!((ran.code, named), (Some(75), true), "the store still has its lease: {ran:?}");
    assert_eq!(
        fs::read_dir(sandbox.path("keepers"))
            .expect("the directory")
            .filter(|entry| { entry.as_ref().expect("an entry").file_name() != "drained" })
            .count(),
        0,
        "its socket is cleared away"
    );

    // A directory that others may enter is not trusted.
    fs::set_permissions(sandbox.path("keepers"), fs::Permissions::from_mode(0o755)).expect("it is ours");
    let ran = sandbox.run(&["step-down", "job"]);
    assert_eq!((ran.code, ran.err.contains("mode 0700")), (Some(77), true), "{ran:?}");
}

/// It was told that its lease is lost, and goes on, as was wished: the host is not empty.
#[test]
fn a_command_that_goes_on_without_its_lease_is_named() {
    let sandbox = CliSandbox::new();
    let line = "trap 'touch told' USR1; touch begun; while :; do sleep 0.05; done";
    let keeper = sandbox.spawn(&["lead", "job", "--on-loss", "notify", LONG_LEASE, OFTEN, "-c", line]);
    sandbox.until_there("begun");
    sandbox.force_release("job");
    sandbox.until_there("told");
    keeper
        .until_it_says("lost a lease: the store lists the lease under another owner or token; find out who");
    let drain = sandbox.run(&["drain", "--for", "1h"]);
    keeper.end();
    assert_eq!((drain.code, drain.err.contains("its work is still running")), (Some(75), true), "{drain:?}");
}

/// A service manager gives up a service that is not ready within a minute or two, and a drain takes longer.
#[test]
fn a_service_on_a_drained_host_is_ready() {
    let sandbox = CliSandbox::new();
    assert_eq!(sandbox.run(&["drain", "--for", "1h"]).code, Some(0));
    let socket = UnixDatagram::bind(sandbox.path("notify")).expect("a socket");
    socket.set_read_timeout(Some(Duration::from_secs(60))).expect("a timeout");
    for verb in [&["lead", "a"][..], &["every", "b", "--every", "1s"], &["join", "c", "--partitions", "1"]] {
        let mut service = sandbox.simba(&[verb, &["--", "true"]].concat());
        let service = Running::of(service.env("NOTIFY_SOCKET", sandbox.path("notify")));
        let mut bytes = [0; 200];
        while !bytes.starts_with(b"READY=1") {
            socket.recv(&mut bytes).expect("it says that it is ready");
        }
        service.end();
    }
}

// Guarantee: A host on which the command cannot be started, or always fails, lets another host work. A host
// that is alone keeps trying.
/// With `restart` a command runs again and again in one term, but not one that this host cannot start or that
/// always fails here.
#[test]
fn a_host_on_which_the_command_fails_lets_another_lead() {
    for command in ["./no-such-command", "false"] {
        let sandbox = CliSandbox::new();
        let lead = ["lead", "job", "--on-exit", "restart", LONG_LEASE, OFTEN, "--"];
        let sick = sandbox.spawn(&[&lead[..], &[command]].concat());
        sick.until_it_says("another host can lead, and this one retries in 2s");
        let well = sandbox.spawn(&[&lead[..], &["sh", "-c", "touch done; exec sleep 60"]].concat());
        sandbox.until_there("done");
        well.end();
        sick.end();
    }
}

#[test]
fn a_drain_names_no_lease_for_a_process_that_has_none() {
    let sandbox = CliSandbox::new();
    crate::cron::write(&sandbox, "[jobs.job]\nevery = '1h'\ncommand = 'true'\nenabled = false\n");
    let service = sandbox.spawn(&["cron", "jobs.toml", LONG_LEASE]);

    let drain =
        || Some(sandbox.run(&["drain", "--for", "1h"])).filter(|ran| ran.err.contains("1 process drained"));
    let ran = until("the service's reply", drain);
    assert!(ran.err.contains(&format!("process {} now holds no lease\n", service.pid())), "{ran:?}");
}
