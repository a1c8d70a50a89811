//! Authentication for the web UI and the JSON endpoints.

use std::{net::IpAddr, path::Path, sync::Arc};

use axum::{
    Extension, Router,
    extract::{Request, State},
    http::{HeaderMap, Method, StatusCode, header, uri::Authority},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use parking_lot::Mutex;
use simba_axum::Operator;
use subtle::ConstantTimeEq;

use super::throttle::Throttle;
use crate::{
    address::Address,
    args::LoginArgs,
    clock::boot_nanos,
    exit::{DENIED, Exit, USAGE},
    settings::{PAGE_PASSWORD, Settings, read_text},
};

/// The shortest password: one of eight random characters is not found by trying, one a second.
const MIN_PASSWORD_CHARS: usize = 8;

/// How requests are authenticated.
#[derive(Clone, Debug)]
pub(super) enum Auth {
    /// A `Host` header with `localhost` or an IP address. This defeats DNS rebinding, in which a foreign web
    /// page points its own name at this host and reads the UI through a local browser.
    LocalHost,
    Password(Arc<Password>),
}

#[derive(Debug)]
pub(super) struct Password {
    text: String,
    allows_actions: bool,
    throttle: Mutex<Throttle>,
}

impl Auth {
    /// Chooses the method for this address. Every address except loopback needs a password.
    pub(super) fn new(address: Address, args: &LoginArgs, settings: &Settings) -> Result<Self, Exit> {
        let password = match &args.password_file {
            Some(path) => Some((read(path)?, format!("the first line of {}", path.display()))),
            // A Kubernetes secret that was made from a file ends in a newline.
            None => {
                settings.page_password.as_deref().map(|text| (first_line(text), PAGE_PASSWORD.to_owned()))
            }
        };

        match password {
            Some((text, origin)) if text.chars().count() < MIN_PASSWORD_CHARS => {
                let text = format!(
                    "{origin} is too short for a password; use at least {MIN_PASSWORD_CHARS} characters"
                );
                Err(Exit::new(USAGE, text))
            }
            Some((text, _)) => Ok(Self::Password(Arc::new(Password {
                text,
                allows_actions: args.allow_actions,
                throttle: Mutex::default(),
            }))),
            None if args.allow_actions => Err(Exit::new(
                USAGE,
                format!(
                    "--allow-actions requires a password; add --password-file FILE, or set {PAGE_PASSWORD}"
                ),
            )),
            None if address.is_of_this_host() => Ok(Self::LocalHost),
            None => Err(Exit::new(
                USAGE,
                format!(
                    "listening on {address} requires a password, because the web UI would expose lease names, hosts and errors to other \
                     hosts; add --password-file FILE, set {PAGE_PASSWORD}, or listen on 127.0.0.1:{}",
                    address.0.port()
                ),
            )),
        }
    }

    /// Protects all endpoints except the health probes, which only answer yes or no. Each request needs its
    /// sender's address as an extension.
    pub(super) fn protect(self, routes: Router) -> Router {
        routes.layer(from_fn_with_state(self, authenticate))
    }

    fn refuse(&self, from: IpAddr, headers: &HeaderMap) -> Option<Response> {
        match self {
            Self::LocalHost if is_local_host(headers) => None,
            Self::LocalHost => {
                let text = "without a password, the Host header must be localhost or an IP address; open http://localhost:PORT, make your \
                 proxy send Host: localhost, or start simba with --password-file\n";
                Some((StatusCode::MISDIRECTED_REQUEST, text).into_response())
            }
            Self::Password(password) => {
                if let Some((_, given)) = given(headers) {
                    let mut throttle = password.throttle.lock();
                    match throttle
                        .attempt(from, boot_nanos(), || given.ct_eq(password.text.as_bytes()).into())
                    {
                        Some(true) => return None,
                        Some(false) => {}
                        None => {
                            let text = "too many wrong passwords; retry in a second\n";
                            let retry = [(header::RETRY_AFTER, "1")];
                            return Some((StatusCode::TOO_MANY_REQUESTS, retry, text).into_response());
                        }
                    }
                }

                let ask = [(header::WWW_AUTHENTICATE, "Basic realm=\"simba\", charset=\"UTF-8\"")];
                let text = "a password is required; any user name is accepted\n";
                Some((StatusCode::UNAUTHORIZED, ask, text).into_response())
            }
        }
    }
}

async fn authenticate(
    State(auth): State<Auth>,
    Extension(from): Extension<IpAddr>,
    mut request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    let is_probe = matches!(path, "/healthz" | "/readyz")
        || path.starts_with("/leader/")
        || path == "/" && request.method() == Method::OPTIONS;
    if !is_probe && let Some(refused) = auth.refuse(from, request.headers()) {
        return refused;
    }

    if !is_probe
        && matches!(&auth, Auth::Password(password) if password.allows_actions)
        && let Some((user, _)) = given(request.headers())
    {
        request.extensions_mut().insert(Operator::new(if user.is_empty() { "the web UI" } else { &user }));
    }

    next.run(request).await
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

/// The user name and the password in a request.
fn given(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (kind, login) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let login = BASE64_STANDARD.decode(login.trim()).ok().filter(|_| kind.eq_ignore_ascii_case("basic"))?;
    let colon = login.iter().position(|byte| *byte == b':')?;
    Some((String::from_utf8_lossy(&login[..colon]).into_owned(), login[colon + 1..].to_vec()))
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
