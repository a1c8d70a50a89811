//! A connection and its ZooKeeper session, with a deadline for each request.
//!
//! The client library queues requests while it is disconnected, and cannot cancel one. So each request first
//! waits for the connection, within the limit of its call. A request that was sent and not answered in time
//! may have been done or not.

use std::{
    fmt,
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Waker},
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{Effect, FailureKind};
use simba_connect::Deadline;
use tokio::sync::watch;
use zookeeper_client::{
    Acls, Client, CreateMode, Error, MultiWriteError, MultiWriteResult, MultiWriter, OneshotWatcher,
    SessionState, Stat,
};

use crate::{
    config::ZooKeeperConfig,
    failure::{Fault, disconnected, timed_out, tls_failed},
    permissions::{self, Permissions},
    relay::{LastRefusal, TlsRelay},
    responsive::responsive,
};

/// The longest silence of a server before the library tries another one.
const SILENCE: Duration = Duration::from_secs(4);

/// The pause between two attempts to connect with TLS.
const TLS_RETRY_PAUSE: Duration = Duration::from_millis(20);

/// A step of a transaction.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    /// Fails unless the node has this version; [`ANY`] asks only whether it exists.
    Check(String, i32),
    Create(String, Vec<u8>),
    /// The node ends with the session.
    CreateEphemeral(String, Vec<u8>),
    /// As `CreateEphemeral` without data. The servers add the next number to the path.
    CreateInOrder(String),
    /// The servers delete it when its last child is gone.
    CreateContainer(String),
    /// Replaces the data of a node that has this version.
    Set(String, Vec<u8>, i32),
    Delete(String, i32),
}

#[derive(Debug)]
pub(crate) enum Read {
    /// The state of a node.
    Stat(String),
    /// The state and the data of a node.
    Data(String),
    /// The paths of the session's ephemeral nodes below a node.
    Ephemerals(String),
}

/// The answer to a [`Read`].
#[derive(Debug, Default)]
pub(crate) struct Found {
    /// `None` if the node is missing, and for [`Read::Ephemerals`].
    pub(crate) stat: Option<Stat>,
    pub(crate) data: Vec<u8>,
    pub(crate) ephemerals: Vec<String>,
}

type Sent<'a> = Pin<Box<dyn Future<Output = Result<Found, Error>> + Send + 'a>>;

/// Any version of a node.
pub(crate) const ANY: i32 = -1;

/// A connection. It ends with [`end`](Self::end), or with its last user.
pub(crate) struct Connection {
    config: Arc<ZooKeeperConfig>,
    client: Client,
    refusal: LastRefusal,
    permissions: Mutex<Permissions>,
    over: watch::Sender<bool>,
    /// New calls need a new connection.
    retired: watch::Sender<bool>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Connection({:?})", self.client.session_id())
    }
}

