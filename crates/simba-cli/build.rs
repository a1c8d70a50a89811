//! Finds the commit for `simba --version`. It also refuses Windows with one message, before the compiler
//! reports each missing system call.

use std::{env, fs, path::Path, process::Command};

/// The package's directory in Simba's repository. In any other place, the repository is somebody else's.
const PACKAGE: &str = "crates/simba-cli";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if env::var_os("CARGO_CFG_UNIX").is_none() {
        println!(
            "cargo::error=Simba's CLI needs Linux or macOS. On Windows, install it inside WSL (`wsl --install`)."
        );
    }

    let commit = commit().and_then(|hash| Some(format!(" ({})", hash.get(..9)?)));
    println!("cargo::rustc-env=SIMBA_COMMIT={}", commit.unwrap_or_default());
}

fn commit() -> Option<String> {
    if let Ok(info) = fs::read_to_string(".cargo_vcs_info.json") {
        let field = |name: &str| info.split('"').skip_while(|part| *part != name).nth(2);
        return field("sha1").filter(|_| field("path_in_vcs") == Some(PACKAGE)).map(str::to_owned);
    }

    env::current_dir().ok().filter(|directory| directory.ends_with(PACKAGE))?;
    rev_parse(&["--verify", &format!("HEAD:{PACKAGE}/Cargo.toml")])?;

    // A branch has no file of its own if it is packed or in a reftable.
    let branch = rev_parse(&["--symbolic-full-name", "HEAD"])?;
    let file = |name: &str| rev_parse(&["--git-path", name]).filter(|path| Path::new(path).is_file());
    let moving = [&branch, "logs/HEAD", "reftable/tables.list", "index"].into_iter().find_map(file);
    file("HEAD").iter().chain(&moving).for_each(|path| println!("cargo::rerun-if-changed={path}"));
    rev_parse(&["HEAD"])
}

/// Names the repository, so that git does not search the parent directories.
fn rev_parse(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(["--git-dir=../../.git", "rev-parse"]).args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}
