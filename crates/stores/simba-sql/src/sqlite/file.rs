//! The database file and the files beside it. Explains an unsuitable file better than `SQLite` does.

use std::{
    fs::{File, Metadata, OpenOptions},
    io::{self, ErrorKind},
    os::unix::{
        ffi::OsStrExt,
        fs::{FileTypeExt, MetadataExt, fchown},
    },
    path::{Path, PathBuf},
};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
use rusqlite::{Connection, ErrorCode, OpenFlags};
use rustix::fs::{Access, AtFlags, CWD, accessat};
use simba_backend::Failure;

use super::{
    config::{Sharing, SqliteConfig},
    failure::{before, denied, unsuitable},
    platform::{is_mount_point, network_file_system},
};

/// A file by its device and inode.
pub(crate) type FileId = (u64, u64);

/// The file that the path names now.
pub(crate) fn identity(path: &Path) -> Option<FileId> {
    path.metadata().ok().map(|m| (m.dev(), m.ino()))
}

/// The path with `suffix` after the file's name.
pub(crate) fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// The file that a release touches and waiting processes watch.
pub(crate) fn wake_path(path: &Path) -> PathBuf {
    beside(path, "-wake")
}

/// Opens the wake file. A new one gets the owner and the permissions of the database, as `SQLite` does with
/// its log.
pub(crate) fn open_wake(path: &Path) -> io::Result<File> {
    let open = |is_new| OpenOptions::new().append(true).create_new(is_new).open(wake_path(path));
    let file = match open(true) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return open(false),
        created => created?,
    };
    if let Ok(database) = path.metadata() {
        // Only root may change the owner, and only a member the group. The doctor reports a file that a user
        // cannot write.
        fchown(&file, None, Some(database.gid()))
            .and_then(|()| fchown(&file, Some(database.uid()), None))
            .ok();
        file.set_permissions(database.permissions()).ok();
    }
    Ok(file)
}

/// Refuses the database (`suffix` is empty), or a file beside it, if it exists and this user cannot read and
/// write it.
pub(crate) fn check_access(path: &Path, suffix: &str) -> Result<(), Failure> {
    let file = beside(path, suffix);
    match accessat(CWD, &file, Access::READ_OK | Access::WRITE_OK, AtFlags::EACCESS) {
        Ok(()) | Err(rustix::io::Errno::NOENT) => Ok(()),
        Err(error) => Err(denied(format!(
            "this user cannot read and write {} ({error}); give the user read and write permission on all of {}*",
            file.display(),
            path.display()
        ))),
    }
}

/// Refuses a file that cannot hold leases.
pub(crate) fn check_file(config: &SqliteConfig, create: bool) -> Result<(), Failure> {
    let path = config.path();
    let shown = path.display();

    match path.metadata() {
        Ok(meta) if config.sharing == Sharing::Always => {
            check_present(path, &meta).and_then(|()| check_header(path))
        }
        // Not even SQLite may close the file before its other users are known.
        Ok(meta) => check_present(path, &meta),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let directory = match path.parent() {
                Some(directory) if !directory.as_os_str().is_empty() => directory,
                _ => Path::new("."),
            };
            if !directory.is_dir() {
                let text = format!(
                    "cannot create {shown}: its directory {} does not exist; create it first",
                    directory.display()
                );
                return Err(unsuitable(text));
            }
            if !create {
                let advice = "use an existing store, or create it with `simba run` or `simba schema apply`";
                return Err(unsuitable(format!("{shown} does not exist; {advice}")));
            }
            refuse_network(directory)
        }
        Err(error) => Err(denied(format!(
            "cannot read {shown} ({error}); check the permissions of its parent directories"
        ))),
    }
}

fn check_present(path: &Path, meta: &Metadata) -> Result<(), Failure> {
    let shown = path.display();
    let kind = meta.file_type();
    if kind.is_dir() {
        let text = format!("{shown} is a directory; give the path of a file in it, such as {shown}/simba.db");
        return Err(unsuitable(text));
    }
    if kind.is_socket() || kind.is_fifo() || kind.is_char_device() || kind.is_block_device() {
        return Err(unsuitable(format!("{shown} is not a regular file; give the path of one")));
    }
    if meta.nlink() > 1 {
        return Err(unsuitable(format!(
            "{shown} has more than one hard link, and SQLite would keep a separate write-ahead log for each; remove the other link"
        )));
    }
    refuse_network(path)?;
    refuse_lone_mount(path)?;
    ["", "-wal", "-shm"].into_iter().try_for_each(|suffix| check_access(path, suffix))
}

/// Hosts that share a file share neither its locks nor the clock.
fn refuse_network(path: &Path) -> Result<(), Failure> {
    let Some(name) = network_file_system(path) else { return Ok(()) };
    Err(unsuitable(format!(
        "{} is on a network file system ({name}), and SQLite leases work on one host only; put the file on a local disk, or use a \
         server-based store",
        path.display()
    )))
}

/// SQLite keeps the log and its index beside the path by which it has opened the file. If only the file is
/// mounted, as into a container, the container has another log than the host. Both could then grant the same
/// lease.
fn refuse_lone_mount(path: &Path) -> Result<(), Failure> {
    if !is_mount_point(path) {
        return Ok(());
    }
    Err(unsuitable(format!(
        "{} is mounted without its directory, and SQLite would keep a separate write-ahead log for each path of the file; mount the \
         file's directory instead",
        path.display()
    )))
}

/// Reads the first page through `SQLite`: if this process closed a descriptor of its own, the kernel would
/// drop all locks that the process has on the file.
pub(crate) fn check_header(path: &Path) -> Result<(), Failure> {
    let read = open_read_only(path, "immutable=1")
        .and_then(|conn| conn.query_row("pragma schema_version", [], |_| Ok(())));
    match read {
        Err(error) if error.sqlite_error_code() == Some(ErrorCode::NotADatabase) => Err(before(path, &error)),
        // Opening the file finds any other fault, and explains it better.
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Opens the file with a further parameter of `SQLite`'s URIs.
pub(crate) fn open_read_only(path: &Path, parameter: &str) -> rusqlite::Result<Connection> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'_').remove(b'-');

    let path = percent_encode(path.as_os_str().as_bytes(), RESERVED);
    let flags =
        OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    Connection::open_with_flags(format!("file:{path}?mode=ro&{parameter}"), flags)
}
