//! Lets a login go on after its call has timed out, so that the next call gets the connection.
//!
//! # The problem
//! A server handles logins in the order of their arrival, and PostgreSQL starts a process for each. If
//! hundreds of clients log in at once, a login waits for longer than a call may take. If each client then
//! gives up and starts another one, the server serves only logins that were given up.
//!
//! # The idea
//! The oldest login goes on. While the server answers renewals and no other login is quicker, later calls
//! wait for that one. Otherwise its way to the server may be cut, so they start their own, and take the first
//! result.
//!
//! # Limits
//! A single login that hangs while the server answers renewals delays the calls of its connection for 30 s.
//!
//! The server may fail while a late connection waits for a call. Then that call fails, and the next one logs
//! in again.

use std::{
    future::pending,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use simba_backend::{BoxFuture, Failure};
use tokio::{
    runtime::Handle,
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{
    call::Deadline,
    line::{Line, LoginStart},
};

/// How long a login goes on without its call.
const GOES_ON: Duration = Duration::from_secs(60);

/// How long calls rely on it. A load balancer may have sent it to a dead server.
const TRUSTED: Duration = Duration::from_secs(30);

/// How long its connection waits for a call. By default a candidate that has backed off returns within this
/// time.
pub(super) const WAITS: Duration = Duration::from_secs(15);

type Login<C> = BoxFuture<'static, Result<C, Failure>>;

/// At most one login without a call. It ends when this is dropped.
pub(crate) struct LateLogin<C> {
    task: Mutex<JoinSet<()>>,
    /// How that login began, and until when calls rely on it.
    start: Mutex<Option<(LoginStart, Deadline)>>,
    arrival: Arc<Arrival<C>>,
}

impl<C: Send + 'static> LateLogin<C> {
    pub(crate) fn new() -> Self {
        let arrival: Arrival<C> = Arrival { offered: Mutex::default(), came: Notify::new() };
        Self { task: Mutex::default(), start: Mutex::default(), arrival: Arc::new(arrival) }
    }

    /// Whether the late login seems to wait in the server's queue, where another one would only wait behind
    /// it.
    fn is_queued(&self, line: &Line) -> bool {
        let mut task: MutexGuard<'_, JoinSet<()>> = lock(&self.task);
        let is_running: bool = task.try_join_next().is_none() && !task.is_empty();
        is_running
            && lock(&self.start)
                .is_some_and(|(start, trusted)| line.is_queued(start) && !trusted.left().is_zero())
    }

    /// Returns the late connection or the result of `login`, whichever comes first. If this future is
    /// dropped, `login` may go on.
    pub(crate) async fn or(&self, login: Login<C>, line: &Line, deadline: Deadline) -> Result<C, Failure> {
        if self.is_queued(line) {
            // With less time the call would probably time out, which closes the connection. The next call
            // gets it instead.
            let Ok(connection) = timeout(deadline.left() / 2, self.arrival.next()).await else {
                return pending().await;
            };
            *lock(&self.task) = JoinSet::new();
            return Ok(connection);
        }
        let start = (line.login_starts(), Deadline::after(TRUSTED));
        let mut running: RunningLogin<'_, C> =
            RunningLogin { late: self, login: None, start, runtime: Handle::current() };
        let first: Result<C, Failure> = tokio::select! {
            biased;
            connection = self.arrival.next() => Ok(connection),
            result = running.login.insert(login) => result,
        };
        running.login = None;
        if first.is_ok() {
            *lock(&self.task) = JoinSet::new();
        }
        first
    }

    /// Gives an open connection to a call that needs one within this time, in place of a login.
    pub(crate) fn offer(&self, connection: C, waits: Duration) {
        let mut task: JoinSet<()> = JoinSet::new();
        task.spawn(self.arrival.offer(connection, waits));
        *lock(&self.task) = task;
        *lock(&self.start) = None;
    }

    fn adopt(&self, login: Login<C>, start: (LoginStart, Deadline), runtime: &Handle) {
        let mut task: MutexGuard<'_, JoinSet<()>> = lock(&self.task);
        if task.is_empty() || task.try_join_next().is_some() {
            task.spawn_on(Arc::clone(&self.arrival).finish(login), runtime);
            *lock(&self.start) = Some(start);
        }
    }
}

/// Hands its login over if the call is dropped.
struct RunningLogin<'a, C: Send + 'static> {
    late: &'a LateLogin<C>,
    login: Option<Login<C>>,
    start: (LoginStart, Deadline),
    runtime: Handle,
}

impl<C: Send + 'static> Drop for RunningLogin<'_, C> {
    fn drop(&mut self) {
        if let Some(login) = self.login.take() {
            self.late.adopt(login, self.start, &self.runtime);
        }
    }
}

type Offered<C> = Mutex<Option<C>>;

/// Where a late connection waits for a call.
struct Arrival<C> {
    /// Weak, so that the connection ends with the task that offers it.
    offered: Mutex<Weak<Offered<C>>>,
    came: Notify,
}

impl<C> Arrival<C> {
    async fn finish(self: Arc<Self>, login: Login<C>) {
        // The next call learns of a failure from its own login.
        let Ok(Ok(connection)) = timeout(GOES_ON, login).await else { return };
        self.offer(connection, WAITS).await;
    }

    /// The offer begins at once, and ends with the future.
    fn offer(&self, connection: C, waits: Duration) -> impl Future<Output = ()> + use<C> {
        let offered: Arc<Offered<C>> = Arc::new(Mutex::new(Some(connection)));
        *lock(&self.offered) = Arc::downgrade(&offered);
        self.came.notify_one();
        async move {
            sleep(waits).await;
            drop(offered);
        }
    }

    async fn next(&self) -> C {
        loop {
            if let Some(connection) = self.take() {
                return connection;
            }
            self.came.notified().await;
        }
    }

    fn take(&self) -> Option<C> {
        let offered: Arc<Offered<C>> = lock(&self.offered).upgrade()?;
        lock(&offered).take()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_backend::{Effect, FailureKind};

    const LIMIT: Duration = Duration::from_secs(5);

    /// A call of 5 s whose own login takes so many seconds. That number also stands for the connection.
    async fn call(late: &LateLogin<u64>, seconds: u64) -> Option<u64> {
        call_on(&Line::default(), late, seconds).await
    }

    async fn call_on(line: &Line, late: &LateLogin<u64>, seconds: u64) -> Option<u64> {
        let login: Login<u64> = Box::pin(async move {
            sleep(Duration::from_secs(seconds)).await;
            Ok(seconds)
        });
        timeout(LIMIT, late.or(login, line, Deadline::after(LIMIT))).await.ok().map(Result::unwrap)
    }

    /// A login that takes so many seconds has outlived its call, and the server has answered a renewal since.
    async fn queued(seconds: u64) -> (Line, LateLogin<u64>) {
        let (line, late) = (Line::default(), LateLogin::new());
        assert_eq!(call_on(&line, &late, seconds).await, None);
        line.renew(LIMIT, async |_| Ok(()), async |_| Ok(())).await.unwrap();
        (line, late)
    }

    #[tokio::test(start_paused = true)]
    async fn calls_wait_for_a_queued_login_and_keep_half_of_their_time() {
        let (line, late) = queued(12).await;
        assert_eq!([call_on(&line, &late, 1).await, call_on(&line, &late, 1).await], [None, Some(12)]);
        let (line, late) = queued(9).await;
        assert_eq!([call_on(&line, &late, 1).await, call_on(&line, &late, 1).await], [None, Some(9)]);
    }

    #[tokio::test(start_paused = true)]
    async fn calls_do_not_wait_for_a_login_that_was_overtaken_or_hangs() {
        let (line, late) = queued(3_600).await;
        line.log_in(async { Ok(()) }).await.unwrap();
        assert_eq!(call_on(&line, &late, 1).await, Some(1));
        let (line, late) = queued(3_600).await;
        sleep(TRUSTED.saturating_sub(LIMIT)).await;
        assert_eq!(call_on(&line, &late, 1).await, Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_later_call_gets_the_oldest_login() {
        let late: LateLogin<u64> = LateLogin::new();
        for _ in 0..2 {
            assert_eq!(
                [call(&late, 12).await, call(&late, 13).await, call(&late, 14).await],
                [None, None, Some(12)]
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_quicker_login_ends_the_late_one() {
        let late: LateLogin<u64> = LateLogin::new();
        assert_eq!(
            [call(&late, 8).await, call(&late, 1).await, call(&late, 4).await],
            [None, Some(1), Some(4)]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_login_leaves_the_late_one() {
        let late: LateLogin<u64> = LateLogin::new();
        assert_eq!(call(&late, 6).await, None);
        let full: Failure = Failure::new(FailureKind::Busy, Effect::None, "too many clients");
        assert!(
            late.or(Box::pin(async { Err(full) }), &Line::default(), Deadline::after(LIMIT)).await.is_err()
        );
        sleep(WAITS / 2).await;
        assert_eq!(call(&late, 7).await, Some(6));
    }

    #[tokio::test(start_paused = true)]
    async fn a_late_login_ends_if_it_hangs_or_no_call_comes() {
        for (seconds, ends_within) in [(3_600, GOES_ON), (6, WAITS)] {
            let late: LateLogin<u64> = LateLogin::new();
            assert_eq!(call(&late, seconds).await, None);
            sleep(ends_within + Duration::from_secs(2)).await;
            assert_eq!([call(&late, 7).await, call(&late, 8).await], [None, Some(7)]);
        }
    }
}
