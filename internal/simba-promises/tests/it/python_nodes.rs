//! The Python package has the names and signatures of the last release, and processes of both exclude each
//! other.

use std::path::Path;

use simba_services::{Postgres, Redis};

use crate::{
    breaks::promised,
    old::{last, package, path, recorded},
    shell::{Shell, today},
    side_by_side::{contend, contend_for_a_slot},
};

/// The start of a line that runs Python with an old package, or else with today's wheel.
fn python(package: Option<&Path>) -> String {
    let program = path("../../target/python/bin/python");
    assert!(program.exists(), "the wheels are not installed; run `cargo xtask test python`");
    let python =
        format!("env PYTHONPATH={} {}", package.unwrap_or(Path::new("")).display(), program.display());
    let found =
        Shell::new(today()).succeed(&format!("{python} -c 'import simba_lease as s; print(s.__file__)'"));
    assert!(package.is_none_or(|package| Path::new(&found).starts_with(package)), "it imports {found}");
    python
}

fn has_the_interface(python: &str, read: fn(&str) -> String) {
    let shell = Shell::new(today());
    let names = read(&format!("{}/python.txt", last()));
    std::fs::write(shell.path("names"), names).expect("a directory of ours");

    shell.succeed(&format!("{python} {} names", path("tests/python/interface.py").display()));
}

#[test]
fn no_name_or_argument_is_missing() {
    has_the_interface(&python(None), promised);
}

/// The list is right only if the last release fits it.
#[test]
fn thorough_the_old_package_is_described_rightly() {
    has_the_interface(&python(Some(&package())), recorded);
}

#[test]
fn a_name_that_is_missing_or_takes_other_arguments_is_seen() {
    let fits = ["def partition_of(key, partitions)", "def testing.tick()", "class Busy < Exception"];
    let broken = [
        "value Term.gone",
        "class Busy < KeyError",
        "async Client.close(self)",
        "def partition_of(key)",
        "def partition_of(partitions, key)",
        "def partition_of(key, partitions=1)",
        "def partition_of(key, partitions, *, seed=0)",
        "def Client.join(self, name, partitions, work, *, grace=11)",
        "def Client.semaphore(self, name, slots, wait=None)",
    ];
    let shell = Shell::new(today());
    std::fs::write(shell.path("names"), [&fits[..], &broken].concat().join("\n"))
        .expect("a directory of ours");
    let printed =
        shell.run(&format!("{} {} names", python(None), path("tests/python/interface.py").display()));
    let seen: Vec<&str> = printed.out.lines().filter_map(|line| line.strip_prefix("was: ")).collect();
    assert_eq!((printed.code, &seen[..]), (Some(1), &broken[..]), "{printed:?}");
}

/// The package has no rules of its own, so three kinds of store suffice. `side_by_side` covers the others.
fn share(url: &str) {
    let [old, new] = [Some(package()), None]
        .map(|package| format!("{} {}", python(package.as_deref()), path("tests/python/run.py").display()));
    let hosts = ["old", "new"].map(|name| (name, Shell::on(today(), url)));

    // The old package creates the tables.
    hosts[0].1.succeed(&format!("{old} -c true"));
    contend(&hosts, [&old, &new], "");
    contend(&hosts, [&old, &new], "--key ada");
    // A member of an enum is the same key as its value.
    contend(&hosts, [&old, &new], "--key ada --enum");
    contend(&hosts, [&old, &format!("{new} --enum")], "--key ada");
    contend_for_a_slot(&hosts, [&old, &new]);
}

#[test]
fn thorough_versions_share_sqlite() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    share(&format!("sqlite:{}", directory.path().join("simba.db").display()));
}

#[test]
fn thorough_versions_share_postgres() {
    let server = Postgres::start();
    server.create_database("simba");
    share(&server.url("simba"));
}

#[test]
fn thorough_versions_share_redis() {
    let server = Redis::start();
    share(&server.url());
}
