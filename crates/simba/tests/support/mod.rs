//! What the tests share: a store on a clock that is moved by hand, faults, and waiting for a condition.

use simba::backend::{
    Acquired, Backend, Capabilities, Claim, Claimed, Effect, Failure, FailureKind, FencingToken, Grant,
    HintSink, InspectQuery, Inspection, KeepAlive, Opened, Owner, PlannedInstant, Released, Repeat,
    SessionId, Version,
};
use simba::clock::{BootClock, Clock, ManualClock};
use simba::memory::MemoryBackend;
use simba::testing::Cluster;
use simba::{Builder, Election, Leadership, LeaseName, Simba, Term, Timing};
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The bound of every wait: far beyond what anything takes here, also on a busy machine.
pub(crate) const LONG: Duration = Duration::from_secs(60);

pub(crate) fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

pub(crate) fn millis(n: u64) -> Duration {
    Duration::from_millis(n)
}

/// A store that measures real time.
pub(crate) fn real_store() -> MemoryBackend {
    MemoryBackend::new(|| BootClock.now().as_nanos())
}

/// A store and nodes on one clock that only the test moves.
#[derive(Clone)]
pub(crate) struct Lab {
    cluster: Cluster,
    pub(crate) clock: ManualClock,
    pub(crate) store: FaultStore,
    /// What a step of time is longer than one of the cluster's.
    stride: Duration,
}

impl Lab {
    pub(crate) fn new() -> Self {
        let cluster = Cluster::new();
        let (clock, store) = (cluster.clock().clone(), FaultStore::new(cluster.store().clone()));
        Self { clock, store, cluster, stride: Duration::ZERO }
    }

    /// One in which minutes pass three times as fast, for tests that need no more than a second's accuracy.
    pub(crate) fn in_strides() -> Self {
        Self { stride: millis(100), ..Self::new() }
    }

    /// The same store and clock, by a wire of its own.
    pub(crate) fn by_another_wire(&self) -> Self {
        Self { store: FaultStore::new(self.store.inner.clone()), ..self.clone() }
    }

    pub(crate) fn builder(&self, label: &str) -> Builder {
        Simba::builder(self.store.clone()).node(label).clock(Arc::new(self.clock.clone())).seed(7)
    }

    pub(crate) fn node(&self, label: &str) -> Simba {
        self.builder(label).build().unwrap()
    }

    /// Whether the store says that a living session holds the lease.
    pub(crate) fn is_held(&self, name: &str) -> bool {
        self.holder(name).is_some()
    }

    /// The label of the node that holds the lease, as the store says.
    pub(crate) fn holder(&self, name: &str) -> Option<String> {
        self.cluster.holder(name)
    }

    /// Lets time pass in small steps until the condition holds.
    pub(crate) async fn run_until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let start = BootClock.now();
        while !holds() {
            assert!(BootClock.now().saturating_since(start) < LONG, "never: {what}");
            self.step().await;
        }
    }

    /// Lets this much time pass, in small steps, so that keep-alives have their turn.
    pub(crate) async fn run_for(&self, time: Duration) {
        let until = self.clock.now().saturating_add(time);
        while self.clock.now() < until {
            self.step().await;
        }
    }

    async fn step(&self) {
        self.clock.advance_silently(self.stride);
        // One step of the cluster's, with the real time that the nodes need.
        self.cluster.advance(millis(1)).await;
    }
}

/// Waits until a condition holds, without moving any clock.
pub(crate) async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let start = BootClock.now();
    while !holds() {
        assert!(BootClock.now().saturating_since(start) < LONG, "never: {what}");
        tokio::time::sleep(millis(1)).await;
    }
}

/// Waits for a future, but not for ever.
pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(LONG, future).await.unwrap_or_else(|_| panic!("never: {what}"))
}

/// Waits until an election leads.
pub(crate) async fn led(election: &Election) -> Term {
    let mut watch = election.watch();
    soon("elected", async {
        loop {
            if let Leadership::Leader(term) = watch.current() {
                return term;
            }
            assert!(watch.changed().await.is_some(), "the election is over");
        }
    })
    .await
}

/// A node that can die: its engine, its connections and its work are on a runtime of its own.
pub(crate) struct Process {
    pub(crate) runtime: tokio::runtime::Runtime,
    pub(crate) simba: Simba,
}

