//! What else locks on the same servers, by the driver that Simba uses: as many tasks, each with a name of its
//! own.
//!
//! None of these locks has a fencing token. The first two end with a connection, so each task needs one of
//! its own while it has a lock.

use std::sync::Arc;

use simba::{
    mysql::mysql_async::{Conn, Opts, prelude::Queryable},
    postgres::tokio_postgres::{self, NoTls},
};
use simba_services::Etcd;
use tokio::{runtime::Runtime, sync::Mutex};
use tonic::{
    client::Grpc,
    codegen::http::uri::PathAndQuery,
    transport::{Channel, Endpoint},
};
use tonic_prost::ProstCodec;

use crate::{
    load::{Rival, new_key, pairs},
    table::Result,
};

/// The connections of a usual pool.
pub(crate) const CONNECTIONS: usize = 16;

/// Measures the pairs a second of so many tasks.
pub(crate) type Peer = Box<dyn Fn(&Runtime, usize) -> f64>;

pub(crate) fn advisory_locks(runtime: &Runtime, url: &str) -> Result<Peer> {
    let mut pool = Vec::new();
    for _ in 0..CONNECTIONS {
        let (client, connection) = runtime.block_on(tokio_postgres::connect(url, NoTls))?;
        runtime.spawn(connection);
        let lock = runtime.block_on(client.prepare("select pg_advisory_lock($1)"))?;
        let unlock = runtime.block_on(client.prepare("select pg_advisory_unlock($1)"))?;
        pool.push(Mutex::new((client, lock, unlock)));
    }

    let pool = Arc::new(pool);
    Ok(Box::new(move |runtime, tasks| {
        let pool = Arc::clone(&pool);
        runtime.block_on(pairs(tasks, move |task| {
            let pool = Arc::clone(&pool);
            async move {
                let (client, lock, unlock) = &*pool[task % CONNECTIONS].lock().await;
                let key = new_key();
                client.query_one(lock, &[&key]).await.expect("the lock");
                client.query_one(unlock, &[&key]).await.expect("a release");
            }
        }))
    }))
}

/// One advisory lock, on a connection of its own.
#[derive(Clone)]
pub(crate) struct AdvisoryLock {
    client: Arc<tokio_postgres::Client>,
    lock: tokio_postgres::Statement,
    unlock: tokio_postgres::Statement,
}

impl AdvisoryLock {
    pub(crate) fn connect(runtime: &Runtime, url: &str, key: i64) -> Result<Self> {
        let (client, connection) = runtime.block_on(tokio_postgres::connect(url, NoTls))?;
        runtime.spawn(connection);

        let lock = runtime.block_on(client.prepare(&format!("select pg_advisory_lock({key})")))?;
        let unlock = runtime.block_on(client.prepare(&format!("select pg_advisory_unlock({key})")))?;
        Ok(Self { client: Arc::new(client), lock, unlock })
    }
}

impl Rival for AdvisoryLock {
    type Held = Self;

    async fn acquire(&self) -> Self {
        self.client.query_one(&self.lock, &[]).await.expect("the lock");
        self.clone()
    }

    async fn release(held: Self) {
        held.client.query_one(&held.unlock, &[]).await.expect("a release");
    }
}

pub(crate) fn named_locks(runtime: &Runtime, url: &str) -> Result<Peer> {
    let mut pool = Vec::new();
    for _ in 0..CONNECTIONS {
        pool.push(Mutex::new(runtime.block_on(Conn::new(Opts::from_url(url)?))?));
    }
    let pool = Arc::new(pool);
    Ok(Box::new(move |runtime, tasks| {
        let pool = Arc::clone(&pool);
        runtime.block_on(pairs(tasks, move |task| {
            let pool = Arc::clone(&pool);
            async move {
                let mut conn = pool[task % CONNECTIONS].lock().await;
                conn.query_drop(format!("do get_lock('plain-{task}', 10)")).await.expect("the lock");
                conn.query_drop(format!("do release_lock('plain-{task}')")).await.expect("a release");
            }
        }))
    }))
}

#[derive(Clone, PartialEq, prost::Message)]
struct Grant {
    #[prost(int64, tag = "1")]
    seconds: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Granted {
    #[prost(int64, tag = "2")]
    lease: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Lock {
    #[prost(bytes = "vec", tag = "1")]
    name: Vec<u8>,
    #[prost(int64, tag = "2")]
    lease: i64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Locked {
    #[prost(bytes = "vec", tag = "2")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Unlock {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Unlocked {}

/// The server's own Lock API.
pub(crate) fn lock_api(runtime: &Runtime, server: &Etcd) -> Result<Peer> {
    let grpc = connect(runtime, server)?;
    let granted = call::<_, Granted>(&grpc, "/etcdserverpb.Lease/LeaseGrant", Grant { seconds: 600 });
    let lease = runtime.block_on(granted).lease;
    Ok(Box::new(move |runtime, tasks| {
        let grpc = grpc.clone();
        runtime.block_on(pairs(tasks, move |task| {
            let grpc = grpc.clone();
            async move {
                let lock = Lock { name: format!("plain-{task}").into_bytes(), lease };
                let Locked { key } = call(&grpc, "/v3lockpb.Lock/Lock", lock).await;
                let Unlocked {} = call(&grpc, "/v3lockpb.Lock/Unlock", Unlock { key }).await;
            }
        }))
    }))
}

pub(crate) fn connect(runtime: &Runtime, server: &Etcd) -> Result<Grpc<Channel>> {
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", server.port()))?;
    Ok(Grpc::new(runtime.block_on(endpoint.connect())?))
}

pub(crate) async fn call<Q, A>(grpc: &Grpc<Channel>, path: &'static str, request: Q) -> A
where
    Q: prost::Message + Send + Sync + 'static,
    A: prost::Message + Default + Send + Sync + 'static,
{
    let mut grpc = grpc.clone();
    grpc.ready().await.expect("a connection");
    let path = PathAndQuery::from_static(path);
    let reply = grpc.unary(tonic::Request::new(request), path, ProstCodec::<Q, A>::default()).await;
    reply.expect("a reply").into_inner()
}
