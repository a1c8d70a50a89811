//! Crowded locks on MariaDB, which announces no releases.

use crate::machine::wait;
use crate::support::{millis, secs};
use simba::Simba;
use simba::mysql::mysql_async::{Conn, prelude::Queryable};
use simba_services::MariaDb;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use tokio::task::JoinSet;

const CLIENTS: usize = 5;

fn database() -> (MariaDb, String) {
    let server = MariaDb::start();
    server.create_database("crowd");
    let url: String = server.url("crowd");
    (server, url)
}

/// Each client takes the lock again and again, until `has_enough` says so for its number and the owners so far.
async fn compete(url: &str, has_enough: fn(usize, &[usize]) -> bool) {
    let (owners, is_held) = (Arc::<Mutex<Vec<usize>>>::default(), Arc::<AtomicBool>::default());
    let mut clients: JoinSet<()> = JoinSet::new();
    for number in 0..CLIENTS {
        let simba = Simba::connect(url).await.unwrap();
        simba.ready(secs(30)).await.unwrap();
        let (owners, is_held) = (Arc::clone(&owners), Arc::clone(&is_held));
        clients.spawn(async move {
            let lock = simba.lock("job").unwrap();
            while !has_enough(number, &owners.lock().unwrap()) {
                let held = lock.acquire().wait(secs(12)).await.unwrap();
                assert!(!is_held.swap(true, Ordering::SeqCst), "two owners");
                owners.lock().unwrap().push(number);
                tokio::time::sleep(millis(5)).await;
                is_held.store(false, Ordering::SeqCst);
                held.release().await.unwrap();
            }
            simba.close().await;
        });
    }
    clients.join_all().await;
}

#[test]
fn clients_take_turns_at_a_crowded_lock() {
    let (_server, url) = database();
    // Ten rounds in a row, in each of which every client has one turn.
    wait(compete(&url, |_, owners| {
        let is_round = |round: &[usize]| (0..CLIENTS).all(|client| round.contains(&client));
        let is_fair = owners.windows(10 * CLIENTS).any(|turns| turns.windows(CLIENTS).all(is_round));
        assert!(is_fair || owners.len() < 2_000, "{owners:?}");
        is_fair
    }));
}

/// It takes the half of a wait, which the clients spend at the turnstile.
#[test]
fn a_stuck_turnstile_keeps_no_client_from_a_free_lock() {
    let (_server, url) = database();
    wait(async {
        let mut person = Conn::from_url(&url).await.unwrap();
        person.query_drop("do get_lock(concat('simba_', sha2('crowd job', 224)), 0)").await.unwrap();
        // The first client goes on until the others have met it.
        compete(
            &url,
            |client, owners| if client == 0 { owners.len() > 150 } else { owners.contains(&client) },
        )
        .await;
    });
}
