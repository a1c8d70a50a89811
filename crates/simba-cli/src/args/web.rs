//! The arguments of the web UI.

use std::{net::SocketAddr, path::PathBuf};

use clap::Args;

use crate::http::address;

/// Who may use the web UI.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Web UI")]
pub(crate) struct LoginArgs {
    /// Read the web UI's password from the first line of this file. Alternatively, put the password in the
    /// environment variable SIMBA_LISTEN__PASSWORD.
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Allow anyone with the password to use all actions on jobs in the web UI and its API. That includes
    /// marking a run as done, which nobody can undo.
    #[arg(long)]
    pub(crate) allow_actions: bool,
}

/// The web UI of a process that runs a command.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Web UI")]
pub(crate) struct ListenArgs {
    /// Serve health checks, metrics and the web UI at this address, such as 127.0.0.1:7462. A non-loopback
    /// address requires a password.
    #[arg(long, value_name = "ADDRESS", value_parser = address::parse)]
    pub(crate) listen: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Serve the web UI at this address. A non-loopback address requires a password.
    #[arg(long, value_name = "ADDRESS", value_parser = address::parse, default_value = "127.0.0.1:7462", help_heading = "Web UI")]
    pub(crate) listen: SocketAddr,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}
