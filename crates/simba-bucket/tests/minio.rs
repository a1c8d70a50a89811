//! The fenced writer, the server's timestamps and the messages of failures, on a real MinIO.

use std::sync::{
    LazyLock,
    atomic::{AtomicU32, Ordering},
};

use simba_backend::{Backend, FailureKind, FencingToken};
use simba_bucket::{Bucket, BucketBackend, BucketConfig, fence};
use simba_observed::ObjectStore;
use simba_services::Minio;
use simba_tck::{
    failed,
    fencing::{FencedResource, Written, judge},
    rig::{LEASE, PLENTY, now, owner, wait},
};

static SERVER: LazyLock<Minio> = LazyLock::new(Minio::start);

fn bucket(url: &str) -> Bucket {
    Bucket::new(BucketConfig::from_url(url).unwrap()).unwrap()
}

struct Ledger(Bucket, String);

impl FencedResource for Ledger {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        Ok(wait(fence::write(&self.0, &self.1, token, value.as_bytes(), PLENTY))
            .map_err(|failure| failure.message)?
            .into())
    }

    fn read(&self) -> Result<Option<String>, String> {
        let bytes = wait(fence::read(&self.0, &self.1, PLENTY)).map_err(|failure| failure.message)?;
        Ok(bytes.map(|bytes| String::from_utf8(bytes).unwrap()))
    }
}

#[test]
fn the_fenced_object_passes_the_fencing_kit() {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let judged = judge(|| {
        Box::new(Ledger(
            bucket(&SERVER.url("")),
            format!("ledger/{}", NUMBER.fetch_add(1, Ordering::Relaxed)),
        ))
    });
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

#[test]
fn the_fenced_writer_leaves_an_object_without_a_token_alone() {
    let backend = BucketBackend::new(bucket(&SERVER.url("foreign")));
    let key: String =
        format!("foreign/session/{}.json", wait(backend.open(LEASE, &owner(), PLENTY)).unwrap().session);
    let failure = wait(fence::write(backend.store(), &key, FencingToken::FIRST, b"x", PLENTY)).unwrap_err();
    assert!(failure.message.contains("does not begin with a fencing token"), "{failure}");
}

#[test]
fn the_server_dates_an_object() {
    let (backend, begun) = (BucketBackend::new(bucket(&SERVER.url("age"))), now());
    let session = wait(backend.open(LEASE, &owner(), PLENTY)).unwrap().session;
    let read = wait(backend.store().get(&format!("session/{session}"))).unwrap().unwrap().age;
    let listed = wait(backend.store().list("session")).unwrap()[0].age;
    for age in [read, listed] {
        assert!(age.is_some_and(|age| age.as_secs() <= begun.elapsed().as_secs() + 2), "{age:?}");
    }
}

#[test]
fn a_failure_says_what_to_do_and_shows_no_secret() {
    for (right, wrong, kind, advice) in [
        ("@leases", "@missing", FailureKind::Unsuitable, "create the bucket"),
        ("canary", "canary-wrong", FailureKind::Denied, "check the credentials"),
    ] {
        let backend = BucketBackend::new(bucket(&SERVER.url("x").replace(right, wrong)));
        let failure = wait(backend.open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert!(failure.kind == kind && failure.message.contains(advice), "{failure:?}");
        assert!(!format!("{failure:?} {backend:?}").contains("canary"));
    }
}
