//! Connections to the primary, each for one call at a time.
//!
//! A call takes the connection out of its slot, and returns it only when it has finished. A call that is dropped or times out
//! closes its connection, and the server cancels it. So no call reads the late answer of another, and the next one connects again.
//!
//! # How many
//! Renewals never wait for another kind of call, so they have a connection of their own. It also listens for releases. A second one serves
//! all other calls, and closes when none comes for a while. There is a third one only while a person's call meets another call.

use std::{
    future::{Future, poll_fn},
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind, SchemaState, SessionId};
use simba_store::{Deadline, Kept, Line, Stays, Turn, no_answer};
use tokio::{
    runtime::Handle,
    sync::{
        Mutex,
        mpsc::{self, UnboundedReceiver, UnboundedSender},
    },
    task::JoinHandle,
    time::{error::Elapsed, timeout, timeout_at},
};
use tokio_postgres::{AsyncMessage, Error, error::DbError, types::Type};

use super::{
    calls::{CANCELLING, MarkedClient, VERSION},
    config::PostgresConfig,
    failure::{before, during, keeps_connection},
    hosts::{Hosts, Wire, may_refuse_options},
    late_login::LateLogin,
    schema,
    tls::ReloadingTls,
};
use crate::server::not_made;

/// Opens connections.
pub(crate) struct Connector {
    pub(crate) config: PostgresConfig,
    pub(crate) line: Arc<Line>,
    tls: ReloadingTls,
    hosts: Hosts,
    /// Whether the last connection found tables without queues, or none that its user may use.
    lacks_queues: AtomicBool,
    /// Held while a call is cancelled.
    cancelling: Mutex<()>,
}

/// A connection that closes when this is dropped.
pub(crate) struct OpenConnection {
    pub(crate) client: MarkedClient,
    driver: JoinHandle<()>,
    /// Where the driver sends notifications. It ends with the driver.
    listener: Weak<OnceLock<UnboundedSender<String>>>,
}

/// A connection's client, and its notifications until it ends.
pub(crate) type Listening = (MarkedClient, UnboundedReceiver<String>);

