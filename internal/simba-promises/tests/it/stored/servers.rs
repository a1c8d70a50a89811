//! The same on servers. The tokens of etcd and ZooKeeper are numbers of their transactions, so what they hold
//! is written again in transactions of the same numbers.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde_json::{Value, json};
use simba::{
    LeaseName, StoreOptions,
    backend::{Acquired, NodeLabel, Owner},
    connecting::open_store,
};
use simba_services::{Etcd, MariaDb, Postgres, Redis, ZooKeeper};
use zookeeper_client::{Acls, Client, CreateMode};

use super::{Done, LIMIT, as_of_now, opens_whole, request};
use crate::old::{data, dumped};

#[tokio::test]
async fn postgres_opens_whole() -> Done {
    let server = Postgres::start();
    for commit in dumped() {
        server.create_database(&commit);
        let sql = |text: &str| server.sql(&commit, text);
        drop(sql(&as_of_now(&data(&commit, "postgres.sql"))));

        let is_queued = async || {
            sql("select to_regclass('simba_queue')").trim() == "simba_queue"
                && sql("select count(*) from simba_queue where name = 'held'").trim() != "0"
        };
        opens_whole(&commit, "postgres", &server.url(&commit), is_queued).await?;
    }
    Ok(())
}

/// The functions of 8cd6a83 plan for the table as a connection first sees it, which then is nearly empty.
/// They remain in a store that 0.1.10 has completed, until its owner upgrades it.
#[tokio::test]
async fn many_names_are_acquired_by_the_functions_of_postgres() -> Done {
    let server = Postgres::start_with(&[
        "fsync=off",
        "logging_collector=on",
        "log_directory=plans",
        "log_filename=all",
        "session_preload_libraries=auto_explain",
        "auto_explain.log_min_duration=0",
        "auto_explain.log_analyze=on",
        "auto_explain.log_nested_statements=on",
    ]);
    server.create_database("simba");
    drop(server.sql("simba", &as_of_now(&data("8cd6a83", "postgres.sql"))));
    let script = simba::postgres::schema::sql();
    let start = |part: &str| script.find(part).ok_or("a part of the script");
    let floors = &script[start("-- Token floors.")?..start("-- The fast paths of nodes")?];
    assert_eq!(server.sql("simba", &format!("{floors}{}", &script[start("-- Keyed locks.")?..])), "");
    // Only an installer that has replaced those functions records a revision.
    assert_eq!(server.sql("simba", "delete from simba_meta where key = 'revision'"), "");
    assert_eq!(server.sql("simba", "vacuum analyze"), "");
    // With this parameter it calls the old functions directly.
    let url = format!("{}?broadcast=off", server.url("simba"));
    let store = open_store(&url, &StoreOptions::default().create(false))?;
    let owner = Owner {
        node: NodeLabel::sanitized("new"),
        host: NodeLabel::sanitized("here"),
        pid: 1,
        version: String::new(),
    };
    let session = store.open(LIMIT, &owner, LIMIT).await?.session;
    let names: Vec<_> =
        (0..10_000).map(|n| LeaseName::new(&format!("many-{n}"))).collect::<Result<_, _>>()?;
    std::assert_matches!(
        store.acquire(session, &names, &names, &[], LIMIT).await?.acquired,
        Acquired::Judged { .. }
    );
    let log = server.sql("simba", "select pg_read_file('plans/all')");
    let compared = log.split("Rows Removed by Join Filter: ").skip(1);
    let max = compared.filter_map(|rest| rest.lines().next()?.trim().parse::<u32>().ok()).max();
    assert!(log.contains("simba_acquire"), "no plan was reported");
    assert!(max.is_none_or(|max| max < 1_000_000), "{max:?} pairs of rows were compared in a transaction");
    Ok(())
}

#[tokio::test]
async fn mariadb_opens_whole() -> Done {
    let server = MariaDb::start();
    for commit in dumped() {
        server.create_database(&commit);
        drop(server.sql(&commit, &as_of_now(&data(&commit, "mysql.sql"))));
        // Waiters queue at a named lock of the server, which is not stored.
        opens_whole(&commit, "mysql", &server.url(&commit), async || false).await?;
    }
    Ok(())
}

#[tokio::test]
async fn redis_opens_whole() -> Done {
    let server = Redis::start();
    for commit in dumped() {
        drop(server.cli(&["flushall"]));
        drop(server.cli(&["eval", &as_of_now(&data(&commit, "redis.lua")), "0"]));
        let is_queued = async || server.cli(&["exists", "simba:q:held"]).trim() == "1";
        opens_whole(&commit, "redis", &server.url(), is_queued).await?;
    }
    Ok(())
}

/// Where a commit's keys or nodes are. The oldest one keeps the default.
fn root(commit: &str) -> &str {
    if commit == dumped()[0] { "simba" } else { commit }
}

/// The dump of a commit, below its root.
fn dump(commit: &str, name: &str) -> String {
    // The first `simba` of a line is the start of its key.
    data(commit, name).lines().map(|line| line.replacen("simba", root(commit), 1) + "\n").collect()
}

/// A line of what etcd or ZooKeeper hold.
struct Record<'a> {
    /// The number of the transaction.
    number: i64,
    key: &'a str,
    /// The etcd lease or ZooKeeper session with which the record expires.
    with: Option<&'a str>,
    value: String,
}

