//! The commit in `simba --version`. These tests run the build script in each kind of source tree.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

const PACKAGE: &str = "crates/simba-cli";

fn run(directory: &Path, program: impl AsRef<Path>, args: &[&str]) -> String {
    let mut command = Command::new(program.as_ref());
    command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));

    let output = command.args(args).current_dir(directory).output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn git(directory: &Path, line: &str) -> String {
    let line = format!("-c user.name=Test -c user.email=test@example.org {line}");
    run(directory, "git", &Vec::from_iter(line.split(' ')))
}

fn package(root: &Path, path: &str) -> PathBuf {
    let package = root.join(path);
    fs::create_dir_all(&package).unwrap();
    fs::write(package.join("Cargo.toml"), "").unwrap();
    package
}

/// Returns what `--version` must then print after the number.
fn commit_all(root: &Path) -> String {
    git(root, "add .");
    git(root, "commit --allow-empty --message=change");
    format!(" ({})", &git(root, "rev-parse HEAD")[..9])
}

struct BuildScript(tempfile::TempDir);

impl BuildScript {
    fn compile() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut rustc = Command::new("rustc");
        rustc.args(["--edition=2024", "build.rs", "--out-dir"]).arg(directory.path());
        assert!(rustc.current_dir(env!("CARGO_MANIFEST_DIR")).status().unwrap().success());
        Self(directory)
    }

    fn values(&self, package: &Path, key: &str) -> Vec<String> {
        let said = run(package, self.0.path().join("build"), &[]);
        said.lines().filter_map(|line| line.strip_prefix(key)).map(str::to_owned).collect()
    }

    fn commit(&self, package: &Path) -> String {
        self.values(package, "cargo::rustc-env=SIMBA_COMMIT=").pop().unwrap()
    }
}

#[test]
fn a_new_commit_changes_a_watched_file() {
    let (script, place) = (BuildScript::compile(), tempfile::tempdir().unwrap());
    let [clone, worktree] = ["clone", "worktree"].map(|name| place.path().join(name));
    fs::write(package(&clone, PACKAGE).join("build.rs"), "").unwrap();
    git(&clone, "init");
    commit_all(&clone);
    git(&clone, "worktree add ../worktree");

    for (root, step) in [
        (&clone, "status"),
        (&clone, "pack-refs --all"),
        (&clone, "checkout --detach"),
        (&worktree, "status"),
    ] {
        git(root, step);
        let package = root.join(PACKAGE);
        let watched = script.values(&package, "cargo::rerun-if-changed=");
        let contents =
            || Vec::from_iter(watched.iter().map(|path| fs::read(package.join(path)).expect(step)));

        let before = contents();
        let next = commit_all(root);
        assert_ne!(contents(), before, "{step}");
        assert_eq!(script.commit(&package), next, "{step}");
    }
}

#[test]
fn outside_its_repository_only_a_published_crate_has_a_commit() {
    let (script, place) = (BuildScript::compile(), tempfile::tempdir().unwrap());
    let root = place.path();
    let archive = package(root, "simba-0.1.1/crates/simba-cli");
    assert_eq!(script.commit(&archive), "");

    let vendored = package(root, "vendor/simba-cli");
    git(root, "init");
    commit_all(root);
    let untracked = package(root, PACKAGE);
    assert_eq!([&archive, &vendored, &untracked].map(|package| script.commit(package)), [""; 3]);

    for (path, expected) in [(PACKAGE, " (46197e70c)"), ("third-party/crates/simba-cli", "")] {
        let info = format!(r#"{{ "git": {{ "sha1": "46197e70c0ffee" }}, "path_in_vcs": "{path}" }}"#);
        fs::write(vendored.join(".cargo_vcs_info.json"), info).unwrap();
        assert_eq!(script.commit(&vendored), expected);
    }
}
