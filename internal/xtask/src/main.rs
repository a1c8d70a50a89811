//! Project automation: `cargo xtask COMMAND`.

#![cfg_attr(windows, expect(dead_code, unused_imports, reason = "the test servers need Unix"))]

mod all;
mod background;
mod book;
mod built;
mod dist;
mod git;
mod install;
mod interface;
mod lanes;
mod mutants;
mod package;
mod platforms;
mod python;
mod rustdoc;
#[cfg(unix)]
mod services;
mod simulations;
mod size;
mod sources;
mod standalone;
mod steps;
mod suites;
mod tests;
mod tidy;
mod tiers;
mod toolchain;
mod version;

use std::{
    collections::BTreeSet,
    env,
    path::{Path, PathBuf},
    process::{Command, ExitCode},
};

use built::Built;
use steps::{Report, cargo};
use tiers::{FULL_BUILD, PARTS, Tier};

const HELP: &str = "cargo xtask COMMAND

  test       check formatting and lints, and test the engine, some simulated worlds, the library, the CLI, and conformance on SQLite and PostgreSQL
  check      run `test`, the other tests that need no server, and conformance on Redis: use it before a commit
  test NAME  run the tests of sqlite, postgres, mysql, redis, etcd, zookeeper, kubernetes, bucket or python
  ci         run what .ci/run runs: `test`, then every store, Python, the documentation and the test apparatus
  crates     type-check each published crate by itself; --features checks each feature by itself
  portable   run the SQLite and supervision tests with the code for macOS, on Linux
  cross      lint for macOS and Windows, and lint the GitHub workflows
  host       run what `test` runs on macOS and Windows: the tests that need neither Linux nor a server
  all [PART] run every check of a release, which takes hours, or only the parts that you name: see below
  tidy       check the repository rules that the compiler cannot
  deny       check the licences, duplicates and sources of the dependencies
  size [REV] count the lines of product code per crate, and the change since REV
  sqlx       test the fenced writers for sqlx
  package    test the packaged crates in standalone programs, with the latest dependencies
  dist       build the release files in target/dist, install them, and run a job with each;
             --static builds static binaries instead, and --musl the wheels for Alpine
  set-version VERSION [URL]: write the version, and the address of the repository, into all files
  publish    TAG DIRECTORY: upload the release files below DIRECTORY, the image and the crates;
             --rehearse uploads the crates to a stand-in on loopback instead
  mutants    check that the tests catch planted bugs; pass names or suites to select some
  sim ARGS   run the simulator; by default for at least 10,000 simulated hours
  chaos      STORE --seed N --seconds S: run five nodes on real servers, inject faults, and check the history
  services   up, down, install: manage local servers of every store for manual testing
  contention run ten processes on one SQLite file for 60 s, paused, killed and stopped at random
  nights     simulate 500 nightly runs with a leader crash in each, at most once and at least once
  loom       check the validity cell's latch under every thread interleaving
  bench      run the benchmarks and write their results page; pass parts or stores to select some
  page       test the web UI in a real browser; pass a directory to save screenshots
  alerts     test the alert rules in a real Prometheus
  book       regenerate the CLI and Python references, and build the manual in target/book/html; --check only compares them
  docs       build only the API documentation, in target/doc";

