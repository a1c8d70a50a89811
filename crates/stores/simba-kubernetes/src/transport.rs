//! The HTTP client: that of `kube`, with the TLS of all stores.

use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::{
    client::{
        legacy::{
            Builder,
            connect::{
                Connect, HttpConnector,
                proxy::{SocksV5, Tunnel},
            },
        },
        proxy::matcher::Matcher,
    },
    rt::{TokioExecutor, TokioTimer},
};
use kube::{
    Client, Config,
    client::{Body, ConfigExt},
};
use rustls::ClientConfig;
use tower::{BoxError, ServiceBuilder};

/// A client without a connection. It repeats no request, because a retry could be refused for the first try's
/// success.
pub(crate) fn client(config: &Config, tls: &ClientConfig) -> Result<Client, BoxError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);

    let encrypted = || HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http();
    let server = match config.tls_server_name.clone().filter(|name| !name.is_empty()) {
        Some(name) => encrypted().with_server_name_resolver(FixedServerNameResolver::new(name.try_into()?)),
        None => encrypted(),
    };
    let server = server.enable_http1();
    let Some(url) = &config.proxy_url else { return over(server.wrap_connector(tcp), config) };

    let proxy = Matcher::builder().all(url.to_string()).build_lossy().intercept(&config.cluster_url);
    let proxy = proxy.ok_or("the proxy's URL must begin with http, https or socks5")?;

    if matches!(url.scheme_str(), Some("socks5" | "socks5h")) {
        let mut socks = SocksV5::new(proxy.uri().clone(), tcp);
        if let Some((user, password)) = proxy.raw_auth() {
            socks = socks.with_auth(user.into(), password.into());
        }
        return over(server.wrap_connector(socks), config);
    }

    let tunnel = Tunnel::new(proxy.uri().clone(), encrypted().enable_http1().wrap_connector(tcp));
    over(
        server.wrap_connector(proxy.basic_auth().cloned().into_iter().fold(tunnel, Tunnel::with_auth)),
        config,
    )
}

fn over(
    connector: impl Connect + Clone + Send + Sync + 'static,
    config: &Config,
) -> Result<Client, BoxError> {
    let http = Builder::new(TokioExecutor::new()).pool_timer(TokioTimer::new()).build::<_, Body>(connector);
    // This error may quote the output of the provider's command.
    let login = config
        .auth_layer()
        .map_err(|_| "its auth-provider gave no token; run kubectl, or use a credential plugin")?;
    let layers = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(login)
        .layer(config.extra_headers_layer()?);
    Ok(Client::new(layers.map_err(BoxError::from).service(http), &config.default_namespace))
}
