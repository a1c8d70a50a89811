//! Simba's leases as `coordination.k8s.io/v1` Leases. `simba-observed` has the protocol; this crate stores
//! its objects.
//!
//! ```
//! use simba_kubernetes::{KubernetesBackend, KubernetesConfig, Leases};
//!
//! let store = KubernetesBackend::new(Leases::new(KubernetesConfig::from_url("k8s:billing")?));
//! # drop(store);
//! # Ok::<(), simba_kubernetes::UrlError>(())
//! ```

#![cfg_attr(docsrs, feature(doc_cfg))]

mod config;
mod connection;
mod destination;
mod doctor;
mod layout;
mod leases;
mod login;
mod manifests;
mod plugin;
mod transport;
mod watch;

pub use config::KubernetesConfig;
pub use leases::Leases;
pub use simba_connect::UrlError;

/// The backend for a Kubernetes namespace.
pub type KubernetesBackend = simba_observed::Observed<Leases>;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: KubernetesBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
