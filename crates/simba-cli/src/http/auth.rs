//! Authentication for the web UI and the JSON endpoints.

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
};

use axum::{
    extract::Request,
    http::{HeaderMap, StatusCode, header, uri::Authority},
    middleware::{Next, from_fn},
    response::{IntoResponse, Response},
};
use simba_axum::Access;

use crate::{
    args::LoginArgs,
    exit::{DENIED, Exit, USAGE},
    http::address::is_of_this_host,
    settings::{PAGE_PASSWORD, Settings, read_text},
};

/// Chooses who may read at this address. Every address except loopback needs a password.
pub(super) fn access(address: SocketAddr, args: &LoginArgs, settings: &Settings) -> Result<Access, Exit> {
    let password = match &args.password_file {
        Some(path) => Some((read(path)?, format!("the first line of {}", path.display()))),
        // A Kubernetes secret that was made from a file ends in a newline.
        None => settings.page_password.as_deref().map(|text| (first_line(text), PAGE_PASSWORD.to_owned())),
    };

    match password {
        Some((text, origin)) => Access::password_with_actions(&text, args.allow_actions)
            .map_err(|error| Exit::new(USAGE, format!("{origin} is {error}"))),
        None if args.allow_actions => Err(Exit::new(
            USAGE,
            format!("--allow-actions requires a password; add --password-file FILE, or set {PAGE_PASSWORD}"),
        )),
        None if is_of_this_host(address) => Ok(Access::layer(from_fn(only_local_host))),
        None => Err(Exit::new(
            USAGE,
            format!(
                "listening on {address} requires a password, because the web UI would expose lease names, hosts and errors to other \
                 hosts; add --password-file FILE, set {PAGE_PASSWORD}, or listen on 127.0.0.1:{}",
                address.port()
            ),
        )),
    }
}

/// Defeats DNS rebinding, in which a foreign web page points its own name at this host and reads the UI
/// through a local browser.
async fn only_local_host(request: Request, next: Next) -> Response {
    if is_local_host(request.headers()) {
        return next.run(request).await;
    }

    let text = "without a password, the Host header must be localhost or an IP address; open http://localhost:PORT, make your \
                proxy send Host: localhost, or start simba with --password-file\n";
    (StatusCode::MISDIRECTED_REQUEST, text).into_response()
}

/// Whether a request names this host, and not one by a name that somebody else may have given it. Only
/// browsers send a name in all requests.
fn is_local_host(headers: &HeaderMap) -> bool {
    let Some(host) = headers.get(header::HOST) else { return true };
    let host = host.to_str().ok().and_then(|host| host.parse::<Authority>().ok());
    host.is_some_and(|host| {
        let name = host.host().trim_matches(['[', ']']);
        name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
    })
}

fn read(path: &Path) -> Result<String, Exit> {
    let text = read_text(path).map_err(|error| {
        Exit::new(DENIED, format!("cannot read the password file {}: {error}", path.display()))
    })?;
    Ok(first_line(&text).trim().to_owned())
}

fn first_line(text: &str) -> String {
    text.split(['\r', '\n']).next().unwrap_or_default().to_owned()
}
