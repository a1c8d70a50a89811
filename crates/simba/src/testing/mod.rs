//! Helpers for testing your own service: an in-process cluster, and arguments for unit tests.
//!
//! [`term`], [`tick`] and [`partition`] return what a function under a lease expects, without a cluster.
//!
//! The paused cluster needs the feature `test-util` of tokio.
//!
//! # A cluster
//! Its nodes share one memory store and one clock, which only your test moves. You can disconnect each node
//! from the store. So a lease of fifteen seconds expires in less than one.
//!
//! * The limits of [`ready`](crate::Simba::ready) and of waits for a lock are in real time.
//! * If the test's runtime has paused time, use [`Cluster::paused`], to which these limits do not apply.
//! * [`Cluster::advance`] takes two to three real seconds for each minute. To jump to a scheduled time, set
//!   the wall clock with [`Cluster::clock`].
//! * The nodes have the defaults of production. A close gives a running job its
//!   [grace period](crate::Simba::set_grace), and waits for held locks and running work until their deadline
//!   at most. Unless the cluster is paused, that time passes only when you advance the clock. So drop the
//!   locks first and let the runs finish, or advance the clock meanwhile.
//!
//! ```
//! use simba::testing::Cluster;
//! use std::time::Duration;
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
//! let cluster = Cluster::new();
//! let (a, b) = (cluster.node("a").build()?, cluster.node("b").build()?);
//! let billing = a.election("billing")?.start()?;
//! cluster.until("a leads", || billing.is_leader()).await;
//! let standby = b.election("billing")?.start()?;
//!
//! cluster.cut_off("a");
//! // After its deadline a must not bill any more, and b takes over.
//! cluster.advance(Duration::from_secs(16)).await;
//! assert!(!billing.is_leader());
//! cluster.until("b leads", || standby.is_leader()).await;
//! assert_eq!(cluster.holder("billing").as_deref(), Some("b"));
//!
//! cluster.heal("a");
//! # b.close().await;
//! # a.close().await;
//! # Ok::<(), simba::Error>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod arguments;

use simba_backend::{Backend, Effect, Examination, Failure, FailureKind, HintSink, InspectQuery};
use simba_memory::MemoryBackend;
use std::{
    collections::BTreeMap,
    fmt,
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::watch;

use crate::{
    client::{Builder, Simba},
    clock::{BootClock, Clock, ManualClock, RuntimeClock},
    runtime::wait::lock,
};

pub use arguments::{lose, partition, retry_of, term, term_with_token, tick, tick_at};

/// The step by which the clock advances. It is much shorter than any practical renew interval.
const STEP: Duration = Duration::from_millis(50);
/// The timeout for a condition, in real time.
const CONDITION_TIMEOUT: Duration = Duration::from_secs(60);

/// Nodes that share one store and one clock.
#[derive(Clone)]
pub struct Cluster {
    clock: ManualClock,
    store: MemoryBackend,
    wires: Arc<Mutex<BTreeMap<String, watch::Sender<bool>>>>,
}

impl Default for Cluster {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster({:?})", self.clock)
    }
}

impl Cluster {
    /// Returns a cluster with an empty store and no nodes.
    #[must_use]
    pub fn new() -> Self {
        Self::on(ManualClock::new())
    }

    /// Returns a cluster for `#[tokio::test(start_paused = true)]`. Its nodes run on the test's runtime, and
    /// its clock follows that runtime's. So your own timers, Simba's timeouts and the leases share one time,
    /// which tokio advances whenever all tasks wait.
    ///
    /// Tokio does not wait for a thread or a socket before it advances. For blocking work or a real database,
    /// use [`new`](Self::new).
    ///
    /// # Panics
    /// Outside of a tokio runtime, or if its time is not paused.
    #[must_use]
    pub fn paused() -> Self {
        const ADVICE: &str = "a paused cluster needs paused time; use #[tokio::test(start_paused = true)]";
        let runtime = RuntimeClock::current().expect(ADVICE);

        let before = runtime.now();
        std::thread::sleep(Duration::from_micros(1));
        assert!(runtime.now() == before, "{ADVICE}");

        Self::on(ManualClock::following(runtime))
    }

