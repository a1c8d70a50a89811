//! A pool of one connection, which serves one call at a time and is opened when a call needs it.
//!
//! A call checks the connection out, and returns it only when it has finished. A call that is dropped or times out closes its
//! connection. So no call reads the late answer of another, and the next one looks for the primary again.
//!
//! A store supplies a [`Connector`]. The pool queues calls, closes idle connections, notices half-open ones, hedges
//! keep-alives, lets slow logins finish, and keeps all connections on one primary.
//!
//! On a slow link a call may fit its limit only without a login. Then one timeout would cause the next, forever. So if a call got no reply
//! after a slow login, the next slow login leaves its connection to the call after it.

use std::{
    future::Future,
    ops::{Deref, DerefMut},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind};
use tokio::time::{error::Elapsed, timeout, timeout_at};

use super::{
    call::Deadline,
    failure::no_answer,
    hosts::Hosts,
    kept::{Kept, KeptGuard, Stays},
    late_login::{LateLogin, WAITS},
    line::Line,
    primary::Primary,
};

/// What all connections of a store share.
#[derive(Debug, Default)]
pub struct Link {
    /// Whether old connections may be half-open.
    pub line: Arc<Line>,
    /// Which host to try first.
    pub hosts: Hosts,
    /// Which server the connections lead to.
    pub primary: Primary,
}

/// What is a store's own about its connections.
pub trait Connector: Send + Sync + 'static {
    /// A connection that closes when it is dropped.
    type Connection: Send + 'static;
    /// The driver's error.
    type Error;

    /// The state that the connections share.
    fn link(&self) -> &Link;

    /// The store, as messages name it.
    fn shown(&self) -> String;

    /// Logs in to a server that can serve calls, with [`Hosts::dial`]. It needs no timeout.
    fn connect(&self) -> impl Future<Output = Result<Self::Connection, Failure>> + Send;

    /// What distinguishes the connection's primary from other servers; `None` if any server of the store will do.
    fn primary(_connection: &Self::Connection) -> Option<&str> {
        None
    }

    /// Whether the server has left a connection open that was idle for this time.
    fn is_open(_connection: &mut Self::Connection, _idle: Duration) -> impl Future<Output = bool> + Send {
        std::future::ready(true)
    }

    /// Translates the error of a call. Also returns whether the connection can be used again.
    fn failed(&self, error: Self::Error) -> (Failure, bool);

    /// The failure of a call that has reached its limit.
    fn timed_out(&self, effect: Effect) -> Failure {
        no_answer(self.shown(), effect)
    }
}

/// The connection for one kind of calls. Clones share it.
#[derive(Debug)]
pub struct Pool<C: Connector>(Arc<Inner<C>>);

struct Inner<C: Connector> {
    connector: Arc<C>,
    kept: Kept<Open<C::Connection>>,
    late_login: LateLogin<Open<C::Connection>>,
    /// Whether no call has got a reply since the last slow login.
    is_unanswered: AtomicBool,
}

impl<C: Connector> std::fmt::Debug for Inner<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.connector.shown())
    }
}

#[derive(Debug)]
struct Open<T> {
    connection: T,
    epoch: u64,
}

impl<C: Connector> Clone for Pool<C> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<C: Connector> Pool<C> {
    /// A pool without a connection.
    pub fn new(connector: &Arc<C>, stays: Stays) -> Self {
        let kept = Kept::new(&connector.link().line, stays);
        Self(Arc::new(Inner {
            connector: Arc::clone(connector),
            kept,
            late_login: LateLogin::new(),
            is_unanswered: AtomicBool::new(false),
        }))
    }

    /// The connector.
    #[must_use]
    pub fn connector(&self) -> &Arc<C> {
        &self.0.connector
    }

    /// Whether no call runs on the connection.
    #[must_use]
    pub fn is_free(&self) -> bool {
        self.0.kept.try_lock().is_some()
    }

