//! Helpers for tests on a real server that fails: sessions, blocking calls, retries as the engine makes them,
//! and a watch that restarts.

use std::{
    cell::Cell,
    fmt::Debug,
    future::Future,
    sync::{Arc, LazyLock},
    thread,
    time::{Duration, Instant},
};

use crate::Shortcuts;
use parking_lot::{Mutex, MutexGuard};
use simba_backend::{
    Acquired, Cause, DynBackend, Failure, FailureKind, FencingToken, Grant, Hint, HintSink, KeepAlive,
    LeaseName, NodeLabel, Outcome, Owned, Owner, Released, SessionId,
};
use tokio::{runtime::Runtime, task::JoinHandle};

/// The limit of a call to a healthy server: far more than it needs.
pub const PLENTY: Duration = Duration::from_secs(20);
/// The limit of a call to a server that may not reply.
pub const SHORT: Duration = Duration::from_millis(500);
/// A call that is still pending this long after its limit has ignored the limit.
pub const DELAY: Duration = Duration::from_secs(3);
/// The lease duration of sessions that must not expire during a test.
pub const LEASE: Duration = Duration::from_secs(3_600);

/// The runtime of all connections. It keeps driving them between calls.
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));

thread_local! {
    /// The limit of the call that [`fails`] makes on this thread.
    static LIMIT: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// Waits for a call, on the runtime of all connections.
pub fn wait<T>(future: impl Future<Output = T>) -> T {
    let Some(limit) = LIMIT.take() else { return RUNTIME.block_on(future) };
    // The call's own timer is on the same runtime and fires first, however long the machine stalls.
    let ended = RUNTIME.block_on(async { tokio::time::timeout(limit + DELAY, future).await });
    ended.unwrap_or_else(|_| {
        panic!("expected the call to return within its timeout of {limit:?}, got no result")
    })
}

/// A store and a session on it.
#[derive(Debug)]
pub struct Node {
    /// The store.
    pub store: Arc<dyn DynBackend>,
    /// The session.
    pub session: SessionId,
}

impl Node {
    /// Opens a session that does not expire during a test.
    ///
    /// # Errors
    /// The failure of the call.
    pub fn open(store: Arc<dyn DynBackend>) -> Result<Self, Failure> {
        let session = wait(store.open(LEASE, &owner(), PLENTY))?.session;
        Ok(Self { store, session })
    }

    /// Sends a keep-alive that asks for the list.
    ///
    /// # Errors
    /// The failure of the call.
    pub fn keep_alive(&self, limit: Duration) -> Result<KeepAlive, Failure> {
        wait(self.store.keep_alive(self.session, None, limit))
    }

    /// The leases of the session; `None` if it is over.
    ///
    /// # Errors
    /// The failure of the call.
    ///
    /// # Panics
    /// If the store returns no list.
    pub fn owned(&self, limit: Duration) -> Result<Option<Vec<Grant>>, Failure> {
        match self.keep_alive(limit)? {
            KeepAlive::Alive { owned: Owned::Listed { leases, .. }, .. } => Ok(Some(leases)),
            KeepAlive::Expired => Ok(None),
            other => panic!("expected a list from a keep-alive without a known version, got {other:?}"),
        }
    }

    /// Acquires one lease. Returns its token, or 0 if another session owns it.
    ///
    /// # Errors
    /// The failure of the call.
    pub fn take(&self, lease: &str, limit: Duration) -> Result<u64, Failure> {
        match wait(self.store.try_acquire(self.session, &[name(lease)], limit))? {
            Acquired::Judged { outcomes, .. } => match outcomes.as_slice() {
                [Outcome::Won { token }] => Ok(token.get()),
                _ => Ok(0),
            },
            Acquired::Expired => Ok(0),
        }
    }

    /// Releases one lease.
    ///
    /// # Errors
    /// The failure of the call.
    pub fn release(&self, lease: &str, token: u64, limit: Duration) -> Result<Released, Failure> {
        wait(self.store.free(self.session, &[grant(lease, token)], limit))
    }
}

/// Creates a grant.
///
/// # Panics
/// If the string is not a valid name or token.
#[must_use]
pub fn grant(lease: &str, token: u64) -> Grant {
    Grant { name: name(lease), token: FencingToken::new(token).expect("a token") }
}

/// Creates a name.
///
/// # Panics
/// If the string is not a valid name or token.
#[must_use]
pub fn name(text: &str) -> LeaseName {
    LeaseName::stored(text).unwrap_or_else(|error| panic!("{error}"))
}

/// An owner whose version has awkward characters.
#[must_use]
pub fn owner() -> Owner {
    Owner {
        node: NodeLabel::sanitized("test"),
        host: NodeLabel::sanitized("h"),
        pid: std::process::id(),
        version: "0.0.0 '\"\n{x}".into(),
    }
}

/// The current instant, to measure how long a call takes.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "a test measures; nothing of the product decides by it")]
pub fn now() -> Instant {
    Instant::now()
}

/// Makes a call that must fail, and returns the failure. `call` uses [`wait`].
///
/// # Panics
/// If it succeeds, or ignores its limit.
pub fn fails<T: Debug>(limit: Duration, call: impl FnOnce(Duration) -> Result<T, Failure>) -> Failure {
    LIMIT.set(Some(limit));
    let outcome = call(limit);
    LIMIT.set(None);
    outcome.expect_err("a call to a server that does not reply")
}

/// Retries a call until it succeeds, for at most a minute. The limit of an attempt grows from two seconds.
///
/// # Panics
/// If it does not succeed, or fails for good.
pub fn again<T>(what: &str, mut call: impl FnMut(Duration) -> Result<T, Failure>) -> T {
    let begun = now();
    loop {
        match call(Duration::from_secs(2) + begun.elapsed() / 2) {
            Ok(answer) => return answer,
            Err(failure) if begun.elapsed() < Duration::from_secs(60) => {
                assert!(
                    retried(&failure),
                    "{what}: expected a failure that the engine retries, got {failure:?}"
                );
                thread::sleep(Duration::from_millis(20));
            }
            Err(failure) => panic!("{what}: expected success within a minute, got {failure:?}"),
        }
    }
}

/// Cancels this many acquires in flight, each after another delay.
pub fn give_up_acquires(node: &Node, times: u64) {
    let names = [name("given-up-1"), name("given-up-2")];
    wait(async {
        for n in 0..times {
            let after = Duration::from_micros(n * 137 % 4_000);
            let acquire = node.store.try_acquire(node.session, &names, PLENTY);
            // Some complete before that, which is fine.
            drop(tokio::time::timeout(after, acquire).await);
        }
    });
}

/// Lets `nodes` acquire and release leases of the same fifty names, for this many rounds. Each takes ten at
/// once, in an order of its own, while the store removes expired sessions. Returns the failures.
///
/// # Panics
/// If one of their sessions ends.
pub fn rush(open: impl Fn() -> Arc<dyn DynBackend> + Sync, nodes: u64, rounds: u64) -> Vec<Failure> {
    let runs = |number: u64| {
        let store = open();
        // The test may interrupt this call too, but it is not the one under test.
        let session = again("a session", |limit| wait(store.open(LEASE, &owner(), limit))).session;
        let node = Node { store, session };

        let mut failures = Vec::new();
        for round in 0..rounds {
            // Steps without a common divisor with fifty reach all fifty names.
            let step = [3, 7, 9, 11, 13][usize::try_from((number + round) % 5).expect("a small number")];
            let begin = number * 17 + round * 29;
            let names: Vec<_> = (0..10).map(|n| name(&format!("rush-{}", (begin + n * step) % 50))).collect();

            match wait(node.store.try_acquire(node.session, &names, PLENTY)) {
                Ok(Acquired::Judged { outcomes, .. }) => {
                    let won = names.into_iter().zip(outcomes).filter_map(|(name, outcome)| match outcome {
                        Outcome::Won { token } => Some(Grant { name, token }),
                        Outcome::Held { .. } => None,
                    });
                    let won: Vec<_> = won.collect();
                    // On a busy machine a reader may lock a row for longer than a release waits.
                    let released = wait(node.store.free(node.session, &won, PLENTY)).err();
                    failures.extend(released.filter(|failure| failure.cause != Some(Cause::Blocked)));
                }
                Ok(Acquired::Expired) => panic!("expected a live session for node {number}, got Expired"),
                Err(failure) => failures.push(failure),
            }

            if round % 8 == number % 8 {
                let short = Duration::from_millis(30);
                let left = wait(node.store.open(short, &owner(), PLENTY)).and_then(|left| {
                    let one = [name(&format!("rush-{}", begin % 50))];
                    wait(node.store.try_acquire(left.session, &one, PLENTY))
                });
                // A short session may expire during its only call.
                failures.extend(left.err().filter(|failure| failure.cause != Some(Cause::SessionExpired)));
            }

            match node.keep_alive(PLENTY) {
                Ok(KeepAlive::Alive { .. }) => {}
                Ok(KeepAlive::Expired) => panic!("expected a live session for node {number}, got Expired"),
                Err(failure) => failures.push(failure),
            }
        }

        assert!(
            again("a keep-alive", |limit| node.owned(limit)).is_some(),
            "expected a live session for node {number}, got Expired"
        );
        failures
    };

    thread::scope(|scope| {
        let runs = &runs;
        let threads: Vec<_> = (0..nodes).map(|number| scope.spawn(move || runs(number))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("a node without a fault")).collect()
    })
}

fn lock(hints: &Mutex<Vec<Hint>>) -> MutexGuard<'_, Vec<Hint>> {
    hints.lock()
}

