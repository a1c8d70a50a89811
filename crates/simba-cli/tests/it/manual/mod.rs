//! The code blocks of the README and the user pages. A block in a language that nothing checks fails.
//!
//! Only the tutorials, the move from cron, the checklist for production, and the guides and rules for jobs
//! run as they are written. Elsewhere `simba` gets a private store and a stub as its command, and other
//! programs are only parsed.

mod cron;
mod examples;
#[cfg(feature = "server-tests")]
mod nodejs;
mod pages;
mod prefix;
#[cfg(feature = "server-tests")]
mod production;
mod readme;
mod recipes;
mod reminder;
mod rules;
#[cfg(feature = "server-tests")]
mod skipped;
mod transcript;
#[cfg(feature = "server-tests")]
mod tutorial;
#[cfg(feature = "server-tests")]
mod uninstall;

use std::{collections::BTreeSet, fs, path::Path, process::Command};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::Value;
use simba_services::{Certificates, Kubernetes, Postgres, Redis, ZooKeeper};

use crate::{
    page::{address, get, request},
    sandbox::{CliSandbox, LONG_LEASE, OFTEN, Ran, Running, like, side_by_side, until},
};
use pages::{Block, ROOT, blocks_in, blocks_of, pages, read, simba_arguments};

/// Files that other tests compile or run. The manual quotes them where a block cannot be compiled alone.
const QUOTED: &[&str] = &[
    "crates/simba-axum/examples/keyed_accounts.rs",
    "crates/simba-axum/src/lib.rs",
    "crates/simba-sqlx/tests/page.rs",
    "examples/django/ledger/jobs.py",
    "examples/django/ledger/models.py",
    "examples/django/ledger/settings.py",
    "examples/django/ledger/views.py",
    "internal/xtask/programs/Cargo.toml",
    "examples/rust-jobs/payouts.rs",
];

/// Arguments with which a command cannot run on a private SQLite store, or opens a fixed port. Such a command
/// is only parsed.
const ONLY_PARSED: &[&str] = &[
    "check",
    "progress",
    "fence-test",
    "forget",
    "grants",
    "serve",
    "watch",
    "health",
    "cron",
    "--listen",
    "--prefix",
];

const JOBS_TUTORIAL: &str = "docs/tutorial-jobs.md";

const BEFORE_COMMAND: &[&str] = &["--", "-c"];

/// A shell or a script that finds `simba` in its `PATH`, and has no store configured.
fn shell(sandbox: &CliSandbox, program: &str) -> Command {
    let directory = Path::new(env!("CARGO_BIN_EXE_simba")).parent().unwrap().display();
    let mut command = like(&sandbox.simba_without_url(&[]), program);
    command.env("PATH", format!("{directory}:{}", std::env::var("PATH").unwrap()));
    command
}

#[test]
fn every_block_is_checked() {
    let sandbox = CliSandbox::new();

    for block in pages().iter().flat_map(|page| blocks_of(page)) {
        match block.language.as_str() {
            // Output and diagrams.
            "text" | "mermaid" => {}
            // A test below takes all blocks of each of these.
            "js" | "json" | "sql" | "redis" | "zkcli" | "haproxy" | "yaml" => {}
            "sh" | "console" | "crontab" | "dockerfile" => check_script(&sandbox, &block),
            "ini" => check_unit(&block),
            "toml" => check_toml(&sandbox, &block),
            "rs" | "py" | "yml" => check_quote(&block),
            "rust" | "rust,no_run" | "rust,test_harness" => {
                let compiled = read("internal/simba-docs/src/lib.rs");
                assert!(
                    compiled.contains(&format!("{:?}", block.page)),
                    "{block}: add the page to simba-docs"
                );
            }
            "python" if block.page.starts_with("docs/reference/") => {
                let is_run = read("python/tests/test_rules.py").contains(&block.page);
                assert!(is_run, "{block}: add the page to test_rules.py");
            }
            "python" => {
                let recipes = read("python/tests/test_recipes.py");
                let file = block.text.lines().next().and_then(|line| line.strip_circumfix("# ", ".py"));
                let is_run = recipes.contains(&block.page) && file.is_some_and(|file| recipes.contains(file));
                assert!(is_run, "{block}: name its file in the first line, and run it in test_recipes.py");
            }
            other => panic!("{block}: no test checks blocks in {other:?}; add one, or mark output as text"),
        }
    }
}

