//! Simba's leases in a bucket of S3, Google Cloud Storage or Azure. `simba-observed` has the protocol; this
//! crate stores its objects.
//!
//! ```no_run
//! use simba_bucket::{Bucket, BucketBackend, BucketConfig};
//!
//! let store = BucketBackend::new(Bucket::new(BucketConfig::from_url("s3://acme-leases/prod")?)?);
//! # drop(store);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod bucket;
mod clients;
mod clouds;
mod config;
mod destination;
pub mod fence;
mod http;
mod keys;
mod profile;
mod response;

pub use bucket::Bucket;
pub use config::BucketConfig;
pub use simba_connect::UrlError;

/// The backend for a bucket.
pub type BucketBackend = simba_observed::Observed<Bucket>;

/// Erases the store's type. Unlike `Arc::new` in your crate, it compiles the store's futures in this one.
#[must_use]
pub fn into_dyn(store: BucketBackend) -> std::sync::Arc<dyn simba_backend::DynBackend> {
    std::sync::Arc::new(store)
}
