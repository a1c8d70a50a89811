//! The page, health checks and metrics of this process, or of a whole store.
//!
//! A process that runs a command may lose neither a renewal nor its command to a reader of the page. So the server has a thread of its own, and
//! takes a limited number of connections.

mod auth;
mod server;

use std::sync::OnceLock;

use axum::{Router, http::StatusCode, routing::get};
use simba::Simba;

pub(crate) use server::Server;

use crate::{args::ListenArgs, exit::Exit, log, settings::Settings};

/// The routes of this process's client, once it has one. Empty if nobody listens.
static ROUTES: OnceLock<OnceLock<Router>> = OnceLock::new();

/// Opens the address for the page, if the user wants one, and serves it on a thread of its own from now on.
pub(crate) fn begin(args: &ListenArgs, settings: &Settings) -> Result<(), Exit> {
    let Some(address) = args.listen else {
        return match args.login.password_file {
            Some(_) => {
                Err(Exit::new(crate::exit::USAGE, "--password-file is for the page; add --listen ADDRESS"))
            }
            None => Ok(()),
        };
    };
    let server = Server::open(address, &args.login, settings)?;
    log::info(format!("health checks, metrics and a page are at {}", server.url()));
    let routes = ROUTES.get_or_init(OnceLock::new);
    server.run_alone(|| routes.get().cloned().unwrap_or_else(starting))
}

/// Serves the page of this client, if somebody listens.
pub(crate) fn follow(client: &Simba) {
    if let Some(routes) = ROUTES.get() {
        routes.get_or_init(|| simba_axum::router(client));
    }
}

/// The answers while there is no client, as on a drained host. A restart would not help, so the process is healthy.
fn starting() -> Router {
    let not_yet = || async { (StatusCode::SERVICE_UNAVAILABLE, "starting\n") };
    Router::new().route("/healthz", get(|| async { "starting\n" })).fallback(not_yet)
}