fn main() -> ExitCode {
    if let Some(code) = rustdoc::called() {
        return code;
    }

    // Cargo runs this in any directory of the workspace; everything below counts from its root.
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..");
    if let Err(error) = env::set_current_dir(&root) {
        eprintln!("xtask: {}: {error}", root.display());
        return ExitCode::FAILURE;
    }

    let mut args = env::args().skip(1);
    let command = args.next().unwrap_or_default();
    let rest: Vec<String> = args.collect();
    let mut report = Report::new();

    match command.as_str() {
        #[cfg(unix)]
        "services" => return services::services(rest.first().map_or("", String::as_str)),
        "chaos" => return chaos(&root, &rest),
        "test" | "check" if rest.is_empty() && !cfg!(target_os = "linux") => {
            platforms::test_host(&mut report)
        }
        "host" => platforms::test_host(&mut report),
        "cross" => platforms::check(&mut report),
        "portable" => built::test(&mut report, &root, Tier::Portable),
        "test" if rest.is_empty() => {
            first(&mut report, &root, Tier::First);
            report.leave_out("unit tests, more of the CLI and more simulations: `cargo xtask check`".into());
            name_later_tiers(&mut report);
        }
        "check" => {
            first(&mut report, &root, Tier::Check);
            name_later_tiers(&mut report);
        }
        "test" => {
            let parts = rest.iter().map(|name| PARTS.iter().find(|part| part.name == name));
            let Some(parts) = parts.collect::<Option<Vec<_>>>() else {
                eprintln!("xtask: no such store among {rest:?}\n\n{HELP}");
                return ExitCode::from(64);
            };
            parts.into_iter().for_each(|part| built::test(&mut report, &root, Tier::Part(part)));
        }
        "ci" => ci(&mut report, &root),
        "crates" if rest.is_empty() => standalone::check_crates(&mut report),
        "crates" if rest == ["--features"] => standalone::check_features(&mut report),
        "all" => match all::select(&rest) {
            Ok(parts) => all::run(&mut report, &root, &parts),
            Err(unknown) => {
                eprintln!("xtask: `all` has no part {unknown:?}\n\n{}", all::help());
                return ExitCode::from(64);
            }
        },
        "tidy" => report.check("tidy", tidy::run),
        "deny" => report.try_run("dependencies", sources::deny()),
        "size" => return size::run(rest.first().map(String::as_str)),
        "sim"
            if rest.first().is_some_and(|word| {
                matches!(
                    word.as_str(),
                    "client"
                        | "jobs"
                        | "sets"
                        | "months"
                        | "rounds"
                        | "failing-stops"
                        | "outcomes"
                        | "record"
                )
            }) =>
        {
            let test = match rest[0].as_str() {
                "jobs" => "no_run_vanish",
                "record" => "every_event_and_break_no_rule",
                "months" => "worlds_of_a_month",
                "sets" => "replicas_that_disagree",
                "failing-stops" => "failing_stops::work_that",
                "outcomes" => "outcomes::each_form",
                "rounds" => "rounds::deploys_during",
                _ => "clients_are",
            };
            let mut command = simulations::client(&[test]);
            command.env("SIMBA_SEEDS", rest.get(1).map_or("0..10000", String::as_str));
            report.run("simulation", command);
        }
        "sim" => simulations::engine(&mut report, &rest),
        "contention" => {
            let mut command =
                cargo(&["test", "-q", "-p", "simba-cli", "--test", "it", "contention", "--", "--nocapture"]);
            command.env("SIMBA_CONTENTION_SECONDS", rest.first().map_or("60", String::as_str));
            report.run("contention", command);
        }
        "nights" => {
            let test = ["test", "-q", "--test", "client", "nights_at"];
            let mut command = cargo(&[&test, FULL_BUILD, &["--", "--nocapture"]].concat());
            suites::lint(&mut command);
            command.env("SIMBA_NIGHTS", rest.first().map_or("500", String::as_str));
            report.run("nights", command);
        }
        "loom" => simulations::loom(&mut report),
        "sqlx" => all::sqlx(&mut report),
        "package" => package::run(&mut report, &root),
        "dist" if rest.is_empty() => dist::release(&mut report),
        "dist" if rest[0] == "--static" => dist::static_binaries(&mut report, &rest[1..]),
        "dist" if rest == ["--musl"] => dist::musl_wheels(&mut report),
        "set-version" => version::set(&mut report, &rest),
        "publish" if rest == ["--rehearse"] => dist::rehearse_publication(&mut report),
        "publish" => dist::publish(&mut report, &rest),
        "mutants" => all::mutants(&mut report, &root, &rest),
        "bench" if rest.first().is_some_and(|part| part == "idle" || part == "deploy") => {
            report.run("build", cargo(&["build", "--release", "--quiet", "-p", "simba-cli"]));

            let mut command = Command::new(format!("internal/simba-bench/{}_jobs.py", rest[0]));
            command.arg("target/release/simba").args(&rest[1..]);
            report.run("jobs", command);
        }
        "bench" if rest.first().is_some_and(|part| part == "growth") => {
            let mut command =
                cargo(&["run", "--release", "--quiet", "-p", "simba-bench", "--bin=growth", "--"]);
            command.args(&rest[1..]);
            report.run("growth", command);
        }
        "bench" => {
            for program in ["engine", "stores"] {
                let mut command = cargo(&[
                    "run",
                    "--profile=bench",
                    "--quiet",
                    "-p",
                    "simba-bench",
                    "--bin",
                    program,
                    "--",
                ]);
                command.args(&rest);
                report.run(program, command);
            }
        }
        "page" | "alerts" => {
            report.run("build", cargo(&["build", "--quiet", "-p", "simba-cli"]));
            let is_page = command == "page";
            let mut test = Command::new(if is_page {
                "crates/simba-axum/tests/browser/run"
            } else {
                "monitoring/live-test"
            });
            test.arg("target/debug/simba").args(&rest);
            report.run(if is_page { "page" } else { "alerts" }, test);
        }
        "book" if rest.is_empty() => book::update(&mut report),
        "book" if rest == ["--check"] => book::check(&mut report),
        "docs" => docs(&mut report),
        _ => {
            println!("{HELP}\n\n{}", all::help());
            return if command == "help" || command == "--help" {
                ExitCode::SUCCESS
            } else {
                ExitCode::from(64)
            };
        }
    }

    report.close()
}

