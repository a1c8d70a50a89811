//! The published crates as users get them: packed, unpacked outside this checkout, and built into programs,
//! with the newest versions of all libraries that their manifests allow.

use std::{
    collections::BTreeMap,
    fs::{self, OpenOptions},
    io::Write,
    path::{Path, PathBuf},
    process::Command,
};

use serde::Deserialize;

use crate::steps::{Report, cargo};

/// The programs, in `internal/xtask/programs`. Each gets a directory for its files.
const PROGRAMS: &[&str] = &["beside-sqlx-0_9", "beside-sqlx-0_8"];

/// Not in the workspace, where `kube`'s runtime would add 16 crates to every build.
const OPERATOR: &str = "examples/operator";

pub(crate) fn run(report: &mut Report, root: &Path) {
    let place = match tempfile::tempdir() {
        Ok(place) => place,
        Err(error) => {
            return report.check("packed crates", || vec![format!("no directory for them: {error}")]);
        }
    };
    report.check("packed crates", || unpack(place.path()).err().into_iter().collect());

    // Later runs find the libraries built.
    let target = root.join("target/packed");
    let mut build = cargo(&["build", "--quiet", "--workspace"]);
    build.current_dir(place.path()).env("CARGO_TARGET_DIR", &target);
    // Cargo applies this to crates in directories, which are ours alone. What a library deprecates, it will
    // remove.
    build.env("RUSTFLAGS", "-D deprecated");
    report.run("their programs", build);
    for name in PROGRAMS {
        let mut program = Command::new(target.join("debug").join(name));
        program.arg(place.path());
        report.run(name, program);
    }
}

/// The workspace without the packages that are not published.
pub(crate) fn published() -> Result<Metadata, String> {
    let output = cargo(&["metadata", "--format-version", "1", "--no-deps"]).output();
    let output = output.map_err(|error| format!("cargo metadata cannot be run: {error}"))?;
    let mut metadata: Metadata = serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("cargo metadata cannot be read: {error}"))?;

    metadata.packages.retain(|package| package.publish.is_none());
    Ok(metadata)
}

/// Lays out the programs, and the packed crates beside them.
fn unpack(place: &Path) -> Result<(), String> {
    let Metadata { packages, target_directory } = published()?;

    let mut pack = cargo(&["package", "--quiet", "--no-verify", "--allow-dirty"]);
    finish(pack.args(packages.iter().flat_map(|package| ["-p", &package.name])))?;
    finish(Command::new("cp").args(["--recursive", "internal/xtask/programs/."]).arg(place))?;
    add_operator(place).map_err(|error| format!("cannot copy {OPERATOR}: {error}"))?;
    let mut patches = String::new();
    for Package { name, version, .. } in &packages {
        let packed = target_directory.join(format!("package/{name}-{version}.crate"));
        // Packed files are years old, and cargo would take an earlier build for theirs.
        let mut tar = Command::new("tar");
        finish(tar.args(["--extract", "--touch", "--directory"]).arg(place).arg("--file").arg(packed))?;
        patches.push_str(&format!("{name} = {{ path = \"{name}-{version}\" }}\n"));
    }
    // The last table of the manifest is that of the patches.
    let manifest = OpenOptions::new().append(true).open(place.join("Cargo.toml"));
    let written = manifest.and_then(|mut manifest| manifest.write_all(patches.as_bytes()));
    written.map_err(|error| format!("cannot write the manifest of the programs: {error}"))
}

/// Makes the example one of the programs. It is only built, because it needs a cluster.
fn add_operator(place: &Path) -> std::io::Result<()> {
    fs::create_dir_all(place.join("operator/src"))?;
    fs::copy(format!("{OPERATOR}/src/main.rs"), place.join("operator/src/main.rs"))?;
    let manifest: String = fs::read_to_string(format!("{OPERATOR}/Cargo.toml"))?;
    let manifest =
        manifest.replace("[workspace]", "").replace(r#"path = "../../crates/simba""#, r#"version = "*""#);
    fs::write(place.join("operator/Cargo.toml"), manifest)
}

/// What `cargo metadata` says of the workspace.
#[derive(Deserialize)]
pub(crate) struct Metadata {
    pub(crate) packages: Vec<Package>,
    target_directory: PathBuf,
}

#[derive(Deserialize)]
pub(crate) struct Package {
    pub(crate) name: String,
    version: String,
    pub(crate) features: BTreeMap<String, Vec<String>>,
    /// The registries that may have it; without a list any.
    publish: Option<Vec<String>>,
}

fn finish(command: &mut Command) -> Result<(), String> {
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(format!("{command:?} failed: {status}")),
        Err(error) => Err(format!("{command:?} cannot be started: {error}")),
    }
}
