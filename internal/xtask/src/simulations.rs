//! The simulations that need an optimized build.

use std::process::Command;

use crate::steps::{Report, cargo};

/// Runs the simulator of the engine with these arguments.
pub(crate) fn engine(report: &mut Report, args: &[String]) {
    let mut command = cargo(&["run", "--quiet", "--profile", "sim", "-p", "simba-sim", "--"]);
    command.args(args).args(args.is_empty().then_some("run"));
    report.run("simulation", command);
}

/// The simulations of the real client, and of a job's record, that these arguments select.
pub(crate) fn client(selection: &[&str]) -> Command {
    let mut command =
        cargo(&["test", "--quiet", "--profile=sim", "-p", "simba-sim", "--test=client", "--test=record"]);
    command.args(["--", "--include-ignored", "--nocapture"]).args(selection);
    command
}

pub(crate) fn loom(report: &mut Report) {
    let mut command = cargo(&["test", "--quiet", "-p", "simba-core", "--test", "loom", "--profile=bench"]);
    // Other flags need another directory, or every later build would begin again.
    command.env("RUSTFLAGS", "--cfg loom").env("CARGO_TARGET_DIR", "target/loom");
    report.run("loom", command);
}
