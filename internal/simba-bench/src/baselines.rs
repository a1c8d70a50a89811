//! What limits short locks: a store without the client, and a server without Simba.

use std::sync::Arc;

use simba::{
    backend::LeaseName,
    mysql::mysql_async::{Conn, Opts, prelude::Queryable},
    redis::redis,
};
use simba_services::{Etcd, MariaDb};
use tokio::{
    runtime::{Builder, Runtime},
    sync::Mutex,
};

use crate::{
    load::pairs,
    peers::{Peer, call, connect},
    store,
    table::Result,
};

/// One task whose pair is that of a whole batch. Returns the pairs of names a second.
fn batches<F>(runtime: &Runtime, names: usize, pair: impl Fn() -> F + Clone + Send + 'static) -> f64
where
    F: Future<Output = ()> + Send,
{
    runtime.block_on(pairs(1, move |_| pair())) * names as f64
}

/// Simba's calls without its client: one acquires the names of all tasks, the next one releases them.
pub(crate) fn store_alone(url: &str) -> Result<Peer> {
    let own: Runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let backend = simba::open_store(url, &simba::StoreOptions::default())?;
    let session = store::open(&own, &backend)?;
    let all: Arc<[LeaseName]> = store::names("alone", 1_024)?.into();
    Ok(Box::new(move |_, names| {
        let (backend, all) = (Arc::clone(&backend), Arc::clone(&all));
        batches(&own, names, move || {
            let (backend, all) = (Arc::clone(&backend), Arc::clone(&all));
            async move { store::acquire_and_release(&*backend, session, &all[..names]).await }
        })
    }))
}

/// The two commands of rslock. Their connection has a thread of its own, as Simba's has, whose renewals must not depend on the program.
pub(crate) fn redis_locks(url: &str) -> Result<Peer> {
    const DELETE: &str = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";
    let own: Runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let client = redis::Client::open(url)?;
    Ok(Box::new(move |runtime, tasks| {
        let raw = own.block_on(client.get_multiplexed_async_connection()).expect("a connection");
        runtime.block_on(pairs(tasks, move |task| {
            let (mut raw, key) = (raw.clone(), format!("plain-{task}"));
            async move {
                let set: [&str; 5] = [&key, "owner", "NX", "PX", "15000"];
                redis::cmd("SET").arg(&set).exec_async(&mut raw).await.expect("a reply");
                redis::cmd("EVAL")
                    .arg(&[DELETE, "1", &key, "owner"])
                    .exec_async(&mut raw)
                    .await
                    .expect("a reply");
            }
        }))
    }))
}

/// Two updates of a table like that of the leases, without a check or a result.
pub(crate) fn mariadb_writes(runtime: &Runtime, server: &MariaDb) -> Result<Peer> {
    let table = "create table plain (name varchar(257) character set ascii collate ascii_bin primary key, token bigint, \
                 session binary(16), key (session)); insert into plain select concat('plain-', seq), 1, null from seq_0_to_2047";
    assert_eq!(server.sql("bench", table), "");
    let conn = Arc::new(Mutex::new(runtime.block_on(Conn::new(Opts::from_url(&server.url("bench"))?))?));
    Ok(Box::new(move |runtime, names| {
        let list: Vec<String> = (0..names).map(|number| format!("'plain-{number}'")).collect();
        let updates: [String; 2] = ["token = token + 1, session = 'owner'", "session = null"]
            .map(|change| format!("update plain set {change} where name in ({})", list.join(",")));
        let conn = Arc::clone(&conn);
        batches(runtime, names, move || {
            let (conn, updates) = (Arc::clone(&conn), updates.clone());
            async move {
                for update in updates {
                    conn.lock().await.query_drop(update).await.expect("a reply");
                }
            }
        })
    }))
}

/// The two fields of a put that matter here. Without a value it is a deletion too.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Put {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Operation {
    #[prost(message, optional, tag = "2")]
    put: Option<Put>,
    #[prost(message, optional, tag = "3")]
    delete: Option<Put>,
    #[prost(message, optional, tag = "4")]
    nested: Option<Transaction>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Transaction {
    #[prost(message, repeated, tag = "2")]
    success: Vec<Operation>,
}

/// A reply that nobody reads.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Done {}

/// The writes that the stored format needs, without a comparison: an acquire puts four keys, a release deletes two and puts two.
pub(crate) fn etcd_writes(runtime: &Runtime, server: &Etcd) -> Result<Peer> {
    let grpc = connect(runtime, server)?;
    Ok(Box::new(move |runtime, names| {
        let grpc = grpc.clone();
        batches(runtime, names, move || {
            let grpc = grpc.clone();
            async move {
                for deletions in [0, 2] {
                    let all: Vec<Operation> = (0..names).map(|name| writes(name, deletions)).collect();
                    for part in all.chunks(64) {
                        let Done {} =
                            call(&grpc, "/etcdserverpb.KV/Txn", Transaction { success: part.to_vec() }).await;
                    }
                }
            }
        })
    }))
}

fn writes(name: usize, deletions: usize) -> Operation {
    let write = |kind: usize| {
        let key = Some(Put { key: format!("plain/{kind}/{name}").into_bytes(), value: Vec::new() });
        let (put, delete) = if kind < deletions { (None, key) } else { (key, None) };
        Operation { put, delete, nested: None }
    };
    Operation { put: None, delete: None, nested: Some(Transaction { success: (0..4).map(write).collect() }) }
}