impl Process {
    pub(crate) fn begin(builder: Builder) -> Self {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
        let simba = {
            let _inside = runtime.enter();
            builder.ambient_runtime().build().unwrap()
        };
        Self { runtime, simba }
    }

    /// Has something started on its runtime.
    pub(crate) fn inside<T>(&self, act: impl FnOnce(&Simba) -> T) -> T {
        let _inside = self.runtime.enter();
        act(&self.simba)
    }

    pub(crate) fn label(&self) -> String {
        self.simba.node().to_string()
    }

    /// As `kill -9`: nothing of it runs on, and nothing is said to the store.
    pub(crate) fn kill(self) {
        let Self { runtime, simba } = self;
        // Its thread is over before the last handle goes, whose word would be a clean close. Waiting for a runtime is refused
        // within another one.
        std::thread::spawn(move || runtime.shutdown_timeout(LONG)).join().unwrap();
        drop(simba);
    }

    pub(crate) async fn close(self) {
        soon("closed", self.simba.close()).await;
        self.runtime.shutdown_background();
    }
}

pub(crate) fn name(text: &str) -> LeaseName {
    LeaseName::new(text).unwrap()
}

pub(crate) fn short_timing() -> Timing {
    Timing::builder().lease(secs(1)).build().unwrap()
}

/// What a [`FaultStore`] does with the calls to it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Mode {
    Pass,
    /// Nothing is done, and the store says so.
    Fail,
    /// No answer ever comes.
    Hang,
    /// The backend's own code panics.
    Panic,
    /// It is done, and the reply is lost.
    LoseReply,
    /// Nobody can list leases; all else is done.
    Blind,
    /// No session is renewed; all else is done.
    Unrenewed,
    /// It is done, with a timer of the runtime's, as the driver of a server does it.
    Timed,
}

/// Done once, after a claim and before its answer.
#[derive(Clone, Default)]
pub(crate) struct Hook(Arc<Mutex<Option<Act>>>);

type Act = Box<dyn FnOnce() + Send>;

impl Hook {
    pub(crate) fn set(&self, act: impl FnOnce() + Send + 'static) {
        *self.0.lock().unwrap() = Some(Box::new(act));
    }

    fn run(&self) {
        let act = self.0.lock().unwrap().take();
        if let Some(act) = act {
            act();
        }
    }
}

impl std::fmt::Debug for Hook {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Hook")
    }
}

/// The real memory store behind a switch.
#[derive(Clone, Debug)]
pub(crate) struct FaultStore {
    pub(crate) inner: MemoryBackend,
    mode: Arc<AtomicU8>,
    pub(crate) calls: Arc<AtomicU64>,
    /// How many records of leases were asked for and told.
    pub(crate) listed: Arc<AtomicU64>,
    pub(crate) after_claim: Hook,
    pub(crate) watches: Arc<AtomicU64>,
    pub(crate) watching: Arc<AtomicU64>,
    cut: Arc<AtomicBool>,
    /// A new watch hangs while this is set, and then times out.
    pub(crate) stalls_watches: Arc<AtomicBool>,
    pub(crate) has_stalled: Arc<AtomicBool>,
    /// A new watch fails while this is set, as for a user without the right to listen.
    pub(crate) denies_watches: Arc<AtomicBool>,
    /// Whether claims are answered as if the lease were another's, of which nothing else tells.
    pub(crate) disowns: Arc<AtomicBool>,
    /// The longest lease that is granted, in milliseconds.
    pub(crate) longest: Arc<AtomicU64>,
}

impl FaultStore {
    pub(crate) fn new(inner: MemoryBackend) -> Self {
        let (mode, cut, disowns) = Default::default();
        let (calls, listed, watches, watching) = Default::default();
        let longest = Arc::new(AtomicU64::new(u64::MAX));
        Self {
            inner,
            mode,
            calls,
            listed,
            after_claim: Hook::default(),
            watches,
            watching,
            cut,
            stalls_watches: Arc::default(),
            has_stalled: Arc::default(),
            denies_watches: Arc::default(),
            disowns,
            longest,
        }
    }

    pub(crate) fn set(&self, mode: Mode) {
        self.mode.store(mode as u8, Ordering::SeqCst);
    }

    /// Ends every watch, and those that are started, while calls go through.
    pub(crate) fn cut_watches(&self, cut: bool) {
        self.cut.store(cut, Ordering::SeqCst);
    }

