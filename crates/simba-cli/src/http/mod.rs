//! The page, health checks and metrics of this process, or of a whole store.
//!
//! A process that runs a command may lose neither a renewal nor its command to a reader of the page. So the
//! server has a thread of its own, and takes a limited number of connections.

pub(crate) mod address;
mod auth;
mod server;

use std::sync::OnceLock;

use axum::{
    Router,
    extract::Request,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use simba::Simba;
use simba_axum::Access;

pub(crate) use server::Server;

use crate::{
    args::ListenArgs,
    exit::{Exit, USAGE},
    output::log,
    settings::Settings,
};

/// Who may read, and the routes of this process's client once it has one. Empty if nobody listens.
static ROUTES: OnceLock<(Access, OnceLock<Router>)> = OnceLock::new();

/// Opens the address for the page, if the user wants one, and serves it on a thread of its own from now on.
pub(crate) fn begin(args: &ListenArgs, settings: &Settings) -> Result<(), Exit> {
    let Some(address) = args.listen else {
        let stray = match args.login.password_file {
            Some(_) => "--password-file",
            None if args.login.allow_actions => "--allow-actions",
            None => return Ok(()),
        };
        return Err(Exit::new(USAGE, format!("{stray} applies only to the web UI; add --listen ADDRESS")));
    };
    let server = Server::open(address, &args.login, settings)?;
    log::info(format!("serving health checks, metrics and the web UI at {}", server.url()));
    let (_, routes) = ROUTES.get_or_init(|| (server.access.clone(), OnceLock::new()));
    server.run_alone(Router::new().fallback(move |request: Request| answer(routes, request)))
}

/// Serves the page of this client, if somebody listens.
pub(crate) fn follow(client: &Simba) {
    if let Some((access, routes)) = ROUTES.get() {
        routes.get_or_init(|| simba_axum::router(client, access.clone()));
    }
}

/// Chooses the routes for each request, because a connection may be older than the client.
async fn answer(routes: &OnceLock<Router>, request: Request) -> Response {
    match routes.get() {
        Some(routes) => TowerToHyperService::new(routes.clone()).call(request).await.into_response(),
        // During the jitter a restart would not help, so the process is healthy.
        None if request.uri().path() == "/healthz" => "starting\n".into_response(),
        None => (StatusCode::SERVICE_UNAVAILABLE, "starting\n").into_response(),
    }
}
