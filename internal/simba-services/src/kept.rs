//! What is kept from one run of the tests to the next, because it takes long to make: a server's first
//! tables, say.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use rustix::process::geteuid;

/// Where a thing is kept. A server's own user has to reach it too, which root's home does not let him.
pub(crate) fn kept(name: &str) -> PathBuf {
    let home = || Some(PathBuf::from(env::var_os("HOME")?).join(".cache"));
    let cache = env::var_os("XDG_CACHE_HOME").map(PathBuf::from).or_else(home);
    let cache = cache.filter(|_| !geteuid().is_root()).unwrap_or_else(|| PathBuf::from("/var/cache"));
    cache.join("simba-services").join(name)
}

/// A kept file or directory, made now if it is not there. The name should change with whatever it depends on.
///
/// # Panics
/// If it cannot be made.
pub(crate) fn made_once(name: &str, make: impl FnOnce(&Path) -> Result<(), String>) -> PathBuf {
    let path = kept(name);
    if !path.exists() {
        whole(&path, make).unwrap_or_else(|error| panic!("cannot make {name}: {error}"));
    }
    path
}

/// Makes a file or directory whole or not at all, whatever ends this program meanwhile: it has its name only
/// when it is made.
pub(crate) fn whole(path: &Path, make: impl FnOnce(&Path) -> Result<(), String>) -> Result<(), String> {
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    let parent = path.parent().ok_or("a directory in no directory")?;
    fs::create_dir_all(parent).map_err(failed)?;
    let draft = tempfile::Builder::new().prefix("new.").tempdir_in(parent).map_err(failed)?;
    let made = draft.path().join("made");
    make(&made)?;
    match fs::rename(&made, path) {
        // Another process has made it meanwhile.
        Err(_) if path.exists() => Ok(()),
        renamed => renamed.map_err(failed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_was_not_made_whole_is_not_there() {
        let cache = tempfile::tempdir().expect("a temporary directory");
        let directory = cache.path().join("deep/server");
        let half = |to: &Path| {
            fs::create_dir(to).expect("a directory of ours");
            assert!(!directory.exists(), "it has its name before it is whole");
            Err("no more room".to_owned())
        };
        assert_eq!(whole(&directory, half), Err("no more room".to_owned()));
        assert!(!directory.exists());
        let done = |to: &Path| fs::create_dir_all(to.join("bin")).map_err(|error| error.to_string());
        assert_eq!(whole(&directory, done), Ok(()));
        assert_eq!(whole(&directory, done), Ok(()), "somebody else was faster");
        assert!(directory.join("bin").is_dir());
        assert_eq!(fs::read_dir(cache.path().join("deep")).expect("a directory of ours").count(), 1);
    }
}
