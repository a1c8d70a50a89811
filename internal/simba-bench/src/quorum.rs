//! ZooKeeper and etcd, each one private server: the rows of the other servers, beside raw calls of the same
//! client library.

use simba::zookeeper::zookeeper_client::{Acls, Client, CreateMode};
use simba_services::{Etcd, ZooKeeper};
use tokio::runtime::Runtime;

use crate::{
    Wanted,
    peers::{call, connect},
    store::Bench,
    table::{Result, Row},
};

/// Leases of these stores are counted in thousands.
const MAX_LEASES: u32 = 10_000;

/// The two fields of a put that matter here.
#[derive(Clone, PartialEq, prost::Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// A reply that nobody reads.
#[derive(Clone, PartialEq, prost::Message)]
struct Done {}

pub(crate) fn all(rows: &mut Vec<Row>, wanted: &Wanted) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if wanted.has("zookeeper") {
        zookeeper(rows, &runtime)?;
    }
    if wanted.has("etcd") {
        etcd(rows, &runtime)?;
    }
    Ok(())
}

fn zookeeper(rows: &mut Vec<Row>, runtime: &Runtime) -> Result<()> {
    let server = ZooKeeper::start();
    let bench = Bench::open("ZooKeeper", runtime, &server.url())?;
    let client = runtime.block_on(Client::connect(&server.addr().to_string()))?;
    let options = CreateMode::Ephemeral.with_acls(Acls::anyone_all());
    let raw = std::cell::Cell::new(false);
    // By turns, since the second of two creates would fail.
    let write = || async {
        if raw.replace(!raw.get()) {
            client.delete("/raw", None).await.expect("an answer");
        } else {
            client.create("/raw", b"value", &options).await.expect("an answer");
        }
    };
    bench.pair(rows, "a raw create and a raw delete", write)?;
    bench.measure_idle(rows, MAX_LEASES)
}

fn etcd(rows: &mut Vec<Row>, runtime: &Runtime) -> Result<()> {
    let server = Etcd::start();
    let bench = Bench::open("etcd", runtime, &server.url())?;
    let grpc = connect(runtime, &server)?;
    let write = || async {
        let put = Put { key: b"raw".to_vec(), value: b"value".to_vec() };
        let Done {} = call(&grpc, "/etcdserverpb.KV/Put", put).await;
    };
    bench.pair(rows, "two raw puts of one key", write)?;
    bench.measure_idle(rows, MAX_LEASES)
}
