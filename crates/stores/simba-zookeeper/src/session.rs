//! A session of this process: how it begins, lives and ends.
//!
//! The client library keeps a session alive for as long as its connection lives. The contract wants it to end
//! when nobody renews it. So each session has a task that ends it one lease duration after the last
//! keep-alive. Another task sends the beats that [`Renewals`] needs. If this process is paused, so are both
//! tasks, and the servers end the session.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    future::Future,
    pin::pin,
    sync::{Arc, Weak, atomic::AtomicI32},
    task::{Context, Waker},
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use simba_backend::{
    Effect, Failure, FailureKind, FencingToken, LeaseName, Opened, Owner, Version,
    renewal::{Relay, Renewals},
};
use simba_connect::{Deadline, NameOrder, Sampler, queue::Places};
use tokio::{sync::Semaphore, time::Instant};
use zookeeper_client::{Stat, StateWatcher};

use crate::{
    clock::{ServerTime, now, since_boot},
    config::ZooKeeperConfig,
    connection::{ANY, Connection, Op, Read},
    failure::{Fault, missing, timed_out},
    free_leases::FreeLeases,
    layout::{Layout, session_id},
    records::{LeaseState, SessionRecord},
    tick::LastTick,
    timeout_check::{AskAgain, GrantedNow, granted_now},
};

/// How many names go into one transaction, and into all that are in flight. A server takes no request above a
/// megabyte, and the limit on a session's paths counts only the leases that have their reply.
pub(crate) const BATCH: usize = 400;

/// A lease that the session is known to own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OwnedLease {
    pub(crate) token: FencingToken,
    /// The lease's node in this term.
    pub(crate) node: LeaseState,
}

pub(crate) struct Session {
    pub(crate) config: Arc<ZooKeeperConfig>,
    pub(crate) layout: Layout,
    pub(crate) free: Arc<FreeLeases>,
    pub(crate) places: Arc<Places>,
    pub(crate) id: i64,
    granted: Duration,
    timeout: Duration,
    /// The servers' `tickTime`, or a longer time.
    pub(crate) tick: Duration,
    state: Mutex<State>,
    /// The leases that it certainly owns.
    owned: Mutex<BTreeMap<LeaseName, OwnedLease>>,
    /// The version of the session's leases to which `owned` belongs.
    counted: Mutex<Option<Version>>,
    /// The owners of leases that were refused last. The next acquire reads them together with the leases.
    pub(crate) rivals: Mutex<BTreeSet<i64>>,
    /// The records of the families whose keys it has acquired.
    pub(crate) families: Mutex<BTreeMap<LeaseName, LeaseState>>,
    /// The data of its znode, and how many writes of it were sent; see `keyed.rs`.
    pub(crate) record: Vec<u8>,
    pub(crate) sent_changes: AtomicI32,
    pub(crate) order: NameOrder,
    /// A permit for each name in the acquires and releases in flight. A keep-alive needs none.
    pub(crate) writes: Semaphore,
}

