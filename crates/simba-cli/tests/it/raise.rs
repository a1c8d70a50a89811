//! `simba tokens raise` on groups, semaphores and unknown names.

use std::fs;

use serde_json::json;

use crate::sandbox::{CliSandbox, LONG_LEASE, Ran, Running};

/// Far above the revisions of a new server.
const ABOVE: u64 = 7_000_000_000_000;

// Guarantee: A raise of a group or a semaphore reaches each free partition and slot, and ends no term.
pub(crate) fn it_reaches_the_free_parts_and_names_the_others(
    sandbox: &CliSandbox,
    has_keys: bool,
    spawn: impl Fn(&[&str]) -> Running,
) {
    let run = |line: &str| -> Ran {
        let ran = spawn(&line.split(' ').collect::<Vec<_>>()).wait();
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran
    };
    let token = |name: &str| {
        run(&format!("run {name} --wait=80s -- printenv SIMBA_TOKEN")).out.trim().parse::<u64>().unwrap()
    };
    let raise =
        |name: &str| run(&format!("tokens raise {name} --above={ABOVE} --json --connect-timeout=60s"));
    let hold = |file: &str| {
        let work = format!("touch {file}; while test -e {file}; do sleep 0.1; done");
        spawn(&["run", "pay.1", LONG_LEASE, "--wait=80s", "-c", &work])
            .until("the lease", || sandbox.path(file).exists())
    };
    let finish = |holder: Running, file: &str| {
        fs::remove_file(sandbox.path(file)).unwrap();
        assert_eq!(holder.wait().code, Some(0));
    };

    // Partition 5 remains from a higher count, and nobody has held partition 0 or the slot.
    token("pay.5");
    token("pay.eu");
    run("resize pay --partitions=2");
    run("resize pay --slots=1");
    let holder = hold("low");
    let term = run("who pay.1 --field=token").out;

    let raised =
        spawn(&["tokens", "raise", "pay", &format!("--above={ABOVE}"), "--json", "--connect-timeout=60s"])
            .wait();
    assert_eq!(raised.code, Some(75), "{raised:?}");
    assert_eq!(raised.json()["raised"], json!(["pay.0", "pay.5", "pay.s:0"]), "{raised:?}");
    assert_eq!(raised.json()["held"], json!(["pay.1"]));
    assert!(raised.err.contains("repeat this command") && !raised.err.contains("every future"), "{raised:?}");
    assert_eq!(run("who pay.1 --field=token").out, term);
    finish(holder, "low");

    assert_eq!(raise("pay").json()["held"], json!([]));
    for name in ["pay", "pay.0", "pay.1", "pay.5", "pay --slots=1"] {
        assert!(token(name) > ABOVE, "{name}");
    }
    assert!(token("pay.eu") < ABOVE);

    let holder = hold("high");
    assert_eq!(raise("pay").json()["held"], json!([]), "its token is high enough");
    finish(holder, "high");

    // The store knows nothing of this name, as after a move.
    raise("lost");
    run("resize lost --partitions=2");
    for name in ["lost.0", "lost.1", "lost --slots=1"].into_iter().chain(has_keys.then_some("lost --key=ada"))
    {
        assert!(token(name) > ABOVE, "{name}");
    }
    run("resize lost --partitions=3");
    assert!(token("lost.2") > ABOVE, "the store may have lost a resize");
}

#[test]
fn a_raise_reaches_the_free_parts_and_names_the_others() {
    let sandbox = CliSandbox::new();
    it_reaches_the_free_parts_and_names_the_others(&sandbox, true, |args| sandbox.spawn(args));
}

#[test]
fn a_raise_warns_of_a_name_that_the_store_does_not_know() {
    let sandbox = CliSandbox::new();
    let run = |line: &str| sandbox.run(&line.split(' ').collect::<Vec<_>>());
    for line in ["run order.17 -- true", "run account --key=ada -- true", "resize billing --partitions=2"] {
        assert_eq!(run(line).code, Some(0));
    }

    for (name, is_known) in [
        ("order", false),
        ("biling", false),
        ("billing", true),
        ("acount --family", false),
        ("account --family", true),
    ] {
        let ran = run(&format!("tokens raise {name} --above=50 --json"));
        assert_eq!((ran.code, ran.err.contains("did not know")), (Some(0), !is_known), "{ran:?}");
        assert_eq!(ran.json()["known"], is_known);
    }
    assert_eq!(run("run order.17 -- printenv SIMBA_TOKEN").out, "2\n", "it is no partition");

    assert_eq!(run("tokens raise account --above=900").code, Some(0));
    let token = run("run account --key=ada -- printenv SIMBA_TOKEN").out;
    assert!(token.trim().parse::<u64>().unwrap() > 900, "a known family needs no flag");
}
