//! Which tools this machine has, and whether their warnings count.

use std::{env, path::Path, process::Command};

use crate::steps::Report;

/// The version of Rust whose lints and formatting the code satisfies.
pub(crate) const OUR_RUST: &str = env!("CARGO_PKG_RUST_VERSION");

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
    output.status.success().then(|| String::from_utf8_lossy_owned(output.stdout))
}

pub(crate) fn is_missing(program: &str) -> bool {
    version_of(program).is_none()
}

/// Whether Rust has the standard library of this target. If it does not, the report says that the target was
/// skipped, or in CI that it has failed.
pub(crate) fn has_target(report: &mut Report, target: &str) -> bool {
    let output = Command::new("rustc").args(["--print=target-libdir", "--target", target]).output();
    if output.is_ok_and(|output| Path::new(String::from_utf8_lossy(&output.stdout).trim()).exists()) {
        return true;
    }

    let advice = format!("{target}, which needs `rustup target add {target}`");
    if is_strict() || env::var_os("CI").is_some() {
        report.check(target, || vec![format!("cannot build for {advice}")]);
    } else {
        report.leave_out(advice);
    }
    false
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
