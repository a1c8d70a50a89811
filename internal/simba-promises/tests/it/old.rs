//! The commits whose promises are tested, with their data and their commands.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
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

/// The text of `data/COMMIT/NAME`.
pub(crate) fn data(commit: &str, name: &str) -> String {
    let path = path(&format!("data/{commit}/{name}"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Each commit with the path of its command. The first call builds those that are missing, which takes minutes.
pub(crate) fn commands() -> &'static [(String, PathBuf)] {
    static COMMANDS: LazyLock<Vec<(String, PathBuf)>> = LazyLock::new(|| {
        let built =
            Command::new(path("old.sh")).arg("command").stderr(Stdio::inherit()).output().expect("bash");
        assert!(built.status.success(), "an old command cannot be built; see above");
        let paths = String::from_utf8(built.stdout).expect("paths");
        assert_eq!(paths.lines().count(), commits().len(), "{paths}");
        commits().into_iter().zip(paths.lines().map(PathBuf::from)).collect()
    });
    &COMMANDS
}
