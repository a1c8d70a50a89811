//! Who may see the web UI, the metrics and the JSON endpoints.

use std::{
    fmt,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use axum::{
    Router,
    extract::{Request, State},
    http::{HeaderMap, StatusCode, header},
    middleware::{Next, from_fn_with_state},
    response::{IntoResponse, Response},
    routing::Route,
};
use base64::{Engine, prelude::BASE64_STANDARD};
use parking_lot::Mutex;
use simba::clock::{BootClock, Clock};
use subtle::ConstantTimeEq;
use tower::{Layer, Service};

use crate::{Operator, app::App, throttle::Throttle};

/// The shortest password: one of eight random characters is not found by trying, one a second.
const MIN_PASSWORD_CHARS: usize = 8;

/// Who may see a router's endpoints, which expose lease names, hosts and error messages. The health checks
/// are always open, because they only answer yes or no.
#[derive(Clone)]
pub struct Access(pub(crate) Arc<dyn Fn(Router<App>) -> Router<App> + Send + Sync>);

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Access").finish_non_exhaustive()
    }
}

impl Access {
    /// Requires this password, by HTTP basic authentication with any user name.
    ///
    /// Wrong passwords are throttled. All clients share that limit, unless an outer layer adds each client's
    /// [`IpAddr`] to its requests as an extension.
    ///
    /// # Errors
    /// The password has fewer than eight characters.
    pub fn password(password: &str) -> Result<Self, ShortPassword> {
        Self::password_with_actions(password, false)
    }

    /// With `allows_actions`, everybody who knows the password is an [`Operator`].
    #[doc(hidden)]
    pub fn password_with_actions(password: &str, allows_actions: bool) -> Result<Self, ShortPassword> {
        if password.chars().count() < MIN_PASSWORD_CHARS {
            return Err(ShortPassword);
        }

        let password = Password { text: password.to_owned(), allows_actions, throttle: Mutex::default() };
        Ok(Self::layer(from_fn_with_state(Arc::new(password), authenticate)))
    }

    /// Sends each request through your application's authentication, such as `from_fn(only_staff)`.
    pub fn layer<L>(layer: L) -> Self
    where
        L: Layer<Route> + Clone + Send + Sync + 'static,
        L::Service: Service<
                Request,
                Response: IntoResponse + 'static,
                Error: Into<!> + 'static,
                Future: Send + 'static,
            > + Clone
            + Send
            + Sync
            + 'static,
    {
        Self(Arc::new(move |routes| routes.route_layer(layer.clone())))
    }

    /// Lets in everybody who can reach the router. Use it on a private port, or below a layer that already
    /// protects your whole application.
    #[must_use]
    pub fn everybody() -> Self {
        Self(Arc::new(|routes| routes))
    }
}

/// The error of [`Access::password`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShortPassword;

impl fmt::Display for ShortPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "too short for a password; use at least {MIN_PASSWORD_CHARS} characters")
    }
}

impl std::error::Error for ShortPassword {}

struct Password {
    text: String,
    allows_actions: bool,
    throttle: Mutex<Throttle>,
}

async fn authenticate(State(password): State<Arc<Password>>, mut request: Request, next: Next) -> Response {
    let Some((user, given)) = given(request.headers()) else { return ask_for_password() };
    let from = request.extensions().get::<IpAddr>().copied().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));

    let is_right = || given.ct_eq(password.text.as_bytes()).into();
    let verdict = password.throttle.lock().attempt(from, BootClock.now().as_nanos(), is_right);
    match verdict {
        Some(true) => {}
        Some(false) => return ask_for_password(),
        None => {
            let text = "too many wrong passwords; retry in a second\n";
            return (StatusCode::TOO_MANY_REQUESTS, [(header::RETRY_AFTER, "1")], text).into_response();
        }
    }

    if password.allows_actions {
        request.extensions_mut().insert(Operator::new(if user.is_empty() { "the web UI" } else { &user }));
    }
    next.run(request).await
}

fn ask_for_password() -> Response {
    let ask = [(header::WWW_AUTHENTICATE, "Basic realm=\"simba\", charset=\"UTF-8\"")];
    (StatusCode::UNAUTHORIZED, ask, "a password is required; any user name is accepted\n").into_response()
}

/// The user name and the password in a request.
fn given(headers: &HeaderMap) -> Option<(String, Vec<u8>)> {
    let (kind, login) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let login = BASE64_STANDARD.decode(login.trim()).ok().filter(|_| kind.eq_ignore_ascii_case("basic"))?;
    let colon = login.iter().position(|byte| *byte == b':')?;
    Some((String::from_utf8_lossy(&login[..colon]).into_owned(), login[colon + 1..].to_vec()))
}