fn records(text: &str) -> Vec<Record<'_>> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let read = |line| {
        let (place, value) = str::split_once(line, " =")?;
        let mut words = place.split(' ');
        let number = words.next()?.parse().ok()?;
        let (key, with) = (words.next()?, words.next().and_then(|word| word.strip_prefix('@')));
        Some(Record { number, key, with, value: value.trim_start().replace("\\n", "\n") })
    };
    lines.map(|line| read(line).unwrap_or_else(|| panic!("{line:?} is no record"))).collect()
}

fn sessions<'a>(records: &[Record<'a>]) -> BTreeSet<&'a str> {
    records.iter().filter_map(|record| record.with).collect()
}

/// Calls etcd by its interface for programs without gRPC: a lease can have a number of our choice only there.
pub(super) fn call_etcd(
    server: &Etcd,
    path: &str,
    body: &Value,
) -> Result<Value, Box<dyn std::error::Error>> {
    Ok(serde_json::from_str(&request(server.port(), &format!("POST /v3/{path}"), &body.to_string())?)?)
}

#[tokio::test]
async fn etcd_opens_whole() -> Done {
    let server = Etcd::start();
    let text: String = dumped().iter().map(|commit| dump(commit, "etcd.txt")).collect();
    let records = records(&text);
    let lease = |hex: &str| i64::from_str_radix(hex, 16).expect("a lease");
    for session in sessions(&records) {
        call_etcd(&server, "lease/grant", &json!({ "ID": lease(session).to_string(), "TTL": "3600" }))?;
    }
    let put = |key: &str, value: &str, with: Option<&str>| {
        let [key, value] = [key, value].map(|text| BASE64_STANDARD.encode(text));
        json!({ "requestPut": { "key": key, "value": value, "lease": with.map_or(0, lease).to_string() } })
    };
    for revision in 2..=records.iter().map(|record| record.number).max().ok_or("no record")? {
        let now = records.iter().filter(|record| record.number == revision);
        let mut puts: Vec<Value> = now.map(|record| put(record.key, &record.value, record.with)).collect();
        if puts.is_empty() {
            puts.push(put("other", "", None));
        }
        let answer = call_etcd(&server, "kv/txn", &json!({ "success": puts }))?;
        assert_eq!(answer["header"]["revision"], revision.to_string(), "somebody else writes too");
    }
    for commit in dumped() {
        let root = root(&commit);
        let url = if root == "simba" { server.url() } else { format!("{}/?prefix={root}/", server.url()) };
        let [key, range_end] = ['/', '0'].map(|end| BASE64_STANDARD.encode(format!("{root}//q/held{end}")));
        let queue = json!({ "key": key, "range_end": range_end });
        let is_queued =
            async || call_etcd(&server, "kv/range", &queue).expect("the queue").get("kvs").is_some();
        opens_whole(&commit, "etcd", &url, is_queued).await?;
    }
    Ok(())
}

async fn connect(server: &ZooKeeper) -> Result<Client, zookeeper_client::Error> {
    let address = server.addr().to_string();
    Client::connector().with_session_timeout(Duration::from_secs(3_600)).connect(&address).await
}

/// Writes one dump, and returns the sessions that own its ephemeral nodes. Opening a session takes a zxid, so
/// a dump must begin above their number.
async fn restore(
    server: &ZooKeeper,
    client: &Client,
    recorded: &str,
) -> Result<Vec<Client>, Box<dyn std::error::Error>> {
    // A live session takes the place of each recorded one.
    let mut text = recorded.to_owned();
    let mut owners = BTreeMap::new();
    for session in sessions(&records(recorded)) {
        let owner = connect(server).await?;
        let id = format!("{:016x}", owner.session_id().0);
        text = text.replace(session, &id);
        owners.insert(id, owner);
    }

    let all = Acls::anyone_all();
    client.create("/other", b"", &CreateMode::Persistent.with_acls(all)).await?;
    let mut last = client.set_data("/other", b"", None).await?.mzxid;
    for same in records(&text).chunk_by(|one, next| one.number == next.number) {
        while last + 1 < same[0].number {
            last = client.set_data("/other", b"", None).await?.mzxid;
        }
        let writer = same.iter().find_map(|record| record.with).map_or(client, |id| &owners[id]);
        let mut transaction = writer.new_multi_writer();
        for record in same {
            let mode = if record.with.is_some() { CreateMode::Ephemeral } else { CreateMode::Persistent };
            transaction.add_create(record.key, record.value.as_bytes(), &mode.with_acls(all))?;
        }
        transaction.commit().await?;
        last = writer.check_stat(same[0].key).await?.ok_or("it was made")?.mzxid;
        assert!(last == same[0].number || same[0].number == 1, "somebody else writes too");
    }
    Ok(owners.into_values().collect())
}

#[tokio::test]
async fn zookeeper_opens_whole() -> Done {
    for commit in dumped() {
        let server = ZooKeeper::start();
        let client = connect(&server).await?;
        let _owners = restore(&server, &client, &dump(&commit, "zookeeper.txt")).await?;

        let root = root(&commit);
        let queue = format!("/{root}/lease/held");
        let is_queued = async || !client.list_children(&queue).await.expect("the queue").is_empty();
        opens_whole(&commit, "zookeeper", &server.url().replace("simba", root), is_queued).await?;
    }
    Ok(())
}
