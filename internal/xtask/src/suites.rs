//! The test programs that cargo has built: where each lies, and where it runs.

use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::Value;

use crate::{steps::cargo, toolchain};

/// No test program takes as long, in seconds, without its thorough tests.
pub(crate) const ENDED_AFTER: &str = "1800";

/// The same with them. On two slow cores, the thorough tests of the stores alone take almost half an hour.
pub(crate) const THOROUGH_ENDED_AFTER: &str = "5400";

/// One test program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Program {
    /// The package, as in `simba-core`.
    pub(crate) package: String,
    /// The test target, or `lib` or `bin` for unit tests.
    pub(crate) target: String,
    pub(crate) path: PathBuf,
    /// The package's directory, in which cargo would run it.
    pub(crate) directory: PathBuf,
}

impl Program {
    #[cfg(test)]
    pub(crate) fn named(package: &str, target: &str) -> Self {
        Self { package: package.into(), target: target.into(), path: "".into(), directory: "".into() }
    }

    /// The program as a command that runs where cargo would run it, and ends in time: one that hangs must not
    /// keep the others from running.
    pub(crate) fn command(&self, seconds: &str) -> Command {
        let mut command = Command::new("timeout");
        command.args(["--kill-after=10", seconds]).arg(&self.path);
        command.current_dir(&self.directory).env("CARGO_MANIFEST_DIR", &self.directory).stdin(Stdio::null());
        command
    }

    /// `package:target`, as people and the mutants' files name it.
    pub(crate) fn name(&self) -> String {
        format!("{}:{}", self.package, self.target)
    }

    /// What selects a test: the program's name and the test's.
    pub(crate) fn path_of(&self, test: &str) -> String {
        format!("{} {test}", self.name())
    }

    /// Whether a test needs what this word names. Modules have the names of stores, so a unit test that
    /// starts a server says `on_` before the word.
    pub(crate) fn needs(&self, test: &str, word: &str) -> bool {
        if matches!(self.target.as_str(), "lib" | "bin" | "proc-macro") {
            test.contains(&format!("on_{word}"))
        } else {
            self.path_of(test).contains(word)
        }
    }

    /// Whether the list has this program with the name of the test or of one of its modules, or with `""`.
    pub(crate) fn is_listed(&self, test: &str, list: &[(&str, &str)]) -> bool {
        let own = self.name();
        let is_named = |name: &str| name.is_empty() || test.split("::").any(|part| part == name);

        list.iter().any(|(program, name)| *program == own && is_named(name))
    }

    /// The names of its tests.
    pub(crate) fn tests(&self) -> Result<Vec<String>, String> {
        match self.command(ENDED_AFTER).arg("--list").output() {
            Ok(output) if output.status.success() => {
                let list = String::from_utf8_lossy(&output.stdout);
                Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
            }
            failed => Err(format!("{} does not list its tests: {failed:?}", self.name())),
        }
    }

    /// Whether the standard test harness runs it, which knows more flags than others do.
    pub(crate) fn has_standard_harness(&self) -> bool {
        let manifest = std::fs::read_to_string(self.directory.join("Cargo.toml")).unwrap_or_default();
        let own = format!("name = \"{}\"", self.target);
        !manifest.split("[[test]]").skip(1).any(|part| {
            let part = part.split("\n[").next().unwrap_or_default();
            part.contains(&own) && part.contains("harness = false")
        })
    }
}

/// Lets clippy be the compiler of our own crates, so that one build serves the lints and the tests. The
/// script also decides when to compile incrementally.
pub(crate) fn lint(command: &mut Command) {
    let compiler = concat!(env!("CARGO_MANIFEST_DIR"), "/lint-rustc");
    let level = if toolchain::denies_warnings() { "-Dwarnings" } else { "--cap-lints=warn" };

    command.env("RUSTC_WORKSPACE_WRAPPER", compiler).env("CLIPPY_ARGS", level);
    lean(command);
}

/// Leaves out what only a debugger or a second build needs. A panic names its place without it.
pub(crate) fn lean(command: &mut Command) {
    command.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_DEBUG", "false");
}

/// Builds tests with these arguments of `cargo test`, and returns the programs.
pub(crate) fn build(
    root: &Path,
    args: &[&str],
    adjust: impl FnOnce(&mut Command),
) -> Result<Vec<Program>, String> {
    let mut command = cargo(&["test", "--no-run", "--message-format=json-render-diagnostics"]);
    command.args(args).current_dir(root).stderr(Stdio::inherit());
    adjust(&mut command);
    let output = command.output().map_err(|error| format!("cannot run cargo: {error}"))?;
    if !output.status.success() {
        return Err("the tests do not build; cargo's errors are above".into());
    }
    Ok(String::from_utf8_lossy(&output.stdout).lines().filter_map(program).collect())
}

/// The test program that a line of cargo's messages announces.
fn program(line: &str) -> Option<Program> {
    let message: Value = serde_json::from_str(line).ok()?;
    let is_test = message["reason"] == "compiler-artifact" && message["profile"]["test"] == true;
    let path = message["executable"].as_str().filter(|_| is_test)?;
    let directory = Path::new(message["manifest_path"].as_str()?).parent()?;
    let id = message["package_id"].as_str()?;
    let (place, named) = id.rsplit_once('#')?;
    // Where the directory has the package's name, the id leaves it out.
    let package =
        named.split_once('@').map_or_else(|| place.rsplit('/').next().unwrap_or(place), |(name, _)| name);
    let target = match message["target"]["kind"][0].as_str()? {
        "test" => message["target"]["name"].as_str()?,
        kind => kind,
    };
    Some(Program {
        package: package.into(),
        target: target.into(),
        path: path.into(),
        directory: directory.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cargos_messages_name_the_programs() {
        let line = |id: &str, kind: &str| {
            serde_json::json!({
                "reason": "compiler-artifact", "package_id": id, "manifest_path": "/x/crates/simba/Cargo.toml",
                "target": { "kind": [kind], "name": "rules" }, "profile": { "test": true }, "executable": "/x/rules-1",
            })
            .to_string()
        };
        let found =
            program(&line("path+file:///x/crates/simba#simba-lease@0.1.0", "test")).expect("a program");
        assert_eq!((found.name(), found.directory), ("simba-lease:rules".into(), "/x/crates/simba".into()));
        let found = program(&line("path+file:///x/crates/simba-core#0.1.0", "lib")).expect("a program");
        assert_eq!(found.name(), "simba-core:lib");
        assert_eq!(program("{\"reason\":\"build-finished\"}"), None);
    }
}
