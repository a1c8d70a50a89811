//! The socket on which a command can ask for the validity of its term. `SIMBA_TERM_SOCK` names it, and
//! `simba check` uses it.
//!
//! It sends each client the milliseconds that the term is still valid, as a line of digits, without a call to
//! the store. It sends `0` once the term has ended or the command was asked to end. A frozen keeper sends
//! nothing, and the client takes that for `0`.
//!
//! Under a progress timeout, `SIMBA_PROGRESS_SOCK` names another socket. It answers the same, and each
//! connection counts as progress.
//!
//! # Two addresses
//! One address of each socket is a file, which any program can connect to. It is missing if no temporary
//! directory is writable or the disk is full, and a cleanup job may delete it. So another one has the same
//! name in the abstract namespace, which needs no directory. Each user of the host can connect there, and
//! could take the name after the keeper exits. So a client asks only a process of its own user, or of root,
//! which may have started the command with fewer privileges. macOS has only the file.

use std::{
    fs,
    future::poll_fn,
    io::{self, Read},
    os::unix::{
        ffi::OsStrExt,
        fs::PermissionsExt,
        net::{SocketAddr, UnixStream},
    },
    path::{Path, PathBuf},
    task::Poll,
    time::Duration,
};

use rustix::process::geteuid;
use simba::Term;
use tempfile::TempDir;
use tokio::net::UnixListener;

use crate::process::clock::boot_nanos;

/// The variable that names the socket.
pub(crate) const VARIABLE: &str = "SIMBA_TERM_SOCK";

/// The variable that names the socket for progress.
pub(crate) const PROGRESS_VARIABLE: &str = "SIMBA_PROGRESS_SOCK";

/// The variable with the longest time that a check can always confirm, in milliseconds. It is only for the
/// warning of `simba check`, which cannot see the keeper's flags.
pub(crate) const CEILING_VARIABLE: &str = "SIMBA_PARENT_MAX_CHECK";

/// How long to wait for the keeper, which answers at once.
const KEEPER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause after a connection could not be accepted.
const ACCEPT_RETRY: Duration = Duration::from_millis(20);

/// The sockets. Dropping them removes the file and its directory.
#[derive(Debug)]
pub(crate) struct TermSocket {
    path: PathBuf,
    /// Each listener, and whether a connection to it counts as progress.
    listeners: Vec<(UnixListener, bool)>,
    /// Only this user may enter it.
    _directory: Option<TempDir>,
}

impl TermSocket {
    /// Must be called within a runtime.
    pub(crate) fn open(with_progress: bool) -> io::Result<Self> {
        let directory = crate::platform::socket_directories().iter().find_map(|parent| {
            let only_this_user = fs::Permissions::from_mode(0o700);
            let directory = tempfile::Builder::new()
                .prefix("simba-")
                .permissions(only_this_user)
                .tempdir_in(parent)
                .ok()?;
            // Skip a directory whose path is too long for a socket address.
            SocketAddr::from_pathname(progress_path(&directory.path().join("term")))
                .is_ok()
                .then_some(directory)
        });

        let path = match &directory {
            Some(directory) => directory.path().join("term"),
            // The time makes the name unique among containers with the same process ids.
            None => format!("simba-{}-{}", std::process::id(), boot_nanos()).into(),
        };

        let mut listeners: Vec<_> = listen(&path)?.map(|listener| (listener, false)).collect();
        if with_progress {
            listeners.extend(listen(&progress_path(&path))?.map(|listener| (listener, true)));
        }

        Ok(Self { path, listeners, _directory: directory })
    }

