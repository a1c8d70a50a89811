//! What the client needs from Linux, macOS and other Unix systems. The clock is in
//! [`simba_connect::platform`].

use std::io;

use simba_backend::NodeLabel;
pub(crate) use tokio::signal::unix::{Signal as Interrupt, Signal as Terminate};
use tokio::signal::unix::{SignalKind, signal};

/// Where a path can lead through an open directory of this process. The `/dev/fd` of macOS does not allow
/// that.
pub(crate) const DESCRIPTORS: Option<&str> =
    if cfg!(all(any(target_os = "linux", target_os = "android"), not(simba_portable))) {
        Some("/proc/self/fd")
    } else {
        None
    };

pub(crate) fn host_name() -> NodeLabel {
    NodeLabel::sanitized(&rustix::system::uname().nodename().to_string_lossy())
}

pub(crate) fn stop_signals() -> io::Result<(Terminate, Interrupt)> {
    Ok((signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?))
}
