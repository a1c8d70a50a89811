//! One node's state, and its view of other nodes' sessions.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{Failure, SessionId};
use tokio::sync::{Notify, OnceCell};

use crate::{
    Host, ObjectStore,
    call::{Call, Separate, Write},
    objects::{Holder, Session, Stored, session_key},
    observation::{Observation, Observations, Read},
    owned::LocalSession,
};

#[derive(Debug)]
pub(crate) struct Protocol<S> {
    pub(crate) store: S,
    /// The state that outlives a reload of the store's credentials.
    pub(crate) node: Arc<Node>,
}

#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) host: Box<dyn Host>,
    pub(crate) sessions: Mutex<BTreeMap<SessionId, Arc<LocalSession>>>,
    pub(crate) observations: Mutex<Observations>,
    /// The store has passed the test of its conditions.
    pub(crate) is_probed: AtomicBool,
    /// The result of the test of simultaneous writes.
    pub(crate) is_racy: OnceCell<bool>,
    pub(crate) next_sweep: Mutex<Duration>,
    /// `None` until this node uses a keyed lock.
    pub(crate) next_keyed_sweep: Mutex<Option<Duration>>,
    /// Makes a renewal that waits for its reply use a new connection.
    pub(crate) redials: Notify,
    /// The warnings that this node has logged.
    warnings: Mutex<BTreeSet<String>>,
}

impl Node {
    pub(crate) fn new(host: impl Host, obeys_conditions: bool) -> Self {
        Self {
            host: Box::new(host),
            sessions: Mutex::default(),
            observations: Mutex::default(),
            is_probed: AtomicBool::new(obeys_conditions),
            is_racy: OnceCell::new_with(obeys_conditions.then_some(false)),
            next_sweep: Mutex::default(),
            next_keyed_sweep: Mutex::default(),
            redials: Notify::new(),
            warnings: Mutex::default(),
        }
    }
}

/// Sessions as they were read. A missing or unreadable one has no entry.
pub(crate) type ObservedSessions = BTreeMap<SessionId, Observation>;

impl<S: ObjectStore> Protocol<S> {
    pub(crate) fn call(&self, limit: Duration) -> Call<'_, S> {
        Call::new(&self.store, &*self.node.host, limit)
    }

    pub(crate) fn now(&self) -> Duration {
        self.node.host.now()
    }

    /// Logs once that a call has left out an object. Its reply has no place for that.
    pub(crate) fn warn_of_skipped(&self, failure: &Failure) {
        if self.node.warnings.lock().insert(failure.message.clone()) {
            tracing::warn!("{failure}; until then nobody can acquire that lease, and listings omit it");
        }
    }

    /// A session of this node, if it is alive.
    pub(crate) fn own(&self, session: SessionId) -> Option<Arc<LocalSession>> {
        self.node.sessions.lock().get(&session).filter(|own| own.is_alive(self.now())).cloned()
    }

    /// Records a session object that has just been received.
    pub(crate) fn observe(&self, session: SessionId, stored: Stored<Session>, sent: Duration) -> Observation {
        let read = Read { sent, received: self.now(), unix_millis: self.node.host.unix_millis() };
        self.node.observations.lock().observe(session, stored, read)
    }

    pub(crate) async fn read_session(
        &self,
        call: &Call<'_, S>,
        session: SessionId,
    ) -> Result<Option<Observation>, Failure> {
        let sent: Duration = self.now();
        Ok(call.read(&session_key(session)).await?.map(|stored| self.observe(session, stored, sent)))
    }

    pub(crate) async fn read_sessions(
        &self,
        call: &Call<'_, S>,
        sessions: BTreeSet<SessionId>,
    ) -> Result<ObservedSessions, Failure> {
        let keys: Vec<String> = sessions.iter().copied().map(session_key).collect();
        let sent: Duration = self.now();
        let found = call.read_all(&keys).await?;
        let observe = |(session, stored): (SessionId, Separate<Option<_>>)| {
            Some((session, self.observe(session, stored.ok()??, sent)))
        };
        Ok(sessions.into_iter().zip(found).filter_map(observe).collect())
    }

    /// Writes the holder's tombstone if its session has expired, and returns the session as it is then.
    ///
    /// A missing session object proves nothing: its node may still run. It is replaced by one that the node
    /// cannot renew, and the count begins there.
    pub(crate) async fn judge(
        &self,
        call: &Call<'_, S>,
        holder: &Holder,
        mut seen: Option<Observation>,
    ) -> Result<Observation, Failure> {
        let key: String = session_key(holder.session);
        loop {
            let sent: Duration = self.now();
            let written = match seen {
                Some(seen) if seen.has_ended() || !seen.has_expired() => return Ok(seen),
                Some(Observation { stored, .. }) => {
                    call.write(&key, stored.body.ended(), Some(&stored.revision)).await?
                }
                None => call.write(&key, holder.vanished(), None).await?,
            };

            let found = match written {
                Write::Done(stored) => Some(stored),
                Write::Refused(found) => found,
            };
            seen = found.map(|stored| self.observe(holder.session, stored, sent));
        }
    }
}
