//! The one connection of a node, which is opened when a call needs it.
//!
//! Calls check the connection out in the order of their arrival. If the driver matches replies to requests, a
//! call [passes it on](Checkout::pipeline) at once. Otherwise it returns it when it has finished.
//!
//! A call that is dropped or times out *retires* its connection. The other calls in flight still get their
//! replies, the last one closes it, and new calls look for the primary again.
//!
//! An SQL server runs the calls of a connection one after the other, so a call that waits for a lock stalls
//! the rest. Then new calls use [a spare connection](Pool::with_spare), and keep-alives are
//! [hedged](Pool::hedged). If the server refuses another connection, both go on waiting for the first one.
//!
//! A store supplies a [`Connector`]. The pool queues calls, closes idle connections, notices half-open ones,
//! hedges keep-alives, lets slow logins finish, and keeps all connections on one primary.
//!
//! On a slow link a call may fit its limit only without a login. Then one timeout would cause the next,
//! forever. So if a call got no reply after a slow login, the next slow login leaves its connection to the
//! call after it.

use std::{
    future::{Future, pending},
    ops::{Deref, DerefMut},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind};
use tokio::{
    sync::Mutex,
    time::{error::Elapsed, sleep, timeout, timeout_at},
};

use super::{
    call::Deadline,
    failure::no_answer,
    hosts::Hosts,
    kept::{Kept, KeptGuard, Stays},
    late_login::{LateLogin, WAITS},
    line::Line,
    primary::Primary,
    traffic::Traffic,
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

    /// What distinguishes the connection's primary from other servers; `None` if any server of the store will
    /// do.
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

/// A connection for calls. Clones share it.
#[derive(Debug)]
pub struct Pool<C: Connector> {
    main: Arc<Inner<C>>,
    spare: Option<Arc<Inner<C>>>,
    /// Whether the calls of this handle pass those that wait for the connection.
    is_urgent: bool,
}

struct Inner<C: Connector> {
    connector: Arc<C>,
    /// Held while a call waits for the connection, so that at most one is ahead of an urgent call.
    queue: Mutex<()>,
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

#[derive(Clone, Debug)]
struct Open<T> {
    connection: T,
    epoch: u64,
    traffic: Traffic,
}

impl<C: Connector> Clone for Pool<C> {
    fn clone(&self) -> Self {
        Self { main: Arc::clone(&self.main), spare: self.spare.clone(), is_urgent: self.is_urgent }
    }
}

impl<C: Connector> Inner<C> {
    fn new(connector: &Arc<C>, stays: Stays) -> Arc<Self> {
        Arc::new(Self {
            connector: Arc::clone(connector),
            queue: Mutex::default(),
            kept: Kept::new(&connector.link().line, stays),
            late_login: LateLogin::new(),
            is_unanswered: AtomicBool::new(false),
        })
    }

    async fn checkout(
        &self,
        mut guard: KeptGuard<Open<C::Connection>>,
        deadline: Deadline,
    ) -> Result<Checkout<'_, C>, Failure> {
        let epoch: u64 = self.connector.link().primary.epoch();
        if let Some(mut open) = guard.take().filter(|open| open.epoch == epoch && !open.traffic.is_retired())
            // Half of the time remains for another connection.
            && timeout(deadline.left() / 2, C::is_open(&mut open.connection, guard.pause())).await == Ok(true)
        {
            return Ok(Checkout::new(self, guard, open, deadline));
        }
        let before: Duration = deadline.left();
        // In a box, because every call would carry its size.
        let open = Box::pin(self.connect(deadline)).await?;
        let was_slow: bool = deadline.left() < before - before / 8;
        if was_slow && self.is_unanswered.fetch_not(Ordering::Relaxed) {
            guard.expect_call(WAITS);
            guard.put(open);
            return Err(self.connector.timed_out(Effect::None));
        }
        Ok(Checkout::new(self, guard, open, deadline))
    }

    async fn connect(&self, deadline: Deadline) -> Result<Open<C::Connection>, Failure> {
        let (connector, own) = (&*self.connector, Arc::clone(&self.connector));
        let Link { hosts, primary, line } = connector.link();
        let epoch = primary.epoch();
        let login = Box::pin(async move {
            let connection = own.link().line.log_in(own.connect()).await?;
            Ok(Open { connection, epoch, traffic: Traffic::default() })
        });
        let late = |_| hosts.take_refusal().unwrap_or_else(|| connector.timed_out(Effect::None));
        let mut open = tokio::select! {
            biased;
            open = timeout_at(deadline.0, self.late_login.or(login, line, deadline)) => open.map_err(late)??,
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
}

impl<C: Connector> Pool<C> {
    /// A pool without a connection.
    pub fn new(connector: &Arc<C>, stays: Stays) -> Self {
        Self { main: Inner::new(connector, stays), spare: None, is_urgent: false }
    }

    /// A pool that keeps one connection, and briefly opens a second one for calls that have waited long for
    /// it.
    pub fn with_spare(connector: &Arc<C>) -> Self {
        Self { spare: Some(Inner::new(connector, Stays::Briefly)), ..Self::new(connector, Stays::Long) }
    }

    /// A handle whose calls pass those that wait, and never use the spare connection.
    #[must_use]
    pub fn urgent(&self) -> Self {
        Self { main: Arc::clone(&self.main), spare: None, is_urgent: true }
    }

    /// The connector.
    #[must_use]
    pub fn connector(&self) -> &Arc<C> {
        &self.main.connector
    }

    /// Whether no call has the connection to itself.
    #[must_use]
    pub fn is_free(&self) -> bool {
        self.main.kept.try_lock().is_some()
    }

    /// Waits for the connection, or opens one.
    ///
    /// # Errors
    /// A failure without effect.
    pub async fn checkout(&self, deadline: Deadline) -> Result<Checkout<'_, C>, Failure> {
        let turn = tokio::select! {
            biased;
            turn = timeout_at(deadline.0, self.wait_for_turn()) => turn,
            // In a box, because every call would carry its size.
            Ok(spare) = async { Box::pin(self.spare_checkout(deadline)).await } => return Ok(spare),
        };
        self.main.checkout(turn.map_err(|_| self.main.connector.timed_out(Effect::None))?, deadline).await
    }

    async fn wait_for_turn(&self) -> KeptGuard<Open<C::Connection>> {
        let _first = if self.is_urgent { None } else { Some(self.main.queue.lock().await) };
        loop {
            let guard = self.main.kept.lock().await;
            let stalled = self.spare.as_ref().and_then(|_| guard.peek()?.traffic.stalled());
            let Some(mut traffic) = stalled else { return guard };
            drop(guard);
            traffic.changed().await.ok();
        }
    }

    /// Waits until the main connection is late. While a login is running, another one would only add to the
    /// server's load.
    async fn spare_checkout(&self, deadline: Deadline) -> Result<Checkout<'_, C>, Failure> {
        let line: &Line = &self.main.connector.link().line;
        let Some(spare) = &self.spare else { return pending().await };
        sleep(line.late(deadline.left())).await;
        let guard = spare.kept.lock().await;
        if guard.peek().is_none() && line.is_logging_in() {
            return Err(spare.connector.timed_out(Effect::None));
        }
        spare.checkout(guard, deadline).await
    }

    /// Makes a keep-alive, ahead of the calls that wait. If its reply is late, makes it again on a new
    /// connection, and keeps that connection if it is faster.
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
        let another = Self::new(&self.main.connector, Stays::Long);
        let (first, again) = (|limit| call(self.urgent(), limit), |limit| call(another.clone(), limit));
        let answer = self.main.connector.link().line.renew(limit, first, again).await?;
        // The late keep-alive has closed its connection, and the call that waited behind it would log in once
        // more.
        if let Some(open) = self.main.kept.try_inherit(&another.main.kept) {
            self.main.late_login.offer(open, limit);
        }
        Ok(answer)
    }

    /// Uses the connection of another pool from now on, if it has one. Waits for running calls.
    pub async fn adopt(&self, from: &Self) {
        let taken = from.main.kept.lock().await.take();
        if let Some(open) = taken {
            self.main.kept.lock().await.put(open);
        }
    }

    /// Looks at the connection if it is open and idle, and keeps it open for a call that comes within
    /// `expected`.
    pub fn with_idle<T>(&self, expected: Duration, look: impl FnOnce(&C::Connection) -> T) -> Option<T> {
        let mut guard = self.main.kept.try_lock()?;
        let open = guard.take()?;
        let seen = look(&open.connection);
        guard.expect_call(expected);
        guard.put(open);
        Some(seen)
    }
}

