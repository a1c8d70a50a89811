//! The HTTP client under `object_store`. It uses Simba's TLS, notes the server's clock, and says what a
//! failure proves.

use std::{
    error::Error,
    iter::successors,
    net::IpAddr,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use http_body_util::BodyExt;
use jiff::fmt::rfc2822::DateTimeParser;
use object_store::{
    ClientOptions,
    client::{HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService},
};
use parking_lot::{Mutex, MutexGuard};
use reqwest::{Client, StatusCode, Url, header::DATE, redirect};
use rustls::{ClientConfig, RootCertStore};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{
    CertificateCheck, Tls, TlsFiles, TlsParameters, cryptography, http_failure, with_sources,
};

use crate::{
    BucketConfig,
    response::{self, RequestKind, element},
};

/// Outside a cloud nothing answers at its metadata address, and the user should learn soon that credentials
/// are missing.
const METADATA_LIMIT: Duration = Duration::from_secs(1);

const NO_CREDENTIALS: &str = "found no credentials; set them as for the cloud's own command-line tool";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    Loopback,
    /// A cloud's service for the credentials of this machine.
    Metadata,
    Internet,
}

impl Route {
    pub(crate) fn of(url: &Url) -> Self {
        let host: &str = url.host_str().unwrap_or_default();
        match host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(address) if address.is_loopback() => Self::Loopback,
            Ok(IpAddr::V4(address)) if address.is_link_local() => Self::Metadata,
            Ok(IpAddr::V6(address)) if address.segments()[..2] == [0xfd00, 0xec2] => Self::Metadata,
            _ if host == "localhost" => Self::Loopback,
            _ if host == "metadata.google.internal" => Self::Metadata,
            _ => Self::Internet,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Http(Arc<Shared>, Peer);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Peer {
    Store,
    Credentials,
}

#[derive(Debug)]
struct Shared {
    place: String,
    /// The endpoint is on this host. Then no request leaves it, so a test or an emulator never asks a cloud
    /// for credentials.
    is_local: bool,
    has_metadata: bool,
    tls: Tls,
    pool: Mutex<Pool>,
    /// The last `Date` header, in seconds since 1970.
    date: AtomicI64,
}

/// A client serves one request at a time, so that its connection can be discarded alone.
#[derive(Debug, Default)]
struct Pool {
    /// By route, and by whether they speak TLS.
    idle: Vec<((Route, bool), Client)>,
    /// Reading the system's CAs is too slow for each connection.
    tls: Option<Arc<ClientConfig>>,
}

impl Http {
    pub(crate) fn new(
        config: &BucketConfig,
        endpoint: Option<&Url>,
        ca: Option<PathBuf>,
        has_metadata: bool,
    ) -> Self {
        Self(
            Arc::new(Shared {
                place: endpoint.map_or_else(
                    || config.to_string(),
                    |url| format!("{config} at {}", url.as_str().trim_end_matches('/')),
                ),
                is_local: endpoint.is_some_and(|url| Route::of(url) == Route::Loopback),
                has_metadata,
                tls: Tls::new(
                    TlsFiles { ca, identity: None },
                    CertificateCheck::Identity,
                    TlsParameters::USUAL,
                )
                .legacy_certificates(config.legacy_certificates),
                pool: Mutex::default(),
                date: AtomicI64::new(0),
            }),
            Peer::Store,
        )
    }

    /// The same client, for requests to a source of credentials.
    pub(crate) fn for_credentials(&self) -> Self {
        Self(Arc::clone(&self.0), Peer::Credentials)
    }

    pub(crate) fn place(&self) -> &str {
        &self.0.place
    }

    /// The time since a modification by the server's clock, rounded up. Both times are in whole seconds.
    pub(crate) fn age(&self, modified: i64) -> Option<Duration> {
        u64::try_from(self.0.date.load(Ordering::Relaxed) - modified + 1).ok().map(Duration::from_secs)
    }

    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.0.pool.lock()
    }

    pub(crate) fn reconnect(&self) {
        *self.pool() = Pool::default();
    }

    fn failure(&self, kind: FailureKind, effect: Effect, text: impl std::fmt::Display) -> Failure {
        Failure::new(kind, effect, format!("{}: {text}", self.0.place))
    }

    /// The failure that this client has reported, or else one of `object_store` itself.
    pub(crate) fn explain(&self, error: &object_store::Error) -> Failure {
        let ours = successors(Some(error as &dyn Error), |error| (*error).source())
            .find_map(|error| error.downcast_ref::<Failure>());
        ours.cloned().unwrap_or_else(|| match self.1 {
            Peer::Store => self.failure(FailureKind::Unsuitable, Effect::Unknown, error),
            Peer::Credentials => self.failure(FailureKind::Unreachable, Effect::None, error),
        })
    }

    fn route(&self, url: &Url) -> Result<Route, Failure> {
        match Route::of(url) {
            route @ Route::Loopback => Ok(route),
            route if !self.0.is_local && (route != Route::Metadata || self.0.has_metadata) => Ok(route),
            _ => Err(self.failure(FailureKind::Denied, Effect::None, NO_CREDENTIALS)),
        }
    }

    /// Takes an idle client out of the pool, or creates one.
    fn client(&self, (route, has_tls): (Route, bool)) -> Result<Client, Failure> {
        let mut pool = self.pool();
        if let Some(last) = pool.idle.iter().rposition(|(kind, _)| *kind == (route, has_tls)) {
            return Ok(pool.idle.remove(last).1);
        }

        let setup_failure = |error: &dyn Error| {
            self.failure(FailureKind::Unsuitable, Effect::None, with_sources(error.to_string(), error))
        };
        let tls: ClientConfig = if has_tls {
            let known = pool
                .tls
                .take()
                .map_or_else(|| Ok(Arc::clone(&self.0.tls.load()?.client)), Ok::<_, Failure>)?;
            ClientConfig::clone(pool.tls.insert(known))
        } else {
            let builder = ClientConfig::builder_with_provider(cryptography().into())
                .with_safe_default_protocol_versions();
            builder
                .map_err(|error| setup_failure(&error))?
                .with_root_certificates(RootCertStore::empty())
                .with_no_client_auth()
        };

        let builder = Client::builder().tls_backend_preconfigured(tls).redirect(redirect::Policy::none());
        let builder = match route {
            Route::Loopback => builder.no_proxy(),
            Route::Metadata => builder.no_proxy().connect_timeout(METADATA_LIMIT),
            Route::Internet => builder,
        };
        // Servers close idle connections after about 20 s.
        builder.pool_idle_timeout(Duration::from_secs(15)).build().map_err(|error| setup_failure(&error))
    }

    fn broken(&self, error: reqwest::Error) -> Failure {
        // The URL may hold a signature.
        let error: reqwest::Error = error.without_url();
        let effect: Effect = if error.is_connect() { Effect::None } else { Effect::Unknown };

        if let Some(why) = self.0.tls.explain(&error).filter(|_| error.is_connect()) {
            // The next connection reads the CA file again.
            self.pool().tls = None;
            return self.failure(FailureKind::Unreachable, effect, why);
        }

        // A new pod's metadata server refuses connections for some seconds.
        if self.1 == Peer::Credentials {
            let why: String = with_sources(error.to_string(), &error);
            return self.failure(FailureKind::Unreachable, Effect::None, format!("{NO_CREDENTIALS} ({why})"));
        }

        let advice: &str = if error.is_connect() {
            "; check the endpoint's host and port, and whether it is http:// or https://"
        } else {
            ""
        };
        self.failure(FailureKind::Unreachable, effect, with_sources(error.to_string(), &error) + advice)
    }

    pub(crate) async fn send(&self, request: HttpRequest) -> Result<HttpResponse, Failure> {
        let unsent = |error: &dyn Error| self.failure(FailureKind::Unsuitable, Effect::None, error);
        let (parts, body) = request.into_parts();
        let url = Url::parse(&parts.uri.to_string()).map_err(|error| unsent(&error))?;
        let route: Route = self.route(&url)?;
        let body = body.collect().await.map_err(|error| unsent(&error))?.to_bytes();

        let kind = (route, url.scheme() == "https");
        let asked = RequestKind::of(&parts.method, url.query().unwrap_or_default());
        let client: Client = self.client(kind)?;
        let request = client.request(parts.method, url).headers(parts.headers).body(body);

        let broken = |error| self.broken(error);
        let mut received = request.send().await.map_err(broken)?;
        let status = received.status();
        let headers = std::mem::take(received.headers_mut());
        let body = received.bytes().await.map_err(broken)?;

        // MinIO closes the connection after a refused write, without saying so. The next write on it would
        // have an unknown outcome.
        if status.is_success() || asked != RequestKind::Write {
            self.pool().idle.push((kind, client));
        }

        let text = String::from_utf8_lossy(&body);
        if self.1 == Peer::Store {
            response::check(self.place(), asked, status, &headers, &text)?;
            if let Some(date) =
                headers.get(DATE).and_then(|date| DateTimeParser::new().parse_timestamp(date.as_bytes()).ok())
            {
                self.0.date.store(date.as_second(), Ordering::Relaxed);
            }
        } else if !status.is_success() {
            return Err(self.no_credentials(route, status, &text));
        }

        let mut response = HttpResponse::new(body.into());
        *response.status_mut() = status;
        *response.headers_mut() = headers;
        Ok(response)
    }

    /// A cloud's token service may refuse for good. A service on this machine may not know a new pod's role
    /// yet.
    fn no_credentials(&self, route: Route, status: StatusCode, body: &str) -> Failure {
        let why = format!("{status} {}", element(body, "Message"));
        let kind = if route == Route::Internet {
            http_failure(status.as_u16(), "").kind
        } else {
            FailureKind::Unreachable
        };
        self.failure(kind, Effect::None, format!("{NO_CREDENTIALS} (their source answered {})", why.trim()))
    }
}

#[async_trait::async_trait]
impl HttpService for Http {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.send(request).await.map_err(|failure| HttpError::new(HttpErrorKind::Unknown, failure))
    }
}

impl HttpConnector for Http {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It only compares texts, and opens no socket.
    #[test]
    fn with_an_endpoint_on_this_host_no_request_leaves_it() {
        let url = |text: &str| Url::parse(text).unwrap();
        let allows = |endpoint: &str, has_metadata: bool, target: &str| {
            let config = BucketConfig::from_url("s3://b").unwrap();
            Http::new(&config, Some(&url(endpoint)), None, has_metadata).route(&url(target)).is_ok()
        };
        for endpoint in ["http://127.0.0.1:9000", "http://localhost", "https://[::1]"] {
            assert!(allows(endpoint, true, endpoint));
            assert!(
                !allows(endpoint, true, "http://169.254.0.1")
                    && !allows(endpoint, true, "https://sts.invalid")
            );
        }
        assert!(
            allows("https://s3.invalid", true, "http://169.254.0.1")
                && allows("https://s3.invalid", false, "https://sts.invalid")
        );
        assert!(!allows("https://s3.invalid", false, "http://169.254.0.1"));
    }
}
