//! The directories of the control sockets and of the files that mark a drain.

use std::{
    env, fs, io,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    },
    path::{Path, PathBuf},
};

use rustix::fs::{Mode, OFlags, open};

/// A directory that only its owner may enter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Directory {
    pub(super) path: PathBuf,
    /// The user whose processes have their sockets in it.
    pub(super) owner: u32,
}

impl Directory {
    pub(super) fn is_own(&self) -> bool {
        self.owner == user()
    }
}

fn user() -> u32 {
    rustix::process::geteuid().as_raw()
}

/// The only directory to use, if somebody has named one.
fn named() -> Option<PathBuf> {
    env::var_os("SIMBA_RUN_DIR").filter(|directory| !directory.is_empty()).map(PathBuf::from)
}

/// Whether this process may contact the processes of all users.
pub(super) fn is_for_all_users() -> bool {
    user() == 0 && named().is_none()
}

/// The possible directories of this user, the best one first. A service has fewer variables than the user's
/// shell, and may have started before the user had a runtime directory.
fn candidates() -> Vec<PathBuf> {
    if let Some(directory) = named() {
        return vec![directory];
    }
    let user = rustix::process::getuid().as_raw();
    if user == 0 {
        return vec![PathBuf::from("/run/simba"), PathBuf::from("/tmp/simba-0")];
    }
    let session =
        env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from).filter(|directory| directory.is_absolute());
    let mut directories: Vec<_> = session.into_iter().map(|directory| directory.join("simba")).collect();
    directories.push(PathBuf::from(format!("/run/user/{user}/simba")));
    directories.push(PathBuf::from(format!("/tmp/simba-{user}")));
    directories.dedup();
    directories
}

/// The directory at a path. Fails if anybody but its owner may enter it.
fn check(path: PathBuf) -> io::Result<Directory> {
    let found = fs::symlink_metadata(&path)?;
    if found.is_dir() && found.permissions().mode() & 0o077 == 0 {
        return Ok(Directory { path, owner: found.uid() });
    }
    Err(not_private(&path))
}

fn not_private(path: &Path) -> io::Error {
    io::Error::other(format!(
        "{} must be a directory that only this user can access (mode 0700); set SIMBA_RUN_DIR to another directory",
        path.display()
    ))
}

fn check_own(path: PathBuf) -> io::Result<Directory> {
    check(path).and_then(
        |directory| if directory.is_own() { Ok(directory) } else { Err(not_private(&directory.path)) },
    )
}

/// Creates a directory if it is missing. One that the user has named may have lost the directories above it
/// too.
fn make(path: &Path) -> io::Result<()> {
    match fs::DirBuilder::new().mode(0o700).recursive(named().is_some()).create(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// The directory for the sockets of this process.
pub(super) fn to_serve_in() -> io::Result<Directory> {
    let mut last = io::Error::other("no directory for the socket");
    for path in candidates() {
        match make(&path).and_then(|()| check_own(path)) {
            Ok(directory) => return Ok(directory),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// A private directory for files that the next process of this user must find.
///
/// # Errors
/// If there is none, and none can be created.
pub fn run_directory() -> io::Result<PathBuf> {
    to_serve_in().map(|directory| directory.path)
}

/// All directories in which a process of this user may look, at least one. Root may name the directory of
/// another user.
pub(super) fn own() -> io::Result<Vec<Directory>> {
    let mut found = Vec::new();
    let mut last = None;
    for path in candidates() {
        let checked = make(&path).and_then(|()| if user() == 0 { check(path) } else { check_own(path) });
        match checked {
            Ok(directory) => found.push(directory),
            Err(error) => last = Some(error),
        }
    }
    match last {
        Some(error) if found.is_empty() => Err(error),
        Some(_) | None => Ok(found),
    }
}

/// The directories of this user that are there now.
pub(super) fn existing() -> impl Iterator<Item = Directory> {
    candidates().into_iter().filter_map(|path| check_own(path).ok())
}

/// All directories to ask in: [`own`], and for root those of the other users too.
pub(super) fn to_ask_in() -> io::Result<Vec<Directory>> {
    let mut found = own()?;
    if is_for_all_users() {
        let more: Vec<_> = of_all_users().filter(|directory| !found.contains(directory)).collect();
        found.extend(more);
    }
    Ok(found)
}

/// Where processes have their sockets by default, and services of systemd with `RuntimeDirectory=simba-NAME`
/// or `PrivateTmp=yes`.
fn of_all_users() -> impl Iterator<Item = Directory> {
    let services = entries("/run", "simba-");
    let sessions = entries("/run/user", "").map(|path| path.join("simba"));
    let temporary =
        entries("/tmp", "systemd-private-").map(|path| path.join("tmp")).chain([PathBuf::from("/tmp")]);
    // Everybody may write there, so the name must be right too.
    let of_owner = |directory: &Directory| directory.path.ends_with(format!("simba-{}", directory.owner));
    let temporary = temporary.flat_map(|path| entries(path, "simba-")).filter_map(|path| check(path).ok());
    services.chain(sessions).filter_map(|path| check(path).ok()).chain(temporary.filter(of_owner))
}

/// The entries of a directory whose names begin like this.
fn entries(directory: impl AsRef<Path>, begin: &'static str) -> impl Iterator<Item = PathBuf> {
    let is_wanted = |entry: &fs::DirEntry| entry.file_name().as_encoded_bytes().starts_with(begin.as_bytes());
    fs::read_dir(directory).into_iter().flatten().flatten().filter(is_wanted).map(|entry| entry.path())
}

/// The longest path that a socket can have on every system.
const MAX_PATH: usize = 100;

/// A path to a socket that is short enough. It holds as long as the descriptor is open.
pub(super) fn short(path: &Path) -> io::Result<(PathBuf, Option<OwnedFd>)> {
    let Some((directory, name)) = path.parent().zip(path.file_name()) else {
        return Ok((path.to_owned(), None));
    };
    if path.as_os_str().len() <= MAX_PATH {
        return Ok((path.to_owned(), None));
    }
    let descriptors = crate::platform::DESCRIPTORS.ok_or_else(|| {
        io::Error::other(format!(
            "the socket's path has more than {MAX_PATH} bytes; set SIMBA_RUN_DIR to a shorter one"
        ))
    })?;
    let directory = entered(directory)?;
    let short = Path::new(descriptors).join(directory.as_raw_fd().to_string()).join(name);
    Ok((short, Some(directory)))
}

/// Opens the directory itself, and follows no link: it may belong to another user.
pub(super) fn entered(directory: &Path) -> io::Result<OwnedFd> {
    Ok(open(directory, OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?)
}