/// Checks the syntax, and that paths in the repository exist.
fn check_script(sandbox: &CliSandbox, block: &Block) {
    let parsed = Running::of(like(&sandbox.simba(&[]), "sh").args(["-n", "-c", &block.script()])).wait();
    assert_eq!(parsed.code, Some(0), "{block}: {parsed:?}");
    for word in block.commands().concat() {
        let is_ours = ["crates/", "examples/", "packaging/", "python"]
            .iter()
            .any(|top| word.trim_start_matches("./").starts_with(top));
        assert!(
            !is_ours || !word.contains('/') || Path::new(ROOT).join(&word).exists(),
            "{block}: {word} is missing"
        );
    }
}

/// The packaged unit, which `units.rs` starts, has or mentions each setting.
fn check_unit(block: &Block) {
    let packaged = read("packaging/systemd/simba-lead@.service");
    for name in block.text.lines().filter_map(|line| line.split_inclusive('=').next()) {
        assert!(packaged.contains(name), "{block}: the packaged unit has no {name}");
    }
}

fn check_quote(block: &Block) {
    let lines = || block.text.lines().map(|line| line.split(" # ").next().unwrap_or(line).trim());
    let is_quoted = QUOTED.iter().map(|path| read(path)).any(|file| lines().all(|line| file.contains(line)));
    assert!(is_quoted, "{block}: none of {QUOTED:?} has all its lines");
}

/// A block is a jobs file, a settings file, dependencies on our crates, or a quote.
fn check_toml(sandbox: &CliSandbox, block: &Block) {
    let table: toml::Table = block.text.parse().unwrap_or_else(|error| panic!("{block}: {error}"));
    if table.contains_key("patch") {
        return check_quote(block);
    }

    if table.contains_key("defaults") || block.text.contains("\ncommand = ") {
        let job = "[jobs.another]\ncron = '@daily'\ncommand = 'true'";
        // Only root may name another user.
        fs::write(sandbox.path("jobs.toml"), block.text.replace("\nuser =", "\n# user =") + job).unwrap();
        let checked = sandbox.run(&["cron", "jobs.toml", "--check"]);
        return assert_eq!(checked.code, Some(0), "{block}: {checked:?}");
    }

    let listed = ["dependencies", "dev-dependencies"].iter().find_map(|key| table.get(*key)?.as_table());
    let ours: Vec<_> =
        listed.unwrap_or(&table).iter().filter(|(name, _)| name.starts_with("simba")).collect();
    if ours.is_empty() {
        fs::write(sandbox.path("settings.toml"), &block.text).unwrap();
        let checked =
            Running::of(&mut sandbox.simba_without_url(&["config", "check", "--config=settings.toml"]))
                .wait();
        assert_eq!(checked.code, Some(0), "{block}: {checked:?}");
    }

    for (name, dependency) in ours {
        let field = |key| dependency.get(key).and_then(toml::Value::as_str);
        let manifest: toml::Table = read(&format!("crates/{name}/Cargo.toml")).parse().unwrap();
        assert_eq!(manifest["package"]["name"].as_str(), field("package").or(Some(name)), "{block}");
        assert!(field("path").is_none_or(|path| path.ends_with(&format!("/crates/{name}"))), "{block}");
        for feature in dependency.get("features").and_then(toml::Value::as_array).into_iter().flatten() {
            assert!(
                manifest["features"].get(feature.as_str().unwrap()).is_some(),
                "{block}: no feature {feature}"
            );
        }
    }
}

