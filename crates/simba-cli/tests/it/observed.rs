//! The commands on stores without a clock.

use rustix::process::Signal;
use simba_services::{Kubernetes, Minio};

use crate::sandbox::{CliSandbox, LONG_LEASE, Ran, Running, until};

const WORK: &str = "echo $SIMBA_TOKEN > $SIMBA_LEASE.new; mv $SIMBA_LEASE.new $SIMBA_LEASE; exec sleep 600";

/// As from cron: each process tries once, and knows nothing of the one before.
fn single_tries_are_refused_by_a_live_owner_and_take_over_from_a_crashed_one(url: &str) {
    let sandbox = CliSandbox::new();
    let spawn = |args: &[&str]| Running::of(sandbox.simba(args).env("SIMBA_URL", url));
    let run = |args: &[&str]| -> Ran {
        let ran: Ran = spawn(args).wait();
        assert!(!ran.out.contains("canary") && !ran.err.contains("canary"), "it shows a secret: {ran:?}");
        ran
    };
    let hold = |name: &str, lease: &str| {
        spawn(&["run", name, lease, "--wait=60s", "-c", WORK])
            .until("the lease", || sandbox.path(name).exists())
    };
    assert_eq!(run(&["doctor"]).code, Some(0));
    crate::store_id::a_copy_gets_an_id_of_its_own(run);
    crate::raise::it_reaches_the_free_parts_and_names_the_others(&sandbox, false, spawn);

    let _live: Running = hold("live", LONG_LEASE);
    let busy: Ran = run(&["run", "live", "--", "true"]);
    assert!(busy.code == Some(75) && !busy.err.contains("waiting"), "{busy:?}");

    let member = spawn(&["join", "billing", "--partitions=2", "--lease=6s", "-c", WORK]);
    let has_both = || sandbox.path("billing.0").exists() && sandbox.path("billing.1").exists();
    member.until("both partitions", has_both).signal(Signal::KILL);

    // A wait that is shorter than the lease duration must not do worse than none.
    let tries = [("once", "--wait=0s"), ("briefly", "--wait=1s")];
    let slot = spawn(&["run", "api", "--slots=1", "--lease=6s", "--wait=60s", "-c", WORK]);
    slot.until("the slot", || sandbox.path("api.s:0").exists()).signal(Signal::KILL);
    for (name, _) in tries {
        hold(name, "--lease=6s").signal(Signal::KILL);
    }
    for (name, _) in tries {
        let who: Ran =
            until("the owner looks dead", || Some(run(&["who", name])).filter(|who| who.code == Some(1)));
        assert!(who.out.contains("unconfirmed"), "{who:?}");
    }
    until("the member looks dead", || (run(&["who", "billing.0"]).code == Some(1)).then_some(()));
    let raised: Ran = run(&["tokens", "raise", "billing", "--above=7000000000000", "--json"]);
    assert_eq!(raised.json()["raised"], serde_json::json!(["billing.0", "billing.1"]), "{raised:?}");

    let slot: Running = spawn(&["run", "api", "--slots=1", "--", "true"]);
    let next = tries.map(|(name, wait)| (name, spawn(&["run", name, wait, "-c", "echo $SIMBA_TOKEN"])));
    for (name, running) in next {
        let ran = running.wait();
        let token = |text: &str| text.trim().parse::<u64>().expect("a token");
        assert!(ran.code == Some(0) && ran.err.contains("has stopped renewing"), "{ran:?}");
        assert!(token(&ran.out) > token(&sandbox.read(name)), "{ran:?}");
    }
    let slot: Ran = slot.wait();
    assert!(slot.code == Some(0) && slot.err.contains("has stopped renewing"), "{slot:?}");
}

/// Each run has the dummy keys from one source, and a loopback endpoint.
fn a_bucket_is_found_as_the_aws_cli_finds_it(server: &Minio) {
    let sandbox = CliSandbox::new();
    let endpoint = format!("http://127.0.0.1:{}", server.port());
    let (key, secret) = Minio::LOGIN.split_once(':').expect("a key and its secret");
    let json = format!(r#"{{"Version":1,"AccessKeyId":"{key}","SecretAccessKey":"{secret}"}}"#);
    let config = format!(
        "[profile keys]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n\
         [profile process]\ncredential_process = echo run >> runs; echo '{json}'\n\
         [profile broken]\ncredential_process = echo '{json}'; echo log in first >&2; exit 1\n"
    );
    std::fs::write(sandbox.path("aws"), config).expect("a file");

    let run = |variables: &[(&str, &str)], args: &[&str]| -> Ran {
        let place =
            [("SIMBA_URL", "s3://leases/found"), ("AWS_ENDPOINT_URL", &endpoint), ("AWS_CONFIG_FILE", "aws")];
        let ran: Ran = Running::of(sandbox.simba(args).envs(place).envs(variables.iter().copied())).wait();
        assert!(!ran.out.contains("canary") && !ran.err.contains("canary"), "it shows a secret: {ran:?}");
        ran
    };

    let job = ["run", "job", LONG_LEASE, "--connect-timeout=80s", "-c", "echo $SIMBA_TOKEN"];
    let keys = [("AWS_ACCESS_KEY_ID", key), ("AWS_SECRET_ACCESS_KEY", secret)];
    let sources: [&[_]; 3] = [&keys, &[("AWS_PROFILE", "keys")], &[("AWS_PROFILE", "process")]];
    for (variables, token) in sources.into_iter().zip(["1", "2", "3"]) {
        let ran: Ran = run(variables, &job);
        assert_eq!((ran.code, ran.out.trim()), (Some(0), token), "{ran:?}");
    }
    assert_eq!(sandbox.read("runs").trim(), "run", "one run of the program serves all requests");

    let broken: Ran = run(&[("AWS_PROFILE", "broken")], &["status", "--connect-timeout=80s"]);
    assert!(broken.code == Some(69) && broken.err.contains("log in first"), "{broken:?}");

    let keyed: Ran = run(&keys, &["run", "job", "--key", "42", "--", "true"]);
    assert!(keyed.code == Some(64) && keyed.err.contains("does not support keyed locks"), "{keyed:?}");
}

#[test]
fn on_minio() {
    let server = Minio::start();
    a_bucket_is_found_as_the_aws_cli_finds_it(&server);
    single_tries_are_refused_by_a_live_owner_and_take_over_from_a_crashed_one(&server.url("cron"));
}

#[test]
fn thorough_on_kubernetes() {
    single_tries_are_refused_by_a_live_owner_and_take_over_from_a_crashed_one(
        &Kubernetes::start().url("default", "admin"),
    );
}
