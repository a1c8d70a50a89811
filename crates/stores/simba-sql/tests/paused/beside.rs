//! An application that makes fenced writes under contended keyed locks, in two schemas, beside ordinary
//! transactions.
//!
//! `SIMBA_SOAK_SECONDS` makes it run longer. With `--nocapture` it prints the latency of a keep-alive at the
//! start and at the end.

use std::{
    collections::VecDeque,
    env,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

use simba_sql::fence::Written;
use simba_tck::rig::{Node, PLENTY, again, name, now, wait};

use super::{Connection, Shared, token};

const CONNECTIONS: usize = 16;
const KEYS: usize = 3;
/// Each key protects a row that every term writes, and this many others.
const ROWS: usize = 2_000;

/// Makes transactions until `end`, and returns how many were fenced and how many there were. Each adds 1 to
/// the table `work`.
fn work<C: Connection>(node: &Node, pool: &Mutex<VecDeque<C>>, schema: &str, end: Instant) -> (usize, usize) {
    let count = format!("update {schema}.work set done = done + 1");
    let mut fenced = 0;
    let mut all = 0;

    while now() < end {
        let key = all % KEYS;
        let lease = format!("~account={key}");
        let other = format!("{key}-{}", all * 7 % ROWS);
        let taken = again("an attempt", |limit| node.take(&lease, limit));

        let mut db = pool.lock().expect("no panic").pop_front().expect("a connection for each thread");
        if taken == 0 {
            assert!(db.run(&format!("begin; {count}; commit")), "a connection was terminated");
        } else {
            assert!(db.ensure("ledger", &other));
            assert_eq!(db.write(&other, token(taken)), Some(Written::Accepted));
            db.commit((fenced % 2 == 0).then_some(&lease), &key.to_string(), token(taken), &count);
            fenced += 1;
        }

        pool.lock().expect("no panic").push_back(db);
        if taken > 0 {
            again("a release", |limit| node.release(&lease, taken, limit));
        }
        all += 1;
    }

    (fenced, all)
}

fn median(latencies: &[Duration]) -> Duration {
    let mut sorted = latencies.to_vec();
    sorted.sort_unstable();
    sorted[sorted.len() / 2]
}

pub(crate) fn no_connection_of_a_busy_application_is_terminated<S: Shared>(shared: &S) {
    let seconds = env::var("SIMBA_SOAK_SECONDS").map_or(3, |text| text.parse().expect("a number"));
    let (tenant, schema) = shared.tenant();
    let urls = [shared.url_of("app"), tenant];
    shared.sql("insert into work values (0)");
    let pools = urls.each_ref().map(|url| {
        let mut pool: VecDeque<_> = (0..CONNECTIONS / 2).map(|_| S::connect_to(url)).collect();
        assert!((0..KEYS).all(|key| pool[0].ensure("ledger", &key.to_string())));
        Mutex::new(pool)
    });
    let nodes: Vec<Node> = (0..CONNECTIONS).map(|number| S::node_at(&urls[number % 2])).collect();
    // Only the renewals of owners look for blockers. The same rows get very different tokens in the two
    // schemas.
    for (number, node) in nodes.iter().enumerate() {
        assert_eq!(node.take(&format!("owner-{number}"), PLENTY), Ok(1));
    }
    wait(nodes[1].store.raise_token(&name("~account"), token(1 << 40), PLENTY)).expect("a token");

    let end = now() + Duration::from_secs(seconds);
    let mut latencies = Vec::new();
    let counts: Vec<(usize, usize)> = thread::scope(|scope| {
        let start = |(node, pool)| {
            let schema = &schema;
            scope.spawn(move || work(node, pool, schema, end))
        };
        let workers: Vec<_> = nodes.iter().zip(pools.iter().cycle()).map(start).collect();
        for node in nodes.iter().cycle() {
            let sent = now();
            node.keep_alive(PLENTY).expect("a renewal");
            latencies.push(sent.elapsed());
            if workers.iter().any(|worker| worker.is_finished()) {
                break;
            }
            thread::sleep(Duration::from_millis(50));
        }
        workers.into_iter().map(|worker| worker.join().expect("no failure")).collect()
    });

    let (fenced, all) = counts.iter().fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1));
    assert!(fenced > 0);
    assert_eq!(shared.sql("select done from work"), all.to_string());
    for pool in pools {
        assert!(pool.into_inner().expect("no panic").iter_mut().all(|db| db.run("select 1")));
    }
    let tenth = latencies.len().div_ceil(10);
    let [first, last] = [&latencies[..tenth], &latencies[latencies.len() - tenth..]].map(median);
    eprintln!(
        "{all} transactions, {fenced} fenced; a keep-alive took {first:?} at the start, and {last:?} at the end"
    );
}
