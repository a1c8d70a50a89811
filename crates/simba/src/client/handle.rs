//! The handle to a client.

use simba_backend::{Expiry, Identity, NodeLabel};
use simba_core::{ElectionView, Instant, SessionStatus, SessionView, Timing};
use std::{fmt, sync::Arc, time::Duration};

use crate::{
    driver::{EndedTerm, Events, Shared},
    error::Error,
    executor::Executor,
    metrics, runtime,
    wait::{Completion, lock},
};

/// A client: one session on the store, and all elections, locks, schedules and groups of this node.
///
/// Clones are handles to the same client. Elections, locks and running work hold a handle too. So a function
/// may start work, drop everything and return.
///
/// When the last handle is dropped, the client closes in the background, without blocking.
/// [`close`](Self::close) closes it even if other handles exist, and reports when it is done.
///
/// # After a fork
/// A child process must not use the client of its parent. Its calls return [`Error::Forked`] and do not
/// affect the parent's session. Its copies of terms are not updated after the fork and stay valid until the
/// deadline they had then, so only the parent may rely on them.
#[derive(Clone)]
pub struct Simba(Arc<OpenClient>);

/// Closes the client with its last handle.
struct OpenClient {
    shared: Arc<Shared>,
    executor: Option<Arc<dyn Executor>>,
    address: Option<Arc<str>>,
    /// Whether its drop closes the client.
    is_owner: bool,
}

impl Drop for OpenClient {
    fn drop(&mut self) {
        if self.is_owner {
            self.shared.close();
        }
    }
}

/// The state of a client at one point in time.
///
/// With the feature `serde` it can be serialized as JSON and deserialized. Its instants become offsets from
/// `at`, and `at` is zero in a deserialized snapshot: the clock of another process has no meaning here.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Snapshot {
    /// The node's label.
    pub node: NodeLabel,
    /// When the snapshot was taken. All instants in it are of the client's clock.
    pub at: Instant,
    /// The session.
    pub session: SessionView,
    /// The elections, sorted by name.
    pub elections: Vec<ElectionView>,
}

impl Snapshot {
    /// Returns the election of this name, if it is started on this client.
    #[must_use]
    pub fn election(&self, name: &str) -> Option<&ElectionView> {
        let found = self.elections.binary_search_by(|view| view.name.as_str().cmp(name));
        found.ok().and_then(|at| self.elections.get(at))
    }
}

impl Simba {
    pub(crate) fn new(
        shared: Arc<Shared>,
        executor: Option<Arc<dyn Executor>>,
        address: Option<Arc<str>>,
    ) -> Self {
        Self(Arc::new(OpenClient { shared, executor, address, is_owner: true }))
    }

    /// A handle for the client's own tasks, which does not keep it open.
    pub(crate) fn unowned(&self) -> Self {
        let shared = Arc::clone(&self.0.shared);
        Self(Arc::new(OpenClient {
            shared,
            executor: None,
            address: self.0.address.clone(),
            is_owner: false,
        }))
    }

    pub(crate) fn address(&self) -> Option<Arc<str>> {
        self.0.address.clone()
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.0.shared
    }

    /// The executor for the user code of `call`.
    pub(crate) fn executor(&self, call: &'static str) -> Result<Arc<dyn Executor>, Error> {
        match &self.0.executor {
            Some(executor) => Ok(Arc::clone(executor)),
            None => Ok(Arc::new(runtime::of_the_caller(call)?)),
        }
    }

    /// Waits at most `limit` for a session with the store.
    ///
    /// # Errors
    /// [`Error::NotReady`] with the last failure, [`Error::Closed`], [`Error::Forked`]. After an error the
    /// client still tries to connect.
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn ready(&self, limit: Duration) -> Result<(), Error> {
        let shared = self.shared();
        shared.check()?;
        let mut session = shared.session.subscribe();
        let settled = session.wait_for(|now| !matches!(now.status, SessionStatus::Opening));
        tokio::select! {
            biased;
            settled = settled => match settled.map(|now| now.status) {
                Ok(SessionStatus::Closed) | Err(_) => return Err(Error::Closed),
                Ok(SessionStatus::Opening | SessionStatus::Live | SessionStatus::Suspended) => return Ok(()),
            },
            () = shared.sleep(limit) => {}
        }
        let last = shared.session.borrow().last_failure.clone().map(Box::new);
        Err(Error::NotReady { waited: limit, last })
    }

    /// Returns once the engine has responded. The engine is the thread that renews the leases and starts all
    /// work. This does not contact the store.
    ///
    /// Use it in a liveness probe or a watchdog. While the engine hangs this never returns, so call it with a
    /// timeout, such as `tokio::time::timeout`.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::Forked`].
    ///
    /// # Cancel safety
    /// You may drop the future at any time.
    pub async fn ping(&self) -> Result<(), Error> {
        let shared = self.shared();
        shared.check()?;
        shared.rest(Duration::ZERO).await;
        shared.check()
    }

