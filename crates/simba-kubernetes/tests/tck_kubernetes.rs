//! The conformance suite on a real `kube-apiserver`. The cases share it, so none restarts or freezes it; the client's tests do that.

#[path = "../../simba-observed/tests/support/shifted.rs"]
mod shifted;

use std::{
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::DynBackend;
use simba_kubernetes::{KubernetesConfig, Leases};
use simba_services::Kubernetes;
use simba_tck::{
    backend::{Store, run_only},
    skips,
};

use shifted::{Clocks, is_large};

struct Stage(KubernetesConfig, Clocks);

impl Store for Stage {
    fn handle(&self) -> Arc<dyn DynBackend> {
        self.1.backend(Leases::new(self.0.clone()))
    }

    fn advance(&self, by: Duration) {
        self.1.advance(by);
    }
}

fn main() -> ExitCode {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    // Each case has a namespace that nobody needs to create.
    let server = Arc::new(Kubernetes::start_with(&["--disable-admission-plugins=NamespaceLifecycle"]));
    let make = move || -> Box<dyn Store> {
        let url: String = server.url(&format!("case-{}", NUMBER.fetch_add(1, Ordering::Relaxed)), "admin");
        Box::new(Stage(KubernetesConfig::from_url(&url).unwrap(), Clocks::default()))
    };
    run_only(make, Some(2), |case| !is_large(case) || !skips("thorough"))
}
