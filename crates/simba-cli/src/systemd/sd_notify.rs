//! Reports to a service manager by the protocol of `sd_notify`: datagrams to the socket that `NOTIFY_SOCKET`
//! names.

use std::{
    env,
    ffi::OsStr,
    os::unix::{
        ffi::OsStrExt,
        net::{SocketAddr, UnixDatagram},
    },
};

use parking_lot::Mutex;

use crate::output::log;

/// The variable that names the socket. Commands do not see it.
pub(crate) const SOCKET: &str = "NOTIFY_SOCKET";

/// The status that a service manager shows.
struct Status {
    /// Empty unless this process is a service: others may run within somebody else's service.
    state: String,
    /// The current problem, if any.
    problem: Option<String>,
    sent: String,
}

static STATUS: Mutex<Status> =
    Mutex::new(Status { state: String::new(), problem: None, sent: String::new() });

/// Reports that this process is ready, and its state.
pub(crate) fn ready(state: &str) {
    update("READY=1\n", |status| state.clone_into(&mut status.state));
}

/// Reports the state of this process.
pub(crate) fn status(state: &str) {
    update("", |status| state.clone_into(&mut status.state));
}

/// Reports what is wrong, or that nothing is wrong any more.
pub(crate) fn set_problem(what: Option<&str>) {
    update("", |status| status.problem = what.map(str::to_owned));
}

/// The current problem with the store. It is tracked even without a service manager.
pub(crate) fn current_problem() -> Option<String> {
    STATUS.lock().problem.clone()
}

fn update(before: &str, change: impl FnOnce(&mut Status)) {
    let mut status = STATUS.lock();
    change(&mut status);
    let problem = status.problem.as_ref().map_or_default(|problem| format!("; {problem}"));
    // A newline would begin another variable.
    let text = format!("{}{problem}", status.state).replace('\n', " ");
    if !status.state.is_empty() && (text != status.sent || !before.is_empty()) {
        send(&format!("{before}STATUS={text}"));
        status.sent = text;
    }
}

pub(crate) fn send(message: &str) {
    let Some(name) = env::var_os(SOCKET) else { return };
    let sent = address(&name).and_then(|to| {
        let socket = UnixDatagram::unbound()?;
        // A service manager that does not read must not stop this process.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(message.as_bytes(), &to)
    });
    if let Err(error) = sent {
        log::info(format!("cannot notify the service manager: {error}"));
    }
}

/// A path, or an abstract name behind `@`.
fn address(name: &OsStr) -> std::io::Result<SocketAddr> {
    match name.as_bytes().split_first() {
        Some((b'@', rest)) => crate::platform::abstract_address(rest),
        _ => SocketAddr::from_pathname(name),
    }
}