    /// Hands over all elections, schedules and groups, but keeps the session. A service calls this first,
    /// then lets its requests finish, and then calls [`close`](Self::close).
    ///
    /// The elections stop as in a close. Held locks stay valid, and you can acquire more. So do the terms of
    /// elections whose work [ends by itself](crate::ElectionBuilder::ends_by_itself). Starting any other
    /// election, a schedule or a group fails with [`Error::ShuttingDown`] from now on.
    ///
    /// The handover starts with the call, whether or not you await the result. The result resolves when its
    /// leases are released.
    pub fn begin_shutdown(&self) -> Completion {
        Completion::new(self.shared().begin_shutdown(), self.shared().id)
    }

    /// Closes the client: stops every election in the handover order and closes the session, which frees all
    /// its leases at once.
    ///
    /// The close revokes held locks too. So it first waits for the [grace period](Self::set_grace) of the
    /// runs, and then, until the deadline at most, for all work that a stop
    /// [does not drop](crate::Interrupt). Locks keep working meanwhile.
    ///
    /// The close starts with the call, whether or not you await the result. The result resolves after the
    /// last callback, when the store has closed the session and recorded the last runs, or its timeout has
    /// passed. You may call it again, even after it has completed.
    pub fn close(&self) -> Completion {
        self.shared().close_after_handover();
        self.closed()
    }

    /// Resolves when the client is closed, whoever closes it.
    pub fn closed(&self) -> Completion {
        Completion::new(self.shared().closed.clone(), self.shared().id)
    }

    /// Returns the state of the session.
    #[must_use]
    pub fn status(&self) -> SessionStatus {
        self.shared().session.borrow().status
    }

    /// Returns the state of this client at one point in time, without contacting the store. Its cost grows
    /// with the number of elections.
    #[must_use]
    pub fn snapshot(&self) -> Snapshot {
        let shared = self.shared();
        let (at, view) = {
            let engine = lock(&shared.engine);
            (shared.clock.now(), engine.snapshot())
        };
        Snapshot { node: shared.node.clone(), at, session: view.session, elections: view.elections }
    }

    /// Returns the state of the session. Unlike a [`snapshot`](Self::snapshot), its cost does not grow with
    /// the number of elections.
    #[must_use]
    pub fn session(&self) -> SessionView {
        lock(&self.shared().engine).session()
    }

    /// Returns the identity of this client's store, as reported before the last session was opened. `None`
    /// before the first one, and if the store did not answer.
    #[must_use]
    pub fn store(&self) -> Option<Identity> {
        self.shared().store.found()
    }

    /// Returns the metrics of this client in the Prometheus text format: serve it as
    /// `text/plain; version=0.0.4`. `docs/guides/monitoring.md` lists them.
    ///
    /// The text is computed with this call, from the same deadline as
    /// [`Term::is_valid`](crate::Term::is_valid). So the gauge of a leader is never 1 after the deadline,
    /// even right after a process pause.
    ///
    /// An election, schedule or group has its own time series for as long as it is started. Locks are counted
    /// together, so that single-use names do not increase cardinality. With thousands of schedules, choose a
    /// smaller [set](crate::Builder::metric_set).
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
    /// let simba = simba::Simba::connect("memory:").await?;
    /// let mut watch = simba.election("report")?.start()?.watch();
    /// while !watch.current().is_leader() {
    ///     watch.changed().await;
    /// }
    /// assert!(simba.metrics().contains("simba_leader{name=\"report\"} 1\n"));
    /// # simba.close().await;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # The `metrics` crate
    /// With the feature `metrics`, each client also reports these metrics to the global recorder, once a
    /// second. Such gauges can be stale: after a process pause, a leader's is still 1 until the next second.
    /// Several clients of a process overwrite each other's gauges. This method has neither problem.
    #[must_use]
    pub fn metrics(&self) -> String {
        metrics::text(self.shared())
    }

    /// Returns the last 100 terms of this client that have ended, most recent first: why each ended, and what
    /// happened before if it was lost. Locks are among them only if they were lost.
    #[must_use]
    pub fn ended_terms(&self) -> Vec<EndedTerm> {
        self.shared().ended.all()
    }

    /// Returns the events of this client from now on.
    #[must_use]
    pub fn events(&self) -> Events {
        self.shared().events.subscribe()
    }

    /// Returns the node's label.
    #[must_use]
    pub fn node(&self) -> &NodeLabel {
        &self.shared().node
    }

    /// Returns who measures the lease duration on this client's store.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn expiry(&self) -> Expiry {
        self.shared().store.expiry
    }

    /// Returns the timing of this client.
    #[must_use]
    pub fn timing(&self) -> &Timing {
        &self.shared().timing
    }

    /// Returns the current instant of this client's clock, to compare with
    /// [`Term::deadline`](crate::Term::deadline) and the instants of a [`Snapshot`].
    #[must_use]
    pub fn now(&self) -> Instant {
        self.shared().clock.now()
    }
}

impl fmt::Debug for Simba {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Simba({} {:?})", self.node(), self.status())
    }
}