impl OpenConnection {
    /// Returns `None` if the connection has ended, or if somebody has listened before.
    pub(crate) fn listen(&self, limit: Duration) -> Option<Listening> {
        let (sender, heard) = mpsc::unbounded_channel::<String>();
        self.listener.upgrade()?.set(sender).ok()?;
        Some((self.client.within(limit), heard))
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

/// A client and its wire, which still needs a task.
pub(crate) struct NewConnection {
    client: MarkedClient,
    wire: Wire,
}

impl NewConnection {
    /// Starts a task for the wire.
    pub(crate) fn driven(self) -> OpenConnection {
        let Self { client, mut wire } = self;
        let hears: Arc<OnceLock<UnboundedSender<String>>> = Arc::default();
        let listener: Weak<OnceLock<UnboundedSender<String>>> = Arc::downgrade(&hears);
        let driver = tokio::spawn(async move {
            // The running call gets the error that ends the connection.
            while let Some(Ok(message)) = poll_fn(|context| wire.poll_message(context)).await {
                match message {
                    AsyncMessage::Notification(notification) => {
                        // Sending fails only after the watch was dropped.
                        drop(hears.get().map(|sender| sender.send(notification.payload().to_owned())));
                    }
                    AsyncMessage::Notice(notice) if lacks_the_standby(&notice) => break,
                    _ => {}
                }
            }
        });
        OpenConnection { client, driver, listener }
    }
}

/// Whether somebody has cancelled the wait for a standby. The server then reports a success, although a failover would lose it.
fn lacks_the_standby(notice: &DbError) -> bool {
    notice.routine() == Some("SyncRepWaitForLSN")
}

impl Connector {
    pub(crate) fn new(config: PostgresConfig) -> Result<Self, Failure> {
        let tls = ReloadingTls::new(&config)?;
        Ok(Self {
            config,
            line: Arc::default(),
            tls,
            hosts: Hosts::default(),
            lacks_queues: AtomicBool::new(false),
            cancelling: Mutex::new(()),
        })
    }

    /// Whether queues notify waiting clients, as far as is known.
    pub(crate) fn keeps_queues(&self) -> bool {
        self.config.broadcast && !self.lacks_queues.load(Ordering::Relaxed)
    }

    /// Connects to the server that accepts writes.
    pub(crate) async fn connect(&self, deadline: Deadline) -> Result<NewConnection, Failure> {
        timeout_at(deadline.0, self.log_in(deadline.left())).await.map_err(|_| self.late())?
    }

    /// Tries each host within `limit`. The caller decides how long it waits for them.
    async fn log_in(&self, limit: Duration) -> Result<NewConnection, Failure> {
        match self.hosts.connect(&self.config, &self.tls.now(&self.config), limit).await {
            Ok((client, wire)) => Ok(NewConnection { client: MarkedClient::new(client)?, wire }),
            Err(error) => Err(error.map_or_else(|| self.late(), |error| self.not_connected(&error))),
        }
    }

    fn late(&self) -> Failure {
        no_answer(self.config.shown(), Effect::None)
    }

    fn not_connected(&self, error: &Error) -> Failure {
        let failure = before(&self.config, error);
        // The driver reports as an error of the connection that no host accepts writes.
        if failure.message.contains("does not allow writes") {
            return Failure { kind: FailureKind::Busy, ..failure };
        }
        if failure.kind != FailureKind::Denied
            && self.config.server.get_options().is_some()
            && may_refuse_options(error)
        {
            let text = format!(
                "{}; poolers refuse options: leave them out, and run: alter role ROLE set search_path = SCHEMA",
                failure.message
            );
            return Failure::new(FailureKind::Unsuitable, Effect::None, text);
        }
        failure
    }

    /// Checks that the functions are those of this version.
    async fn find_tables(
        self: &Arc<Self>,
        mut open: OpenConnection,
        create: bool,
        deadline: Deadline,
    ) -> Result<OpenConnection, Failure> {
        // The server gets both at once.
        let ask =
            |client: Arc<MarkedClient>| async move { tokio::join!(version(&client), find_queues(&client)) };
        let (found, mut queues) = self.run(&open, deadline, ask).await.map_err(|_| self.late())?;
        match found {
            Ok(Some(found)) => self.check(found)?,
            Ok(None) if create => {
                let applied = self.run(&open, deadline, |client| async move { apply(&client).await }).await;
                let applied = applied.map_err(|_| self.late())?;
                self.check(applied.map_err(|error| not_made(before(&self.config, &error)))?)?;
            }
            Ok(None) => {
                let text = format!(
                    "{}: the tables of Simba are missing; run `simba schema apply`, or check the user's search_path",
                    self.config.shown()
                );
                return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
            }
            Err(error) => return Err(before(&self.config, &error)),
        }
        if create && queues != Some(Functions::Newest) {
            let add = |client: Arc<MarkedClient>| async move { add_queues(&client).await };
            queues = self.run(&open, deadline, add).await.map_err(|_| self.late())?;
        }
        let has_queues = queues.is_some();
        self.lacks_queues.store(!has_queues, Ordering::Relaxed);
        open.client.has_queues = has_queues && self.config.broadcast;
        Ok(open)
    }

    /// Runs a call until the deadline.
    async fn run<T, F: Future<Output = T>>(
        self: &Arc<Self>,
        open: &OpenConnection,
        deadline: Deadline,
        act: impl FnOnce(Arc<MarkedClient>) -> F,
    ) -> Result<T, Elapsed> {
        let client = Arc::new(open.client.within(deadline.left()));
        let call = RunningCall::new(self, &client);
        let answer = timeout_at(deadline.0, act(client)).await?;
        call.finish();
        Ok(answer)
    }

    fn check(&self, found: u32) -> Result<(), Failure> {
        if found == schema::VERSION {
            return Ok(());
        }
        let text = format!(
            "{}: the tables have version {found}, and this program needs version {}; use a program of that version, or another \
             schema in the search_path",
            self.config.shown(),
            schema::VERSION
        );
        Err(Failure::new(FailureKind::Unsuitable, Effect::None, text))
    }
}

/// The version of the functions, or `None` if there are none.
pub(crate) async fn version(client: &MarkedClient) -> Result<Option<u32>, Error> {
    match client.query_typed(VERSION, &[]).await {
        Ok(rows) => {
            let found: Option<i32> = rows.first().map(|row| row.try_get(0)).transpose()?;
            Ok(found.and_then(|found| u32::try_from(found).ok()))
        }
        Err(error) if error.code() == Some(&tokio_postgres::error::SqlState::UNDEFINED_FUNCTION) => Ok(None),
        Err(error) => Err(error),
    }
}

/// The functions of the queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Functions {
    /// Those of an earlier version, which give the same results.
    Older,
    Newest,
}

/// Looks for queues that this user may use. An error means that there are none.
async fn find_queues(client: &MarkedClient) -> Option<Functions> {
    let rows = client.query_typed(&schema::find_queues(), &[]).await.ok()?;
    let is_newest: bool = rows.first()?.try_get(0).ok()?;
    Some(if is_newest { Functions::Newest } else { Functions::Older })
}

/// Adds queues to the tables, or replaces their functions, if this user may. Returns what can be used then.
async fn add_queues(client: &MarkedClient) -> Option<Functions> {
    // An error leaves the tables as they are, and they also work without queues.
    client.batch_execute(&schema::add_queues()).await.ok();
    find_queues(client).await
}

/// Creates missing tables and functions, and returns their version, or 0 without them.
pub(crate) async fn apply(client: &MarkedClient) -> Result<u32, Error> {
    client.batch_execute(&schema::apply()).await?;
    Ok(version(client).await?.unwrap_or(0))
}

/// A connection that is opened when a call needs it.
pub(crate) struct ConnectionSlot {
    pub(crate) connector: Arc<Connector>,
    kept: Kept<OpenConnection>,
    late_login: LateLogin<NewConnection>,
}

impl ConnectionSlot {
    pub(crate) fn new(connector: &Arc<Connector>, stays: Stays) -> Self {
        Self {
            connector: Arc::clone(connector),
            kept: Kept::new(&connector.line, stays),
            late_login: LateLogin::new(),
        }
    }

