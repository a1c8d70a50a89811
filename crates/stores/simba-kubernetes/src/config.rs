//! The URL: `k8s:[NAMESPACE][?kubeconfig=FILE&context=NAME&server=URL]`.

use std::path::PathBuf;

use http::Uri;
use simba_backend::{Namespace, trim_url};
use simba_connect::{StoreKind, StoreUrl, UrlError};

const KIND: StoreKind = StoreKind { name: "Kubernetes", example: "k8s:NAMESPACE, or k8s: in a pod" };

const MAX_NAMESPACE: usize = 63;

/// Where the Leases are, and how to log in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KubernetesConfig {
    /// The Kubernetes namespace; by default that of the pod or of the kubeconfig's context.
    pub(crate) kubernetes_namespace: Option<String>,
    pub(crate) kubeconfig: Option<PathBuf>,
    pub(crate) context: Option<String>,
    pub(crate) server: Option<Uri>,
    /// An earlier login has used the pod's service account.
    pub(crate) is_in_pod: bool,
    pub(crate) refuses_legacy_certificates: bool,
    pub(crate) namespace: Option<Namespace>,
}

impl KubernetesConfig {
    /// Parses a URL. `kubeconfig`, `context` and `server` mean what kubectl's flags of the same names do.
    /// With `legacy_certificates=off`, the store accepts only the certificates that rustls accepts.
    ///
    /// # Errors
    /// The URL is malformed, or has an unknown parameter.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let rest = trim_url(url).split_once(':').filter(|(scheme, _)| ["k8s", "kubernetes"].contains(scheme));
        let (_, rest) = rest.ok_or_else(|| KIND.refuse("it does not begin with k8s:"))?;

        // A context of GKE or kubeadm may have an @ in its name.
        let usual: String = format!("k8s://{}", rest.trim_prefix("//")).replace('@', "%40");
        let mut url: StoreUrl<'_> = StoreUrl::read(KIND, &usual)?;

        let is_valid = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        let name: &str = url.place.trim_end_matches('/');
        if name.len() > MAX_NAMESPACE || !name.bytes().all(is_valid) {
            return Err(
                KIND.refuse("a Kubernetes namespace has at most 63 lower-case letters, digits and hyphens")
            );
        }

        let server = |text: String| {
            let uri = text
                .parse::<Uri>()
                .ok()
                .filter(|uri| uri.scheme_str() == Some("https") && !text.contains('@'));
            uri.ok_or_else(|| KIND.refuse("server must be like https://HOST:6443"))
        };
        let config = Self {
            kubernetes_namespace: (!name.is_empty()).then(|| name.to_owned()),
            kubeconfig: url.take_parameter("kubeconfig").map(PathBuf::from),
            context: url.take_parameter("context"),
            server: url.take_parameter("server").map(server).transpose()?,
            refuses_legacy_certificates: !url.take_legacy_certificates()?,
            ..Self::default()
        };

        match url.parameters.first() {
            Some((name, _)) => Err(KIND.unknown(name, "kubeconfig, context, server and legacy_certificates")),
            None => Ok(config),
        }
    }

    /// The settings that select the Leases. One host may serve several clusters under different paths.
    pub(crate) fn place(&self) -> String {
        let server = self.server.as_ref().and_then(|uri| {
            Some(format!(
                " on {}{}",
                uri.authority()?.as_str().rsplit('@').next()?,
                uri.path().trim_end_matches('/')
            ))
        });
        let space = self.namespace.as_ref().map(|namespace| format!(", Simba namespace {namespace}"));
        format!(
            "k8s:{}",
            [self.kubernetes_namespace.clone(), server, space].map(Option::unwrap_or_default).concat()
        )
    }

    simba_connect::config_setters!(namespace);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_names_a_namespace_and_the_flags_of_kubectl() {
        assert_eq!(KubernetesConfig::from_url("k8s:"), Ok(KubernetesConfig::default()));
        for url in ["k8s:billing?context=admin@prod", "kubernetes://billing/?context=admin%40prod"] {
            let config = KubernetesConfig::from_url(url).unwrap();
            assert_eq!(config.kubernetes_namespace.as_deref(), Some("billing"));
            assert_eq!(config.context.as_deref(), Some("admin@prod"));
        }
        for url in [
            "k8s:Billing",
            "k8s:a/b",
            "k8s://u:hunter2@h",
            "k8s:?server=http://h",
            "k8s:?token=hunter2",
            "etcd:",
        ] {
            let error: String = KubernetesConfig::from_url(url).unwrap_err().to_string();
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
