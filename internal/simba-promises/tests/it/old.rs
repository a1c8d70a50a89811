//! The commits whose promises are tested, with their data, their commands and their Python packages.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::Mutex,
};

/// A path in this package.
pub(crate) fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

/// The oldest comes first.
pub(crate) fn commits() -> Vec<String> {
    let list = fs::read_to_string(path("commits.txt")).expect("the list of commits");
    assert!(!list.trim().is_empty(), "commits.txt is empty");
    list.split_whitespace().map(str::to_owned).collect()
}

/// The first commit with run history, pauses, keyed locks, semaphores, Kubernetes, buckets and Python.
pub(crate) const V0_1_1: &str = "738f9b85";

/// This commit and the later ones.
pub(crate) fn since(first: &str) -> Vec<String> {
    let later: Vec<String> = commits().into_iter().skip_while(|commit| commit != first).collect();
    assert!(!later.is_empty(), "commits.txt lacks {first}");
    later
}

/// The text of `data/COMMIT/NAME`.
pub(crate) fn data(commit: &str, name: &str) -> String {
    let path = path(&format!("data/{commit}/{name}"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Runs `old.sh`, and returns the paths that it prints. The first call builds what is missing, which takes
/// minutes.
fn provide(arguments: &[&str]) -> Vec<PathBuf> {
    // All builds share one directory.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().expect("an earlier build has failed");
    let built = Command::new(path("old.sh")).args(arguments).stderr(Stdio::inherit()).output().expect("bash");
    assert!(built.status.success(), "an old commit cannot be built; see above");
    String::from_utf8(built.stdout).expect("paths").lines().map(PathBuf::from).collect()
}

/// Each commit with the path of its command.
pub(crate) fn commands() -> Vec<(String, PathBuf)> {
    let paths = provide(&["command"]);
    assert_eq!(paths.len(), commits().len(), "{paths:?}");
    commits().into_iter().zip(paths).collect()
}

/// The path of one commit's command.
pub(crate) fn command(commit: &str) -> PathBuf {
    provide(&["command", commit]).pop().expect("a path")
}

/// The `PYTHONPATH` for a commit's package.
pub(crate) fn package(commit: &str) -> PathBuf {
    provide(&["python", commit]).pop().expect("a path")
}
