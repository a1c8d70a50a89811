//! Sends requests, and classifies their failures.

use std::{
    error::Error,
    fmt,
    iter::successors,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{Client, client::Body};
use serde_json::Value;
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{unreadable, with_sources};

use crate::{
    KubernetesConfig,
    login::{denial, find, log_in},
};

type Login = Shared<BoxFuture<'static, Result<Connection, Failure>>>;

/// Logs in at the first request. A login outlives a request that times out, and serves the next one.
pub(crate) struct Connector {
    pub(crate) config: KubernetesConfig,
    /// The cluster and the namespace of the first login. Later ones only reload the credentials.
    first: Arc<OnceLock<KubernetesConfig>>,
    login: Mutex<Option<Login>>,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

impl Connector {
    pub(crate) fn new(config: KubernetesConfig) -> Self {
        Self { config, first: Arc::default(), login: Mutex::new(None) }
    }

    fn login(&self) -> MutexGuard<'_, Option<Login>> {
        self.login.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn place(&self) -> String {
        match self.login().as_ref().and_then(Shared::peek) {
            Some(Ok(connection)) => connection.place.clone(),
            _ => format!("k8s:{}", self.config.kubernetes_namespace.as_deref().unwrap_or_default()),
        }
    }

    /// The next request reads the credentials again, and opens a new connection.
    pub(crate) fn reset(&self) {
        self.login().take_if(|login| login.peek().is_some());
    }

    pub(crate) async fn connection(&self) -> Result<Connection, Failure> {
        let start = || {
            let (ours, first) = (self.config.clone(), Arc::clone(&self.first));
            let cancelled = |error| {
                let text = format!("cannot log in to Kubernetes: {error}");
                Failure::new(FailureKind::Unreachable, Effect::None, text)
            };
            let login = tokio::task::spawn_blocking(move || connect(ours, &first));
            login.map(move |joined| joined.map_err(cancelled)?).boxed().shared()
        };
        let login: Login = self.login().get_or_insert_with(start).clone();
        login.await.inspect_err(|_| self.reset())
    }

    /// Sends a request, and reads the whole reply. A path without a leading slash is relative to the namespace's Leases.
    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Reply, Failure> {
        let connection: Connection = self.connection().await?;
        let read = async { connection.read(connection.send(method, path, body).await?).await };
        read.await.inspect_err(|failure| {
            // A token or a certificate may have been replaced.
            if matches!(failure.kind, FailureKind::Denied | FailureKind::Unreachable) {
                self.reset();
            }
        })
    }
}

/// Reads files, and may run a credential plugin.
fn connect(ours: KubernetesConfig, first: &OnceLock<KubernetesConfig>) -> Result<Connection, Failure> {
    let (config, found) = find(first.get().cloned().unwrap_or(ours))?;
    first.get_or_init(|| found);
    let namespace: String = config.default_namespace.clone();
    let server: &str =
        config.cluster_url.authority().and_then(|all| all.as_str().rsplit('@').next()).unwrap_or_default();
    let place: String = format!("k8s:{namespace} on {server}");
    Ok(Connection { client: log_in(config)?, namespace, place })
}

#[derive(Clone)]
pub(crate) struct Connection {
    client: Client,
    pub(crate) namespace: String,
    pub(crate) place: String,
}

/// A success, a 404 or a 409.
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
    pub(crate) async fn send(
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
        let text: String = with_sources(format!("{}: {error}", self.place), error);
        // The HTTP client has no other way to say that it has sent nothing.
        let is_unsent: bool = successors(Some(error as &dyn Error), |error| (*error).source())
            .any(|error| error.to_string().contains("(Connect)"));
        let text: String = text.replacen("ServiceError: ", "", 1).replacen("client error (Connect): ", "", 1);
        let effect: Effect = if is_unsent { Effect::None } else { Effect::Unknown };
        denial(error).unwrap_or_else(|| Failure::new(FailureKind::Unreachable, effect, text))
    }

    pub(crate) async fn read(&self, response: Response<Body>) -> Result<Reply, Failure> {
        let (parts, body) = response.into_parts();
        let bytes = body.collect_bytes().await.map_err(|error| self.broken(&error))?;
        let json = serde_json::from_slice::<Value>(&bytes);
        let (kind, effect, advice) = match parts.status.as_u16() {
            200..=299 | 404 | 409 => {
                let json: Value = json.map_err(|error| unreadable(&self.place, error))?;
                return Ok(Reply { status: parts.status, headers: parts.headers, json });
            }
            401 => (FailureKind::Denied, Effect::None, "; check the credentials"),
            403 => (
                FailureKind::Denied,
                Effect::None,
                "; `simba schema grants` prints the Role that Simba needs",
            ),
            429 => (FailureKind::Busy, Effect::None, "; `simba doctor` checks the API priority level"),
            408 | 500.. => (FailureKind::Busy, Effect::Unknown, ""),
            _ => (FailureKind::Unsuitable, Effect::None, ""),
        };
        let message: Option<String> =
            json.ok().and_then(|json| Some(format!(": {}", json["message"].as_str()?)));
        let text = format!("{}: {}{}{advice}", self.place, parts.status, message.unwrap_or_default());
        Err(Failure::new(kind, effect, text))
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

    #[tokio::test]
    async fn a_running_node_does_not_follow_the_current_context() {
        let directory = Directory::new(None);
        let running: Connector = write_kubeconfig(&directory, "prod", &serde_json::json!({}));
        running.connection().await.unwrap();
        let new: Connector = write_kubeconfig(&directory, "test", &serde_json::json!({}));
        running.reset();
        assert_eq!(running.connection().await.unwrap().place, "k8s:prod on 127.0.0.1:1");
        assert_eq!(new.connection().await.unwrap().place, "k8s:test on 127.0.0.1:2");
    }

    #[tokio::test]
    async fn a_failed_login_shows_no_secret() {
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
            let text = write_kubeconfig(&directory, "prod", &user).connection().await.err().unwrap().message;
            assert!(text.contains(part) && !text.contains("hunter2"), "{text}");
        }
    }
}