    /// Waits for the connection, or opens one.
    ///
    /// # Errors
    /// A failure without effect.
    pub async fn checkout(&self, deadline: Deadline) -> Result<Checkout<'_, C>, Failure> {
        let (connector, is_unanswered) = (&*self.0.connector, &self.0.is_unanswered);
        let guard = timeout_at(deadline.0, self.0.kept.lock()).await;
        let mut guard = guard.map_err(|_| connector.timed_out(Effect::None))?;
        if let Some(mut open) = guard.take().filter(|open| open.epoch == connector.link().primary.epoch())
            // Half of the time remains for another connection.
            && timeout(deadline.left() / 2, C::is_open(&mut open.connection, guard.pause())).await == Ok(true)
        {
            return Ok(Checkout { connector, is_unanswered, guard, open });
        }
        let before: Duration = deadline.left();
        // In a box, because every call would carry its size.
        let open = Box::pin(self.connect(deadline)).await?;
        let was_slow: bool = deadline.left() < before - before / 8;
        if was_slow && is_unanswered.fetch_not(Ordering::Relaxed) {
            guard.expect_call(WAITS);
            guard.put(open);
            return Err(connector.timed_out(Effect::None));
        }
        Ok(Checkout { connector, is_unanswered, guard, open })
    }

    async fn connect(&self, deadline: Deadline) -> Result<Open<C::Connection>, Failure> {
        let (connector, own) = (&*self.0.connector, Arc::clone(&self.0.connector));
        let Link { hosts, primary, line } = connector.link();
        let epoch = primary.epoch();
        let login =
            Box::pin(
                async move { Ok(Open { connection: own.link().line.log_in(own.connect()).await?, epoch }) },
            );
        let late = |_| hosts.take_refusal().unwrap_or_else(|| connector.timed_out(Effect::None));
        let mut open = tokio::select! {
            biased;
            open = timeout_at(deadline.0, self.0.late_login.or(login, line, deadline)) => open.map_err(late)??,
            // A silent host must not hide a wrong password. If it is only slow, the next call gets its login.
            refusal = hosts.final_refusal() => return Err(refusal),
        };
        if let Some(server) = C::primary(&open.connection) {
            open.epoch = primary.found(open.epoch, server).ok_or_else(|| {
                let text =
                    format!("{}: the server has just been replaced as primary; retrying", connector.shown());
                Failure::new(FailureKind::Busy, Effect::None, text)
            })?;
        }
        Ok(open)
    }

    /// Makes a keep-alive. If its reply is late, makes it again on a new connection, and keeps that connection if it is faster.
    ///
    /// # Errors
    /// Those of the first call, if neither succeeds.
    pub async fn hedged<T, F>(
        &self,
        limit: Duration,
        call: impl Fn(Self, Duration) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let another = Self::new(&self.0.connector, Stays::Long);
        let (first, again) = (|limit| call(self.clone(), limit), |limit| call(another.clone(), limit));
        let answer = self.0.connector.link().line.renew(limit, first, again).await?;
        self.0.kept.inherit(&another.0.kept);
        Ok(answer)
    }

    /// Uses the connection of another pool from now on, if it has one. Waits for running calls.
    pub async fn adopt(&self, from: &Self) {
        let taken = from.0.kept.lock().await.take();
        if let Some(open) = taken {
            self.0.kept.lock().await.put(open);
        }
    }

    /// Looks at the connection if it is open and idle, and keeps it open for a call that comes within `expected`.
    pub fn with_idle<T>(&self, expected: Duration, look: impl FnOnce(&C::Connection) -> T) -> Option<T> {
        let mut guard = self.0.kept.try_lock()?;
        let open = guard.take()?;
        let seen = look(&open.connection);
        guard.expect_call(expected);
        guard.put(open);
        Some(seen)
    }
}

/// A connection during one call. Dropping this closes it.
#[expect(missing_debug_implementations, reason = "the drivers' connections have none")]
pub struct Checkout<'a, C: Connector> {
    connector: &'a C,
    is_unanswered: &'a AtomicBool,
    open: Open<C::Connection>,
    guard: KeptGuard<Open<C::Connection>>,
}

impl<C: Connector> Checkout<'_, C> {
    /// Returns the connection to its pool if the outcome of the call allows it.
    ///
    /// # Errors
    /// The call has failed or timed out, or its server is not the primary any more.
    pub fn finish<T>(self, outcome: Result<Result<T, C::Error>, Elapsed>) -> Result<T, Failure> {
        let Self { connector, is_unanswered, open, mut guard } = self;
        is_unanswered.fetch_and(outcome.is_err(), Ordering::Relaxed);
        let is_replaced = |server| connector.link().primary.has_replaced(server);
        match outcome {
            // A frozen primary answers its old calls when it resumes, after its replacement.
            Ok(Ok(_)) if C::primary(&open.connection).is_some_and(is_replaced) => {
                let text = format!("{}: the primary was replaced during the call", connector.shown());
                Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, text))
            }
            Ok(Ok(answer)) => {
                guard.put(open);
                Ok(answer)
            }
            Ok(Err(error)) => {
                let (failure, is_reusable) = connector.failed(error);
                if is_reusable {
                    guard.put(open);
                }
                Err(failure)
            }
            Err(_) => Err(connector.timed_out(Effect::Unknown)),
        }
    }
}

impl<C: Connector> Deref for Checkout<'_, C> {
    type Target = C::Connection;

    fn deref(&self) -> &C::Connection {
        &self.open.connection
    }
}

impl<C: Connector> DerefMut for Checkout<'_, C> {
    fn deref_mut(&mut self) -> &mut C::Connection {
        &mut self.open.connection
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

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
}
