//! The fenced writer, the server's timestamps and the messages of failures, on a real MinIO and on Azurite.

mod support;

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use simba_backend::{Backend, FailureKind, FencingToken, KeepAlive, LeaseName, Level, Owned};
use simba_bucket::{Bucket, BucketBackend, BucketConfig, fence};
use simba_observed::ObjectStore;
use simba_services::{Azurite, Minio};
use simba_tck::{
    Shortcuts, backend, failed,
    fencing::{self, FencedResource, Written},
    rig::{LEASE, PLENTY, now, owner, wait},
};

fn bucket(url: &str) -> Bucket {
    Bucket::new(BucketConfig::from_url(url).unwrap()).unwrap()
}

struct Ledger(Bucket, String);

impl FencedResource for Ledger {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let written = wait(fence::write(&self.0, &self.1, token, value.as_bytes(), PLENTY));
        Ok(written.map_err(|failure| failure.message)?.into())
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let admitted = wait(fence::admit(&self.0, &self.1, token, PLENTY));
        Ok(Some(admitted.map_err(|error| error.to_string())?.into()))
    }

    fn read(&self) -> Result<Option<String>, String> {
        let bytes = wait(fence::read(&self.0, &self.1, PLENTY)).map_err(|failure| failure.message)?;
        Ok(bytes.map(|bytes| String::from_utf8(bytes).unwrap()))
    }
}

fn the_fenced_object_passes_the_fencing_kit(url: &str) {
    static NUMBER: AtomicU32 = AtomicU32::new(0);
    let key = || format!("ledger/{}", NUMBER.fetch_add(1, Ordering::Relaxed));
    let judged = fencing::judge(|| Box::new(Ledger(bucket(url), key())));
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

fn the_fenced_writer_refuses_a_lower_token(url: &str) {
    let bucket = bucket(url);
    let highest = FencingToken::new(i64::MAX as u64).unwrap();
    let write = |token, value: &[u8]| wait(fence::write(&bucket, "ledger/eu", token, value, PLENTY)).unwrap();
    assert_eq!([write(FencingToken::FIRST, b""), write(highest, b"\n\xff")], [fence::Written::Accepted; 2]);
    assert_eq!(write(FencingToken::FIRST, b"late"), fence::Written::Stale { highest });
    assert_eq!(wait(fence::read(&bucket, "ledger/eu", PLENTY)).unwrap().unwrap(), b"\n\xff");

    let judged = fencing::judge_admit(Box::new(Ledger(bucket, "ledger/us".to_owned())));
    assert_eq!(judged.unwrap().verdict, Ok(()));
}

fn the_fenced_writer_leaves_an_object_without_a_token_alone(url: &str) {
    let backend = BucketBackend::new(bucket(url));
    let session = wait(backend.open(LEASE, &owner(), PLENTY)).unwrap().session;
    let key: String = format!("foreign/session/{session}.json");
    let failure = wait(fence::write(backend.store(), &key, FencingToken::FIRST, b"x", PLENTY)).unwrap_err();
    assert!(failure.message.contains("does not begin with a fencing token"), "{failure}");
}

fn the_server_dates_a_session_object_and_a_close_removes_it(url: &str) {
    let backend = BucketBackend::new(bucket(url));
    let begun = now();
    let session = wait(backend.open(LEASE, &owner(), PLENTY)).unwrap().session;
    let read = wait(backend.store().get(&format!("session/{session}"))).unwrap().unwrap().age;
    let listed = wait(backend.store().list("session")).unwrap()[0].age;
    for age in [read, listed] {
        assert!(age.is_some_and(|age| age.as_secs() <= begun.elapsed().as_secs() + 2), "{age:?}");
    }
    wait(backend.close(session, PLENTY)).unwrap();
    assert_eq!(wait(backend.store().list("session")).unwrap(), []);
    let examination = wait(backend.examine(PLENTY));
    assert!(examination.worst() < Level::Warn, "{examination:?}");
}

fn the_server_passes_the_doctors_races_and_keeps_none_of_their_objects(url: &str) {
    let backend = BucketBackend::new(bucket(url));
    let examination = wait(backend.examine(PLENTY));

    let last = examination.findings.last().unwrap();
    assert!(last.level == Level::Ok && last.text.contains("obeys the conditions"), "{examination:?}");
    assert_eq!(wait(backend.store().list("session")).unwrap(), []);
}

fn a_failure_says_what_to_do_and_shows_no_secret(url: &str) {
    for (right, wrong, kind, advice) in [
        ("@leases", "@missing", FailureKind::Unsuitable, "create the bucket"),
        ("canary", "canarytypo", FailureKind::Denied, "check the credentials"),
        ("http:", "https:", FailureKind::Unreachable, "whether it is http:// or https://"),
    ] {
        let backend = BucketBackend::new(bucket(&url.replace(right, wrong)));
        let failure = wait(backend.open(LEASE, &owner(), PLENTY)).unwrap_err();
        assert!(failure.kind == kind && failure.message.contains(advice), "{failure:?}");
        assert!(!format!("{failure:?} {backend:?}").contains("canary"));
    }
}

/// The cases share one server. `url` takes a prefix.
fn all_cases(url: impl Fn(&str) -> String) {
    the_fenced_writer_refuses_a_lower_token(&url("unused"));
    the_fenced_writer_leaves_an_object_without_a_token_alone(&url("foreign"));
    the_server_dates_a_session_object_and_a_close_removes_it(&url("a prefix+with/ü"));
    the_server_passes_the_doctors_races_and_keeps_none_of_their_objects(&url("races"));
    a_failure_says_what_to_do_and_shows_no_secret(&url("failures"));
}

#[test]
fn on_minio() {
    let server = Minio::start();
    all_cases(|prefix| server.url(prefix));
}

/// MinIO accepts `If-Match` on a missing object, so the renewal itself succeeds.
#[test]
fn thorough_on_minio_one_renewal_notices_the_loss_of_all_objects() {
    let mut server = Minio::start();
    let lease = Duration::from_secs(600);
    let names: Vec<LeaseName> = (0..5).map(|number| format!("job-{number}").parse().unwrap()).collect();
    let win_all = |url: &str| {
        let backend = BucketBackend::new(bucket(url));
        let session = wait(backend.open(lease, &owner(), PLENTY)).unwrap().session;
        wait(backend.try_acquire(session, &names, PLENTY)).unwrap();
        move || match wait(backend.keep_alive(session, None, PLENTY)).unwrap() {
            KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } => leases.len(),
            other => panic!("{other:?}"),
        }
    };
    let renew_old = win_all(&server.url("lost"));
    assert_eq!(renew_old(), 5);
    server.start_empty();
    let renew_new = win_all(&server.url("lost"));
    assert_eq!((renew_old(), renew_new()), (0, 5));
}

#[test]
fn thorough_fencing_kit_on_minio() {
    let server = Minio::start();
    the_fenced_object_passes_the_fencing_kit(&server.url("unused"));
}

#[test]
fn thorough_on_azurite_with_both_conformance_suites() {
    let server = Azurite::start();
    all_cases(|prefix| server.url(prefix));
    the_fenced_object_passes_the_fencing_kit(&server.url("unused"));
    // The emulator needs many minutes for the other cases.
    let judged = backend::judge_only(|| support::fixture(&server.url("suite")), support::is_quick);
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}