/// The commands of a page run in its order, on one store. A service runs until the next one starts.
#[test]
fn every_simba_command_runs_or_is_parsed() {
    let has_own_test =
        |page: &str| [cron::PAGE, JOBS_TUTORIAL].contains(&page) || rules::PAGES.contains(&page);
    side_by_side(pages().into_iter().filter(|page| !has_own_test(page)), |page| {
        let sandbox = CliSandbox::new();
        let mut service = None::<Running>;
        for block in blocks_of(&page) {
            for command in block.commands() {
                let Some(written) = simba_arguments(&command) else { continue };
                let own = own_arguments(&written);
                let has_command = written.iter().any(|word| BEFORE_COMMAND.contains(word));

                // `servers/restores.rs` runs this one, on a store that has the job.
                let needs_backup = page == "docs/stores/README.md" && own.contains(&"mark-done");

                if needs_backup || own.iter().any(|word| ONLY_PARSED.contains(word)) {
                    // After the parser, the missing file stops it.
                    let command = if has_command { &["--", "./missing"][..] } else { &[] };
                    let ran = sandbox.run(&[&["--config=missing"], &own[..], command].concat());
                    assert!(!ran.err.contains("try '--help'"), "{block}: {written:?}: {ran:?}");
                } else if has_command {
                    service.take().map(Running::end);
                    service = start(&sandbox, &own);
                } else {
                    if !sandbox.path("simba.db").exists() {
                        assert_eq!(sandbox.run(&["schema", "apply", "--yes"]).code, Some(0));
                    }
                    // "No" and "busy" are answers too.
                    let ran = sandbox.run(&own);
                    std::assert_matches!(ran.code, Some(0 | 1 | 75), "{block}: {written:?}: {ran:?}");
                }
            }
        }
        service.map(Running::end);
    });
}

/// `config check` parses a URL without connecting. It needs the stores that the first tier does not compile.
#[cfg(all(
    feature = "mysql",
    feature = "etcd",
    feature = "zookeeper",
    feature = "kubernetes",
    feature = "bucket"
))]
#[test]
fn every_url_is_accepted() {
    let sandbox = CliSandbox::new();
    for block in pages().iter().flat_map(|page| blocks_of(page)) {
        let words: Vec<String> = block.commands().concat();
        let after_flag = words.windows(2).filter(|pair| pair[0] == "--url").map(|pair| pair[1].as_str());
        let assigned =
            words.iter().filter_map(|word| word.strip_prefix("SIMBA_URL=").or(word.strip_prefix("--url=")));
        // That is what is left of a command substitution.
        for url in after_flag.chain(assigned).filter(|url| *url != "$") {
            let checked = sandbox.run(&["config", "check", "--url", url]);
            assert_ne!(checked.code, Some(64), "{block}: {checked:?}");
        }
    }
}

/// The arguments before the command, without those that name a store, and with a value for a release.
fn own_arguments<'a>(written: &[&'a str]) -> Vec<&'a str> {
    let mut own = Vec::new();
    let mut words = written.iter().copied().take_while(|word| !BEFORE_COMMAND.contains(word));
    while let Some(word) = words.next() {
        if ["--url", "--url-file"].contains(&word) {
            words.next();
        } else if word == "$RELEASE" {
            own.push("from-the-shell");
        } else if word == "$(RELEASE)" {
            own.push("from-the-pod");
        } else if !word.starts_with("--url=") && !word.starts_with("--url-file=") {
            own.push(word);
        }
    }
    own
}

/// Runs a stub under the lease. Returns the process if it keeps running.
fn start(sandbox: &CliSandbox, own: &[&str]) -> Option<Running> {
    let is_service = matches!(own[0], "lead" | "join");
    let stub = if is_service { "touch ran; exec sleep 600" } else { "touch ran" };
    let mut command = sandbox.simba(&[own, &["-c", stub]].concat());
    command.env("SIMBA_SESSION__LEASE_DURATION", "10m");
    if own[0] != "run" {
        command.env("SIMBA_SESSION__RENEW_INTERVAL", "1s");
    }

    drop(fs::remove_file(sandbox.path("ran")));
    let running = Running::of(&mut command);
    if own[0] == "run" && !own.contains(&"--hold-at-least") {
        let ran = running.wait();
        assert!(ran.code == Some(0) && sandbox.path("ran").exists(), "{own:?}: {ran:?}");
        return None;
    }

    let has_begun = || match own[0] {
        "every" => sandbox.run(&["jobs"]).out.contains(own[1]),
        _ => sandbox.path("ran").exists(),
    };
    Some(running.until(&format!("the start of {own:?}"), has_begun))
}

/// The shell script that calls this.
fn script_with(call: &str) -> String {
    let is_it = |text: &String| text.starts_with("#!/bin/sh") && text.contains(call);
    blocks_in("sh").into_iter().map(|block| block.text).find(is_it).expect(call)
}