/// A connection during one call. Dropping this retires it.
#[expect(missing_debug_implementations, reason = "the drivers' connections have none")]
pub struct Checkout<'a, C: Connector> {
    open: Open<C::Connection>,
    /// `None` once the next call may use the connection.
    guard: Option<KeptGuard<Open<C::Connection>>>,
    call: InFlight<'a, C>,
}

/// Counts a call in the traffic of its connection.
struct InFlight<'a, C: Connector> {
    pool: &'a Inner<C>,
    traffic: Traffic,
    patience: Duration,
    is_reusable: bool,
}

impl<C: Connector> Drop for InFlight<'_, C> {
    fn drop(&mut self) {
        self.traffic.end(self.patience, self.is_reusable);
        // If another call has the guard, it finds the connection retired.
        if self.traffic.is_retired()
            && let Some(mut guard) = self.pool.kept.try_lock()
            && guard.peek().is_some_and(|open| open.traffic.is_retired())
        {
            drop(guard.take());
        }
    }
}

impl<'a, C: Connector> Checkout<'a, C> {
    fn new(
        pool: &'a Inner<C>,
        guard: KeptGuard<Open<C::Connection>>,
        open: Open<C::Connection>,
        deadline: Deadline,
    ) -> Self {
        let (traffic, patience) = (open.traffic.clone(), pool.connector.link().line.late(deadline.left()));
        traffic.begin(patience);
        Self { open, guard: Some(guard), call: InFlight { pool, traffic, patience, is_reusable: false } }
    }