    /// Opens a connection for this slot, and checks its tables.
    pub(crate) async fn connect_to_tables(
        &self,
        create: bool,
        deadline: Deadline,
    ) -> Result<OpenConnection, Failure> {
        let connector: Arc<Connector> = Arc::clone(&self.connector);
        let login = self.late_login.or(Box::pin(async move { connector.log_in(deadline.left()).await }));
        let new: NewConnection = timeout_at(deadline.0, login).await.map_err(|_| self.connector.late())??;
        self.connector.find_tables(new.driven(), create, deadline).await
    }

    /// Whether no call runs on the connection.
    pub(crate) fn is_free(&self) -> bool {
        self.kept.try_turn().is_some()
    }

    /// Uses this connection from now on. Waits for a running call.
    pub(crate) async fn replace(&self, open: OpenConnection) {
        self.kept.turn().await.put(open);
    }

    /// Uses the connection of another slot from now on, if it has one.
    pub(crate) fn inherit(&self, from: &Self) {
        self.kept.inherit(&from.kept);
    }

    /// Keeps the connection open for a call that comes within this time.
    pub(crate) fn expect_call(&self, within: Duration) {
        if let Some(mut turn) = self.kept.try_turn()
            && let Some(open) = turn.take()
        {
            turn.expect_call(within);
            turn.put(open);
        }
    }

