//! What the client needs from Windows. The clock is in [`simba_connect::platform`].

use std::{env, io};

use simba_backend::NodeLabel;
pub(crate) use tokio::signal::windows::{CtrlBreak as Terminate, CtrlC as Interrupt};
use tokio::signal::windows::{ctrl_break, ctrl_c};

pub(crate) fn host_name() -> NodeLabel {
    NodeLabel::sanitized(&env::var("COMPUTERNAME").unwrap_or_default())
}

pub(crate) fn stop_signals() -> io::Result<(Terminate, Interrupt)> {
    Ok((ctrl_break()?, ctrl_c()?))
}

/// There is no control socket, because the CLI that would connect to it does not run here.
pub(crate) mod control {
    pub(crate) struct Location;

    impl Location {
        pub(crate) const fn new(_: &str, _: Option<&simba_backend::Namespace>) -> Self {
            Self
        }
    }

    pub(crate) const fn is_wanted<Client>(_: &Client) -> bool {
        false
    }

    pub(crate) fn start<Client>(_: &Client, _: Option<Location>) {
        tracing::warn!(
            "drainable(true) has no effect on Windows; call begin_shutdown to hand over the leases"
        );
    }
}