struct State {
    /// `None` when the session is over.
    connection: Option<Arc<Connection>>,
    /// The time of the last keep-alive, or of the beginning.
    renewed: Instant,
    renewals: Renewals,
    /// When to ask servers again that do not say which timeout they grant.
    ask_again: AskAgain,
    time: ServerTime,
    /// Reports new connections since the last check that the connection belongs to this session.
    states: StateWatcher,
    sampler: Sampler,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Session({:#x})", self.id)
    }
}

pub(crate) fn version(stat: &Stat) -> Version {
    Version(u64::from(stat.version.unsigned_abs()))
}

impl Session {
    pub(crate) async fn open(
        config: &Arc<ZooKeeperConfig>,
        (free, places): (&Arc<FreeLeases>, &Arc<Places>),
        last_tick: &LastTick,
        lease: Duration,
        owner: &Owner,
        deadline: Deadline,
    ) -> Result<(Arc<Self>, Opened), Failure> {
        let layout = config.layout();
        let tick = last_tick.find(config, deadline).await?;
        let reserve = tick.relay().reserve();

        let opened = since_boot();
        // No server grants a shorter timeout, and it would leave no time to connect.
        let wanted = (lease + reserve).max(Duration::from_secs(1));
        let connection =
            Connection::connect(config, wanted, deadline).await.map_err(|fault| fault.failed(config))?;
        // Subscribe now, so that a reconnect during this call is noticed too.
        let states = connection.states();
        let id = connection.id();
        let timeout = connection.timeout();

        let tick = tick.after(wanted, timeout);
        let reserve = Relay::new(tick).reserve();
        let granted = lease.min(timeout.saturating_sub(reserve));
        if granted.is_zero() {
            let text = format!(
                "{}: the session timeout is at most {timeout:?}, which is too short after a safety margin of two ticks of {tick:?}; \
                 raise maxSessionTimeout, or set the servers' tickTime as ?tick= in the URL",
                config.display_name()
            );
            return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
        }

        let record = SessionRecord { owner: owner.clone(), granted, timeout };
        let create = [
            Op::CreateEphemeral(layout.session(id), record.write().into_bytes()),
            Op::CreateEphemeral(layout.set(id), Vec::new()),
            Op::CreateEphemeral(layout.beat(id), Vec::new()),
            // Returns the servers' time.
            Op::Set(layout.beat(id), Vec::new(), ANY),
        ];

        let mut created = connection.commit(&create, deadline).await;
        if matches!(created, Err(Fault::Node { .. })) {
            if !config.create {
                return Err(missing(config));
            }
            connection.directories(deadline).await.map_err(|fault| fault.failed(config))?;
            created = connection.commit(&create, deadline).await;
        }
        let set = created.map_err(|fault| fault.failed(config))?;
        let Some(beat) = set.first() else { return Err(timed_out(config, Effect::Unknown)) };

        let state = State {
            renewed: now(),
            renewals: Renewals::new(Relay::new(tick), opened, timeout),
            ask_again: AskAgain::default(),
            time: ServerTime::of(beat),
            states,
            sampler: Sampler::default(),
            connection: Some(Arc::new(connection)),
        };
        let session = Arc::new(Self {
            config: Arc::clone(config),
            layout,
            free: Arc::clone(free),
            places: Arc::clone(places),
            id,
            granted,
            timeout,
            tick,
            state: Mutex::new(state),
            owned: Mutex::default(),
            counted: Mutex::default(),
            rivals: Mutex::default(),
            families: Mutex::default(),
            record: record.write().into_bytes(),
            sent_changes: AtomicI32::new(0),
            order: NameOrder::default(),
            writes: Semaphore::new(BATCH),
        });

        tokio::spawn(end_in_time(Arc::downgrade(&session)));
        tokio::spawn(send_beats(Arc::downgrade(&session)));

        let opened = Opened { session: session_id(id), granted, remaining: granted };
        Ok((session, opened))
    }

    /// The connection; `None` if the session is over.
    pub(crate) fn connection(&self) -> Option<Arc<Connection>> {
        self.state.lock().connection.clone()
    }

    pub(crate) fn time(&self) -> ServerTime {
        self.state.lock().time
    }

    pub(crate) fn owned(&self) -> MutexGuard<'_, BTreeMap<LeaseName, OwnedLease>> {
        self.owned.lock()
    }

    /// Counts a change of the session's leases by this process.
    pub(crate) fn count(&self, version: Version) {
        *self.counted.lock() = Some(version);
    }

    /// Forgets the owned leases if somebody else has changed them, because a token may have been raised.
    pub(crate) fn forget_unless_at(&self, version: Version) {
        if self.counted.lock().replace(version) != Some(version) {
            self.owned().clear();
        }
    }

    /// A few of the owned leases. Each call returns the next few.
    pub(crate) fn sample(&self) -> Vec<(LeaseName, OwnedLease)> {
        self.state.lock().sampler.sample(&self.owned())
    }

    /// Ends every call of the session. Its connection tells the servers.
    pub(crate) fn end(&self) {
        self.places.forget(self.id);
        if let Some(connection) = self.state.lock().connection.take() {
            connection.end();
        }
    }

    /// Ends the session for this process. It is closed on the servers only when the last promised time has
    /// passed, so nobody else gets its leases before then.
    fn run_out(&self) {
        self.places.forget(self.id);
        let mut state = self.state.lock();
        let Some(connection) = state.connection.take() else { return };
        let until = state.renewed + self.granted;
        tokio::spawn(async move {
            tokio::time::sleep_until(until).await;
            connection.end();
        });
    }

    /// Whether the session is over here and on the servers.
    pub(crate) fn is_gone(&self) -> bool {
        let state = self.state.lock();
        state.connection.is_none() && state.states.peek_state().is_terminated()
    }

    /// Ends the session, and waits until the servers have freed its leases.
    pub(crate) async fn close(&self, deadline: Deadline) -> Result<(), Failure> {
        self.end();
        let mut states = self.state.lock().states.clone();
        while !states.peek_state().is_terminated() {
            let changed = tokio::time::timeout_at(deadline.0, states.changed()).await;
            changed.map_err(|_| timed_out(&self.config, Effect::Unknown))?;
        }
        Ok(())
    }

