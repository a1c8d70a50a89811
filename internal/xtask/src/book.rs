//! The manual: its generated references, and the book.

use std::{env, process::Command};

use crate::{
    install::conda_programs,
    steps::{Report, cargo},
    toolchain::is_missing,
};

/// Writes the references, and builds the book.
pub(crate) fn update(report: &mut Report) {
    report.run("build", cargo(&["build", "--quiet", "-p", "simba-cli"]));
    report.run("references", script("reference.py", &["target/debug/simba"]));
    report.try_run("book", book());
}

/// Compares the references with the CLI of the last build, and builds the book.
pub(crate) fn check(report: &mut Report) {
    report.run("references", script("reference.py", &["target/debug/simba", "--check"]));
    report.try_run("book", book());
}

fn book() -> Result<Command, String> {
    let mut command = script("book.py", &[]);
    if ["mdbook", "mdbook-mermaid"].into_iter().any(is_missing) {
        let programs = conda_programs("mdbook", &["mdbook=0.5", "mdbook-mermaid=0.17"])
            .map_err(|why| format!("no mdBook ({why}); run: cargo install mdbook mdbook-mermaid"))?;
        command.env("PATH", format!("{}:{}", programs.display(), env::var("PATH").unwrap_or_default()));
    }
    Ok(command)
}

fn script(name: &str, args: &[&str]) -> Command {
    let mut command = Command::new("python3");
    command.arg(format!("internal/simba-docs/{name}")).args(args);
    command
}
