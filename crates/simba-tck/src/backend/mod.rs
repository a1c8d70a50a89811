//! The conformance suite for backends.

mod batches;
mod calls;
mod identity;
mod incident;
mod instants;
mod keyed;
mod leases;
mod ledger;
mod observed;
mod owners;
mod people;
mod queues;
mod races;
mod raised;
mod records;
mod sessions;
mod text;
mod versions;

use std::{future::Future, pin::Pin, process::ExitCode, sync::Arc, time::Duration};

use simba_backend::{
    Acquired, DynBackend, FencingToken, Grant, Held, InspectQuery, Inspection, KeepAlive, LeaseName,
    NodeLabel, Outcome, Owned, Owner, Released, SessionId, Version, VersionStep,
};

use crate::{Judged, Ready, Shortcuts, Verdict, conclude, ensure, runtime};

/// A fresh, empty store for one case of the suite.
pub trait Store: Send + Sync {
    /// Opens another connection to this store, like another process.
    fn handle(&self) -> Arc<dyn DynBackend>;

    /// Advances the store's clock by this much, or waits. With [observed expiry](simba_backend::Expiry) it
    /// advances the clocks of all handles.
    fn advance(&self, by: Duration);

    /// Sets the store's clock back. Returns whether it can.
    fn step_back(&self, by: Duration) -> bool {
        let _ = by;
        false
    }

    /// Restarts the store with its saved data. Returns whether it can. The case then opens new connections.
    fn reopen(&self) -> bool {
        false
    }

    /// Whether only [`advance`](Self::advance) moves the store's clock, and by exactly that much. If not, the
    /// suite leaves out cases that need an exact instant.
    fn exact(&self) -> bool {
        false
    }

    /// Blocks all calls until the returned value is dropped, like a lock of another process; `None` if it
    /// cannot.
    fn hold(&self) -> Option<Box<dyn Send>> {
        None
    }

    /// Frees a lease outside the contract, as a manual edit of the store would. Returns whether it can.
    fn tamper_free(&self, name: &LeaseName) -> bool {
        let _ = name;
        false
    }
}

/// The store of a case, shared by its tasks.
pub(crate) type Shared = Arc<dyn Store>;

type Body = fn(Shared) -> Pin<Box<dyn Future<Output = Verdict> + Send>>;

/// One case.
pub(crate) struct Case {
    name: &'static str,
    /// Whether the case applies: the store claims the capability, and its test can do what is needed.
    concerns: fn(&dyn Store) -> bool,
    body: Body,
}

/// A case for all backends, for those with a capability, or for those whose test can do what is needed.
macro_rules! case {
    ($clause:literal, $name:ident) => {
        $crate::backend::Case {
            name: concat!($clause, "_", stringify!($name)),
            concerns: |_| true,
            body: |store| Box::pin($name(store)),
        }
    };
    ($clause:literal, $name:ident, if $capability:ident) => {
        $crate::backend::Case {
            concerns: |store| store.handle().profile().$capability,
            ..case!($clause, $name)
        }
    };
    ($clause:literal, $name:ident, where $able:expr) => {
        $crate::backend::Case { concerns: $able, ..case!($clause, $name) }
    };
}
pub(crate) use case;

/// Whether the test can restart the store.
pub(crate) fn reopens(store: &dyn Store) -> bool {
    store.reopen()
}

/// Whether the test can set its clock back.
pub(crate) fn steps_back(store: &dyn Store) -> bool {
    store.step_back(Duration::ZERO)
}

