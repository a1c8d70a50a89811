//! Finds the cluster, logs in, and sends requests.

use std::{
    env,
    error::Error,
    fmt,
    iter::successors,
    sync::{Mutex, MutexGuard, PoisonError},
};

use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use jiff::{Timestamp, fmt::rfc2822::DateTimeParser};
use kube::{
    Client, Config,
    client::Body,
    config::{KubeConfigOptions, Kubeconfig},
};
use serde_json::Value;
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{unreadable, with_sources};

use crate::KubernetesConfig;

type Login = Shared<BoxFuture<'static, Result<Connection, Failure>>>;

/// Logs in at the first request. A login outlives a request that times out, and serves the next one.
pub(crate) struct Connector {
    pub(crate) config: KubernetesConfig,
    login: Mutex<Option<Login>>,
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.config.fmt(f)
    }
}

impl Connector {
    pub(crate) const fn new(config: KubernetesConfig) -> Self {
        Self { config, login: Mutex::new(None) }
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
        let login: Login =
            self.login().get_or_insert_with(|| log_in(self.config.clone()).boxed().shared()).clone();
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

async fn log_in(config: KubernetesConfig) -> Result<Connection, Failure> {
    let runtime = tokio::runtime::Handle::current();
    // It reads files, and may run a credential plugin.
    let connection = tokio::task::spawn_blocking(move || runtime.block_on(connect(config))).await;
    connection.map_err(|error| {
        Failure::new(FailureKind::Unreachable, Effect::None, format!("cannot log in to Kubernetes: {error}"))
    })?
}

async fn connect(ours: KubernetesConfig) -> Result<Connection, Failure> {
    let refuse = |kind, what: &str, error: &dyn Error| {
        Failure::new(kind, Effect::None, with_sources(format!("{what}: {error}"), error))
    };
    let has_file = env::var_os("KUBECONFIG").is_some_and(|paths| !paths.is_empty())
        || env::home_dir().is_some_and(|home| home.join(".kube/config").exists());
    // Unlike `Config::infer`, a broken kubeconfig must not lead to the pod's own cluster: that would be a second store.
    let mut config: Config = if ours.kubeconfig.is_some() || ours.context.is_some() || has_file {
        let options = KubeConfigOptions { context: ours.context, ..KubeConfigOptions::default() };
        let read = async {
            Config::from_custom_kubeconfig(
                ours.kubeconfig.map_or_else(Kubeconfig::read, Kubeconfig::read_from)?,
                &options,
            )
            .await
        };
        read.await.map_err(|error| {
            // The parser's message quotes the file, which holds credentials.
            let why: String = error.to_string().lines().next().unwrap_or_default().to_owned();
            Failure::new(FailureKind::Unsuitable, Effect::None, format!("cannot use the kubeconfig: {why}"))
        })?
    } else {
        let what = "found no kubeconfig and no service account of a pod; set KUBECONFIG, or use k8s:NAMESPACE?kubeconfig=FILE";
        Config::incluster().map_err(|error| refuse(FailureKind::Unsuitable, what, &error))?
    };
    config.cluster_url = ours.server.unwrap_or(config.cluster_url);
    // A retry could be refused because of the first try's success.
    config.default_retry = false;
    let namespace: String = ours.kubernetes_namespace.unwrap_or_else(|| config.default_namespace.clone());
    let server: &str =
        config.cluster_url.authority().and_then(|all| all.as_str().rsplit('@').next()).unwrap_or_default();
    let place: String = format!("the Kubernetes namespace {namespace} at {server}");
    let client = Client::try_from(config)
        .map_err(|error| refuse(FailureKind::Denied, "cannot log in to Kubernetes", &error))?;
    Ok(Connection { client, namespace, place })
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
        match error {
            kube::Error::Auth(_) => Failure::new(FailureKind::Denied, Effect::None, text),
            _ => Failure::new(
                FailureKind::Unreachable,
                if is_unsent { Effect::None } else { Effect::Unknown },
                text,
            ),
        }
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
        Err(Failure::new(
            kind,
            effect,
            format!("{}: {}{}{advice}", self.place, parts.status, message.unwrap_or_default()),
        ))
    }
}
