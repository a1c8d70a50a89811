//! The fenced writer against the fencing kit.

use std::{
    sync::{
        LazyLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use simba_backend::FencingToken;
use simba_etcd::{EtcdBackend, EtcdConfig, fence};
use simba_services::Etcd;
use simba_tck::{
    failed,
    fencing::{FencedResource, Written, judge},
};
use tokio::runtime::Runtime;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));

const LIMIT: Duration = Duration::from_secs(20);
const KEY: &str = "ledger/eu";

/// A key, and eight stores that take turns, as several processes have.
struct Ledger {
    server: Etcd,
    stores: [EtcdBackend; 8],
    turn: AtomicUsize,
}

impl Ledger {
    fn new() -> Self {
        let server = Etcd::start();
        let config = EtcdConfig::from_url(&server.url()).expect("a URL");
        let store = |_| EtcdBackend::new(config.clone()).expect("a configuration that fits");
        Self { server, stores: std::array::from_fn(store), turn: AtomicUsize::new(0) }
    }

    fn store(&self) -> &EtcdBackend {
        &self.stores[self.turn.fetch_add(1, Ordering::Relaxed) % self.stores.len()]
    }
}

impl FencedResource for Ledger {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let written = RUNTIME.block_on(fence::write(self.store(), KEY, token, value, LIMIT));
        Ok(written.map_err(|failure| failure.message)?.into())
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let admitted = RUNTIME.block_on(fence::admit(self.store(), KEY, token, LIMIT));
        Ok(Some(admitted.map_err(|error| error.to_string())?.into()))
    }

    fn read(&self) -> Result<Option<String>, String> {
        let read = RUNTIME.block_on(fence::read(self.store(), KEY, LIMIT));
        let bytes = read.map_err(|failure| failure.message)?;
        bytes.map(String::from_utf8).transpose().map_err(|error| error.to_string())
    }
}

#[test]
fn the_fenced_key_passes_the_fencing_kit() {
    let judged = judge(|| Box::new(Ledger::new()));
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

/// Another program wrote something else into the key of the token.
#[test]
fn a_key_that_holds_no_token_lets_nobody_write() {
    let ledger = Ledger::new();
    let late = FencingToken::new(1_234).expect("a token");
    for strange in ["", "x", "zzz", "-1", "0", "007", "+5", "9999999999999999999999", " 5"] {
        let answer = ledger.server.ctl(&["put", "--", "ledger/eu/fencing_token", strange]);
        assert_eq!(answer, "OK", "{strange:?}");
        let written = ledger.write(late, "late");
        assert_ne!(written, Ok(Written::Accepted), "over {strange:?}");
        assert_eq!(ledger.read(), Ok(None), "over {strange:?}");
    }
}

// Guarantee: No caller of a fenced writer can set the recorded token itself.
/// A write to the key of a recorded token would let stale owners in.
#[test]
fn a_fenced_write_cannot_overwrite_the_recorded_token() {
    let ledger = Ledger::new();
    let nine = FencingToken::new(9).expect("a token");
    assert_eq!(ledger.write(nine, "9"), Ok(Written::Accepted));
    let key = format!("{KEY}{}", fence::TOKEN);
    let refused = RUNTIME.block_on(fence::write(ledger.store(), &key, nine, "1", LIMIT));
    assert!(refused.expect_err("a reserved key").message.contains("highest token"));
}
