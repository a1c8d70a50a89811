//! The conformance suite on a real `kube-apiserver`. The cases share it, so none restarts or freezes it; the
//! client's tests do that.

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

/// A write costs the API server about 5 ms of processor time, so only the thorough run has these too.
const COSTLY: [&str; 7] = [
    "C2_a_renewal_and_a_takeover_at_the_same_instant_have_one_outcome",
    "C2_ids_are_never_used_again",
    "C5_close_frees_everything_at_once",
    "C9_names_that_look_alike_are_apart",
    "C12_pages_of_every_size_are_whole_and_in_order",
    "C14_of_two_owners_that_race_one_claims",
    "C18_a_batch_mixes_keys_families_and_names",
];

struct KubernetesUnderTest(KubernetesConfig, Clocks);

impl Store for KubernetesUnderTest {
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
        Box::new(KubernetesUnderTest(KubernetesConfig::from_url(&url).unwrap(), Clocks::default()))
    };
    run_only(make, Some(2), |case| !(is_large(case) || COSTLY.contains(&case)) || !skips("thorough"))
}
