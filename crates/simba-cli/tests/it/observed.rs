//! The commands on stores without a clock.

use rustix::process::Signal;
use simba_services::{Kubernetes, Minio};

use crate::stage::{LONG_LEASE, Ran, Running, Stage, until};

const WORK: &str = "echo $SIMBA_TOKEN > $SIMBA_LEASE.new; mv $SIMBA_LEASE.new $SIMBA_LEASE; exec sleep 600";

/// As from cron: each process tries once, and knows nothing of the one before.
fn single_tries_are_refused_by_a_live_owner_and_take_over_from_a_crashed_one(url: &str) {
    let stage = Stage::new();
    let spawn = |args: &[&str]| Running::of(stage.simba(args).env("SIMBA_URL", url));
    let run = |args: &[&str]| -> Ran {
        let ran: Ran = spawn(args).wait();
        assert!(!ran.out.contains("canary") && !ran.err.contains("canary"), "it shows a secret: {ran:?}");
        ran
    };
    let hold = |name: &str, lease: &str| {
        spawn(&["run", name, lease, "--wait=60s", "-c", WORK])
            .until("the lease", || stage.path(name).exists())
    };
    assert_eq!(run(&["doctor"]).code, Some(0));

    let _live: Running = hold("live", LONG_LEASE);
    let busy: Ran = run(&["run", "live", "--", "true"]);
    assert!(busy.code == Some(75) && !busy.err.contains("waiting"), "{busy:?}");

    // A wait that is shorter than the lease duration must not do worse than none.
    let tries = [("once", "--wait=0s"), ("briefly", "--wait=1s")];
    for (name, _) in tries {
        hold(name, "--lease=6s").signal(Signal::KILL);
    }
    for (name, _) in tries {
        let who: Ran =
            until("the owner looks dead", || Some(run(&["who", name])).filter(|who| who.code == Some(1)));
        assert!(who.out.contains("unconfirmed"), "{who:?}");
    }
    let next = tries.map(|(name, wait)| (name, spawn(&["run", name, wait, "-c", "echo $SIMBA_TOKEN"])));
    for (name, running) in next {
        let (ran, token) = (running.wait(), |text: &str| text.trim().parse::<u64>().expect("a token"));
        assert!(ran.code == Some(0) && ran.err.contains("has stopped renewing"), "{ran:?}");
        assert!(token(&ran.out) > token(&stage.read(name)), "{ran:?}");
    }
}

#[test]
fn on_minio() {
    single_tries_are_refused_by_a_live_owner_and_take_over_from_a_crashed_one(&Minio::start().url("cron"));
}

#[test]
fn thorough_on_kubernetes() {
    single_tries_are_refused_by_a_live_owner_and_take_over_from_a_crashed_one(
        &Kubernetes::start().url("default", "admin"),
    );
}
