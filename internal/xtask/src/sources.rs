//! The checks that compile nothing. The tests need only Rust and a C compiler, so before them a check whose
//! tool is missing is skipped and named.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use crate::{
    install,
    steps::{Report, cargo},
    tidy,
    toolchain::{OUR_RUST, denies_warnings, is_missing, is_strict},
};

/// Checks the formatting and the repository's rules. The lints are a part of the build.
pub(crate) fn check(report: &mut Report) {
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

/// The rules of `deny.toml` that need no database of advisories.
pub(crate) fn deny() -> Result<Command, String> {
    let mut program = PathBuf::from("cargo-deny");
    if is_missing("cargo-deny") {
        program = install::conda_programs("cargo-deny", &["cargo-deny=0.19"])
            .map_err(|why| format!("no cargo-deny ({why}); run: cargo install cargo-deny"))?
            .join(program);
    }

    let mut command = Command::new(program);
    command.args(["--locked", "check", "licenses", "bans", "sources"]);
    Ok(command)
}
