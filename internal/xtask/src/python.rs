//! The Python package: a virtual environment, both wheels from the test build, and the linters.

use std::process::Command;

use crate::{steps::Report, suites};

const INSTALL: &str = "python/tests/install";

/// Creates the virtual environment.
///
/// # Errors
/// The last line of the failed installation.
pub(crate) fn install_tools() -> Result<(), String> {
    let output =
        Command::new(INSTALL).arg("tools").output().map_err(|error| format!("{INSTALL}: {error}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    if output.status.success() {
        Ok(())
    } else {
        Err(errors.lines().last().unwrap_or("it failed").to_owned())
    }
}

/// Installs the wheels of a finished `cargo test --no-run` with these arguments.
pub(crate) fn install_wheels(report: &mut Report, build: &[&str]) {
    let mut wheels = Command::new(INSTALL);
    suites::lint(wheels.arg("wheels").args(build));
    report.run("Python wheels", wheels);
}

/// Checks the Python code, and its stubs against the installed wheels.
pub(crate) fn lint(report: &mut Report) {
    let mut lints = Command::new("sh");
    lints.arg("-ec").arg(
        "PATH=$PWD/target/python/bin:$PATH
         ruff format --check --quiet --no-cache
         ruff check --quiet --no-cache
         mypy --strict --cache-dir=target/python/mypy python/simba_lease examples/django examples/fastapi examples/python examples/tenants internal/simba-docs
         cd target/python
         # stubtest accepts a module that is not installed.
         python -c 'import simba_lease._native'
         stubtest simba_lease._native",
    );
    report.run("Python lints", lints);
}