/// Whether the engine retries after this failure.
fn retried(failure: &Failure) -> bool {
    match failure.kind {
        FailureKind::Unreachable | FailureKind::TimedOut | FailureKind::Busy => true,
        FailureKind::Denied | FailureKind::Unsuitable => false,
    }
}

/// A watch that restarts whenever it ends, as in the client.
#[derive(Debug)]
pub struct Watcher {
    hints: Arc<Mutex<Vec<Hint>>>,
    task: JoinHandle<()>,
}

// Users' programs may rely on this trait, and a mutex without poisoning does not implement it.
impl std::panic::RefUnwindSafe for Watcher {}
impl std::panic::UnwindSafe for Watcher {}

impl Watcher {
    /// Starts to watch.
    #[must_use]
    pub fn start(store: Arc<dyn DynBackend>) -> Self {
        let hints = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&hints);
        let sink = HintSink::new(move |hint| lock(&seen).push(hint));
        let task = RUNTIME.spawn(async move {
            loop {
                let failure = store.watch(sink.clone()).await;
                assert!(
                    retried(&failure),
                    "expected a failure after which the client restarts the watch, got {failure:?}"
                );
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
        Self { hints, task }
    }

    /// Forgets all announcements.
    ///
    /// # Panics
    /// If a test has panicked meanwhile.
    pub fn forget(&self) {
        lock(&self.hints).clear();
    }

    /// Whether this announcement has arrived.
    ///
    /// # Panics
    /// If a test has panicked meanwhile.
    #[must_use]
    pub fn has_heard(&self, hint: &Hint) -> bool {
        lock(&self.hints).contains(hint)
    }

    /// Waits for this announcement.
    ///
    /// # Panics
    /// If it does not come within a minute.
    pub fn waits_for(&self, hint: &Hint, when: &str) {
        let begun = now();
        while !self.has_heard(hint) {
            assert!(begun.elapsed() < Duration::from_secs(60), "expected {hint:?} {when}, got no such hint");
            thread::sleep(Duration::from_millis(5));
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.task.abort();
    }
}