fn cases() -> Vec<Case> {
    [
        sessions::cases(),
        instants::cases(),
        leases::cases(),
        batches::cases(),
        versions::cases(),
        races::cases(),
        calls::cases(),
        text::cases(),
        people::cases(),
        incident::cases(),
        ledger::cases(),
        raised::cases(),
        identity::cases(),
        queues::cases(),
        keyed::cases(),
        records::cases(),
        owners::cases(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// The names of all cases for a store with a clock, in their order.
#[must_use]
pub fn names() -> Vec<&'static str> {
    cases().iter().map(|case| case.name).collect()
}

/// The time limit of a case. It may wait for many leases, which last for seconds on some stores.
const CASE_TIMEOUT: Duration = Duration::from_secs(300);

fn run_one(case: &Case, store: Box<dyn Store>) -> Verdict {
    let store: Shared = store.into();
    let body = (case.body)(store);
    runtime()?.block_on(async {
        let limited = tokio::time::timeout(CASE_TIMEOUT, tokio::spawn(body)).await;
        match limited {
            Ok(Ok(verdict)) => verdict,
            Ok(Err(panic)) => Err(format!("the backend panicked: {panic}")),
            Err(_) => Err(format!("expected the case to finish within {CASE_TIMEOUT:?}, got no result")),
        }
    })
}

/// The cases that apply to the store, and the others.
fn parted(make: &impl Fn() -> Box<dyn Store>, wanted: impl Fn(&str) -> bool) -> (Vec<Case>, Vec<Case>) {
    let asked = make();
    let cases = observed::adapt(cases(), asked.handle().profile().expiry);
    cases.into_iter().filter(|case| wanted(case.name)).partition(|case| (case.concerns)(&*asked))
}

/// Runs all cases that apply to the backend, as the `main` of a test with `harness = false`. Lists the others
/// on the error output.
pub fn run(make: impl Fn() -> Box<dyn Store> + Clone + Send + 'static) -> ExitCode {
    run_at_once(make, None)
}

/// As [`run`], but with `at_once` cases at a time, unless the command line says another number. Use it for a
/// store whose clock cannot be moved: its cases spend most of their time waiting.
pub fn run_at_once(
    make: impl Fn() -> Box<dyn Store> + Clone + Send + 'static,
    at_once: Option<usize>,
) -> ExitCode {
    run_only(make, at_once, |_| true)
}

/// As [`run_at_once`], but only for the cases whose names `wanted` accepts.
pub fn run_only(
    make: impl Fn() -> Box<dyn Store> + Clone + Send + 'static,
    at_once: Option<usize>,
    wanted: impl Fn(&str) -> bool,
) -> ExitCode {
    let (concerned, others) = parted(&make, wanted);
    for case in others {
        eprintln!("left out: {}: the backend does not claim this, or its test cannot cause it", case.name);
    }
    let ready = |case: Case| -> Ready {
        let make = make.clone();
        (case.name, Box::new(move || run_one(&case, make())))
    };
    conclude(concerned.into_iter().map(ready), at_once)
}

/// Runs all cases that apply to the backend, and returns their results.
pub fn judge(make: impl Fn() -> Box<dyn Store>) -> Vec<Judged> {
    judge_only(make, |_| true)
}

/// As [`judge`], but only for the cases whose names `wanted` accepts.
pub fn judge_only(make: impl Fn() -> Box<dyn Store>, wanted: impl Fn(&str) -> bool) -> Vec<Judged> {
    let concerned = parted(&make, wanted).0;
    concerned.into_iter().map(|case| Judged { name: case.name, verdict: run_one(&case, make()) }).collect()
}

/// The names of the cases that do not apply to the backend.
pub fn left_out(make: impl Fn() -> Box<dyn Store>) -> Vec<&'static str> {
    parted(&make, |_| true).1.iter().map(|case| case.name).collect()
}

/// The limit of a call in these cases: far more than any of them takes.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);
/// The lease duration of a session that a case lets expire.
pub(crate) const LEASE: Duration = Duration::from_secs(10);

/// Waits until the condition holds. The bound counts attempts, so a stalled machine does not use it up.
pub(crate) async fn eventually(mut holds: impl FnMut() -> bool) -> bool {
    for _ in 0..1_000 {
        if holds() {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    false
}

/// Advances the store's clock. Returns by how much that exceeds the real time that has passed, at most.
pub(crate) fn skip(store: &Shared, by: Duration) -> Duration {
    let begun = crate::rig::now();
    store.advance(by);
    if begun.elapsed() < by || steps_back(&**store) { by } else { Duration::ZERO }
}

pub(crate) fn owner(node: &str) -> Owner {
    Owner {
        node: NodeLabel::sanitized(node),
        host: NodeLabel::sanitized("rack-7"),
        pid: 4_711,
        version: "9.8.7".into(),
    }
}

pub(crate) fn name(text: &str) -> LeaseName {
    LeaseName::stored(text).unwrap_or_else(|error| panic!("{error}"))
}

/// One page of the leases.
async fn inspect(
    store: &Shared,
    prefix: &str,
    after: Option<&str>,
    limit: u32,
) -> Result<Inspection, String> {
    let query = InspectQuery { prefix: prefix.into(), after: after.map(name), limit };
    store.handle().inspect(&query, LIMIT).await.map_err(|e| format!("inspect: {e}"))
}

/// These names behind unused ones, in batches of the largest size that the store accepts.
fn full_batches(store: &dyn DynBackend, texts: &[&str]) -> Vec<Vec<LeaseName>> {
    let size = store.profile().read_batch.map_or(1, usize::from);
    let unused = (texts.len()..size).map(|number| name(&format!("{number:0128}")));

    let names: Vec<_> = unused.chain(texts.iter().map(|text| name(text))).collect();
    names.chunks(size).map(<[_]>::to_vec).collect()
}

/// A session of its own connection.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) store: Arc<dyn DynBackend>,
    pub(crate) session: SessionId,
}

impl Node {
    pub(crate) async fn open(store: &Shared, label: &str) -> Result<Self, String> {
        Self::open_for(store, label, LEASE).await
    }

    /// Opens a session that outlives the case.
    pub(crate) async fn lasting(store: &Shared, label: &str) -> Result<Self, String> {
        Self::open_for(store, label, LEASE * 100).await
    }

    pub(crate) async fn open_for(store: &Shared, label: &str, lease: Duration) -> Result<Self, String> {
        let handle = store.handle();
        let opened = handle.open(lease, &owner(label), LIMIT).await.map_err(|e| format!("open: {e}"))?;
        Ok(Self { store: handle, session: opened.session })
    }

    /// Another session on the same connection.
    pub(crate) async fn again(&self, lease: Duration) -> Result<Self, String> {
        let opened =
            self.store.open(lease, &owner("again"), LIMIT).await.map_err(|e| format!("open: {e}"))?;
        Ok(Self { store: Arc::clone(&self.store), session: opened.session })
    }

    /// Acquires all `names`. Each must be free or already ours.
    pub(crate) async fn win_all(&self, names: &[LeaseName]) -> Result<Vec<FencingToken>, String> {
        let (_, outcomes) = self.judged(names).await?;
        let token = |(name, outcome)| match outcome {
            Outcome::Won { token } => Ok(token),
            Outcome::Held(held) => Err(format!("expected Won for the free lease {name}, got {held:?}")),
        };
        names.iter().zip(outcomes).map(token).collect()
    }

    /// The step and the outcomes; the session has to live.
    pub(crate) async fn judged(&self, names: &[LeaseName]) -> Result<(VersionStep, Vec<Outcome>), String> {
        match self.acquire_all(names).await? {
            Acquired::Judged { step, outcomes } if outcomes.len() == names.len() => Ok((step, outcomes)),
            other => Err(format!("expected {} outcomes, got {other:?}", names.len())),
        }
    }

    /// Releases all `grants`, and returns by how much the version rose. The session must be alive.
    pub(crate) async fn release_all(&self, grants: &[Grant]) -> Result<u64, String> {
        let released = self.store.free(self.session, grants, LIMIT).await;
        let step = released
            .map_err(|e| format!("release: {e}"))?
            .step
            .ok_or("expected a live session, got a release without a step")?;
        step.after
            .0
            .checked_sub(step.before.0)
            .ok_or(format!("expected a version that does not fall, got {step:?}"))
    }

    /// Fails unless the session is over for a keep-alive and for an acquire.
    pub(crate) async fn is_over(&self, why: &str) -> Verdict {
        let kept = self.keep_alive(None).await?;
        ensure!(kept == KeepAlive::Expired, "{why}: expected Expired from a keep-alive, got {kept:?}");
        let got = self.acquire_all(&[name("over")]).await?;
        ensure!(got == Acquired::Expired, "{why}: expected Expired from an acquire, got {got:?}");
        Ok(())
    }

    pub(crate) async fn acquire_all(&self, names: &[LeaseName]) -> Result<Acquired, String> {
        self.store.try_acquire(self.session, names, LIMIT).await.map_err(|e| format!("acquire: {e}"))
    }

    /// The outcome for one name.
    pub(crate) async fn acquire(&self, text: &str) -> Result<Outcome, String> {
        Ok(self.judged(&[name(text)]).await?.1.remove(0))
    }

    pub(crate) async fn win(&self, text: &str) -> Result<FencingToken, String> {
        match self.acquire(text).await? {
            Outcome::Won { token } => Ok(token),
            Outcome::Held(held) => Err(format!("expected Won for the free lease {text}, got {held:?}")),
        }
    }

    pub(crate) async fn refused(&self, text: &str) -> Result<Held, String> {
        match self.acquire(text).await? {
            Outcome::Held(held) => Ok(held),
            Outcome::Won { token } => Err(format!("expected Held for {text}, got Won with {token:?}")),
        }
    }

    pub(crate) async fn release(&self, text: &str, token: FencingToken) -> Result<Released, String> {
        let grants = [Grant { name: name(text), token }];
        self.store.free(self.session, &grants, LIMIT).await.map_err(|e| format!("release: {e}"))
    }

    pub(crate) async fn keep_alive(&self, known: Option<Version>) -> Result<KeepAlive, String> {
        self.store.keep_alive(self.session, known, LIMIT).await.map_err(|e| format!("keep-alive: {e}"))
    }

    pub(crate) async fn renew(&self) -> Verdict {
        match self.keep_alive(None).await? {
            KeepAlive::Alive { .. } => Ok(()),
            KeepAlive::Expired => Err("expected a live session, got Expired".into()),
        }
    }

    /// The session's version and leases, as a keep-alive lists them.
    pub(crate) async fn owned(&self) -> Result<(Version, Vec<(String, u64)>), String> {
        match self.keep_alive(None).await? {
            KeepAlive::Alive { owned: Owned::Listed { version, leases }, .. } => {
                let mut list: Vec<_> = leases.iter().map(|g| (g.name.to_string(), g.token.get())).collect();
                list.sort();
                Ok((version, list))
            }
            other => Err(format!("expected a list of leases, got {other:?}")),
        }
    }

    pub(crate) async fn is_expired(&self) -> Result<bool, String> {
        Ok(self.keep_alive(None).await? == KeepAlive::Expired)
    }

    pub(crate) async fn close(&self) -> Verdict {
        self.store.close(self.session, LIMIT).await.map_err(|e| format!("close: {e}"))
    }
}