#[test]
fn the_scripts_work_until_their_term_is_over() {
    // The first step lasts until the keeper was asked to stop. The script ignores that signal, so only its
    // own check stops it.
    let step = "echo \"$@\" >> steps; while simba check; do sleep 0.05; done";
    let cases =
        [("simba check", "settle", "mon --token 1\n"), ("simba progress", "relay_next_batch", "--token 1\n")];
    side_by_side(cases, |(call, program, steps)| {
        let sandbox = CliSandbox::new();
        let simba = env!("CARGO_BIN_EXE_simba");
        let script = script_with(call).replace("relay-next-batch", program);
        let script =
            format!("trap '' TERM\nsimba() {{ '{simba}' \"$@\"; }}\n{program}() {{ {step}; }}\n{script}");
        let running = sandbox.spawn(&["run", "job", LONG_LEASE, "--progress-timeout=5m", "-c", &script]);
        sandbox.until_there("steps");
        let ended = running.end();
        assert_eq!(sandbox.read("steps"), steps, "{ended:?}");
    });
}

#[cfg(feature = "server-tests")]
#[test]
fn the_nodejs_program_continues_only_under_a_term() {
    let mut blocks = blocks_in("js");
    blocks.retain(|block| block.page != nodejs::PAGE || block.section == nodejs::SOCKET_SECTION);
    assert!(!blocks.is_empty(), "the manual has no program that checks the socket");

    for block in blocks {
        let sandbox = CliSandbox::new();
        // On a busy machine the reply can take longer than a second.
        fs::write(sandbox.path("check.mjs"), block.text.replace("setTimeout(1000", "setTimeout(60000"))
            .unwrap();
        let code = |line| sandbox.run(&["run", "job", LONG_LEASE, "-c", line]).code;
        assert_eq!(code("node check.mjs"), Some(0), "{block}");
        assert_eq!(code("SIMBA_TERM_SOCK=missing node check.mjs"), Some(79), "{block}");
    }
}

/// The names of all fields, with nested ones.
fn fields(document: &Value) -> BTreeSet<String> {
    let with_nested = |(name, value): (&String, &Value)| {
        let nested: Vec<String> = fields(value).iter().map(|nested| format!("{name}.{nested}")).collect();
        [nested, vec![name.clone()]].concat()
    };
    document.as_object().into_iter().flatten().flat_map(with_nested).collect()
}

#[test]
fn each_json_document_has_the_fields_of_a_real_one() {
    let sandbox = CliSandbox::new();
    let simba = env!("CARGO_BIN_EXE_simba");
    let inner = format!("'{simba}' who job --json; '{simba}' run job --log-format=json -- true 2>&1");
    let ran = sandbox.run(&["run", "job", LONG_LEASE, "--keep-url", "--result-file=result", "-c", &inner]);
    let printed = ran.out + &sandbox.read("result");
    let real: Vec<_> = printed.lines().map(|line| fields(&serde_json::from_str(line).unwrap())).collect();
    for block in blocks_in("json") {
        assert!(real.contains(&fields(&serde_json::from_str(&block.text).unwrap())), "{block}: {printed}");
    }
}

