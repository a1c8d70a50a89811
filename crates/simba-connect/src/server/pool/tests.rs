//! Calls on a pool, in virtual time. `tests/simulation` has the faults of servers.

use std::{future::pending, sync::atomic::Ordering};

use tokio::{sync::Mutex, time::sleep};

use super::*;
use crate::no_answer;

const LIMIT: Duration = Duration::from_secs(5);

/// A server whose login takes this many milliseconds.
struct Server(Link, u64);

impl Connector for Server {
    type Connection = ();
    type Error = Failure;

    fn link(&self) -> &Link {
        &self.0
    }

    fn shown(&self) -> String {
        "server".into()
    }

    async fn connect(&self) -> Result<(), Failure> {
        sleep(Duration::from_millis(self.1)).await;
        Ok(())
    }

    fn failed(&self, error: Failure) -> (Failure, bool) {
        (error, false)
    }
}

/// Which calls succeed, if they take so many milliseconds and are `pause` apart.
async fn succeed<const N: usize>(login: u64, calls: [u64; N], pause: Duration) -> Vec<bool> {
    let pool = Pool::new(&Arc::new(Server(Link::default(), login)), Stays::Briefly);
    let mut results = Vec::new();
    for millis in calls {
        let deadline = Deadline::after(LIMIT);
        let call = async {
            let open = pool.checkout(deadline).await?;
            sleep(Duration::from_millis(millis)).await;
            open.finish(Ok(Ok(())))
        };
        // The driver drops a call at its limit.
        results.push(matches!(timeout(LIMIT, call).await, Ok(Ok(()))));
        sleep(pause).await;
    }
    results
}

// Guarantee: A node on a slow link recovers from a lost connection, even if a login and a call do not fit
// one timeout.
#[tokio::test(start_paused = true)]
async fn calls_that_fit_their_limit_only_without_a_login_succeed_in_the_end() {
    for pause in [Duration::ZERO, LIMIT] {
        assert_eq!(succeed(2_000, [4_000; 4], pause).await, [false, false, true, true]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_login_costs_no_call_if_it_is_fast_or_the_last_call_was_answered() {
    assert_eq!(succeed(100, [9_000, 9_000, 10], Duration::ZERO).await, [false, false, true]);
    assert_eq!(succeed(2_000, [10; 3], Duration::from_secs(600)).await, [true; 3]);
}

/// A server that numbers its connections, and accepts so many. Each connection runs one call at a time.
struct Sql(Link, std::sync::atomic::AtomicU32, u32);

impl Connector for Sql {
    type Connection = Arc<Mutex<u32>>;
    type Error = Failure;

    fn link(&self) -> &Link {
        &self.0
    }

    fn shown(&self) -> String {
        "server".into()
    }

    async fn connect(&self) -> Result<Self::Connection, Failure> {
        let number = Some(self.1.fetch_add(1, Ordering::Relaxed)).filter(|number| *number < self.2);
        Ok(Arc::new(Mutex::new(number.ok_or_else(|| no_answer("full", Effect::None))?)))
    }

    fn failed(&self, error: Failure) -> (Failure, bool) {
        (error, false)
    }
}

/// Makes calls, each with its start and its duration in milliseconds. Returns the connections that have
/// answered.
async fn pipelined<const N: usize>(connections: u32, calls: [(u64, u64); N]) -> Vec<Option<u32>> {
    let pool = &Pool::with_spare(&Arc::new(Sql(Link::default(), 0.into(), connections)));
    let call = |(start, takes)| async move {
        sleep(Duration::from_millis(start)).await;
        let mut open = pool.checkout(Deadline::after(LIMIT)).await.ok()?;
        open.pipeline();
        let run = async {
            let number = open.lock().await;
            sleep(Duration::from_millis(takes)).await;
            Ok(*number)
        };
        let outcome = timeout(LIMIT, run).await;
        open.finish(outcome).ok()
    };
    futures_util::future::join_all(calls.map(call)).await
}

#[tokio::test(start_paused = true)]
async fn a_timeout_retires_the_connection_and_fails_no_other_call() {
    assert_eq!(pipelined(9, [(0, 9_000), (100, 1), (6_000, 1)]).await, [None, Some(0), Some(1)]);
}

#[tokio::test(start_paused = true)]
async fn calls_pass_a_stalled_connection_unless_the_server_is_full() {
    let calls = [(0, 3_000), (1_000, 1), (4_000, 1)];
    assert_eq!(pipelined(9, calls).await, [Some(0), Some(1), Some(0)]);
    assert_eq!(pipelined(1, calls).await, [Some(0); 3]);
}

#[tokio::test(start_paused = true)]
async fn the_call_behind_a_late_keep_alive_gets_the_connection_of_the_hedge() {
    let pool = Pool::new(&Arc::new(Sql(Link::default(), 0.into(), 2)), Stays::Long);
    let call = |pool: Pool<Sql>, limit| async move {
        let open = pool.checkout(Deadline::after(limit)).await?;
        let number @ 1.. = *open.lock().await else { return pending().await };
        open.finish(Ok(Ok(number)))
    };
    let (renewed, behind) = tokio::join!(pool.hedged(LIMIT, call), call(pool.clone(), LIMIT));
    assert_eq!((renewed.ok(), behind.ok()), (Some(1), Some(1)));
}

/// Logins and replies take 3 s, so each renewal is late, and is answered before its hedge has a connection.
#[tokio::test(start_paused = true)]
async fn a_needless_slow_login_delays_the_next_hedge() {
    let pool = Pool::new(&Arc::new(Server(Link::default(), 3_000)), Stays::Long);
    pool.checkout(Deadline::after(LIMIT)).await.unwrap().finish(Ok(Ok(()))).unwrap();
    let call = |pool: Pool<Server>, limit| async move {
        let open = pool.checkout(Deadline::after(limit)).await?;
        sleep(Duration::from_secs(3)).await;
        open.finish(Ok(Ok(())))
    };

    let mut has_logged_in = Vec::new();
    for _ in 0..4 {
        pool.hedged(LIMIT, call).await.unwrap();
        has_logged_in.push(pool.connector().link().line.is_logging_in());
        sleep(Duration::from_secs(3)).await;
    }
    assert_eq!(has_logged_in, [true, false, false, true]);
}
