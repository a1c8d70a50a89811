//! The commands that set up and check an installation.

use std::{fs, process::Command};

use crate::sandbox::{CliSandbox, LONG_LEASE, Running};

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

/// `simba schema` on tables that are missing, then created; and what it prints.
#[test]
fn the_schema_can_be_applied_manually() {
    let sandbox = CliSandbox::new();
    assert!(sandbox.run(&["schema", "print"]).out.contains("create table if not exists simba_lease"));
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
