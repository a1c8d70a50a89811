//! The conformance suite on a real MinIO. The cases share it, so none restarts or freezes it; the chaos test does that.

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
use simba_bucket::{Bucket, BucketConfig};
use simba_services::Minio;
use simba_tck::{
    backend::{Store, run_only},
    skips,
};

use shifted::{Clocks, is_large};

struct Stage(BucketConfig, Clocks);

impl Store for Stage {
    fn handle(&self) -> Arc<dyn DynBackend> {
        self.1.backend(Bucket::new(self.0.clone()).unwrap())
    }

    fn advance(&self, by: Duration) {
        self.1.advance(by);
    }
}

fn main() -> ExitCode {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    // An empty prefix on another server, such as Azurite. The suite leaves its objects there.
    let other: Option<String> = std::env::var("SIMBA_TEST_BUCKET").ok();
    let server: Option<Minio> = other.is_none().then(Minio::start);
    let url: String = other.or_else(|| Some(server.as_ref()?.url("suite"))).unwrap();
    let make = move || -> Box<dyn Store> {
        let namespace: String = format!("case-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
        Box::new(Stage(
            BucketConfig::from_url(&url).unwrap().namespace(namespace.parse().unwrap()),
            Clocks::default(),
        ))
    };
    run_only(make, Some(2), |case| !is_large(case) || !skips("thorough"))
}
