//! Runs the logins that the policy of each address allows, each in a task of its own.

use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    fmt,
    future::Future,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    ops::{Deref, DerefMut},
    panic::AssertUnwindSafe,
    sync::{Arc, Weak},
    time::Duration,
};

use futures_util::FutureExt;
use parking_lot::Mutex;
use simba_backend::{BoxFuture, Failure};
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, sleep, timeout},
};

use super::{
    demand::{Demand, Purpose},
    policy::{Id, MAX_CHEAP_LOGIN_TIMEOUT, MAX_LOGIN_TIMEOUT, Policy, Step},
};
use crate::{
    panic::driver_panicked,
    server::call::{now, wait_until},
};

type AnyConnection = Box<dyn Any + Send>;
type Login = BoxFuture<'static, Result<AnyConnection, Failure>>;

/// Limits a node to three connections to each address, and to one login in progress.
#[derive(Default)]
pub struct Dialer {
    servers: AssertUnwindSafe<Mutex<BTreeMap<String, Arc<Server>>>>,
    has_cheap_logins: bool,
}

/// One address. Its login and its unused connections close when it is dropped.
struct Server {
    policy: Mutex<Policy<AnyConnection>>,
    changed: Notify,
    /// Dropping this abandons the login in progress.
    login: Mutex<Option<oneshot::Sender<()>>>,
    known_since: Instant,
}

impl Dialer {
    pub(crate) fn with_cheap_logins() -> Self {
        Self { has_cheap_logins: true, ..Self::default() }
    }

    /// Returns the result of `login`, or of another caller's login to `address` with the same type of result.
    /// It never times out. If this future is dropped, the login continues, and serves the next caller.
    ///
    /// A login must last until the server has answered something, and must limit its TCP connect to
    /// [`TCP_CONNECT`](crate::TCP_CONNECT).
    ///
    /// # Errors
    /// The failure of the login. During the backoff after a refusal, that refusal.
    pub async fn log_in<T, F>(
        &self,
        address: String,
        demand: Demand,
        login: impl Fn() -> F + Sync,
    ) -> Result<Counted<T>, Failure>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let erased = || -> Login {
            let login = Box::pin(login());
            Box::pin(async move { Ok(Box::new(login.await?) as AnyConnection) })
        };

        let max_login_timeout =
            if self.has_cheap_logins { MAX_CHEAP_LOGIN_TIMEOUT } else { MAX_LOGIN_TIMEOUT };
        let server =
            Arc::clone(self.servers.lock().entry(address).or_insert_with(|| Server::new(max_login_timeout)));
        let counted = server.serve(TypeId::of::<T>(), demand, &erased).await?;
        Ok(counted.map(|any| *any.downcast().expect("the policy compares the types")))
    }

    /// Lets a renewal replace the logins that are silent now, within the limit on logins. It implements
    /// [`Backend::redial`](simba_backend::Backend::redial).
    pub fn redial(&self) {
        for server in self.servers.lock().values() {
            server.policy.lock().redial(now());
            server.changed.notify_waiters();
        }
    }

    pub(crate) fn is_logging_in(&self) -> bool {
        self.servers.lock().values().any(|server| server.policy.lock().is_logging_in())
    }
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.servers.lock().keys()).finish()
    }
}

impl Server {
    fn new(max_login_timeout: Duration) -> Arc<Self> {
        let policy = Mutex::new(Policy::new(max_login_timeout));
        Arc::new(Self { policy, changed: Notify::new(), login: Mutex::default(), known_since: now() })
    }

    async fn serve(
        self: &Arc<Self>,
        kind: TypeId,
        demand: Demand,
        login: &(dyn Fn() -> Login + Sync),
    ) -> Result<Counted<AnyConnection>, Failure> {
        let request = self.policy.lock().request(kind, demand);
        let _request = self.on_drop(End::Request(request));

        loop {
            let changed = self.changed.notified();
            let step = self.policy.lock().step(request, now());
            match step {
                Step::Take(finished) => {
                    return Ok(Counted {
                        connection: finished.connection,
                        logged_in_at: finished.at,
                        login_took: finished.took,
                        place: Arc::new(self.on_drop(End::Connection(demand.purpose))),
                    });
                }
                Step::LogIn(id) => self.start(id, login()),
                Step::Fail(failure) => return Err(failure),
                Step::Wait(until) => wait_until(until, changed).await,
            }
        }
    }