    /// Handles the fault of a call: returns `answer` if the session is over, and the call's failure
    /// otherwise.
    pub(crate) fn over<T>(&self, fault: Fault, answer: T) -> Result<T, Failure> {
        match fault {
            Fault::Over => {
                self.end();
                Ok(answer)
            }
            fault => Err(fault.failed(&self.config)),
        }
    }

    /// The remaining time that a keep-alive sent now can promise. Call this before the reply arrives: after a
    /// slow reply, the beats that prove the promise may be forgotten.
    pub(crate) fn promise(&self) -> Duration {
        let sent = since_boot();
        self.state.lock().renewals.promise(sent).min(self.granted)
    }

    /// Counts a keep-alive that has succeeded, and returns what it has `promised`; `None` if the session is
    /// over all the same.
    pub(crate) async fn renewed(
        &self,
        connection: &Connection,
        promised: Duration,
        set: &[Stat],
        deadline: Deadline,
    ) -> Result<Option<Duration>, Failure> {
        // Take the servers' time before the next await, which would skew it.
        let time = set.first().map(ServerTime::of);

        if self.is_doubtful() && self.state.lock().ask_again.is_due() {
            let asked = now();
            if !self.is_own(connection, deadline).await? {
                self.end();
                return Ok(None);
            }

            let took = now().saturating_duration_since(asked);
            match granted_now(&self.config, self.timeout, took, deadline).await {
                GrantedNow::Same => self.state.lock().renewals.is_own(),
                GrantedNow::Less => {
                    self.run_out();
                    return Ok(None);
                }
                // The doubt stays, and a later keep-alive asks again.
                GrantedNow::Unknown => self.state.lock().ask_again.later(),
            }
        }

        let mut state = self.state.lock();
        if state.connection.is_none() {
            return Ok(None);
        }
        state.renewed = now();
        state.time = time.unwrap_or(state.time);
        Ok(Some(promised))
    }

    /// Whether there is a new connection since the last check.
    fn is_doubtful(&self) -> bool {
        let mut state = self.state.lock();
        let mut context = Context::from_waker(Waker::noop());
        while pin!(state.states.changed()).poll(&mut context).is_ready() {
            state.renewals.reconnected();
            state.ask_again = AskAgain::default();
        }
        state.renewals.is_doubtful()
    }

    /// Whether the connection belongs to this session. A server may have given it another session, which the
    /// library would only log.
    async fn is_own(&self, connection: &Connection, deadline: Deadline) -> Result<bool, Failure> {
        let node = self.layout.session(self.id);
        match connection.read(&[Read::Ephemerals(node.clone())], Effect::Unknown, deadline).await {
            Ok(found) => Ok(found.iter().any(|found| found.ephemerals.contains(&node))),
            Err(Fault::Over | Fault::Node { .. }) => Ok(false),
            Err(fault) => Err(fault.failed(&self.config)),
        }
    }

    async fn beat(&self, connection: &Connection, deadline: Deadline) {
        let sent = since_boot();
        let alive = [Op::Check(self.layout.session(self.id), ANY)];
        match connection.commit(&alive, deadline).await {
            Ok(_) => self.state.lock().renewals.beat(sent, since_boot()),
            Err(Fault::Over | Fault::Node { .. }) => self.end(),
            // The next beat tries again.
            Err(Fault::Failed(_) | Fault::Unreadable(_)) => {}
        }
    }

    /// When the session ends unless it is renewed; `None` if it is over.
    fn ends_at(&self) -> Option<Instant> {
        let state = self.state.lock();
        state.connection.as_ref()?;
        Some(state.renewed + self.granted)
    }
}

/// Ends a session that nobody renews.
async fn end_in_time(session: Weak<Session>) {
    loop {
        let Some(ends_at) = session.upgrade().and_then(|session| session.ends_at()) else { return };
        tokio::time::sleep_until(ends_at).await;
        let Some(session) = session.upgrade() else { return };
        let mut state = session.state.lock();
        if state.renewed + session.granted > now() {
            continue;
        }
        // In the same step as the check, so that a keep-alive that succeeds now finds no connection.
        if let Some(connection) = state.connection.take() {
            connection.end();
        }
        return;
    }
}

async fn send_beats(session: Weak<Session>) {
    loop {
        let Some(tick) = session.upgrade().map(|session| session.tick) else { return };
        let Some(pause) = Relay::new(tick).pause() else { return };
        tokio::time::sleep(pause).await;
        let Some(session) = session.upgrade() else { return };
        let Some(connection) = session.connection() else { return };
        session.beat(&connection, Deadline::after(session.timeout)).await;
    }
}
