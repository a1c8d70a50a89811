//! `simba lead`.

use std::fs;

use rustix::process::Signal;

use crate::sandbox::{CliSandbox, LONG_LEASE, OFTEN, Running, until};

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
