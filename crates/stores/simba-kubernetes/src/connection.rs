//! Sends requests, and classifies their failures.

use std::{
    collections::BTreeMap,
    error::Error,
    fmt,
    iter::successors,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use http::{HeaderMap, Method, Request, Response, StatusCode, Uri, header};
use hyper_util::client::legacy;
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{Client, Config, client::Body};
use parking_lot::Mutex;
use rustls::ClientConfig;
use serde_json::Value;
use simba_backend::{Cause, Effect, Failure, FailureKind};
use simba_connect::{
    Deadline,
    credentials::{Credentials, Fetched, on_thread},
    foreign_response, http_failure, tls_error, with_sources,
};
use simba_observed::RequestKind;

use crate::{
    KubernetesConfig,
    login::{log_in, resolve, unusable},
    transport,
};

/// A longer `Retry-After` counts as this, so that one wrong header cannot stop a node for hours.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(60);

/// One set of credentials, and the connections that use it.
struct Login {
    config: Config,
    tls: Arc<ClientConfig>,
    has_plugin: bool,
    /// The HTTP client, and the number of resets before it was created.
    client: Mutex<Option<(u64, Client)>>,
}

/// Logs in at the first request.
pub(crate) struct Connector {
    pub(crate) config: KubernetesConfig,
    /// The cluster and the namespace of the first login. Later ones only reload the credentials.
    first: Arc<OnceLock<KubernetesConfig>>,
    logins: Credentials<Login>,
    resets: AtomicU64,
    /// The end of the last `Retry-After`, and the refusal that had it. While a server rebuilds its cache, it
    /// refuses watches and lists, but serves single objects.
    throttled: Mutex<BTreeMap<RequestKind, (Deadline, Failure)>>,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

impl Connector {
    pub(crate) fn new(config: KubernetesConfig) -> Self {
        let first: Arc<OnceLock<KubernetesConfig>> = Arc::default();
        let ours = config.clone();
        let pinned = Arc::clone(&first);
        let logins = Credentials::new(move |_| {
            let ours = ours.clone();
            let first = Arc::clone(&pinned);
            on_thread(move || connect(ours, &first))
        });
        Self { config, first, logins, resets: AtomicU64::new(0), throttled: Mutex::default() }
    }

    pub(crate) fn place(&self) -> String {
        self.first.get().unwrap_or(&self.config).place()
    }

    /// The next request opens a new connection.
    pub(crate) fn reset(&self) {
        self.resets.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn retry_after(&self, kind: RequestKind) -> Option<(Duration, Failure)> {
        let throttled = self.throttled.lock();
        let (until, refusal) = throttled.get(&kind).filter(|(until, _)| !until.left().is_zero())?;

        Some((until.left(), refusal.clone()))
    }

    /// The API server always gives the time in seconds.
    fn note_retry_after(&self, kind: RequestKind, connection: &Connection, response: &Response<Body>) {
        let status = response.status();
        if !matches!(status.as_u16(), 429 | 503) {
            return;
        }

        let value = response.headers().get(header::RETRY_AFTER);
        let Some(seconds) = value.and_then(|value| value.to_str().ok()?.parse().ok()) else { return };

        let until = Deadline::after(Duration::from_secs(seconds).min(MAX_RETRY_AFTER));
        let refusal = connection.failure(&Reply { status, headers: HeaderMap::new(), json: Value::Null });
        self.throttled.lock().insert(kind, (until, Failure { effect: Effect::None, ..refusal }));
    }

    fn connection_of(&self, login: &Login) -> Result<Connection, Failure> {
        let resets: u64 = self.resets.load(Ordering::Relaxed);
        let mut known = login.client.lock();
        let client: Client = match known.take() {
            Some((before, client)) if before == resets => client,
            _ => transport::client(&login.config, &login.tls).map_err(unusable)?,
        };
        *known = Some((resets, client.clone()));
        let Config { default_namespace, proxy_url, .. } = &login.config;
        Ok(Connection {
            client,
            namespace: default_namespace.clone(),
            proxy: proxy_url.clone(),
            place: self.place(),
        })
    }

    /// Sends a request with credentials that the server accepts. A path without a leading slash is relative
    /// to the namespace's Leases.
    pub(crate) async fn send(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<(Connection, Response<Body>), Failure> {
        let attempt = |login: Arc<Login>| async move {
            let connection: Connection = self.connection_of(&login)?;
            let response = connection.send(method.clone(), path, body).await.inspect_err(|_| self.reset());

            // A file may have been replaced. A plugin is too expensive to run for each outage.
            let is_suspect = match &response {
                Ok(response) => !login.has_plugin && response.status() == StatusCode::FORBIDDEN,
                Err(failure) => !login.has_plugin || failure.cause == Some(Cause::Certificate),
            };
            if is_suspect {
                self.logins.doubt();
            }

            match response? {
                response if response.status() == StatusCode::UNAUTHORIZED => {
                    // A gateway that checks tokens refuses them in its own words.
                    Err(connection
                        .failure(&connection.read(response).await.inspect_err(|_| self.logins.doubt())?))
                }
                response => {
                    if let Some(kind) = kind_of(method, path) {
                        self.note_retry_after(kind, &connection, &response);
                    }
                    Ok((connection, response))
                }
            }
        };

        self.logins.with(attempt).await
    }

    /// As [`send`](Self::send), and reads the whole reply. It is a success, or says that the object is
    /// missing or has another version.
    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Reply, Failure> {
        let (connection, response) = self.send(&method, path, body).await?;
        let reply: Reply = connection.read(response).await?;

        // A server that does not serve Leases yet answers 404 too, but names no object.
        let is_about_object: bool =
            reply.json["details"]["name"].is_string() && reply.json["details"]["kind"] != "namespaces";
        if reply.status.is_success() || matches!(reply.status.as_u16(), 404 | 409) && is_about_object {
            return Ok(reply);
        }

        let failure: Failure = connection.failure(&reply);
        // A server that is starting has not loaded its Roles yet.
        if failure.kind == FailureKind::Denied
            && !connection.send(Method::GET, "/readyz", None).await?.status().is_success()
        {
            return Err(Failure::new(
                FailureKind::Busy,
                Effect::None,
                format!("{failure}; the API server may still be starting"),
            ));
        }

        Err(failure)
    }

    /// The Kubernetes namespace. It is known once a request has been sent.
    pub(crate) fn namespace(&self) -> &str {
        self.first.get().and_then(|first| first.kubernetes_namespace.as_deref()).unwrap_or_default()
    }
}

/// `None` for a request that is not about Leases, such as a health check.
fn kind_of(method: &Method, path: &str) -> Option<RequestKind> {
    if path.starts_with('/') {
        None
    } else if method != Method::GET || !path.starts_with('?') {
        Some(RequestKind::Object)
    } else if path.contains("&watch=true") {
        Some(RequestKind::Watch)
    } else {
        Some(RequestKind::List)
    }
}

/// Reads files, and may run a credential plugin.
fn connect(ours: KubernetesConfig, first: &OnceLock<KubernetesConfig>) -> Result<Fetched<Login>, Failure> {
    let (mut config, found) = resolve(first.get().cloned().unwrap_or(ours))?;
    let legacy_certificates: bool = !found.refuses_legacy_certificates;
    first.get_or_init(|| found);

    let has_plugin: bool = config.auth_info.exec.is_some();
    let Fetched { value: tls, refresh_in } = log_in(&mut config, legacy_certificates)?;
    Ok(Fetched { value: Login { config, tls, has_plugin, client: Mutex::default() }, refresh_in })
}

pub(crate) struct Connection {
    client: Client,
    namespace: String,
    proxy: Option<Uri>,
    pub(crate) place: String,
}

/// A response that has the API server's own form.
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) json: Value,
}

impl Reply {
    /// The server's clock.
    pub(crate) fn date(&self) -> Option<Timestamp> {
        DateTimeParser::new().parse_timestamp(self.headers.get(header::DATE)?.as_bytes()).ok()
    }
}

impl Connection {
    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Body>, Failure> {
        let leases: String = format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases", self.namespace);
        let uri: String = match path.chars().next() {
            Some('/') => path.to_owned(),
            Some('?') => format!("{leases}{path}"),
            _ => format!("{leases}/{path}"),
        };

        let request =
            Request::builder().method(method).uri(uri).header(header::CONTENT_TYPE, "application/json");
        let request = request.header(header::USER_AGENT, concat!("simba/", env!("CARGO_PKG_VERSION")));
        let request =
            request.body(body.map_or_else(Body::empty, |json| json.to_string().into_bytes().into()));
        let request = request.map_err(|error| {
            Failure::new(FailureKind::Unsuitable, Effect::None, format!("{}: {error}", self.place))
        })?;

        self.client.send(request).await.map_err(|error| self.broken(&error))
    }

    pub(crate) fn broken(&self, error: &kube::Error) -> Failure {
        // The proxy's URL may have a password.
        let proxy = self.proxy.as_ref().and_then(|url| url.authority()?.as_str().rsplit('@').next());
        let proxy = proxy.map_or_default(|proxy| format!(", through the proxy {proxy}"));
        let text: String = with_sources(format!("{}{proxy}: {error}", self.place), error);
        let is_unsent: bool = successors(Some(error as &dyn Error), |error| (*error).source())
            .any(|error| error.downcast_ref().is_some_and(legacy::Error::is_connect));
        let text: String = text.replacen("ServiceError: ", "", 1).replacen("client error (Connect): ", "", 1);
        let effect: Effect = if is_unsent { Effect::None } else { Effect::Unknown };
        // Either side may have rejected the other's certificate.
        Failure::new(FailureKind::Unreachable, effect, text)
            .caused_by(tls_error(error).map(|_| Cause::Certificate))
    }

    pub(crate) async fn read(&self, response: Response<Body>) -> Result<Reply, Failure> {
        let (parts, body) = response.into_parts();
        let bytes = body.collect_bytes().await.map_err(|error| self.broken(&error))?;
        let json: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        let is_own: bool = match parts.status.as_u16() {
            200..=299 => {
                json["kind"].is_string() && json["apiVersion"].is_string() || json["gitVersion"].is_string()
            }
            // API Priority and Fairness answers in plain text.
            429 => true,
            status => json["kind"] == "Status" && json["code"] == status,
        };
        if !is_own {
            return Err(foreign_response(&self.place, parts.status));
        }
        Ok(Reply { status: parts.status, headers: parts.headers, json })
    }

    pub(crate) fn failure(&self, Reply { status, json, .. }: &Reply) -> Failure {
        let message: String = json["message"].as_str().map_or_default(|text| format!(": {text}"));
        let advice: &str = match status.as_u16() {
            401 => "; check the credentials",
            403 if message.contains("being terminated") => {
                "; use another namespace, or create it again once it is gone"
            }
            403 if message.contains("quota") => "; raise the namespace's ResourceQuota for Leases",
            403 if message.contains(" cannot ") => "; `simba schema grants` prints the Role that Simba needs",
            404 if json["details"]["kind"] == "namespaces" => {
                "; the namespace does not exist; check the URL, or create it with `kubectl create namespace`"
            }
            404 | 409 => return foreign_response(&self.place, status),
            429 => "; `simba doctor` checks the API priority level",
            _ => "",
        };
        http_failure(status.as_u16(), format!("{}: {status}{message}{advice}", self.place))
    }
}

#[cfg(test)]
mod tests {
    use simba_services::Directory;

    use super::*;

    /// A login sends no request, so these servers need not exist.
    fn write_kubeconfig(directory: &Directory, context: &str, user: &Value) -> Connector {
        let cluster = |name, port| {
            let server: String = format!("https://127.0.0.1:{port}");
            serde_json::json!({ "name": name, "cluster": { "server": server, "insecure-skip-tls-verify": true } })
        };
        let entry = |name| serde_json::json!({ "name": name, "context": { "cluster": name, "user": "me", "namespace": name } });
        let file = serde_json::json!({
            "current-context": context, "users": [{ "name": "me", "user": user }],
            "clusters": [cluster("prod", 1), cluster("test", 2)], "contexts": [entry("prod"), entry("test")],
        });
        std::fs::write(directory.join("config"), file.to_string()).unwrap();
        Connector::new(
            KubernetesConfig::from_url(&format!("k8s:?kubeconfig={}", directory.text("config"))).unwrap(),
        )
    }

    fn reload(connector: &Connector) -> Result<String, Failure> {
        let config: Config = connect(connector.config.clone(), &connector.first)?.value.config;
        Ok(format!("{} {}", config.default_namespace, config.cluster_url))
    }

    // Guarantee: A running node stays with its cluster.
    #[test]
    fn a_running_node_does_not_follow_the_current_context() {
        let directory = Directory::new(None);
        let running: Connector = write_kubeconfig(&directory, "prod", &serde_json::json!({}));
        reload(&running).unwrap();
        let new: Connector = write_kubeconfig(&directory, "test", &serde_json::json!({}));
        assert_eq!(reload(&running).unwrap(), "prod https://127.0.0.1:1/");
        assert_eq!(reload(&new).unwrap(), "test https://127.0.0.1:2/");
        assert_eq!(new.place(), "k8s:test on 127.0.0.1:2");
    }

    #[tokio::test]
    async fn a_retry_after_pauses_only_requests_of_its_own_kind() {
        use RequestKind::{List, Object, Watch};

        let page = simba_proxy::Page::throttling(30).unwrap();
        let directory = Directory::new(None);
        let file = serde_json::json!({
            "current-context": "x", "users": [{ "name": "me", "user": {} }],
            "clusters": [{ "name": "c", "cluster": { "server": format!("http://{}", page.addr()) } }],
            "contexts": [{ "name": "x", "context": { "cluster": "c", "user": "me" } }],
        });
        std::fs::write(directory.join("config"), file.to_string()).unwrap();
        let url = format!("k8s:default?kubeconfig={}", directory.text("config"));

        for (method, path, paused) in [
            (Method::GET, "?labelSelector=a&watch=true&resourceVersion=1", Some(Watch)),
            (Method::GET, "?labelSelector=a", Some(List)),
            (Method::GET, "simba-job", Some(Object)),
            (Method::POST, "?fieldManager=simba", Some(Object)),
            (Method::GET, "/readyz", None),
        ] {
            let connector = Connector::new(KubernetesConfig::from_url(&url).unwrap());
            connector.send(&method, path, None).await.unwrap();

            for kind in [Object, List, Watch] {
                assert_eq!(
                    connector.retry_after(kind).is_some(),
                    paused == Some(kind),
                    "{kind:?} after {path}"
                );
            }
        }
    }

    #[tokio::test]
    async fn a_failed_tunnel_names_the_proxy_without_its_password() {
        let directory = Directory::new(None);
        let connector = write_kubeconfig(&directory, "prod", &serde_json::json!({ "token": "any" }));
        let proxy = format!("127.0.0.1:{}", simba_services::free_port());
        let file = std::fs::read_to_string(directory.join("config")).unwrap();
        let through = format!(r#""proxy-url":"http://ada:canary@{proxy}","server""#);
        std::fs::write(directory.join("config"), file.replace(r#""server""#, &through)).unwrap();

        let message = connector.request(Method::GET, "a", None).await.map(drop).unwrap_err().message;
        assert!(message.contains(&format!("through the proxy {proxy}: ")), "{message}");
        assert!(!message.contains("canary"), "{message}");
    }

    #[test]
    fn a_failed_login_shows_no_secret() {
        let plugin = |script: &str| {
            serde_json::json!({ "exec": {
                "apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never",
                "command": "sh", "args": ["-c", script], "env": [{ "name": "KEY", "value": "hunter2" }],
            }})
        };
        for (user, part) in [
            (plugin("echo $KEY; echo expired >&2; exit 3"), "expired"),
            (plugin("echo $KEY"), "no ExecCredential"),
            (serde_json::json!("hunter2"), "cannot parse"),
        ] {
            let directory = Directory::new(None);
            let text = reload(&write_kubeconfig(&directory, "prod", &user)).unwrap_err().message;
            assert!(text.contains(part) && !text.contains("hunter2"), "{text}");
        }
    }
}
