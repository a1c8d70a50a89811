//! `cargo xtask all`: the checks of a release, in parts. Each part builds what it needs, so it can run alone.

use std::{path::Path, process::Command};

use crate::{
    book, built, dist, install, interface, mutants, package, platforms, simulations, sources, standalone,
    steps::{Report, cargo},
    suites,
    tiers::{FULL_BUILD, Group, THOROUGH, Tier},
};
use Work::{Steps, Sweeps, Tests};

pub(crate) enum Work {
    Tests(Group),
    /// The large simulations of the client that these arguments select.
    Sweeps(&'static [&'static str]),
    Steps(fn(&mut Report, &Path)),
}

/// A name, a description, and the work. Divide a part before it takes an hour on two cores.
type Part = (&'static str, &'static str, Work);

/// How the names of the sweeps of jobs begin.
const JOB_SWEEPS: &str = "thorough_fresh_worlds";

#[rustfmt::skip]
const PARTS: &[Part] = &[
    ("sources", "formatting, `tidy` and `deny`", Steps(check_sources)),
    ("book", "the build of all tests, the generated references and the manual", Steps(check_book)),
    ("library", "the library's tests", Tests(Group::Library)),
    ("topologies", "the library on clusters, and behind proxies and poolers", Tests(Group::Topologies)),
    ("cli", "the CLI's tests without a server", Tests(Group::Cli)),
    ("cli-servers", "the CLI's other tests", Tests(Group::CliOnServers)),
    ("stores", "conformance, and each store's own faults", Tests(Group::Stores)),
    ("python", "the Python package", Tests(Group::Python)),
    ("other-tests", "the engine, chaos, the remaining crates and the doctests", Tests(Group::Rest)),
    ("sqlx", "as the command `sqlx`", Steps(|report, _| sqlx(report))),
    ("promises", "the last release's interfaces, rolling upgrades, and all stored data", Tests(Group::Promises)),
    ("mixed", "nodes of the last release beside new ones, on every store", Tests(Group::Mixed)),
    ("interface", "the visible Rust API against the last release and UPGRADING.md", Steps(compare_interface)),
    ("job-worlds", "3,000 fresh simulated worlds with jobs, and 30,000 with one record", Sweeps(&[JOB_SWEEPS])),
    ("client-worlds", "the client's other large simulations", Sweeps(&[THOROUGH, "--skip", JOB_SWEEPS])),
    ("engine-worlds", "as the command `sim`", Steps(|report, _| simulations::engine(report, &[]))),
    ("loom", "as the command `loom`", Steps(|report, _| simulations::loom(report))),
    ("mutants", "as the command `mutants`", Steps(|report, root| mutants(report, root, &[]))),
    ("crates", "as the command `crates`", Steps(|report, _| standalone::check_crates(report))),
    ("features", "as `crates --features`", Steps(|report, _| standalone::check_features(report))),
    ("cross", "as the command `cross`", Steps(|report, _| platforms::check(report))),
    ("portable", "as the command `portable`", Steps(|report, root| built::test(report, root, Tier::Portable))),
    ("package", "as the command `package`", Steps(package::run)),
    ("files", "as `dist`, with the unoptimized programs", Steps(|report, _| dist::rehearse(report))),
    ("systemd", "the Debian package in a virtual machine; needs root", Steps(|report, _| dist::under_systemd(report))),
    ("publication", "as `publish --rehearse`", Steps(|report, _| dist::rehearse_publication(report))),
];

pub(crate) fn help() -> String {
    let lines: String = PARTS.iter().map(|(name, about, _)| format!("\n  {name:14} {about}")).collect();
    format!("The parts of `cargo xtask all`:\n{lines}")
}

/// The parts with these names, or without names all. The error is an unknown name.
pub(crate) fn select(names: &[String]) -> Result<Vec<&Part>, &String> {
    if names.is_empty() {
        return Ok(PARTS.iter().collect());
    }
    names.iter().map(|wanted| PARTS.iter().find(|(name, ..)| name == wanted).ok_or(wanted)).collect()
}

pub(crate) fn run(report: &mut Report, root: &Path, parts: &[&Part]) {
    for (name, _, work) in parts {
        report.part(name, |report| match *work {
            Tests(group) => {
                // These tests have less time than that build may take.
                if matches!(group, Group::Promises | Group::Mixed) {
                    build_last_release(report);
                }
                built::test(report, root, Tier::Thorough(group));
            }
            Sweeps(selection) => report.run("simulation", simulations::client(selection)),
            Steps(steps) => steps(report, root),
        });
    }
}

fn check_sources(report: &mut Report, _: &Path) {
    sources::check(report);
    report.try_run("dependencies", sources::deny());
}

fn check_book(report: &mut Report, root: &Path) {
    report.check("lints and build", || Vec::from_iter(suites::build(root, FULL_BUILD, suites::lint).err()));
    book::check(report);
}

fn build_last_release(report: &mut Report) {
    let mut old = Command::new("internal/simba-promises/old.sh");
    old.arg("command");
    report.run("the last release", old);
}

fn compare_interface(report: &mut Report, _: &Path) {
    report.check("public interface", interface::check);
}

pub(crate) fn mutants(report: &mut Report, root: &Path, wanted: &[String]) {
    for reason in install::install(Tier::Thorough(Group::Rest)).reasons {
        eprintln!("xtask: cannot run {reason}");
    }
    report.check("mutants", || mutants::run(root, wanted));
}

/// The fenced writers for sqlx. They need a build of their own.
pub(crate) fn sqlx(report: &mut Report) {
    report.check("sqlx: servers", || {
        let reasons = install::install_sql_servers().reasons;
        reasons.iter().map(|reason| format!("cannot run {reason}")).collect()
    });

    report.run("sqlx", cargo_test_sqlx(&[]));
}

pub(crate) fn cargo_test_sqlx(args: &[&str]) -> Command {
    let mut command = cargo(&["test", "--quiet", "-p", "simba-sqlx", "--all-features"]);
    suites::lint(command.args(args));
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suites::Program;

    #[test]
    fn the_last_tier_leaves_out_only_the_large_simulations() {
        for (package, target, test, part) in [
            ("simba-sim", "client", "placement::thorough_a", None),
            ("simba-sim", "client", "placement::a", Some("other-tests")),
            ("simba-lease", "client", "thorough_a", Some("library")),
            ("simba-lease", "stores", "thorough::a", Some("topologies")),
            ("simba-cli", "it", "a", Some("cli")),
            ("simba-cli", "it", "a_on_redis", Some("cli-servers")),
            ("simba-etcd", "tck", "", Some("stores")),
            ("simba-python", "pytest", "a", Some("python")),
            ("simba-promises", "it", "a", Some("promises")),
            ("simba-promises", "it", "side_by_side::servers::a_postgres", Some("mixed")),
            ("simba-new", "lib", "a", Some("other-tests")),
        ] {
            let runs = |group| Tier::Thorough(group).runs(&Program::named(package, target), test);
            let found = PARTS.iter().filter(|(.., work)| matches!(*work, Tests(group) if runs(group)));
            assert!(found.map(|(name, ..)| *name).eq(part), "{package} {test}");
        }
    }
}
