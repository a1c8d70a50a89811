//! The files of a release: builds them, installs them outside the checkout, and runs a job with each.

use std::process::Command;

use crate::{
    steps::{Report, builder},
    suites,
    tiers::FULL_BUILD,
};

/// The oldest glibc on which the files for Linux run: that of RHEL 8 and Debian 10.
const GLIBC: &str = "2.28";

/// Where the files of the test build go.
const REHEARSAL: &str = "target/dist-test";

/// Builds the real files. The command and the Python module share one build, so each dependency is compiled
/// once.
pub(crate) fn release(report: &mut Report) {
    let build = ["build", "--locked", "--profile=wheel", "--package=simba-cli", "--package=simba-python"];
    let script = |path: &str, args: &[&str]| {
        let mut command = Command::new(path);
        suites::lean(command.arg("target/dist").args(args));
        command.envs(cfg!(target_os = "linux").then_some(("GLIBC", GLIBC)));
        command
    };

    report.run("release files", script("packaging/dist", &build));
    report.run("their jobs", script("packaging/check", &[]));
}

/// Builds the CLI for x86-64 and Arm without shared libraries. `build` replaces the arguments for cargo.
pub(crate) fn static_binaries(report: &mut Report, build: &[String]) {
    for target in ["x86_64-unknown-linux-musl", "aarch64-unknown-linux-musl"] {
        let mut script = builder("packaging/static");
        script.args(["target/dist-static", target]).args(build);
        suites::lean(script.args(build.is_empty().then_some("--profile=wheel")));
        report.run(target, script);
    }
}

pub(crate) fn musl_wheels(report: &mut Report) {
    let mut script = Command::new("packaging/musl");
    script.arg("target/dist-musl");
    report.run("wheels for musl", script);
}

pub(crate) fn rehearse_publication(report: &mut Report) {
    let mut script = Command::new("python3");
    script.arg("packaging/crates/rehearse.py");
    report.run("publication on loopback", script);
}

pub(crate) fn publish(report: &mut Report, args: &[String]) {
    let mut script = Command::new("packaging/publish");
    script.args(args);
    report.run("publication", script);
}

/// Packs the programs of the test build instead. Only the source distribution is compiled.
pub(crate) fn rehearse(report: &mut Report) {
    report.run("release files", pack_test_build());

    let mut check = Command::new("packaging/check");
    suites::lint(check.arg(REHEARSAL));
    // `lint-rustc` links at a fixed address.
    check.env("ALLOWED_LINTIAN_TAGS", "hardening-no-pie");
    report.run("their jobs", check);
}

/// Runs the Debian package of the test build in a virtual machine.
pub(crate) fn under_systemd(report: &mut Report) {
    report.run("release files", pack_test_build());

    let mut check = Command::new("packaging/check-systemd");
    check.arg(format!("{REHEARSAL}/simba_{}_amd64.deb", env!("CARGO_PKG_VERSION").replacen('-', "~", 1)));
    report.run("under systemd", check);
}

fn pack_test_build() -> Command {
    let mut pack = Command::new("packaging/dist");
    suites::lint(pack.args([REHEARSAL, "test", "--no-run", "--quiet"]).args(FULL_BUILD));
    // xz needs half a minute for an unoptimized binary.
    pack.env("DPKG_DEB_COMPRESSOR_TYPE", "gzip").env("DPKG_DEB_COMPRESSOR_LEVEL", "1");
    pack
}