    async fn through<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let mode = self.mode.load(Ordering::SeqCst);
        let failure = |effect| Failure::new(FailureKind::Unreachable, effect, "the wire is cut");
        if [Mode::Pass, Mode::Blind, Mode::Unrenewed].map(|mode| mode as u8).contains(&mode) {
            call.await
        } else if mode == Mode::Timed as u8 {
            tokio::time::sleep(millis(1)).await;
            call.await
        } else if mode == Mode::Fail as u8 {
            Err(failure(Effect::None))
        } else if mode == Mode::Hang as u8 {
            std::future::pending().await
        } else if mode == Mode::Panic as u8 {
            // Without the hook: where backtraces are printed, each takes longer than a lease of the manual clock.
            std::panic::resume_unwind(Box::new("a backend with a fault"))
        } else {
            call.await.and(Err(failure(Effect::Unknown)))
        }
    }
}

impl Backend for FaultStore {
    fn capabilities(&self) -> Capabilities {
        self.inner.capabilities()
    }
    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        let lease = lease.min(millis(self.longest.load(Ordering::SeqCst)));
        self.through(self.inner.open(lease, owner, limit)).await
    }
    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        if self.mode.load(Ordering::SeqCst) == Mode::Unrenewed as u8 {
            return Err(Failure::new(FailureKind::Unreachable, Effect::None, "nobody is renewed"));
        }
        self.through(self.inner.keep_alive(session, known, limit)).await
    }
    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        self.through(self.inner.acquire(session, names, limit)).await
    }
    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<Released, Failure> {
        self.through(self.inner.release(session, grants, limit)).await
    }
    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        self.through(self.inner.close(session, limit)).await
    }
    async fn inspect(&self, query: &InspectQuery, limit: Duration) -> Result<Inspection, Failure> {
        if self.mode.load(Ordering::SeqCst) == Mode::Blind as u8 {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "no lists today"));
        }
        let page = self.through(self.inner.inspect(query, limit)).await?;
        self.listed.fetch_add(page.leases.len() as u64, Ordering::SeqCst);
        Ok(page)
    }
    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<simba_backend::Forced, Failure> {
        self.through(self.inner.force_release(name, token, limit)).await
    }
    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        self.through(self.inner.evict(session, limit)).await
    }
    fn raises_tokens(&self) -> bool {
        self.inner.raises_tokens()
    }
    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        self.through(self.inner.raise_token(name, above, limit)).await
    }
    async fn claim(
        &self,
        session: SessionId,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        limit: Duration,
    ) -> Result<Claimed, Failure> {
        if self.disowns.load(Ordering::SeqCst) {
            return Ok(Claimed::NotOwner);
        }
        let claimed = self.through(self.inner.claim(session, grant, planned, repeat, limit)).await;
        self.after_claim.run();
        claimed
    }
    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        self.through(self.inner.finish(grant, planned, limit)).await
    }
    async fn last_claim(&self, name: &LeaseName, limit: Duration) -> Result<Option<Claim>, Failure> {
        self.through(self.inner.last_claim(name, limit)).await
    }
    async fn examine(&self, limit: Duration) -> simba_backend::Examination {
        self.inner.examine(limit).await
    }
    async fn watch(&self, sink: HintSink) -> Failure {
        let stalls: bool = self.stalls_watches.load(Ordering::SeqCst);
        self.watches.fetch_add(1, Ordering::SeqCst);
        if self.denies_watches.load(Ordering::SeqCst) {
            return Failure::new(FailureKind::Denied, Effect::None, "the user may not listen");
        }
        if stalls {
            self.has_stalled.store(true, Ordering::SeqCst);
            while self.stalls_watches.load(Ordering::SeqCst) {
                tokio::time::sleep(millis(1)).await;
            }
            return Failure::new(FailureKind::TimedOut, Effect::None, "the store is overloaded");
        }
        self.watching.fetch_add(1, Ordering::SeqCst);
        let cut = async {
            while self.mode.load(Ordering::SeqCst) == Mode::Pass as u8 && !self.cut.load(Ordering::SeqCst) {
                tokio::time::sleep(millis(1)).await;
            }
            Failure::new(FailureKind::Unreachable, Effect::None, "the wire is cut")
        };
        let ended = tokio::select! {
            biased;
            cut = cut => cut,
            ended = self.inner.watch(sink) => ended,
        };
        self.watching.fetch_sub(1, Ordering::SeqCst);
        ended
    }
}
