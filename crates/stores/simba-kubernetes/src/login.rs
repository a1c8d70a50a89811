//! Finds the cluster, and logs in.

use std::{env, fmt::Display, net::IpAddr, sync::Arc, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use futures_util::FutureExt;
use http::{HeaderValue, Uri};
use kube::{
    Config,
    config::{AuthInfo, KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use rustls::ClientConfig;
use serde_json::Value;
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{CertificateCheck, LoadedTls, credentials::Fetched, is_missing, read_file};

use crate::{
    KubernetesConfig,
    plugin::{self, Secrets},
};

/// How often credentials in files are read again. The kubelet replaces a pod's token minutes before it
/// expires.
const REREAD: Duration = Duration::from_secs(60);

/// Reads the kubeconfig or the service account. Also returns settings that lead to the same Leases again,
/// even after `kubectl config use-context`: a node that followed it would compete in another cluster.
pub(crate) fn resolve(mut ours: KubernetesConfig) -> Result<(Config, KubernetesConfig), Failure> {
    let has_file = env::var_os("KUBECONFIG").is_some_and(|paths| !paths.is_empty())
        || env::home_dir().is_some_and(|home| home.join(".kube/config").exists());
    // Unlike with `Config::infer`, a broken kubeconfig does not lead to the pod's own cluster.
    ours.is_in_pod |= ours.kubeconfig.is_none() && ours.context.is_none() && !has_file;

    let config = if ours.is_in_pod {
        Config::incluster().map_err(|error| {
            format!(
                "found neither a kubeconfig nor a pod's service account ({error}); set KUBECONFIG, or use \
                 k8s:NAMESPACE?kubeconfig=FILE"
            )
        })
    } else {
        read_kubeconfig(&mut ours).map_err(|error| match error {
            // The parser's message quotes the file, which holds credentials.
            KubeconfigError::Parse(_) => {
                "cannot parse the kubeconfig; `kubectl config view` shows why".into()
            }
            error => format!("cannot use the kubeconfig: {error}"),
        })
    };
    let mut config: Config =
        config.map_err(|text| Failure::new(FailureKind::Unsuitable, Effect::None, text))?;

    config.cluster_url = ours.server.get_or_insert(config.cluster_url).clone();
    if config.cluster_url.scheme().is_none() {
        return Err(unusable("its server must be like https://HOST:6443"));
    }

    if config.default_namespace.is_empty() {
        config.default_namespace = "default".into();
    }
    config.default_namespace = ours.kubernetes_namespace.get_or_insert(config.default_namespace).clone();

    Ok((config, ours))
}

/// Like kubectl, it skips the files in KUBECONFIG that do not exist.
fn read_usual_files() -> Result<Kubeconfig, KubeconfigError> {
    let paths = env::var_os("KUBECONFIG").unwrap_or_default();
    let files = env::split_paths(&paths).filter(|path| !is_missing(path)).map(Kubeconfig::read_from);
    files.reduce(|all, next| all?.merge(next?)).unwrap_or_else(Kubeconfig::read)
}

fn read_kubeconfig(ours: &mut KubernetesConfig) -> Result<Config, KubeconfigError> {
    let mut file: Kubeconfig =
        ours.kubeconfig.as_ref().map_or_else(read_usual_files, Kubeconfig::read_from)?;
    ours.context = ours.context.take().or_else(|| file.current_context.clone());

    let mut names_a_proxy = false;
    for cluster in file.clusters.iter_mut().filter_map(|named| named.cluster.as_mut()) {
        cluster.certificate_authority_data.take_if(|data| data.is_empty());
        cluster.certificate_authority.take_if(|path| path.is_empty());
        // NO_PROXY is compared with this server.
        cluster.server = ours.server.as_ref().map(Uri::to_string).or(cluster.server.take());
        names_a_proxy |= cluster.proxy_url.is_some();
    }

    let options = KubeConfigOptions { context: ours.context.clone(), ..KubeConfigOptions::default() };
    // The function is async but never waits.
    let config = Config::from_custom_kubeconfig(file, &options).now_or_never();
    let mut config: Config = config.ok_or(KubeconfigError::CurrentContextNotSet)??;

    // As in kubectl, HTTPS_PROXY does not apply to this host.
    let host: &str = config.cluster_url.host().unwrap_or_default().trim_matches(['[', ']']);
    if !names_a_proxy && (host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())) {
        config.proxy_url = None;
    }

    Ok(config)
}

pub(crate) fn unusable(why: impl Display) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, format!("cannot use the kubeconfig: {why}"))
}

/// Replaces the user's files and plugin by a token, and returns the TLS settings. Blocks while the plugin
/// runs.
pub(crate) fn log_in(
    config: &mut Config,
    legacy_certificates: bool,
) -> Result<Fetched<Arc<ClientConfig>>, Failure> {
    let user: &mut AuthInfo = &mut config.auth_info;
    let written: Secrets = read_secrets(user)?;
    let Fetched { value: Secrets { token, identity }, refresh_in } = match user.exec.take() {
        Some(exec) if written.token.is_none() => {
            let mut fetched = plugin::fetch(&exec)?;
            fetched.value.identity = fetched.value.identity.or(written.identity);
            fetched
        }
        _ => Fetched { value: written, refresh_in: REREAD },
    };
    let token: Option<&str> = token.as_deref().map(str::trim);
    HeaderValue::from_str(token.unwrap_or_default())
        .map_err(|_| unusable("the token contains a control character"))?;
    user.token = token.map(|token| token.to_owned().into());
    user.token_file = None;
    let check =
        if config.accept_invalid_certs { CertificateCheck::Nothing } else { CertificateCheck::Identity };
    let tls = LoadedTls::from_contents(check, legacy_certificates, config.root_cert.clone(), identity)
        .map_err(unusable)?;
    Ok(Fetched { value: tls.client, refresh_in })
}

fn read_secrets(user: &AuthInfo) -> Result<Secrets, Failure> {
    let user: Value = serde_json::to_value(user).map_err(unusable)?;
    let text = |name: &str| user[name].as_str().filter(|text| !text.is_empty());
    let file = |name: &str| {
        let read = |path: &str| {
            read_file(path.as_ref())
                .map_err(|error| unusable(format!("cannot read the {name} {path}: {error}")))
        };
        text(name).map(read).transpose()
    };
    let pem = |name: &str| match text(&format!("{name}-data")).map(|data| data.replace(['\r', '\n'], "")) {
        Some(data) => {
            BASE64_STANDARD.decode(data).map(Some).map_err(|_| unusable(format!("{name}-data is not base64")))
        }
        None => file(name),
    };

    let identity = match (pem("client-certificate")?, pem("client-key")?) {
        (Some(_), None) => return Err(unusable("it has a client-certificate without a client-key")),
        (cert, key) => cert.zip(key),
    };

    let token = match (file("tokenFile"), text("token")) {
        (Err(_) | Ok(None), Some(token)) => Some(token.to_owned()),
        (read, _) => read?.map(String::from_utf8_lossy_owned),
    };

    Ok(Secrets { token, identity })
}