impl Connection {
    /// Connects, and begins a session with this timeout or the longest one that the server grants.
    pub(crate) async fn connect(
        config: &Arc<ZooKeeperConfig>,
        timeout: Duration,
        deadline: Deadline,
    ) -> Result<Self, Fault> {
        // The protocol has a signed number of milliseconds.
        let longest = Duration::from_millis(i32::MAX.unsigned_abs().into());
        let timeout = timeout.min(longest);

        let addresses = responsive(config, deadline).await;
        let relay = match &config.tls {
            Some(tls) => Some(TlsRelay::open(&addresses, tls).await.map_err(Fault::Failed)?),
            None => None,
        };
        let refusal = relay.as_ref().map_or_default(TlsRelay::last_refusal);

        let mut connector = Client::connector()
            .with_session_timeout(timeout)
            .with_connection_timeout((timeout / 3).min(SILENCE))
            .with_fail_eagerly();
        if let Some(relay) = &relay {
            connector = connector.with_auth("ip", relay.secret());
        }

        // ZooKeeper accepts any password at the login, and checks it only against the ACLs of znodes.
        let fetched = config.password_source.log_in(|password| std::future::ready(Ok(password)));
        let fetched = tokio::time::timeout_at(deadline.0, fetched)
            .await
            .unwrap_or_else(|_| Err(timed_out(config, Effect::None)));
        if let Some(digest) = digest(config, fetched.map_err(Fault::Failed)?.as_deref()) {
            connector = connector.with_auth("digest", digest.as_bytes());
        }

        let direct = || addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
        let hosts = relay.as_ref().map_or_else(direct, TlsRelay::hosts);
        let connected = loop {
            let tried = tokio::time::timeout_at(deadline.0, connector.clone().connect(&hosts)).await;
            // The library gives up before a slow handshake is done. Then no server has refused anything yet.
            let slow = relay.is_some() && refusal.why().is_none() && matches!(tried, Ok(Err(Error::NoHosts)));
            if !slow {
                break tried;
            }
            tokio::time::sleep(TLS_RETRY_PAUSE).await;
        };

        if let (Ok(Err(_)) | Err(_), Some(why)) = (&connected, refusal.why()) {
            return Err(Fault::Failed(tls_failed(config, &why)));
        }
        match connected {
            Ok(Ok(client)) => {
                if let Some(relay) = relay {
                    relay.keep(client.state_watcher());
                }
                let connection = Self {
                    config: Arc::clone(config),
                    client,
                    refusal,
                    permissions: Mutex::new(permissions::at_first(config)),
                    over: watch::Sender::new(false),
                    retired: watch::Sender::new(false),
                };
                connection.learn_permissions(deadline).await?;
                Ok(connection)
            }
            Ok(Err(Error::SessionExpired | Error::ClientClosed | Error::ConnectionLoss)) => {
                Err(Fault::Failed(disconnected(config)))
            }
            Ok(Err(error)) => Err(Fault::of(config, 0, error)),
            Err(_) => Err(Fault::Failed(timed_out(config, Effect::None))),
        }
    }

