//! Stands between cargo and rustdoc, and lets one call check the documentation and run its examples.
//!
//! `cargo doc` would compile all dependencies once more, only to learn their types. For the examples cargo
//! hands the built libraries to rustdoc, and these know the types too.

use std::{
    env,
    process::{Command, ExitCode},
};

/// Set where this program is called as rustdoc.
const CALLED: &str = "SIMBA_XTASK_IS_RUSTDOC";

/// Lets cargo call this program as rustdoc.
pub(crate) fn stand_before(command: &mut Command) {
    if let Ok(this) = env::current_exe() {
        command.env("RUSTDOC", this).env(CALLED, "1");
    }
}

/// Does the work of rustdoc if this program was called as such.
pub(crate) fn called() -> Option<ExitCode> {
    env::var_os(CALLED)?;
    let args: Vec<String> = env::args().skip(1).collect();
    let is_clean = !args.iter().any(|arg| arg == "--test") || run(&documentation(&args));
    Some(if is_clean && run(&args) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The arguments that write the documentation instead of running its examples.
fn documentation(args: &[String]) -> Vec<String> {
    let mut kept = vec!["-Dwarnings".to_owned(), "--out-dir=target/documentation".to_owned()];
    let mut args = args.iter();
    while let Some(arg) = args.next() {
        match arg.as_str() {
            "--test" | "--no-run" => {}
            "--test-run-directory" | "--test-args" => drop(args.next()),
            _ => kept.push(arg.clone()),
        }
    }
    kept
}

fn run(args: &[String]) -> bool {
    Command::new("rustdoc").args(args).env_remove(CALLED).status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_documentation_needs_no_arguments_of_the_examples() {
        let args =
            ["--crate-name", "simba", "--test", "src/lib.rs", "--test-run-directory", "/x", "--cfg", "a"];
        let kept = documentation(&args.map(str::to_owned));
        assert_eq!(kept[2..], ["--crate-name", "simba", "src/lib.rs", "--cfg", "a"]);
    }
}
