//! The files of a release: builds them, installs them outside the checkout, and runs a job with each.

use std::process::Command;

use crate::{platforms::with_toolchain, steps::Report, suites, tiers::FULL_BUILD};

/// The oldest glibc on which the files for Linux run: that of RHEL 8 and Debian 10.
const GLIBC: &str = "2.28";

/// Builds the real files. The command and the Python module share one build, so each dependency is compiled
/// once.
pub(crate) fn release(report: &mut Report) {
    let build = ["build", "--locked", "--profile=wheel", "--package=simba-cli", "--package=simba-python"];
    pack_and_check(report, "target/dist", &build, |command| {
        suites::lean(command);
        command.envs(cfg!(target_os = "linux").then_some(("GLIBC", GLIBC)));
    });
}

/// Builds the CLI for x86-64 and Arm without shared libraries. `build` replaces the arguments for cargo.
pub(crate) fn static_binaries(report: &mut Report, build: &[String]) {
    for target in ["x86_64-unknown-linux-musl", "aarch64-unknown-linux-musl"] {
        let script = with_toolchain("packaging/static", &[target]).map(|mut script| {
            script.args(["target/dist-static", target]).args(build);
            suites::lean(script.args(build.is_empty().then_some("--profile=wheel")));
            script
        });
        report.try_run(target, script);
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
    let build = [&["test", "--no-run", "--quiet"], FULL_BUILD].concat();
    pack_and_check(report, "target/dist-test", &build, |command| {
        suites::lint(command);
        // `lint-rustc` links at a fixed address.
        command.env("ALLOWED_LINTIAN_TAGS", "hardening-no-pie");
        // xz needs half a minute for an unoptimized binary.
        command.env("DPKG_DEB_COMPRESSOR_TYPE", "gzip").env("DPKG_DEB_COMPRESSOR_LEVEL", "1");
    });
}

fn pack_and_check(report: &mut Report, directory: &str, build: &[&str], adjust: impl Fn(&mut Command)) {
    let mut pack = Command::new("packaging/dist");
    adjust(pack.arg(directory).args(build));
    report.run("release files", pack);

    let mut check = Command::new("packaging/check");
    adjust(check.arg(directory));
    report.run("their jobs", check);
}
