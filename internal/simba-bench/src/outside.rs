//! The peers that are programs of their own, in the directory `peers`.

use std::process::{Command, Stdio};

use crate::{peers::Peer, table::Result};

const DIRECTORY: &str = "internal/simba-bench/peers";
const BUILT: &str = "target/peers";

/// A peer's program and its first arguments, the last of which names the server.
pub(crate) struct Program(Vec<String>);

impl Program {
    pub(crate) fn rslock(url: &str) -> Result<Self> {
        let manifest: String = format!("--manifest-path={DIRECTORY}/Cargo.toml");
        output(Command::new("cargo").args([
            "build",
            "--quiet",
            "--release",
            &manifest,
            "--target-dir",
            BUILT,
        ]))?;
        Ok(Self(vec![format!("{BUILT}/release/with-rslock"), url.to_owned()]))
    }

    pub(crate) fn kazoo(address: &str) -> Result<Self> {
        let python: String = format!("{BUILT}/python/bin/python3");
        output(Command::new("python3").args(["-m", "venv", &format!("{BUILT}/python")]))?;
        output(Command::new(&python).args([
            "-m",
            "pip",
            "install",
            "--disable-pip-version-check",
            "kazoo==2.10.0",
        ]))?;
        Ok(Self(vec![python, format!("{DIRECTORY}/with_kazoo.py"), address.to_owned()]))
    }

    /// Runs one of the loads, `pairs`, `keys` or `contention`, and returns its result.
    pub(crate) fn run(&self, load: &str, count: usize) -> Result<String> {
        output(Command::new(&self.0[0]).args(&self.0[1..]).args([load, &count.to_string()]))
    }

    /// Its command line, with more arguments.
    pub(crate) fn with(&self, more: &[&str]) -> Vec<String> {
        self.0.iter().cloned().chain(more.iter().map(|&word| word.to_owned())).collect()
    }

    pub(crate) fn load(self, load: &'static str) -> Peer {
        Box::new(move |_, tasks| self.run(load, tasks).expect("the peer runs").parse().expect("a number"))
    }
}

fn output(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("cannot start {command:?}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{command:?} failed: {}", output.status).into());
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}
