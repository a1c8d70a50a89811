//! A node with the default timing. It calls the pool as the engine and the stores do.

use std::{future::pending, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{Effect, Failure};
use simba_store::{Connector, Counted, Deadline, Demand, Link, Pool, Purpose, Stays};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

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
    /// Without the pool: each call that finds no connection logs in, and abandons that at its limit.
    LoginPerCall,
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
        let store = Arc::new(Store { node, servers: servers.to_vec(), link: Link::default() });
        let pool =
            if kind == Kind::Redis { Pool::new(&store, Stays::Long) } else { Pool::with_spare(&store) };
        let node = Arc::new(Self { sessions: Mutex::default(), kind, pool, unpooled: Mutex::default() });

        tokio::spawn(Arc::clone(&node).keep_a_session());
        tokio::spawn(Arc::clone(&node).poll());
        if kind == Kind::Redis {
            tokio::spawn(subscribe(store));
        }
        node
    }

    async fn keep_a_session(self: Arc<Self>) {
        loop {
            let opened_at = self.open().await;
            self.sessions.lock().is_live = true;

            self.renew_until_expired(opened_at).await;
            self.sessions.lock().is_live = false;
            self.sessions.lock().lost += 1;
        }
    }

    async fn open(&self) -> Instant {
        let mut backoff = Duration::from_millis(100);
        loop {
            let sent_at = Instant::now();
            if self.call(self.pool.clone(), RENEW).await.is_ok() {
                return sent_at;
            }

            sleep(backoff).await;
            backoff = RENEW.min(backoff * 2);
        }
    }

    async fn renew_until_expired(&self, opened_at: Instant) {
        let mut deadline = Deadline(opened_at + LEASE);
        let mut next = opened_at + RENEW;
        while next < deadline.0 {
            sleep_until(next).await;

            let limit = RENEW.min(deadline.left());
            let renewed = tokio::select! {
                biased;
                renewed = self.pool.hedged(limit, |pool, limit| self.call(pool, limit)) => renewed,
                never = self.diagnose(limit) => never,
            };

            if renewed.is_ok() {
                deadline = Deadline(next + LEASE);
                next += RENEW;
            } else {
                next = Instant::now() + (deadline.left() / 2).max(Duration::from_millis(100));
            }
        }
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
        1 + usize::from(self.kind == Kind::Redis)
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
