//! The files of a release: builds them, installs them outside the checkout, and runs a job with each.

use std::process::Command;

use crate::{steps::Report, suites};

/// Builds the real files. The command and the Python module share one build, so each dependency is compiled once.
pub(crate) fn release(report: &mut Report) {
    let build = ["build", "--locked", "--profile=wheel", "--package=simba-cli", "--package=simba-python"];
    pack_and_check(report, "target/dist", &build, suites::lean);
}

/// Packs the programs of the test build instead, which compiles nothing.
pub(crate) fn rehearse(report: &mut Report) {
    let build = ["test", "--no-run", "--quiet", "--workspace", "--all-features", "--exclude=simba-sqlx"];
    pack_and_check(report, "target/dist-test", &build, |command| {
        suites::lint(command);
        // xz needs half a minute for an unoptimized binary.
        command.env("DPKG_DEB_COMPRESSOR_TYPE", "gzip").env("DPKG_DEB_COMPRESSOR_LEVEL", "1");
    });
}

fn pack_and_check(report: &mut Report, directory: &str, build: &[&str], adjust: impl FnOnce(&mut Command)) {
    let mut pack = Command::new("packaging/dist");
    adjust(pack.arg(directory).args(build));
    report.run("release files", pack);

    let mut check = Command::new("packaging/check");
    check.arg(directory);
    report.run("their jobs", check);
}
