//! The example with a keyed lock per request: neither the store nor the process grows with the number of
//! keys.
#![expect(clippy::print_stdout, reason = "the sizes are the result of the long runs")]

#[expect(dead_code, reason = "the tests call the routes without the server of `main`")]
#[path = "../examples/keyed_accounts.rs"]
mod example;

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use simba::{Simba, Timing};
use simba_services::{Postgres, Redis};
use tower::ServiceExt;

const TASKS: u64 = 50;
const ROUNDS: u64 = 20;

/// PostgreSQL removes many dead index entries without a vacuum, so an index reaches its full size only after
/// several cycles.
const SETTLING_ROUNDS: usize = 8;

/// The resident memory of this process, in kilobytes.
fn resident() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok()).expect("a size")
}

/// Requests `keys` different accounts. `size` returns the store's records and bytes.
fn stays_flat(url: &str, keys: u64, size: impl Fn() -> (u64, u64)) {
    // The memory is that of the whole process.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let timing = Timing::builder()
        .lease(Duration::from_secs(600))
        .renew(Duration::from_secs(30))
        .build()
        .expect("a timing");
    let simba = Simba::builder_from_url(url).expect("a URL").timing(timing).build().expect("a client");
    let app = example::app(simba.clone());

    let round = |round: u64| {
        let mut tasks = tokio::task::JoinSet::new();
        for task in 0..TASKS {
            let app = app.clone();
            let requests = async move {
                for n in 0..keys / ROUNDS / TASKS {
                    // Accounts come in no order.
                    let account = ((round * TASKS + task) * keys + n).wrapping_mul(0x9e37_79b9_7f4a_7c15);
                    let request =
                        Request::post(format!("/accounts/{account:x}@example.com/pay")).body(Body::empty());
                    let response =
                        app.clone().oneshot(request.expect("a request")).await.expect("a response");
                    assert_eq!(response.status(), StatusCode::OK);
                }
            };
            tasks.spawn_on(requests, runtime.handle());
        }
        runtime.block_on(tasks.join_all());

        let (records, bytes) = size();
        let memory = resident();
        println!(
            "{} keys: {records} records, {bytes} bytes in the store, {memory} kB of memory",
            (round + 1) * keys / ROUNDS
        );
        (records, bytes, memory)
    };

    let sizes: Vec<_> = (0..ROUNDS).map(round).collect();
    runtime.block_on(simba.close());

    let (records, ..) = sizes[0];
    let (_, bytes, memory) = sizes[SETTLING_ROUNDS - 1];
    let (last_records, last_bytes, last_memory) = sizes[sizes.len() - 1];
    assert_eq!(last_records, records, "{sizes:?}");
    // A record of each key would take more than 100 bytes. Buffers and caches are full only after some
    // thousand keys.
    let max = 10 * keys;
    assert!(keys < 50_000 || last_bytes <= bytes + max && last_memory <= memory + max / 1_000, "{sizes:?}");
}

fn redis(keys: u64) {
    let server = Redis::start();
    let number = |command: &[&str]| server.cli(command).parse::<u64>().expect("a number");
    stays_flat(&server.url(), keys, || {
        let all = server.cli(&["keys", "*"]);
        let sum = |command: &[&str]| all.lines().map(|key| number(&[command, &[key]].concat())).sum::<u64>();
        // One field says when the next sweep is due.
        let fields = all
            .lines()
            .flat_map(|key| server.cli(&["hkeys", key]).lines().map(str::to_owned).collect::<Vec<_>>());
        (fields.filter(|field| field != "=sweep").count() as u64, sum(&["memory", "usage"]))
    });
}

fn postgres(keys: u64) {
    let server = Postgres::start_with(&["fsync=off"]);
    let number = |sql: &str| server.sql("postgres", sql).parse::<u64>().expect("a number");
    stays_flat(&server.url("postgres"), keys, || {
        // Autovacuum does this about once a minute.
        assert_eq!(
            server.sql("postgres", "vacuum simba_lease, simba_queue, simba_session, simba_key_count"),
            ""
        );
        let rows = number("select (select count(*) from simba_lease) + (select count(*) from simba_queue)");
        (
            rows,
            number(
                "select sum(pg_total_relation_size(oid)) from pg_class where relname like 'simba%' and relkind = 'r'",
            ),
        )
    });
}

#[test]
fn no_key_stays_on_redis() {
    redis(1_000);
}

#[test]
fn no_key_stays_on_postgres() {
    postgres(1_000);
}

#[test]
fn thorough_100_000_keys_on_redis() {
    redis(100_000);
}

#[test]
fn thorough_100_000_keys_on_postgres() {
    postgres(100_000);
}
