//! A node that leads one election. Its engine is the real one, and it calls the pool as the stores do.

use std::{future::pending, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{
    Acquired, Effect, Failure, FencingToken, KeepAlive, Opened, Outcome, Owned, Profile, Released, SessionId,
    VersionStep,
};
use simba_connect::{Connector, Counted, Deadline, Demand, Link, Pool, Purpose, Stays};
use simba_core::{Engine, Notice, Output, Reply, Request, StartOptions, Timing, WaitAction};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

use crate::server::{Server, Socket};

pub(crate) const LEASE: Duration = Duration::from_secs(15);
const RENEW: Duration = Duration::from_secs(5);
/// The pause between the other calls of a node.
const POLL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// One call at a time, with a spare, kills and diagnostics.
    Mysql,
    /// The same, pipelined.
    Postgres,
    /// Pipelined, with a subscription.
    Redis,
    /// The same on a server that bans no host.
    CheapLogins,
    /// Without the pool: each call that finds no connection logs in, and abandons that at its limit.
    LoginPerCall,
}

impl Kind {
    const fn subscribes(self) -> bool {
        matches!(self, Self::Redis | Self::CheapLogins)
    }
}

struct Store {
    node: usize,
    servers: Vec<Arc<Server>>,
    link: Link,
}

impl Store {
    async fn log_in<T: From<Arc<Socket>> + Send + 'static>(
        &self,
        demand: Demand,
    ) -> Result<Counted<T>, Failure> {
        let attempt = |index: usize| {
            self.link.dialer().log_in(index.to_string(), demand, move || {
                let login = Arc::clone(&self.servers[index]).log_in(self.node);
                async { login.await.map(T::from) }
            })
        };
        self.link.hosts.dial(self.servers.len(), attempt).await
    }
}

impl Connector for Store {
    type Connection = Arc<Socket>;
    type Error = Failure;

    fn link(&self) -> &Link {
        &self.link
    }

    fn shown(&self) -> String {
        "the model".into()
    }

    async fn dial(store: &Arc<Self>, demand: Demand) -> Result<Counted<Arc<Socket>>, Failure> {
        store.log_in(demand).await
    }

    fn failed(&self, failure: Failure) -> (Failure, bool) {
        (failure, true)
    }
}

#[derive(Default)]
pub(crate) struct Sessions {
    pub(crate) is_live: bool,
    pub(crate) lost: usize,
    /// Whether a renewal has come too late for work with the grace period.
    pub(crate) has_stopped_work: bool,
}

pub(crate) struct Node {
    pub(crate) sessions: Mutex<Sessions>,
    kind: Kind,
    pool: Pool<Store>,
    /// The connection of [`Kind::LoginPerCall`].
    unpooled: Mutex<Option<Arc<Socket>>>,
}

impl Node {
    pub(crate) fn start(node: usize, kind: Kind, servers: &[Arc<Server>]) -> Arc<Self> {
        Self::start_with(node, kind, servers, Timing::default(), None)
    }

    pub(crate) fn start_with(
        node: usize,
        kind: Kind,
        servers: &[Arc<Server>],
        timing: Timing,
        grace: Option<Duration>,
    ) -> Arc<Self> {
        let link = if kind == Kind::CheapLogins { Link::with_cheap_logins() } else { Link::default() };
        let store = Arc::new(Store { node, servers: servers.to_vec(), link });
        let pool = if kind.subscribes() { Pool::new(&store, Stays::Long) } else { Pool::with_spare(&store) };
        let node = Arc::new(Self { sessions: Mutex::default(), kind, pool, unpooled: Mutex::default() });

        tokio::spawn(Arc::clone(&node).run_engine(timing, grace));
        tokio::spawn(Arc::clone(&node).poll());
        if kind.subscribes() {
            tokio::spawn(subscribe(store));
        }
        node
    }

    async fn run_engine(self: Arc<Self>, timing: Timing, grace: Option<Duration>) {
        let start = Instant::now();
        let now = || simba_core::Instant::default().saturating_add(start.elapsed());
        let store = self.pool.connector();

        let mut engine = Engine::new(timing, store.node as u64, now()).with_store(&Profile::default(), false);
        engine.start(now(), "job".parse().unwrap(), StartOptions::default()).unwrap();
        if let Some(grace) = grace {
            engine.add_grace_period(grace);
        }

        let mut calls = JoinSet::new();
        loop {
            let wakes_at = start + Duration::from_nanos(engine.next_wakeup().unwrap().as_nanos());
            let deadline = engine.session().deadline;
            tokio::select! {
                biased;
                Some(Ok((id, result))) = calls.join_next() => engine.handle_reply(now(), id, result),
                () = sleep_until(wakes_at) => engine.handle_wakeup(now()),
            }

            let mut sessions = self.sessions.lock();
            sessions.is_live = engine.session().id.is_some();
            sessions.has_stopped_work |= deadline
                .is_some_and(|deadline| deadline.saturating_since(now()) <= grace.unwrap_or_default());

            while let Some(output) = engine.poll_output() {
                if let Output::Call { id, request, patience } = output {
                    let reply = Arc::clone(&self).reply(request, timing.lease(), now().as_nanos(), patience);
                    calls.spawn(async move { (id, reply.await) });
                } else if matches!(output, Output::Notice(Notice::SessionEnded { .. })) {
                    sessions.lost += 1;
                }
            }
            while let Some(action) = engine.poll_wait() {
                assert_eq!(action, WaitAction::Redial);
                store.link.dialer().redial();
            }
        }
    }