    fn start(self: &Arc<Self>, id: Id, login: Login) {
        let (wanted, abandoned) = oneshot::channel();
        *self.login.lock() = Some(wanted);
        self.changed.notify_waiters();

        // A panic must count as a refusal. If the login only ended, its callers would start the next at once.
        let caught = AssertUnwindSafe(login).catch_unwind();
        let login = caught.map(|result| result.unwrap_or_else(|panic| Err(driver_panicked(&panic))));

        // The policy also learns of a task whose runtime stops.
        let end = self.on_drop(End::Login(id));
        let max_login_timeout = self.policy.lock().max_login_timeout;
        tokio::spawn(async move {
            let result = tokio::select! {
                biased;
                _ = abandoned => return,
                result = timeout(max_login_timeout, login) => result,
            };
            let Ok(result) = result else { return };

            let waits = end.server.upgrade().map(|server| server.finish(id, result));
            sleep(waits.unwrap_or_default()).await;
            drop(end);
        });
    }

    /// Returns how long the connection waits for a caller.
    fn finish(&self, id: Id, result: Result<AnyConnection, Failure>) -> Duration {
        let waits = match result {
            Ok(connection) => self.policy.lock().succeeded(id, connection, now()),
            Err(failure) => {
                self.policy.lock().failed(id, failure, self.jitter(), now());
                Duration::ZERO
            }
        };

        self.changed.notify_waiters();
        waits
    }

    /// The nanoseconds differ among real nodes, and repeat in a simulation.
    fn jitter(&self) -> u8 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one(now() - self.known_since).to_le_bytes()[0]
    }

    fn on_drop(self: &Arc<Self>, end: End) -> ReportOnDrop {
        ReportOnDrop { server: Arc::downgrade(self), end }
    }
}

#[derive(Debug)]
enum End {
    Request(Id),
    Login(Id),
    Connection(Purpose),
}

#[derive(Debug)]
struct ReportOnDrop {
    server: Weak<Server>,
    end: End,
}

impl Drop for ReportOnDrop {
    fn drop(&mut self) {
        let Some(server) = self.server.upgrade() else { return };

        match self.end {
            End::Request(id) => server.policy.lock().withdraw(id),
            End::Login(id) => server.policy.lock().forget(id, now()),
            End::Connection(purpose) => server.policy.lock().closed(purpose),
        }
        server.changed.notify_waiters();
    }
}

/// A connection that counts towards the limit of its address until its last clone is dropped.
#[derive(Clone, Debug)]
pub struct Counted<T> {
    connection: T,
    pub(crate) logged_in_at: Instant,
    pub(crate) login_took: Duration,
    place: Arc<ReportOnDrop>,
}

impl<T> Counted<T> {
    /// Wraps or converts the connection.
    pub fn map<U>(self, convert: impl FnOnce(T) -> U) -> Counted<U> {
        let Self { connection, logged_in_at, login_took, place } = self;
        Counted { connection: convert(connection), logged_in_at, login_took, place }
    }

    /// Stops counting, for a login that has asked a question and closed its connection.
    pub fn into_answer(self) -> T {
        self.connection
    }
}

impl<T> Deref for Counted<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.connection
    }
}

impl<T> DerefMut for Counted<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.connection
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use simba_backend::FailureKind;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_login_that_panics_fails_its_calls_and_backs_off() {
        let dialer = Dialer::default();
        let logins = AtomicU32::new(0);
        let login = || {
            assert_eq!(logins.fetch_add(1, Relaxed), 0, "a second login");
            async { panic!("message too long") }
        };

        for _ in 0..2 {
            // A call with more time would wait out the backoff.
            let demand = Demand::new(Purpose::Call, Duration::from_millis(1));
            let failure = dialer.log_in::<(), _>("db".into(), demand, login).await.unwrap_err();

            assert_eq!(failure.kind, FailureKind::Unsuitable);
            assert!(failure.message.contains("message too long"), "{failure}");
        }
    }
}