    /// Gives the session the permissions of another user too. The servers check no password here, only at the
    /// nodes.
    pub(crate) fn log_in_too(&self, config: &ZooKeeperConfig) {
        let Some(digest) = digest(config, None).filter(|_| !config.password_source.is_set()) else { return };
        let client = self.client.clone();
        let mut login = Box::pin(async move { client.auth("digest", digest.as_bytes()).await.is_ok() });
        // The first poll sends it, and so before the calls that need it. The library sends it again on each
        // new connection of the session, but only if somebody has waited for the answer.
        if login.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            tokio::spawn(login);
        }
    }

    /// The failure of a connection that has not come back in time.
    fn lost(&self) -> Fault {
        let failure = match self.refusal.why() {
            Some(why) => tls_failed(&self.config, &why),
            None => disconnected(&self.config),
        };
        Fault::Failed(failure)
    }

    /// The id of the session.
    pub(crate) fn id(&self) -> i64 {
        self.client.session_id().0
    }

    /// The id and password with which another connection can resume the session.
    #[cfg(test)]
    pub(crate) fn credentials(&self) -> zookeeper_client::SessionInfo {
        self.client.session().clone()
    }

    /// The timeout that the server has granted to the session.
    pub(crate) fn timeout(&self) -> Duration {
        self.client.session_timeout()
    }

    /// Reports changes of the connection's state, also after this value is gone.
    pub(crate) fn states(&self) -> zookeeper_client::StateWatcher {
        self.client.state_watcher()
    }

    /// Ends every request that is under way. The session closes with the last user of the connection.
    pub(crate) fn end(&self) {
        self.over.send_replace(true);
    }

    /// Whether new calls need a new connection.
    pub(crate) fn is_over(&self) -> bool {
        *self.over.borrow() || *self.retired.borrow() || self.client.state().is_terminated()
    }

    /// Makes new calls use a new connection. Calls that are under way go on.
    pub(crate) fn retire(&self) {
        self.retired.send_replace(true);
    }

    pub(crate) async fn retired(&self) {
        drop(self.retired.subscribe().wait_for(|is_retired| *is_retired).await);
    }

    /// Waits for the connection.
    async fn ready(&self, deadline: Deadline) -> Result<(), Fault> {
        let mut states = self.states();
        let mut state = self.client.state();
        loop {
            match state {
                SessionState::SyncConnected | SessionState::ConnectedReadOnly => return Ok(()),
                SessionState::AuthFailed => return Err(Fault::of(&self.config, 0, Error::AuthFailed)),
                SessionState::Expired | SessionState::Closed => return Err(Fault::Over),
                SessionState::Disconnected => {}
            }
            let changed = tokio::time::timeout_at(deadline.0, states.changed());
            state = tokio::select! {
                changed = changed => changed.map_err(|_| self.lost())?,
                () = self.ended() => return Err(Fault::Over),
            };
        }
    }

    async fn ended(&self) {
        let mut over = self.over.subscribe();
        // The sender lives as long as this value.
        drop(over.wait_for(|over| *over).await);
    }

    /// Waits for an answer to a request that has been sent.
    async fn answer<T>(
        &self,
        deadline: Deadline,
        effect: Effect,
        request: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Fault> {
        tokio::select! {
            answer = tokio::time::timeout_at(deadline.0, request) => match answer {
                Ok(answer) => answer.map_err(|error| Fault::of(&self.config, 0, error)),
                Err(_) => Err(Fault::Failed(timed_out(&self.config, effect))),
            },
            () = self.ended() => Err(Fault::Over),
        }
    }

    /// Lets the reads that follow see everything that was written before.
    pub(crate) async fn sync(&self, deadline: Deadline) -> Result<(), Fault> {
        self.ready(deadline).await?;
        self.synced(self.client.sync("/"), deadline).await
    }

    async fn synced(
        &self,
        sync: impl Future<Output = Result<(), Error>>,
        deadline: Deadline,
    ) -> Result<(), Fault> {
        match self.answer(deadline, Effect::None, sync).await {
            Ok(()) | Err(Fault::Node { .. }) => Ok(()),
            Err(fault) => Err(fault),
        }
    }

    /// The names of the nodes below another node; none if that one is missing.
    pub(crate) async fn children(&self, path: &str, deadline: Deadline) -> Result<Vec<String>, Fault> {
        self.sync(deadline).await?;
        match self.answer(deadline, Effect::None, self.client.list_children(path)).await {
            Err(Fault::Node { .. }) => Ok(Vec::new()),
            names => names,
        }
    }

    /// Sends a read. The caller waits for the answer later.
    fn send<'a>(&'a self, read: &Read) -> Sent<'a> {
        match read {
            Read::Stat(path) => {
                let sent = self.client.check_stat(path);
                Box::pin(async move { Ok(Found { stat: sent.await?, ..Found::default() }) })
            }
            Read::Data(path) => {
                let sent = self.client.get_data(path);
                Box::pin(async move {
                    match sent.await {
                        Ok((data, stat)) => Ok(Found { stat: Some(stat), data, ..Found::default() }),
                        Err(Error::NoNode) => Ok(Found::default()),
                        Err(error) => Err(error),
                    }
                })
            }
            Read::Ephemerals(path) => {
                let sent = self.client.list_ephemerals(path);
                Box::pin(async move { Ok(Found { ephemerals: sent.await?, ..Found::default() }) })
            }
        }
    }

    async fn answers(
        &self,
        sent: Vec<Sent<'_>>,
        effect: Effect,
        deadline: Deadline,
    ) -> Result<Vec<Found>, Fault> {
        let mut found = Vec::with_capacity(sent.len());
        for answer in sent {
            found.push(self.answer(deadline, effect, answer).await?);
        }
        Ok(found)
    }

    /// Reads znodes after a sync, in one round trip, so the reads see all earlier writes. A timeout is
    /// reported with `effect`.
    pub(crate) async fn read(
        &self,
        reads: &[Read],
        effect: Effect,
        deadline: Deadline,
    ) -> Result<Vec<Found>, Fault> {
        self.ready(deadline).await?;
        // The library sends a request when it is called, and so all of them before the first answer.
        let sync = self.client.sync("/");
        let sent = reads.iter().map(|read| self.send(read)).collect();
        self.synced(sync, deadline).await?;
        self.answers(sent, effect, deadline).await
    }

    /// Carries out a transaction and then reads, in one round trip.
    pub(crate) async fn commit_and_read(
        &self,
        ops: &[Op],
        reads: &[Read],
        deadline: Deadline,
    ) -> Result<(Vec<Stat>, Vec<Found>), Fault> {
        let mut writer = self.transaction(ops)?;
        self.ready(deadline).await?;
        let committed = writer.commit();
        // A server answers in the order of the requests, so the reads come after the transaction.
        let sent = reads.iter().map(|read| self.send(read)).collect();
        let set = set(self.committed(committed, deadline).await?);
        Ok((set, self.answers(sent, Effect::Unknown, deadline).await?))
    }

    /// Reports what happens below a node.
    pub(crate) async fn watch(
        &self,
        path: &str,
        deadline: Deadline,
    ) -> Result<zookeeper_client::PersistentWatcher, Fault> {
        self.ready(deadline).await?;
        let mode = zookeeper_client::AddWatchMode::PersistentRecursive;
        self.answer(deadline, Effect::None, self.client.watch(path, mode)).await
    }

    /// The states of nodes, and the next change of each.
    pub(crate) async fn changes(
        &self,
        paths: &[String],
        deadline: Deadline,
    ) -> Result<Vec<(Option<Stat>, OneshotWatcher)>, Fault> {
        // The library sends a request when it is called, and so all of them before the first answer.
        let sent: Vec<_> = paths.iter().map(|path| self.client.check_and_watch_stat(path)).collect();
        let mut changes = Vec::with_capacity(paths.len());
        for answer in sent {
            changes.push(self.answer(deadline, Effect::None, answer).await?);
        }
        Ok(changes)
    }

    /// Reads the permissions of the node that holds all others, if new nodes have the same.
    async fn learn_permissions(&self, deadline: Deadline) -> Result<(), Fault> {
        if !permissions::are_inherited(&self.config) {
            return Ok(());
        }
        for path in [self.config.base(), self.config.chroot.clone()] {
            if let Some(found) = self.permissions_of(&path, deadline).await? {
                self.set_permissions(found);
                break;
            }
        }
        Ok(())
    }

    /// Creates the nodes that hold the others, and those above them.
    pub(crate) async fn directories(&self, deadline: Deadline) -> Result<(), Fault> {
        if permissions::are_inherited(&self.config) {
            for path in [self.config.chroot.clone(), self.config.base()] {
                match self.directory(&path, deadline).await {
                    // The servers may not ask for certificates, and so know no owner.
                    Err(Fault::Failed(failure))
                        if failure.kind == FailureKind::Denied && failure.effect == Effect::None =>
                    {
                        self.set_permissions(permissions::everybody());
                        self.directory(&path, deadline).await?;
                    }
                    made => made?,
                }
                // Another process may have created it first.
                self.learn_permissions(deadline).await?;
            }
        }

        for path in self.config.layout().directories() {
            self.directory(&path, deadline).await?;
        }
        Ok(())
    }

    pub(crate) async fn keyed_directories(&self, deadline: Deadline) -> Result<(), Fault> {
        for path in self.config.layout().keyed_directories() {
            self.directory(&path, deadline).await?;
        }
        Ok(())
    }

    /// Creates a persistent znode and its ancestors.
    async fn directory(&self, path: &str, deadline: Deadline) -> Result<(), Fault> {
        let permissions = self.permissions();
        let options = CreateMode::Persistent.with_acls(Acls::new(&permissions));
        self.ready(deadline).await?;
        self.answer(deadline, Effect::Unknown, self.client.mkdir(path, &options)).await
    }

    /// The permissions of a node; `None` if it is missing, or this connection may not see them.
    pub(crate) async fn permissions_of(
        &self,
        path: &str,
        deadline: Deadline,
    ) -> Result<Option<Permissions>, Fault> {
        self.ready(deadline).await?;
        match self.answer(deadline, Effect::None, self.client.get_acl(path)).await {
            Ok((permissions, _)) => Ok(Some(permissions.into())),
            Err(Fault::Node { .. }) => Ok(None),
            Err(Fault::Failed(failure)) if failure.kind == FailureKind::Denied => Ok(None),
            Err(fault) => Err(fault),
        }
    }

    /// The permissions for new nodes.
    fn permissions(&self) -> Permissions {
        Arc::clone(&self.permissions.lock())
    }

    fn set_permissions(&self, permissions: Permissions) {
        *self.permissions.lock() = permissions;
    }

    /// Carries out all steps or none. Returns the state of each node that was set, in their order.
    pub(crate) async fn commit(&self, ops: &[Op], deadline: Deadline) -> Result<Vec<Stat>, Fault> {
        let mut writer = self.transaction(ops)?;
        self.ready(deadline).await?;
        Ok(set(self.committed(writer.commit(), deadline).await?))
    }

    /// Carries out all steps or none. Returns `false` if a node is missing, exists already, or has another
    /// version.
    pub(crate) async fn try_commit(&self, ops: &[Op], deadline: Deadline) -> Result<bool, Fault> {
        match self.commit(ops, deadline).await {
            Err(Fault::Node { .. }) => Ok(false),
            committed => committed.map(|_| true),
        }
    }

    /// Carries out all steps or none. Returns the path of each node that was created, in their order.
    pub(crate) async fn create(&self, ops: &[Op], deadline: Deadline) -> Result<Vec<String>, Fault> {
        let mut writer = self.transaction(ops)?;
        self.ready(deadline).await?;
        let path = |result| match result {
            MultiWriteResult::Create { path, .. } => Some(path),
            _ => None,
        };
        Ok(self.committed(writer.commit(), deadline).await?.into_iter().filter_map(path).collect())
    }

    fn transaction(&self, ops: &[Op]) -> Result<MultiWriter<'_>, Fault> {
        let mut writer = self.client.new_multi_writer();
        let permissions = self.permissions();
        let with_acls = |mode: CreateMode| mode.with_acls(Acls::new(&permissions));

        for op in ops {
            let added = match op {
                Op::Check(path, version) => writer.add_check_version(path, *version),
                Op::Create(path, data) => writer.add_create(path, data, &with_acls(CreateMode::Persistent)),
                Op::CreateEphemeral(path, data) => {
                    writer.add_create(path, data, &with_acls(CreateMode::Ephemeral))
                }
                Op::CreateInOrder(path) => {
                    writer.add_create(path, &[], &with_acls(CreateMode::EphemeralSequential))
                }
                Op::CreateContainer(path) => writer.add_create(path, &[], &with_acls(CreateMode::Container)),
                Op::Set(path, data, version) => writer.add_set_data(path, data, Some(*version)),
                Op::Delete(path, version) => writer.add_delete(path, Some(*version)),
            };
            added.map_err(|error| Fault::of(&self.config, 0, error))?;
        }

        Ok(writer)
    }

    async fn committed(
        &self,
        committed: impl Future<Output = Result<Vec<MultiWriteResult>, MultiWriteError>>,
        deadline: Deadline,
    ) -> Result<Vec<MultiWriteResult>, Fault> {
        let answer = tokio::select! {
            answer = tokio::time::timeout_at(deadline.0, committed) => answer,
            () = self.ended() => return Err(Fault::Over),
        };
        match answer {
            Ok(Ok(results)) => Ok(results),
            Ok(Err(MultiWriteError::OperationFailed { index, source })) => {
                Err(Fault::of(&self.config, index, source))
            }
            Ok(Err(error)) => Err(Fault::of(&self.config, 0, error.into())),
            Err(_) => Err(Fault::Failed(timed_out(&self.config, Effect::Unknown))),
        }
    }
}

/// The state of each node that a transaction has set.
fn set(results: Vec<MultiWriteResult>) -> Vec<Stat> {
    let set = |result| match result {
        MultiWriteResult::SetData { stat } => Some(stat),
        _ => None,
    };
    results.into_iter().filter_map(set).collect()
}

/// The user and the password, in the form of the scheme `digest`.
fn digest(config: &ZooKeeperConfig, fetched: Option<&str>) -> Option<String> {
    config.user.as_ref().map(|(user, password)| format!("{user}:{}", fetched.unwrap_or(&password.0)))
}
