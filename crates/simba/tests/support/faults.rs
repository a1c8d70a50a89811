//! The memory store with injected faults.

use super::millis;
use simba::backend::{
    AcquireReport, Backend, ClaimRequest, Claimed, Claims, Effect, Failure, FailureKind, FencingToken, Grant,
    HintSink, KeepAlive, LeaseName, LeaseQuery, Listing, Opened, Owner, Owners, PlannedInstant, Profile,
    RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite, ReleaseReport, SessionId, Version,
};
use simba::memory::MemoryBackend;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

/// What a [`FaultStore`] does with the calls to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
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
    /// A write of a record hangs; all else is done.
    Unrecorded,
    /// A write of a record takes 200 ms; all else is done at once.
    RecordedLate,
    /// A write of a record is denied; all else is done.
    RecordsDenied,
    /// A write of a record fails without an effect; all else is done.
    Unwritten,
    /// A read of a record fails; all else is done.
    Unread,
    /// A read of several names fails, as if one value were unreadable; all else is done.
    Unbatched,
    /// It is done, with a timer of the runtime's, as the driver of a server does it.
    Timed,
    /// It is done after a round trip of 100 ms.
    Distant,
}

/// Done once, after the start of a run is written, and before its answer.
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
    mode: watch::Sender<Mode>,
    pub(crate) calls: Arc<AtomicU64>,
    /// How many records of leases were asked for and told.
    pub(crate) listed: Arc<AtomicU64>,
    pub(crate) denied_writes: Arc<AtomicU64>,
    pub(crate) after_start: Hook,
    pub(crate) watches: Arc<AtomicU64>,
    pub(crate) watching: Arc<AtomicU64>,
    cut: watch::Sender<bool>,
    /// A new watch hangs while this is set, and then times out.
    pub(crate) stalls_watches: watch::Sender<bool>,
    pub(crate) has_stalled: Arc<AtomicBool>,
    /// A new watch fails while this is set, as for a user without the right to listen.
    pub(crate) denies_watches: Arc<AtomicBool>,
    /// Whether it is a custom store that cannot raise tokens. Set it before a node starts.
    pub(crate) cannot_raise: Arc<AtomicBool>,
    /// The longest lease that is granted, in milliseconds.
    pub(crate) longest: Arc<AtomicU64>,
}

impl FaultStore {
    pub(crate) fn new(inner: MemoryBackend) -> Self {
        let (mode, cut) = Default::default();
        let (calls, listed, watches, watching) = Default::default();
        let longest = Arc::new(AtomicU64::new(u64::MAX));
        Self {
            inner,
            mode,
            calls,
            listed,
            denied_writes: Arc::default(),
            after_start: Hook::default(),
            watches,
            watching,
            cut,
            stalls_watches: watch::Sender::default(),
            has_stalled: Arc::default(),
            denies_watches: Arc::default(),
            cannot_raise: Arc::default(),
            longest,
        }
    }

    pub(crate) fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }

    fn mode(&self) -> Mode {
        *self.mode.borrow()
    }

    /// Ends every watch, and those that are started, while calls go through.
    pub(crate) fn cut_watches(&self, cut: bool) {
        self.cut.send_replace(cut);
    }

    fn check_batch(&self, names: &[LeaseName]) -> Result<(), Failure> {
        if self.mode() == Mode::Unbatched && names.len() > 1 {
            return Err(Failure::new(FailureKind::Unsuitable, Effect::None, "a value is unreadable"));
        }
        Ok(())
    }

    fn check_read(&self) -> Result<(), Failure> {
        if self.mode() == Mode::Unread {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "the table is locked"));
        }
        Ok(())
    }

    async fn through<T>(&self, call: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        let failure = |effect| Failure::new(FailureKind::Unreachable, effect, "the wire is cut");
        match self.mode() {
            Mode::Pass
            | Mode::Blind
            | Mode::Unrenewed
            | Mode::Unrecorded
            | Mode::RecordedLate
            | Mode::RecordsDenied
            | Mode::Unbatched
            | Mode::Unread
            | Mode::Unwritten => call.await,
            Mode::Timed => {
                tokio::time::sleep(millis(1)).await;
                call.await
            }
            Mode::Distant => {
                tokio::time::sleep(millis(100)).await;
                call.await
            }
            Mode::Fail => Err(failure(Effect::None)),
            Mode::Hang => std::future::pending().await,
            // Skips the panic hook, which would print a backtrace for each call.
            Mode::Panic => std::panic::resume_unwind(Box::new("a backend with a fault")),
            Mode::LoseReply => call.await.and(Err(failure(Effect::Unknown))),
        }
    }
}

