//! Where a configuration leads, by its URL and by the kubeconfig.

use http::Uri;
use simba_connect::Destination;

use crate::{KubernetesConfig, login};

impl KubernetesConfig {
    /// Where this configuration leads. It reads the kubeconfig, but runs no plugin.
    pub fn destination(&self) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            kubernetes_namespace,
            kubeconfig,
            context,
            server,
            namespace,
            is_in_pod: _,
            refuses_legacy_certificates: _,
        } = self;

        // Two kubeconfigs can lead to one cluster. A process that cannot read its own has only the URL.
        let found = login::resolve(self.clone()).ok().map(|(config, _)| config);
        let cluster = found.as_ref().map(|config| config.cluster_url.to_string());
        let written = [
            kubeconfig.as_ref().map(|path| path.display().to_string()),
            context.clone(),
            server.as_ref().map(Uri::to_string),
        ];
        let written = written.map(Option::unwrap_or_default).join("\n");

        let resolved = |config: &kube::Config| {
            Destination::new("kubernetes", [address(&config.cluster_url)])
                .within(Some(&config.default_namespace))
                .within(namespace.as_ref())
        };

        Destination::new("kubernetes", cluster.into_iter().chain([written]))
            .within(kubernetes_namespace.as_ref())
            .within(namespace.as_ref())
            .resolved(found.as_ref().map(resolved))
    }
}

/// `HOST:PORT`, and the path under which that host serves the cluster.
fn address(server: &Uri) -> String {
    let usual_port = if server.scheme_str() == Some("http") { 80 } else { 443 };
    let port = server.port_u16().unwrap_or(usual_port);

    format!("{}:{port}{}", server.host().unwrap_or_default(), server.path().trim_end_matches('/'))
}