#[test]
fn the_probes_and_the_curl_request_succeed() {
    let sandbox = CliSandbox::new();
    let mut command = sandbox.simba(&[
        "every",
        "reminders",
        "--every=1h",
        LONG_LEASE,
        OFTEN,
        "--listen=0",
        "--allow-actions",
        "--",
        "true",
    ]);
    let service = Running::of(command.env("SIMBA_LISTEN__PASSWORD", "open sesame"));
    let address = address(&service);
    until("the job", || sandbox.run(&["jobs"]).out.contains("reminders").then_some(()));

    for block in blocks_in("haproxy").into_iter().chain(blocks_in("yaml")) {
        let words: Vec<&str> = block.text.split([' ', ',', '\n']).collect();
        for pair in words.windows(2).filter(|pair| ["GET", "path:"].contains(&pair[0])) {
            let is_up = || get(&address, pair[1], "Host: localhost\r\n").starts_with("HTTP/1.1 200");
            until(&format!("{block}: {}", pair[1]), || is_up().then_some(()));
        }
    }
    let commands = blocks_in("sh").iter().flat_map(Block::commands).collect::<Vec<_>>();
    let curl =
        commands.iter().find(|words| words.iter().any(|word| word.contains("/api/v1/"))).expect("a request");
    let [.., body, url] = &curl[..] else { panic!("{curl:?}") };
    let path = url[url.find("/api/").unwrap()..].replace("nightly", "reminders");
    let login = BASE64_STANDARD.encode("ada:open sesame");
    let length = body.len() + "\r\n".len();
    let rest = format!(
        "Host: localhost\r\nAuthorization: Basic {login}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    let answer = request(&address, &format!("POST {path}"), &rest);
    assert_eq!(sandbox.run(&["jobs", "--json"]).json()["jobs"][0]["state"], "paused", "{answer}");
    service.end();
}

#[cfg(feature = "server-tests")]
#[test]
fn the_sql_and_the_adapter_work_on_postgres() {
    let sandbox = CliSandbox::new();
    let server = Postgres::start();
    let url = server.url("postgres");
    let table = "create table ledger (id text unique, last_batch text); insert into ledger values ('eu')";
    assert_eq!(server.sql("postgres", table), "");
    for block in blocks_in("sql") {
        // The tests of `simba-sql` run these on their own databases.
        if block.text.starts_with("-- MySQL") || block.text.starts_with("-- SQLite") {
            continue;
        }
        // `servers/tools.rs` runs the move to another schema.
        if block.text.contains("set schema") {
            continue;
        }
        // `uninstall.rs` runs this on a store.
        if block.section == uninstall::SECTION {
            continue;
        }
        let sql = block.text.replace(":id", "'eu'").replace(":batch", "'first'").replace(":token", "7");
        assert_eq!(server.sql("postgres", &sql), "", "{block}");
    }

    fs::write(sandbox.path("adapter"), script_with("psql")).unwrap();
    let adapter = |arguments: &[&str]| -> Ran {
        let mut command = like(&sandbox.simba(&[]), "sh");
        command.arg("adapter").args(arguments).env("LEDGER_URL", &url).env("SIMBA_FENCE_RESOURCE", "eu");
        Running::of(&mut command).wait()
    };
    for (token, code, value) in [("6", 10, "first"), ("7", 0, "7"), ("8", 0, "8"), ("7", 10, "8")] {
        let written = adapter(&["write", token, token]);
        assert_eq!((written.code, adapter(&["read"]).out.trim()), (Some(code), value), "{written:?}");
    }
}

#[cfg(feature = "server-tests")]
#[test]
fn redis_accepts_its_settings() {
    let server = Redis::start();
    for block in blocks_in("redis") {
        for (name, value) in block.text.lines().map(|line| line.split_once(' ').expect("a setting")) {
            assert_eq!(server.cli(&["config", "set", name, value]), "OK", "{block}");
        }
    }
}

#[cfg(feature = "server-tests")]
mod thorough {
    use super::*;

    #[test]
    fn zookeeper_accepts_its_commands() {
        // The prompt has none of the certificates and passwords that the commands name.
        let server = ZooKeeper::start_with_tls_for(&Certificates::new(), "skipACL=yes");
        for block in blocks_in("zkcli") {
            server.cli(&block.text.lines().collect::<Vec<_>>());
        }
    }

    #[test]
    fn kubernetes_accepts_the_manifests() {
        let sandbox = CliSandbox::new();
        let server = Kubernetes::start();
        for block in blocks_in("yaml") {
            // Other blocks are parts of a container.
            let manifest = if block.text.contains("apiVersion:") {
                block.text.clone()
            } else {
                let part = block.text.replace('\n', "\n      ");
                let head =
                    "apiVersion: v1\nkind: PodTemplate\nmetadata: { name: part }\ntemplate:\n  spec:\n";
                format!("{head}    containers:\n    - name: a\n      image: a\n      {part}")
            };
            let file = sandbox.path("manifest.yaml").display().to_string();
            fs::write(&file, manifest).unwrap();
            let created =
                server.try_kubectl(&["create", "--validate=strict", "--dry-run=server", "-f", &file]);
            assert!(created.is_ok(), "{block}: {created:?}");
        }
    }
}