    fn on(clock: ManualClock) -> Self {
        let stores = clock.clone();
        let store = MemoryBackend::new(move || stores.now().as_nanos());
        Self { clock, store, wires: Arc::default() }
    }

    /// Returns the clock of the store and all nodes. Move it with [`advance`](Self::advance), so that the
    /// nodes can do what is due.
    #[must_use]
    pub const fn clock(&self) -> &ManualClock {
        &self.clock
    }

    /// Returns the store that all nodes share.
    #[must_use]
    pub const fn store(&self) -> &MemoryBackend {
        &self.store
    }

    /// Returns a builder for a node with this label. Nodes with the same label share their connection to the
    /// store.
    pub fn node(&self, label: &str) -> Builder {
        let wire = Wire { store: self.store.clone(), cut: self.wire(label).subscribe() };
        let builder = Simba::builder(wire).node(label).clock(Arc::new(self.clock.clone()));

        if self.is_paused() { builder.ambient_runtime() } else { builder }
    }

    fn is_paused(&self) -> bool {
        !self.clock.is_manual()
    }

    fn wire(&self, label: &str) -> watch::Sender<bool> {
        lock(&self.wires).entry(label.to_owned()).or_insert_with(|| watch::Sender::new(false)).clone()
    }

    /// Disconnects a node from the store.
    pub fn cut_off(&self, label: &str) {
        self.wire(label).send_replace(true);
    }

    /// Reconnects a node to the store.
    pub fn heal(&self, label: &str) {
        self.wire(label).send_replace(false);
    }

    /// Returns the label of the node that holds a lease in the store, or `None` if it is free.
    #[must_use]
    pub fn holder(&self, name: &str) -> Option<String> {
        let query = InspectQuery { prefix: name.to_owned(), after: None, limit: 1 };
        let page = self.store.with_store(|store, now| store.inspect(now, &query));
        let record = page.leases.into_iter().find(|record| record.name.as_str() == name)?;
        record.held.map(|held| held.owner.node.as_str().to_owned())
    }

    /// Advances the clock by this time, in small steps, so that the nodes can do what is due.
    pub async fn advance(&self, time: Duration) {
        if self.is_paused() {
            return tokio::time::sleep(time).await;
        }

        let until = self.clock.now().saturating_add(time);
        while self.clock.now() < until {
            self.step().await;
        }
    }

    /// Advances the clock in small steps until a condition holds.
    ///
    /// # Panics
    /// If that takes longer than a minute of real time. The message contains `what`.
    pub async fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let start = BootClock.now();
        while !holds() {
            assert!(BootClock.now().saturating_since(start) < CONDITION_TIMEOUT, "never: {what}");
            self.step().await;
        }
    }

    /// One small step of time, and real time enough for the nodes to do what is due. When the machine is so
    /// busy that this thread itself comes late, the nodes get longer.
    async fn step(&self) {
        if self.is_paused() {
            return tokio::time::sleep(STEP).await;
        }

        self.clock.advance(STEP);
        let before = BootClock.now();
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(
            BootClock.now().saturating_since(before) >= Duration::from_millis(1),
            "this runtime's clock is paused, but the nodes of this cluster need real time; use `Cluster::paused()`, or remove `start_paused`"
        );
        if BootClock.now().saturating_since(before) > Duration::from_millis(4) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// The store as one node reaches it.
#[derive(Clone, Debug)]
struct Wire {
    store: MemoryBackend,
    cut: watch::Receiver<bool>,
}

impl Wire {
    fn inner(&self) -> MemoryBackend {
        self.store.clone()
    }

    async fn around<T, F>(
        &self,
        limit: Duration,
        call: impl Fn(MemoryBackend, Duration) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        if *self.cut.borrow() { Err(cut()) } else { call(self.inner(), limit).await }
    }
}

fn cut() -> Failure {
    Failure::new(FailureKind::Unreachable, Effect::None, "the test has disconnected this node")
}

impl Backend for Wire {
    simba_backend::forward_calls!();

    async fn examine(&self, limit: Duration) -> Examination {
        self.store.examine(limit).await
    }
    async fn watch(&self, sink: HintSink) -> Failure {
        let mut is_cut = self.cut.clone();
        tokio::select! {
            biased;
            _ = is_cut.wait_for(|cut| *cut) => cut(),
            ended = self.store.watch(sink) => ended,
        }
    }
}
