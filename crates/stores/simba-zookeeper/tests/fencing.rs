//! The fenced writer against the fencing kit.

use std::sync::{
    LazyLock,
    atomic::{AtomicU32, Ordering},
};

use simba_backend::FencingToken;
use simba_services::ZooKeeper;
use simba_tck::{
    failed,
    fencing::{FencedResource, Written, judge},
    rig::LEASE,
};
use simba_zookeeper::{
    fence,
    zookeeper_client::{Acls, Client, CreateMode, Error},
};
use tokio::runtime::Runtime;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));

static SERVER: LazyLock<ZooKeeper> = LazyLock::new(ZooKeeper::start);

/// A node, and two connections that take turns, as two processes have.
struct Ledger {
    clients: [Client; 2],
    turn: AtomicU32,
    path: String,
}

impl Ledger {
    fn new() -> Self {
        static NUMBER: AtomicU32 = AtomicU32::new(0);
        let hosts = SERVER.addr().to_string();
        let connect = || {
            RUNTIME
                .block_on(Client::connector().with_session_timeout(LEASE).connect(&hosts))
                .expect("a connection")
        };
        let path = format!("/ledger-{}", NUMBER.fetch_add(1, Ordering::Relaxed));
        Self { clients: [connect(), connect()], turn: AtomicU32::new(0), path }
    }

    fn client(&self) -> &Client {
        &self.clients[(self.turn.fetch_add(1, Ordering::Relaxed) % 2) as usize]
    }
}

impl FencedResource for Ledger {
    fn write(&self, token: FencingToken, value: &str) -> Result<Written, String> {
        let write = fence::write(self.client(), &self.path, token, value.as_bytes(), Acls::anyone_all());
        Ok(RUNTIME.block_on(write).map_err(|error| error.to_string())?.into())
    }

    fn admit(&self, token: FencingToken) -> Result<Option<Written>, String> {
        let admitted = RUNTIME.block_on(fence::admit(self.client(), &self.path, token, Acls::anyone_all()));
        Ok(Some(admitted.map_err(|error| error.to_string())?.into()))
    }

    fn read(&self) -> Result<Option<String>, String> {
        match RUNTIME.block_on(self.client().get_data(&self.path)) {
            Ok((data, _)) => Ok(Some(String::from_utf8_lossy(&data).into_owned())),
            Err(Error::NoNode) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }
}

#[test]
fn the_fenced_node_passes_the_fencing_kit() {
    let judged = judge(|| Box::new(Ledger::new()));
    assert_eq!(failed(&judged), [] as [&str; 0], "{judged:#?}");
}

/// What somebody else wrote into the node is never taken for a token.
#[test]
fn a_node_that_holds_no_token_lets_nobody_write() {
    let ledger = Ledger::new();
    let late = FencingToken::new(1_234).expect("a token");
    let fence = format!("{}.fence", ledger.path);
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
    RUNTIME.block_on(ledger.client().create(&fence, b"", &options)).expect("a plain node");
    for strange in ["", "x", "zzz", "-1", "0", "007", "007000", "9999999999999999999999"] {
        RUNTIME.block_on(ledger.client().set_data(&fence, strange.as_bytes(), None)).expect("a plain write");
        let written = ledger.write(late, "late").expect_err("no token");
        assert!(written.contains("does not hold a valid token"), "over {strange:?}: {written}");
        assert_eq!(ledger.read(), Ok(None), "over {strange:?}");
    }
}

/// A write to the node of a recorded token would let every stale owner in.
#[test]
fn a_fenced_write_cannot_overwrite_the_recorded_token() {
    let ledger = Ledger::new();
    let nine = FencingToken::new(9).expect("a token");
    let path = format!("{}.fence", ledger.path);
    let refused = RUNTIME.block_on(fence::write(ledger.client(), &path, nine, b"1", Acls::anyone_all()));
    assert_eq!(refused, Err(fence::Error::Reserved));
}