    /// Listens on the connection, if it is open, idle and knows the queues. A new connection may find queues that were added meanwhile.
    pub(crate) fn listen(&self, limit: Duration) -> Option<Listening> {
        let mut turn: Turn<OpenConnection> = self.kept.try_turn()?;
        let open: OpenConnection = turn.take()?;
        let listening: Option<Listening> = if open.client.has_queues { open.listen(limit) } else { None };
        turn.put(open);
        listening
    }

    /// Runs `act` on the connection, within `limit`. `create` says whether a new connection may create missing tables.
    pub(crate) async fn call<T, F>(
        &self,
        create: bool,
        limit: Duration,
        act: impl FnOnce(Arc<MarkedClient>) -> F + Send,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Error>> + Send,
        T: Send,
    {
        let config = &self.connector.config;
        let late = |effect| no_answer(config.shown(), effect);
        let deadline = Deadline::after(limit);
        let Ok(mut turn) = timeout_at(deadline.0, self.kept.turn()).await else {
            return Err(late(Effect::None));
        };
        // A connection that the server has ended is replaced before the call is sent.
        let open = match turn.take().filter(|open| !open.client.is_closed()) {
            Some(open) => open,
            None => self.connect_to_tables(create, deadline).await?,
        };
        match self.connector.run(&open, deadline, act).await {
            Ok(Ok(answer)) => {
                turn.put(open);
                Ok(answer)
            }
            Ok(Err(error)) => {
                if !open.client.is_closed() && keeps_connection(&error) {
                    turn.put(open);
                }
                Err(during(config, &error))
            }
            Err(_) => Err(late(Effect::Unknown)),
        }
    }
}

/// A running call. If this is dropped before the call has finished, the server cancels the call.
struct RunningCall {
    connector: Arc<Connector>,
    client: Arc<MarkedClient>,
    runtime: Handle,
    has_finished: bool,
}

impl RunningCall {
    fn new(connector: &Arc<Connector>, client: &Arc<MarkedClient>) -> Self {
        let (connector, client) = (Arc::clone(connector), Arc::clone(client));
        Self { connector, client, runtime: Handle::current(), has_finished: false }
    }

    fn finish(mut self) {
        self.has_finished = true;
    }
}

impl Drop for RunningCall {
    fn drop(&mut self) {
        if !self.has_finished {
            let (connector, client) = (Arc::clone(&self.connector), Arc::clone(&self.client));
            self.runtime.spawn(async move {
                // If it fails, the server is out of reach.
                timeout(CANCELLING, cancel(&connector, client.id)).await.ok();
            });
        }
    }
}

async fn cancel(connector: &Connector, id: SessionId) -> Result<(), Failure> {
    // One after another, because a server that answers late may have too many connections.
    let _turn = connector.cancelling.lock().await;
    let open = connector.connect(Deadline::after(CANCELLING)).await?.driven();
    let sql = "select pg_cancel_backend(pid) from pg_stat_activity \
               where usename = current_user and state = 'active' and starts_with(query, $1)";
    let cancelled = open.client.query_typed(sql, &[(&format!("/* simba {id} "), Type::TEXT)]).await;
    cancelled.map(drop).map_err(|error| before(&connector.config, &error))
}

pub(crate) async fn find_schema(connector: &Connector, limit: Duration) -> Result<SchemaState, Failure> {
    let deadline = Deadline::after(limit);
    let open = connector.connect(deadline).await?.driven();
    let found = timeout(deadline.left(), version(&open.client)).await;
    let found = found.map_err(|_| no_answer(connector.config.shown(), Effect::None))?;
    Ok(match found.map_err(|error| before(&connector.config, &error))? {
        None => SchemaState::Missing,
        Some(schema::VERSION) => SchemaState::Present,
        Some(other) => SchemaState::Other(other.to_string()),
    })
}
