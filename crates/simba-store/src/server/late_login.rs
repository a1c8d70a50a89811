//! Lets a login go on after its call has timed out, so that the next call gets the connection.
//!
//! # The problem
//! A server handles logins in the order of their arrival, and PostgreSQL starts a process for each. If hundreds of clients log in at once, a login waits for
//! longer than a call may take. If each client then gives up and starts another one, the server serves only logins that were given up.
//!
//! # The idea
//! The oldest login goes on. Later calls still start their own, because its way to the server may be cut, and take the first result.
//!
//! # Limits
//! The server may fail while a late connection waits for a call. Then that call fails, and the next one logs in again.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    time::Duration,
};

use simba_backend::{BoxFuture, Failure};
use tokio::{
    runtime::Handle,
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

/// How long a login goes on without its call.
const GOES_ON: Duration = Duration::from_secs(60);

/// How long its connection waits for a call. By default a candidate that has backed off returns within this time.
const WAITS: Duration = Duration::from_secs(15);

type Login<C> = BoxFuture<'static, Result<C, Failure>>;

/// At most one login without a call. It ends when this is dropped.
pub(crate) struct LateLogin<C> {
    task: Mutex<JoinSet<()>>,
    arrival: Arc<Arrival<C>>,
}

impl<C: Send + 'static> LateLogin<C> {
    pub(crate) fn new() -> Self {
        let arrival: Arrival<C> = Arrival { offered: Mutex::default(), came: Notify::new() };
        Self { task: Mutex::default(), arrival: Arc::new(arrival) }
    }

    /// Returns the late connection or the result of `login`, whichever comes first. If this future is dropped, `login` may go on.
    pub(crate) async fn or(&self, login: Login<C>) -> Result<C, Failure> {
        let mut running: RunningLogin<'_, C> =
            RunningLogin { late: self, login: None, runtime: Handle::current() };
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

    fn adopt(&self, login: Login<C>, runtime: &Handle) {
        let mut task: MutexGuard<'_, JoinSet<()>> = lock(&self.task);
        if task.is_empty() || task.try_join_next().is_some() {
            task.spawn_on(Arc::clone(&self.arrival).offer(login), runtime);
        }
    }
}

/// Hands its login over if the call is dropped.
struct RunningLogin<'a, C: Send + 'static> {
    late: &'a LateLogin<C>,
    login: Option<Login<C>>,
    runtime: Handle,
}

impl<C: Send + 'static> Drop for RunningLogin<'_, C> {
    fn drop(&mut self) {
        if let Some(login) = self.login.take() {
            self.late.adopt(login, &self.runtime);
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
    async fn offer(self: Arc<Self>, login: Login<C>) {
        // The next call learns of a failure from its own login.
        let Ok(Ok(connection)) = timeout(GOES_ON, login).await else { return };
        let offered: Arc<Offered<C>> = Arc::new(Mutex::new(Some(connection)));
        *lock(&self.offered) = Arc::downgrade(&offered);
        self.came.notify_one();
        sleep(WAITS).await;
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
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use simba_backend::{Effect, FailureKind};

    /// A call of 5 s whose own login takes so many seconds. That number also stands for the connection.
    async fn call(late: &LateLogin<u64>, seconds: u64) -> Option<u64> {
        let login: Login<u64> = Box::pin(async move {
            sleep(Duration::from_secs(seconds)).await;
            Ok(seconds)
        });
        timeout(Duration::from_secs(5), late.or(login)).await.ok().map(Result::unwrap)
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
        assert!(late.or(Box::pin(async { Err(full) })).await.is_err());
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
