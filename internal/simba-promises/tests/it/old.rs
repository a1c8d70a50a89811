//! The data of all releases, and the command and the Python package of the last one.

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

/// The commit of the last release.
pub(crate) fn last() -> String {
    commits().pop().expect("a commit")
}

/// The first commit with Kubernetes and buckets.
pub(crate) const V0_1_1: &str = "738f9b85";

/// The first commit whose dumps come with its reports.
pub(crate) const V0_2_0: &str = "6677cf54";

/// The commits whose stores were dumped.
pub(crate) fn dumped() -> Vec<String> {
    commits().into_iter().filter(|commit| path(&format!("data/{commit}/stores.tar.gz")).exists()).collect()
}

/// This commit and the later ones.
pub(crate) fn since(first: &str) -> Vec<String> {
    let later: Vec<String> = dumped().into_iter().skip_while(|commit| commit != first).collect();
    assert!(!later.is_empty(), "commits.txt lacks {first}");
    later
}

/// The text of `data/FILE`: what a release has promised.
pub(crate) fn recorded(file: &str) -> String {
    let path = path(&format!("data/{file}"));
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The text of a file in `data/COMMIT/stores.tar.gz`: what a release has stored.
pub(crate) fn data(commit: &str, name: &str) -> String {
    let archive = path(&format!("data/{commit}/stores.tar.gz"));
    output_of(Command::new("tar").arg("-xzOf").arg(archive).arg(name))
}

fn output_of(command: &mut Command) -> String {
    let output = command.stderr(Stdio::inherit()).output().expect("tar and bash");
    assert!(output.status.success(), "{command:?} has failed; see above");
    String::from_utf8(output.stdout).expect("text")
}

/// Runs `old.sh`, and returns the path that it prints. The first call builds the release, which takes
/// minutes.
fn provide(what: &str) -> PathBuf {
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().expect("an earlier build has failed");
    output_of(Command::new(path("old.sh")).arg(what)).trim_end().into()
}

/// The path of the last release's command.
pub(crate) fn command() -> PathBuf {
    provide("command")
}

/// The `PYTHONPATH` for the last release's package.
pub(crate) fn package() -> PathBuf {
    provide("python")
}