impl Backend for FaultStore {
    fn profile(&self) -> Profile {
        let mut profile = self.inner.profile();
        profile.keeps_queues = false;
        profile.keyed_locks = false;
        profile.raises_tokens = !self.cannot_raise.load(Ordering::SeqCst);
        profile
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
        if self.mode() == Mode::Unrenewed {
            return Err(Failure::new(FailureKind::Unreachable, Effect::None, "nobody is renewed"));
        }
        self.through(self.inner.keep_alive(session, known, limit)).await
    }
    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        _once: &[LeaseName],
        _claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        self.through(self.inner.acquire(session, names, names, &[], limit)).await
    }
    async fn owners_of(&self, names: &[LeaseName], limit: Duration) -> Result<Owners, Failure> {
        self.check_batch(names)?;
        self.through(self.inner.owners_of(names, limit)).await
    }
    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        // Like a store that cannot tell which grants were lost.
        Ok(self.through(self.inner.release(session, grants, limit)).await?.released.into())
    }
    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        self.through(self.inner.close(session, limit)).await
    }
    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        if self.mode() == Mode::Blind {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "no lists today"));
        }
        let page = self.through(self.inner.list_leases(query, limit)).await?;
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
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        self.through(self.inner.claim(session, claim, limit)).await
    }
    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        self.through(self.inner.finish(grant, planned, limit)).await
    }
    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        self.check_read()?;
        self.through(self.inner.read_records(query, limit)).await
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        self.check_batch(names)?;
        self.through(self.inner.claims_of(names, limit)).await
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        self.check_batch(names)?;
        self.check_read()?;
        self.through(self.inner.records_of(kind, names, limit)).await
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        if self.mode() == Mode::RecordsDenied {
            self.denied_writes.fetch_add(1, Ordering::SeqCst);
            return Err(Failure::new(FailureKind::Denied, Effect::None, "the role may only read records"));
        }
        if self.mode() == Mode::RecordedLate {
            tokio::time::sleep(millis(200)).await;
        }
        if self.mode() == Mode::Unrecorded {
            std::future::pending::<()>().await;
        }
        if self.mode() == Mode::Unwritten {
            return Err(Failure::new(FailureKind::Busy, Effect::None, "too many connections"));
        }

        let written = self.through(self.inner.write_record(write, limit)).await;
        if write.text.contains("\"run\":{") {
            self.after_start.run();
        }
        written
    }

    async fn examine(&self, limit: Duration) -> simba_backend::Examination {
        self.inner.examine(limit).await
    }
    async fn watch(&self, sink: HintSink) -> Failure {
        self.watches.fetch_add(1, Ordering::SeqCst);
        if self.denies_watches.load(Ordering::SeqCst) {
            return Failure::new(FailureKind::Denied, Effect::None, "the user may not listen");
        }
        if *self.stalls_watches.borrow() {
            self.has_stalled.store(true, Ordering::SeqCst);
            self.stalls_watches.subscribe().wait_for(|stalls| !stalls).await.unwrap();
            return Failure::new(FailureKind::TimedOut, Effect::None, "the store is overloaded");
        }

        self.watching.fetch_add(1, Ordering::SeqCst);
        let mut mode = self.mode.subscribe();
        let mut is_cut = self.cut.subscribe();
        let cut = || Failure::new(FailureKind::Unreachable, Effect::None, "the wire is cut");
        let ended = tokio::select! {
            biased;
            _ = mode.wait_for(|mode| *mode != Mode::Pass) => cut(),
            _ = is_cut.wait_for(|is_cut| *is_cut) => cut(),
            ended = self.inner.watch(sink) => ended,
        };

        self.watching.fetch_sub(1, Ordering::SeqCst);
        ended
    }
}