    /// The server grants everything. `number` rises, and serves as session and as token.
    async fn reply(
        self: Arc<Self>,
        request: Request,
        lease: Duration,
        number: u64,
        limit: Duration,
    ) -> Result<Reply, Failure> {
        if matches!(request, Request::KeepAlive { .. }) {
            tokio::select! {
                biased;
                renewed = self.pool.hedged(limit, |pool, limit| self.call(pool, limit)) => renewed?,
                never = self.diagnose(limit) => return never,
            }
        } else {
            self.call(self.pool.clone(), limit).await?;
        }

        let step = VersionStep::default();
        Ok(match request {
            Request::Open { .. } => Reply::Opened(Opened {
                session: SessionId::new(number.into()),
                granted: lease,
                remaining: lease,
            }),
            Request::KeepAlive { .. } => {
                Reply::KeepAlive(KeepAlive::Alive { remaining: lease, owned: Owned::Unchanged })
            }
            Request::Acquire { .. } => {
                let outcomes = vec![Outcome::Won { token: FencingToken::new(number).unwrap() }];
                Reply::Acquired(Acquired::Judged { step, outcomes })
            }
            Request::Release(_) => Reply::Released(Released { step: Some(step) }),
            Request::Close { .. } => Reply::Closed,
        })
    }

    async fn diagnose<T>(&self, limit: Duration) -> T {
        if self.is_sql() {
            sleep(limit / 3).await;
            ask_server(self.pool.diagnosing(), limit / 2).await.ok();
        }
        pending().await
    }

    async fn poll(self: Arc<Self>) {
        loop {
            sleep(POLL).await;
            if self.sessions.lock().is_live {
                self.call(self.pool.clone(), RENEW).await.ok();
            }
        }
    }

    async fn call(&self, pool: Pool<Store>, limit: Duration) -> Result<(), Failure> {
        if self.kind == Kind::LoginPerCall {
            let outcome = timeout(limit, self.call_unpooled()).await;
            return outcome.map_err(|_| pool.connector().timed_out(Effect::Unknown))?;
        }

        let deadline = Deadline::after(limit);
        let mut open = pool.checkout(deadline).await?;
        if self.kind != Kind::Mysql {
            open.pipeline();
        }

        let mut kill = KillOnDrop(self.is_sql().then(|| pool.cancelling()));
        let outcome = timeout_at(deadline.0, open.call(true)).await;
        if outcome.is_ok() {
            kill.0 = None;
        }
        open.finish(outcome.map(Ok))
    }

    async fn call_unpooled(&self) -> Result<(), Failure> {
        let store = self.pool.connector();
        let idle = self.unpooled.lock().take();
        let socket = match idle {
            Some(socket) => socket,
            None => Arc::clone(&store.servers[0]).log_in(store.node).await?,
        };

        socket.call(true).await;
        *self.unpooled.lock() = Some(socket);
        Ok(())
    }

    const fn is_sql(&self) -> bool {
        matches!(self.kind, Kind::Mysql | Kind::Postgres)
    }

    /// Its connections on a good day.
    pub(crate) fn usual_connections(&self) -> usize {
        1 + usize::from(self.kind.subscribes())
    }
}

struct KillOnDrop(Option<Pool<Store>>);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        if let Some(pool) = self.0.take() {
            tokio::spawn(ask_server(pool, RENEW));
        }
    }
}

async fn ask_server(pool: Pool<Store>, limit: Duration) -> Result<(), Failure> {
    let deadline = Deadline::after(limit);
    let open = pool.checkout(deadline).await?;

    let outcome = timeout_at(deadline.0, open.call(false)).await;
    open.finish(outcome.map(Ok))
}

async fn subscribe(store: Arc<Store>) {
    loop {
        sleep(POLL).await;

        // The box makes it another kind of connection.
        let login = store.log_in::<Box<Arc<Socket>>>(Demand::new(Purpose::Watch, RENEW));
        let Ok(Ok(socket)) = timeout(RENEW, login).await else { continue };
        while timeout(RENEW, socket.call(false)).await.is_ok() {
            sleep(POLL * 3).await;
        }
    }
}