/// What every change needs, from cheap to dear. A step that fails does not keep the others from running.
/// Returns the tests that ran.
fn first(report: &mut Report, root: &Path, tier: Tier) -> BTreeSet<String> {
    sources::check(report);

    let mut done = BTreeSet::new();
    Built::new(report, root, tier).test(report, &mut done);
    done
}

fn name_later_tiers(report: &mut Report) {
    let names: Vec<&str> = PARTS.iter().map(|part| part.name).collect();
    report.leave_out(format!(
        "the tests of each store, and Python: `cargo xtask test NAME`, with {}",
        names.join(", ")
    ));
    report.leave_out(
        "all of these, more simulated worlds, the documentation and the test apparatus: `cargo xtask ci`"
            .into(),
    );
    report
        .leave_out("topologies, native clients, mixed versions, chaos and mutants: `cargo xtask all`".into());
}

/// Runs the README's command, then everything else that is not thorough. The linters run in the background.
fn ci(report: &mut Report, root: &Path) {
    let mut done = first(report, root, Tier::First);
    let stores = Built::new(report, root, Tier::Ci);

    let lints_and_builds = |report: &mut Report| {
        stores.lint_python(report);
        book::check(report);
        report.run("sqlx: lints and build", all::cargo_test_sqlx(&["--no-run"]));
    };
    background::steps_beside(report, lints_and_builds, |report| stores.test(report, &mut done));
    all::sqlx(report);
}

/// Builds the fault test as a part of the test suite, so that both share one build, and runs it.
fn chaos(root: &Path, args: &[String]) -> ExitCode {
    let target = [FULL_BUILD, &["--test=chaos"]].concat();
    let status = suites::build(root, &target, suites::lint).and_then(|programs| {
        // Cargo builds a package's binary for its tests, one directory above them.
        let test = programs.first().ok_or("cargo built no test named chaos")?;
        let binary = test.path.with_file_name("../simba-chaos");
        Command::new(&binary).args(args).status().map_err(|error| format!("{}: {error}", binary.display()))
    });
    match status {
        Ok(status) => ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1)),
        Err(error) => {
            eprintln!("xtask: {error}");
            ExitCode::FAILURE
        }
    }
}

fn docs(report: &mut Report) {
    let mut command = cargo(&["doc", "--workspace", "--all-features", "--no-deps", "--quiet"]);
    command.env("RUSTDOCFLAGS", "-D warnings");
    report.run("documentation", command);
}