    /// Lets the next call use the connection before this one has its reply. It must close when its last clone
    /// is dropped.
    pub fn pipeline(&mut self)
    where
        C::Connection: Clone,
    {
        if let Some(mut guard) = self.guard.take() {
            guard.put(self.open.clone());
        }
    }

    /// Returns the connection to its pool if the outcome of the call allows it.
    ///
    /// # Errors
    /// The call has failed or timed out, or its server is not the primary any more.
    pub fn finish<T>(self, outcome: Result<Result<T, C::Error>, Elapsed>) -> Result<T, Failure> {
        let Self { open, guard, mut call } = self;
        let Inner { connector, is_unanswered, .. } = call.pool;
        is_unanswered.fetch_and(outcome.is_err(), Ordering::Relaxed);
        let is_replaced = |server| connector.link().primary.has_replaced(server);
        let (result, is_reusable) = match outcome {
            // A frozen primary answers its old calls when it resumes, after its replacement.
            Ok(Ok(_)) if C::primary(&open.connection).is_some_and(is_replaced) => {
                let text = format!("{}: the primary was replaced during the call", connector.shown());
                (Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, text)), false)
            }
            Ok(Ok(answer)) => (Ok(answer), true),
            Ok(Err(error)) => {
                let (failure, is_reusable) = connector.failed(error);
                (Err(failure), is_reusable)
            }
            Err(_) => (Err(connector.timed_out(Effect::Unknown)), false),
        };
        call.is_reusable = is_reusable;
        if let Some(mut guard) = guard.filter(|_| is_reusable) {
            guard.put(open);
        }
        result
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
}
