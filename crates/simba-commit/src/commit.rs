//! Reads the commit from a packed crate or from Simba's own repository.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

/// The package's directory in Simba's repository. In any other place, the repository is somebody else's.
const PACKAGE: &str = "crates/simba-cli";
const ID_DIGITS: usize = 9;

pub(crate) struct Commit {
    /// The abbreviated hash.
    pub(crate) id: String,
    /// One of these files changes whenever the commit does.
    pub(crate) watched: Vec<PathBuf>,
}

/// Returns the commit of the package in this directory, if it is known.
pub(crate) fn find(package: &Path) -> Option<Commit> {
    if let Ok(info) = fs::read_to_string(package.join(".cargo_vcs_info.json")) {
        let field = |name: &str| info.split('"').skip_while(|part| *part != name).nth(2);
        return commit(field("sha1").filter(|_| field("path_in_vcs") == Some(PACKAGE))?, Vec::new());
    }
    let repository = package.ancestors().nth(2).filter(|_| package.ends_with(PACKAGE))?.join(".git");
    match git(&repository, &["--version"]) {
        Some(_) => ask_git(&repository),
        None => read_head(&repository),
    }
}

fn ask_git(repository: &Path) -> Option<Commit> {
    let rev_parse = |args: &[&str]| git(repository, &[&["rev-parse"], args].concat());
    rev_parse(&["--verify", &format!("HEAD:{PACKAGE}/Cargo.toml")])?;
    let file = |name: &str| rev_parse(&["--git-path", name]).map(PathBuf::from).filter(|path| path.is_file());
    let branch = rev_parse(&["--symbolic-full-name", "HEAD"])?;
    // A branch has no file of its own if it is packed or in a reftable.
    let moving = [branch.as_str(), "logs/HEAD", "reftable/tables.list", "index"].into_iter().find_map(file);
    commit(&rev_parse(&["HEAD"])?, file("HEAD").into_iter().chain(moving).collect())
}

/// Reads a plain clone without git, which `cargo install --git` does not need either.
fn read_head(repository: &Path) -> Option<Commit> {
    let mut watched = vec![repository.join("HEAD")];
    let mut text = fs::read_to_string(&watched[0]).ok()?;
    if let Some(branch) = text.strip_prefix("ref: ") {
        watched.push(repository.join(branch.trim()));
        text = fs::read_to_string(&watched[1]).ok()?;
    }
    commit(&text, watched)
}

/// Names the repository, so that git does not search the parent directories.
fn git(repository: &Path, args: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("--git-dir").arg(repository).args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
}

fn commit(hash: &str, watched: Vec<PathBuf>) -> Option<Commit> {
    let id = hash.get(..ID_DIGITS).filter(|id| id.bytes().all(|digit| digit.is_ascii_hexdigit()))?;
    Some(Commit { id: id.to_owned(), watched })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(directory: &Path, line: &str) -> String {
        let mut git = Command::new("git");
        git.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).current_dir(directory);
        git.args(["-c", "user.name=Test", "-c", "user.email=test@example.org"]).args(line.split(' '));
        let output = git.output().expect("git runs");
        assert!(output.status.success(), "git {line}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    fn package(root: &Path, path: &str) -> PathBuf {
        let package = root.join(path);
        fs::create_dir_all(&package).expect("a directory");
        fs::write(package.join("Cargo.toml"), "").expect("a manifest");
        package
    }

    fn commit_all(root: &Path) -> String {
        run(root, "add .");
        run(root, "commit --allow-empty --message=change");
        run(root, "rev-parse HEAD")[..ID_DIGITS].to_owned()
    }

    fn id(package: &Path) -> Option<String> {
        find(package).map(|commit| commit.id)
    }

    #[test]
    fn a_new_commit_changes_a_watched_file() {
        let place = tempfile::tempdir().expect("a directory");
        let clone = place.path().join("clone");
        let worktree = place.path().join("worktree");
        package(&clone, PACKAGE);
        run(&clone, "init");
        let first = commit_all(&clone);
        assert_eq!(read_head(&clone.join(".git")).map(|commit| commit.id), Some(first));
        run(&clone, "worktree add ../worktree");

        for (root, step) in [
            (&clone, "status"),
            (&clone, "pack-refs --all"),
            (&clone, "checkout --detach"),
            (&worktree, "status"),
        ] {
            run(root, step);
            let watched = find(&root.join(PACKAGE)).expect(step).watched;
            let contents = || watched.iter().map(|path| fs::read(path).expect(step)).collect::<Vec<_>>();
            let before = contents();
            let next = commit_all(root);
            assert_ne!(contents(), before, "{step}");
            assert_eq!(id(&root.join(PACKAGE)), Some(next), "{step}");
        }
    }

    #[test]
    fn an_enclosing_repository_is_ignored() {
        let place = tempfile::tempdir().expect("a directory");
        let root = place.path();
        let archive = package(root, "simba-0.1.1/crates/simba-cli");
        assert_eq!(id(&archive), None);
        let vendored = package(root, "vendor/simba-cli");
        run(root, "init");
        commit_all(root);
        let untracked = package(root, PACKAGE);
        assert_eq!([id(&archive), id(&vendored), id(&untracked)], [None, None, None]);
    }

    #[test]
    fn a_packed_crate_names_its_commit() {
        let place = tempfile::tempdir().expect("a directory");
        for (path, expected) in [(PACKAGE, Some("46197e70c")), ("third-party/crates/simba-cli", None)] {
            let info = format!(r#"{{ "git": {{ "sha1": "46197e70c0ffee" }}, "path_in_vcs": "{path}" }}"#);
            fs::write(place.path().join(".cargo_vcs_info.json"), info).expect("a file");
            assert_eq!(id(place.path()).as_deref(), expected);
        }
    }
}