    /// The variables for the command. Without a timeout of its own, it inherits the progress socket of an
    /// outer `simba`.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&'static str, Option<String>)> {
        let has_progress = self.listeners.iter().any(|(_, is_progress)| *is_progress);
        let progress = has_progress.then(|| (PROGRESS_VARIABLE, progress_path(&self.path)));
        let all = std::iter::once((VARIABLE, self.path.clone())).chain(progress);
        all.map(|(name, path)| (name, Some(path.display().to_string())))
    }

    /// Serves one client. A command that was asked to end is killed soon, even if the lease is renewed.
    pub(crate) async fn answer(&self, term: &Term, asked_to_end: impl Fn() -> bool) {
        let client = poll_fn(|cx| {
            let mut clients = self.listeners.iter().map(|(listener, is_progress)| {
                listener.poll_accept(cx).map_ok(|(stream, _)| (stream, *is_progress))
            });
            clients.find(Poll::is_ready).unwrap_or(Poll::Pending)
        });
        let Ok((stream, is_progress)) = client.await else {
            // Without a free descriptor the client stays in the queue, and the caller would spin.
            return tokio::time::sleep(ACCEPT_RETRY).await;
        };
        if is_progress && may_report_progress(&stream) {
            term.progress();
        }
        // The client may be gone.
        if stream.writable().await.is_ok() {
            let left = if asked_to_end() { Duration::ZERO } else { term.remaining() };
            drop(stream.try_write(format!("{}\n", left.as_millis()).as_bytes()));
        }
    }
}

fn may_report_progress(client: &tokio::net::UnixStream) -> bool {
    let own = geteuid().as_raw();
    match client.peer_cred() {
        // Root may have started the command as another user.
        Ok(peer) => own == 0 || [0, own].contains(&peer.uid()),
        // macOS does not name a client that has closed its end. But it has only the file, whose directory
        // admits no other user.
        Err(_) => cfg!(target_os = "macos"),
    }
}

fn progress_path(term: &Path) -> PathBuf {
    term.with_extension("p")
}

/// Listens on both addresses of a socket, and fails only if neither works.
fn listen(path: &Path) -> io::Result<impl Iterator<Item = UnixListener> + use<>> {
    let file = path.is_absolute().then(|| UnixListener::bind(path).ok()).flatten();
    let in_kernel = kernel_address(path).and_then(|address| {
        let listener = std::os::unix::net::UnixListener::bind_addr(&address)?;
        listener.set_nonblocking(true)?;
        UnixListener::from_std(listener)
    });
    let in_kernel = if file.is_some() { in_kernel.ok() } else { Some(in_kernel?) };
    Ok(file.into_iter().chain(in_kernel))
}

fn kernel_address(path: &Path) -> io::Result<SocketAddr> {
    crate::platform::abstract_address(path.as_os_str().as_bytes())
}

/// Removes the files that a killed keeper has left. Its guard calls this when the command has ended.
pub(crate) fn clear() {
    let Some(path) = std::env::var_os(VARIABLE).map(PathBuf::from).filter(|path| path.is_absolute()) else {
        return;
    };
    // The keeper may have removed them.
    drop(fs::remove_file(&path));
    drop(fs::remove_file(progress_path(&path)));
    drop(path.parent().map(fs::remove_dir));
}

/// Asks how long the term is still valid.
pub(crate) fn ask(path: &Path) -> io::Result<Duration> {
    let mut stream = UnixStream::connect(path).or_else(|error| in_kernel(path).map_err(|_| error))?;
    match stream.set_read_timeout(Some(KEEPER_TIMEOUT)) {
        // macOS refuses the option once the keeper has answered and closed its end.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
        set => set?,
    }
    let mut text = String::new();
    Read::by_ref(&mut stream).take(32).read_to_string(&mut text)?;
    let millis = text.trim_end().parse().map_err(|_| io::Error::other("the response is not a number"))?;
    Ok(Duration::from_millis(millis))
}

fn in_kernel(path: &Path) -> io::Result<UnixStream> {
    let stream = UnixStream::connect_addr(&kernel_address(path)?)?;
    stream.set_nonblocking(true)?;
    // Only tokio's socket reports the peer's user without unsafe code.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _entered = runtime.enter();
    let stream = tokio::net::UnixStream::from_std(stream)?;
    let user = stream.peer_cred()?.uid();
    if user != 0 && user != geteuid().as_raw() {
        return Err(io::ErrorKind::PermissionDenied.into());
    }
    let stream = stream.into_std()?;
    stream.set_nonblocking(false)?;
    Ok(stream)
}
