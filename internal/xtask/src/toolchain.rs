//! Which checks this machine can make. The tests need only Rust and a C compiler, so a check whose tool is
//! missing is skipped and named.

use std::{env, path::Path, process::Command};

use crate::{
    steps::{Report, cargo},
    tidy,
};

/// The version of Rust whose lints and formatting the code satisfies.
const OUR_RUST: &str = env!("CARGO_PKG_RUST_VERSION");

/// Whether each warning and each skipped check is a failure, as in `.ci/run`.
pub(crate) fn is_strict() -> bool {
    env::var_os("SIMBA_TEST_STRICT").is_some()
}

/// A later Rust has lints that the code has never seen, and they must not stop the tests.
pub(crate) fn denies_warnings() -> bool {
    is_strict() || version_of("rustc").is_some_and(|version| is_our_rust(&version))
}

fn is_our_rust(version: &str) -> bool {
    version.starts_with(&format!("rustc {OUR_RUST}."))
}

/// `None` if the program is missing. For a component that it lacks, rustup has a stand-in that fails.
fn version_of(program: &str) -> Option<String> {
    let output = Command::new(program).arg("--version").output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(crate) fn is_missing(program: &str) -> bool {
    version_of(program).is_none()
}

/// Checks the formatting and the repository's rules. The lints are a part of the build.
pub(crate) fn check_sources(report: &mut Report) {
    if !denies_warnings() {
        skip(report, "formatting, and warnings as errors", &format!("they need Rust {OUR_RUST}"));
    } else if is_missing("rustfmt") {
        skip(report, "formatting", "rustfmt is missing; run: rustup component add rustfmt");
    } else {
        report.run("formatting", cargo(&["fmt", "--all", "--check"]));
    }

    if is_missing("clippy-driver") {
        skip(report, "clippy's lints", "clippy is missing; run: rustup component add clippy");
    }

    if Path::new(".git").exists() && !is_missing("git") {
        report.check("tidy", tidy::run);
    } else {
        skip(report, "tidy", "it needs git, and a clone with its .git directory");
    }
}

fn skip(report: &mut Report, check: &str, reason: &str) {
    if is_strict() {
        report.check(check, || vec![reason.to_owned()]);
    } else {
        report.leave_out(format!("{check}: {reason}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_patch_releases_count_as_our_rust() {
        assert!(is_our_rust(&format!("rustc {OUR_RUST}.1 (59807616e 2026-04-14)")));
        assert!(!is_our_rust(&format!("rustc {OUR_RUST}0.0 (59807616e 2026-04-14)")));
    }

    #[cfg(unix)]
    #[test]
    fn a_stand_in_that_fails_is_a_missing_program() {
        assert_eq!(version_of("false"), None);
        assert!(version_of("rustc").is_some());
    }
}
