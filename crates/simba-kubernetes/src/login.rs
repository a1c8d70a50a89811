//! Finds the cluster, and logs in.

use std::{env, error::Error, iter::successors, net::IpAddr};

use futures_util::FutureExt;
use http::Uri;
use kube::{
    Client, Config,
    client::AuthError,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{cryptography, with_sources};

use crate::KubernetesConfig;

/// Reads the kubeconfig or the service account. Also returns settings that lead to the same Leases again, even after
/// `kubectl config use-context`: a node that followed it would compete in another cluster.
pub(crate) fn find(mut ours: KubernetesConfig) -> Result<(Config, KubernetesConfig), Failure> {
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
    config.default_namespace = ours.kubernetes_namespace.get_or_insert(config.default_namespace).clone();
    // A retry could be refused because of the first try's success.
    config.default_retry = false;
    Ok((config, ours))
}

fn read_kubeconfig(ours: &mut KubernetesConfig) -> Result<Config, KubeconfigError> {
    let mut file: Kubeconfig =
        ours.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from)?;
    ours.context = ours.context.take().or_else(|| file.current_context.clone());
    let mut names_a_proxy = false;
    for cluster in file.clusters.iter_mut().filter_map(|named| named.cluster.as_mut()) {
        // NO_PROXY is compared with this server.
        cluster.server = ours.server.as_ref().map(Uri::to_string).or(cluster.server.take());
        names_a_proxy |= cluster.proxy_url.is_some();
    }
    let options = KubeConfigOptions { context: ours.context.clone(), ..KubeConfigOptions::default() };
    // It is async only in name.
    let config = Config::from_custom_kubeconfig(file, &options).now_or_never();
    let mut config: Config = config.ok_or(KubeconfigError::CurrentContextNotSet)??;
    // As in kubectl, HTTPS_PROXY does not apply to this host.
    let host: &str = config.cluster_url.host().unwrap_or_default().trim_matches(['[', ']']);
    if !names_a_proxy && (host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())) {
        config.proxy_url = None;
    }
    Ok(config)
}

/// Blocks while a credential plugin runs.
pub(crate) fn log_in(config: Config) -> Result<Client, Failure> {
    // `kube` uses the process's provider, and panics if none is installed and the program links two.
    drop(cryptography().install_default());
    Client::try_from(config).map_err(|error| {
        denial(&error).unwrap_or_else(|| {
            let text: String = with_sources(format!("cannot use the kubeconfig: {error}"), &error);
            Failure::new(FailureKind::Unsuitable, Effect::None, text)
        })
    })
}

/// The failure if `kube` could not get credentials. Its own messages show a plugin's environment and output, which hold secrets.
pub(crate) fn denial(error: &kube::Error) -> Option<Failure> {
    let mut causes = successors(Some(error as &dyn Error), |error| (*error).source());
    let why: String = match causes.find_map(<dyn Error>::downcast_ref::<AuthError>)? {
        AuthError::AuthExecRun { out, .. } => {
            format!(
                "the credential plugin failed ({}): {}",
                out.status,
                String::from_utf8_lossy(&out.stderr).trim()
            )
        }
        AuthError::AuthExecParse(_) => "the credential plugin printed no ExecCredential".into(),
        error => error.to_string(),
    };
    Some(Failure::new(FailureKind::Denied, Effect::None, format!("cannot log in to Kubernetes: {why}")))
}
