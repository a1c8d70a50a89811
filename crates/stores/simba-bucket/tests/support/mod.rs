//! A bucket as the conformance suite uses it.

#[path = "../../../simba-observed/tests/support/shifted.rs"]
mod shifted;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::DynBackend;
use simba_bucket::{Bucket, BucketConfig};
use simba_tck::backend::Store;

use shifted::{Clocks, is_large};

/// Each of these writes hundreds of objects, which takes MinIO seconds.
const SLOW: [&str; 5] =
    ["look_alike", "at_the_same_instant", "two_owners_that_race", "everything_at_once", "never_used_again"];

pub(crate) fn is_quick(case: &str) -> bool {
    !is_large(case) && !SLOW.iter().any(|part| case.contains(part))
}

struct BucketUnderTest(BucketConfig, Clocks);

impl Store for BucketUnderTest {
    fn handle(&self) -> Arc<dyn DynBackend> {
        self.1.backend(Bucket::new(self.0.clone()).unwrap())
    }

    fn advance(&self, by: Duration) {
        self.1.advance(by);
    }
}

/// A new namespace at this URL.
pub(crate) fn fixture(url: &str) -> Box<dyn Store> {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let namespace: String = format!("case-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    Box::new(BucketUnderTest(
        BucketConfig::from_url(url).unwrap().namespace(namespace.parse().unwrap()),
        Clocks::default(),
    ))
}
